//! A peer-to-peer registry like Netflix's Eureka.
//!
//! # Promise
//!
//! Every node that is up accepts registrations and answers queries, whatever it can reach. Answers may be old, and a
//! registration may be lost. Peers agree in the end about the instances that keep renewing their leases.
//!
//! # How
//!
//! A node answers first, and then replicates to all peers, which do not pass it on. Of two registrations the one with
//! the later `lastDirtyTimestamp` wins. Renewals are replicated with that timestamp, so each shows which side is
//! behind, and repairs it. Nothing is written to disk: a node that starts copies the registry of its peers, in parts.
//!
//! Once a minute, instances whose leases have ended are evicted: at most 15 % of all, chosen at random. If no more than
//! 85 % of the expected renewals have arrived in that minute, the node suspects the network and evicts nothing. This is
//! *self-preservation*; `--set self-preservation=false` turns it off. Leases do not age while the node is paused.
//!
//! # Left out
//!
//! The response cache and regions. A lease ends after its duration, not after twice that, and renewals are expected
//! from exactly the instances that are registered.

mod api;
mod body;
mod compression;
mod document;
mod registration;
mod xml;

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, Time};
use grudge_nodes_core::service::{Handled, HttpRequest, Io, Service};
use grudge_nodes_protocols::parts::{self, MapPart};
use grudge_nodes_protocols::running_clock::RunningClock;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};

use self::document::Document;
use self::registration::Summary;

// The defaults of Eureka's `DefaultEurekaServerConfig`.
const EVICTION_INTERVAL: Duration = Duration::from_secs(60);
const RENEWALS_PER_MINUTE: usize = 2;
const THRESHOLD_PERCENT: usize = 85;
const DELTA_RETENTION: Duration = Duration::from_secs(180);
const REPLICATION_EXPIRY: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InstanceKey {
    /// The name of the application, in capitals.
    app: String,
    id: String,
}

/// The version of a registration. The greater of two wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Dirty {
    /// The client's `lastDirtyTimestamp`.
    last_dirty: u64,
    /// The time at which a node took the change, in milliseconds since 1970. It breaks ties, as does that node's id.
    updated: u64,
    node: NodeId,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Registration {
    dirty: Dirty,
    /// The status that an operator has set, which outlasts registrations.
    overridden: Option<String>,
    lease_seconds: u32,
    document: Document,
}

#[derive(Clone, Debug)]
struct InstanceLease {
    registration: Registration,
    summary: Summary,
    /// The last renewal in milliseconds since 1970, for clients.
    renewed: u64,
    /// The same by the running clock, for eviction.
    heard: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum EurekaMessage {
    Register(InstanceKey, Registration),
    Cancel(InstanceKey, Dirty),
    /// Acknowledges either.
    Done(InstanceKey, Dirty),
    Renew(InstanceKey, Dirty),
    /// The answer to a renewal of an instance that is unknown or older here.
    NotFound(InstanceKey),
    /// Asks for the part of the registry after this instance, or for the first.
    CopyRequest(Option<InstanceKey>),
    Copy(MapPart<InstanceKey, Registration>),
}

#[derive(Debug)]
pub(crate) enum EurekaTimer {
    Evict,
    Retry,
}

#[derive(Debug)]
struct RecentChange {
    at: Time,
    /// The lease, if the change has removed it.
    removed: Option<InstanceLease>,
}

/// A change that is sent to a peer until it is acknowledged or has expired.
#[derive(Debug)]
struct ReplicationTask {
    dirty: Dirty,
    since: Time,
    change: EurekaMessage,
}

#[derive(Debug)]
pub(crate) struct Eureka {
    self_preservation: bool,
    leases: BTreeMap<InstanceKey, InstanceLease>,
    /// The size of all their documents, and of those that were removed recently.
    bytes: usize,
    clock: RunningClock,
    /// The last change of each instance that has changed recently, for the delta.
    recent: BTreeMap<InstanceKey, RecentChange>,
    /// The last change of each instance that a peer has not acknowledged.
    unacknowledged: BTreeMap<(NodeId, InstanceKey), ReplicationTask>,
    /// Renewals since the last eviction.
    renewals: usize,
    /// The peers whose registries are still being copied, each with the last instance that has come from it.
    copying: BTreeMap<NodeId, Option<InstanceKey>>,
    /// Set once one of them has sent its last part.
    has_copy: bool,
}

impl Eureka {
    /// Stores a registration with a new lease, unless this node has the same or a newer one.
    fn store(&mut self, io: &Io<Self>, key: InstanceKey, registration: Registration) {
        // The later version wins, so all peers end with the same one in whatever order changes arrive.
        let newer = self.leases.get(&key).is_none_or(|lease| lease.registration.dirty < registration.dirty);
        if newer || io.has_bug(Bug::EurekaIgnoreDirty) {
            let change = self.recent.insert(key.clone(), RecentChange { at: io.now, removed: None });

            let summary = Summary::of(&registration.document.parse());
            self.bytes += summary.bytes;

            let lease = InstanceLease { registration, summary, renewed: io.wall_ms(), heard: self.clock.now() };
            let replaced = self.leases.insert(key, lease).or(change.and_then(|change| change.removed));
            self.bytes -= replaced.map_or(0, |replaced| replaced.summary.bytes);
        }
    }

