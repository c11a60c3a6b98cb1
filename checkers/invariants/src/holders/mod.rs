//! Mutual exclusion: two clients that believe to hold a lock at once. A client calls `acquire`, then `prove` or `work`, then
//! `release`.
//!
//! A client believes to hold the lock from the return of its acquisition until it begins to release, is refused, or stops
//! after an unknown outcome. A successful proof or work after a refusal or an unknown outcome shows that it still believes
//! so, also if that was the outcome of its acquisition. A client that acquires again while it holds the lock remains one
//! holder.
//!
//! If two beliefs overlap, the outcome is that of the earlier holder (the one with the lower token, or the first if there are
//! no tokens) after the other had acquired:
//!
//! | the earlier holder | outcome |
//! |---|---|
//! | is refused at its next request | *fenced off*, as an expired holder should be |
//! | proves or releases with success | *served* beside the other |
//! | works without a request to the system | *at work* beside the other |
//! | gets no answer to its next request | *unanswered* |
//! | makes no further request | *silent* |
//!
//! A proof or a release counts only if it was called after the other's acquisition had returned. The check takes n log n:
//! holders are kept by token and by the end of their ownership, and each is reported once.
//!
//! A client that proves or works without an acquisition, or after its release, may act for another holder or beside one.
//! The verdict is `unknown` if another client holds or uses the lock at that time.

mod ownership;
mod strays;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation, Outcome, by_key};

#[doc(hidden)]
pub use self::ownership::end_by;
use self::ownership::{LockUsers, Ownership};

const ANOMALY: &str = "two holders";

/// Checks that no two clients believed to hold a lock at once. The counterexample states the worst outcome, and the number
/// of overlaps with each outcome.
///
/// A history that cannot be read, or in which nothing was acquired, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    check_within(history, Duration::MAX)
}

/// As [`check`], with a limit: the verdict is `unknown` if it takes longer.
#[must_use]
pub fn check_within(history: &History, limit: Duration) -> Verdict {
    Diagnosis::of(history, |history| diagnose(history, limit)).verdict
}

/// The same as [`check_within`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>, limit: Duration) -> Diagnosis {
    let deadline = Instant::now().checked_add(limit);

    let by_key = by_key(history.operations().to_vec());
    let locks = Vec::from_iter(by_key.into_iter().map(|(key, operations)| (key, LockUsers::new(operations))));

    let mut acquired = 0;
    let mut overlaps = Vec::new();
    let mut stray_use = None;
    let mut contested_use = None;
    for (key, users) in &locks {
        acquired += users.ownerships.len();
        stray_use = stray_use.or(users.strays.first().copied());
        contested_use = contested_use.or_else(|| strays::contested(users));

        let Some(found) = self::overlaps(&users.ownerships, deadline) else {
            return Diagnosis::unknown(format!("out of time ({limit:?})"));
        };
        overlaps.extend(found.into_iter().map(|overlap| (*key, overlap)));
    }

    let count = |outcome| overlaps.iter().filter(|(_, overlap)| overlap.outcome == outcome).count();
    let counts = OverlapOutcome::ALL.map(count);

    // The first of those with the worst outcome.
    match overlaps.iter().min_by_key(|(_, overlap)| overlap.outcome) {
        None if acquired == 0 => Diagnosis::unknown("no lock was acquired"),
        None => without_overlaps(stray_use, contested_use),
        Some((key, worst)) => Diagnosis::detailed(ANOMALY, worst.witness(*key, acquired, counts)),
    }
}

/// Returns the diagnosis if no ownerships overlap, given the first use without one, and the first such beside another client.
fn without_overlaps(stray_use: Option<Operation<'_>>, contested_use: Option<Operation<'_>>) -> Diagnosis {
    if let Some(operation) = contested_use {
        return Diagnosis::unknown(format!(
            "{} without holding the lock, while another client held or used it; if it did hold the lock, record its \
             `acquire` before that call and its `release` after it, under the same process",
            describe(&operation)
        ));
    }

    let note =
        |operation| format!("{} without holding the lock, but no other client held it then", describe(operation));
    Diagnosis::valid().with_notes(stray_use.iter().map(note).collect())
}

/// The outcome of an earlier holder beside a later one; the worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OverlapOutcome {
    Served,
    AtWork,
    FencedOff,
    Unanswered,
    Silent,
}

