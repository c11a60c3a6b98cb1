//! The requests of `etcd-api` as those of a replica. Those about keys pass the conversion of the real front end, so that
//! a simulation tests that, too.

use bytes::Bytes;
use grudge_checkers::etcd::{
    Compare, DeleteRange, Field, KvRequest, Operand, Order, Put, Range, Relation, Request, Txn, Watch,
};
use grudge_nodes::frontends::etcd::api::etcdserverpb as wire;
use grudge_nodes::frontends::etcd::convert;
use grudge_nodes::stores::kv::api::{self as replica, KeySpan, StreamRequest, WatchOptions, WatchSpec};
use wire::compare::{CompareResult, CompareTarget, TargetUnion};
use wire::range_request::{SortOrder, SortTarget};
use wire::request_op::Request as Step;

/// Converts a request that has one answer. Returns none for any other, and for one that the front end refuses.
pub(super) fn unary(request: &Request) -> Option<replica::KvRequest> {
    Some(match request {
        Request::Kv(KvRequest::Range(request)) => replica::KvRequest::Range(convert::range(range(request))),
        Request::Kv(KvRequest::Put(request)) => replica::KvRequest::Put(convert::put(put(request))),
        Request::Kv(KvRequest::DeleteRange(request)) => {
            replica::KvRequest::DeleteRange(convert::delete_range(delete_range(request)))
        }
        Request::Kv(KvRequest::Txn(request)) => replica::KvRequest::Txn(convert::txn(txn(request)).ok()?),

        Request::Compact(compaction) => replica::KvRequest::Compact { revision: compaction.revision },
        Request::LeaseGrant(grant) => replica::KvRequest::LeaseGrant { id: grant.lease, ttl: grant.ttl },
        Request::LeaseRevoke(id) => replica::KvRequest::LeaseRevoke { id: *id },
        Request::LeaseKeepAlive(id) => replica::KvRequest::LeaseKeepAlive { id: *id },
        Request::LeaseTimeToLive(query) => replica::KvRequest::LeaseTimeToLive { id: query.lease, keys: query.keys },
        Request::LeaseList => replica::KvRequest::Leases,
        Request::Admin(request) => replica::KvRequest::Admin(super::admin::request(request)),
        _ => return None,
    })
}

/// Converts a request on a stream of watches.
pub(super) fn streamed(request: &Request) -> Vec<StreamRequest> {
    match request {
        Request::WatchCancel(id) => vec![StreamRequest::Cancel(*id)],
        Request::WatchProgress => vec![StreamRequest::Progress],
        _ => request.new_watches().iter().map(create).collect(),
    }
}

fn create(watch: &Watch) -> StreamRequest {
    let Watch { id, ref span, start, prev_kv, no_put, no_delete, progress_notify, fragment } = *watch;

    StreamRequest::Create(WatchSpec {
        id,
        span: KeySpan::from_wire(bytes(span.key()), bytes(span.range_end())),
        start_revision: start,
        options: WatchOptions { no_put, no_delete, prev_kv, progress_notify, fragment },
    })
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

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