    fn remove(&mut self, io: &Io<Self>, key: &InstanceKey) {
        if let Some(lease) = self.leases.remove(key) {
            self.recent.insert(key.clone(), RecentChange { at: io.now, removed: Some(lease) });
        }
    }

    /// Forgets the changes that are too old for the delta.
    fn forget_changes(&mut self, now: Time) {
        self.recent.retain(|_, change| {
            let is_recent = now < change.at + DELTA_RETENTION;
            if let Some(lease) = change.removed.as_ref().filter(|_| !is_recent) {
                self.bytes -= lease.summary.bytes;
            }
            is_recent
        });
    }

    /// Returns the version of a change that a client makes now.
    fn next_dirty(&self, io: &Io<Self>, key: &InstanceKey, last_dirty: u64) -> Dirty {
        // The change must be newer than the one that it replaces, even if this node's clock is behind.
        let before = self.leases.get(key).map_or(0, |lease| lease.registration.dirty.updated);
        Dirty { last_dirty, updated: io.wall_ms().max(before.saturating_add(1)), node: io.me }
    }

    /// Makes a client's change here and at all peers.
    fn replicate(&mut self, io: &mut Io<Self>, key: &InstanceKey, dirty: Dirty, change: EurekaMessage) {
        // The client's answer waits for no peer. A newer change of the instance replaces one that is still
        // unacknowledged.
        for peer in io.peers() {
            let task = ReplicationTask { dirty, since: io.now, change: change.clone() };
            self.unacknowledged.insert((peer, key.clone()), task);
        }

        io.broadcast(change);
    }

    /// Renews a lease, and repairs whichever side has the older registration.
    fn on_renew(&mut self, io: &mut Io<Self>, from: NodeId, key: InstanceKey, dirty: Dirty) {
        let Some(lease) = self.leases.get_mut(&key) else { return io.send(from, EurekaMessage::NotFound(key)) };

        lease.renewed = io.wall_ms();
        lease.heard = self.clock.now();
        self.renewals += 1;

        if lease.registration.dirty == dirty || io.has_bug(Bug::EurekaIgnoreDirty) {
            return;
        }

        // NotFound makes the sender replicate its newer registration. If this node has the newer one, it sends that.
        let repair = if lease.registration.dirty < dirty {
            EurekaMessage::NotFound(key)
        } else {
            EurekaMessage::Register(key, lease.registration.clone())
        };
        io.send(from, repair);
    }

    /// Stores a part of a peer's registry, and asks for the next.
    fn on_copy(&mut self, io: &mut Io<Self>, from: NodeId, part: MapPart<InstanceKey, Registration>) {
        // A part that comes twice must not double the requests for the rest.
        if self.copying.get(&from) != Some(&part.after) {
            return;
        }

        if let Some(last) = part.continues_after() {
            self.copying.insert(from, Some(last.clone()));
            io.send(from, EurekaMessage::CopyRequest(Some(last.clone())));
        } else {
            self.copying.remove(&from);
            self.has_copy = true;
        }

        for (key, registration) in part.entries {
            self.store(io, key, registration);
        }
    }

