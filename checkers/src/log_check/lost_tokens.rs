//! Fencing tokens whose `acquire` has lost its answer.
//!
//! A client learns its token only from that answer, so the model expects one for each token. But the log of a lock service
//! also has the rows of the service itself, such as the expiry of a lock that it has granted too late for its client.

use grudge_checkers_history::Kind;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::OpId;
use rustc_hash::{FxHashMap, FxHashSet};

/// What the acquisitions of one lock have got.
#[derive(Default)]
struct Acquisitions {
    tokens: FxHashSet<i64>,
    /// The earliest start of one without an answer.
    first_unanswered: Option<i64>,
}

/// A successful proof or release.
struct TokenUse {
    op: OpId,
    token: i64,
}

/// Leaves out the operations with a token that only an `acquire` without an answer can have got, and returns a note if there
/// are any. That takes constraints away, so a violation among the others stands.
pub(super) fn leave_out(log: &mut OperationLog, skew: i64) -> Option<String> {
    let mut locks: FxHashMap<u32, Acquisitions> = FxHashMap::default();
    let mut uses = Vec::new();

    for op in log.ops() {
        let [call, completion] = log.events_of(op);
        let token = completion.value.as_i64().or(call.value.as_i64());
        let logged = log.op(op);
        let lock = locks.entry(logged.key).or_default();

        match (call.f.eq_ignore_ascii_case("acquire"), logged.outcome) {
            (true, Kind::Ok) => lock.tokens.extend(token),
            (true, Kind::Info) => {
                lock.first_unanswered = Some(lock.first_unanswered.map_or(logged.start, |it| it.min(logged.start)));
            }
            (false, Kind::Ok) => uses.extend(token.map(|token| TokenUse { op, token })),
            _ => {}
        }
    }

    uses.retain(|TokenUse { op, token }| {
        let logged = log.op(*op);
        let lock = &locks[&logged.key];
        let is_in_time = |start: i64| start <= logged.end.saturating_add(skew);
        !lock.tokens.contains(token) && lock.first_unanswered.is_some_and(is_in_time)
    });

    // Operations that have failed have no effect, and still pass their order on.
    let example = log.place(uses.first()?.op);
    uses.iter().for_each(|lost| log.set_outcome(lost.op, Kind::Fail));
    Some(format!(
        "left out: {} with a token that only an `acquire` without an answer can have got, such as {example}",
        uses.len()
    ))
}
