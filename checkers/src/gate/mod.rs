//! The one way from a history to a verdict, for every checker.
//!
//! Each checker declares which operations and assumptions it uses, and the gate holds it to that:
//!
//! * Each operation is checked, or counted and named as left out. One that may matter makes the verdict `unknown`.
//! * A history in which no answer could have been wrong is `unknown`, never `valid`.
//! * An assumption or a field without an effect is named. No violation is reported that an initial state may explain
//!   which the checker could not use.
//! * An update that has returned `false` was refused.
//! * What was [assumed](Assumed) is listed.
//!
//! [`judge`] is for a history that is read from a file, and [`RunGate`] for one in memory that has several checks.

mod canonical;
mod census;
mod conflicts;
mod initial;
mod levels;
mod log;
pub(crate) mod lost_tokens;
mod profile;
mod refusals;
mod run;
mod seen;
mod shortcut;
mod versions;

use std::ops::ControlFlow;

pub(crate) use canonical::Canonical;
pub(crate) use census::Census;
pub use grudge_checkers_core::assumptions::{Assumption, Assumptions};
use grudge_checkers_core::diagnosis::AnomalyName;
use grudge_checkers_core::judgement::{Checking, HistoryHeader, Judgement};
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::Verdict;
pub use grudge_checkers_history::assumed::{Assumed, Choice, FalseAnswers};
pub use grudge_checkers_history::time_jump::TimeJump;
use grudge_checkers_history::{Event, ReadError, Tape};
use grudge_checkers_linearizability::model::Told;
use grudge_checkers_linearizability::verify::Proof;
pub(crate) use levels::judge_each_level;
pub(crate) use log::LogGate;
pub use run::{RunGate, Scope};

use self::initial::Filling;
use self::refusals::RefusalTally;
use self::seen::Seen;
use self::versions::{Unversioned, VersionedKeys};
use crate::checker::Checker;
use crate::guess::Guess;
use crate::ladder::Level;

/// Number of events that are read for a first guess before the check begins.
const SAMPLE: u64 = 10_000;

/// What a history is judged by.
#[derive(Clone, Debug)]
pub enum Criterion {
    /// A checker of this crate.
    Checker(Checker),
    /// Linearizability by a model of the user.
    Program(Told),
}

/// A question about a history.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// What to judge it by; if there is none, a checker is inferred from the operations.
    pub criterion: Option<Criterion>,
    /// What the history does not say.
    pub assumptions: Assumptions,
    /// The limits of searches.
    pub limits: Limits,
}

/// The answer to a request.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Judged {
    /// What the history was judged by.
    pub criterion: Criterion,
    /// The verdict with its evidence.
    pub judgement: Judgement,
    /// The place at which the order of the events contradicts their times. The verdict is then `unknown`.
    pub time_jump: Option<TimeJump>,
    /// What its violation is called, if the checker has a name for it.
    pub name: Option<AnomalyName>,
    /// What the history leaves open, and was decided without the user.
    pub assumed: Vec<Assumed>,
}

/// The reason why a history was not judged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// No checker was named, and the history is damaged before one could be inferred.
    #[error(transparent)]
    Unreadable(ReadError),
    /// The same for a log.
    #[error("{0}")]
    DamagedLog(String),
    /// No checker was named, and none fits the operations with these names.
    #[error("cannot infer a model from the operations ({})", if .0.is_empty() { "there are none".to_owned() } else { .0.join(", ") })]
    NoModel(Vec<String>),
    /// Not returned any more: an assumption without an effect is named in the notes of the judgement.
    #[error("the model `{model}` does not use {}", .assumption.option())]
    UnusedAssumption {
        /// The name of the checker.
        model: &'static str,
        /// The assumption.
        assumption: Assumption,
    },
    /// No operation has a value, but there are these fields that the schema does not know.
    #[error("no operation has a `value`; the fields that were not used are: {}", .0.join(", "))]
    NoValues(Vec<String>),
    /// Initial values are unknown, which only [`log_check`](crate::log_check) can take into account.
    #[error("a history with unknown initial values has to be read as a log")]
    NoLog,
    /// A skew is given for times whose unit is in doubt.
    #[error("the times are large numbers without a unit, and a skew needs one: name it with --time-unit")]
    NoTimeUnit,
    /// The checker depends on which client has made a call, and the history does not say.
    #[error("the model `{0}` needs to know the client of each operation, and no column is mapped to `process`")]
    NoClients(&'static str),
}