    /// Removes instances whose leases have ended. Each node does this for itself; evictions are not replicated.
    fn evict(&mut self, io: &mut Io<Self>) {
        self.forget_changes(io.now);

        // Self-preservation: if many renewals are missing at once, the network is more likely to have failed than the
        // instances.
        let size = self.leases.len();
        let renewals = std::mem::take(&mut self.renewals);
        let threshold = size * RENEWALS_PER_MINUTE * THRESHOLD_PERCENT / 100;
        if self.self_preservation && renewals <= threshold {
            return;
        }

        let has_ended = |lease: &InstanceLease| {
            self.clock.now() > lease.heard + Duration::from_secs(lease.registration.lease_seconds.into())
        };
        let mut expired: Vec<InstanceKey> =
            self.leases.iter().filter(|(_, lease)| has_ended(lease)).map(|(key, _)| key.clone()).collect();

        // One pass evicts only a share of the registry. It chooses at random, so that no application loses all its
        // instances first.
        let max_evictions = size - size * THRESHOLD_PERCENT / 100;
        expired.shuffle(&mut io.rng);
        for key in expired.iter().take(max_evictions) {
            self.remove(io, key);
        }
    }
}

impl Service for Eureka {
    type Message = EurekaMessage;
    type Record = ();
    type Timer = EurekaTimer;

    fn recover(io: &mut Io<Self>, _: Vec<()>) -> Result<Self, String> {
        io.after(EVICTION_INTERVAL, EurekaTimer::Evict);
        io.after(Duration::ZERO, EurekaTimer::Retry);

        Ok(Eureka {
            self_preservation: io.config.switch("self-preservation")?,
            leases: BTreeMap::new(),
            bytes: 0,
            clock: RunningClock::new(io.now, 2 * RETRY_INTERVAL),
            recent: BTreeMap::new(),
            unacknowledged: BTreeMap::new(),
            renewals: 0,
            copying: io.peers().into_iter().map(|peer| (peer, None)).collect(),
            has_copy: false,
        })
    }

    fn request(&mut self, io: &mut Io<Self>, _: RequestId, request: &HttpRequest) -> Handled {
        self.clock.advance(io.now);
        self.route(io, request).map(Some)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: EurekaMessage) {
        self.clock.advance(io.now);

        match message {
            // A replicated change is not replicated again: its origin sends it to every peer.
            EurekaMessage::Register(key, registration) => {
                io.send(from, EurekaMessage::Done(key.clone(), registration.dirty));
                self.store(io, key, registration);
            }

            EurekaMessage::Cancel(key, dirty) => {
                // A late cancellation must not remove an instance that has registered again.
                if self.leases.get(&key).is_some_and(|lease| lease.registration.dirty < dirty) {
                    self.remove(io, &key);
                }
                io.send(from, EurekaMessage::Done(key, dirty));
            }

            EurekaMessage::Done(key, dirty) => {
                // The acknowledgement of an older change leaves a newer one to be sent.
                let task = (from, key);
                if self.unacknowledged.get(&task).is_some_and(|sent| sent.dirty == dirty) {
                    self.unacknowledged.remove(&task);
                }
            }

            EurekaMessage::Renew(key, dirty) => self.on_renew(io, from, key, dirty),

            EurekaMessage::NotFound(key) => {
                if let Some(lease) = self.leases.get(&key) {
                    io.send(from, EurekaMessage::Register(key, lease.registration.clone()));
                }
            }

            EurekaMessage::CopyRequest(after) => {
                let rest = self.leases.range(parts::keys_after(after.as_ref()));
                let rest = rest.map(|(key, lease)| (key.clone(), lease.registration.clone()));
                io.send(from, EurekaMessage::Copy(MapPart::new(after, rest)));
            }

            EurekaMessage::Copy(part) => self.on_copy(io, from, part),
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: EurekaTimer) {
        self.clock.advance(io.now);

        match timer {
            EurekaTimer::Evict => {
                self.evict(io);
                io.after(EVICTION_INTERVAL, timer);
            }

            EurekaTimer::Retry => {
                // The registry is only in memory, so a node that starts copies it from its peers. With one copy it
                // stops waiting for those that are silent: much later, they could bring back what was cancelled since.
                self.copying.retain(|_, after| after.is_some() || !self.has_copy);
                for (peer, after) in &self.copying {
                    io.send(*peer, EurekaMessage::CopyRequest(after.clone()));
                }

                // A change is given up after a while. If its instance is alive, the next renewal repairs the peer.
                self.unacknowledged.retain(|_, task| io.now < task.since + REPLICATION_EXPIRY);
                for ((peer, _), task) in &self.unacknowledged {
                    io.send(*peer, task.change.clone());
                }

                io.after(RETRY_INTERVAL, timer);
            }
        }
    }
}
