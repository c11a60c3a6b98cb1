//! Commands of the replicated log.

use bytes::Bytes;
use grudge_nodes_core::replica::encoding;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::MemberId;
use serde::{Deserialize, Serialize};

use super::api::{Alarm, KvDeleteRequest, KvPutRequest, KvTxnRequest, MemberProfile, TxnOp};
use super::mvcc::{Search, Survey};

/// An upper bound on the bytes that follow the value in an encoded put.
const AFTER_VALUE: usize = 16;

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub(crate) id: RequestId,
    pub(crate) operation: Operation,
}

/// A change of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Operation {
    Put(KvPutRequest),
    DeleteRange(KvDeleteRequest),
    /// A transaction of format versions 1 and 2. It is replayed whatever it costs, since it was acknowledged.
    UnboundedTxn(KvTxnRequest),
    Compact {
        revision: i64,
    },
    LeaseGrant {
        id: i64,
        ttl: i64,
    },
    LeaseRevoke {
        id: i64,
    },
    Txn(KvTxnRequest),
    Raise(Alarm),
    Clear(Alarm),
    Publish(MemberId, MemberProfile),
}

fn add_searches<'a>(request: &'a KvTxnRequest, searches: &mut Vec<Search<'a>>) {
    searches.extend(request.compare.iter().flat_map(|it| [Search::Breaking(it), Search::Existing(&it.span)]));

    for op in request.success.iter().chain(&request.failure) {
        match op {
            TxnOp::DeleteRange(delete) => searches.push(Search::Existing(&delete.span)),
            TxnOp::Txn(inner) => add_searches(inner, searches),
            TxnOp::Range(_) | TxnOp::Put(_) => {}
        }
    }
}

impl Operation {
    /// Returns the searches by which it may be decided.
    pub(crate) fn searches(&self) -> Vec<Search<'_>> {
        let mut searches = Vec::new();
        match self {
            Operation::DeleteRange(delete) => searches.push(Search::Existing(&delete.span)),
            Operation::Txn(request) => add_searches(request, &mut searches),
            _ => {}
        }
        searches
    }

    /// Returns true if it is refused while the store has no space.
    pub(crate) fn takes_space(&self) -> bool {
        match self {
            Operation::Put(_) | Operation::LeaseGrant { .. } => true,
            Operation::Txn(request) | Operation::UnboundedTxn(request) => request.has_put(),
            _ => false,
        }
    }
}

impl Command {
    /// Encodes the command as the data of an entry.
    pub fn encode(&self) -> Bytes {
        encoding::encode(self)
    }

    /// Decodes the surveys of an entry. They follow its command, where earlier releases do not look.
    pub(crate) fn surveys_in(bytes: &[u8]) -> Vec<Survey> {
        postcard::take_from_bytes::<Command>(bytes).and_then(|(_, rest)| postcard::from_bytes(rest)).unwrap_or_default()
    }

    /// Decodes an entry. A value that is most of it shares its memory, since the log and the store keep both.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let mut command: Command = postcard::from_bytes(bytes).ok()?;

        // Decoding has copied the value. Only a few bytes follow it in the entry, so it is searched from the end.
        if let Operation::Put(KvPutRequest { value, .. }) = &mut command.operation
            && value.len() > bytes.len() / 4 * 3
            && let Some(same) = bytes.windows(value.len()).rev().take(AFTER_VALUE).find(|window| window == value)
        {
            *value = bytes.slice_ref(same);
        }

        Some(command)
    }
}

#[cfg(test)]
mod tests {
    use grudge_nodes_core::replica::NodeId;

    use super::*;

    #[test]
    fn the_value_of_a_put_stays_in_its_entry() {
        let put = KvPutRequest { lease: i64::MIN, ..KvPutRequest::new("k", vec![7; 100]) };
        let command = Command { id: RequestId { node: NodeId(1), life: 1, seq: 1 }, operation: Operation::Put(put) };
        let entry = command.encode();
        let decoded = Command::decode(&entry);
        assert_eq!(decoded, Some(command));
        assert!(!entry.is_unique());
    }

    #[test]
    fn deeply_nested_transactions_do_not_overflow_the_stack() {
        // A request id, then transactions, each of which contains the next one as its only operation.
        let nested = |deep: usize| {
            let begin = [0, 1, 3].repeat(deep);
            [&[1, 1, 1, 2], begin.as_slice(), &[0, 0, 0], &vec![0; deep]].concat().into()
        };

        assert!(Command::decode(&nested(50)).is_some());
        assert_eq!(Command::decode(&nested(1_000_000)), None);
    }
}
