//! Conversion between the messages of the API and the types of the key-value store.

use bytes::Bytes;
use grudge_nodes_raft::kv::api::{
    Consistency, Error, KeySpan, KvDeleteRequest, KvDeleteResponse, KvEvent, KvHeader, KvPair, KvPutRequest,
    KvPutResponse, KvRangeRequest, KvRangeResponse, KvTxnRequest, KvTxnResponse, OpResponse, Operand, Projection,
    Relation, RevisionFilter, SortDirection, SortField, StreamRequest, StreamResponse, TxnCondition, TxnOp,
    WatchOptions, WatchSpec,
};
use tonic::Status;

use super::api::etcdserverpb::watch_create_request::FilterType;
use super::api::etcdserverpb::watch_request::RequestUnion;
use super::api::etcdserverpb::{self as wire, WatchCreateRequest, WatchResponse};
use super::api::mvccpb::{self, event::EventType};
use super::error::status;

/// The id in a response that concerns no single watch.
const NO_WATCH: i64 = -1;

/// Converts a request to read keys into the store's form.
pub fn range(request: wire::RangeRequest) -> KvRangeRequest {
    // As in etcd 3.4, an unknown way to sort counts as the default.
    let order = request.sort_order();
    let target = request.sort_target();

    KvRangeRequest {
        filter: RevisionFilter {
            min_mod: request.min_mod_revision,
            max_mod: request.max_mod_revision,
            min_create: request.min_create_revision,
            max_create: request.max_create_revision,
        },
        span: KeySpan::from_wire(request.key, request.range_end),
        limit: request.limit,
        revision: request.revision,
        consistency: if request.serializable { Consistency::Serializable } else { Consistency::Linearizable },
        projection: match (request.count_only, request.keys_only) {
            (true, _) => Projection::CountOnly,
            (false, true) => Projection::KeysOnly,
            (false, false) => Projection::Full,
        },
        order: match order {
            wire::range_request::SortOrder::None => SortDirection::None,
            wire::range_request::SortOrder::Ascend => SortDirection::Ascend,
            wire::range_request::SortOrder::Descend => SortDirection::Descend,
        },
        target: match target {
            wire::range_request::SortTarget::Key => SortField::Key,
            wire::range_request::SortTarget::Version => SortField::Version,
            wire::range_request::SortTarget::Create => SortField::Create,
            wire::range_request::SortTarget::Mod => SortField::Mod,
            wire::range_request::SortTarget::Value => SortField::Value,
        },
    }
}

/// Converts a request to write a key into the store's form.
pub fn put(request: wire::PutRequest) -> KvPutRequest {
    KvPutRequest {
        key: request.key,
        value: request.value,
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    }
}

/// Converts a request to delete keys into the store's form.
pub fn delete_range(request: wire::DeleteRangeRequest) -> KvDeleteRequest {
    KvDeleteRequest { span: KeySpan::from_wire(request.key, request.range_end), prev_kv: request.prev_kv }
}

/// Converts a transaction into the store's form. An empty operation or an unknown kind of comparison is an error.
pub fn txn(request: wire::TxnRequest) -> Result<KvTxnRequest, Status> {
    Ok(KvTxnRequest {
        compare: request.compare.into_iter().map(compare).collect::<Result<_, _>>()?,
        success: request.success.into_iter().map(op).collect::<Result<_, _>>()?,
        failure: request.failure.into_iter().map(op).collect::<Result<_, _>>()?,
    })
}

fn op(op: wire::RequestOp) -> Result<TxnOp, Status> {
    use wire::request_op::Request;
    Ok(match op.request {
        Some(Request::RequestRange(request)) => TxnOp::Range(range(request)),
        Some(Request::RequestPut(request)) => TxnOp::Put(put(request)),
        Some(Request::RequestDeleteRange(request)) => TxnOp::DeleteRange(delete_range(request)),
        Some(Request::RequestTxn(request)) => TxnOp::Txn(txn(request)?),
        // This is the error that etcd returns for an empty operation.
        None => return Err(status(Error::KeyNotFound)),
    })
}

