//! Packet faults: packets are lost, delayed, reordered, duplicated or corrupted, or links are slow.
//!
//! The links are treated by a [switch](grudge_linux::net::switch) of the harness. Numbered bursts over every link prove
//! that the packets of the affected links are treated as asked, and all others not at all.
//!
//! A fault hits all traffic that a partition would cut. Where two meet on a link, their delays add up, each has its
//! chance at every packet, and the lower rate counts. The senders on affected links stop offloading segmentation
//! meanwhile.

mod assessment;
mod measurement;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::net::{LinkConditions, Links, Samples, Wait};
use grudge_system::System;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use measurement::Meter;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::{About, BackendKind};
use crate::fault::active::{ActiveFault, Check};
use crate::fault::definition::{Definition, Injection, MAX_DELAY, OtherFaults, Site};
use crate::fault::recovery::Recovery;
use crate::fault::simulation::{LinkFaults, Treatments};
use crate::fault::targets::{Resolved, Selector, party_name};
use crate::fault::{CLIENTS, FaultError, Preparation, Targets};

/// Random share of packets, in percent.
const DRAWN_PERCENT: std::ops::Range<u8> = 1..30;
/// Random longest delay, in milliseconds.
const DRAWN_JITTER: std::ops::Range<u64> = 5..200;
/// The name of these faults in errors.
const FAULT: &str = "packets";

/// Packets to and from some nodes are lost, delayed or damaged. At least one effect is not zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct PacketFault {
    /// The nodes whose links are affected.
    pub targets: Targets,
    /// Only their links with these nodes or roles; with every node if there are none. `clients` stands for all clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
    /// Only the packets that they send or receive.
    #[serde(default, skip_serializing_if = "Direction::is_both")]
    pub direction: Direction,
    /// Share of packets that are lost, in percent.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub loss: u8,
    /// Share of packets that arrive twice, in percent.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub duplicate: u8,
    /// Share of packets that later ones overtake, in percent.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub late: u8,
    /// Share of packets with a wrong bit, which the checksum of their transport shows, in percent.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub corrupt: u8,
    /// Delay of every packet.
    #[serde(default, skip_serializing_if = "Duration::is_zero", with = "compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub delay: Duration,
    /// The longest additional, random delay.
    #[serde(default, skip_serializing_if = "Duration::is_zero", with = "compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub jitter: Duration,
    /// Limit of each link in kbit/s; none if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
}

/// The packets that a fault affects, seen from its nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Sent and received ones.
    #[default]
    Both,
    /// Received ones.
    In,
    /// Sent ones.
    Out,
}

impl Direction {
    fn is_both(&self) -> bool {
        *self == Direction::Both
    }
}

fn is_zero(percent: &u8) -> bool {
    *percent == 0
}

impl PacketFault {
    /// Creates a fault without any effect, to be filled in.
    #[must_use]
    pub fn none(targets: Targets) -> PacketFault {
        PacketFault {
            targets,
            peers: Vec::new(),
            direction: Direction::Both,
            loss: 0,
            duplicate: 0,
            late: 0,
            corrupt: 0,
            delay: Duration::ZERO,
            jitter: Duration::ZERO,
            rate: None,
        }
    }

    fn affects_clients(&self) -> bool {
        self.peers.iter().any(|peer| peer == CLIENTS)
    }

    /// Returns the affected links of these nodes. Links with clients are affected only if the clients are named.
    fn links(&self, nodes: &[usize], names: &[String]) -> Links {
        let named = |peer: usize| self.peers.iter().any(|name| name == party_name(peer, names));

        // The index after the last node stands for the clients.
        let peers: Vec<usize> = match self.peers.is_empty() {
            true => (0..names.len()).collect(),
            false => (0..=names.len()).filter(|peer| named(*peer)).collect(),
        };

        let mut links = Links::new();
        for node in nodes.iter().copied() {
            for peer in peers.iter().copied().filter(|peer| *peer != node) {
                if self.direction != Direction::In {
                    links.insert((node, peer));
                }
                if self.direction != Direction::Out {
                    links.insert((peer, node));
                }
            }
        }

        links
    }

    fn treatment(&self) -> LinkConditions {
        let PacketFault { loss, duplicate, late, corrupt, delay, jitter, rate, .. } = *self;
        LinkConditions { loss, duplicate, late, corrupt, delay, jitter, rate }
    }
}