impl OverlapOutcome {
    const ALL: [OverlapOutcome; 5] = [
        OverlapOutcome::Served,
        OverlapOutcome::AtWork,
        OverlapOutcome::FencedOff,
        OverlapOutcome::Unanswered,
        OverlapOutcome::Silent,
    ];
}

/// Two clients that believed to hold the lock at once.
struct Overlap<'h> {
    earlier: &'h Ownership<'h>,
    later: &'h Ownership<'h>,
    outcome: OverlapOutcome,
    /// The operation of the earlier holder that shows the outcome.
    last: Option<Operation<'h>>,
}

/// Pairs each earlier holder with the first later one that overlaps; none if that takes until the deadline.
fn overlaps<'h>(ownerships: &'h [Ownership<'h>], deadline: Option<Instant>) -> Option<Vec<Overlap<'h>>> {
    let mut overlaps = Vec::new();
    let mut report = |earlier: usize, later: usize, now: usize| {
        let [earlier, later] = [earlier, later].map(|place| &ownerships[place]);
        let (outcome, last) = outcome(earlier, now);
        overlaps.push(Overlap { earlier, later, outcome, last });
    };

    // Current holders, by token and then by beginning; those of them without a later one yet; and the ends of all.
    let mut holding = BTreeSet::new();
    let mut alone = BTreeSet::new();
    let mut ends = BTreeSet::new();

    for (place, ownership) in ownerships.iter().enumerate() {
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return None;
        }

        let now = ownership.begin();
        let rank = (ownership.token, place);

        // Ownerships that have ended cannot overlap this one or a later one.
        while let Some((_, ended)) = first_if(&mut ends, |(end, _)| *end <= now) {
            holding.remove(&ended);
            alone.remove(&ended);
        }

        // This one supersedes each holder of a lower rank that has not been reported yet.
        while let Some((_, earlier)) = first_if(&mut alone, |other| *other < rank) {
            report(earlier, place, now);
        }

        // Answers may arrive out of the order of their tokens, so this one may be superseded already.
        match holding.range(rank..).next() {
            Some((_, later)) => report(place, *later, now),
            None => {
                alone.insert(rank);
            }
        }

        holding.insert(rank);
        ends.insert((ownership.end(), rank));
    }

    Some(overlaps)
}

/// Removes and returns the first, if the predicate holds for it.
fn first_if<T: Ord>(all: &mut BTreeSet<T>, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
    if all.first().is_some_and(is_wanted) { all.pop_first() } else { None }
}

/// Returns the outcome of an ownership after that position, and the operation that shows it.
fn outcome<'h>(ownership: &Ownership<'h>, now: usize) -> (OverlapOutcome, Option<Operation<'h>>) {
    let shown = |operation: &Operation<'h>| {
        let outcome = match (operation.outcome(), operation.f()) {
            (Outcome::Fail, _) => OverlapOutcome::FencedOff,
            // Its work went on when the other held already. The effect of a proof that was pending then is not known.
            (Outcome::Ok, "work") => OverlapOutcome::AtWork,
            (Outcome::Ok, _) if operation.call > now => OverlapOutcome::Served,
            (Outcome::Ok, _) => return None,
            (Outcome::Info, _) => OverlapOutcome::Unanswered,
        };
        Some((outcome, Some(*operation)))
    };

    // A holder that succeeds after a refusal or a timeout was not stopped by it.
    let is_success = |operation: &&Operation<'h>| operation.outcome() == Outcome::Ok && operation.f() != "release";
    let success = ownership.uses_after(now).filter(is_success).find_map(shown);
    success.or_else(|| ownership.uses_after(now).find_map(shown)).unwrap_or((OverlapOutcome::Silent, None))
}

