//! The interface for programs that bring clients, workloads, faults or replicas of their own.

mod campaigns;
mod embedded;

use std::env;
use std::process::ExitCode;

pub use campaigns::{Campaign, CampaignFailure, explore, sweep};
pub use embedded::{TestRun, become_harness_if_asked, simulate, test};
use grudge_cli as cli;
use grudge_nodes::kind::ReplicaKind;
use grudge_nodes::own_replicas::OwnReplica;
use grudge_nodes::service::own::Replica;
use grudge_nodes::systems;
use grudge_reports::terminal::print_error;
use grudge_testbed::console::exit::Exit;
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::program;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::system::own_fault::{self, Fault, OwnFault};
use grudge_workloads::client::own::{Client, OwnProtocol};
use grudge_workloads::registry::{self, Protocol};
use grudge_workloads::workload::WorkloadInfo;

/// Grudge, with the additions of a program. [`main!`](crate::main) makes the program of it.
#[derive(Default)]
#[must_use]
pub struct Harness {
    protocols: Vec<OwnProtocol>,
    workloads: Vec<WorkloadInfo>,
    faults: Vec<OwnFault>,
    replicas: Vec<OwnReplica>,
    /// The workloads that clients and replicas claim to support.
    claims: Vec<Claim>,
}

struct Claim {
    protocol: &'static str,
    workloads: &'static [&'static str],
}

impl Harness {
    /// Creates one that has only what is built in.
    pub fn new() -> Harness {
        Harness::default()
    }

    /// Adds clients, which a system file chooses by their [`PROTOCOL`](Client::PROTOCOL).
    pub fn client<C: Client>(mut self) -> Harness {
        self.protocols.push(OwnProtocol::of::<C>());
        self.claims.push(Claim { protocol: C::PROTOCOL, workloads: C::WORKLOADS });
        self
    }

    /// Adds a workload.
    pub fn workload(mut self, workload: WorkloadInfo) -> Harness {
        self.workloads.push(workload);
        self
    }

    /// Adds a fault.
    pub fn fault<F: Fault>(mut self) -> Harness {
        self.faults.push(OwnFault::of::<F>());
        self
    }

    /// Adds a replica, and a system of the same name that runs it.
    pub fn replica<R: Replica>(mut self) -> Harness {
        self.replicas.push(OwnReplica::of::<R>());
        self.claims.push(Claim { protocol: R::NAME, workloads: R::WORKLOADS });
        self.protocols.push(OwnProtocol::of_replica(R::NAME, |workload, _| {
            R::WORKLOADS.contains(&workload).then(OwnProtocol::replica_clients)
        }));
        self
    }

    /// Runs the command line of the process. It must be called before any thread is started, and with the same additions
    /// at each start, since the program starts itself for containers, replicas and the runs of a search.
    pub fn main(self) -> ExitCode {
        let path = env::args_os().next().unwrap_or_default();
        self.run(quoted(&path.to_string_lossy())).into()
    }

    /// Runs the command line. `command` starts this program in a shell.
    fn run(self, command: String) -> Exit {
        program::set_extended(command);
        match self.register() {
            Ok(()) => cli::main(env::args_os()),
            Err(why) => {
                print_error(&format!("the additions of this program cannot be used: {why}"));
                Exit::HarnessFailed
            }
        }
    }

    fn register(self) -> Result<(), String> {
        registry::extend(&self.workloads)?;
        self.claims.iter().try_for_each(Claim::check)?;

        let is_taken = |name: &str| FaultKind::named(name).is_some() || ["usual", "all", "none"].contains(&name);
        own_fault::extend(self.faults, is_taken)?;

        if let Some(replica) = self.replicas.iter().find(|replica| systems::text(replica.name).is_some()) {
            return Err(format!("there is a system `{}` already", replica.name));
        }
        ReplicaKind::extend(&self.replicas)?;
        Protocol::extend(self.protocols)
    }
}

impl Claim {
    fn check(&self) -> Result<(), String> {
        let Claim { protocol, workloads } = self;
        match workloads.iter().find(|name| !registry::all().any(|known| known.name == **name)) {
            Some(name) => {
                Err(format!("`{protocol}` lists the unknown workload `{name}`: add it by `Harness::workload`"))
            }
            None if workloads.is_empty() => Err(format!("`{protocol}` lists no workload")),
            None => Ok(()),
        }
    }
}

/// Defines `main` as Grudge's command line, with the additions of a [`Harness`].
///
/// In a file with tests, it lets them call [`test`](fn@crate::test), [`simulate`], [`sweep`] and [`explore`].
///
/// ```no_run
/// # use grudge_core as grudge;
/// grudge::main!(grudge::Harness::new());
/// ```
#[macro_export]
macro_rules! main {
    ($harness:expr $(,)?) => {
        fn main() -> ::std::process::ExitCode {
            $crate::Harness::main($harness)
        }

        // The `main` of a test binary is that of the test framework, so the harness must take over before it.
        #[cfg(test)]
        const _: () = {
            extern "C" fn before_main() {
                $crate::become_harness_if_asked(|| $harness);
            }

            #[used]
            #[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
            #[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs"))]
            static BEFORE_MAIN: extern "C" fn() = before_main;
        };
    };
}
