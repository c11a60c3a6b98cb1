//! Distro, the protocol of ephemeral instances.
//!
//! A hash of its name gives each service to one of the members that seem alive. That *owner* makes all changes, and
//! sends them to the others afterwards. Each second it sends checksums, and a member that differs takes the owner's
//! version. During a partition each side has its own owner, and when it heals the changes of one may be lost;
//! heartbeats register their instances again.
//!
//! A member that has been away may be wrong about its own services. It sends no checksums until it has
//! [loaded](load) the instances of another.

mod expiry;
mod load;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::service::{HttpResponse, Io};
use grudge_nodes_protocols::parts::{self, MapPart};
use grudge_nodes_protocols::running_clock::RunningClock;
use grudge_nodes_protocols::swim::{Health, Swim};
use serde::{Deserialize, Serialize};

pub(super) use self::expiry::{BEAT_INTERVAL, check_times};
use self::load::{Absence, Loading};
use super::Nacos;
use super::state::{Instance, InstanceAddress, InstanceChange, InstanceKey, ServiceName, Services};

/// Time for which changes are collected before they are sent.
const SYNC_DELAY: Duration = Duration::from_millis(20);
const VERIFY_INTERVAL: Duration = Duration::from_secs(1);
/// After a longer pause, the others may have taken this member for dead. Gossip wakes it far more often.
const LONGEST_GAP: Duration = Duration::from_millis(800);
/// Maximum number of messages in answer to a `Fetch`. The next checksums bring up the services that are left.
const MAX_REPAIRS: usize = 4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum DistroMessage {
    /// Instances that clients have changed; none for one that is gone.
    Sync(Vec<(InstanceKey, Option<Instance>)>),
    /// The services that the sender owns.
    Checksums(MapPart<ServiceName, u32>),
    Fetch(Vec<Wanted>),
    Repair(Vec<(ServiceName, MapPart<InstanceAddress, Instance>)>),
    /// A member that has been away asks for the instances after this one, or for the first.
    LoadRequest(Option<InstanceKey>),
    Load {
        part: MapPart<InstanceKey, Instance>,
        /// Unset if the sender is loading, too.
        is_current: bool,
    },
}

/// The instances of a service after one address, or from the first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Wanted {
    service: ServiceName,
    after: Option<InstanceAddress>,
}

#[derive(Debug)]
pub(crate) enum DistroTimer {
    Sync,
    Verify,
}

#[derive(Debug)]
pub(super) struct Distro {
    pub swim: Swim,
    pub services: Services,
    /// The members that do not seem dead, in ascending order. This one is always among them.
    alive: Vec<NodeId>,
    clock: RunningClock,
    /// The last heartbeat of each instance of this node's services, by that clock. A new owner begins anew.
    beats: BTreeMap<InstanceKey, Duration>,
    unsent: BTreeSet<InstanceKey>,
    loading: Option<Loading>,
}

fn checksum(value: &impl Serialize) -> u32 {
    crc32fast::hash(&encode(value))
}

impl Distro {
    pub fn start(io: &mut Io<Nacos>) -> Distro {
        io.after(VERIFY_INTERVAL, DistroTimer::Verify);
        let mut distro = Distro {
            swim: Swim::start(io),
            services: Services::default(),
            alive: io.nodes.clone(),
            clock: RunningClock::new(io.now, LONGEST_GAP),
            beats: BTreeMap::new(),
            unsent: BTreeSet::new(),
            loading: None,
        };

        distro.load(io, Absence::Unreachable, io.peers());
        distro
    }

    /// Notices a pause of this node. It has to run before each input.
    pub fn advance_clock(&mut self, io: &mut Io<Nacos>) {
        if self.clock.advance(io.now) {
            let others = self.alive.iter().copied().filter(|member| *member != io.me).collect();
            self.load(io, Absence::Paused, others);
        }
    }

    /// Takes over what gossip has found. It has to run after each input.
    pub fn follow_gossip(&mut self, io: &mut Io<Nacos>) {
        let alive = || self.swim.view().filter(|(_, health)| *health < Health::Dead).map(|(member, _)| member);
        if alive().eq(self.alive.iter().copied()) {
            return;
        }

        let alive = alive().collect();
        let before = std::mem::replace(&mut self.alive, alive);
        self.drop_dead_sources();

        // Most clients could not reach a minority, so it has missed their instances, or has let them expire.
        if 2 * before.len() <= io.nodes.len() {
            let returned = self.alive.iter().copied().filter(|member| !before.contains(member)).collect();
            self.load(io, Absence::Unreachable, returned);
        }
    }

    /// Returns the member that makes the changes of a service. Members with different views name different ones.
    pub fn owner(&self, service: &ServiceName) -> NodeId {
        self.alive[checksum(service) as usize % self.alive.len()]
    }

