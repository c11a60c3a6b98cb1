//! The caveats that the outcomes of operations show. They are counted event by event, so that a run can announce them.

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers::history::{Event, Kind};
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::spec::require::Require;
use grudge_workloads::operation::ErrorKind;

use super::Caveat;
use crate::runner::disturbance::Disturbance;

/// The topic of a run in which many updates have neither succeeded nor failed.
pub const UNKNOWN_OUTCOMES: &str = "unknown outcomes";
const UNREADABLE_ANSWERS: &str = "unreadable answers";

/// Fewer updates of unknown outcome are not worth a word, whatever their share.
const MIN_UNKNOWN: u64 = 10;
/// During a run there have to be more, since a fault at its beginning soon causes a few.
const MIN_UNKNOWN_TO_ANNOUNCE: u64 = 100;
/// With so many unknown outcomes for each success, almost any value of a read can be explained.
const HOPELESS_RATIO: u64 = 50;
/// The most different errors that are counted, and the most characters of each. Client programs may report sentences.
const MAX_ERRORS: usize = 100;
const MAX_ERROR_LENGTH: usize = 80;

/// The outcomes of a run until now.
#[derive(Clone)]
pub(crate) struct AnswerTally {
    /// The number of updates that have ended, and of those among them that have succeeded or are indeterminate.
    updates: u64,
    succeeded: u64,
    unknown: u64,
    /// The number of indeterminate updates with each error.
    errors: BTreeMap<String, u64>,
    /// The number of those that have timed out, and of those in which the client has failed or rejected the answer.
    timeouts: u64,
    of_client: u64,
    unreadable: u64,
    first_unreadable: Option<Event>,
    /// Set if a read had an unreadable answer that no fault explains.
    has_hidden_read: bool,
    disturbance: Disturbance,
    announced: BTreeSet<&'static str>,
}

impl AnswerTally {
    pub(crate) fn new(workers: usize) -> AnswerTally {
        AnswerTally {
            updates: 0,
            succeeded: 0,
            unknown: 0,
            errors: BTreeMap::new(),
            timeouts: 0,
            of_client: 0,
            unreadable: 0,
            first_unreadable: None,
            has_hidden_read: false,
            disturbance: Disturbance::new(workers),
            announced: BTreeSet::new(),
        }
    }

    /// Returns the caveats of a run that is over.
    pub(crate) fn caveats(&self, require: Require) -> impl Iterator<Item = Caveat> + use<> {
        self.unreadable_answers().into_iter().chain(self.unknown_outcomes(MIN_UNKNOWN, require))
    }

    /// Announces the caveats of a running test, each only once.
    pub(crate) fn announce(&mut self) {
        let mut new = Vec::new();
        if !self.announced.contains(UNREADABLE_ANSWERS) {
            new.extend(self.unreadable_answers());
        }
        if !self.announced.contains(UNKNOWN_OUTCOMES) {
            new.extend(self.unknown_outcomes(MIN_UNKNOWN_TO_ANNOUNCE, Require::default()));
        }

        for caveat in new {
            self.announced.insert(caveat.topic);
            Caveat { sentence: format!("so far, {}", caveat.sentence), ..caveat }.announce();
        }
    }

    /// Takes an event of the nemesis.
    pub(crate) fn count_fault(&mut self, event: &Event) {
        self.disturbance.follow(event);
    }

    /// Takes the completion of an operation, with the kind of its error unless it has succeeded.
    pub(crate) fn count(&mut self, event: &Event, kind: Option<ErrorKind>, is_update: bool) {
        self.disturbance.follow(event);

        if kind == Some(ErrorKind::Unreadable) {
            self.unreadable += 1;
            self.first_unreadable.get_or_insert_with(|| event.clone());

            // An update with such an answer is indeterminate, which every checker allows for. A read is left out.
            let is_left_out = event.kind == Kind::Fail || !is_update;
            self.has_hidden_read |= is_left_out && self.disturbance.undisturbed_worker(event).is_some();
        }

        if !is_update {
            return;
        }

        self.updates += 1;
        self.succeeded += u64::from(event.kind == Kind::Ok);

        if let (Kind::Info, Some(error)) = (event.kind, &event.error) {
            self.unknown += 1;
            self.timeouts += u64::from(kind == Some(ErrorKind::Timeout));
            self.of_client += u64::from(kind == Some(ErrorKind::OfClient));
            if self.errors.len() < MAX_ERRORS || self.errors.contains_key(error) {
                *self.errors.entry(error.clone()).or_default() += 1;
            }
        }
    }