impl Overlap<'_> {
    fn witness(&self, key: Option<&str>, acquired: usize, counts: [usize; 5]) -> Witness {
        let earlier = describe(&self.earlier.acquisition);
        let later = describe(&self.later.acquisition);
        let what = match self.outcome {
            OverlapOutcome::Served | OverlapOutcome::AtWork => "two holders at once",
            OverlapOutcome::FencedOff => "an expired holder was fenced off",
            OverlapOutcome::Unanswered => "an expired holder came back and got no answer",
            OverlapOutcome::Silent => "a holder had expired and did nothing more",
        };

        let last = self.last.as_ref().map_or(String::new(), |last| format!("; after that {}", describe(last)));
        let [served, at_work, fenced_off, unanswered, silent] = counts;
        let held: usize = counts.iter().sum();
        let reason = format!(
            "{what}: {earlier}, and {later}{last}. Of {acquired} lock holders, {held} had not released when another \
             acquired (fenced off later: {fenced_off}, succeeded later: {served}, still working: {at_work}, \
             unanswered: {unanswered}, idle: {silent})"
        );

        // Their last uses show how long each held the lock.
        let ends = [self.earlier, self.later].map(Ownership::last_use);
        let shown = [Some(self.earlier.acquisition), Some(self.later.acquisition), self.last];
        Witness::of(key, reason, shown.into_iter().chain(ends).flatten())
    }
}

/// One of two clients that have certainly believed to hold a lock at once.
#[doc(hidden)]
pub struct Holder<'h> {
    /// The operation since whose return it has believed so.
    pub beginning: Operation<'h>,
    /// Its first call that may have ended that belief.
    pub end: Option<Operation<'h>>,
}

