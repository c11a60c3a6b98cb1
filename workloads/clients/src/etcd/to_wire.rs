//! The requests of `etcd-api` as etcd's messages.

use grudge_checkers_apis::etcd::{
    Compare, DeleteRange, Field, KvRequest, Operand, Order, Put, Range, Relation, Request, Txn, Watch,
};
use grudge_etcd_api::etcdserverpb as wire;
use wire::compare::{CompareResult, CompareTarget, TargetUnion};
use wire::range_request::{SortOrder, SortTarget};
use wire::request_op::Request as Step;
use wire::watch_create_request::FilterType;
use wire::watch_request::RequestUnion;

use super::transport::Call;

/// Converts a request about keys or leases. Returns none for any other.
pub(super) fn call(request: &Request) -> Option<Call> {
    Some(match *request {
        Request::Kv(KvRequest::Range(ref request)) => Call::Range(range(request)),
        Request::Kv(KvRequest::Put(ref request)) => Call::Put(put(request)),
        Request::Kv(KvRequest::DeleteRange(ref request)) => Call::DeleteRange(delete_range(request)),
        Request::Kv(KvRequest::Txn(ref request)) => Call::Txn(txn(request)),
        Request::Compact(it) => Call::Compact(wire::CompactionRequest { revision: it.revision, physical: it.physical }),

        Request::LeaseGrant(grant) => Call::LeaseGrant(wire::LeaseGrantRequest { id: grant.lease, ttl: grant.ttl }),
        Request::LeaseRevoke(id) => Call::LeaseRevoke(wire::LeaseRevokeRequest { id }),
        Request::LeaseKeepAlive(id) => Call::LeaseKeepAlive(wire::LeaseKeepAliveRequest { id }),
        Request::LeaseTimeToLive(query) => {
            Call::LeaseTimeToLive(wire::LeaseTimeToLiveRequest { id: query.lease, keys: query.keys })
        }
        Request::LeaseList => Call::LeaseLeases,
        _ => return None,
    })
}

/// Converts a request on a stream of watches.
pub(super) fn streamed(request: &Request) -> Vec<RequestUnion> {
    match *request {
        Request::WatchCancel(watch_id) => vec![RequestUnion::CancelRequest(wire::WatchCancelRequest { watch_id })],
        Request::WatchProgress => vec![RequestUnion::ProgressRequest(wire::WatchProgressRequest {})],
        _ => request.new_watches().iter().map(watch).collect(),
    }
}

fn range(range: &Range) -> wire::RangeRequest {
    let order = match range.order {
        None => SortOrder::None,
        Some(Order::Ascend) => SortOrder::Ascend,
        Some(Order::Descend) => SortOrder::Descend,
    };

    let target = match range.sort_by {
        None => SortTarget::Key,
        Some(Field::Version) => SortTarget::Version,
        Some(Field::Create) => SortTarget::Create,
        Some(Field::Mod) => SortTarget::Mod,
        Some(Field::Value) => SortTarget::Value,
    };

    wire::RangeRequest {
        key: bytes(range.span.key()),
        range_end: bytes(range.span.range_end()),
        limit: range.limit,
        revision: range.revision,
        sort_order: order.into(),
        sort_target: target.into(),
        serializable: range.serializable,
        keys_only: range.keys_only,
        count_only: range.count_only,
        min_mod_revision: range.min_mod,
        max_mod_revision: range.max_mod,
        min_create_revision: range.min_create,
        max_create_revision: range.max_create,
    }
}

fn put(put: &Put) -> wire::PutRequest {
    wire::PutRequest {
        key: bytes(&put.key),
        value: bytes(&put.value),
        lease: put.lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    }
}

fn delete_range(delete: &DeleteRange) -> wire::DeleteRangeRequest {
    let DeleteRange { span, prev_kv } = delete;
    wire::DeleteRangeRequest { key: bytes(span.key()), range_end: bytes(span.range_end()), prev_kv: *prev_kv }
}

fn txn(txn: &Txn) -> wire::TxnRequest {
    wire::TxnRequest {
        compare: txn.compare.iter().map(compare).collect(),
        success: txn.success.iter().map(step).collect(),
        failure: txn.failure.iter().map(step).collect(),
    }
}

fn step(step: &KvRequest) -> wire::RequestOp {
    let request = match step {
        KvRequest::Range(request) => Step::RequestRange(range(request)),
        KvRequest::Put(request) => Step::RequestPut(put(request)),
        KvRequest::DeleteRange(request) => Step::RequestDeleteRange(delete_range(request)),
        KvRequest::Txn(request) => Step::RequestTxn(txn(request)),
    };
    wire::RequestOp { request: Some(request) }
}

fn compare(condition: &Compare) -> wire::Compare {
    let result = match condition.is {
        Relation::Equal => CompareResult::Equal,
        Relation::NotEqual => CompareResult::NotEqual,
        Relation::Greater => CompareResult::Greater,
        Relation::Less => CompareResult::Less,
    };

    let (target, operand) = match &condition.to {
        Operand::Version(version) => (CompareTarget::Version, TargetUnion::Version(*version)),
        Operand::Create(revision) => (CompareTarget::Create, TargetUnion::CreateRevision(*revision)),
        Operand::Mod(revision) => (CompareTarget::Mod, TargetUnion::ModRevision(*revision)),
        Operand::Value(value) => (CompareTarget::Value, TargetUnion::Value(bytes(value))),
        Operand::Lease(lease) => (CompareTarget::Lease, TargetUnion::Lease(*lease)),
    };

    wire::Compare {
        result: result.into(),
        target: target.into(),
        key: bytes(condition.span.key()),
        range_end: bytes(condition.span.range_end()),
        target_union: Some(operand),
    }
}

fn watch(watch: &Watch) -> RequestUnion {
    let filters = [watch.no_put.then_some(FilterType::Noput), watch.no_delete.then_some(FilterType::Nodelete)];

    RequestUnion::CreateRequest(wire::WatchCreateRequest {
        key: bytes(watch.span.key()),
        range_end: bytes(watch.span.range_end()),
        start_revision: watch.start,
        progress_notify: watch.progress_notify,
        filters: filters.into_iter().flatten().map(i32::from).collect(),
        prev_kv: watch.prev_kv,
        watch_id: watch.id,
        fragment: watch.fragment,
    })
}

fn bytes(text: &str) -> bytes::Bytes {
    text.as_bytes().to_vec().into()
}
