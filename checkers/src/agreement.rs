//! The rule for files that can be read in several ways: a verdict needs all plausible readings to agree.
//!
//! A check takes one reading, and lists what it has [assumed](Judged::assumed). [`demand`] then judges the files in each
//! other plausible way. If one gives another verdict, the result is `unknown`, and names the options that choose.

use std::time::Instant;

use grudge_checkers_core::profile::ObjectKind::{Containers, Counters, GrowingSets, Registers};
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::assumed::{Choice, Doubt};
use grudge_checkers_history::log::{KeyQuestion, LogFile, LogReading, OperationLog};

use crate::checker::Checker;
use crate::gate::{Criterion, Judged};
use crate::log_check::{self, LogRequest};

/// Withdraws the verdict on some files unless all their plausible readings give it. Returns a choice that gives another.
///
/// The further readings share the time limit of the request.
pub fn demand(
    judged: &mut Judged,
    files: &[&dyn LogFile],
    reading: &LogReading,
    request: &LogRequest,
) -> Option<Choice> {
    let keys = if reading.keyed == Some(true) { None } else { KeyQuestion::of(files, &reading.mapping) };
    judged.assumed.extend(keys.as_ref().and_then(KeyQuestion::by_names));

    // Nothing has been claimed, and what was assumed already names the options.
    if matches!(judged.judgement.verdict, Verdict::Unknown { .. }) {
        return None;
    }

    let readings = Readings { files, reading, request, began: Instant::now() };
    let dissent = readings.dissent(&doubts(judged), &[], &judged.judgement.verdict);
    let Dissent { taken, choices, verdict } = dissent.or_else(|| readings.acquittal(judged, &keys?))?;

    let options = |choices: &[Choice]| Vec::from_iter(choices.iter().map(Choice::to_string)).join(" ");
    judged.withdraw(format!(
        "the history can be read in several ways: it is {} with `{}`, but {} with `{}`; choose one",
        judged.judgement.verdict.name(),
        options(&taken),
        verdict.name(),
        options(&choices),
    ));
    choices.into_iter().next_back()
}

fn doubts(judged: &Judged) -> Vec<Doubt> {
    judged.assumed.iter().filter_map(|assumed| assumed.doubt.clone()).collect()
}

/// Returns true if a criterion follows the state of each object. One that only compares operations, as the check for
/// duplicate ids does, may accept a history that is split in any way.
fn notices_wrong_keys(criterion: &Criterion) -> bool {
    matches!(criterion.checker(), None | Some(Checker::Linearizable(_)))
        || matches!(criterion.profile().objects, Registers | GrowingSets | Containers | Counters)
}

/// A reading with another verdict than the first.
struct Dissent {
    /// The choices that make the first reading.
    taken: Vec<Choice>,
    /// Those that make this one. The last of them has changed the verdict.
    choices: Vec<Choice>,
    verdict: Verdict,
}

struct Readings<'a> {
    files: &'a [&'a dyn LogFile],
    reading: &'a LogReading,
    request: &'a LogRequest,
    began: Instant,
}

impl Readings<'_> {
    /// Tries all ways to settle some doubts, after the `settled` choices have given the `expected` verdict.
    fn dissent(&self, open: &[Doubt], settled: &[Choice], expected: &Verdict) -> Option<Dissent> {
        let taken = Vec::from_iter(settled.iter().chain(open.iter().map(|doubt| &doubt.taken)).cloned());

        for (at, doubt) in open.iter().enumerate() {
            if doubt.can_only_acquit && *expected == Verdict::Valid {
                continue;
            }

            for other in &doubt.others {
                let mut choices = taken[..settled.len() + at].to_vec();
                choices.push(other.clone());

                // A reading by which the files are no history is not plausible.
                let Some(judged) = self.judge(&choices) else { continue };
                if doubt.can_only_acquit && judged.judgement.verdict != Verdict::Valid {
                    continue;
                }
                if judged.judgement.verdict.name() != expected.name() {
                    return Some(Dissent { taken, choices, verdict: judged.judgement.verdict });
                }

                // Another reading may raise further questions.
                let mut further = open[at + 1..].to_vec();
                let is_new = |new: &Doubt| open.iter().all(|known| known.taken != new.taken);
                further.extend(doubts(&judged).into_iter().filter(is_new));

                if let Some(dissent) = self.dissent(&further, &choices, expected) {
                    return Some(dissent);
                }
            }
        }
        None
    }

    /// Tries whether a violation comes from taking several objects for one, whatever their column is called.
    ///
    /// An unrelated column parts operations from those whose effects they have found, which is a violation, too. So if a
    /// column makes the history valid, that is evidence of keys.
    fn acquittal(&self, judged: &Judged, keys: &KeyQuestion<'_>) -> Option<Dissent> {
        if judged.judgement.verdict == Verdict::Valid || !notices_wrong_keys(&judged.criterion) {
            return None;
        }

        // A read of a set or a counter depends on all updates before it. Any other is right or wrong about only one, so
        // it takes many of them to rule out chance.
        let profile = judged.criterion.profile();
        let needs_reads = !profile.observers.is_empty() && !matches!(profile.objects, GrowingSets | Counters);

        keys.by_cells(|effect| !needs_reads || effect.reads()).into_iter().find_map(|choice| {
            let choices = vec![choice];
            let verdict = self.judge(&choices)?.judgement.verdict;
            (verdict == Verdict::Valid).then(|| Dissent { taken: vec![keys.taken()], choices, verdict })
        })
    }

    fn judge(&self, choices: &[Choice]) -> Option<Judged> {
        let mut reading = self.reading.clone();
        let mut request = LogRequest { finds_skew: false, verifies: false, ..self.request.clone() };
        request.request.limits = request.request.limits.remaining(self.began);

        for choice in choices {
            match choice {
                Choice::Column(column, field) => {
                    reading.mapping.columns.insert(*field, column.clone());
                }
                Choice::KeyParts(columns) => reading.mapping.key_parts.clone_from(columns),
                Choice::Without(field) => {
                    reading.mapping.columns.insert(*field, String::new());
                }
                Choice::Model(name) => {
                    let checker = name.parse().expect("a choice has the name of a checker");
                    request.request.criterion = Some(Criterion::Checker(checker));
                }
                Choice::TimeUnit(unit) => reading.mapping.time_unit = Some(*unit),
                Choice::FalseAnswers(meaning) => request.request.assumptions.false_answers = Some(*meaning),
            }
        }

        let log = OperationLog::read(self.files, &reading).ok()?;
        log_check::judge(log, &request).ok().map(|judged| judged.judged)
    }
}
