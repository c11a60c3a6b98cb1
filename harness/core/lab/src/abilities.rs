//! What a world can do, as far as campaigns act on it.

use grudge_testbed::fault::BackendKind;

/// The abilities of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Abilities {
    /// A test with its seed always gives the same run. One try is then enough, and a run need not be kept.
    pub repeats_exactly: bool,
    /// A run takes a small part of the time that its test names, so a campaign can afford thousands.
    pub is_cheap: bool,
    /// A run can be repeated up to a moment and continued otherwise, and shows every step of its nodes.
    pub can_branch: bool,
    /// Its nodes are programs, which have to be installed, and which have files and connections.
    pub runs_programs: bool,
}

impl Abilities {
    /// Returns true if its nodes are programs whose runs cost by what they compute, and not by how long they wait.
    pub fn simulates_programs(self) -> bool {
        self.runs_programs && self.repeats_exactly
    }

    pub fn of(backend: BackendKind) -> Abilities {
        match backend {
            BackendKind::Simulation => {
                Abilities { repeats_exactly: true, is_cheap: true, can_branch: true, runs_programs: false }
            }
            BackendKind::Programs => {
                Abilities { repeats_exactly: true, is_cheap: false, can_branch: false, runs_programs: true }
            }
            BackendKind::Processes | BackendKind::Hosts => {
                Abilities { repeats_exactly: false, is_cheap: false, can_branch: false, runs_programs: true }
            }
        }
    }
}
