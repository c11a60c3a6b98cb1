//! `/v1/kv` and `/v1/txn`.

use base64::prelude::{BASE64_STANDARD, Engine};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::body::Fields;
use super::response::refused;
use super::{Refusable, is_pretty, respond_with};
use crate::consul::Consul;
use crate::consul::budget::Budget;
use crate::consul::kv::{KvEntry, KvOp, KvResults, KvTable, Verb};
use crate::consul::state::{ConsulCommand, Refusal};

const MAX_KEY_BYTES: usize = 1024;
const MAX_OPERATIONS: usize = 128;

/// Refuses an operation whose key is empty or too long.
fn checked(op: KvOp) -> Refusable<KvOp> {
    // The empty prefix stands for all keys.
    let is_prefix = matches!(op.verb, Verb::GetTree | Verb::DeleteTree);
    if op.key.len() > MAX_KEY_BYTES || (op.key.is_empty() && !is_prefix) {
        return Err(HttpResponse::bad_request(format!("a key must have 1 to {MAX_KEY_BYTES} bytes")));
    }
    Ok(op)
}

/// Parses a write to a single key or tree.
fn single_write(key: String, request: &HttpRequest) -> Refusable<KvOp> {
    let (method, _) = request.route();
    let given: Vec<&str> =
        ["cas", "acquire", "release", "recurse"].into_iter().filter(|name| request.param(name).is_some()).collect();
    let verb = match (method, &given[..]) {
        ("PUT", []) => Verb::Set,
        ("PUT", ["cas"]) => Verb::Cas,
        ("PUT", ["acquire"]) => Verb::Lock,
        ("PUT", ["release"]) => Verb::Unlock,
        ("DELETE", []) => Verb::Delete,
        ("DELETE", ["cas"]) => Verb::DeleteCas,
        ("DELETE", ["recurse"]) => Verb::DeleteTree,
        _ => return Err(HttpResponse::bad_request(format!("{method} cannot have {}", given.join(" and ")))),
    };

    let flags = request.parsed("flags")?.unwrap_or(0);
    let index = request.parsed("cas")?.unwrap_or(0);
    let session = request.param("acquire").or(request.param("release")).unwrap_or_default().to_owned();

    checked(KvOp { verb, key, value: request.body.clone(), flags, index, session })
}

/// Returns the fields that have a meaning for a verb, beside the verb and the key.
fn operands(verb: Verb) -> &'static [&'static str] {
    match verb {
        Verb::Set => &["Value", "Flags"],
        Verb::Cas => &["Value", "Flags", "Index"],
        Verb::Lock | Verb::Unlock => &["Value", "Flags", "Session"],
        Verb::CheckIndex | Verb::DeleteCas => &["Index"],
        Verb::CheckSession => &["Session"],
        Verb::Get | Verb::GetTree | Verb::CheckNotExists | Verb::Delete | Verb::DeleteTree => &[],
    }
}

fn operation(operation: Fields<'_>) -> Refusable<KvOp> {
    let op = operation.child("KV").ok_or_else(|| HttpResponse::bad_request("only KV operations are supported"))?;
    operation.only(&[&["KV"]])?;

    let verb = op.required("Verb")?;
    op.only(&[&["Verb", "Key"], operands(verb)])?;

    let value = BASE64_STANDARD.decode(op.or_default::<String>("Value")?);
    checked(KvOp {
        verb,
        key: op.or_default("Key")?,
        value: value.map_err(|_| HttpResponse::bad_request("Value is not Base64"))?.into(),
        flags: op.or_default("Flags")?,
        index: op.or_default("Index")?,
        session: op.or_default("Session")?,
    })
}

/// Parses the body of `/v1/txn`.
fn transaction(request: &HttpRequest) -> Refusable<Vec<KvOp>> {
    let operations: Vec<Value> = request.json()?;
    if operations.len() > MAX_OPERATIONS {
        return Err(HttpResponse::text(413, format!("a transaction has at most {MAX_OPERATIONS} operations")));
    }

    operations.iter().map(Fields).map(operation).collect()
}

