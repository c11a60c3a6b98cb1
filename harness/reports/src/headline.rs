//! The result of a run in one short sentence: the anomaly, the node that showed it, and the faults of that time.

use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Effect, Event, Kind};
use grudge_checkers::transactions::Class;
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_testbed::cluster::last_words::is_date;
use grudge_testbed::console::names::{capitalized, counted, shortened};
use grudge_testbed::console::text::plain;
use grudge_testbed::finding::legacy::class;
use grudge_testbed::finding::{CheckId, Finding, is_unnamed};
use grudge_testbed::spec::TestSpec;
use grudge_workloads::check::FailedAssertion;
use grudge_workloads::operation::Declarations;
use grudge_workloads::registry;

use super::bug_report::Promise;
use super::fault_words::{Tense, describe};
use super::plot::seconds;
use super::service_names::ServiceNames;
use super::{CheckRecord, CrashReason, FailureClass, FaultSpan, Results, triage};

/// A longer reason is shortened in the sentence.
const MAX_REASON_CHARS: usize = 200;
/// The most faults that the sentence names.
const MAX_FAULTS: usize = 3;

/// The parts of a headline, without its full stop.
struct Headline {
    /// What has gone wrong, and under which faults.
    title: String,
    /// The words of a check or a node, if there is no counterexample that says it better.
    reason: Option<String>,
}

impl Results {
    /// Returns the check that reports lead with. That is the one which decides the verdict, unless another shows an
    /// anomaly with a name earlier: by the time of a later counterexample, more faults have blurred the picture.
    pub(super) fn leading_check(&self) -> Option<&CheckRecord> {
        let decisive = triage::decisive(&self.judgements)?;
        let Some(decided) = self.last_event_of(decisive) else { return Some(decisive) };

        let named = self.judgements.iter().filter(|record| !record.finding && named_anomaly(record).is_some());
        let alike = named.filter(|record| record.class == decisive.class);
        let ends = alike.filter_map(|record| Some((record, self.last_event_of(record)?.index)));
        let earliest = ends.filter(|(_, end)| *end < decided.index).min_by_key(|(_, end)| *end);
        Some(earliest.map_or(decisive, |(record, _)| record))
    }

    /// Returns the check of a run without a verdict that explains why the others had nothing to go by: a client has
    /// failed, or the last phase was cut off.
    pub fn cause_of_doubts(&self) -> Option<&CheckRecord> {
        let doubted =
            |name| self.judgements.iter().find(|record| record.checker == name && record.verdict.reason().is_some());
        let cause = doubted(CheckId::CLIENTS).or_else(|| doubted(CheckId::LAST_PHASE));
        cause.filter(|_| matches!(self.verdict, Verdict::Unknown { .. }))
    }

    /// Returns the counterexample that reports lead with.
    pub(super) fn witness(&self) -> Option<&Witness> {
        witness_of(self.leading_check()?)
    }

    /// Returns the event that shows its violation.
    pub(super) fn last_event(&self) -> Option<&Event> {
        self.last_event_of(self.leading_check()?)
    }

