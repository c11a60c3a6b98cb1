//! Facts about a kind of fault, and the backends that can inject it.

use grudge_console::exit::{Failure, require_linux};

use crate::cluster::Preparation;

/// The environment in which the nodes of a cluster run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackendKind {
    /// Processes in namespaces of this machine.
    Processes,
    /// Processes on other machines, one node on each.
    Hosts,
    /// Replicas in simulated time.
    Simulation,
    /// Unmodified programs in simulated time.
    Programs,
}

impl BackendKind {
    /// Returns the command that runs one test there.
    pub fn command(self) -> &'static str {
        match self {
            BackendKind::Processes | BackendKind::Hosts => "test",
            BackendKind::Simulation => "sim",
            BackendKind::Programs => "sim --programs",
        }
    }

    /// Returns what stands before the name of a test in the folders of a store.
    pub fn folder_prefix(self) -> &'static str {
        match self {
            BackendKind::Processes | BackendKind::Hosts => "",
            BackendKind::Simulation | BackendKind::Programs => "sim-",
        }
    }

    /// Returns true if its nodes are processes of this machine, in real or in simulated time.
    pub fn has_local_processes(self) -> bool {
        matches!(self, BackendKind::Processes | BackendKind::Programs)
    }

    /// Refuses its runs if the operating system of this machine cannot have them.
    pub fn check_machine(self) -> Result<(), Failure> {
        match self {
            BackendKind::Simulation => Ok(()),
            BackendKind::Programs => require_linux("the simulation of programs"),
            BackendKind::Processes | BackendKind::Hosts => require_linux("a run on real processes"),
        }
    }

    /// Returns the end of a sentence about something that this backend lacks.
    pub fn lacks_it(self) -> &'static str {
        match self {
            BackendKind::Processes => "is supported in simulation only",
            BackendKind::Hosts => "is not supported on remote hosts",
            BackendKind::Simulation => "is not supported in simulation",
            BackendKind::Programs => "is not supported in the simulation of programs",
        }
    }
}

/// Facts about a kind of fault, for commands, reports and backends.
pub struct About {
    /// Its name in commands, test files and histories.
    pub name: &'static str,
    /// One line for `--help`.
    pub help: &'static str,
    /// Its colour in plots, as red, green and blue.
    pub colour: (u8, u8, u8),
    /// Set if it can be injected into real processes of this machine.
    pub on_processes: bool,
    /// Set if it can be injected on remote hosts.
    pub on_hosts: bool,
    /// Set if it can be injected into programs in simulated time.
    pub on_simulated_programs: bool,
    /// The verb in the receipt of a simulated fault; none if the simulator cannot inject it.
    pub simulated: Option<&'static str>,
    /// Set if tests on real processes inject it unless they name their faults: such a fault works on every machine and
    /// costs nothing while it is not active.
    pub by_default: bool,
    /// Set if `all` leaves it out: it needs a system that supports it, or destroys data that a system may rely on.
    pub must_be_named: bool,
    /// Set if nodes that are paused or down can be its targets.
    pub hits_dead_nodes: bool,
    /// Set if it can be injected on a node that has just reached a failpoint.
    pub at_failpoints: bool,
    /// Set if its nodes have no process while it is active.
    pub keeps_down: bool,
    /// Set if no other fault may be active beside it.
    pub is_exclusive: bool,
    /// Set if it waits for a message or a call of its node, which may never come.
    pub may_wait_in_vain: bool,
    /// The preparation that the cluster needs at its start.
    pub preparation: Option<Preparation>,
    /// Tries it on this machine, and returns what is missing. Faults of members and clients are tried when the cluster
    /// starts.
    pub missing: fn() -> Option<String>,
}

impl About {
    /// Describes a fault that only real processes of this machine can have.
    pub(crate) const fn new(name: &'static str, help: &'static str, colour: (u8, u8, u8)) -> About {
        About {
            name,
            help,
            colour,
            on_processes: true,
            on_hosts: false,
            on_simulated_programs: true,
            simulated: None,
            by_default: false,
            must_be_named: false,
            hits_dead_nodes: false,
            at_failpoints: false,
            keeps_down: false,
            is_exclusive: false,
            may_wait_in_vain: false,
            preparation: None,
            missing: || None,
        }
    }

    /// Returns its line of help, with the worlds in which it is missing.
    pub(crate) fn help_with_worlds(&self) -> String {
        if !self.on_processes && self.simulated.is_none() {
            return format!("{} (only for simulated programs)", self.help);
        }

        let simulation = match (self.simulated.is_some(), self.on_simulated_programs) {
            (true, true) => None,
            (true, false) => Some("for simulated programs"),
            (false, true) => Some("for state machines"),
            (false, false) => Some("in simulation"),
        };
        let missing = Vec::from_iter(simulation.into_iter().chain((!self.on_hosts).then_some("on remote hosts")));
        if missing.is_empty() { self.help.to_owned() } else { format!("{} (not {})", self.help, missing.join(" or ")) }
    }

    /// Returns the end of a sentence which says that a backend cannot inject it.
    pub fn lack_in(&self, backend: BackendKind) -> &'static str {
        match self.on_processes || self.simulated.is_some() {
            true => backend.lacks_it(),
            false => "is supported only in the simulation of programs: `grudge sim --programs`",
        }
    }

    /// Returns true if a backend can inject it.
    pub(crate) fn supports(&self, backend: BackendKind) -> bool {
        match backend {
            BackendKind::Processes => self.on_processes,
            BackendKind::Hosts => self.on_hosts,
            BackendKind::Simulation => self.simulated.is_some(),
            BackendKind::Programs => self.on_simulated_programs,
        }
    }
}
