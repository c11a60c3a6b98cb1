//! The firewall, which drops all that is sent over some links: those that a partition cuts, and those whose frames the
//! [switch](super::switch) delivers instead.
//!
//! There are two. nftables on the [bridge] is exact and changes all links at one instant, but some kernels lack it.
//! [iptables] in the namespace of each receiver works nearly everywhere. Neither is trusted before a link that it has
//! cut was silent. All rules are in namespaces of the sandbox, and end with it.

mod bridge;
mod iptables;
mod nftables;

use std::fmt;

use tokio::sync::Mutex;

use super::FirewallChoice;
use super::address::Links;
use super::error::NetError;
use super::reachability::LinkProbes;
use super::veth::NodeNamespace;
use bridge::BridgeRules;
use iptables::ReceiverRules;

/// A firewall that has cut a link.
pub(super) struct Firewall {
    rules: Rules,
    /// The links that are dropped; unknown after a change has failed.
    dropped: Mutex<Option<Links>>,
}

enum Rules {
    Bridge(BridgeRules),
    Receivers(ReceiverRules),
}

impl Firewall {
    /// Returns the first firewall that the user allows and that works. It drops nothing yet.
    ///
    /// # Errors
    /// The problem of each.
    pub(super) async fn find(nodes: &[NodeNamespace], probes: &LinkProbes) -> Result<Firewall, String> {
        let choice = FirewallChoice::current()?;
        let mut problems = Vec::new();

        if choice != FirewallChoice::Iptables {
            let tested = async { Firewall::tested(Rules::Bridge(BridgeRules::up(nodes).await?), nodes, probes).await };
            match tested.await {
                Ok(firewall) => return Ok(firewall),
                Err(error) => problems.push(format!("nftables on a bridge: {}", error.brief())),
            }
        }

        if choice != FirewallChoice::Nftables {
            let mut problem = "not installed".to_owned();
            for rules in ReceiverRules::installed(nodes.iter().all(|node| node.sockets.have_ipv6())) {
                match Firewall::tested(Rules::Receivers(rules), nodes, probes).await {
                    Ok(firewall) => return Ok(firewall),
                    Err(error) => problem = error.brief(),
                }
            }
            problems.push(format!("iptables: {problem}"));
        }

        Err(format!("no firewall works ({})", problems.join("; ")))
    }

    /// Cuts one link as a test, since a kernel may accept rules and still not filter.
    async fn tested(rules: Rules, nodes: &[NodeNamespace], probes: &LinkProbes) -> Result<Firewall, NetError> {
        let firewall = Firewall { rules, dropped: Mutex::new(Some(Links::new())) };
        let test = Links::from([(0, 1)]);
        let silent = match firewall.drop_only(&test, nodes).await {
            Ok(()) => Ok(probes.silent(&test).await),
            Err(error) => Err(error),
        };

        // Even after a failure, one family of addresses may have its rules.
        let healed = firewall.drop_only(&Links::new(), nodes).await;
        let silent = silent?;
        healed?;

        match silent == test {
            true => Ok(firewall),
            false => Err(NetError::Broken(format!("1 link was partitioned, but {} drop packets", silent.len()))),
        }
    }

    /// Returns true if it lets pass what the switch delivers over a link that it drops.
    pub(super) fn spares_switch(&self) -> bool {
        match &self.rules {
            Rules::Bridge(_) => true,
            Rules::Receivers(rules) => rules.by_hardware,
        }
    }

    /// Drops what is sent over exactly these links.
    pub(super) async fn drop_only(&self, links: &Links, nodes: &[NodeNamespace]) -> Result<(), NetError> {
        let mut dropped = self.dropped.lock().await;
        let before = dropped.take();

        match &self.rules {
            _ if before.as_ref() == Some(links) => {}
            Rules::Bridge(rules) => rules.replace(links).await?,
            Rules::Receivers(rules) => rules.replace(before.as_ref(), links, nodes).await?,
        }

        *dropped = Some(links.clone());
        Ok(())
    }
}

impl fmt::Display for Firewall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rules {
            Rules::Bridge(_) => f.write_str("nftables on the bridge"),
            Rules::Receivers(rules) => write!(f, "iptables in each node's network ({rules})"),
        }
    }
}