impl Definition for PacketFault {
    const ABOUT: &'static About = &About {
        simulated: Some("packet fault on"),
        hits_dead_nodes: true,
        preparation: Some(Preparation::PacketSwitch),
        missing: || doctor::missing(doctor::packets),
        ..About::new(
            "packets",
            "Lose, delay, reorder or duplicate packets; on real processes, also corrupt them or limit their rate",
            (180, 120, 230),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    /// Draws one to all four effects.
    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> PacketFault {
        // Each of four bits selects one effect, and at least one is set.
        let effects = rng.random_range(1_u8..16);
        let mut percent = |bit: u8| if effects & bit == 0 { 0 } else { rng.random_range(DRAWN_PERCENT) };
        let loss = percent(1);
        let duplicate = percent(2);
        let late = percent(4);
        let jitter = if effects & 8 == 0 { 0 } else { rng.random_range(DRAWN_JITTER) };
        let jitter = Duration::from_millis(jitter);
        PacketFault { loss, duplicate, late, jitter, ..PacketFault::none(targets) }
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        Targets::weighted(2, 1, 4)
    }

    fn check(&self) -> Result<(), &'static str> {
        let PacketFault { loss, duplicate, late, corrupt, delay, jitter, rate, .. } = self;
        let percents = [loss, duplicate, late, corrupt];
        if percents.into_iter().any(|percent| *percent > 100) {
            Err("`loss`, `duplicate`, `late` and `corrupt` are percentages, at most 100")
        } else if delay.saturating_add(*jitter) > MAX_DELAY {
            Err("`delay` and `jitter` together must be at most 1m")
        } else if *rate == Some(0) {
            Err("`rate` must be at least 1 kbit/s; use a partition to drop everything")
        } else if percents.into_iter().all(is_zero) && delay.is_zero() && jitter.is_zero() && rate.is_none() {
            Err("a packet fault needs at least one of `loss`, `duplicate`, `late`, `corrupt`, `delay`, `jitter` and \
                 `rate`")
        } else {
            Ok(())
        }
    }

    fn check_backend(&self, backend: BackendKind) -> Result<(), String> {
        let real_only = match self {
            fault if fault.affects_clients() => "a packet fault between nodes and clients",
            PacketFault { corrupt: 1.., .. } => "corrupting packets",
            PacketFault { rate: Some(_), .. } => "a rate limit",
            _ => return Ok(()),
        };

        match backend {
            BackendKind::Simulation => Err(format!("{real_only} {}", backend.lacks_it())),
            BackendKind::Processes | BackendKind::Hosts | BackendKind::Programs => Ok(()),
        }
    }

    fn node_names(&self) -> Vec<&str> {
        let peers = self.peers.iter().map(String::as_str).filter(|name| *name != CLIENTS);
        self.targets.node_names().into_iter().chain(peers).collect()
    }

    fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String) {
        self.targets.rename_nodes(rename);
        let mut peers: Vec<String> = Vec::new();
        for peer in self.peers.iter().map(|name| rename(name)) {
            if !peers.contains(&peer) {
                peers.push(peer);
            }
        }

        self.peers = peers;
    }

    fn simpler(&self) -> Vec<PacketFault> {
        let fewer_effects = [
            PacketFault { loss: 0, ..self.clone() },
            PacketFault { duplicate: 0, ..self.clone() },
            PacketFault { late: 0, ..self.clone() },
            PacketFault { corrupt: 0, ..self.clone() },
            PacketFault { delay: Duration::ZERO, ..self.clone() },
            PacketFault { jitter: Duration::ZERO, ..self.clone() },
            PacketFault { rate: None, ..self.clone() },
        ];

        let fewer_effects = fewer_effects.into_iter().filter(|fault| fault != self && fault.check().is_ok());
        fewer_effects.chain(self.with_simpler_targets()).collect()
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        let links = self.links(hit.nodes(), active.names);
        if links.is_empty() {
            return Some("it has no link to another node".to_owned());
        }
        links.is_subset(&active.cut_links()).then(|| "all of its links are partitioned at the moment".to_owned())
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.peers.is_empty() {
            write!(f, " to and from {}", self.peers.join("+"))?;
        }

        f.write_str(match self.direction {
            Direction::Both => "",
            Direction::In => " received",
            Direction::Out => " sent",
        })?;

        let percents = [
            ("lost", self.loss),
            ("duplicated", self.duplicate),
            ("reordered", self.late),
            ("corrupted", self.corrupt),
        ];

        for (what, percent) in percents {
            if percent > 0 {
                write!(f, " {percent} % {what}")?;
            }
        }

        match (self.delay.is_zero(), self.jitter.is_zero()) {
            (true, true) => {}
            (false, true) => write!(f, " delayed by {:?}", self.delay)?,
            (true, false) => write!(f, " delayed by up to {:?}", self.jitter)?,
            (false, false) => write!(f, " delayed by {:?} to {:?}", self.delay, self.delay + self.jitter)?,
        }

        self.rate.map_or(Ok(()), |rate| write!(f, " at {rate} kbit/s"))
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        system.check_uses_packets()
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let links = self.links(hit.nodes(), &site.state.names());
        let treated = TreatedLinks { links, treatment: self.treatment() };
        if let Err(error) = treated.begin(site.state).await {
            return Injection::failed(error);
        }

        let targets = site.state.names_of(hit.nodes());
        let meter = Meter { cluster: site.cluster.shared(), id: site.id, targets, treated };
        let (publisher, first_effect) = watch::channel(None);
        let active = ActivePacketFault { meter: meter.clone(), first_effect, lasted: Arc::default() };
        Injection::pending(active, meter.beginning(publisher))
    }

    fn affect_links(&self, hit: &Resolved, names: &[String], links: &mut LinkFaults) {
        TreatedLinks { links: self.links(hit.nodes(), names), treatment: self.treatment() }.add_to(&mut links.packets);
    }
}

