//! What happened, as numbered steps in the order of time: operations, faults, new leaders, and a crash.
//!
//! Simulated runs have no recorded requests and answers, so their steps only name operations and values.

use std::collections::BTreeSet;

use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_checkers::mentions::{self, Mention};
use grudge_testbed::console::names::{capitalized, counted};
use grudge_testbed::finding::Finding;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::store::lanes::LaneKind;

use super::FailedRun;
use super::faults::ToldFault;
use super::markdown::{fenced, prose};
use super::operation::OperationWords;
use crate::FaultSpan;
use crate::calls::{self, Transcripts, WitnessCall};
use crate::plot::seconds;
use crate::suspects::ShownFaults;

/// The most operations that are told of those that a crash has cut off, and how long before it they may have ended.
const MAX_UNANSWERED: usize = 2;
const CRASH_DELAY: f64 = 0.5;

/// How much of a failure is told.
#[derive(Clone, Copy)]
pub struct Detail {
    /// The most faults that are told one by one.
    faults: usize,
    /// The most operations.
    operations: usize,
    /// The most changes of leader, counted from the end.
    leaders: usize,
    /// Set to also give requests and answers, the triggers of faults, and the meanings of their names.
    is_thorough: bool,
}

impl Detail {
    pub(super) const FULL: Detail = Detail { faults: 12, operations: 12, leaders: 3, is_thorough: true };

    /// Ever shorter forms, for a screen.
    pub const BRIEF: [Detail; 4] =
        [Detail::brief(5, 6, 2), Detail::brief(4, 4, 1), Detail::brief(3, 3, 0), Detail::brief(2, 2, 0)];

    const fn brief(faults: usize, operations: usize, leaders: usize) -> Detail {
        Detail { faults, operations, leaders, is_thorough: false }
    }
}

/// The steps, with the notes below them.
pub(super) struct Story {
    detail: Detail,
    steps: Vec<Step>,
    notes: Vec<String>,
    /// Set if the counterexample has more operations than are told.
    pub(super) leaves_out_requests: bool,
}

struct Step {
    second: f64,
    /// The indexes of the events of its operation.
    events: Vec<u64>,
    /// Markdown.
    text: String,
}

impl Step {
    fn at(second: f64, text: String) -> Step {
        Step { second, events: Vec::new(), text }
    }
}

impl Story {
    pub(super) fn of(run: &FailedRun<'_>, detail: Detail) -> Story {
        let mut story = Story { detail, steps: Vec::new(), notes: Vec::new(), leaves_out_requests: false };
        story.add_faults(run);
        story.add_leaders(run);
        story.add_operations(run);
        story.add_ending(run);

        story.steps.shared_sort_by(|one, other| one.second.total_cmp(&other.second));
        story
    }

    fn add_faults(&mut self, run: &FailedRun<'_>) {
        let schedule = Schedule::read(&run.folder.join("schedule.toml")).unwrap_or_default();
        let system = run.system.as_ref().map(|system| system.publication().portable());

        // Where room is short, the faults that had ended before the lost write, or the counterexample, go first.
        let beginning = run.results.lost_write().map_or(*run.period.start(), |lost| seconds(lost.call.time));
        let mut suspects = run.suspects.clone();
        let has_ended_before = |span: &FaultSpan| span.end.is_some_and(|end| end < beginning);
        while suspects.len() > self.detail.faults
            && let Some(at) = suspects.iter().position(|span| !self.detail.is_thorough && has_ended_before(span))
        {
            suspects.remove(at);
        }
        let suspects = ShownFaults::of(suspects, self.detail.faults);

        for &span in &suspects.shown {
            let fault = ToldFault { span, recorded: span.number.checked_sub(1).and_then(|at| schedule.faults.get(at)) };
            let sentences = fault.sentences(run.results.has_crashed_at_restart(span), self.detail.is_thorough);
            self.steps.push(Step::at(span.start, format!("**Fault:** {sentences}")));

            let meaning = fault.meaning(system.as_ref()).filter(|meaning| !self.notes.contains(meaning));
            self.notes.extend(meaning.filter(|_| self.detail.is_thorough));
        }

        if let Some((period, words)) = suspects.others_period().zip(suspects.others_in_words()) {
            self.steps.push(Step::at(*period.start(), format!("{}.", prose(&words))));
        }

        let begun = run.results.faults_until(*run.period.end()).count();
        match begun - suspects.shown.len() - suspects.others.len() {
            0 if begun == 0 => self.notes.push("No fault had been injected until then.".to_owned()),
            0 => {}
            earlier => self.notes.push(format!("Left out: {} that had ended before.", counted(earlier, "fault"))),
        }
    }

    /// Adds the node that led when the story begins, and those that took over.
    fn add_leaders(&mut self, run: &FailedRun<'_>) {
        if run.results.spec.nodes == 1 {
            return;
        }

        let beginning = run.beginning();
        let mut leaders: Vec<_> = run.lead_up.roles().filter(|role| role.kind == LaneKind::Leader).collect();
        let during = leaders.iter().take_while(|role| seconds(role.time) > beginning).count();
        leaders.truncate(self.detail.leaders.min(during + 1));

        for role in leaders {
            let words = format!("{} was seen to be the leader {}", role.node, role.text);
            self.steps.push(Step::at(seconds(role.time), format!("{}.", prose(&words))));
        }
    }

