//! Connections with the master and with the node, and what is asked of them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use redis::{Cmd, FromRedisValue};
use tokio::time::{sleep, timeout_at};

use super::link::RedisConnection;
use super::outcome::{self, READ_ONLY, RequestError};
use super::role::{self, Listener};
use super::sentinel;
use crate::session::{self, Connection};
use crate::tasks::{Spawner, Tasks};
use crate::{Effect, Role, Target};

/// The interval at which a client asks its sentinel for the master.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A session with the master.
pub(crate) type Session = session::Session<SentinelSession>;

/// Connections with the master, and with the node that was asked for it.
pub(crate) struct SentinelSession {
    /// The connection with the master.
    link: RedisConnection,
    master: SocketAddr,
    /// The connection with the node's own server, once it is needed and if that is not the master.
    own: Option<RedisConnection>,
    /// Set when the sentinel has found another master.
    moved: Arc<AtomicBool>,
    tasks: Tasks,
}

#[async_trait]
impl Connection for SentinelSession {
    type Error = RequestError;

    /// Connects to the master that the node knows; to the node itself if it is a server alone.
    async fn open(target: &Target) -> Result<SentinelSession, String> {
        let tasks = Tasks::default();
        let spawner = tasks.spawner();
        let moved = Arc::new(AtomicBool::new(false));

        let first = RedisConnection::open(target.address, target, &spawner).await?;
        let name = match role::listener(&first).await? {
            Listener::Server(_) => {
                return Ok(SentinelSession { link: first, master: target.address, own: None, moved, tasks });
            }
            Listener::Sentinel(name) => name,
        };

        let master = sentinel::master_view(&first, &name).await?.address;
        let link = RedisConnection::open(master, target, &spawner).await?;

        // The sentinel's view may be out of date, so the server has to confirm that it is the master.
        if role::listener(&link).await? != Listener::Server(Role::Leader) {
            return Err("not-master".to_owned());
        }

        spawner.spawn(poll_sentinel(first, name, master, Arc::clone(&moved)));
        Ok(SentinelSession { link, master, own: None, moved, tasks })
    }

    fn is_healthy(&self) -> bool {
        !self.link.is_closed() && !self.moved.load(Ordering::SeqCst)
    }

    fn server(&self) -> Option<SocketAddr> {
        Some(self.master)
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

impl SentinelSession {
    /// Returns a connection with the node's own server, which has the same port as the master.
    async fn own(&mut self, node: &Target) -> Result<RedisConnection, String> {
        let address = SocketAddr::new(node.address.ip(), self.master.port());
        if address == self.master {
            return Ok(self.link.clone());
        }
        if let Some(own) = self.own.as_ref().filter(|own| !own.is_closed()) {
            return Ok(own.clone());
        }

        let own = RedisConnection::open(address, node, &self.tasks.spawner()).await?;
        Ok(self.own.insert(own).clone())
    }
}

/// Sets `moved` when the sentinel names another master. A sentinel that does not answer changes nothing.
async fn poll_sentinel(sentinel: RedisConnection, name: String, master: SocketAddr, moved: Arc<AtomicBool>) {
    while !sentinel.is_closed() {
        sleep(POLL_INTERVAL).await;
        if sentinel::master_view(&sentinel, &name).await.is_ok_and(|view| view.address != master) {
            moved.store(true, Ordering::SeqCst);
            return;
        }
    }
}

impl Session {
    /// Returns the connection with the master, and a spawner of tasks that end with it.
    pub(super) fn link(&mut self) -> Result<(RedisConnection, Spawner), RequestError> {
        let connections = self.connection().ok_or(RequestError::NotSent)?;
        Ok((connections.link.clone(), connections.tasks.spawner()))
    }

    /// Makes one request of the master and waits for its answer.
    pub(super) async fn step<T: FromRedisValue>(&mut self, effect: Effect, request: &Cmd) -> Result<T, RequestError> {
        let (link, _) = self.link()?;
        self.ask(&link, effect, request).await
    }

    /// Makes one request that changes nothing: of the node's own server if it `is_local`, or else of the master.
    pub(super) async fn read<T: FromRedisValue>(&mut self, is_local: bool, request: &Cmd) -> Result<T, RequestError> {
        if !is_local {
            return self.step(Effect::None, request).await;
        }

        let deadline = self.deadline();
        let node = self.target().clone();
        self.turn_to(node.address);

        let connections = self.connection().ok_or(RequestError::NotSent)?;
        let link = match timeout_at(deadline, connections.own(&node)).await {
            Ok(Ok(link)) => link,
            Ok(Err(token)) => return Err(RequestError::Rejected(token)),
            Err(_) => return Err(RequestError::Timeout(Effect::None)),
        };
        self.ask(&link, Effect::None, request).await
    }

    async fn ask<T: FromRedisValue>(
        &mut self,
        link: &RedisConnection,
        effect: Effect,
        request: &Cmd,
    ) -> Result<T, RequestError> {
        let answer = async { link.ask(request).await.map_err(|error| outcome::meaning(effect, &error)) };
        let answered = self.answer(effect, answer).await;

        // The master has become a replica. The next client asks the sentinel for the new one.
        if answered.as_ref().is_err_and(|error| *error == RequestError::Rejected(READ_ONLY.to_owned())) {
            self.end();
        }
        answered
    }
}
