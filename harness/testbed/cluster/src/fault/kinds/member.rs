//! Membership: a node is removed from its cluster by the others, loses its disk, and later joins as a new member.
//!
//! An operator replaces a machine in the same way. Only one node at a time: the other members decide both changes, and
//! a new member gets the list of all members at its start. The system file says how, by its action `member`. Systems
//! with the protocol of etcd or ZooKeeper need none, since those have calls for members.

use std::net::SocketAddr;

use async_trait::async_trait;
use grudge_clients::{Member, ROLE_TIMEOUT, Target};
use grudge_system::{MEMBER_ACTION, System};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState, MembershipControl, roles};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::calls::Job;
use crate::fault::definition::{Definition, Harm, Injection, OtherFaults, Site};
use crate::fault::kinds::action;
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, Receipt, Targets};

/// One node leaves the cluster and comes back with an empty disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberFault(pub Targets);

impl Definition for MemberFault {
    const ABOUT: &'static About = &About {
        must_be_named: true,
        simulated: Some("removed"),
        ..About::new(
            "member",
            "Remove a node from the cluster, and let it join again with an empty disk, if the system can",
            (120, 120, 40),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> MemberFault {
        MemberFault(targets)
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        vec![(1, Targets::Leader), (1, Targets::One)]
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.0.is_single() {
            true => Ok(()),
            false => Err("only one member can be removed at a time: use `one`, `leader` or one node's name"),
        }
    }

    fn conflict(&self, _: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        let removed = "another member is already removed, and only one can be at a time";
        active.any(MemberFault::ABOUT).then(|| removed.to_owned())
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        match system.membership.is_some() || system.actions.contains_key(MEMBER_ACTION) {
            true => Ok(()),
            false => Err("it has no `membership` and no `[actions.member]`, which say how members join".to_owned()),
        }
    }

    fn harm(&self, _: &System) -> Harm {
        Harm::WhileActive
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let node = hit.nodes()[0];
        if site.state.processes[node].launcher.start.actions.contains_key(MEMBER_ACTION) {
            return action::perform(MEMBER_ACTION, &[node], site);
        }
        let Some(control) = site.state.members.clone() else {
            return Injection::refused("this system has no dynamic membership");
        };

        // A member that learns of its removal may end by itself, and that is no crash.
        site.state.excuse_exits(&[node]);
        site.state.reserve(node);

        let process = &site.state.processes[node];
        let peer = SocketAddr::new(process.node.address, control.peer_port);
        let member = RemovedMember { job: site.job("member", node), name: process.node.name.clone(), peer, control };
        Injection::deferred(member.clone(), member.remove())
    }
}

/// A member that leaves and joins by the calls of its protocol.
#[derive(Clone)]
struct RemovedMember {
    job: Job,
    name: String,
    /// The address at which the others reach it.
    peer: SocketAddr,
    control: MembershipControl,
}

#[async_trait]
impl ActiveFault for RemovedMember {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        state.end_excuses(&[self.job.node]);
        Ok(Recovery::pending(self.add()))
    }
}

/// The place of a node in its cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// It is no member.
    Absent,
    /// It is a member, with or without a vote.
    Listed,
    /// It has caught up, and has the vote that it had before its removal.
    Joined,
}

impl RemovedMember {
    /// Has the others remove the node; ends its process and empties its disk.
    async fn remove(self) -> Result<Receipt, FaultError> {
        let members = self.job.retry("its removal", |attempt| self.change(attempt, Standing::Absent)).await;

        // The node comes back as a new member, so it must not find its old identity or log.
        self.job.wipe().await?;
        Ok(Receipt::new(vec![self.name], Evidence::Members(members?)))
    }

    /// Has the others add the node, starts it, and waits until it is a member.
    async fn add(self) -> Result<Receipt, FaultError> {
        let lasted = self.check_absent().await;
        self.job.retry("its return", |attempt| self.change(attempt, Standing::Listed)).await?;

        self.job.start_afresh(self.control.joining.clone()).await?;
        let members = self.job.retry("its return", |attempt| self.change(attempt, Standing::Joined)).await?;
        lasted?;
        Ok(Receipt::new(vec![self.name], Evidence::Members(members)))
    }

    /// Checks that the others still do not list the node as a member.
    async fn check_absent(&self) -> Result<(), FaultError> {
        let (asked, members) = self.job.retry("the request for the members", |attempt| self.members(attempt)).await?;
        match members.iter().any(|member| member.peer == self.peer) {
            true => Err(FaultError::not_lasted(&self.job.fault, format!("{} lists it as a member again", asked.node))),
            false => Ok(()),
        }
    }

    /// Returns the members if another one lists the node as wanted, and asks for that change otherwise. A repeated
    /// request changes nothing: a removed node cannot be removed again, nor a member added.
    async fn change(&self, attempt: usize, wanted: Standing) -> Result<Vec<String>, String> {
        let (asked, members) = self.members(attempt).await?;
        let own = members.iter().find(|member| member.peer == self.peer);

        // An answer may be lost or out of date, so only the next list of members counts as proof.
        let requested = match (wanted, own) {
            (Standing::Absent, Some(own)) => self.control.calls.remove(&asked, own.id).await,
            (Standing::Listed | Standing::Joined, None) => self.control.calls.add(&asked, self.peer).await,
            (Standing::Joined, Some(own)) if !own.joined => self.control.calls.promote(&asked, own.id).await,
            _ => return Ok(members.iter().map(|member| format!("{:x} at {}", member.id, member.peer)).collect()),
        };
        requested.map_err(|error| format!("{}: {error}", asked.node))?;
        Err(format!("{} confirmed the change, but it did not happen", asked.node))
    }

    /// Asks another running node for the members, the next one with each attempt.
    async fn members(&self, attempt: usize) -> Result<(Target, Vec<Member>), String> {
        let state = self.job.cluster.lock().await?;
        let others: Vec<usize> = state.running().into_iter().filter(|other| *other != self.job.node).collect();
        let other = others.iter().cycle().nth(attempt).ok_or("no other member is running")?;
        let asked = roles::asked(&state.processes[*other].node, ROLE_TIMEOUT);
        drop(state);

        let asked = Target { access: self.control.access.clone(), ..asked };
        let members = self.control.calls.members(&asked).await.map_err(|error| format!("{}: {error}", asked.node))?;
        Ok((asked, members))
    }
}
