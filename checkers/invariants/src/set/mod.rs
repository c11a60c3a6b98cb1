//! Checks a grow-only set with reads of all elements: Jepsen's *set-full*.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `add`, `broadcast` | the element | |
//! | `read` | | all elements, in any order: a read that sees everything acknowledged before it began |
//! | `read-local` | | the same, of what one node happens to have |
//!
//! # Outcomes of an element
//!
//! An element is *known* from the acknowledgement of its addition, or from the completion of a read that showed it,
//! whichever came first. Each read invoked after that has to show it.
//!
//! - *ok*: known, and no read missed it;
//! - *stale*: a read missed it, and a later one showed it again;
//! - *lost*: a read missed it, and no read that began after that one showed it;
//! - *never-read*: acknowledged, and no read began afterwards;
//! - *recovered*: its addition was indeterminate, and a read showed it (it is also ok, stale or lost);
//! - *phantom*: shown by a read though it was never added: not before the read returned, or only by additions that
//!   certainly did not happen.
//!
//! A history with a phantom, lost or stale element is invalid. The check takes one pass over the results of the reads.

mod elements;
mod eventual;
mod latency;
mod report;

pub(crate) use eventual::check_convergence;
pub use eventual::{converged, diagnose_converged};
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation};
use report::SetAnalysis;
pub use report::{Counts, Report};
use rustc_hash::FxHashSet;

/// Meaning of a `read-local` that misses an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalReads {
    /// None: a node may be behind. The elements that such a read shows count all the same.
    MayBeStale,
    /// The same as for a `read`.
    AreJudged,
    /// None, and a `read` that misses an element has none, either.
    LikeAllReads,
}

/// Tells whether an operation of that name adds an element.
pub(crate) fn is_addition(f: &str) -> bool {
    matches!(f, "add" | "broadcast")
}

/// Checks that all added elements remain, and that no others appear.
///
/// The verdict is `unknown` if the history cannot be read, or has no successful read.
#[must_use]
pub fn check(history: &History, local: LocalReads) -> Verdict {
    Diagnosis::of(history, |history| diagnose(history, local)).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>, local: LocalReads) -> Diagnosis {
    diagnose_with_times(history, local).with_notes(Vec::new())
}

/// The same as [`diagnose`], with notes on how long elements were missing.
fn diagnose_with_times(history: &PairedHistory<'_>, local: LocalReads) -> Diagnosis {
    report::of(history, local).map_or_else(Diagnosis::unknown, conclude)
}

fn conclude(SetAnalysis { report, anomaly, detail, further, latencies, .. }: SetAnalysis) -> Diagnosis {
    let mut notes = latencies.lines();
    if anomaly == Some(report::STALE) {
        notes.push("nothing was lost; the models `set-full` and `eventual-set` allow stale reads".to_owned());
    }

    let diagnosis = match report {
        Report { witness: Some(witness), .. } => Diagnosis::invalid(anomaly, witness).with_further(further),
        Report { reads: 0, .. } => Diagnosis::unknown("no read of the set succeeded, so there was nothing to check"),
        _ => Diagnosis::valid(),
    };
    diagnosis.with_notes(notes).with_detail(detail.map(|detail| detail.name()))
}

/// Checks a set as Jepsen's *set-full* does with `:linearizable? true`.
#[doc(hidden)]
pub fn diagnose_strictly(history: &PairedHistory<'_>) -> Diagnosis {
    let analysis = report::of(history, LocalReads::MayBeStale);
    let has_duplicates = analysis.as_ref().is_ok_and(|analysis| analysis.has_duplicates);
    let diagnosis = analysis.map_or_else(Diagnosis::unknown, conclude);
    if diagnosis.verdict != Verdict::Valid || !has_duplicates {
        return diagnosis;
    }

    // A client that has added an element again may have stored it twice.
    let mut added = FxHashSet::default();
    let additions = history.operations().iter().filter(|op| is_addition(op.f()));
    let repeated: FxHashSet<_> =
        additions.map(|op| (op.key(), &op.invoke.value)).filter(|it| !added.insert(*it)).collect();

    let of_read = |read: &Operation<'_>| duplicate(read, |element| repeated.contains(&(read.key(), element)));
    let duplicate = history.operations().iter().find_map(of_read);
    duplicate.map_or(diagnosis, |witness| Diagnosis::invalid(Some("duplicate"), witness))
}

/// Checks a set as Jepsen's *set-full* does by default: stale elements are counted, and are no violation.
pub(crate) fn diagnose_allowing_stale(history: &PairedHistory<'_>) -> Diagnosis {
    // Lost elements and phantoms are reported before stale ones.
    let (counts, latencies) = match report::of(history, LocalReads::MayBeStale) {
        Ok(SetAnalysis { report, anomaly: None | Some(report::STALE), latencies, .. }) => (report.counts, latencies),
        _ => return diagnose_with_times(history, LocalReads::MayBeStale),
    };

    if let Some(witness) = history.operations().iter().find_map(|read| duplicate(read, |_| false)) {
        return Diagnosis::invalid(Some("duplicate"), witness);
    }
    if counts.ok + counts.stale == 0 {
        return Diagnosis::unknown("no read has shown an element, so there was nothing to check");
    }

    let stale = (counts.stale > 0).then(|| format!("stale elements: {}; the model `set` forbids them", counts.stale));
    Diagnosis::valid().with_notes(stale.into_iter().chain(latencies.lines()).collect())
}

/// Returns Jepsen's *stable latencies* in ascending order: for each element that was not lost, the time from when it
/// was known to the last read that missed it. There are none if the history is not one of a set.
#[must_use]
pub fn stable_latencies(history: &PairedHistory<'_>) -> Vec<std::time::Duration> {
    report::of(history, LocalReads::MayBeStale).map(|analysis| analysis.latencies.of_all_elements()).unwrap_or_default()
}

/// Finds an element that a read shows twice.
fn duplicate(read: &Operation<'_>, may_repeat: impl Fn(&serde_json::Value) -> bool) -> Option<Witness> {
    let completion = read.success().filter(|_| !is_addition(read.f()))?;
    let mut seen = FxHashSet::default();
    let element = completion.value.as_array()?.iter().find(|element| !seen.insert(*element) && !may_repeat(element))?;
    Some(Witness::of(read.key(), format!("duplicate: the read of {} shows {element} twice", read.events()), [*read]))
}

/// The same as [`check`], with the number of elements per outcome.
///
/// # Errors
/// The history cannot be read. The message names the event and the expected value.
pub fn report(history: &History, local: LocalReads) -> Result<Report, String> {
    let history = PairedHistory::new(history).map_err(|error| error.to_string())?;
    report::of(&history, local).map(|analysis| analysis.report)
}
