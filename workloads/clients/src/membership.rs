//! Members of a cluster, and how an administrator changes them.

use std::net::SocketAddr;

use async_trait::async_trait;

use super::Target;

/// One member, as another knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The number that its cluster has given it.
    pub id: u64,
    /// Address for its peers.
    pub peer: SocketAddr,
    /// True once it has joined since it was added, and counts as a voter.
    pub joined: bool,
}

/// Changes of a cluster's members, each decided by the members themselves.
///
/// An error is a short token. If it leaves open whether the change was made, the caller finds out by asking for the
/// [members](Membership::members) again.
#[async_trait]
pub trait Membership: Send + Sync {
    /// Lists the members, as that node knows them.
    ///
    /// # Errors
    /// The node did not answer in time, or its answer is malformed.
    async fn members(&self, asked: &Target) -> Result<Vec<Member>, String>;

    /// Asks that node to remove a member.
    ///
    /// # Errors
    /// It was refused, or its outcome is unknown.
    async fn remove(&self, asked: &Target, id: u64) -> Result<(), String>;

    /// Asks that node to add a member, which the others will reach at `peer`.
    ///
    /// # Errors
    /// It was refused, or its outcome is unknown.
    async fn add(&self, asked: &Target, peer: SocketAddr) -> Result<(), String>;

    /// Asks that node to give an added member its vote, now that it runs. Some systems do that by themselves.
    ///
    /// # Errors
    /// It was refused, or its outcome is unknown.
    async fn promote(&self, _asked: &Target, _id: u64) -> Result<(), String> {
        Ok(())
    }
}