    fn add_operations(&mut self, run: &FailedRun<'_>) {
        let all = [calls::paired(&run.witness.events), unanswered_at_crash(run)].concat();
        let told = most_telling(&all, &run.witness.reason, self.detail.operations);
        if told.len() < all.len() {
            let untold = counted(all.len() - told.len(), "further request");
            self.notes.push(format!("Left out: {untold} in the middle."));
            self.leaves_out_requests = true;
        }

        let transcripts = Transcripts::read(run.folder, if self.detail.is_thorough { &told } else { &[] });
        let read_anomaly = Finding::of(run.record).read_anomaly();
        let misses_write = read_anomaly.is_some_and(ReadAnomaly::misses_write);

        // A wrong read is shown by its value, and versions would only distract.
        let tells_versions = self.detail.is_thorough || read_anomaly.is_none();
        let words = OperationWords {
            calls: &all,
            mask: &run.mask,
            misses_write,
            tells_versions,
            is_thorough: self.detail.is_thorough,
        };
        for call in &told {
            let transcript = transcripts.of(call).map(|text| format!("\n{}", fenced("text", &run.public(text))));
            self.steps.push(Step {
                second: seconds(call.first.time),
                events: [call.first].into_iter().chain(call.completion).map(|event| event.index).collect(),
                text: words.sentences(call) + &transcript.unwrap_or_default(),
            });
        }

        let is_renumbered = |call: &WitnessCall<'_>| match call.first.process {
            Process::Client(number) => number >= run.results.spec.concurrency as u64,
            Process::Nemesis => false,
        };
        if told.iter().any(is_renumbered) {
            self.notes.push("A client gets a new number after each request whose outcome is unknown.".to_owned());
        }
    }

    /// Adds a violation that no operation shows.
    fn add_ending(&mut self, run: &FailedRun<'_>) {
        let Some(moment) = run.lead_up.moment.filter(|_| run.witness.events.is_empty()) else { return };
        let text = match run.results.crash() {
            Some(crash) => format!("**{} crashed** ({}).", prose(crash.node), prose(crash.status)),
            None => format!("**{}.**", capitalized(run.promise.breach)),
        };

        // The time of a crash is only known roughly, and the faults are known to have come before it.
        let last = self.steps.iter().map(|step| step.second).fold(moment, f64::max);
        self.steps.push(Step::at(last, text));
    }

    /// Lets a sentence of a check name steps and clients, where it names events and processes.
    pub(super) fn cited_in(&self, sentence: &str) -> String {
        mentions::replace(sentence, |mention| {
            Some(match mention {
                Mention::Process(number) => format!("client {number}"),
                Mention::Event(index) | Mention::Events(index, _) => {
                    let step = self.steps.iter().position(|step| step.events.contains(&index));
                    step.map_or_else(|| "a step that is left out".to_owned(), |at| format!("step {}", at + 1))
                }
            })
        })
    }

    /// Returns the steps with their times.
    pub(super) fn steps(&self) -> impl Iterator<Item = String> {
        self.steps.iter().map(|step| format!("At {:.3} s: {}", step.second, step.text))
    }

    pub(super) fn notes(&self) -> String {
        self.notes.join(" ")
    }

    /// Returns the list of steps and the paragraph of notes.
    pub(super) fn blocks(&self) -> Vec<String> {
        let item = |(number, step): (usize, String)| {
            let marker = format!("{number}. ");
            let text = step.replace('\n', &format!("\n{}", " ".repeat(marker.len())));
            format!("{marker}{text}")
        };

        let list = (1..).zip(self.steps()).map(item).collect::<Vec<_>>().join("\n");
        [list, self.notes()].into_iter().filter(|block| !block.is_empty()).collect()
    }
}

/// Chooses at most so many operations. Those that the reason of the check cites are left out last.
fn most_telling<'w>(all: &[WitnessCall<'w>], reason: &str, max: usize) -> Vec<WitnessCall<'w>> {
    let mut cited = BTreeSet::new();
    mentions::replace(reason, |mention| {
        if let Mention::Event(index) | Mention::Events(index, _) = mention {
            cited.insert(index);
        }
        None
    });

    let is_cited = |call: &WitnessCall<'_>| {
        cited.contains(&call.first.index) || call.completion.is_some_and(|end| cited.contains(&end.index))
    };
    let (mut told, others): (Vec<_>, Vec<_>) = all.iter().copied().partition(is_cited);

    told = both_ends(told, max);
    told.extend(both_ends(others, max - told.len()));
    told.shared_sort_by_key(|call| call.first.index);
    told
}

/// Keeps at most so many: a third of them from the beginning, and the others from the end.
fn both_ends<T>(mut all: Vec<T>, max: usize) -> Vec<T> {
    if all.len() > max {
        let first_left_out = max.div_ceil(3);
        all.drain(first_left_out..first_left_out + all.len() - max);
    }
    all
}

/// Returns the first operations that a node had taken after its last fault, and did not answer since it crashed. One of
/// them may be the cause.
fn unanswered_at_crash<'r>(run: &FailedRun<'r>) -> Vec<WitnessCall<'r>> {
    let Some((crash, moment)) = run.results.crash().zip(run.lead_up.moment) else { return Vec::new() };
    let ends =
        run.suspects.iter().filter(|span| span.has_hit(crash.node)).map(|span| span.end.unwrap_or(f64::INFINITY));
    let calm = ends.fold(0.0, f64::max)..=moment;

    let is_cut_off = |call: &&Operation<'r>| {
        // A read that was cut off has failed, since it has no effect either way.
        let error = call.completion.and_then(|end| end.error.as_deref());
        (call.outcome() == Outcome::Info || error == Some("connection-lost"))
            && call.node() == Some(crash.node)
            && calm.contains(&seconds(call.invoke.time))
            && call.completion.is_none_or(|end| seconds(end.time) >= moment - CRASH_DELAY)
    };
    let calls = run.calls.iter().filter(is_cut_off).take(MAX_UNANSWERED);
    calls.map(|call| WitnessCall { first: call.invoke, completion: call.completion }).collect()
}