fn compare(compare: wire::Compare) -> Result<TxnCondition, Status> {
    use wire::compare::{CompareResult, CompareTarget, TargetUnion};
    let unknown = |_| Status::invalid_argument("etcdserver: unknown kind of comparison");
    let relation = match CompareResult::try_from(compare.result).map_err(unknown)? {
        CompareResult::Equal => Relation::Equal,
        CompareResult::Greater => Relation::Greater,
        CompareResult::Less => Relation::Less,
        CompareResult::NotEqual => Relation::NotEqual,
    };

    // A value that is missing or belongs to another target counts as zero.
    let operand = match (CompareTarget::try_from(compare.target).map_err(unknown)?, compare.target_union) {
        (CompareTarget::Version, Some(TargetUnion::Version(version))) => Operand::Version(version),
        (CompareTarget::Version, _) => Operand::Version(0),
        (CompareTarget::Create, Some(TargetUnion::CreateRevision(revision))) => Operand::Create(revision),
        (CompareTarget::Create, _) => Operand::Create(0),
        (CompareTarget::Mod, Some(TargetUnion::ModRevision(revision))) => Operand::Mod(revision),
        (CompareTarget::Mod, _) => Operand::Mod(0),
        (CompareTarget::Value, Some(TargetUnion::Value(value))) => Operand::Value(value),
        (CompareTarget::Value, _) => Operand::Value(Bytes::new()),
        (CompareTarget::Lease, Some(TargetUnion::Lease(lease))) => Operand::Lease(lease),
        (CompareTarget::Lease, _) => Operand::Lease(0),
    };

    Ok(TxnCondition { span: KeySpan::from_wire(compare.key, compare.range_end), relation, operand })
}

/// Converts a request on a stream of watches into the store's form.
pub fn stream_request(request: RequestUnion) -> StreamRequest {
    match request {
        RequestUnion::CreateRequest(create) => StreamRequest::Create(watch(create)),
        RequestUnion::CancelRequest(cancel) => StreamRequest::Cancel(cancel.watch_id),
        RequestUnion::ProgressRequest(_) => StreamRequest::Progress,
    }
}

fn watch(request: WatchCreateRequest) -> WatchSpec {
    let WatchCreateRequest { key, range_end, start_revision, progress_notify, filters, prev_kv, watch_id, fragment } =
        request;
    let no_put = filters.contains(&FilterType::Noput.into());
    let no_delete = filters.contains(&FilterType::Nodelete.into());

    // As in etcd, an empty key stands for the smallest one.
    let key = if key.is_empty() { Bytes::from_static(&[0]) } else { key };
    let options = WatchOptions { no_put, no_delete, prev_kv, progress_notify, fragment };
    WatchSpec { id: watch_id, span: KeySpan::from_wire(key, range_end), start_revision, options }
}

/// Converts the header of a response. A cluster that has not chosen an id goes by `default_cluster_id`.
pub fn header(header: KvHeader, default_cluster_id: u64) -> wire::ResponseHeader {
    wire::ResponseHeader {
        cluster_id: header.cluster_id.unwrap_or(default_cluster_id),
        member_id: header.member_id.0,
        revision: header.revision,
        raft_term: header.term,
    }
}

/// Converts the keys that were read into a message.
pub fn range_response(header: wire::ResponseHeader, response: KvRangeResponse) -> wire::RangeResponse {
    wire::RangeResponse {
        header: Some(header),
        kvs: response.kvs.into_iter().map(key_value).collect(),
        more: response.more,
        count: response.count,
    }
}

/// Converts the result of writing a key into a message.
pub fn put_response(header: wire::ResponseHeader, response: KvPutResponse) -> wire::PutResponse {
    wire::PutResponse { header: Some(header), prev_kv: response.prev_kv.map(key_value) }
}

