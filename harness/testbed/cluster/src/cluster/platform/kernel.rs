//! Nodes on the kernel itself: in network namespaces, with a FUSE file system as their disk.

use std::fs::File;
use std::io;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::disk::Disk;
use grudge_linux::net::{Net, NetError, inside};
use grudge_linux::sandbox;
use grudge_linux::simulation::{Handicaps, Subscription, Topic};
use nix::unistd::Pid;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{Platform, Supervision};
use crate::cluster::start::{DISK_LOG, NodeStart};
use crate::cluster::{ClusterError, this_binary};

pub(crate) struct Kernel;

#[async_trait]
impl Platform for Kernel {
    async fn network(&self, nodes: usize, switch_seed: Option<u64>) -> Result<Option<Net>, NetError> {
        let net = Net::up(nodes, switch_seed).await?;
        tracing::info!("firewall: {}", net.firewall_name().unwrap_or_else(|why| why));
        Ok(Some(net))
    }

    async fn disk(&self, start: &NodeStart, place: &Path) -> Result<Disk, ClusterError> {
        let home = start.home();
        let exempt = NodeStart::files_of_harness();
        Ok(Disk::mount_for_node(&this_binary()?, home, place, home.join(DISK_LOG), exempt).await?)
    }

    fn supervision(&self, _node: usize) -> Supervision {
        Supervision::ByHarness
    }

    fn environment(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    fn has_outsiders(&self) -> bool {
        true
    }

    async fn accepts(&self, process: Pid, address: SocketAddr) -> bool {
        matches!(spawn_blocking(move || connect_beside(process, address)).await, Ok(Ok(_)))
    }

    async fn refuses(&self, address: SocketAddr, limit: Duration) -> bool {
        let connected = timeout(limit, tokio::net::TcpStream::connect(address)).await;
        matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
    }

    fn subscribe(&self, _topic: Topic) -> Option<Subscription> {
        None
    }

    fn skips_waits(&self) -> bool {
        false
    }

    fn has_branch_points(&self) -> bool {
        false
    }

    fn begin_history(&self) -> io::Result<()> {
        Ok(())
    }

    fn end_history(&self) -> io::Result<Handicaps> {
        Ok(Handicaps::default())
    }
}

/// Connects from inside the network namespace of a process, which no partition cuts off from it.
fn connect_beside(process: Pid, address: SocketAddr) -> io::Result<TcpStream> {
    if sandbox::is_bare() {
        return TcpStream::connect(address);
    }

    let namespace = File::open(format!("/proc/{process}/ns/net"))?;
    inside(namespace.as_fd(), || TcpStream::connect(address))
}
