//! Reads of many nodes. The replica only copies the tree, which costs little, and the front end reads the copy on
//! another thread.

use bytes::Bytes;

use super::error::ErrorCode;
use super::op::{ChildrenAnswer, OpResult};
use super::session::SessionId;
use super::tree::Tree;

/// A read that visits more nodes is large.
pub(super) const FEW_NODES: usize = 2_000;
/// The most bytes of data and names in the answer to a multi-read.
const MAX_MULTI_READ_BYTES: usize = 16 << 20;

/// A read whose work grows with the tree. The node that it names exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Walk {
    Children(String, ChildrenAnswer),
    Descendants(String),
    Ephemerals { owner: SessionId, prefix: String },
}

impl Walk {
    pub(super) fn is_large(&self, tree: &Tree) -> bool {
        match self {
            Walk::Children(path, _) => tree.nodes.get(path).is_some_and(|node| node.children as usize > FEW_NODES),
            Walk::Descendants(path) => tree.nodes.below(path, usize::MAX).nth(FEW_NODES).is_some(),
            Walk::Ephemerals { owner, .. } => tree.ephemerals(*owner).nth(FEW_NODES).is_some(),
        }
    }

    pub(super) fn result(&self, tree: &Tree) -> OpResult {
        match self {
            Walk::Children(path, answer) => {
                let (names, stat) = tree.children(path).unwrap_or_default();
                match answer {
                    ChildrenAnswer::Names => OpResult::Names(names),
                    ChildrenAnswer::NamesAndStat => OpResult::NamesAndStat(names, stat),
                }
            }

            Walk::Descendants(path) => {
                OpResult::Count(i32::try_from(tree.descendants(path).unwrap_or(0)).unwrap_or(i32::MAX))
            }

            Walk::Ephemerals { owner, prefix } => {
                let paths = tree.ephemerals(*owner).filter(|path| path.starts_with(prefix.as_str()));
                OpResult::Names(paths.map(str::to_owned).collect())
            }
        }
    }
}

/// A read that is permitted and has armed its watch, with the tree as it was then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LargeRead {
    pub(super) walk: Walk,
    pub(super) tree: Tree,
}

impl OpResult {
    /// Returns true if [`OpResult::finish`] has work to do.
    pub(crate) fn is_unfinished(&self) -> bool {
        match self {
            OpResult::Unfinished(_) => true,
            OpResult::MultiRead(results) => results.iter().flatten().any(OpResult::is_unfinished),
            _ => false,
        }
    }

    /// Performs the large reads in this result.
    pub(crate) fn finish(self) -> Result<OpResult, ErrorCode> {
        match self {
            OpResult::Unfinished(read) => Ok(read.result()),
            OpResult::MultiRead(results) => collect_reads(results.into_iter().map(|result| result?.finish())),
            finished => Ok(finished),
        }
    }
}

impl LargeRead {
    pub(crate) fn result(&self) -> OpResult {
        self.walk.result(&self.tree)
    }
}

/// Collects the results of a multi-read, and fails as soon as they are too large.
pub(super) fn collect_reads(reads: impl Iterator<Item = Result<OpResult, ErrorCode>>) -> Result<OpResult, ErrorCode> {
    let mut results = Vec::new();
    let mut bytes = 0;

    for result in reads {
        bytes += match &result {
            Ok(OpResult::Data(data, _)) => data.as_ref().map_or(0, Bytes::len),
            Ok(OpResult::Names(names)) => names.iter().map(|name| size_of::<String>() + name.len()).sum(),
            Ok(OpResult::Unfinished(_)) => size_of::<String>() * FEW_NODES,
            _ => 0,
        };

        if bytes > MAX_MULTI_READ_BYTES {
            return Err(ErrorCode::BadArguments);
        }
        results.push(result);
    }
    Ok(OpResult::MultiRead(results))
}
