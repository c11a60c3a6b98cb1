//! Counts what a history contains while a checker reads it, and compares that with what the checker has looked at.

use std::collections::BTreeSet;

use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::time_jump::{TimeJump, TimeWatch};
use grudge_checkers_history::{Action, Event, Kind, Process, SESSION, USED_EXTRAS, is_false};
use grudge_checkers_linearizability::model::{FailedCas, NullReads};

use super::{Assumption, Assumptions};

/// The most names of operations that are counted one by one.
const MAX_NAMES: usize = 64;
/// The name under which all further ones are counted.
const FURTHER_NAMES: &str = "…";
/// The number of first events that are searched for fields without an effect.
const SEARCHED_EVENTS: usize = 2000;

/// The counts of the operations with one name.
#[derive(Clone, Debug, Default)]
struct NameCount {
    name: String,
    calls: usize,
    succeeded: usize,
    failed: usize,
    /// Those that succeeded with `null`.
    empty: usize,
}

/// The contents of a history so far.
#[derive(Debug, Default)]
pub(crate) struct Census {
    counts: Vec<NameCount>,
    events: usize,
    unused_fields: BTreeSet<String>,
    has_keys: bool,
    has_values: bool,
    has_versions: bool,
    /// True if an operation that may be an update has returned `false`.
    has_false_answer: bool,
    /// True if a step of a transaction has read something.
    has_reading_step: bool,
    /// The steps `read` of Knossos' transactions whose result was not recorded.
    unrecorded_steps: usize,
    times: TimeWatch,
}

impl Census {
    pub(crate) fn push(&mut self, event: &Event) {
        let position = self.events;
        self.events += 1;
        if event.process == Process::Nemesis {
            return;
        }

        self.times.push(event, position);
        self.has_keys |= event.key.is_some();
        self.has_values |= !event.value.is_null();
        if position < SEARCHED_EVENTS {
            let unused =
                event.extra.iter().filter(|(name, _)| !USED_EXTRAS.contains(&name.as_str()) && name != SESSION);
            self.unused_fields.extend(unused.map(|(name, _)| name.clone()));
        }

        let count = self.count_of(&event.f);
        match event.kind {
            Kind::Invoke => count.calls += 1,
            Kind::Fail => count.failed += 1,
            Kind::Info => {}
            Kind::Ok => {
                count.succeeded += 1;
                count.empty += usize::from(event.value.is_null());
                self.count_steps(event);
                self.has_versions |= event.version.is_some();
                self.has_false_answer |=
                    is_false(&event.value) && Action::of(&event.f).is_none_or(|action| action.effect().writes());
            }
        }
    }

    fn count_steps(&mut self, event: &Event) {
        for step in event.value.as_array().into_iter().flatten() {
            match step[0].as_str() {
                Some("read") if step[2].is_null() => self.unrecorded_steps += 1,
                Some("r" | "read") => self.has_reading_step = true,
                Some(_) => {}
                None => return,
            }
        }
    }

    fn count_of(&mut self, name: &str) -> &mut NameCount {
        let known = self.counts.iter().position(|count| count.name == name);
        let place = known.unwrap_or(self.counts.len().min(MAX_NAMES));

        if place == self.counts.len() {
            let name = if place < MAX_NAMES { name } else { FURTHER_NAMES };
            self.counts.push(NameCount { name: name.to_owned(), ..NameCount::default() });
        }
        &mut self.counts[place]
    }

    /// Returns the counts without the operations of these names.
    pub(super) fn without(&self, names: &[&str]) -> Census {
        let counts = self.counts.iter().filter(|count| !names.contains(&count.name.as_str())).cloned().collect();
        Census { counts, unused_fields: BTreeSet::new(), times: TimeWatch::default(), ..*self }
    }

