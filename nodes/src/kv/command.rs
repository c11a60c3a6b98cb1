//! Commands of the replicated log.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::api::{KvDeleteRequest, KvPutRequest, KvTxnRequest};
use crate::request_id::RequestId;

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    pub(crate) id: RequestId,
    pub(crate) operation: Operation,
}

/// A change of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Operation {
    Put(KvPutRequest),
    DeleteRange(KvDeleteRequest),
    Txn(KvTxnRequest),
    Compact { revision: i64 },
    LeaseGrant { id: i64, ttl: i64 },
    LeaseRevoke { id: i64 },
}

impl Command {
    pub(crate) fn encode(&self) -> Bytes {
        crate::encoding::encode(self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deeply_nested_transactions_do_not_overflow_the_stack() {
        // A request id, then transactions, each of which contains the next one as its only operation.
        let nested = |deep: usize| {
            let begin = [0, 1, 3].repeat(deep);
            [&[1, 1, 1, 2], begin.as_slice(), &[0, 0, 0], &vec![0; deep]].concat()
        };
        assert!(Command::decode(&nested(50)).is_some());
        assert_eq!(Command::decode(&nested(1_000_000)), None);
    }
}
