//! Clients that keep leases alive, and check that none ends early.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::{ClientId, NodeId, Time};
use grudge_nodes_core::runtime::sim::{Violation, World};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::cluster::{Workload, get, value};
use crate::kv::KvReplica;
use crate::kv::api::{KvPutRequest, KvRequest, KvResponse};

/// The shortest time to live of a lease.
const TTL: Duration = Duration::from_secs(2);
/// The time between a keep-alive and the next one.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(300);
/// The time without a reply after which a client sends another request, maybe to another node.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(500);

/// Clients with one lease and one key each. They renew the lease and read the key.
#[derive(Debug)]
pub(super) struct LeaseClients {
    rng: ChaCha8Rng,
    nodes: u64,
    clients: Vec<LeaseClient>,
    calls: BTreeMap<ClientId, Call>,
    kept_alive: usize,
    reads: usize,
    violation: Option<String>,
}

#[derive(Debug, Default)]
struct LeaseClient {
    stage: Stage,
    lease: i64,
    /// The time until which the key must exist.
    safe_until: Time,
    rests_until: Time,
    busy: Option<ClientId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Without,
    Granted,
    Holds,
}

#[derive(Debug)]
struct Call {
    client: usize,
    lease: i64,
    began: Time,
    kind: CallKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CallKind {
    Grant,
    Put,
    KeepAlive,
    Read,
}

impl LeaseClients {
    pub(super) fn new(seed: u64, nodes: u64, clients: usize) -> Self {
        LeaseClients {
            rng: ChaCha8Rng::seed_from_u64(seed ^ 0x001e_a5e5),
            nodes,
            clients: (0..clients).map(|_| LeaseClient::default()).collect(),
            calls: BTreeMap::new(),
            kept_alive: 0,
            reads: 0,
            violation: None,
        }
    }

    fn call(&mut self, world: &mut World<KvReplica>, at: usize) {
        let client = &mut self.clients[at];
        let key = key(at);
        let (kind, request) = match client.stage {
            Stage::Without => (CallKind::Grant, KvRequest::LeaseGrant { id: 0, ttl: 0 }),
            Stage::Granted => {
                (CallKind::Put, KvRequest::Put(KvPutRequest { lease: client.lease, ..KvPutRequest::new(key, "mine") }))
            }
            Stage::Holds if self.rng.random_bool(0.5) => (CallKind::Read, get(&key)),
            Stage::Holds => (CallKind::KeepAlive, KvRequest::LeaseKeepAlive { id: client.lease }),
        };

        let lease = client.lease;
        let began = world.now();
        let client = world.request(NodeId(self.rng.random_range(1..=self.nodes)), request);
        self.clients[at].busy = Some(client);
        self.calls.insert(client, Call { client: at, lease, began, kind });
    }

    fn take_replies(&mut self, world: &mut World<KvReplica>) {
        for replied in world.take_replies() {
            let Some(call) = self.calls.remove(&replied.client) else { continue };
            let client = &mut self.clients[call.client];
            if client.busy != Some(replied.client) {
                continue;
            }

            client.busy = None;
            let Ok(answer) = replied.reply else { continue };

            match (call.kind, &answer.response) {
                (CallKind::Grant, KvResponse::LeaseGrant { id, .. }) => {
                    client.stage = Stage::Granted;
                    client.lease = *id;
                    client.safe_until = Time::ZERO;
                }

                (CallKind::Put, _) => client.stage = Stage::Holds,

                (CallKind::KeepAlive, KvResponse::LeaseKeepAlive { ttl: 0, .. }) => {
                    if replied.at < client.safe_until {
                        self.violation.get_or_insert(format!("lease {} has ended before its time", call.lease));
                    }
                    *client = LeaseClient::default();
                }

                (CallKind::KeepAlive, _) => {
                    // The renewal came after the request was sent, so the lease lasts at least this long.
                    client.safe_until = client.safe_until.max(call.began + TTL);
                    client.rests_until = replied.at + KEEP_ALIVE_INTERVAL;
                    self.kept_alive += 1;
                }

                (CallKind::Read, _) if value(&answer).is_some() => self.reads += 1,

                (CallKind::Read, _) => {
                    if replied.at < client.safe_until {
                        self.violation
                            .get_or_insert(format!("the key of lease {} is gone before its time", call.lease));
                    }
                    *client = LeaseClient::default();
                }

                (CallKind::Grant, other) => panic!("a grant was answered by {other:?}"),
            }
        }
    }
}

impl Workload for LeaseClients {
    fn run_until(&mut self, world: &mut World<KvReplica>, end: Time) -> Result<(), Violation> {
        while world.now() < end {
            for at in 0..self.clients.len() {
                let client = &mut self.clients[at];
                if let Some(id) = client.busy
                    && self.calls.get(&id).is_none_or(|call| call.began + CLIENT_TIMEOUT < world.now())
                {
                    client.busy = None;
                }

                if client.busy.is_none() && client.rests_until <= world.now() && self.rng.random_bool(0.2) {
                    self.call(world, at);
                }
            }

            world.run_for(Duration::from_millis(5))?;
            self.take_replies(world);
        }

        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    fn done(&self) -> usize {
        self.kept_alive.min(self.reads)
    }
}

fn key(client: usize) -> String {
    format!("kept/{client}")
}