impl Criterion {
    /// Returns the checker, unless it is a model of the user.
    #[must_use]
    pub fn checker(&self) -> Option<Checker> {
        if let Criterion::Checker(checker) = self { Some(*checker) } else { None }
    }

    /// Returns true if it can use the initial state of these assumptions only in a [log](crate::log_check).
    #[must_use]
    pub fn needs_log(&self, assumptions: &Assumptions) -> bool {
        Filling::of(self, assumptions).is_some()
    }

    pub(crate) fn name(&self) -> &'static str {
        self.checker().map_or("--model-program", Checker::name)
    }

    pub(crate) fn profile(&self) -> Profile {
        self.checker().map_or(Profile::OF_PROGRAM, Checker::profile)
    }

    /// Returns the assumptions without those that it does not use.
    pub(crate) fn used(&self, assumptions: &Assumptions) -> Assumptions {
        let mut used = assumptions.clone();
        self.unused(assumptions).for_each(|assumption| used.forget(assumption));
        used
    }

    /// Returns a warning for each assumption that it does not use.
    pub(crate) fn warnings(&self, assumptions: &Assumptions) -> Vec<String> {
        let model = self.name();
        let options = self.unused(assumptions).map(Assumption::option);
        options.map(|option| format!("warning: {option} had no effect, since `{model}` does not use it")).collect()
    }

    fn unused(&self, assumptions: &Assumptions) -> impl Iterator<Item = Assumption> {
        let used = self.profile().assumptions;
        assumptions.stated().filter(move |assumption| !used.contains(assumption))
    }

    fn begin(&self, assumptions: &Assumptions, limits: &Limits) -> Box<dyn Checking> {
        match self {
            Criterion::Checker(checker) => checker.begin_assuming(assumptions, limits),
            Criterion::Program(model) => model.begin(limits),
        }
    }

    /// Runs a check, as often as a model of the user needs that.
    pub(crate) fn checking<T>(&self, mut check: impl FnMut() -> T) -> T {
        if let Criterion::Program(model) = self { model.checking(check) } else { check() }
    }

    /// Returns true if it goes by the names of clients, and not by their processes.
    pub(crate) fn needs_client_names(&self) -> bool {
        matches!(self, Criterion::Program(model) if model.gets_client())
    }

    /// Withdraws a judgement if the user's model has failed to compute a step.
    pub(crate) fn confirm(&self, judgement: Judgement) -> Judgement {
        if let Criterion::Program(model) = self { model.confirm(judgement) } else { judgement }
    }
}

impl Judged {
    pub(crate) fn new(
        criterion: Criterion,
        judgement: Judgement,
        name: Option<AnomalyName>,
        time_jump: Option<TimeJump>,
    ) -> Judged {
        let name = name.filter(|_| matches!(judgement.verdict, Verdict::Invalid { .. }));
        Judged { criterion, judgement, time_jump, name, assumed: Vec::new() }
    }

    /// Makes the verdict `unknown`, and drops all that was said in its support.
    pub(crate) fn withdraw(&mut self, reason: String) {
        self.judgement = Judgement::bare(Verdict::Unknown { reason }, self.judgement.operations);
        self.name = None;
    }