/// Returns the violation of two holders in a log, where the order of their other calls is not known.
#[doc(hidden)]
pub fn at_once(holders: [Holder<'_>; 2]) -> Diagnosis {
    let [one, other] = holders.each_ref().map(|Holder { beginning, end }| {
        let until = end.as_ref().map_or("never gave the lock up".to_owned(), |end| {
            format!("held the lock until its `{}` ({})", end.f(), end.events())
        });
        format!("{} and {until}", describe(beginning))
    });
    let reason = format!("two holders at once: {one}; {other}. Each had the lock before the other gave it up");

    let shown = holders.iter().flat_map(|holder| [Some(holder.beginning), holder.end]).flatten();
    Diagnosis::detailed(ANOMALY, Witness::of(holders[0].beginning.key(), reason, shown))
}

/// Describes an operation.
fn describe(operation: &Operation<'_>) -> String {
    let node = operation.node().map_or(String::new(), |node| format!(" at {node}"));
    let value = operation.completion.filter(|completion| !completion.value.is_null());
    let token = value.map_or(String::new(), |completion| format!(" with token {}", completion.value));
    let error = operation.completion.and_then(|completion| completion.error.as_deref()).unwrap_or("no reason");
    let did = match (operation.f(), operation.outcome()) {
        ("acquire", _) => "acquired".to_owned(),
        ("prove", Outcome::Ok) => "made a fenced write".to_owned(),
        ("work", Outcome::Ok) => "worked".to_owned(),
        ("release", Outcome::Ok) => "released".to_owned(),
        (f, _) => format!("failed to {f} ({error})"),
    };
    format!("process {} {did}{node}{token} ({})", operation.process(), operation.events())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(rows: &str) -> Verdict {
        let (history, damage) =
            grudge_checkers_history::csv::read(format!("process,type,f,key,value,error\n{rows}").as_bytes());
        assert!(damage.is_none(), "{damage:?}");
        check(&history)
    }

    /// Process 0 acquires with token 1 and proves, and process 1 acquires with token 2 meanwhile.
    const BOTH: &str = "0,invoke,acquire,x,,\n0,ok,acquire,x,1,\n0,invoke,prove,x,1,\n1,invoke,acquire,x,,\n\
                        1,ok,acquire,x,2,\n0,ok,prove,x,1,\n";

    fn reason(rows: &str) -> String {
        match judged(&format!("{BOTH}{rows}")) {
            Verdict::Invalid { witness } => {
                assert_eq!(witness.key.as_deref(), Some("x"));
                witness.reason
            }
            other => panic!("{rows}: {other}"),
        }
    }

    #[test]
    fn an_expired_holder_that_is_refused_was_fenced_off() {
        let fenced = reason("0,invoke,prove,x,1,\n0,fail,prove,x,1,lost\n1,invoke,prove,x,2,\n1,ok,prove,x,2,\n");
        assert_eq!(
            fenced,
            "an expired holder was fenced off: process 0 acquired with token 1 (events 0 and 1), and process 1 acquired \
             with token 2 (events 3 and 4); after that process 0 failed to prove (lost) with token 1 (events 6 and \
             7). Of 2 lock holders, 1 had not released when another acquired (fenced off later: 1, succeeded later: 0, still \
             working: 0, unanswered: 0, idle: 0)"
        );
    }

    #[test]
    fn two_served_holders_violate_exclusion() {
        let served = reason("0,invoke,prove,x,1,\n0,ok,prove,x,1,\n");
        assert!(served.starts_with("two holders at once: process 0 acquired with token 1"), "{served}");
        assert!(served.contains("after that process 0 made a fenced write with token 1 (events 6 and 7)"), "{served}");
        assert!(served.contains("fenced off later: 0, succeeded later: 1"), "{served}");

        let released = reason("0,invoke,release,x,1,\n0,ok,release,x,1,\n");
        assert!(released.starts_with("two holders at once"), "{released}");
        let worked = reason("0,invoke,work,x,1,\n0,ok,work,x,1,\n0,invoke,release,x,1,\n0,fail,release,x,1,lost\n");
        assert!(worked.starts_with("two holders at once") && worked.contains("still working: 1"), "{worked}");
    }

    #[test]
    fn a_holder_without_an_answer_is_unanswered() {
        let lost = reason("0,invoke,prove,x,1,\n0,info,prove,x,1,connection-lost\n");
        assert!(lost.starts_with("an expired holder came back and got no answer"), "{lost}");
        assert!(lost.contains("after that process 0 failed to prove (connection-lost)"), "{lost}");
        assert!(lost.contains("unanswered: 1, idle: 0"), "{lost}");
        let silent = reason("");
        assert!(silent.starts_with("a holder had expired and did nothing more"), "{silent}");
    }

    #[test]
    fn holders_one_after_the_other_are_valid() {
        let table = [
            // Released, and the other acquires before the release returns.
            "0,invoke,acquire,x,,\n0,ok,acquire,x,1,\n0,invoke,release,x,1,\n1,invoke,acquire,x,,\n1,ok,acquire,x,2,\n\
             0,ok,release,x,1,\n",
            // Refused before the other acquires.
            "0,invoke,acquire,x,,\n0,ok,acquire,x,1,\n0,invoke,prove,x,1,\n0,fail,prove,x,1,lost\n1,invoke,acquire,x,,\n\
             1,ok,acquire,x,2,\n",
            // Two locks.
            "0,invoke,acquire,x,,\n0,ok,acquire,x,1,\n1,invoke,acquire,y,,\n1,ok,acquire,y,2,\n",
            // The second acquisition has an unknown outcome, and its client has stopped.
            "0,invoke,acquire,x,,\n0,ok,acquire,x,1,\n1,invoke,acquire,x,,\n1,info,acquire,x,,timeout\n",
        ];

        for rows in table {
            assert_eq!(judged(rows), Verdict::Valid, "{rows}");
        }

        let taken = judged("0,invoke,acquire,x,,\n0,fail,acquire,x,,taken\n");
        assert!(matches!(taken, Verdict::Unknown { .. }), "{taken}");
    }

    /// Ten clients hold at once, and each releases only when all others have acquired again; many more never release.
    #[test]
    fn many_overlapping_holders_are_checked_within_the_default_limit() {
        let mut rows = String::from("process,type,f,key,value\n");
        let mut call = |process: usize, f: &str, token: usize| {
            rows.push_str(&format!("{process},invoke,{f},x,\n{process},ok,{f},x,{token}\n"));
        };

        for token in 0..20_000 {
            if token >= 10 {
                call(token % 10, "release", token - 10);
            }
            call(token % 10, "acquire", token);
            call(10 + token, "acquire", token);
        }

        let (history, damage) = grudge_checkers_history::csv::read(rows.as_bytes());
        assert!(damage.is_none(), "{damage:?}");
        let limit = grudge_checkers_core::limits::Limits::default().time;
        let reason = check_within(&history, limit).reason().expect("two at once").to_owned();
        assert!(reason.contains("Of 40000 lock holders, 39999 had not released when another acquired"), "{reason}");
        assert!(reason.contains("succeeded later: 19990") && reason.contains("idle: 20009"), "{reason}");

        let late = check_within(&history, Duration::ZERO);
        assert_eq!(late, Verdict::Unknown { reason: "out of time (0ns)".to_owned() });
    }
}
