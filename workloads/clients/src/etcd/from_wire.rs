//! etcd's messages as answers of `etcd-api`.

use grudge_checkers_apis::etcd::{Answer, Change, Deleted, Executed, Found, KvReply, LeaseState, Notice, Pair, Reply};
use grudge_etcd_api::etcdserverpb::response_op::Response as Step;
use grudge_etcd_api::mvccpb::event::EventType;
use grudge_etcd_api::{etcdserverpb as wire, mvccpb};

use super::transport::Response;

/// The number in a response that concerns no single watch.
const NO_WATCH: i64 = -1;

/// Converts a response about keys or leases. Returns none for any other.
pub(super) fn answer(response: Response) -> Option<Answer> {
    Some(match response {
        Response::Range(response) => with_header(response.header, Reply::Kv(range(response))),
        Response::Put(response) => with_header(response.header, Reply::Kv(put(response))),
        Response::DeleteRange(response) => with_header(response.header, Reply::Kv(delete_range(response))),
        Response::Txn(response) => with_header(response.header, Reply::Kv(txn(response))),
        Response::Done(header) => with_header(header, Reply::Done),

        Response::Lease(header, lease) => {
            with_header(header, Reply::Lease(LeaseState { lease: lease.id, ttl: lease.ttl, ..LeaseState::default() }))
        }
        Response::LeaseTimeToLive(response) => with_header(response.header, time_to_live(response)),
        Response::LeaseLeases(response) => {
            with_header(response.header, Reply::Leases(response.leases.into_iter().map(|lease| lease.id).collect()))
        }
        Response::MembersVersion(_) => return None,
    })
}

pub(super) fn with_header(header: Option<wire::ResponseHeader>, reply: Reply) -> Answer {
    let header = header.unwrap_or_default();
    Answer { revision: header.revision, term: header.raft_term, reply }
}

fn range(response: wire::RangeResponse) -> KvReply {
    let pairs = response.kvs.into_iter().map(pair).collect();
    KvReply::Range(Found { pairs, more: response.more, count: response.count })
}

fn put(response: wire::PutResponse) -> KvReply {
    KvReply::Put(response.prev_kv.map(pair))
}

fn delete_range(response: wire::DeleteRangeResponse) -> KvReply {
    KvReply::DeleteRange(Deleted { count: response.deleted, pairs: response.prev_kvs.into_iter().map(pair).collect() })
}

fn txn(response: wire::TxnResponse) -> KvReply {
    let replies = response.responses.into_iter().filter_map(|it| it.response).map(step).collect();
    KvReply::Txn(Executed { succeeded: response.succeeded, replies })
}

fn step(step: Step) -> KvReply {
    match step {
        Step::ResponseRange(response) => range(response),
        Step::ResponsePut(response) => put(response),
        Step::ResponseDeleteRange(response) => delete_range(response),
        Step::ResponseTxn(response) => txn(response),
    }
}

fn time_to_live(response: wire::LeaseTimeToLiveResponse) -> Reply {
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
