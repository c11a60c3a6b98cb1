//! Which nodes of single-decree Paxos are acceptors, and which only learn (§2.3).
//!
//! A *learner* is told every decision, or [asks for it](super::survey), and logs it. It has no vote and counts in no
//! quorum, so adding learners adds copies without slowing a ballot, and any number of them may be dead. It proposes
//! for its clients as other nodes do.
//!
//! Peers with another setting `learners` are refused, and so is a data directory that was written with another one.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::ServiceConfig;

#[derive(Debug)]
pub(super) struct Roles {
    acceptors: Vec<NodeId>,
}

impl Roles {
    /// Makes learners of as many of the last nodes as the setting `learners` says.
    pub fn new(config: &ServiceConfig) -> Result<Roles, String> {
        let nodes = config.members.len();
        let setting = &config.settings["learners"];
        let Some(learners) = setting.parse::<usize>().ok().filter(|learners| *learners < nodes) else {
            return Err(format!("--set learners={setting}: expected a number below {nodes}, since one node must vote"));
        };

        Ok(Roles { acceptors: config.members.keys().copied().take(nodes - learners).collect() })
    }

    pub fn acceptors(&self) -> &[NodeId] {
        &self.acceptors
    }

    pub fn is_acceptor(&self, node: NodeId) -> bool {
        self.acceptors.contains(&node)
    }
}
