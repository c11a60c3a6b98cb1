//! The result of a search as text.

use std::collections::BTreeMap;
use std::fmt::Display;

use grudge_reports::explanation::Tries;
use grudge_run::runner::caveats::NO_FAILOVER;
use grudge_testbed::console::names::{counted, quoted};
use grudge_testbed::console::program;
use grudge_testbed::nemesis::{Repeat, Step};

use super::coverage::Outlook;
use super::defects::{Defect, Sign};
use super::feedback::CurvePoint;
use super::functions::NEVER_ENTERED;
use super::tour::{CrashPointReport, MessageReport, PointReport};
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
    pub fn summary(&self) -> String {
        let mut lines = vec![self.header()];
        lines.extend(self.not_simulated.iter().map(|reason| format!("not simulated: {reason}")));
        lines.extend(self.real_tries.iter().map(ToString::to_string));
        lines.extend(self.advice_on_speed());
        lines.extend([self.measured(), String::new()]);
        lines.extend(self.covered());
        lines.extend(self.front_ends.iter().map(ToString::to_string));
        lines.extend(self.warnings());

        for (index, defect) in self.defects.iter().enumerate() {
            lines.push(String::new());
            lines.extend(self.defect(index + 1, defect));
        }

        lines.push(String::new());
        lines.push(match (self.defects.len(), self.doubt) {
            (0, None) => "verdict: no defect found".to_owned(),
            (0, Some(doubt)) => format!("verdict: unknown: {doubt}"),
            (count, _) => format!("verdict: invalid: {}", counted(count, "defect")),
        });
        lines.push(format!("report: {}/explore.json\n", self.folder));
        lines.join("\n")
    }

    fn header(&self) -> String {
        let place = if self.simulated { "in simulation" } else { "on real processes" };
        let runs = counted(self.coverage.drawn_runs(), "run");
        let shard = self.shard.map(|shard| format!(", shard {shard}")).unwrap_or_default();
        format!(
            "{} {place}: {runs} in {:.0} s after {} in {:.0} s, up to {} at a time, seed {}{shard}",
            self.system,
            self.seconds - self.measuring_seconds,
            counted(self.coverage.measuring_runs, "measuring run"),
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
            lines.extend(points.lines("crash points", &format!("at {} on files", counted(*calls, "call"))));
        }
        if let Some(MessageReport { types, points }) = &self.message_faults {
            lines.extend(points.lines("faults of messages", &format!("of {}", counted(*types, "type"))));
        }

        let gaps = [
            ("workloads never checked", &outlook.workloads_not_checked),
            ("requests that no worker has sent with success", &outlook.requests_not_sent),
            ("faults never injected", &outlook.faults_not_injected),
            ("failpoints never reached", &outlook.failpoints_not_reached),
            ("cues at which no fault was injected", &outlook.cues_not_hit),
        ];
        for (title, all) in gaps {
            if !all.is_empty() {
                lines.push(format!("{title}: {}", names(all)));
            }
        }
        lines.extend(outlook.left_out.iter().map(|it| format!("left out: {}", it.sentence())));

        for (title, setbacks) in [
            ("did not recover, which this test does not count", &coverage.not_recovered),
            ("inconclusive", &coverage.inconclusive),
            ("could not be run", &coverage.errors),
        ] {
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
        let mut lines = vec![format!("sites reached, by runs: {}", points.join(", "))];
        if self.defects.is_empty() && is_still_growing(curve) {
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

    fn defect(&self, number: usize, Defect { signs, small }: &Defect) -> Vec<String> {
        let first = &signs[0];
        let runs: u64 = signs.iter().map(|sign| sign.runs).sum();
        let mut lines = vec![
            format!("defect {number}: {}", first.symptoms[0]),
            format!("  {}", first.symptoms[0].reason),
            format!(
                "  in {}, first in run {} (measuring runs included) after {:.0} s: {}",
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
            lines.push(format!("  it has no small test yet; try: {}", shrink(&first.run)));
            if number > 1 {
                lines.push("  it may be a further sign of an earlier defect".to_owned());
            }
            return lines;
        };

        let reliability = match small.reliability {
            _ if small.difference.is_some() => "has failed once, but does not repeat, as its report says".to_owned(),
            Reliability::Exact { other_seeds: Tries { runs: 0, .. } } => "always fails with its seed".to_owned(),
            Reliability::Exact { other_seeds } => format!("always fails with its seed, and with {other_seeds} others"),
            _ => format!("has failed in {} runs", small.tries),
        };
        lines.push(format!("  small test: {} {} {}", program::name(), small.command, quoted(&small.file)));
        lines.push(format!(
            "    {}, {}, {:#}; {reliability}",
            small.spec.workload,
            small.spec.nodes_and_workers(),
            small.spec.time
        ));
        lines.extend(small.spec.parameters.iter().map(|(name, value)| format!("    with {name}={value}")));
        lines.extend(small.spec.script.iter().enumerate().map(|(index, step)| step_line(index + 1, step)));

        if let Some(Repeat::Group { times, .. }) = small.spec.script.last().and_then(|step| step.repeat) {
            lines.push(format!("    all of that {times} times"));
        }
        if small.is_out_of_time && small.spec.script.len() > 1 {
            lines.push(format!("  the time ran out, so it may need fewer faults; try: {}", shrink(&small.run)));
        }

        match small.real_tries {
            Some(tries @ Tries { failed: 0, .. }) => lines.push(format!(
                "  not confirmed on real processes, whose timing differs: it has failed in {tries} runs"
            )),
            Some(tries) => lines.push(format!("  confirmed on real processes: it has failed in {tries} runs")),
            None if small.has_real_counterpart => lines.push(format!(
                "  not tried on real processes; try: {} replay {} --real",
                program::name(),
                quoted(&small.run)
            )),
            None => {}
        }

        if let Some(explanation) = &small.explanation {
            lines.push("  what had to happen:".to_owned());
            lines.extend(explanation.lines().into_iter().map(|line| format!("    {line}")));
        } else {
            lines.push(format!("  not explained in the time; try: {} explain {}", program::name(), quoted(&small.run)));
        }
        lines.push(format!("  report: {}/report.html", small.run));
        lines
    }
}

/// Returns true if the later half of the runs has added more than a tenth to the sites.
fn is_still_growing(curve: &[CurvePoint]) -> bool {
    let Some(last) = curve.last() else { return false };
    let halfway = curve.iter().rfind(|point| 2 * point.runs <= last.runs);
    halfway.is_some_and(|halfway| last.sites > halfway.sites + halfway.sites / 10)
}

fn step_line(number: usize, step: &Step) -> String {
    let limit = if step.until.is_some() { "at most " } else { "" };
    let hold = step.hold.map(|hold| format!(", for {limit}{:.3} s", hold.as_secs_f64()));
    format!("    {number}. {step}{}", hold.unwrap_or_default())
}

fn counts(counts: &BTreeMap<impl Display, u64>) -> String {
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

impl LeftOut {
    pub fn sentence(&self) -> String {
        format!("{}: {}", names(&self.what), self.why)
    }
}

fn names(all: &[String]) -> String {
    let shown = all[..all.len().min(MAX_NAMES)].join(", ");
    match all.len().saturating_sub(MAX_NAMES) {
        0 => shown,
        more => format!("{shown}, and {more} more"),
    }
}
