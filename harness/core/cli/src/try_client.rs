//! `grudge try`: runs a client program against one node, and shows its operations.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use grudge_checkers::history::{History, Outcome};
use grudge_reports::terminal;
use grudge_run::trial::{ClientTrial, TrialNode, TrialResult};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::quoted;
use grudge_testbed::spec::{self, Assignments};
use grudge_testbed::system::{System, SystemRef};
use grudge_workloads::check::{Doubt, overall};

/// The most events that are printed.
const MAX_EVENTS: usize = 40;

const EXAMPLES: &str = "\
Examples:
  grudge try my-system.toml
  grudge try postgres --client 'python3 client.py' --workload list-append
  grudge try --address 127.0.0.1:6379 --client 'python3 client.py' --workload log";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct TryArgs {
    /// The system of which one node is started: a built-in one, or a file that describes one
    #[arg(value_name = "SYSTEM|FILE.toml", required_unless_present = "address")]
    system: Option<String>,

    /// Use the server that runs at this address instead; it is written to, and must hold no data of an earlier trial
    #[arg(long, value_name = "IP:PORT", conflicts_with_all = ["system", "assignments"], requires = "client")]
    address: Option<SocketAddr>,

    /// The client program; docs/clients.md describes its protocol [default: the system's own]
    #[arg(long, value_name = "COMMAND")]
    client: Option<String>,

    /// The operations that it is given (see `grudge list workloads`) [default: the system's own, mostly register]
    #[arg(long, value_name = "W")]
    workload: Option<String>,

    #[command(flatten)]
    parameters: Assignments,
    /// Seed of the operations
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,

    /// Write the history and the logs below this directory
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
}

impl TryArgs {
    fn installed_system(&self, word: &str) -> Result<System, Failure> {
        let mut system = spec::open_system(word, Path::new(""))?.system()?;
        system.check_compiled()?;
        system.set_parameters(&self.parameters.values())?;

        // The programs of a release are found once it is installed.
        system.installation().install()?;
        Ok(system)
    }

    fn trial(&self) -> Result<ClientTrial, Failure> {
        let system = self.system.as_deref().map(|word| self.installed_system(word)).transpose()?;

        let given = self.client.as_ref().map(|client| ["sh", "-c", client].map(str::to_owned).to_vec());
        let own =
            system.as_ref().map(|system| system.values().outside_command(&system.client)).filter(|own| !own.is_empty());
        let command = given.or(own).ok_or_else(|| {
            Failure::BadArguments("the system has no client program to try: name one with --client".to_owned())
        })?;

        let usual = system.as_ref().and_then(|system| system.workload.clone());
        let workload = self.workload.clone().or(usual).unwrap_or_else(SystemRef::common_workload);
        let node = system.map(|system| TrialNode::Started(Box::new(system))).or(self.address.map(TrialNode::Running));
        Ok(ClientTrial { command, workload, node: node.expect("the parser requires one of both"), seed: self.seed })
    }
}

pub(super) fn run(args: &TryArgs) -> Result<Exit, Failure> {
    let TrialResult { history, judgements, folder } = args.trial()?.run(&args.store)?;

    let shown = &history.events[..history.events.len().min(MAX_EVENTS)];
    let mut text = terminal::events(shown);
    let _ = writeln!(
        text,
        "  These are {} of {} events. All of them, and what the clients wrote to standard error, are in {}\n",
        shown.len(),
        history.events.len(),
        folder.path().display()
    );

    text.push_str(&terminal::judgements(&judgements));
    if judgements.iter().any(|record| record.doubt.is_some_and(Doubt::is_about_speed)) {
        text.push_str("Those are options of `grudge test`.\n");
    }
    terminal::print(&text);

    let exit = Exit::from(&overall(&judgements));
    if let Some(system) = args.system.as_ref().filter(|_| exit == Exit::Valid) {
        let options = [("client", &args.client), ("workload", &args.workload)];
        let options = options.iter().filter_map(|(name, value)| Some(format!(" --{name} {}", quoted(value.as_ref()?))));
        let options = String::from_iter(options.chain(timeout_option(&history)));
        super::next_step::suggest("test it under faults", &format!("test {}{options}", quoted(system)));
    }
    Ok(exit)
}

/// Returns the option that a test needs if calls have taken longer than it usually waits.
fn timeout_option(history: &History) -> Option<String> {
    let calls = history.operations().ok()?;
    let successes = calls.iter().filter(|call| call.outcome() == Outcome::Ok);
    let slowest =
        successes.filter_map(|call| Some(Duration::from_nanos(call.completion?.time - call.invoke.time))).max()?;

    let is_too_slow = slowest >= spec::to_std(spec::USUAL_TIMEOUT);
    is_too_slow.then(|| format!(" --timeout {}s", (2 * slowest).as_secs() + 1))
}