    /// Changes an instance for a client, and schedules sending it to the other members.
    pub fn change(&mut self, io: &mut Io<Nacos>, key: InstanceKey, change: InstanceChange) -> HttpResponse {
        let response = self.services.change(&key.service, key.address.clone(), change);
        if response.status != 200 {
            return response;
        }

        // The client's answer waits for no other member. Changes within the delay share their messages.
        if self.unsent.is_empty() {
            io.after(SYNC_DELAY, DistroTimer::Sync);
        }

        self.note_change(&key);
        self.unsent.insert(key);
        response
    }

    /// Returns true if this node may tell that member what its services are.
    fn can_vouch_to(&self, member: NodeId) -> bool {
        // While a member seems dead, this node has not caught up with what happened on its side.
        self.loading.is_none() && self.alive.contains(&member)
    }

    /// Asks the owner for the services whose checksums differ. That repairs lost messages.
    fn on_checksums(&self, io: &mut Io<Nacos>, from: NodeId, theirs: &MapPart<ServiceName, u32>) {
        // They count only for the services that the sender owns in this node's view. One that it does not list has to
        // go.
        let names: BTreeSet<&ServiceName> = theirs.entries.keys().chain(theirs.covered(&self.services.0)).collect();
        let differs = |name: &&ServiceName| {
            self.owner(name) == from && theirs.entries.get(*name).copied() != self.services.0.get(*name).map(checksum)
        };

        let wanted = names.into_iter().filter(differs).map(|name| Wanted { service: name.clone(), after: None });
        for part in parts::split(wanted) {
            io.send(from, DistroMessage::Fetch(part));
        }
    }

    fn on_fetch(&self, io: &mut Io<Nacos>, from: NodeId, mut wanted: Vec<Wanted>) {
        wanted.retain(|wanted| self.can_vouch_to(from) && self.owner(&wanted.service) == io.me);

        let repairs = wanted.into_iter().map(|Wanted { service, after }| {
            let all = self.services.0.get(&service);
            let rest = all.map(|all| all.range(parts::keys_after(after.as_ref()))).unwrap_or_default();
            (service, MapPart::new(after, rest.map(|(address, instance)| (address.clone(), instance.clone()))))
        });

        for part in parts::split(repairs).take(MAX_REPAIRS) {
            io.send(from, DistroMessage::Repair(part));
        }
    }

    /// Replaces a range of a service's instances with the owner's, and asks for the next range.
    fn repair(&mut self, io: &mut Io<Nacos>, service: ServiceName, part: MapPart<InstanceAddress, Instance>) {
        if let Some(last) = part.continues_after() {
            let rest = Wanted { service: service.clone(), after: Some(last.clone()) };
            io.send(self.owner(&service), DistroMessage::Fetch(vec![rest]));
        }

        let own = self.services.0.get(&service);
        let replaced: Vec<InstanceAddress> = own.into_iter().flat_map(|own| part.covered(own)).cloned().collect();
        for address in replaced {
            self.services.set(&service, address, None);
        }

        for (address, instance) in part.entries {
            self.services.set(&service, address, Some(instance));
        }
    }

    pub fn receive(&mut self, io: &mut Io<Nacos>, from: NodeId, message: DistroMessage) {
        match message {
            // Instances have no versions: the last change to arrive wins. It need not come from the owner in this
            // node's view, or changes would be lost whenever a service changes hands.
            DistroMessage::Sync(changes) => {
                for (key, instance) in changes {
                    self.note_change(&key);
                    self.services.set(&key.service, key.address, instance);
                }
            }

            DistroMessage::Checksums(theirs) => self.on_checksums(io, from, &theirs),
            DistroMessage::Fetch(wanted) => self.on_fetch(io, from, wanted),

            DistroMessage::Repair(services) => {
                for (service, part) in services {
                    if self.owner(&service) == from {
                        self.repair(io, service, part);
                    }
                }
            }

            DistroMessage::LoadRequest(after) => self.on_load_request(io, from, after),
            DistroMessage::Load { part, is_current } => self.on_load(io, from, part, is_current),
        }
    }

    pub fn timer(&mut self, io: &mut Io<Nacos>, timer: DistroTimer) {
        match timer {
            DistroTimer::Sync => {
                let changes = std::mem::take(&mut self.unsent).into_iter().map(|key| {
                    let instance = self.services.instance(&key.service, &key.address).cloned();
                    (key, instance)
                });

                for part in parts::split(changes) {
                    io.multicast(io.peers(), DistroMessage::Sync(part));
                }
            }

            DistroTimer::Verify => {
                self.expire(io.me);
                self.repeat_load_requests(io);
                if !io.has_bug(Bug::NacosNoVerify) {
                    self.send_checksums(io);
                }

                io.after(VERIFY_INTERVAL, timer);
            }
        }
    }

    fn send_checksums(&self, io: &mut Io<Nacos>) {
        let mut members = io.peers();
        members.retain(|member| self.can_vouch_to(*member));
        if members.is_empty() {
            return;
        }

        let owned = self.services.0.iter().filter(|(name, _)| self.owner(name) == io.me);
        for part in MapPart::all(owned.map(|(name, instances)| (name.clone(), checksum(instances)))) {
            io.multicast(members.iter().copied(), DistroMessage::Checksums(part));
        }
    }
}
