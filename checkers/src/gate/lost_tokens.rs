//! Fencing tokens whose `acquire` has lost its answer.
//!
//! A client learns its token only from that answer, so the model expects one for each token. But the file of a lock service
//! may also have the rows of the service itself, such as the expiry of a lock that it has granted too late for its client. The
//! model cannot judge such a row, so it proves no violation, and the history is at best `unknown`.

use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Event, Kind, Tape};
use grudge_checkers_linearizability::model::{FencedMutex, Named};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Criterion, Judged};
use crate::checker::Checker;

/// What the acquisitions of one lock have got.
#[derive(Default)]
struct Acquisitions {
    tokens: FxHashSet<i64>,
    /// The earliest start of one without an answer.
    first_unanswered: Option<i64>,
}

impl Acquisitions {
    fn add_unanswered(&mut self, start: i64) {
        self.first_unanswered = Some(self.first_unanswered.map_or(start, |first| first.min(start)));
    }

    /// Returns true if only an acquisition without an answer can have got this token by that time.
    fn has_lost(&self, token: i64, time: i64) -> bool {
        !self.tokens.contains(&token) && self.first_unanswered.is_some_and(|start| start <= time)
    }
}

fn has_tokens(criterion: &Criterion) -> bool {
    criterion.checker() == Some(Checker::Linearizable(Named::FencedMutex))
}

fn is_acquire(event: &Event) -> bool {
    event.f.eq_ignore_ascii_case("acquire")
}

fn reason(place: &str) -> String {
    format!("{place} has a token that only an `acquire` without an answer can have got, which this model cannot check")
}

/// Withdraws a violation of a history that rests on a lost token.
pub(super) fn admit(judged: &mut Judged, tape: &dyn Tape) {
    let Verdict::Invalid { witness } = &judged.judgement.verdict else { return };
    let Some(shown) = witness.events.first().filter(|_| has_tokens(&judged.criterion)) else { return };

    let mut lock = Acquisitions::default();
    let mut pending = FxHashMap::default();

    // The check has reported any damage.
    let _ = tape.play(&mut |event| match event.kind {
        _ if event.key != shown.key || !is_acquire(event) => {}
        Kind::Invoke => drop(pending.insert(event.process, event.index.cast_signed())),
        outcome => match (pending.remove(&event.process), outcome) {
            (_, Kind::Ok) => lock.tokens.extend(event.value.as_i64()),
            (Some(start), Kind::Info) => lock.add_unanswered(start),
            _ => {}
        },
    });
    pending.into_values().for_each(|start| lock.add_unanswered(start));

    let end = witness.events.iter().filter(|event| !is_acquire(event)).map(|event| event.index).max().unwrap_or(0);
    let is_lost = |event: &&Event| event.value.as_i64().is_some_and(|token| lock.has_lost(token, end.cast_signed()));
    if let Some(event) = witness.events.iter().filter(|event| !is_acquire(event)).find(is_lost) {
        judged.withdraw(reason(&format!("event {}", event.index)));
    }
}

/// A successful proof or release in a log.
struct TokenUse {
    op: OpId,
    token: i64,
}

/// Leaves out the operations of a log that have a lost token, so that a violation among the others can be found. If there are
/// any, it returns the reason why the log cannot be `valid`.
pub(crate) fn leave_out(log: &mut OperationLog, criterion: &Criterion, skew: i64) -> Option<String> {
    if !has_tokens(criterion) {
        return None;
    }

    let mut locks: FxHashMap<u32, Acquisitions> = FxHashMap::default();
    let mut uses = Vec::new();

    for op in log.ops() {
        let [call, completion] = log.events_of(op);
        let token = FencedMutex::token(&call, &completion).as_i64();
        let logged = log.op(op);
        let lock = locks.entry(logged.key).or_default();

        match (is_acquire(&call), logged.outcome) {
            (true, Kind::Ok) => lock.tokens.extend(token),
            (true, Kind::Info) => lock.add_unanswered(logged.start),
            (false, Kind::Ok) => uses.extend(token.map(|token| TokenUse { op, token })),
            _ => {}
        }
    }

    uses.retain(|TokenUse { op, token }| {
        let logged = log.op(*op);
        locks[&logged.key].has_lost(*token, logged.end.saturating_add(skew))
    });

    // Operations that have failed have no effect, and still pass their order on.
    let first = log.place(uses.first()?.op);
    uses.iter().for_each(|lost| log.set_outcome(lost.op, Kind::Fail));
    Some(reason(&first))
}
