//! The result of a search as a text that leaves nothing out, for `-v`.

use std::collections::BTreeMap;
use std::fmt::Display;

use grudge_reports::explanation::Tries;
use grudge_run::runner::caveats::NO_FAILOVER;
use grudge_testbed::console::names::{counted, quoted};
use grudge_testbed::console::{program, width};
use grudge_testbed::nemesis::{Repeat, Step};
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::SEARCH_RESULTS;

use super::coverage::Outlook;
use super::defects::{Defect, Sign};
use super::functions::NEVER_ENTERED;
use super::scheduler::SourceTally;
use super::sources::checklist::{CrashPointReport, MessageReport, PointReport};
use super::{LeftOut, SearchReport};
use crate::shrink::Reliability;

/// The most names in one line of the summary. The JSON has all.
const MAX_NAMES: usize = 8;
/// The most reasons of each kind for runs without a result. The JSON has all.
const MAX_SETBACKS: usize = 4;
/// The last points of the curve that the summary shows. The JSON has all.
const MAX_POINTS: usize = 7;
/// The simulated seconds in a second below which real processes are worth a try.
const SLOW_SIMULATION: f64 = 2.0;
/// The speed of a shorter search is mostly that of starting its clusters.
const MIN_SECONDS_FOR_ADVICE: f64 = 120.0;

impl SearchReport {
    /// Renders all but the last line, which has the verdict.
    pub fn summary(&self) -> String {
        let mut lines = vec![self.header()];
        lines.extend(self.notes.iter().cloned());

        for (index, defect) in self.defects.iter().enumerate() {
            lines.push(String::new());
            lines.extend(self.defect(index + 1, defect));
        }

        if let Some(matrix) = self.outages.as_ref().filter(|matrix| !matrix.is_untried()) {
            lines.extend([String::new(), format!("outages: {}", matrix.headline())]);
            lines.extend(matrix.lines().into_iter().chain(matrix.details()).map(|line| format!("  {line}")));
        }

        lines.extend([String::new(), self.measured()]);
        lines.extend(self.sources.iter().map(|(name, tally)| format!("source {name}: {}", tally.sentence())));
        lines.extend(self.covered());
        lines.extend(self.front_ends.iter().map(ToString::to_string));

        lines.push(String::new());
        lines.push(format!("page: {}/report.html", self.folder));
        lines.push(format!("report: {}/{SEARCH_RESULTS}\n", self.folder));
        lines.join("\n")
    }

    /// Says where it has run other than asked, and in which ways it has tested less than it seems to.
    pub(super) fn notes(&self, warnings_of_sources: &[String]) -> Vec<String> {
        let mut notes = Vec::from_iter(self.not_simulated.iter().map(|reason| format!("not simulated: {reason}")));
        notes.extend(self.real_tries.iter().map(ToString::to_string));
        notes.extend(self.advice_on_speed());
        notes.extend(self.warnings());
        notes.extend(warnings_of_sources.iter().map(|warning| format!("warning: {warning}")));
        notes
    }

    fn header(&self) -> String {
        let place = if self.simulated { "in simulation" } else { "on real processes" };
        let runs = counted(self.coverage.drawn_runs(), "run");
        let shard = self.shard.map(|shard| format!(", shard {shard}")).unwrap_or_default();
        format!(
            "{} {place}: {runs} in {:.0} s after one without faults in {:.0} s, up to {} at a time, seed {}{shard}",
            self.system,
            self.seconds - self.measuring_seconds,
            self.measuring_seconds,
            self.side_by_side,
            self.seed
        )
    }

    /// Each system call costs a simulation far more than a real process, and several real clusters can share a core.
    fn advice_on_speed(&self) -> Option<String> {
        let speed = self.coverage.cluster_seconds / (self.seconds * self.side_by_side as f64);
        let is_slow = self.simulated
            && self.front_ends.is_none()
            && self.seconds > MIN_SECONDS_FOR_ADVICE
            && speed < SLOW_SIMULATION;
        is_slow.then(|| {
            format!("the simulation has run at {speed:.1} times the clock; --real may make more runs in the same time")
        })
    }

    fn measured(&self) -> String {
        let measured = &self.measurements;
        let time = |seconds: Option<f64>| seconds.map_or("not seen".to_owned(), |seconds| format!("{seconds:.2} s"));
        let snapshots =
            measured.snapshot_every.map_or("not seen".to_owned(), |count| format!("every {count} operations"));
        format!(
            "measured: election {}, start {}, catch-up {}, snapshot {snapshots}",
            time(measured.election),
            time(measured.start),
            time(measured.catch_up)
        )
    }

