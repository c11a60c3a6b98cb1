//! Drills: scripts of plain situations that every cluster meets sooner or later. There are few of them, but a search of
//! slow programs may end before it has drawn them by chance.
//!
//! They take turns, and each run has another seed. The first run of each draws the parameters of the system, and so do
//! half of the later ones. The user's own drills come first.

mod file;
mod times;

use std::collections::BTreeMap;

use file::Cast;
pub use file::DrillFile;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::episodes::records_files;
use super::{Claim, Source, SourceName, SourceReports, TestId};
use crate::explore::Mechanism;
use crate::explore::chance::draw_seed;
use crate::explore::doubt::Doubt;
use crate::explore::knowledge::Knowledge;
use crate::explore::recording::Essence;
use crate::explore::space::SearchSpace;
use crate::symptom::brief;

/// The names and the texts of the files in `scripts/`, in the order of their turns.
macro_rules! scripts {
    ($($name:literal),* $(,)?) => { [$(($name, include_str!(concat!("scripts/", $name, ".toml")))),*] };
}

const BUILT_IN: [(&str, &str); 13] = scripts![
    "restarts",
    "early-answers",
    "lost-answers",
    "busy-crashes",
    "maintenance",
    "depositions",
    "lost-quorum",
    "torn-writes",
    "catch-up",
    "idle-crash",
    "hard-start",
    "idle-after-action",
    "succession",
];

/// Its shares in the first rounds, in each of which every drill has one turn, and afterwards.
const SHARES_AT_FIRST: [u32; 2] = [12, 6];
const SHARE_LATER: u32 = 2;

pub(super) struct Drills {
    /// The drills that fit, once for each action or node that they can be about.
    all: Vec<Drill>,
    /// The number of its tests so far.
    drawn: usize,
    /// How far the runs of the user's own drills have got. These are the first of all.
    own: Vec<Progress>,
    /// The index of the drill of each test that has not ended.
    under_way: BTreeMap<TestId, usize>,
}

/// A file with the values of its placeholders.
pub(super) struct Drill {
    file: DrillFile,
    cast: Cast,
}

#[derive(Clone)]
enum Progress {
    NotRun,
    /// Each run has lacked a fault, the last for this reason.
    Incomplete(String),
    /// A run has had all faults, or has failed.
    Complete,
}

impl Drills {
    pub(super) fn new(known: &mut Knowledge, own: &[DrillFile]) -> Drills {
        let mut all = Vec::new();

        for file in own {
            let fitting = match Drill::all_of(file, known) {
                Ok(fitting) => fitting,
                Err(why) => {
                    tracing::warn!("the drill {} is left out: {why}", file.name);
                    known.space.leave_out(vec![format!("the drill {}", file.name)], &why);
                    known.space.omission.get_or_insert(Doubt::LacksDrill { name: file.name.clone(), why });
                    continue;
                }
            };

            if let Some(workload) = file.lacking_workload(&known.space) {
                let usual = known.space.plain_test().workload;
                let others = known.space.workloads.join(", ");
                tracing::warn!(
                    "the drill {} runs with the workload `{usual}`, since `{workload}` is not among those of the search: {others}",
                    file.name
                );
            }
            all.extend(fitting);
        }
        let own = vec![Progress::NotRun; all.len()];

        // No drill has its second action or node before every other has had its first.
        let mut built_in = Vec::new();
        for (name, text) in BUILT_IN {
            let file = DrillFile::parse(name, text).expect("a built-in drill is valid");
            built_in.extend(Drill::all_of(&file, known).into_iter().flatten().enumerate());
        }
        built_in.sort_by_key(|(round, _)| *round);

        all.extend(built_in.into_iter().map(|(_, drill)| drill));
        Drills { all, drawn: 0, own, under_way: BTreeMap::new() }
    }
}

impl Source for Drills {
    fn name(&self) -> SourceName {
        SourceName::Drills
    }

    fn claim(&self, _: &Knowledge) -> Option<Claim> {
        let round = self.drawn.checked_div(self.all.len())?;
        Some(Claim::Share(SHARES_AT_FIRST.get(round).copied().unwrap_or(SHARE_LATER)))
    }

    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let index = self.drawn % self.all.len();
        let round = self.drawn / self.all.len();
        self.drawn += 1;