/// Converts the result of deleting keys into a message.
pub fn delete_range_response(header: wire::ResponseHeader, response: KvDeleteResponse) -> wire::DeleteRangeResponse {
    wire::DeleteRangeResponse {
        header: Some(header),
        deleted: response.deleted,
        prev_kvs: response.prev_kvs.into_iter().map(key_value).collect(),
    }
}

/// Converts the result of a transaction into a message.
pub fn txn_response(header: wire::ResponseHeader, response: KvTxnResponse) -> wire::TxnResponse {
    let mut revision = header.revision - i64::from(response.responses.iter().any(has_changes));
    wire::TxnResponse { header: Some(header), ..nested_response(&mut revision, header.revision, response) }
}

fn has_changes(response: &OpResponse) -> bool {
    match response {
        OpResponse::Range(_) => false,
        OpResponse::Put(_) => true,
        OpResponse::DeleteRange(response) => response.deleted > 0,
        OpResponse::Txn(response) => response.responses.iter().any(has_changes),
    }
}

/// As in etcd, the header of an operation has only the revision that it has seen, which becomes `last` with the first
/// change. That of a nested transaction is empty.
fn nested_response(revision: &mut i64, last: i64, response: KvTxnResponse) -> wire::TxnResponse {
    use wire::response_op::Response;

    let responses = response.responses.into_iter().map(|response| {
        if !matches!(response, OpResponse::Txn(_)) && has_changes(&response) {
            *revision = last;
        }

        let inner = wire::ResponseHeader { revision: *revision, ..wire::ResponseHeader::default() };
        let response = match response {
            OpResponse::Range(response) => Response::ResponseRange(range_response(inner, response)),
            OpResponse::Put(response) => Response::ResponsePut(put_response(inner, response)),
            OpResponse::DeleteRange(response) => Response::ResponseDeleteRange(delete_range_response(inner, response)),
            OpResponse::Txn(response) => Response::ResponseTxn(nested_response(revision, last, response)),
        };
        wire::ResponseOp { response: Some(response) }
    });

    let header = Some(wire::ResponseHeader::default());
    wire::TxnResponse { header, succeeded: response.succeeded, responses: responses.collect() }
}

/// Converts a response on a stream of watches into a message, without its header. An empty list of events makes no
/// message, since a client would take that for a progress notification.
pub fn watch_response(response: StreamResponse) -> Option<WatchResponse> {
    Some(match response {
        StreamResponse::Created(id) => WatchResponse { created: true, ..of_watch(id) },

        // etcd reports a refusal as a watch that is created and canceled at once.
        StreamResponse::Refused(reason) => {
            WatchResponse { created: true, canceled: true, cancel_reason: reason.to_owned(), ..of_watch(NO_WATCH) }
        }
        StreamResponse::Canceled(id) => WatchResponse { canceled: true, ..of_watch(id) },
        StreamResponse::Compacted { id, revision } => {
            WatchResponse { canceled: true, compact_revision: revision, ..of_watch(id) }
        }
        StreamResponse::Progress(id) => of_watch(id.unwrap_or(NO_WATCH)),

        StreamResponse::Events { events, .. } if events.is_empty() => return None,
        StreamResponse::Events { id, events, .. } => {
            WatchResponse { events: events.into_iter().map(event).collect(), ..of_watch(id) }
        }
    })
}

pub(super) fn of_watch(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..WatchResponse::default() }
}

fn event(event: KvEvent) -> mvccpb::Event {
    let kind = if event.is_deletion() { EventType::Delete } else { EventType::Put };
    mvccpb::Event { r#type: kind.into(), kv: Some(key_value(event.kv)), prev_kv: event.prev_kv.map(key_value) }
}

pub(super) fn key_value(kv: KvPair) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease,
    }
}
