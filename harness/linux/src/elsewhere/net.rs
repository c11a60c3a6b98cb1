//! No network comes up.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;

use super::{Never, refuse};
use crate::net::{Burst, Link, LinkConditions, Links, NetError, PacketCounters, Resets, Samples, Wait};

pub fn try_reset() -> io::Result<()> {
    refuse()
}

pub struct Net(Never);

impl Net {
    pub async fn up(_count: usize, _packet_faults: Option<u64>) -> Result<Net, NetError> {
        refuse()
    }

    pub fn firewall_name(&self) -> Result<String, String> {
        match self.0 {}
    }

    pub fn check_firewall_for_packets(&self) -> Result<(), String> {
        match self.0 {}
    }

    pub fn namespace(&self, _index: usize) -> Result<OwnedFd, NetError> {
        match self.0 {}
    }

    pub async fn cut(&self, _: &Links) -> Result<(), NetError> {
        match self.0 {}
    }

    pub async fn apply_conditions(&mut self, _: &BTreeMap<Link, LinkConditions>) -> Result<(), NetError> {
        match self.0 {}
    }

    pub fn sampler(&self) -> Result<Sampler, NetError> {
        match self.0 {}
    }

    pub async fn reset(&self, _of: &[usize]) -> Result<Resets, NetError> {
        match self.0 {}
    }

    pub async fn reset_connections(&self, _who: String, _inodes: BTreeSet<u64>) -> Result<Resets, NetError> {
        match self.0 {}
    }

    pub async fn silent(&self, _expected: &Links) -> Links {
        match self.0 {}
    }
}

#[derive(Clone)]
pub struct Sampler(Never);

impl Sampler {
    pub fn counters(&self) -> PacketCounters {
        match self.0 {}
    }

    pub async fn sample(&self, _: BTreeMap<Link, Burst>, _: Wait) -> Result<Option<Samples>, NetError> {
        match self.0 {}
    }
}
