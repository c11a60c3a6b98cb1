//! Counts the outcomes of all elements, and explains the worst violation.

use std::collections::BTreeMap;
use std::rc::Rc;

use grudge_checkers_core::diagnosis::{ReadAnomaly, Violation};
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::shared_sort::SharedSort;
use grudge_checkers_history::{Operation, Outcome, by_key};

use super::LocalReads;
use super::elements::{AddedElement, ElementOutcome, Phantom, SetElements, shows};
use super::latency::Latencies;

/// Number of elements per outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Known and never missed.
    pub ok: usize,
    /// Missed by a read and shown by a later one.
    pub stale: usize,
    /// Missed by a read and never shown after it.
    pub lost: usize,
    /// Acknowledged, and no read began afterwards.
    pub never_read: usize,
    /// Indeterminate addition, and shown by a read.
    pub recovered: usize,
    /// Shown by a read and never added.
    pub phantom: usize,
}

/// Outcomes of the elements in all sets of a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Number of elements per outcome.
    pub counts: Counts,
    /// Number of successful reads.
    pub reads: usize,
    /// Counterexample for the worst violation, if there is one.
    pub witness: Option<Witness>,
}

/// The name of the anomaly that a known element is missing for good.
pub(super) const LOST: &str = "lost";
/// The name of the anomaly that a known element is missing for a while.
pub(super) const STALE: &str = "stale";

/// A report with the results that are not a part of it.
pub(super) struct SetAnalysis {
    pub(super) report: Report,
    /// The name of the anomaly that the report's counterexample shows.
    pub(super) anomaly: Option<&'static str>,
    /// What that anomaly is, where its name would mislead.
    pub(super) detail: Option<ReadAnomaly>,
    /// An example of each other anomaly.
    pub(super) further: Vec<Violation>,
    pub(super) latencies: Latencies,
    /// True if a read shows an element twice.
    pub(super) has_duplicates: bool,
}

pub(super) fn of(history: &PairedHistory<'_>, local: LocalReads) -> Result<SetAnalysis, String> {
    let mut counts = Counts::default();
    let mut reads = 0;
    let mut has_duplicates = false;
    let mut worst: BTreeMap<&str, WorstViolation<'_>> = BTreeMap::new();
    let mut latencies = Latencies::default();

    for (key, operations) in by_key(history.operations().to_vec()) {
        let set = SetElements::new(&operations, local)?;
        reads += set.reads;
        has_duplicates |= set.has_duplicates;
        counts.add(&set);
        latencies.add(&set, history.history());

        for finding in findings(set) {
            let finding = WorstViolation { key, finding };
            if worst.get(finding.anomaly()).is_none_or(|worst| finding.rank() < worst.rank()) {
                worst.insert(finding.anomaly(), finding);
            }
        }
    }

    let mut worst: Vec<_> = worst.into_values().collect();
    worst.shared_sort_by_key(WorstViolation::rank);
    let detail = worst.first().filter(|worst| worst.is_undone()).map(|_| ReadAnomaly::Undone);

    let mut examples = worst.into_iter().map(|worst| (worst.anomaly(), worst.witness(&counts)));
    let (anomaly, witness) = examples.next().unzip();
    let further = examples.map(|(anomaly, witness)| Violation { anomaly: anomaly.to_owned(), witness }).collect();
    Ok(SetAnalysis { report: Report { counts, reads, witness }, anomaly, detail, further, latencies, has_duplicates })
}

impl Counts {
    fn add(&mut self, set: &SetElements<'_>) {
        for element in &set.elements {
            match element.outcome() {
                ElementOutcome::Ok => self.ok += 1,
                ElementOutcome::Stale => self.stale += 1,
                ElementOutcome::Lost => self.lost += 1,
                ElementOutcome::NeverRead => self.never_read += 1,
                ElementOutcome::Unknown => {}
            }

            self.recovered += usize::from(element.is_recovered());
        }

        self.phantom += set.phantoms.len();
    }

    /// Summarises the violations: `3 lost, 1 stale, of 120 known`.
    fn summary(&self) -> String {
        let kinds = [(self.phantom, "phantom"), (self.lost, "lost"), (self.stale, "stale")];
        let kinds = kinds.iter().filter(|(count, _)| *count > 0).map(|(count, kind)| format!("{count} {kind}"));
        let known = self.ok + self.stale + self.lost + self.never_read;
        format!("{}, of {known} known", kinds.collect::<Vec<_>>().join(", "))
    }
}

enum SetViolation<'h> {
    Phantom(Phantom<'h>),
    /// An element that one of these reads has missed. They are in the order of their invocations.
    Missed(AddedElement<'h>, Rc<[Operation<'h>]>),
}

struct WorstViolation<'h> {
    key: Option<&'h str>,
    finding: SetViolation<'h>,
}

