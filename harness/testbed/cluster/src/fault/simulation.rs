//! The state of nodes and links that faults want, in any world in virtual time.
//!
//! Faults overlap, so the end of one undoes nothing by itself. Each fault adds its part to [`NodeFaults`] and
//! [`LinkFaults`], and whenever one begins or ends, the world is made to match the sum.

use std::collections::BTreeMap;

use grudge_linux::disk::DiskDefects;
use grudge_linux::net::{LinkConditions, Links};

use super::ClockChange;
use crate::cluster::maelstrom::MessageRule;

/// The packet faults of each directed link.
pub(crate) type Treatments = BTreeMap<(usize, usize), LinkConditions>;

/// The state of one node as all active faults want it.
#[derive(Clone, Copy, Default)]
pub struct NodeFaults {
    pub paused: bool,
    /// Set if it has stopped at a trigger, and is not to go on yet.
    pub held: bool,
    /// Present if it is to have no process.
    pub down: Option<Outage>,
    pub disk: DiskDefects,
    pub clocks: WrongClocks,
}

/// The way in which a node loses its process.
#[derive(Clone, Copy)]
pub enum Outage {
    /// What it has written stays in the page cache.
    Kill,
    /// What it has not synced may be lost.
    PowerLoss,
}

/// The ways in which the two clocks of a node are wrong. A jump or a drift counts from when it is first wanted.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct WrongClocks {
    pub wall: Option<ClockChange>,
    pub monotonic: Option<ClockChange>,
}

/// The state of the links as all active faults want it.
#[derive(Default)]
pub struct LinkFaults {
    pub cut: Links,
    pub packets: Treatments,
    /// Of those that fit a message, the first applies.
    pub messages: Vec<MessageRule>,
}
