//! SWIM: group membership by gossip (Das, Gupta and Motivala, 2002).
//!
//! # Promise
//!
//! Every member learns that a dead one is dead, at a cost for each that does not grow with the group. A member that is
//! slow or cut off may be taken for dead, and is taken back when it can answer. Views agree only eventually.
//!
//! # How
//!
//! In each period a member pings the next in a shuffled list (§4.3). Without an answer it has three others try. If that
//! fails too, the target is *suspect*, and after a second *dead*, unless it refutes the suspicion with a higher
//! incarnation number (§4.2). News travels on the pings, each item a logarithmic number of times (§4.1).
//!
//! In the paper death is final. As in HashiCorp's memberlist, a higher incarnation revives a member here, and now and
//! then two members exchange their whole views, which joins the sides of a healed partition.
//!
//! A node *joins* or *leaves* by raising its incarnation, and sending its view to a few others. One that has left
//! probes nobody, and is neither probed nor suspected. It stays outside after a restart. The group begins with the
//! first `founders` of the nodes.
//!
//! # Left out
//!
//! Nodes that the command line does not name: it is the address book. Messages go over TCP, not UDP.

mod service;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::service::{Io, Service};
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};

pub(crate) use self::service::SwimService;
use crate::running_clock::RunningClock;

/// The protocol period, in which a member probes one other.
const PERIOD: Duration = Duration::from_millis(200);
/// Time after which a ping is tried again through other members.
const ACK_TIMEOUT: Duration = Duration::from_millis(60);
/// Time that a suspected member has to refute the suspicion.
const SUSPICION_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of members that are asked to ping a silent one.
const HELPERS: usize = 3;
/// Number of periods between two exchanges of whole views.
const EXCHANGE_EVERY: u64 = 5;
/// Maximum number of news items on a ping.
const MAX_NEWS: usize = 8;

/// Of two states with the same incarnation, the later one here overrides the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// It is taken to be running.
    Alive,
    /// It has missed a probe, and has some time to refute that.
    Suspect,
    /// It has not refuted a suspicion in time.
    Dead,
    /// It has said that it is no member any more.
    Left,
}

/// A member's incarnation and health. The greater of two states overrides the other (adapted from §4.2).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct MemberState {
    incarnation: u64,
    health: Health,
}

impl MemberState {
    const FOUNDER: MemberState = MemberState { incarnation: 0, health: Health::Alive };
    /// The state of a node that has never joined.
    const STRANGER: MemberState = MemberState { incarnation: 0, health: Health::Left };
}

/// Keeps the lines of a transcript short.
impl fmt::Debug for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.incarnation, self.health).fmt(f)
    }
}

/// A step of the protocol, and the news that travels with it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Gossip(SwimStep, Vec<(NodeId, MemberState)>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum SwimStep {
    /// A ping for the probe of `origin` in that period, which may come through a helper.
    Ping {
        origin: NodeId,
        period: u64,
    },
    Ack {
        origin: NodeId,
        period: u64,
    },
    /// Asks a helper to ping the target for the sender (ping-req).
    PingRequest {
        target: NodeId,
        period: u64,
    },
    /// The sender's whole view, and the receiver's in return.
    Push,
    Pull,
}

/// A timer of the protocol.
#[derive(Debug)]
pub enum SwimTimer {
    /// The next period begins, in which one member is probed.
    Period,
    /// The target of this period has had its time to answer directly.
    NoAck,
    /// The suspicion of a member in one incarnation has run out, unless this node was paused.
    Suspicion {
        /// The suspected member.
        node: NodeId,
        /// The incarnation in which it is suspected.
        incarnation: u64,
        /// Its end by the running clock.
        until: Duration,
    },
}

/// A service that runs SWIM, with or without other protocols.
pub trait Gossiping: Service<Message: From<Gossip>, Timer: From<SwimTimer>> {}

impl<S: Service<Message: From<Gossip>, Timer: From<SwimTimer>>> Gossiping for S {}

/// One member's view of the group.
#[derive(Debug)]
pub struct Swim {
    /// The number of nodes that are members without having joined.
    founders: usize,
    /// The state of every node, whether it is a member or not.
    members: BTreeMap<NodeId, MemberState>,
    /// The members whose state is news, with the number of messages that will still carry it.
    news: BTreeMap<NodeId, u32>,
    /// The rest of the shuffled list.
    to_probe: Vec<NodeId>,
    period: u64,
    /// The target of this period, until it has answered.
    unanswered: Option<NodeId>,
    /// Set once another member is known to have this node's last join or leave.
    is_announced: bool,
    clock: RunningClock,
}