    /// Returns the wrong answer that a check has found, or else the last event of its counterexample.
    pub(super) fn last_event_of<'r>(&self, record: &'r CheckRecord) -> Option<&'r Event> {
        let events = &witness_of(record)?.events;

        // What went wrong with a system that does not recover is its first refusal, not its last.
        if class(record) == Some(FailureClass::Liveness) {
            return events.iter().find(|event| event.error.is_some());
        }
        wrong_answer(events, Finding::of(record).anomaly(), &registry::declarations(&self.spec.workload))
    }

    /// Returns the crash that decides the verdict, if one does.
    pub(super) fn crash(&self) -> Option<CrashReason<'_>> {
        triage::decisive(&self.judgements).filter(|record| CheckId::Processes.made(record)).and_then(CrashReason::of)
    }

    /// Returns a crash that is a violation, whether or not it decides the verdict.
    pub(super) fn any_crash(&self) -> Option<CrashReason<'_>> {
        self.crash_record().and_then(CrashReason::of)
    }

    fn crash_record(&self) -> Option<&CheckRecord> {
        self.judgements.iter().find(|record| CheckId::Processes.made(record) && record.anomaly.is_some())
    }

    /// Returns the node that has crashed, or has given the wrong answer.
    pub(super) fn failing_node(&self) -> Option<&str> {
        self.crash().map(|crash| crash.node).or_else(|| self.last_event()?.node.as_deref())
    }

    /// Returns the node that has crashed, whether or not that decides the verdict.
    pub fn crashed_node(&self) -> Option<&str> {
        self.any_crash().map(|crash| crash.node)
    }

    /// Returns the reason of a crash, whether or not that decides the verdict.
    pub fn crash_reason(&self) -> Option<&str> {
        self.crash_record()?.verdict.reason().map(first_line)
    }

    /// Returns true if a node has crashed while this fault seemed to keep it down, which means at its restart.
    pub(super) fn has_crashed_at_restart(&self, span: &FaultSpan) -> bool {
        span.ends_with_restart() && self.crash().is_some_and(|crash| span.has_hit(crash.node))
    }

    /// Returns true if the wrong answer shows that a node is back from this crash. It may answer before the harness has
    /// seen it start.
    fn has_answered_after(&self, span: &FaultSpan) -> bool {
        let Some((witness, answer)) = self.witness().zip(self.last_event()) else { return false };
        let call = witness.events.iter().rfind(|event| event.process == answer.process && event.index < answer.index);

        let is_of_target = answer.kind == Kind::Ok && answer.node.as_ref().is_some_and(|node| span.has_hit(node));
        span.is_crash() && is_of_target && call.is_some_and(|call| seconds(call.time) > span.start)
    }

    /// Returns the second of the run at which the violation showed that decides its verdict.
    #[must_use]
    pub fn moment(&self) -> Option<f64> {
        self.moment_of(triage::decisive(&self.judgements)?)
    }

    /// Returns the second of the violation that reports lead with. It is never later than [`Results::moment`].
    #[must_use]
    pub fn first_moment(&self) -> Option<f64> {
        self.moment_of(self.leading_check()?)
    }

    fn moment_of(&self, record: &CheckRecord) -> Option<f64> {
        self.last_event_of(record).map(|event| seconds(event.time)).or(record.moment)
    }

    /// Returns the reason of the verdict. It says which faults were in force, not that they were the cause.
    #[must_use]
    pub fn headline(&self) -> String {
        let Headline { title, reason } = self.headline_parts();
        let reason = reason.map(|reason| format!(": {}", plain(&reason))).unwrap_or_default();
        format!("{title}{reason}{}.", self.further_crash())
    }

    /// Returns the headline without the words of a check or a node, for a report that quotes them itself.
    pub(super) fn short_headline(&self) -> String {
        format!("{}{}.", self.headline_parts().title, self.further_crash())
    }

    fn further_crash(&self) -> String {
        let Some(crash) = self.any_crash().filter(|_| self.crash().is_none()) else { return String::new() };
        ServiceNames::of(self).apply(&format!(". Besides, {} has crashed", crash.node))
    }

    fn headline_parts(&self) -> Headline {
        let names = ServiceNames::of(self);
        let headline = |title: String, reason| Headline { title: plain(&names.apply(&title)), reason };

        let Some(record) = self.leading_check() else {
            let operations = counted(self.total().sum(), "operation");
            let faults = counted(self.faults.iter().filter(|span| span.was_in_force()).count(), "fault");
            return headline(format!("No check found a violation in {operations} under {faults}"), None);
        };

        if let Some(CrashReason { node, status, logged }) = self.crash() {
            let words = logged.map(|line| shortened(from_first_word(line).trim_end_matches('.'), MAX_REASON_CHARS));
            return headline(format!("Crash of {node} ({status}){}", self.circumstances()), words);
        }

        let line = first_line(record.verdict.reason().unwrap_or_default());
        let reason = shortened(line.trim_end_matches([':', '.']), MAX_REASON_CHARS);
        let clause = reason.split("; ").next().unwrap_or_default().to_owned();
        let check = &record.checker;

        match (&record.verdict, self.last_event()) {
            (Verdict::Unknown { .. }, _) => headline(format!("The check `{check}` has no verdict"), Some(clause)),
            _ if CheckId::Liveness.made(record) => {
                headline(format!("No recovery{}", self.circumstances()), Some(reason))
            }
            (_, Some(event)) => headline(format!("{}{}", self.anomaly_at(record, event), self.circumstances()), None),
            _ if CheckId::Logs.made(record) => headline("Fatal log line".to_owned(), Some(reason)),
            _ if CheckId::Replicas.made(record) => {
                let breach = capitalized(Promise::of(record, &self.spec).breach);
                headline(format!("{breach}{}", self.circumstances()), Some(reason))
            }
            _ => headline(format!("Violation of `{check}`{}", self.circumstances()), Some(reason)),
        }
    }

    /// Names an anomaly, with the key, the node and the time of the event that shows it.
    fn anomaly_at(&self, record: &CheckRecord, event: &Event) -> String {
        let key = event.key.as_ref().map(|key| format!(" on key {}", shortened(key, 30))).unwrap_or_default();
        let node = event.node.as_ref().map(|node| format!(" at {node}")).unwrap_or_default();

        let since = self.lost_write().map(|lost| seconds(lost.acknowledgement.time));
        let since = since.map(|second| format!("acknowledged at {second:.1} s and missing ")).unwrap_or_default();
        format!("{}{key}{node}, {since}at {:.1} s", capitalized(&anomaly_name(record, &self.spec)), seconds(event.time))
    }

    /// Names the faults in force at the violation, and those that have ended during its counterexample.
    fn circumstances(&self) -> String {
        let Some(moment) = self.first_moment() else { return String::new() };

        // A crash may be the very reason that a fault has no receipt.
        let is_going_on = |span: &&FaultSpan| span.start <= moment && span.end.is_none_or(|end| end >= moment);
        let crashed = self.crash().map(|crash| crash.node);
        if let Some(span) = self.faults.iter().filter(|span| span.unproven && crashed.is_some()).rfind(is_going_on) {
            return format!(", during `{}`", span.drawn);
        }

        let begun = self.faults.iter().filter(|span| span.overlaps(0.0, moment));
        if begun.clone().next().is_none() {
            return if self.faults.is_empty() { ", without any fault" } else { ", before any fault" }.to_owned();
        }

        // Without a counterexample, the best guess is the last fault, and that of a node that has crashed.
        let has_hit = |span: &FaultSpan, node: Option<&str>| node.is_some_and(|node| span.has_hit(node));
        let last_fault = begun.clone().rfind(|span| has_hit(span, crashed)).or(begun.clone().next_back());

        // No fault has taken a write before it was sent.
        let first_event = self.lost_write().filter(|lost| !lost.faults.is_empty()).map(|lost| lost.call);
        let first_event = first_event.or_else(|| self.witness()?.events.first());
        let last_start = last_fault.map_or(0.0, |span| span.start);
        let since = first_event.map_or(last_start, |event| seconds(event.time));

        // Faults that are in force come first, then those of the node that has answered, then the latest.
        let node = self.failing_node();
        let is_over = |span: &FaultSpan| self.has_crashed_at_restart(span) || self.has_answered_after(span);
        let is_in_force = |span: &&FaultSpan| span.overlaps(moment, moment) && !is_over(span);
        let mut faults: Vec<_> = begun.filter(|span| span.overlaps(since, moment)).rev().collect();
        faults.shared_sort_by_key(|span| (!is_in_force(span), !has_hit(span, node)));
        faults.truncate(MAX_FAULTS);
        faults.shared_sort_by(|one, other| one.start.total_cmp(&other.start));

        let (in_force, ended): (Vec<_>, Vec<_>) = faults.into_iter().partition(is_in_force);
        let clause = |word: &str, spans: &[&FaultSpan], tense| match spans {
            [] => String::new(),
            spans => format!(", {word} {}", describe(spans, tense)),
        };

        let clauses = clause("after", &ended, Tense::Afterwards) + &clause("while", &in_force, Tense::During);
        if !clauses.is_empty() {
            return clauses;
        }

        // The first refusal is only the beginning of a failure to recover.
        if self.leading_check().is_some_and(|record| CheckId::Liveness.made(record)) {
            return ", after the last fault had ended".to_owned();
        }

        let ends = self.faults.iter().filter(|span| span.was_in_force()).filter_map(|span| span.end);
        let last_end = ends.filter(|end| *end <= moment).fold(0.0, f64::max);
        format!(", {:.1} s after the last fault had ended", moment - last_end)
    }
}

