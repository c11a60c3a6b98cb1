//! Changes of the members by `reconfig`.
//!
//! A member comes back as an observer, which needs no quorum with it, and gets its vote when it runs. Each change is
//! made on the condition of the version that was just read, so a request that is delayed has no effect.
//!
//! Apache ZooKeeper promotes no observer that the new quorum needs. As its guide to reconfiguration advises, such a one is
//! removed once more, which makes it a follower without a vote, and is then added as a voter.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;

use super::api::{ZnodeApi, ZooKeeperApi};
use super::configuration::{self, Configuration, Server};
use super::outcome::ZooKeeperError;
use super::sockets::{self, AttendedSocket};
use super::transport::ConnectError;
use crate::operation::BAD_REPLY;
use crate::{Member, Membership, Target};

const NO_QUORUM: &str = "new-config-no-quorum";

#[derive(Default)]
pub(super) struct ZooKeeperMembership {
    /// The servers that were removed and have not got their roles back. They return with their numbers, which are in
    /// their own files.
    removed: Mutex<BTreeMap<u64, Server>>,
    /// Set once the server that was removed last runs again, so that it can be added with its vote.
    is_running: AtomicBool,
}

impl ZooKeeperMembership {
    fn removed(&self) -> MutexGuard<'_, BTreeMap<u64, Server>> {
        self.removed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Membership for ZooKeeperMembership {
    async fn members(&self, asked: &Target) -> Result<Vec<Member>, String> {
        let configuration = administer(asked, |_| None).await?;
        let removed = self.removed();

        let member = |(id, server): (&u64, &Server)| {
            let peer = server.peer_address().parse().map_err(|_| "member-without-ip-address")?;
            let lacks_vote = removed.get(id).is_some_and(|before| before.is_voter && !server.is_voter);
            Ok(Member { id: *id, peer, joined: !lacks_vote })
        };
        configuration.servers.iter().map(member).collect()
    }

    async fn remove(&self, asked: &Target, id: u64) -> Result<(), String> {
        self.is_running.store(false, Ordering::Relaxed);
        let remove = |mut configuration: Configuration| {
            let server = configuration.servers.remove(&id)?;
            *self.removed() = BTreeMap::from([(id, server)]);

            // The last voter hands its vote on.
            let has_voter = configuration.servers.values().any(|server| server.is_voter);
            configuration.servers.values_mut().for_each(|server| server.is_voter |= !has_voter);
            Some(configuration)
        };
        administer(asked, remove).await.map(drop)
    }

    async fn add(&self, asked: &Target, peer: SocketAddr) -> Result<(), String> {
        let is_wanted = |(_, server): &(u64, Server)| server.peer_address().parse() == Ok(peer);
        let (id, mut server) = self.removed().clone().into_iter().find(is_wanted).ok_or("never-a-member")?;
        server.is_voter &= self.is_running.load(Ordering::Relaxed);

        let add = |mut configuration: Configuration| {
            configuration.servers.insert(id, server).is_none().then_some(configuration)
        };
        administer(asked, add).await.map(drop)
    }

    async fn promote(&self, asked: &Target, id: u64) -> Result<(), String> {
        let promote = |mut configuration: Configuration| {
            configuration.servers.get_mut(&id)?.is_voter = true;
            Some(configuration)
        };
        self.is_running.store(true, Ordering::Relaxed);

        let remove = |mut configuration: Configuration| configuration.servers.remove(&id).map(|_| configuration);
        match administer(asked, promote).await {
            Err(error) if error == NO_QUORUM => administer(asked, remove).await.map(drop),
            result => result.map(drop),
        }
    }
}

/// Reads the configuration, and replaces it if `change` returns another. Returns the one that was read.
///
/// It opens a session for that. This is a write, so the server is up to date afterwards.
async fn administer(
    asked: &Target,
    change: impl FnOnce(Configuration) -> Option<Configuration>,
) -> Result<Configuration, String> {
    let mut session = match sockets::open::<AttendedSocket>(asked).await {
        Ok(session) => session,
        Err(ConnectError::Late) => return Err("timeout".to_owned()),
        Err(error) => return Err(error.token().to_owned()),
    };

    let (data, _) = session.data(configuration::PATH).await.map_err(token)?;
    let configuration = Configuration::parse(&data).ok_or("no-configuration")?;

    if let Some(changed) = change(configuration.clone()) {
        session.reconfigure(&changed.members(), configuration.version).await.map_err(token)?;
    }
    Ok(configuration)
}

fn token(error: ZooKeeperError) -> &'static str {
    match error {
        ZooKeeperError::Code(_, code) => code.token(),
        ZooKeeperError::NotSent | ZooKeeperError::ConnectionLost(_) => "connection-lost",
        ZooKeeperError::BadReply(_) => BAD_REPLY,
        ZooKeeperError::Timeout(_) => "timeout",
    }
}