    /// Returns the names of the operations.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.counts.iter().map(|count| count.name.as_str())
    }

    pub(super) fn has_successes(&self) -> bool {
        self.counts.iter().any(|count| count.succeeded > 0)
    }

    pub(crate) fn has_versions(&self) -> bool {
        self.has_versions
    }

    pub(super) fn has_keyed_versions(&self) -> bool {
        self.has_versions && self.has_keys
    }

    pub(super) fn may_have_refusals(&self) -> bool {
        self.has_false_answer
    }

    pub(super) fn unused_fields(&self) -> Vec<String> {
        self.unused_fields.iter().cloned().collect()
    }

    /// Returns true if operations have succeeded, and the values by which they could be judged are missing.
    pub(crate) fn lacks_values(&self, profile: &Profile) -> bool {
        profile.needs_values && !self.has_values && !self.has_versions && self.has_successes()
    }

    /// Returns the place at which the order of the events contradicts their times, if the checker depends on it.
    pub(super) fn time_jump(&self, profile: &Profile) -> Option<TimeJump> {
        self.times.jump().filter(|_| profile.uses_real_time())
    }

    /// Lets a judgement stand as far as the checker has looked, and notes what it has left out.
    pub(crate) fn admit(&self, mut judgement: Judgement, profile: &Profile, assumptions: &Assumptions) -> Judgement {
        if let Some(reason) = self.foreign_operations(profile) {
            return Judgement::bare(Verdict::Unknown { reason }, judgement.operations);
        }

        if judgement.verdict == Verdict::Valid
            && let Some(reason) = self.why_nothing_was_checked(profile, assumptions)
        {
            return Judgement::bare(Verdict::Unknown { reason }, judgement.operations);
        }

        let left_out: Vec<_> = self.counts.iter().filter(|count| !profile.checks(&count.name)).collect();
        if !left_out.is_empty() {
            judgement.notes.push(format!("left out: {}", listed(&left_out)));
        }
        judgement.notes.extend(self.notes(&judgement.verdict, profile, assumptions));
        judgement
    }

    /// Names the operations that the checker does not know. They may explain a violation as well as hide one.
    pub(super) fn foreign_operations(&self, profile: &Profile) -> Option<String> {
        let is_known = |name: &str| profile.checks(name) || profile.is_harmless(name);
        let is_foreign = |count: &&NameCount| !is_known(&count.name) && count.failed != count.calls;
        let foreign: Vec<_> = self.counts.iter().filter(is_foreign).collect();
        if foreign.is_empty() {
            return None;
        }

        let known = profile.operations.join("`, `");
        Some(format!("the history has {}, but this model knows only `{known}`", listed(&foreign)))
    }

    /// Returns the reason why no answer could have been wrong, if that is so.
    pub(super) fn why_nothing_was_checked(&self, profile: &Profile, assumptions: &Assumptions) -> Option<String> {
        let checked = self.counts.iter().filter(|count| profile.checks(&count.name));
        let observers = checked.clone().filter(|count| profile.observers.contains(&count.name.as_str()));

        // A compare-and-set that has failed is an answer if it proves something, or if the clients never read.
        let refusals = observers.clone().filter(|count| count.name == "cas").map(|count| count.failed).sum();
        let has_succeeded = checked.clone().any(|count| count.succeeded > 0);
        let is_without_reads = has_succeeded && observers.clone().all(|count| count.name != "read");
        let refusals = if assumptions.failed_cas == FailedCas::FoundAnother || is_without_reads { refusals } else { 0 };

        let observations = observers.map(|count| count.succeeded).sum::<usize>() + refusals;
        let ignored = if assumptions.are_parameters { 0 } else { self.ignored_reads(profile, assumptions) };

        // For the consistency levels, the version that a write has got is an answer that can be wrong.
        let checks_versions = self.has_versions && profile.assumptions.contains(&Assumption::OneVersionCounter);

        let reason = if self.counts.is_empty() {
            "the history has no operations".to_owned()
        } else if refusals == 0 && !has_succeeded {
            "no operation succeeded".to_owned()
        } else if profile.has_steps() && !self.has_reading_step && self.unrecorded_steps == 0 && !self.has_versions {
            "no transaction has read anything".to_owned()
        } else if profile.observers.is_empty() || observations > ignored || checks_versions {
            let has_updates = checked.map(|count| count.succeeded).sum::<usize>() > observations;
            if !has_updates || !self.lacks_values(profile) {
                return None;
            }
            "no operation has a value".to_owned()
        } else if ignored > 0 {
            "every read returned null, which counts as no result unless `--null-reads empty` is given".to_owned()
        } else {
            let observers = profile.observers.iter().filter(|name| profile.checks(name));
            format!("no `{}` succeeded", observers.copied().collect::<Vec<_>>().join("` or `"))
        };
        Some(reason + ", so there was nothing to check")
    }

    /// Returns the number of reads whose `null` is taken for a result that was not recorded.
    fn ignored_reads(&self, profile: &Profile, assumptions: &Assumptions) -> usize {
        let are_ignored = profile.assumptions.contains(&Assumption::NullReads)
            && assumptions.parameters().registers.null_reads == NullReads::TellNothing;
        self.counts.iter().filter(|count| are_ignored && count.name == "read").map(|count| count.empty).sum()
    }

    /// Names the defaults on which the verdict rests, and the fields that had no effect on it.
    fn notes(&self, verdict: &Verdict, profile: &Profile, assumptions: &Assumptions) -> Vec<String> {
        let mut notes = Vec::new();
        let witness = if let Verdict::Invalid { witness } = verdict { Some(witness) } else { None };

        let ignored = self.ignored_reads(profile, assumptions);
        if ignored > 0 {
            notes
                .push(format!("left out: {ignored} `read` that returned null; `--null-reads empty` checks those, too"));
        }

        if profile.has_steps() && self.unrecorded_steps > 0 {
            notes.push(format!("left out: {} `read` without a result", self.unrecorded_steps));
        }

        let has_failed_cas = self.counts.iter().any(|count| count.name == "cas" && count.failed > 0);
        if assumptions.failed_cas == FailedCas::FoundAnother && profile.has_registers() && !has_failed_cas {
            notes.push("no `cas` has failed, so `--failed-cas` had no effect".to_owned());
        }

        let has_default_initial =
            profile.assumptions.contains(&Assumption::UnknownInitial) && assumptions.initial.is_none();
        if has_default_initial
            && !assumptions.has_unknown_initial
            && witness.is_some_and(|it| reads_unwritten_value(it, profile))
        {
            let advice = "if a file with writes is missing, add it; if the keys had values before the history began, \
                          `--unknown-initial` says so";
            notes.push(advice.to_owned());
        }

        let mut unused = self.unused_fields();
        if self.has_keys && !profile.uses_keys {
            unused.push("key".to_owned());
        }
        if !unused.is_empty() {
            notes.push(format!("fields that were not used: {}", unused.join(", ")));
        }
        notes
    }
}

/// Lists operations with their numbers: ``3 `delete` and 1 `scan` ``.
fn listed(counts: &[&NameCount]) -> String {
    let parts: Vec<String> = counts.iter().map(|count| format!("{} `{}`", count.calls, count.name)).collect();
    parts.join(" and ")
}

/// Returns true if a counterexample has a read of a value, and no attempt to write that in time for it.
fn reads_unwritten_value(witness: &Witness, profile: &Profile) -> bool {
    // One that compares versions, or the last reads of nodes, leaves out the writes.
    let compares_versions = witness.events.iter().filter(|event| event.version.is_some()).count() > 1;
    if compares_versions || profile.is_of_last_reads {
        return false;
    }

    let (reads, updates): (Vec<_>, Vec<_>) = witness.events.iter().partition(|event| event.f == "read");
    let is_written = |read: &Event| {
        let mut in_time = updates.iter().filter(|update| update.index < read.index || !profile.uses_real_time());
        in_time.any(|update| update.value == read.value || update.value[1] == read.value)
    };
    reads.iter().any(|read| read.kind == Kind::Ok && !read.value.is_null() && !is_written(read))
}