impl Consul {
    /// Returns true if an operation takes a lock that is in its delay. This is checked before the proposal, because
    /// applying a command must not depend on a clock.
    fn is_delayed(&self, io: &Io<Self>, op: &KvOp) -> bool {
        op.verb == Verb::Lock && self.lock_delays.get(&op.key).is_some_and(|until| io.now < *until)
    }

    /// Proposes a write. One that takes a lock goes through the leader, whose clock measures lock delays.
    pub(super) fn write_key(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        request: &HttpRequest,
        key: String,
    ) -> Handled {
        let op = single_write(key, request)?;
        if op.verb == Verb::Lock && !self.raft.is_established() {
            return self.forward(io, id, request);
        }

        if self.is_delayed(io, &op) {
            return Ok(Some(HttpResponse::json(false)));
        }
        self.propose(io, id, &ConsulCommand::Kv(op))
    }

    /// Begins a transaction. One that only reads is served like any other read, and stays out of the log.
    pub(super) fn transact(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let ops = transaction(request)?;
        if ops.iter().all(|op| op.verb.only_reads()) {
            return self.read(io, id, request);
        }

        if ops.iter().any(|op| op.verb == Verb::Lock) && !self.raft.is_established() {
            return self.forward(io, id, request);
        }

        if let Some((op_index, op)) = ops.iter().enumerate().find(|(_, op)| self.is_delayed(io, op)) {
            let failure = "is in its lock delay".into();
            return Err(refused(Refusal::Operation { op_index, key: op.key.clone(), failure }));
        }
        self.propose(io, id, &ConsulCommand::Txn(ops))
    }
}

/// Answers a transaction that only reads.
pub(super) fn read_transaction(table: &KvTable, request: &HttpRequest) -> Refusable<HttpResponse> {
    let mut results = KvResults::within(Budget::FULL);
    for (op_index, op) in transaction(request)?.into_iter().enumerate() {
        let inspected = table.inspect(&op, &mut results);
        inspected.map_err(|failure| refused(Refusal::Operation { op_index, key: op.key, failure }))?;
    }

    Ok(transacted(is_pretty(request), &results))
}

pub(super) fn read_key(table: &KvTable, key: &str, request: &HttpRequest) -> Refusable<HttpResponse> {
    if key.is_empty() {
        return Err(HttpResponse::bad_request("the key is missing: name one, or add ?recurse or ?keys"));
    }

    let entry = table.entries.get(key).ok_or_else(|| HttpResponse::text(404, ""))?;
    Ok(if request.param("raw").is_some() {
        HttpResponse::ok(entry.value.clone())
    } else {
        respond_with(is_pretty(request), &[Document::of(key, entry)], text_bytes(key, entry))
    })
}

/// Returns the response to a transaction that has succeeded.
pub(super) fn transacted(is_pretty: bool, KvResults { entries, .. }: &KvResults) -> HttpResponse {
    #[derive(Serialize)]
    enum Item<'a> {
        #[serde(rename = "KV")]
        Kv(Document<'a>),
    }

    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Body<'a> {
        errors: (),
        results: Vec<Item<'a>>,
    }

    let results = entries.iter().map(|(key, entry)| Item::Kv(Document::of(key, entry))).collect();
    let bytes = entries.iter().map(|(key, entry)| text_bytes(key, entry)).sum();
    respond_with(is_pretty, &Body { errors: (), results }, bytes)
}

/// Estimates the length of an entry as JSON, in which its value is Base64.
fn text_bytes(key: &str, entry: &KvEntry) -> usize {
    entry.weight(key) + entry.value.len() / 3
}

/// An entry as a response has it. It borrows from the store, since a list may have very many.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Document<'a> {
    create_index: u64,
    flags: u64,
    key: &'a str,
    lock_index: u64,
    modify_index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<&'a str>,
    #[serde(serialize_with = "base64_or_null")]
    value: &'a [u8],
}

impl<'a> Document<'a> {
    pub fn of(key: &'a str, entry: &'a KvEntry) -> Document<'a> {
        Document {
            create_index: entry.created,
            flags: entry.flags,
            key,
            lock_index: entry.lock_index,
            modify_index: entry.modified,
            session: entry.session.as_deref(),
            value: &entry.value,
        }
    }
}

fn base64_or_null<S: Serializer>(value: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    (!value.is_empty()).then(|| BASE64_STANDARD.encode(value)).serialize(serializer)
}
