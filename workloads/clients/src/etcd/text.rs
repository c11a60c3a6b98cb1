//! etcd's messages as text for a transcript: the name of the call, and the fields that a workload sets or reads.

use std::fmt::{Display, Formatter, Result};

use grudge_checkers_apis::etcd;
use grudge_etcd_api::etcdserverpb::compare::{CompareResult, TargetUnion};
use grudge_etcd_api::etcdserverpb::request_op::Request;
use grudge_etcd_api::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RangeResponse, ResponseHeader, TxnRequest, WatchCreateRequest, WatchResponse,
};
use grudge_etcd_api::mvccpb::KeyValue;
use grudge_etcd_api::mvccpb::event::EventType;

use super::transport::Call;
use crate::transcript::Quoted;

/// Shows a message.
pub(super) struct Text<'m, M>(pub &'m M);

impl Display for Text<'_, etcd::Request> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{} {}", self.0.name(), self.0.to_value())
    }
}

impl Display for Text<'_, etcd::Answer> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        self.0.to_value().fmt(f)
    }
}

impl Display for Text<'_, Call> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self.0 {
            Call::Range(request) => Text(request).fmt(f),
            Call::Put(request) => Text(request).fmt(f),
            Call::DeleteRange(request) => write!(f, "DeleteRange key={}", Quoted(&request.key)),
            Call::Txn(request) => Text(request).fmt(f),
            Call::Compact(request) => write!(f, "Compact revision={} physical={}", request.revision, request.physical),
            Call::LeaseGrant(request) => write!(f, "LeaseGrant TTL={}", request.ttl),
            Call::LeaseRevoke(request) => write!(f, "LeaseRevoke ID={}", request.id),
            Call::LeaseKeepAlive(request) => write!(f, "LeaseKeepAlive ID={}", request.id),
            Call::LeaseTimeToLive(request) => write!(f, "LeaseTimeToLive ID={}", request.id),
            Call::LeaseLeases => f.write_str("LeaseLeases"),
            Call::MemberList => f.write_str("MemberList"),
            Call::MemberSetVoters(request) => {
                write!(f, "MemberSetVoters nodes={:?} version={}", request.nodes, request.version())
            }
        }
    }
}

impl Display for Text<'_, RangeRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let RangeRequest { key, range_end, keys_only, serializable, .. } = self.0;
        f.write_str("Range ")?;
        write_keys(f, key, range_end)?;

        if *keys_only {
            f.write_str(" keys_only=true")?;
        }
        write!(f, " serializable={serializable}")
    }
}

impl Display for Text<'_, RangeResponse> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "count={} {}", self.0.count, Text(&self.0.header))?;
        self.0.kvs.iter().try_for_each(|pair| write!(f, "\n{}", Text(pair)))
    }
}

impl Display for Text<'_, PutRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let PutRequest { key, value, lease, .. } = self.0;
        write!(f, "Put key={} value={}", Quoted(key), Quoted(value))?;
        if *lease == 0 { Ok(()) } else { write!(f, " lease={lease}") }
    }
}

impl Display for Text<'_, TxnRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str("Txn")?;
        self.0.compare.iter().try_for_each(|compare| write!(f, "\n  if {}", Text(compare)))?;

        self.0.success.iter().filter_map(|op| op.request.as_ref()).try_for_each(|request| match request {
            Request::RequestPut(put) => write!(f, "\n  then {}", Text(put)),
            Request::RequestDeleteRange(delete) => write!(f, "\n  then DeleteRange key={}", Quoted(&delete.key)),
            other => write!(f, "\n  then {other:?}"),
        })
    }
}

impl Display for Text<'_, Compare> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let key = Quoted(&self.0.key);
        let relation = match self.0.result() {
            CompareResult::Equal => "=",
            CompareResult::NotEqual => "!=",
            CompareResult::Greater => ">",
            CompareResult::Less => "<",
        };

        match &self.0.target_union {
            Some(TargetUnion::Value(value)) => write!(f, "value({key}) {relation} {}", Quoted(value)),
            Some(TargetUnion::ModRevision(revision)) => write!(f, "mod({key}) {relation} {revision}"),
            Some(TargetUnion::CreateRevision(revision)) => write!(f, "create({key}) {relation} {revision}"),
            other => write!(f, "{key} {relation} {other:?}"),
        }
    }
}

impl Display for Text<'_, WatchCreateRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str("Watch ")?;
        write_keys(f, &self.0.key, &self.0.range_end)?;
        write!(f, " start_revision={}", self.0.start_revision)
    }
}

impl Display for Text<'_, WatchResponse> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let WatchResponse { header, created, canceled, compact_revision, cancel_reason, events, .. } = self.0;
        write!(f, "{}", Text(header))?;

        if *created {
            f.write_str(" created=true")?;
        }
        if *canceled {
            write!(f, " canceled=true compact_revision={compact_revision} cancel_reason={cancel_reason:?}")?;
        }

        for event in events {
            let kind = EventType::try_from(event.r#type).map_or("UNKNOWN", |kind| kind.as_str_name());
            event.kv.iter().try_for_each(|pair| write!(f, "\n{kind} {}", Text(pair)))?;
        }
        Ok(())
    }
}

impl Display for Text<'_, KeyValue> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let KeyValue { key, value, create_revision, mod_revision, .. } = self.0;
        write!(f, "key={} value={}", Quoted(key), Quoted(value))?;
        write!(f, " create_revision={create_revision} mod_revision={mod_revision}")
    }
}

impl Display for Text<'_, Option<ResponseHeader>> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self.0 {
            Some(ResponseHeader { revision, raft_term, .. }) => write!(f, "revision={revision} raft_term={raft_term}"),
            None => f.write_str("(no header)"),
        }
    }
}

fn write_keys(f: &mut Formatter<'_>, key: &[u8], range_end: &[u8]) -> Result {
    write!(f, "key={}", Quoted(key))?;
    if range_end.is_empty() { Ok(()) } else { write!(f, " range_end={}", Quoted(range_end)) }
}
