//! Actions that a system file declares, such as a compaction, a handover of the lead, or the removal of a member.

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use grudge_linux::tasks::join_all;
use grudge_system::{FILL_ACTION, NodeCall, System, SystemAction};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::calls::{Called, Job, WhileDown};
use crate::fault::definition::{Definition, Harm, Injection, Site};
use crate::fault::recovery::{Recovery, accepting_in_time};
use crate::fault::targets::{Resolved, Selector};
use crate::fault::{ActionResult, Evidence, FaultError, Receipt, Targets};

/// An action is performed on these nodes, and undone at the end if it can be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ActionFault {
    /// Its name in the system file. It is empty in a fault that stands for all actions.
    pub name: String,
    /// The nodes; a random one if absent.
    #[serde(default = "one")]
    pub targets: Targets,
}

fn one() -> Targets {
    Targets::One
}

impl Definition for ActionFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        must_be_named: true,
        ..About::new("action", "Perform an action that the system file declares, such as a compaction", (60, 120, 150))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> ActionFault {
        ActionFault { name: String::new(), targets }
    }

    /// Reads a name, and after another colon targets: `compact:leader`.
    fn parse(text: &str, _: &mut ChaCha8Rng) -> Result<ActionFault, String> {
        let (name, targets) = text.split_once(':').unwrap_or((text, "one"));
        Ok(ActionFault { name: name.to_owned(), targets: Selector::parse(targets)? })
    }

    fn selection(&self) -> String {
        if self.targets == one() { self.name.clone() } else { format!("{}:{}", self.name, self.targets) }
    }

    fn redraw(&self, _: &mut ChaCha8Rng) -> ActionFault {
        self.clone()
    }

    fn check(&self) -> Result<(), &'static str> {
        if self.name.is_empty() { Err("an action needs a `name`") } else { Ok(()) }
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        let known: Vec<&str> = system.actions.keys().map(String::as_str).collect();
        match known.as_slice() {
            [] => Err("its file declares no `[actions.NAME]`".to_owned()),
            [FILL_ACTION] if self.name.is_empty() => Err(format!(
                "its file declares no `[actions.NAME]` but one that has to be named: `action:{FILL_ACTION}`"
            )),
            _ if self.name.is_empty() || known.contains(&self.name.as_str()) => Ok(()),
            _ => Err(format!("it has no action `{}`; its actions are {}", self.name, known.join(", "))),
        }
    }

    fn harm(&self, system: &System) -> Harm {
        let may_exit = system.actions.get(&self.name).is_some_and(excuses_exit);
        if may_exit { Harm::WhileActive } else { Harm::None }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {}", self.name)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        perform(&self.name, hit.nodes(), site)
    }
}

/// Returns true if a node may exit during an action. One that learns of its removal may do so, too.
fn excuses_exit(action: &SystemAction) -> bool {
    action.may_exit || action.replaces_node
}

/// Begins the action of that name on these nodes.
pub(super) fn perform(name: &str, nodes: &[usize], site: &mut Site<'_>) -> Injection {
    let mut parts = Vec::new();
    for node in nodes {
        let process = &site.state.processes[*node];
        let Some(action) = process.launcher.start.actions.get(name).cloned() else {
            return Injection::refused(format!("the system has no action `{name}`"));
        };
        parts.push(Part { job: site.job(name, *node), name: process.node.name.clone(), action });
    }

    for Part { job, action, .. } in &parts {
        if excuses_exit(action) {
            site.state.excuse_exits(&[job.node]);
        }
        if action.replaces_node {
            site.state.reserve(job.node);
        }
    }

    let performed = PerformedAction(parts.clone());
    Injection::deferred(performed, async move { receipt(join_all(parts.iter().map(Part::begin)).await) })
}

fn receipt(results: Vec<Result<ActionResult, FaultError>>) -> Result<Receipt, FaultError> {
    let results = results.into_iter().collect::<Result<Vec<ActionResult>, FaultError>>()?;
    Ok(Receipt::new(results.iter().map(|result| result.node.clone()).collect(), Evidence::Action(results)))
}

/// An action on one node.
#[derive(Clone)]
struct Part {
    job: Job,
    /// The node's name.
    name: String,
    action: SystemAction,
}

impl Part {
    fn result(&self) -> ActionResult {
        ActionResult { node: self.name.clone(), answers: BTreeMap::new(), exited: false }
    }

    /// Makes the call of that key, if the action has one, and notes its outcome.
    async fn call(
        &self,
        key: &str,
        call: Option<&NodeCall>,
        while_down: WhileDown,
        result: &mut ActionResult,
    ) -> Result<(), FaultError> {
        let Some(call) = call else { return Ok(()) };
        match self.job.call(key, call, while_down).await? {
            Called::Answered(answer) => {
                result.answers.insert(key.to_owned(), answer);
            }
            Called::Exited => result.exited = true,
        }
        Ok(())
    }

    async fn begin(&self) -> Result<ActionResult, FaultError> {
        let SystemAction { run, check, may_exit, replaces_node, .. } = &self.action;
        let while_down = match (replaces_node, may_exit) {
            (true, _) => WhileDown::Call,
            (false, true) => WhileDown::AcceptExit,
            (false, false) => WhileDown::Wait,
        };

        let mut result = self.result();
        let called = async {
            self.call("run", Some(run), while_down, &mut result).await?;
            self.call("check", check.as_ref(), while_down, &mut result).await
        };
        let called = called.await;

        // The end of the fault starts the node afresh in any case.
        if *replaces_node {
            self.job.wipe().await?;
        }
        called.map(|()| result)
    }

    async fn end(&self) -> Result<ActionResult, FaultError> {
        let mut result = self.result();
        if self.action.replaces_node {
            let undone = self.call("undo", self.action.undo.as_ref(), WhileDown::Call, &mut result).await;
            self.job.cluster.lock().await?.end_excuses(&[self.job.node]);
            self.job.start_afresh(self.action.joining.clone()).await?;
            undone?;
        } else if self.action.may_exit {
            self.undo_or_restart(&mut result).await?;
        } else {
            self.call("undo", self.action.undo.as_ref(), WhileDown::Wait, &mut result).await?;
        }

        self.call("check-undone", self.action.check_undone.as_ref(), WhileDown::Wait, &mut result).await?;
        Ok(result)
    }

    /// Undoes the action if the node still runs. If it has exited, the action has gone with its process.
    async fn undo_or_restart(&self, result: &mut ActionResult) -> Result<(), FaultError> {
        let undone = self.call("undo", self.action.undo.as_ref(), WhileDown::AcceptExit, result).await;

        let nodes = [self.job.node];
        let mut state = self.job.cluster.lock().await?;
        let dead = state.to_be_started(&nodes).await;
        state.end_excuses_after_shutdowns(&self.job.cluster, &nodes);
        let started = state.restart(&dead).await?;
        drop(state);

        if let Some(started) = started.first() {
            result.exited = true;
            accepting_in_time(started, &self.job.cluster).await?;
        }
        undone
    }
}

struct PerformedAction(Vec<Part>);

#[async_trait]
impl ActiveFault for PerformedAction {
    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        Ok(Recovery::pending(async move { receipt(join_all(self.0.iter().map(Part::end)).await) }))
    }

    /// Two actions that both fail must not wait for each other for ever.
    fn delays_restarts(&self) -> bool {
        false
    }
}
