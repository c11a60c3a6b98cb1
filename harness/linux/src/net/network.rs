//! The network of one cluster as a whole, with its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::error::{NetError, failed};
use super::firewall::Firewall;
use super::reachability::{Addressing, LinkProbes};
use super::switch::{Ports, RunningSwitch};
use super::veth::{self, Bridge, NodeNamespace};
use super::{
    GRANT_NET_ADMIN, Link, LinkConditions, Links, NO_NET_ADMIN, Resets, Sampler, connections, may_configure_networks,
};

/// The network of one cluster. Dropping it deletes its links; a namespace lives on while a process is in it.
pub struct Net {
    /// None unless the network is prepared for packet faults. It ends before the links that it uses.
    switch: Option<RunningSwitch>,
    /// Deletes the links when dropped.
    bridge: Bridge,
    nodes: Vec<NodeNamespace>,
    /// The reason if there is none. Only partitions and packet faults need it.
    firewall: Result<Firewall, String>,
    probes: LinkProbes,
    /// The links that partitions cut.
    cut: Mutex<Links>,
    /// The links with packet faults.
    treated: BTreeMap<Link, LinkConditions>,
}

impl Net {
    /// Creates the network for this many nodes and tests it: all nodes reach each other by each addressing mode, and
    /// the firewall, if there is one, cuts a link. A seed enables packet faults, too.
    pub async fn up(count: usize, packet_faults: Option<u64>) -> Result<Net, NetError> {
        if !may_configure_networks() {
            return Err(failed(NO_NET_ADMIN)(GRANT_NET_ADMIN));
        }

        let mut bridge = Bridge::up()?;
        let nodes = veth::node_namespaces(&mut bridge, count)?;
        let switch = match packet_faults {
            Some(seed) => Some(start_switch(seed, &mut bridge, &nodes)?),
            None => None,
        };

        let probes = LinkProbes::new(&nodes, &bridge)?;
        for mode in [Addressing::LinkLocal, Addressing::Multicast] {
            all_deliver(&probes.silent_by(mode).await)?;
        }

        let firewall = Firewall::find(&nodes, &probes).await;
        let net = Net { switch, bridge, nodes, firewall, probes, cut: Mutex::default(), treated: BTreeMap::new() };
        all_deliver(&net.silent(&Links::new()).await)?;
        Ok(net)
    }

    /// Returns the name of the firewall, or the reason why there is none.
    pub fn firewall_name(&self) -> Result<String, String> {
        self.firewall.as_ref().map(Firewall::to_string).map_err(String::clone)
    }

    /// Returns the reason why the firewall does not serve for packet faults, if it does not.
    pub fn check_firewall_for_packets(&self) -> Result<(), String> {
        match self.firewall.as_ref().map_err(String::clone)?.spares_switch() {
            true => Ok(()),
            false => Err("iptables cannot match hardware addresses here (module xt_mac)".to_owned()),
        }
    }

    /// Returns the namespace of a node, to start processes in.
    pub fn namespace(&self, index: usize) -> Result<OwnedFd, NetError> {
        Ok(self.nodes[index].namespace.try_clone()?)
    }

    /// Cuts exactly these links and no others.
    pub async fn cut(&self, links: &Links) -> Result<(), NetError> {
        if let Some(switch) = &self.switch {
            switch.announce_change();
            switch.cut(links);
        }

        self.cut.lock().await.clone_from(links);
        self.update_firewall(&self.treated).await
    }

    /// Applies packet faults to exactly these links. While a link changes hands between the bridge and the switch, both
    /// deliver its packets: none is lost, but some may arrive twice.
    pub async fn apply_conditions(&mut self, after: &BTreeMap<Link, LinkConditions>) -> Result<(), NetError> {
        self.check_firewall_for_packets().map_err(NetError::Broken)?;
        let switch = self.switch.as_ref().ok_or_else(unprepared)?;
        switch.announce_change();

        // Links of before and after count as treated until all is done, so that a later call undoes a part as well.
        let senders_before = senders(&self.treated);
        self.treated.extend(after.clone());

        // A fault is to hit single packets, not the large segments that stand for many.
        for sender in senders(after).difference(&senders_before) {
            self.bridge.split_segments(self.nodes.get(*sender), true)?;
        }

        switch.treat(&self.treated)?;
        self.update_firewall(after).await?;
        switch.treat(after)?;

        for sender in senders_before.difference(&senders(after)) {
            self.bridge.split_segments(self.nodes.get(*sender), false)?;
        }

        self.treated.clone_from(after);
        Ok(())
    }

    /// Makes the firewall drop the links that are cut, and these.
    async fn update_firewall(&self, treated: &BTreeMap<Link, LinkConditions>) -> Result<(), NetError> {
        let firewall = self.firewall.as_ref().map_err(|why| NetError::Broken(why.clone()))?;
        let mut dropped = self.cut.lock().await.clone();
        dropped.extend(treated.keys());
        firewall.drop_only(&dropped, &self.nodes).await
    }

    /// Returns the means to measure the links as they are now.
    pub fn sampler(&self) -> Result<Sampler, NetError> {
        let running = self.switch.as_ref().ok_or_else(unprepared)?;
        Ok(Sampler::new(self.namespaces()?, Arc::clone(&running.switch)))
    }

    fn namespaces(&self) -> Result<Vec<OwnedFd>, NetError> {
        (0..self.nodes.len()).map(|node| self.namespace(node)).collect()
    }

    /// Resets all TCP connections between these nodes and others at both ends, within about a millisecond.
    pub async fn reset(&self, of: &[usize]) -> Result<Resets, NetError> {
        let namespaces = self.namespaces()?;
        let of = of.to_vec();
        let reset = move || connections::reset(&namespaces, &of);
        Ok(tokio::task::spawn_blocking(reset).await.map_err(std::io::Error::other)??)
    }

    /// Resets all TCP connections between nodes and a process in the hub. `who` names the process in the result;
    /// `inodes` are its sockets.
    pub async fn reset_connections(&self, who: String, inodes: BTreeSet<u64>) -> Result<Resets, NetError> {
        let cut = move || connections::reset_sockets(&who, &inodes);
        Ok(tokio::task::spawn_blocking(cut).await.map_err(std::io::Error::other)??)
    }

    /// Returns the links over which no datagram gets through. Waits only briefly on those expected to be silent; all
    /// others get time to deliver.
    pub async fn silent(&self, expected: &Links) -> Links {
        self.probes.silent(expected).await
    }
}

fn start_switch(seed: u64, bridge: &mut Bridge, nodes: &[NodeNamespace]) -> Result<RunningSwitch, NetError> {
    let nodes = nodes.iter().map(|node| node.port).collect();
    let ports = Ports { nodes, bridge: bridge.index(), to_clients: bridge.add_inlet()? };
    RunningSwitch::start(seed, ports).map_err(failed("open a packet socket for packet faults"))
}

fn senders(links: &BTreeMap<Link, LinkConditions>) -> BTreeSet<usize> {
    links.keys().map(|(from, _)| *from).collect()
}

fn all_deliver(silent: &Links) -> Result<(), NetError> {
    match silent.len() {
        0 => Ok(()),
        count => Err(NetError::Broken(format!("{count} of its links drop packets without a partition"))),
    }
}

fn unprepared() -> NetError {
    NetError::Broken("it was started without support for packet faults".to_owned())
}
