//! Nodes in a simulated world. That has their network and their disks, and answers requests about them at once.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::disk::Disk;
use grudge_linux::net::{Net, NetError};
use grudge_linux::simulation::{self, Handicaps, Request, Subscription, Topic};
use nix::unistd::Pid;

use super::{Platform, Supervision};
use crate::cluster::ClusterError;
use crate::cluster::start::NodeStart;

pub(crate) struct World;

#[async_trait]
impl Platform for World {
    async fn network(&self, _nodes: usize, _switch_seed: Option<u64>) -> Result<Option<Net>, NetError> {
        Ok(None)
    }

    async fn disk(&self, start: &NodeStart, place: &Path) -> Result<Disk, ClusterError> {
        Ok(Disk::attach(start.node.index(), start.home(), place, NodeStart::files_of_harness()).await?)
    }

    fn supervision(&self, node: usize) -> Supervision {
        Supervision::OnMachine(node)
    }

    fn environment(&self) -> &'static [(&'static str, &'static str)] {
        &[simulation::WITHOUT_RDRAND, simulation::WITHOUT_LEAK_CHECK]
    }

    fn has_outsiders(&self) -> bool {
        false
    }

    async fn accepts(&self, _process: Pid, address: SocketAddr) -> bool {
        matches!(simulation::ask(&Request::Listens(address)), Ok(true))
    }

    async fn refuses(&self, address: SocketAddr, _limit: Duration) -> bool {
        matches!(simulation::ask(&Request::Listens(address)), Ok(false))
    }

    fn subscribe(&self, topic: Topic) -> Option<Subscription> {
        Subscription::new(topic).ok()
    }

    fn skips_waits(&self) -> bool {
        true
    }

    fn has_branch_points(&self) -> bool {
        true
    }

    fn begin_history(&self) -> io::Result<()> {
        simulation::tell(&Request::Begin)
    }

    fn end_history(&self) -> io::Result<Handicaps> {
        simulation::ask(&Request::Finish)
    }
}
