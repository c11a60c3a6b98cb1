//! Actions: what an operator does to a node of a system, as the system file declares it.

use grudge_clients::http::RequestLine;
use serde::{Deserialize, Serialize};

use super::own_fault::FaultCall;
use super::{Mistake, System};

/// The action that the fault `member` performs, if a system declares it.
pub const MEMBER_ACTION: &str = "member";

/// The action that makes the state large. It is performed only if it is named, since it writes beside the workload.
pub const FILL_ACTION: &str = "fill";

/// The placeholder for the address of another node. Each attempt of a call gets the next one.
pub const OTHER_IP: &str = "{other-ip}";

/// An action on a node. Each of its calls is repeated until it succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SystemAction {
    /// The call that performs the action. Required.
    pub run: NodeCall,
    /// A call that succeeds once `run` has taken effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<NodeCall>,
    /// The call that ends the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<NodeCall>,
    /// A call that succeeds once `undo` has taken effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_undone: Option<NodeCall>,
    /// `true` if `--faults action` should choose the leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_leader: bool,
    /// `true` if the action may end the node, which is then restarted when the fault ends.
    ///
    /// That happens if the action arms a failpoint of the system's own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_exit: bool,
    /// `true` if the node is killed and loses its disk after `check`, and starts afresh after `undo`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_node: bool,
    /// Further arguments of a node that starts afresh.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joining: Vec<String>,
}

/// A command that runs on a node, or a request to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(
    untagged,
    expecting = "expected a command such as [\"ctl\", \"compact\"], or a table with `request`, and optionally `body`, \
                 `port` and `expect`"
)]
pub enum NodeCall {
    /// A command line. It succeeds with the exit code 0.
    Command(Vec<String>),
    /// An HTTP request. It succeeds with a status of 200 to 299.
    Request(NodeRequest),
    /// A function of a fault that the program has added.
    Function(FaultCall),
}

/// An HTTP request to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NodeRequest {
    /// The method and the path: `POST /compact`.
    pub request: String,
    /// The body.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// The port; that for clients if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// A text without which the response is no success.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub expect: String,
}

impl SystemAction {
    pub(super) fn calls(&self) -> impl Iterator<Item = &NodeCall> + Clone {
        [&self.run].into_iter().chain(&self.check).chain(&self.undo).chain(&self.check_undone)
    }

    pub(super) fn calls_mut(&mut self) -> impl Iterator<Item = &mut NodeCall> {
        [&mut self.run].into_iter().chain(&mut self.check).chain(&mut self.undo).chain(&mut self.check_undone)
    }
}

impl NodeCall {
    /// Returns its texts with placeholders.
    pub(super) fn texts(&self) -> Vec<&String> {
        match self {
            NodeCall::Command(line) => line.iter().collect(),
            NodeCall::Request(NodeRequest { request, body, expect, .. }) => vec![request, body, expect],
            NodeCall::Function(_) => Vec::new(),
        }
    }

    fn check(&self) -> Result<(), String> {
        match self {
            NodeCall::Command(line) if line.is_empty() => Err("a command must not be empty".to_owned()),
            NodeCall::Command(_) | NodeCall::Function(_) => Ok(()),
            NodeCall::Request(call) => {
                call.request.parse::<RequestLine>()?;
                Ok(())
            }
        }
    }
}

impl System {
    /// Checks its actions and its other calls.
    pub(super) fn check_actions(&self) -> Result<(), Mistake> {
        if let Some(call) = &self.running_version {
            call.check().map_err(|why| Mistake::new(&["running-version"], format!("`running-version`: {why}")))?;
        }

        if let Some(backup) = &self.backup {
            let checked = backup.calls().try_for_each(NodeCall::check);
            checked.map_err(|why| Mistake::new(&["backup"], format!("`backup`: {why}")))?;
        }

        for (name, action) in &self.actions {
            let why = match action.calls().try_for_each(NodeCall::check) {
                Err(why) => why,
                Ok(()) if !super::is_word(name) => "its name must consist of letters, digits, `-` and `_`".to_owned(),
                Ok(()) if !action.joining.is_empty() && !action.replaces_node => {
                    "`joining` needs `replaces-node = true`".to_owned()
                }
                Ok(()) => continue,
            };
            return Err(Mistake::new(&["actions"], format!("action `{name}`: {why}")).in_entry(name));
        }
        Ok(())
    }
}