/// Returns what a node knows before it has heard from others.
fn first_view(nodes: &[NodeId], founders: usize) -> BTreeMap<NodeId, MemberState> {
    let state = |rank| if rank < founders { MemberState::FOUNDER } else { MemberState::STRANGER };
    nodes.iter().enumerate().map(|(rank, node)| (*node, state(rank))).collect()
}

impl Swim {
    /// Starts a member of a group to which all nodes belong.
    pub fn start(io: &mut Io<impl Gossiping>) -> Swim {
        Swim::with_founders(io, io.nodes.len())
    }

    fn with_founders(io: &mut Io<impl Gossiping>, founders: usize) -> Swim {
        io.after(PERIOD, SwimTimer::Period);
        Swim {
            founders,
            members: first_view(&io.nodes, founders),
            news: BTreeMap::new(),
            to_probe: Vec::new(),
            period: 0,
            unanswered: None,
            is_announced: false,
            clock: RunningClock::new(io.now, 2 * PERIOD),
        }
    }

    /// Returns all that are or have been members in ascending order, with their health.
    pub fn view(&self) -> impl Iterator<Item = (NodeId, Health)> {
        let known = self.members.iter().filter(|(_, state)| **state != MemberState::STRANGER);
        known.map(|(node, state)| (*node, state.health))
    }

    fn has_left(&self, node: NodeId) -> bool {
        self.members[&node].health == Health::Left
    }

    /// Returns the other members that are not dead, in random order.
    fn shuffled(&self, io: &mut Io<impl Gossiping>) -> Vec<NodeId> {
        let mut others = io.peers();
        others.retain(|node| self.members[node].health < Health::Dead);
        others.shuffle(&mut io.rng);
        others
    }

    /// Joins or leaves, in a new incarnation.
    fn change_own_state(&mut self, io: &Io<impl Gossiping>, health: Health) {
        let incarnation = self.members[&io.me].incarnation.saturating_add(1);

        // A node outside the group follows no news, so what it knew would be wrong by the time that it is back.
        self.members = first_view(&io.nodes, self.founders);
        self.news.clear();
        self.to_probe.clear();
        self.unanswered = None;

        self.is_announced = false;
        self.spread(io, io.me, MemberState { incarnation, health });
    }

    /// Tells a few random nodes of this node's join or leave. Gossip takes it to the rest.
    fn announce(&mut self, io: &mut Io<impl Gossiping>) {
        let mut anyone = io.peers();
        anyone.shuffle(&mut io.rng);
        self.is_announced |= anyone.is_empty();

        for contact in anyone.into_iter().take(HELPERS) {
            self.send(io, contact, SwimStep::Push);
        }
    }

    /// Sends a step, together with news or with the whole view.
    fn send(&mut self, io: &mut Io<impl Gossiping>, to: NodeId, step: SwimStep) {
        // Whoever still turns to a node that has left has missed that.
        if self.has_left(io.me) {
            return io.send(to, Gossip(step, vec![(io.me, self.members[&io.me])]));
        }

        if matches!(step, SwimStep::Push | SwimStep::Pull) {
            return io.send(to, Gossip(step, self.members.clone().into_iter().collect()));
        }

        // News has no messages of its own. If not all fits, the items that were sent least often go first (§4.1).
        let mut freshest: Vec<_> = self.news.iter_mut().collect();
        freshest.sort_by_key(|(_, left)| std::cmp::Reverse(**left));
        let news = freshest.into_iter().take(MAX_NEWS).map(|(node, left)| {
            *left -= 1;
            (*node, self.members[node])
        });

        io.send(to, Gossip(step, news.collect()));
        self.news.retain(|_, left| *left > 0);
    }

    /// Adopts a member's state if it is newer, and spreads it. Wrong news about this node is refuted instead.
    fn merge(&mut self, io: &mut Io<impl Gossiping>, node: NodeId, mut state: MemberState) {
        // Within an incarnation, suspect overrides alive, and dead both (§4.2). A higher incarnation overrides any
        // state: unlike in the paper, even dead.
        let is_newer = self.members.get(&node).is_some_and(|known| *known < state);
        if !is_newer || (self.has_left(io.me) && node != io.me) {
            return;
        }

        let own_health = self.members[&io.me].health;
        if node == io.me && state.health != own_health {
            // Only a member itself raises its incarnation (§4.2). With the planted bug it does not, and the refutation
            // overrides nothing.
            let increment = u64::from(!io.has_bug(Bug::SwimSameIncarnation));
            state = MemberState { incarnation: state.incarnation.saturating_add(increment), health: own_health };
        } else if state.health == Health::Suspect {
            let until = self.clock.now() + SUSPICION_TIMEOUT;
            io.after(SUSPICION_TIMEOUT, SwimTimer::Suspicion { node, incarnation: state.incarnation, until });
        }

        self.spread(io, node, state);
    }