/// The links that a fault affects.
#[derive(Clone, Debug)]
struct TreatedLinks {
    links: Links,
    treatment: LinkConditions,
}

impl TreatedLinks {
    /// Adds its effects to those that its links have already.
    fn add_to(&self, all: &mut Treatments) {
        for link in &self.links {
            let treatment = all.entry(*link).or_default();
            *treatment = treatment.and(&self.treatment);
        }
    }

    /// Treats these links, in addition to any earlier treatment.
    async fn begin(&self, state: &mut ClusterState) -> Result<(), FaultError> {
        let before = active_treatments(state);
        let mut all = before.clone();
        self.add_to(&mut all);

        let applied = apply(state, &all).await;
        if applied.is_err()
            && let Err(again) = apply(state, &before).await
        {
            tracing::error!("a packet fault has failed, and so has its end: {again}");
        }
        applied
    }
}

/// A packet fault that acts.
struct ActivePacketFault {
    meter: Meter,
    /// The first samples that show an effect. It is closed without any if the measurement fails.
    first_effect: watch::Receiver<Option<Samples>>,
    /// The samples that were taken just before its end.
    lasted: Arc<OnceLock<Samples>>,
}

#[async_trait]
impl ActiveFault for ActivePacketFault {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let remaining = active_treatments(state);
        apply(state, &remaining).await?;

        let lasted = self.lasted.get().cloned().unwrap_or_default();
        Ok(Recovery::pending(self.meter.end(lasted)))
    }

    fn may_end_unmeasured(&self) -> bool {
        true
    }

    fn check_lasted(&self, _: &Cluster, _: &ClusterState) -> Option<Check> {
        let meter = self.meter.clone();
        let mut first_effect = self.first_effect.clone();
        let lasted = Arc::clone(&self.lasted);

        Some(Box::pin(async move {
            let has_acted = first_effect.borrow().is_some();
            let samples = match has_acted {
                true => meter.sample_affected(Wait::Briefly).await?,
                // The first glance is also the last. Its failure is reported as that of the beginning.
                false => {
                    first_effect.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()).unwrap_or_default()
                }
            };

            lasted.get_or_init(|| samples);
            Ok(())
        }))
    }
}

/// Returns the treatment of every affected link by all active faults together.
fn active_treatments(state: &ClusterState) -> Treatments {
    let mut all = Treatments::new();
    for fault in state.faults().all::<ActivePacketFault>() {
        fault.meter.treated.add_to(&mut all);
    }
    all
}

async fn apply(state: &mut ClusterState, all: &Treatments) -> Result<(), FaultError> {
    state.net_mut()?.apply_conditions(all).await.map_err(|error| FaultError::failed(FAULT, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affected_links_depend_on_peers_and_direction() {
        let names: Vec<String> = (1..=3).map(|id| format!("n{id}")).collect();
        let links = |peers: &[&str], direction| {
            let peers = peers.iter().map(|name| (*name).to_owned()).collect();
            PacketFault { peers, direction, ..PacketFault::none(Targets::One) }.links(&[0], &names)
        };

        assert_eq!(links(&[], Direction::Both), Links::from([(0, 1), (1, 0), (0, 2), (2, 0)]));
        assert_eq!(links(&[], Direction::Out), Links::from([(0, 1), (0, 2)]));
        assert_eq!(links(&["n1", "n3"], Direction::In), Links::from([(2, 0)]), "no node has a link with itself");
        assert_eq!(links(&["clients"], Direction::Both), Links::from([(0, 3), (3, 0)]));
        assert_eq!(links(&["n2", "clients"], Direction::Out), Links::from([(0, 1), (0, 3)]));
    }
}