        let spec = self.all[index].draw(round, known, rng)?;
        self.under_way.insert(id, index);
        Some(spec)
    }

    fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        let progress = self.under_way.remove(&id).and_then(|index| self.own.get_mut(index));
        let (Some(progress), Some(run)) = (progress, run) else { return };

        *progress = match (&progress, &run.unproven_faults) {
            (Progress::NotRun | Progress::Incomplete(_), Some(why)) if run.symptoms.is_empty() => {
                Progress::Incomplete(brief(why))
            }
            _ => Progress::Complete,
        };
    }

    fn report(&self, _: &Knowledge, reports: &mut SourceReports) {
        for (progress, Drill { file, .. }) in self.own.iter().zip(&self.all) {
            match progress {
                Progress::NotRun => reports.warnings.push(format!("the drill {} has had no run", file.name)),
                Progress::Incomplete(why) => {
                    reports.warnings.push(format!("no run of the drill {} has had all its faults: {why}", file.name));
                }
                Progress::Complete => {}
            }
        }

        // A file may stand for several drills.
        reports.warnings.dedup();
    }
}

impl Drill {
    /// Returns the drills of a file that the search can run, or the reason why there are none.
    pub(super) fn all_of(file: &DrillFile, known: &Knowledge) -> Result<Vec<Drill>, String> {
        let actions = if file.names_action() { actions(&known.space) } else { vec![String::new()] };
        let nodes = if file.names_node() { distinct_nodes(&known.space) } else { vec![String::new()] };
        let workloads = if file.names_workload() { features(&known.space) } else { vec![String::new()] };

        let mut casts = Vec::new();
        for action in &actions {
            for node in &nodes {
                let cast =
                    |workload: &String| Cast { action: action.clone(), node: node.clone(), workload: workload.clone() };
                casts.extend(workloads.iter().map(cast));
            }
        }

        if casts.is_empty() {
            return Err("the search has no action or feature for its placeholder".to_owned());
        }

        let casts = those_that_pass(casts, |cast| file.test(cast, 0, known).map(drop))?;
        Ok(casts.into_iter().map(|cast| Drill { file: file.clone(), cast }).collect())
    }

    /// Draws its test in a round, with a seed and parameters of the system.
    pub(super) fn draw(&self, round: usize, known: &Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let mut spec = self.file.test(&self.cast, round, known).ok()?;

        // Drawn parameters make rare work frequent, but can hide what the system does as its user runs it. With four
        // of them, only one test in sixteen would be left unchanged. So half of the repetitions draw none.
        if known.uses(Mechanism::Settings) && (round == 0 || rng.random()) {
            known.space.draw_parameters(&mut spec, rng);
        }

        let estimate = known.palette(&spec).length(&spec.script);
        let spec = TestSpec { seed: draw_seed(rng), record_files: records_files(known), ..spec };
        Some(known.space.fitted_to_script(spec, estimate))
    }
}

/// Returns the candidates that pass a check. If all are refused, it returns the reason for the last one.
fn those_that_pass<T>(candidates: Vec<T>, check: impl Fn(&T) -> Result<(), String>) -> Result<Vec<T>, String> {
    let mut passed = Vec::new();
    let mut last_refusal = None;

    for candidate in candidates {
        match check(&candidate) {
            Ok(()) => passed.push(candidate),
            Err(why) => last_refusal = Some(why),
        }
    }

    match last_refusal {
        Some(why) if passed.is_empty() => Err(why),
        _ => Ok(passed),
    }
}

/// Returns the workloads that each test another feature. That of the whole API tests most, and so comes first.
fn features(space: &SearchSpace) -> Vec<String> {
    let of_api = space.api_workload().map(|info| info.name.to_owned());
    of_api.into_iter().chain(space.basic_workloads()).collect()
}

/// Returns the actions of a search as `--faults` names them.
fn actions(space: &SearchSpace) -> Vec<String> {
    space.faults.iter().filter(|selector| selector.kind() == FaultKind::Action).map(ToString::to_string).collect()
}

/// Returns the first node of each role, or else the first of all.
fn distinct_nodes(space: &SearchSpace) -> Vec<String> {
    let roles = space.system.roles.named(space.fewest_nodes());
    let nodes: Vec<String> = roles.iter().filter_map(|role| role.node_names().into_iter().next()).collect();
    if nodes.is_empty() { vec!["n1".to_owned()] } else { nodes }
}

#[cfg(test)]
mod tests;