    fn unreadable_answers(&self) -> Option<Caveat> {
        let Event { f, index, error, .. } = self.first_unreadable.as_ref()?;
        let sentence = format!(
            "the client could not read {}, first that to the `{f}` of event {index} ({}); a wrong value may hide there, \
             unless the description of the system only lacks this form",
            counted(self.unreadable, "answer"),
            shortened(error.as_deref().unwrap_or_default(), MAX_ERROR_LENGTH)
        );

        let caveat = if self.has_hidden_read { Caveat::too_little } else { Caveat::warning };
        Some(caveat(UNREADABLE_ANSWERS, sentence))
    }

    fn unknown_outcomes(&self, least: u64, require: Require) -> Option<Caveat> {
        let AnswerTally { updates, succeeded, unknown, .. } = *self;
        if unknown < least || unknown <= succeeded {
            return None;
        }

        let (error, _) = self.errors.iter().max_by_key(|(_, count)| **count)?;
        let advice = if self.timeouts > unknown / 2 {
            "shorter faults, a longer --timeout or a lower --concurrency may help"
        } else if self.of_client > unknown / 2 {
            "the logs in clients/ say what the client has met"
        } else {
            "if that error means that nothing was changed, let the client report a failure (in [http]: `failed` or \
             `not-leader`)"
        };
        let sentence = format!(
            "{unknown} of {updates} updates ({}%) have ended as `info`, mostly with {}, and {succeeded} have succeeded; \
             the loss of such an update cannot be seen: {advice}",
            100 * unknown / updates,
            shortened(error, MAX_ERROR_LENGTH)
        );

        // A higher `--require ok` counts reads, too, and is checked elsewhere.
        let fewest = require.ok.min(Require::default().ok);
        let is_too_little = succeeded < fewest || succeeded * HOPELESS_RATIO < unknown;
        let caveat = if is_too_little { Caveat::too_little } else { Caveat::warning };
        Some(caveat(UNKNOWN_OUTCOMES, sentence))
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::Process;

    use super::*;

    fn events(count: usize, kind: Kind, f: &str, error: Option<&str>) -> Vec<Event> {
        let process = if f.contains("-kill") { Process::Nemesis } else { Process::Client(0) };
        vec![Event { process, kind, f: f.to_owned(), error: error.map(str::to_owned), ..Event::empty() }; count]
    }

    fn caveat(parts: &[Vec<Event>]) -> Option<Caveat> {
        tally(parts).caveats(Require::default()).next()
    }

    fn tally(parts: &[Vec<Event>]) -> AnswerTally {
        let mut tally = AnswerTally::new(1);
        for event in parts.iter().flatten() {
            let kind_of = |error| if error == "bad-reply" { ErrorKind::Unreadable } else { ErrorKind::Refused };
            match event.process {
                Process::Nemesis => tally.count_fault(event),
                Process::Client(_) => tally.count(event, event.error.as_deref().map(kind_of), event.f == "write"),
            }
        }
        tally
    }

    #[test]
    fn unknown_outcomes_are_named_if_they_prevail_and_decide_if_little_else_is_left() {
        let writes = |ok, info| {
            caveat(&[events(ok, Kind::Ok, "write", None), events(info, Kind::Info, "write", Some("http-200"))])
        };
        let decides = |ok, info| writes(ok, info).map(|caveat| caveat.leaves_too_little);
        assert_eq!(decides(500, 400), None);
        assert_eq!(decides(498, 1463), Some(false));
        assert_eq!(decides(9, 20), Some(true));
        assert_eq!(decides(20, 2000), Some(true));

        let sentence = writes(498, 1463).expect("they prevail").sentence;
        assert!(
            sentence.starts_with("1463 of 1961 updates (74%) have ended as `info`, mostly with http-200"),
            "{sentence}"
        );
    }

    #[test]
    fn a_higher_requirement_does_not_count_updates_alone() {
        let writes = [events(100, Kind::Ok, "write", None), events(300, Kind::Info, "write", Some("timeout"))];
        let mut caveats = tally(&writes).caveats(Require { ok: 150, ..Require::default() });
        assert_eq!(caveats.next().map(|caveat| caveat.leaves_too_little), Some(false));
    }

    #[test]
    fn an_unreadable_read_decides_unless_a_fault_explains_it() {
        let read = || events(1, Kind::Fail, "read", Some("bad-reply"));
        let start = || events(1, Kind::Invoke, "start-kill", None);
        let stop = || events(1, Kind::Ok, "stop-kill", None);
        let decides = |parts: &[Vec<Event>]| caveat(parts).map(|caveat| caveat.leaves_too_little);

        assert_eq!(decides(&[start(), read()]), Some(false));
        assert_eq!(decides(&[start(), stop(), read()]), Some(false));
        assert_eq!(decides(&[start(), stop(), events(1, Kind::Ok, "read", None), read()]), Some(true));
        assert_eq!(decides(&[events(1, Kind::Info, "write", Some("bad-reply"))]), Some(false));
    }
}