    /// Verifies the judgement with an independent implementation, if it has a proof.
    ///
    /// # Errors
    /// A sentence with the mistake in the proof.
    pub fn verify(&self, tape: &dyn Tape, assumptions: &Assumptions) -> Result<Proof, String> {
        let Some(checker) = self.criterion.checker() else { return Ok(Proof::Nothing) };
        checker.verify_assuming(&self.criterion.used(assumptions), tape, &self.judgement)
    }
}

/// Judges a history whose events are in the order in which they happened.
///
/// # Errors
/// No checker fits the history, or the request needs a log.
pub fn judge(tape: &dyn Tape, request: &Request) -> Result<Judged, Refusal> {
    let Request { criterion, assumptions, limits } = request;
    if assumptions.has_unknown_initial {
        return Err(Refusal::NoLog);
    }

    let pass = match criterion {
        Some(criterion) => {
            // What versions prove depends on the level, unless the user has said where they come from.
            let depends_on_level = criterion.checker() == Some(Checker::Ladder) && !assumptions.has_one_version_counter;
            let mut fits = |event: &Event| !depends_on_level || event.version.is_none();

            let used = criterion.used(assumptions);
            match criterion.checking(|| Pass::if_fitting(criterion.clone(), tape, &used, limits, &mut fits)) {
                Some(pass) => pass,
                None => return judge_each_level(request, |of_level| judge(tape, &of_level), |judged| judged),
            }
        }
        None => Pass::guessed(tape, assumptions, limits)?,
    };

    if pass.lacks_values() && !pass.census.unused_fields().is_empty() {
        return Err(Refusal::NoValues(pass.census.unused_fields()));
    }

    let has_keyed_versions = pass.census.has_keyed_versions();
    let seen = Seen { guess: pass.guess.as_ref(), refusals: pass.refusals, has_keyed_versions };
    let assumed = seen.assumed(&pass.criterion, assumptions);

    let mut judged = Judged { assumed, ..pass.in_order_of_time() };
    initial::admit(&mut judged, assumptions);
    lost_tokens::admit(&mut judged, tape);
    conflicts::admit(&mut judged);
    judged.judgement.notes.extend(judged.criterion.warnings(assumptions));
    Ok(judged)
}

/// The result of one checker, as far as the gate admits it.
pub(crate) struct Pass {
    pub(crate) criterion: Criterion,
    pub(crate) judgement: Judgement,
    /// The name of the violation that the checker has found, even if the gate has withdrawn that verdict.
    pub(crate) name: Option<AnomalyName>,
    census: Census,
    refusals: RefusalTally,
    /// Present if the checker was inferred.
    guess: Option<Guess>,
}

impl Pass {
    /// Runs a checker on a whole history.
    pub(crate) fn whole(criterion: Criterion, tape: &dyn Tape, assumptions: &Assumptions, limits: &Limits) -> Pass {
        Pass::if_fitting(criterion, tape, assumptions, limits, &mut |_| true).expect("nothing ends this pass early")
    }

    /// Runs a checker, unless a shortcut gives its result or an event does not fit it.
    fn if_fitting(
        criterion: Criterion,
        tape: &dyn Tape,
        assumptions: &Assumptions,
        limits: &Limits,
        fits: &mut dyn FnMut(&Event) -> bool,
    ) -> Option<Pass> {
        let by_shortcut = shortcut::by_linearizability(&criterion, tape, assumptions, limits);
        by_shortcut.or_else(|| Pass::run(criterion, tape, assumptions, limits, fits))
    }

    /// Runs the checker that fits the first events, and begins again where a later event does not fit: `read` and
    /// `write` are those of a register until a `cas` comes.
    pub(crate) fn guessed(tape: &dyn Tape, assumptions: &Assumptions, limits: &Limits) -> Result<Pass, Refusal> {
        let mut guess = Guess::default();
        let mut seen = 0;
        let sampled = tape.play_while(&mut |event| {
            guess.push(event);
            seen += 1;
            if seen < SAMPLE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });

        while let Some(checker) = guess.checker() {
            let criterion = Criterion::Checker(checker);
            let used = criterion.used(assumptions);

            // The guess gets each event once, however often the check begins again.
            let mut position = 0;
            let mut fits = |event: &Event| {
                position += 1;
                let is_new = position > seen;
                seen = seen.max(position);
                !(is_new && guess.push(event))
            };

            if let Some(pass) = Pass::run(criterion, tape, &used, limits, &mut fits) {
                return Ok(Pass { guess: Some(guess), ..pass });
            }
        }

        sampled.map_err(Refusal::Unreadable)?;
        Err(Refusal::NoModel(guess.names()))
    }

