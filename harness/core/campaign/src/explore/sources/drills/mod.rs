//! Drills: scripts of plain situations that every cluster meets sooner or later. There are few of them, but a search of
//! slow programs may end before it has drawn them by chance.
//!
//! They take turns, and each run has another seed and other parameters of the system. The user's own come first.

mod file;
mod times;

use file::Cast;
pub use file::DrillFile;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::episodes::records_files;
use super::{Claim, Source, SourceName, TestId};
use crate::explore::Mechanism;
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;
use crate::explore::space::SearchSpace;

/// The names and the texts of the files in `scripts/`, in the order of their turns.
macro_rules! scripts {
    ($($name:literal),* $(,)?) => { [$(($name, include_str!(concat!("scripts/", $name, ".toml")))),*] };
}

const BUILT_IN: [(&str, &str); 12] = scripts![
    "restarts",
    "early-answers",
    "lost-answers",
    "busy-crashes",
    "maintenance",
    "depositions",
    "torn-writes",
    "catch-up",
    "idle-crash",
    "hard-start",
    "idle-after-action",
    "succession",
];

/// Its share until each drill has had its turn, and afterwards.
const SHARE_AT_FIRST: u32 = 8;
const SHARE_LATER: u32 = 2;

pub(super) struct Drills {
    /// The drills that fit, once for each action or node that they can be about.
    all: Vec<Drill>,
    /// The number of its tests so far.
    drawn: usize,
}

struct Drill {
    file: DrillFile,
    cast: Cast,
}

impl Drills {
    pub(super) fn new(known: &mut Knowledge, own: &[DrillFile]) -> Drills {
        let mut all = Vec::new();
        for file in own {
            let fitting = Drill::all_of(file, known);
            if fitting.is_empty() {
                let why =
                    "it needs faults, nodes or a leader that the search lacks, or has a step that no script may have";
                tracing::warn!("the drill {} is left out: {why}", file.name);
                known.space.leave_out(vec![format!("the drill {}", file.name)], why);
            }
            all.extend(fitting);
        }

        // No drill has its second action or node before every other has had its first.
        let mut built_in = Vec::new();
        for (name, text) in BUILT_IN {
            let file = DrillFile::parse(name, text).expect("a built-in drill is valid");
            built_in.extend(Drill::all_of(&file, known).into_iter().enumerate());
        }
        built_in.sort_by_key(|(round, _)| *round);

        all.extend(built_in.into_iter().map(|(_, drill)| drill));
        Drills { all, drawn: 0 }
    }
}

impl Source for Drills {
    fn name(&self) -> SourceName {
        SourceName::Drills
    }

    fn claim(&self, _: &Knowledge) -> Option<Claim> {
        let share = if self.drawn < self.all.len() { SHARE_AT_FIRST } else { SHARE_LATER };
        (!self.all.is_empty()).then_some(Claim::Share(share))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let Drill { file, cast } = &self.all[self.drawn % self.all.len()];
        let round = self.drawn / self.all.len();
        self.drawn += 1;

        let mut spec = file.test(cast, round, known)?;
        if known.uses(Mechanism::Settings) {
            known.space.draw_parameters(&mut spec, rng);
        }

        let estimate = known.palette(&spec).length(&spec.script);
        let spec = TestSpec { seed: draw_seed(rng), record_files: records_files(known), ..spec };
        Some(known.space.fitted_to_script(spec, estimate))
    }
}

impl Drill {
    /// Returns the drills of a file that the search can run.
    fn all_of(file: &DrillFile, known: &Knowledge) -> Vec<Drill> {
        let actions = if file.names_action() { actions(&known.space) } else { vec![String::new()] };
        let nodes = if file.names_node() { distinct_nodes(&known.space) } else { vec![String::new()] };

        let mut casts = Vec::new();
        for action in &actions {
            casts.extend(nodes.iter().map(|node| Cast { action: action.clone(), node: node.clone() }));
        }

        casts.retain(|cast| file.test(cast, 0, known).is_some());
        casts.into_iter().map(|cast| Drill { file: file.clone(), cast }).collect()
    }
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