fn witness_of(record: &CheckRecord) -> Option<&Witness> {
    match &record.verdict {
        Verdict::Invalid { witness } => Some(witness),
        _ => None,
    }
}

/// Returns what an operation does. The declarations of a plan end with its run, but the models that it may have used know
/// their operations.
pub(super) fn effect_of(f: &str, declarations: &Declarations) -> Option<Effect> {
    match Effect::of_documented(f) {
        Some(effect) if !declarations.has(f) => Some(effect),
        _ => declarations.effect(f),
    }
}

/// Returns the answer to the observation that began last. It contradicts what had completed by then, while an
/// operation that began earlier may well end later. If none has succeeded, it is the last event.
pub fn wrong_answer<'a>(events: &'a [Event], anomaly: Option<&str>, declarations: &Declarations) -> Option<&'a Event> {
    // The answer to an operation that only writes cannot be wrong.
    let observes = |at: usize| effect_of(&events[at].f, declarations).is_some_and(Effect::reads);
    let beginning = |at: usize| events[..at].iter().rposition(|earlier| earlier.process == events[at].process);
    let mut answers: Vec<usize> = (0..events.len()).filter(|at| events[*at].kind == Kind::Ok).collect();
    answers.sort_by_cached_key(|at| (observes(*at), beginning(*at)));

    // The last read of a stale element of a set is right: it proves that the element was not lost.
    if anomaly == Some("stale") {
        answers.pop();
    }

    // A refusal that began after all answers is in the counterexample because it contradicts them.
    let is_after_all = |at: &usize| answers.iter().all(|answer| Some(*answer) < beginning(*at));
    let refusal = events.len().checked_sub(1).filter(|at| events[*at].kind == Kind::Fail).filter(is_after_all);
    refusal.or(answers.last().copied()).map(|at| &events[at]).or(events.last())
}

