//! The checks before a change of the tree, in the order of ZooKeeper's `PrepRequestProcessor`, so that a request with
//! several mistakes gets the same error.

use std::sync::Arc;

use super::access::{Caller, Permission};
use super::error::ErrorCode;
use super::op::NodeOp;
use super::path;
use super::tree::{Acl, Tree};

/// Checks that the caller may make a change, and returns the list that its node has then.
///
/// Transactions of the releases without access control have no caller. They are replayed without these checks, or they
/// would not have the effects that their clients were told of.
pub(super) fn admit(tree: &Tree, caller: Option<&Caller>, op: &NodeOp) -> Result<Arc<[Acl]>, ErrorCode> {
    let Some(caller) = caller else {
        return Ok(match op {
            NodeOp::Create(create) => create.acl.as_slice().into(),
            NodeOp::SetAcl { acl, .. } => acl.as_slice().into(),
            NodeOp::Delete { .. } | NodeOp::SetData { .. } | NodeOp::Check { .. } => Arc::default(),
        });
    };

    let permitted = |path: &str, permission| {
        let acl = tree.list_of(path).ok_or(ErrorCode::NoNode)?;
        caller.require(permission, acl).map(|()| acl)
    };

    match op {
        NodeOp::Create(create) => {
            let parent = parent_of(&create.path)?;
            let acl = caller.complete(&create.acl)?;
            permitted(parent, Permission::Create)?;
            Ok(acl)
        }

        NodeOp::Delete { path, .. } if path::RESERVED.contains(&path.as_str()) => Err(ErrorCode::BadArguments),
        NodeOp::Delete { path, .. } => {
            permitted(parent_of(path)?, Permission::Delete)?;
            tree.list_of(path).cloned().ok_or(ErrorCode::NoNode)
        }

        // `Tree::set_data_as` checks it.
        NodeOp::SetData { .. } => Ok(Arc::default()),

        NodeOp::SetAcl { path, acl, .. } => {
            path::validate(path)?;
            let acl = caller.complete(acl)?;
            permitted(path, Permission::Admin)?;
            Ok(acl)
        }

        NodeOp::Check { path, .. } => {
            path::validate(path)?;
            permitted(path, Permission::Read).cloned()
        }
    }
}

/// Returns all before the last slash of a path that is not validated yet.
fn parent_of(path: &str) -> Result<&str, ErrorCode> {
    match path.rsplit_once('/').filter(|_| !path.contains('\0')) {
        Some(("", _)) => Ok("/"),
        Some((parent, _)) => Ok(parent),
        None => Err(ErrorCode::BadArguments),
    }
}
