//! The responses of a replica as answers of `etcd-api`.

use grudge_checkers::etcd::{
    Answer, Change, Deleted, Executed, Found, KvReply, LeaseState, Notice, Pair, Reply, Revision,
};
use grudge_nodes::stores::kv::api::{KvEvent, KvPair, KvResponse, OpResponse, ResponseWithHeader, StreamResponse};

/// Converts the response to a request that has only one. Returns none if the workload sends no such request.
pub(super) fn answer(ResponseWithHeader { header, response }: ResponseWithHeader) -> Option<Answer> {
    let reply = match response {
        KvResponse::Range(response) => Reply::Kv(kv_reply(OpResponse::Range(response))),
        KvResponse::Put(response) => Reply::Kv(kv_reply(OpResponse::Put(response))),
        KvResponse::DeleteRange(response) => Reply::Kv(kv_reply(OpResponse::DeleteRange(response))),
        KvResponse::Txn(response) => Reply::Kv(kv_reply(OpResponse::Txn(response))),

        KvResponse::Compact | KvResponse::LeaseRevoke => Reply::Done,
        KvResponse::LeaseGrant { id, ttl } | KvResponse::LeaseKeepAlive { id, ttl } => {
            Reply::Lease(LeaseState { lease: id, ttl, ..LeaseState::default() })
        }
        KvResponse::LeaseTimeToLive { id, ttl, granted_ttl, keys } => {
            let keys = keys.iter().map(|key| text(key)).collect();
            Reply::Lease(LeaseState { lease: id, ttl: granted_ttl, left: ttl, keys })
        }
        KvResponse::Leases(ids) => Reply::Leases(ids),

        KvResponse::Status(_) | KvResponse::Watch(_) | KvResponse::Admin(_) => return None,
    };

    Some(Answer { revision: header.revision, term: header.term, reply })
}

/// Converts a response on a stream. Returns none for one without events, which the front end does not pass on.
pub(super) fn notice(at: Revision, response: StreamResponse) -> Option<Notice> {
    Some(match response {
        StreamResponse::Created(watch) => Notice::Created { watch, at },
        StreamResponse::Refused(_) => Notice::Refused,
        StreamResponse::Canceled(watch) => Notice::Canceled(watch),
        StreamResponse::Compacted { id, revision } => Notice::Compacted { watch: id, oldest: revision },
        StreamResponse::Events { events, .. } if events.is_empty() => return None,
        StreamResponse::Events { id, events, .. } => {
            Notice::Events { watch: id, changes: events.into_iter().map(change).collect() }
        }
        StreamResponse::Progress(None) => Notice::Progress(at),
        StreamResponse::Progress(Some(watch)) => Notice::ProgressOf { watch, at },
    })
}

fn kv_reply(response: OpResponse) -> KvReply {
    match response {
        OpResponse::Range(range) => {
            KvReply::Range(Found { pairs: pairs(range.kvs), more: range.more, count: range.count })
        }
        OpResponse::Put(put) => KvReply::Put(put.prev_kv.map(pair)),
        OpResponse::DeleteRange(delete) => {
            KvReply::DeleteRange(Deleted { count: delete.deleted, pairs: pairs(delete.prev_kvs) })
        }
        OpResponse::Txn(txn) => {
            let replies = txn.responses.into_iter().map(kv_reply).collect();
            KvReply::Txn(Executed { succeeded: txn.succeeded, replies })
        }
    }
}

fn change(event: KvEvent) -> Change {
    Change { deleted: event.is_deletion(), pair: pair(event.kv), before: event.prev_kv.map(pair) }
}

fn pairs(pairs: Vec<KvPair>) -> Vec<Pair> {
    pairs.into_iter().map(pair).collect()
}

fn pair(pair: KvPair) -> Pair {
    Pair {
        key: text(&pair.key),
        value: text(&pair.value),
        created: pair.create_revision,
        modified: pair.mod_revision,
        puts: pair.version,
        lease: pair.lease,
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