    fn covered(&self) -> Vec<String> {
        let SearchReport { coverage, outlook, .. } = self;
        let mut lines = vec![
            format!(
                "covered: {}, {} successful operations, {}, of which {} began at {}",
                counted(coverage.workloads.len(), "workload"),
                coverage.operations,
                counted(coverage.faults.values().sum::<u64>(), "fault"),
                coverage.cues.values().sum::<u64>(),
                counted(coverage.cues.len(), "cue"),
            ),
            format!("  faults: {}", counts(&coverage.faults)),
            format!("  runs by workload: {}", counts(&coverage.workloads)),
            format!("  runs by nodes: {}", counts(&coverage.nodes)),
        ];
        if !coverage.parameters.is_empty() {
            lines.push(format!("  runs by parameter: {}", counts(&coverage.parameters)));
        }
        if let Some(CrashPointReport { calls, points }) = &self.crash_points {
            lines.extend(points.lines("crash points", &format!("at {}", counted(*calls, "file operation"))));
        }
        if let Some(points) = &self.first_starts {
            lines.extend(points.lines("crash points of the first start", "each in a run of its own"));
        }
        if let Some(MessageReport { types, points }) = &self.message_faults {
            lines.extend(points.lines("faults of messages", &format!("of {}", counted(*types, "type"))));
        }

        lines.extend(outlook.gaps().into_iter().map(|(title, all)| format!("{title}: {}", names(all))));
        lines.extend(outlook.left_out.iter().map(|it| format!("left out: {}", it.sentence())));

        for (title, setbacks) in coverage.setbacks() {
            for setback in setbacks.values().take(MAX_SETBACKS) {
                lines.push(format!("{title}: {}, as in: {}", counted(setback.runs, "run"), setback.example));
                lines.extend(setback.run.iter().map(|run| format!("  the first: {run}")));
            }
        }

        lines.extend(self.reached());
        lines
    }

    /// Says how much of the code the runs have reached, and whether further runs would add to it.
    fn reached(&self) -> Vec<String> {
        let Outlook { curve, programs, .. } = &self.outlook;

        let points = curve[curve.len().saturating_sub(MAX_POINTS)..].iter();
        let points: Vec<String> = points.map(|point| format!("{} after {}", point.sites, point.runs)).collect();
        let mut lines = vec![format!("coverage points reached, by runs: {}", points.join(", "))];
        if self.defects.is_empty() && self.outlook.is_still_growing() {
            lines.push(
                "  that is still growing, so the search has seen only a part; give it a longer --budget".to_owned(),
            );
        }

        if !programs.is_empty() {
            let shares = programs.iter().map(|it| format!("{} of {} in {}", it.entered, it.functions, it.program));
            lines.push(format!("functions entered: {}", names(&shares.collect::<Vec<_>>())));
            lines.push(format!("  the others: {}/{NEVER_ENTERED}", self.folder));
        }
        lines
    }

    /// Says in which ways the search has tested less than it seems to.
    fn warnings(&self) -> impl Iterator<Item = String> {
        let of_runs = self.coverage.warnings.iter().filter(|(topic, _)| *topic != NO_FAILOVER);
        let of_runs =
            of_runs.map(|(topic, it)| format!("warning: {topic}: {}, as in: {}", counted(it.runs, "run"), it.example));
        self.missed_election.map(|missed| format!("warning: {missed}")).into_iter().chain(of_runs)
    }

    fn defect(&self, number: usize, Defect { signs, small, real_tries, has_real_counterpart }: &Defect) -> Vec<String> {
        let first = &signs[0];
        let runs: u64 = signs.iter().map(|sign| sign.runs).sum();
        let source = first.source.as_ref().map(|source| format!(" (of the source {source})")).unwrap_or_default();
        let mut lines = vec![
            format!("defect {number}: {}", first.symptoms[0]),
            format!("  {}", first.symptoms[0].reason),
            format!(
                "  in {}, first in run {}{source} after {:.0} s: {}",
                counted(runs, "run"),
                first.first_run,
                first.seconds,
                first.run
            ),
        ];

        let mut seen: Vec<String> = Vec::new();
        for Sign { symptoms, run, circumstances, .. } in signs {
            // A finding is kept again only under other circumstances, and the run with the fewest comes first.
            if seen.contains(&symptoms[0].to_string()) {
                lines.push(format!("  also after {circumstances}, perhaps for another reason: {run}"));
            } else if !seen.is_empty() {
                lines.push(format!("  also as {}, perhaps for another reason: {run}", symptoms[0]));
            }

            let new: Vec<String> = symptoms.iter().map(ToString::to_string).filter(|it| !seen.contains(it)).collect();
            seen.extend(new);
        }
        if seen.len() > 1 {
            lines.push(format!("  seen with it, or caused by the same faults: {}", names(&seen[1..])));
        }

        let real = if self.simulated { "" } else { " --real" };
        let shrink = |run: &str| format!("{} shrink {}{real}", program::name(), quoted(run));

        let Some(small) = small else {
            lines.extend(real_tries.map(|tries| format!("  {}", confirmation(tries))));
            lines.push(width::command("  it has no small test yet; try", &shrink(&first.run)));
            if number > 1 {
                lines.push("  it may be a further sign of an earlier defect".to_owned());
            }
            return lines;
        };

        lines.push(width::command(
            "  small test",
            &format!("{} {} {}", program::name(), small.command, quoted(&small.file)),
        ));
        lines.extend(small.outline.iter().map(|line| format!("    {line}")));

        if small.is_out_of_time && small.spec.script.len() > 1 {
            lines.push(width::command("  the time ran out, so it may need fewer faults; try", &shrink(&small.run)));
        }

        match *real_tries {
            Some(tries) => lines.push(format!("  {}", confirmation(tries))),
            None if *has_real_counterpart => {
                let replay = format!("{} replay {} --real", program::name(), quoted(&small.run));
                lines.push(width::command("  not tried on real processes; try", &replay));
            }
            None => {}
        }

        if let Some(explanation) = &small.explanation {
            lines.push("  what had to happen:".to_owned());
            lines.extend(explanation.lines().into_iter().map(|line| format!("    {line}")));
        } else {
            let explain = format!("{} explain {}", program::name(), quoted(&small.run));
            lines.push(width::command("  not explained in the time; try", &explain));
        }
        lines.push(format!("  report: {}/report.html", small.run));
        lines
    }
}