/// Returns the name of an anomaly in the field's terms, or else words for the promise that it breaks.
fn anomaly_name(record: &CheckRecord, spec: &TestSpec) -> String {
    // Its detail is a line of the user's code.
    if record.checker == FailedAssertion::CHECK {
        return "failed assertion of the test".to_owned();
    }
    if let Some(name) = named_anomaly(record) {
        return name;
    }

    let promise = Promise::of(record, spec);
    match Finding::of(record).anomaly().filter(|name| !is_unnamed(name)) {
        Some(anomaly) => format!("violation of `{}` ({anomaly})", record.checker),
        None if promise.is_built_in => promise.breach.to_owned(),
        None => format!("violation of `{}`", record.checker),
    }
}

/// Returns the name of an anomaly, if it is understood without that of its check.
pub(super) fn named_anomaly(record: &CheckRecord) -> Option<String> {
    let anomaly = record.detail.clone().or_else(|| Finding::of(record).anomaly().map(str::to_owned))?;
    if let Some(class) = Class::of_anomaly(&anomaly) {
        return Some(format!("{} ({anomaly})", class.title()));
    }

    ReadAnomaly::named(&anomaly).map(|anomaly| anomaly.name().to_owned()).or_else(|| record.detail.clone())
}

/// Removes the date and the process number with which a log line begins.
pub(super) fn from_first_word(line: &str) -> &str {
    let is_prefix = |word: &str| {
        let word = word.trim_start_matches('[');
        word.starts_with(|c: char| c.is_ascii_digit()) || is_date(word) || word == "#"
    };

    match line.split_once(' ') {
        Some((first, rest)) if is_prefix(first) => from_first_word(rest.trim_start()),
        _ => line,
    }
}

/// Returns the first line of a reason, without a last clause that only announces the next lines.
pub fn first_line(reason: &str) -> &str {
    let line = reason.lines().next().unwrap_or_default();
    line.rsplit_once("; ").filter(|_| line.ends_with(':')).map_or(line, |(rest, _)| rest)
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::csv;

    use super::*;

    #[test]
    fn the_wrong_answer_need_not_be_the_last() {
        let file = "process,type,f,value,node\n1,invoke,cas,\"[1,2]\",n2\n5,invoke,read,,n3\n5,ok,read,2,n3\n\
                    0,invoke,read,,n1\n0,ok,read,1,n1\n1,ok,cas,\"[1,2]\",n2\n";
        let events = csv::read(file.as_bytes()).0.events;
        assert_eq!(
            wrong_answer(&events, None, &registry::declarations("register")).and_then(|event| event.node.as_deref()),
            Some("n1")
        );
    }

    #[test]
    fn the_wrong_answer_about_a_stale_element_is_the_one_that_lacks_it() {
        let file = "process,type,f,value,node\n0,invoke,add,1,n1\n0,ok,add,1,n1\n1,invoke,read,,n2\n1,ok,read,[],n2\n\
                    2,invoke,read,,n3\n2,ok,read,[1],n3\n";
        let events = csv::read(file.as_bytes()).0.events;
        assert_eq!(
            wrong_answer(&events, Some("stale"), &registry::declarations("set"))
                .and_then(|event| event.node.as_deref()),
            Some("n2")
        );
    }

    #[test]
    fn a_quoted_line_begins_after_its_date() {
        assert_eq!(from_first_word("[7] 2026/12/28 01:02:03.4 [FTL] gap at 17"), "[FTL] gap at 17");
        assert_eq!(from_first_word("31:M 28 Dec 2026 01:35:27.712 # Bad file"), "Bad file");
    }
}