    /// Runs a checker, unless an event does not fit it.
    fn run(
        criterion: Criterion,
        tape: &dyn Tape,
        assumptions: &Assumptions,
        limits: &Limits,
        fits: &mut dyn FnMut(&Event) -> bool,
    ) -> Option<Pass> {
        let canonical = Canonical::new(tape, &criterion, assumptions);
        let mut rewriter = canonical.rewriter();
        let mut checking = criterion.begin(assumptions, limits);
        let mut header = HistoryHeader::default();
        let mut census = Census::default();

        let mut has_ended_early = false;
        let played = tape.play_while(&mut |event| {
            if !fits(event) {
                has_ended_early = true;
                return ControlFlow::Break(());
            }

            let event = rewriter.apply(event);
            header.read(event);
            census.push(event);
            checking.push(event);
            ControlFlow::Continue(())
        });
        if has_ended_early {
            return None;
        }

        let refusals = rewriter.refusals();
        let (judgement, mut name) = checking.finish_with_name(&canonical);
        let mut judgement = criterion.confirm(judgement);

        if let Some(reason) = canonical.doubt().or_else(|| missing_end(&criterion, &judgement, played.as_ref().err())) {
            judgement = Judgement::bare(Verdict::Unknown { reason }, judgement.operations);
        }

        let profile = criterion.profile();
        if let Some(checker) = criterion.checker()
            && let Some(keys) = VersionedKeys::if_in_doubt(&judgement.verdict, &profile, assumptions, &canonical)
        {
            let by_values = Pass::whole(criterion.clone(), &Unversioned(tape), assumptions, limits);
            if matches!(by_values.judgement.verdict, Verdict::Invalid { .. }) {
                return Some(by_values);
            }

            let diagnosis = keys.diagnose(checker, assumptions, limits, &by_values.judgement.verdict);
            name = diagnosis.name();
            judgement =
                Judgement { notes: diagnosis.notes, ..Judgement::bare(diagnosis.verdict, judgement.operations) };
        }

        let judgement = census.admit(judgement.with_reservations(played, header), &profile, assumptions);
        Some(Pass { criterion, judgement, name, census, refusals, guess: None })
    }

    pub(crate) fn lacks_values(&self) -> bool {
        self.census.lacks_values(&self.criterion.profile())
    }

    /// Withdraws the verdict if the order of the events, on which it rests, contradicts their times.
    pub(crate) fn in_order_of_time(self) -> Judged {
        let Pass { criterion, mut judgement, name, census, .. } = self;
        let time_jump = census.time_jump(&criterion.profile());
        if let Some(TimeJump { index, .. }) = time_jump {
            let reason = TimeJump::reason(&format!("event {index}"));
            judgement = Judgement::bare(Verdict::Unknown { reason }, judgement.operations);
        }
        Judged::new(criterion, judgement, name, time_jump)
    }
}

/// Other violations stand whatever follows them, but nodes that differ may still agree in the part that is missing.
fn missing_end(criterion: &Criterion, judgement: &Judgement, damage: Option<&ReadError>) -> Option<String> {
    let compares_last_reads = criterion.checker() == Some(Checker::Level(Level::Convergent));
    let damage = damage.filter(|_| compares_last_reads && matches!(judgement.verdict, Verdict::Invalid { .. }))?;
    Some(format!("the history is malformed ({damage}), and the last reads, which have to agree, may be missing"))
}
