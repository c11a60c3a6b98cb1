//! The messages of gRPC as answers of `etcd-api`.

use grudge_checkers_invariants::etcd::{Change, Deleted, Executed, Found, KvReply, LeaseState, Notice, Pair, Reply};
use grudge_etcd_api::etcdserverpb::response_op::Response;
use grudge_etcd_api::mvccpb::event::EventType;
use grudge_etcd_api::{etcdserverpb as wire, mvccpb};

/// The number in a response that concerns no single watch.
const NO_WATCH: i64 = -1;

pub(super) fn range(response: wire::RangeResponse) -> KvReply {
    let pairs = response.kvs.into_iter().map(pair).collect();
    KvReply::Range(Found { pairs, more: response.more, count: response.count })
}

pub(super) fn delete_range(response: wire::DeleteRangeResponse) -> KvReply {
    KvReply::DeleteRange(Deleted { count: response.deleted, pairs: response.prev_kvs.into_iter().map(pair).collect() })
}

pub(super) fn txn(response: wire::TxnResponse) -> KvReply {
    let reply = |response| match response {
        Response::ResponseRange(response) => range(response),
        Response::ResponsePut(response) => KvReply::Put(response.prev_kv.map(pair)),
        Response::ResponseDeleteRange(response) => delete_range(response),
        Response::ResponseTxn(response) => txn(response),
    };

    let replies = response.responses.into_iter().filter_map(|step| step.response).map(reply).collect();
    KvReply::Txn(Executed { succeeded: response.succeeded, replies })
}

pub(super) fn time_to_live(response: wire::LeaseTimeToLiveResponse) -> Reply {
    let keys = response.keys.iter().map(|key| text(key)).collect();
    Reply::Lease(LeaseState { lease: response.id, ttl: response.granted_ttl, left: response.ttl, keys })
}

pub(super) fn notice(response: wire::WatchResponse) -> Notice {
    let watch = response.watch_id;
    let at = response.header.map_or(0, |header| header.revision);

    match response {
        // A refusal is a watch that is created and canceled at once. A compacted watch is canceled as well.
        wire::WatchResponse { created: true, canceled: true, .. } => Notice::Refused,
        wire::WatchResponse { created: true, .. } => Notice::Created { watch, at },
        wire::WatchResponse { compact_revision: oldest @ 1.., .. } => Notice::Compacted { watch, oldest },
        wire::WatchResponse { canceled: true, .. } => Notice::Canceled(watch),

        wire::WatchResponse { events, .. } if !events.is_empty() => {
            Notice::Events { watch, changes: events.into_iter().map(change).collect() }
        }
        _ if watch == NO_WATCH => Notice::Progress(at),
        _ => Notice::ProgressOf { watch, at },
    }
}

fn change(event: mvccpb::Event) -> Change {
    let deleted = event.r#type() == EventType::Delete;
    Change { deleted, pair: event.kv.map(pair).unwrap_or_default(), before: event.prev_kv.map(pair) }
}

pub(super) fn pair(pair: mvccpb::KeyValue) -> Pair {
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