/// Describes a small test: its size and how reliably it fails, and then its parameters and steps.
pub(super) fn outline(spec: &TestSpec, reliability: Reliability, tries: Tries, repeats: bool) -> Vec<String> {
    let reliability = match reliability {
        _ if !repeats => "has failed once, but does not repeat, as its report says".to_owned(),
        Reliability::Exact { other_seeds: Tries { runs: 0, .. } } => "always fails with its seed".to_owned(),
        Reliability::Exact { other_seeds } => format!("always fails with its seed, and with {other_seeds} others"),
        _ => format!("has failed in {tries} runs"),
    };

    let mut lines = vec![format!("{}, {}, {:#}; {reliability}", spec.workload, spec.nodes_and_clients(), spec.time)];
    lines.extend(spec.parameters.iter().map(|(name, value)| format!("with {name}={value}")));
    lines.extend(spec.script.iter().enumerate().map(|(index, step)| step_line(index + 1, step, spec)));

    if let Some(Repeat::Group { times, .. }) = spec.script.last().and_then(|step| step.repeat) {
        lines.push(format!("all of that {times} times"));
    }
    lines
}

/// Says whether a test of simulated programs has also failed on real processes.
pub(super) fn confirmation(tries: Tries) -> String {
    match tries.failed {
        0 => format!(
            "not confirmed on real processes, which does not rule it out: it has failed in this way in {tries} runs"
        ),
        _ => format!("confirmed on real processes: it has failed in {tries} runs"),
    }
}

fn step_line(number: usize, step: &Step, spec: &TestSpec) -> String {
    // A fault that is longer than the whole test ends with it.
    let may_end_early = step.until.is_some() || step.hold > Some(spec::to_std(spec.time));
    let limit = if may_end_early { "at most " } else { "" };
    let hold = step.hold.map(|hold| format!(", for {limit}{:.3} s", hold.as_secs_f64()));
    format!("{number}. {step}{}", hold.unwrap_or_default())
}

pub(super) fn counts(counts: &BTreeMap<impl Display, u64>) -> String {
    let all: Vec<String> = counts.iter().map(|(name, count)| format!("{name} ({count})")).collect();
    if all.is_empty() { "none".to_owned() } else { all.join(", ") }
}

impl PointReport {
    fn lines(&self, title: &str, places: &str) -> Vec<String> {
        let PointReport { tried, missed, earlier, left } = self;
        let all = tried.len() + missed.len() + earlier.len() + left.len();

        let mut lines = vec![format!("{title}: {} of {all} tried, {places}", tried.len())];
        lines.extend(missed.first().map(|first| format!("  {} not reached, such as: {first}", missed.len())));
        lines.extend((!earlier.is_empty()).then(|| format!("  {} had their turn in earlier searches", earlier.len())));
        lines.extend(left.first().map(|first| format!("  {} left for other searches, such as: {first}", left.len())));
        lines
    }
}

impl SourceTally {
    fn sentence(&self) -> String {
        let SourceTally { runs, seconds, runs_with_news, findings, .. } = *self;
        format!(
            "{} in {seconds:.0} s, {runs_with_news} with new sites, {}",
            counted(runs, "run"),
            counted(findings, "finding")
        )
    }
}

impl LeftOut {
    pub fn sentence(&self) -> String {
        format!("{}: {}", names(&self.what), self.why)
    }
}

pub(super) fn names(all: &[String]) -> String {
    let shown = all[..all.len().min(MAX_NAMES)].join(", ");
    match all.len().saturating_sub(MAX_NAMES) {
        0 => shown,
        more => format!("{shown}, and {more} more"),
    }
}