fn findings(set: SetElements<'_>) -> impl Iterator<Item = SetViolation<'_>> {
    let reads: Rc<[_]> = set.judged.into();
    let missed = set.elements.into_iter().filter(|element| element.missed.is_some());
    let missed = missed.map(move |element| SetViolation::Missed(element, Rc::clone(&reads)));
    set.phantoms.into_iter().map(SetViolation::Phantom).chain(missed)
}

impl WorstViolation<'_> {
    /// Returns the rank for reporting, the lowest first: lost elements, phantoms, then stale ones, and the earliest of
    /// each. Of the lost ones, those that were acknowledged come first.
    fn rank(&self) -> (u8, usize) {
        match &self.finding {
            SetViolation::Phantom(phantom) => (2, phantom.read.call),
            SetViolation::Missed(element, _) if self.is_undone() => (1, element.added.call),
            SetViolation::Missed(element, _) if element.outcome() == ElementOutcome::Lost => (0, element.added.call),
            SetViolation::Missed(element, _) => (3, element.added.call),
        }
    }

    /// Returns true if an element is lost that was read, but never acknowledged.
    fn is_undone(&self) -> bool {
        matches!(&self.finding, SetViolation::Missed(element, _)
            if element.outcome() == ElementOutcome::Lost && element.added.outcome() != Outcome::Ok)
    }

    /// Returns the name of the anomaly. An element is stale if a later read shows it again.
    fn anomaly(&self) -> &'static str {
        match &self.finding {
            SetViolation::Phantom(_) => "phantom",
            SetViolation::Missed(element, _) if element.outcome() == ElementOutcome::Stale => STALE,
            SetViolation::Missed(..) => LOST,
        }
    }

    fn witness(self, counts: &Counts) -> Witness {
        let (reason, operations) = match self.finding {
            SetViolation::Phantom(phantom) => (phantom.reason(), [Some(phantom.read), phantom.added, None, None]),
            SetViolation::Missed(element, reads) if element.outcome() == ElementOutcome::Stale => {
                stale(&element, &reads)
            }
            SetViolation::Missed(element, reads) => lost(&element, &reads),
        };

        let reason = format!("{reason} (in all: {})", counts.summary());
        Witness::of(self.key, reason, operations.into_iter().flatten())
    }
}

impl Phantom<'_> {
    fn reason(&self) -> String {
        let value = self.value;
        let read = self.read.events();
        match &self.added {
            None => format!("phantom: the read of {read} shows {value}, which was never added"),
            Some(added) if added.call > self.read.call => {
                format!("phantom: the read of {read} shows {value}, whose addition, {}, had not begun", added.events())
            }
            Some(added) => {
                format!("phantom: the read of {read} shows {value}, whose addition, {}, had failed", added.events())
            }
        }
    }
}

/// A sentence, with the operations that it names.
type Example<'h> = (String, [Option<Operation<'h>>; 4]);

/// Explains a loss by the first read from which on all miss the element, and by the last one that showed it.
fn lost<'h>(element: &AddedElement<'h>, reads: &[Operation<'h>]) -> Example<'h> {
    let since = element.shown.map_or(element.known, |shown| shown.call.max(element.known));
    let read = reads[reads.partition_point(|read| read.call <= since)];

    let is_named = |shown: &Operation<'_>| element.first_shown.is_some_and(|first| first.call == shown.call);
    let last_shown = element.shown.filter(|shown| !is_named(shown));
    let until = last_shown.map(|shown| format!(", was last shown by the read of {}", shown.events()));

    let reason = format!(
        "lost: {}{}, and is missing from the read of {} and from all that followed",
        how_known(element),
        until.unwrap_or_default(),
        read.events()
    );
    (reason, [Some(element.added), element.first_shown, last_shown, Some(read)])
}

/// Explains a stale read by the first read that misses the element, and by the next one that shows it.
fn stale<'h>(element: &AddedElement<'h>, reads: &[Operation<'h>]) -> Example<'h> {
    let mut later = reads.iter().copied().filter(|read| read.call > element.known);
    let read =
        later.find(|read| !shows(read, element.value)).or(element.missed).expect("a read has missed a stale element");
    let after = later.find(|read| shows(read, element.value)).or(element.shown).expect("a later read shows it");

    let reason = format!(
        "stale: {}, and is missing from the read of {}, which began later; the read of {} shows it",
        how_known(element),
        read.events(),
        after.events()
    );
    (reason, [Some(element.added), element.first_shown, Some(read), Some(after)])
}

fn how_known(element: &AddedElement<'_>) -> String {
    match &element.first_shown {
        Some(shown) => format!("{} was shown by the read of {}", element.value, shown.events()),
        None => format!("{} was added and acknowledged ({})", element.value, element.added.events()),
    }
}
