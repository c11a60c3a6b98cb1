//! `operations.json` of etcd's robustness tests, in which each client writes its requests one after another:
//!
//! ```text
//! {"ClientId": 3, "Input": {"Type": "txn", "Txn": {…}}, "Call": 1200, "Output": {"Txn": {…}, "Revision": 7}, "Return": 1900}
//! ```
//!
//! The format is defined by `tests/robustness/report/client.go` and `tests/robustness/model/` (`types.go`,
//! `history.go`) of github.com/etcd-io/etcd. Each key is taken for a register: a `get` reads it, a `put` writes it, a
//! `delete` writes null, and a transaction under a condition on the key is a compare-and-set. Operations that registers
//! do not express are counted; if there are any, the verdict is not `valid`.

mod keys;
mod records;
mod spans;

use std::io::BufRead;

use rustc_hash::FxHashSet;

use self::keys::{KnownValues, RegisterOperation, Unexpressed};
use self::records::{EtcdRecord, EtcdStep};
use self::spans::{Span, to_events};
use super::{ForeignEvents, ForeignHistory};
use crate::whole::keep_calls;
use crate::{Event, Kind, Process, ReadError, event_builder, json, rules};

pub(super) fn recognizes(beginning: &[u8]) -> bool {
    let non_blank: Vec<u8> = beginning.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).take(48).collect();
    non_blank.starts_with(br#"{"ClientId":"#) && memchr::memmem::find(&non_blank, br#","Input":{"#).is_some()
}

pub(super) fn read(source: &mut dyn BufRead) -> ForeignHistory {
    let mut records: Vec<EtcdRecord> = Vec::new();
    let mut read_error = None;
    for record in serde_json::Deserializer::from_reader(source).into_iter() {
        match record {
            Ok(record) => records.push(record),
            Err(error) => read_error = Some(json::read_error(error)),
        }
    }

    if read_error.is_none()
        && let Some(problem) = missing(&records)
    {
        return ForeignHistory {
            events: ForeignEvents::Listed(Vec::new()),
            error: Some(ReadError::new(1, None, problem)),
        };
    }

    let mut events = events(&records);
    if read_error.is_some() {
        keep_calls(&mut events);
    }
    ForeignHistory { events: ForeignEvents::Listed(events), error: read_error }
}

/// Returns the error for missing requests of other clients, which follows from the store's revision: that is 1 at
/// first, and rises by one with each write and with each lease that deletes keys at its end.
fn missing(records: &[EtcdRecord]) -> Option<String> {
    let writes = records.iter().filter(|record| record.may_have_written()).count();
    let puts = records.iter().filter_map(|record| record.input.txn.as_ref()).flat_map(|txn| &txn.operations_on_success);
    let leases: FxHashSet<i64> = puts.map(|step| step.put.lease).filter(|lease| *lease != 0).collect();
    let revision = records.iter().map(|record| record.output.revision).max()?;
    let is_too_high = usize::try_from(revision).is_ok_and(|revision| revision > 1 + writes + leases.len());

    is_too_high.then(|| {
        format!(
            "the store is at revision {revision}, but only {writes} of these requests can have written: those of other \
             clients are missing; check all together: cat client-*/operations.json | grudge check -"
        )
    })
}

impl EtcdRecord {
    fn may_have_written(&self) -> bool {
        let Some(txn) = &self.input.txn else { return false };
        let Some(answer) = &self.output.txn else { return true };
        let has_deleted = answer.results.iter().any(|result| result.deleted > 0);
        has_deleted || keys::branch(txn, answer.failure).iter().any(|step| step.r#type == EtcdStep::Put)
    }

    /// Returns the store's revision at the response, or at the write if there was no response.
    fn version(&self) -> Option<i64> {
        let output = &self.output;
        Some(if output.persisted { output.persisted_revision } else { output.revision })
            .filter(|revision| *revision > 0)
    }
}

fn events(records: &[EtcdRecord]) -> Vec<Event> {
    let mut known = KnownValues::default();
    let mut unexpressed = Unexpressed::default();
    records.iter().for_each(|record| known.learn(record));

    // A client makes one call at a time: the other operations of a request get their own clients.
    let mut last_client = records.iter().map(|record| record.client_id).max().unwrap_or(0);
    let mut spans = Vec::new();
    for record in records {
        let mut is_first = true;
        for RegisterOperation { key, f, value, kind, is_expiry } in keys::operations(record, &known, &mut unexpressed) {
            let is_own = !is_expiry && std::mem::take(&mut is_first);
            last_client += u64::from(!is_own);
            let process = Process::Client(if is_own { record.client_id } else { last_client });
            let node = Some(event_builder::as_text(record.output.member.clone())).filter(|node| !node.is_empty());
            let version = record.version().filter(|_| kind == Kind::Ok);
            let event =
                Event { process, kind, f: f.to_owned(), key: Some(key), value, node, version, ..Event::empty() };
            spans.push(Span { event, start: record.call, end: (!is_expiry).then_some(record.end) });
        }
    }

    let mut events = to_events(spans);
    if let (Some(first), Some(reason)) = (events.first_mut(), unexpressed.reason()) {
        rules::declare_unchecked(&reason, first);
    }
    events
}