    /// Sets a node's state, and makes it news.
    fn spread(&mut self, io: &Io<impl Gossiping>, node: NodeId, state: MemberState) {
        self.members.insert(node, state);

        // If each member repeats an item a multiple of log n times, it reaches all with high probability (§4.1).
        self.news.insert(node, 3 * (io.nodes.len().ilog2() + 1));
    }

    fn advance_clock(&mut self, io: &Io<impl Gossiping>) {
        // The target may well have answered while this node was paused.
        if self.clock.advance(io.now) {
            self.unanswered = None;
        }
    }

    /// Handles a message of another member: first the news that it carries, then its step.
    pub fn receive(&mut self, io: &mut Io<impl Gossiping>, from: NodeId, Gossip(step, news): Gossip) {
        self.advance_clock(io);

        let whole_view = matches!(step, SwimStep::Push | SwimStep::Pull);
        for (node, mut state) in news {
            // The other side of a partition has declared this whole side dead: its members get the chance to refute.
            if whole_view && state.health == Health::Dead {
                state.health = Health::Suspect;
            }

            self.merge(io, node, state);
            self.is_announced |= node == io.me && state == self.members[&io.me];
        }

        match step {
            SwimStep::Ping { origin, period } => self.send(io, from, SwimStep::Ack { origin, period }),

            // A helper pings the target, and relays its answer to the member that asked (§3.1).
            SwimStep::PingRequest { target, period } => self.send(io, target, SwimStep::Ping { origin: from, period }),
            SwimStep::Ack { origin, .. } if origin != io.me => self.send(io, origin, step),

            // Only an answer of this period speaks for this period's target.
            SwimStep::Ack { period, .. } if period == self.period => self.unanswered = None,

            SwimStep::Push => self.send(io, from, SwimStep::Pull),
            SwimStep::Ack { .. } | SwimStep::Pull => {}
        }
    }

    /// Handles a timer that is due.
    pub fn timer(&mut self, io: &mut Io<impl Gossiping>, timer: SwimTimer) {
        self.advance_clock(io);

        match timer {
            SwimTimer::Period if self.has_left(io.me) => io.after(PERIOD, SwimTimer::Period),
            SwimTimer::Period => self.next_period(io),

            // A pause of this node does not count, since a refutation could not reach it.
            SwimTimer::Suspicion { until, .. } if self.clock.now() < until => io.after(until - self.clock.now(), timer),

            // A suspect that times out is declared dead (§4.2). If it has refuted the suspicion, its higher incarnation
            // overrides this verdict.
            SwimTimer::Suspicion { node, incarnation, .. } => {
                self.merge(io, node, MemberState { incarnation, health: Health::Dead })
            }

            SwimTimer::NoAck => {
                let Some(target) = self.unanswered else { return };

                // The fault may lie on the path to the target, so random others try theirs (§3.1).
                for helper in self.shuffled(io).into_iter().filter(|helper| *helper != target).take(HELPERS) {
                    self.send(io, helper, SwimStep::PingRequest { target, period: self.period });
                }
            }
        }
    }

    /// Ends a protocol period, and begins the next with a ping.
    fn next_period(&mut self, io: &mut Io<impl Gossiping>) {
        // A target that has answered neither directly nor through a helper is only suspected, since it may be slow
        // (§4.2).
        if let Some(target) = self.unanswered {
            self.merge(io, target, MemberState { health: Health::Suspect, ..self.members[&target] });
        }

        // Views are exchanged with a random node, which may have joined unnoticed, and with a dead one. The dead are
        // not probed, so nothing else would join the sides of a healed partition.
        if self.period.is_multiple_of(EXCHANGE_EVERY) {
            let mut anyone = io.peers();
            anyone.shuffle(&mut io.rng);
            let dead = anyone.iter().skip(1).find(|node| self.members[node].health == Health::Dead);
            for partner in anyone.first().into_iter().chain(dead) {
                self.send(io, *partner, SwimStep::Push);
            }
        }

        // Going through a shuffled list, unlike drawing each target anew, bounds the time until a failure is detected
        // (§4.3).
        self.to_probe.retain(|node| self.members[node].health != Health::Left);
        if self.to_probe.is_empty() {
            self.to_probe = self.shuffled(io);
        }

        self.period += 1;
        self.unanswered = self.to_probe.pop();

        if let Some(target) = self.unanswered {
            self.send(io, target, SwimStep::Ping { origin: io.me, period: self.period });
            io.after(ACK_TIMEOUT, SwimTimer::NoAck);
        }
        io.after(PERIOD, SwimTimer::Period);
    }
}
