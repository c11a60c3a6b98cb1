//! Faults that a program brings. Each is an action of every system, so it is scheduled, searched and shrunk like those.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;

use futures::future::BoxFuture;
use grudge_clients::own::Error;
use serde::{Deserialize, Serialize};

use super::{NodeCall, System, SystemAction};

/// A fault of one node, which `--faults` and scripts name like the built-in ones.
///
/// Both functions are repeated until they succeed. What they return is the fault's receipt in the history, so each
/// should measure its effect, and fail if there is none: a fault without a receipt makes the run `unknown`.
pub trait Fault: 'static {
    /// Its name.
    const NAME: &'static str;

    /// Set if random faults hit the leader, and not any node.
    const ON_LEADER: bool = false;

    /// Set if the node may exit because of it. It is then started again at the end of the fault.
    const MAY_EXIT: bool = false;

    /// Injects it, and describes the effect that it has seen.
    fn start(node: &FaultTarget) -> impl Future<Output = Result<String, Error>> + Send;

    /// Ends it, and describes that. By default there is nothing to undo.
    fn stop(node: &FaultTarget) -> impl Future<Output = Result<String, Error>> + Send {
        async move { Ok(format!("nothing to undo on {}", node.name)) }
    }
}

pub(crate) type RunCommand = dyn Fn(Vec<String>) -> BoxFuture<'static, Result<String, String>> + Send + Sync;

/// The node that a [`Fault`] hits.
pub struct FaultTarget {
    /// Its name, such as `n1`.
    pub name: String,
    /// Its address for clients.
    pub address: SocketAddr,
    /// Its data folder, for the commands that [`run`](FaultTarget::run) on it.
    pub data: PathBuf,
    pub run: Box<RunCommand>,
}

impl FaultTarget {
    /// Runs a command among the node's processes, with its files and its network, and returns the output.
    ///
    /// # Errors
    /// The command cannot be started, or its exit code is not 0.
    pub async fn run(&self, command: &[&str]) -> Result<String, Error> {
        if command.is_empty() {
            return Err("a command must not be empty".into());
        }
        Ok((self.run)(command.iter().map(ToString::to_string).collect()).await?)
    }
}

type Function = for<'a> fn(&'a FaultTarget) -> BoxFuture<'a, Result<String, Error>>;

/// A [`Fault`] without its type.
pub struct OwnFault {
    pub name: &'static str,
    on_leader: bool,
    may_exit: bool,
    start: Function,
    stop: Function,
}

/// A call of one of the two functions of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FaultCall {
    fault: String,
    stops: bool,
}

static FAULTS: OnceLock<Vec<OwnFault>> = OnceLock::new();

pub fn all() -> &'static [OwnFault] {
    FAULTS.get().map_or(&[], Vec::as_slice)
}

/// Adds the faults of a program, unless a name is taken or invalid.
pub fn extend(faults: Vec<OwnFault>, is_taken: fn(&str) -> bool) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for OwnFault { name, .. } in &faults {
        if !super::is_word(name) {
            return Err(format!("the name of fault `{name}` must consist of letters, digits, `-` and `_`"));
        }
        if is_taken(name) || !names.insert(name) {
            return Err(format!("there is a fault `{name}` already"));
        }
    }
    FAULTS.set(faults).map_err(|_| "faults were added before".to_owned())
}

impl OwnFault {
    pub fn of<F: Fault>() -> OwnFault {
        OwnFault {
            name: F::NAME,
            on_leader: F::ON_LEADER,
            may_exit: F::MAY_EXIT,
            start: |node| Box::pin(F::start(node)),
            stop: |node| Box::pin(F::stop(node)),
        }
    }

    fn action(&self) -> SystemAction {
        let call = |stops| NodeCall::Function(FaultCall { fault: self.name.to_owned(), stops });
        SystemAction {
            run: call(false),
            check: None,
            undo: Some(call(true)),
            check_undone: None,
            on_leader: self.on_leader,
            may_exit: self.may_exit,
            replaces_node: false,
            joining: Vec::new(),
        }
    }
}

impl FaultCall {
    pub async fn make(&self, node: &FaultTarget) -> Result<String, String> {
        let fault = all().iter().find(|fault| fault.name == self.fault);
        let fault = fault.ok_or_else(|| format!("this program has no fault `{}`", self.fault))?;

        let function = if self.stops { fault.stop } else { fault.start };
        function(node).await.map_err(|error| error.to_string())
    }
}

impl System {
    /// Makes the faults of the program its actions. One that its file declares takes precedence.
    pub fn add_own_faults(&mut self) {
        for fault in all() {
            self.actions.entry(fault.name.to_owned()).or_insert_with(|| fault.action());
        }
    }
}
