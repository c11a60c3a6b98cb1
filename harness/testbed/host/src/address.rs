//! Chooses the cluster address of each host.
//!
//! The address at which `ssh` reaches a machine is often not one at which the machines reach each other: under
//! VirtualBox every machine has 10.0.2.15 there. A cluster needs a network in which each host has an address of its
//! own, preferably one that `ssh` does not use, so that partitions cannot affect the control connection.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// One address of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    /// Name of the device: `eth1`.
    pub name: String,
    /// The address.
    pub address: Ipv4Addr,
    /// Length of the network's prefix in bits.
    pub prefix: u8,
}

/// Addresses of a host.
#[derive(Clone, Debug)]
pub struct HostAddresses {
    /// Name of the host in messages.
    pub host: String,
    /// The address at which `ssh` has reached it, as the host sees it.
    pub control: Option<Ipv4Addr>,
    /// All addresses except those of the loopback.
    pub interfaces: Vec<Interface>,
}

/// Reason why no network can be chosen.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum AddressError {
    /// The hosts share no suitable network.
    #[error("the hosts have no common network in which each has its own IPv4 address: {hosts}")]
    None {
        /// The hosts with their addresses.
        hosts: String,
    },
    /// Several networks are suitable.
    #[error("the hosts share several networks; choose one with --network: {}", candidates.join(", "))]
    Several {
        /// Each with the addresses in it.
        candidates: Vec<String>,
    },
    /// The requested network is unsuitable.
    #[error("--network {network} cannot be used: {problem}; {hosts}")]
    Unfit {
        /// The requested network.
        network: Ipv4Net,
        /// The reason.
        problem: String,
        /// The hosts with their addresses.
        hosts: String,
    },
}

/// Returns the cluster address of each host: in the requested network, or else in the only suitable one.
///
/// # Errors
/// No network is suitable, several are, or the requested one is not.
pub fn choose(hosts: &[HostAddresses], network: Option<Ipv4Net>) -> Result<Vec<Ipv4Addr>, AddressError> {
    if let Some(network) = network {
        let unfit = |problem| AddressError::Unfit { network, problem, hosts: described(hosts) };
        return addresses(hosts, network).map_err(unfit);
    }

    // Choices are keyed by their addresses, so networks that differ only in their prefix are one choice.
    let mut apart = BTreeMap::new();
    let mut with_control = BTreeMap::new();
    for network in networks(hosts) {
        let Ok(addresses) = addresses(hosts, network) else { continue };
        let has_control = hosts.iter().any(|host| host.control.is_some_and(|control| network.contains(&control)));
        let choices = if has_control { &mut with_control } else { &mut apart };
        choices.entry(addresses).or_insert(network);
    }

    // The network that `ssh` uses is taken only if there is no other.
    let mut choices = if apart.is_empty() { with_control } else { apart };
    match choices.pop_first() {
        None => Err(AddressError::None { hosts: described(hosts) }),
        Some((addresses, _)) if choices.is_empty() => Ok(addresses),
        Some(first) => {
            let all = [first].into_iter().chain(choices);
            let candidates = all.map(|(addresses, network)| format!("{network} ({})", joined(&addresses)));
            Err(AddressError::Several { candidates: candidates.collect() })
        }
    }
}

/// Returns all networks in which a host has an address, the narrowest first.
fn networks(hosts: &[HostAddresses]) -> Vec<Ipv4Net> {
    let all = hosts.iter().flat_map(|host| &host.interfaces).filter_map(network_of);
    let mut networks: Vec<Ipv4Net> = all.collect();
    networks.sort_by_key(|network| (std::cmp::Reverse(network.prefix_len()), *network));
    networks.dedup();
    networks
}

/// Returns the network of an address, unless that is a loopback or link-local one.
fn network_of(interface: &Interface) -> Option<Ipv4Net> {
    let is_local = interface.address.is_loopback() || interface.address.is_link_local();
    Ipv4Net::new(interface.address, interface.prefix).ok().filter(|_| !is_local).map(|network| network.trunc())
}

/// Returns the address of each host in a network, or the reason why it is unsuitable.
fn addresses(hosts: &[HostAddresses], network: Ipv4Net) -> Result<Vec<Ipv4Addr>, String> {
    let mut addresses: Vec<Ipv4Addr> = Vec::new();
    for host in hosts {
        let inside =
            || host.interfaces.iter().map(|interface| interface.address).filter(|address| network.contains(address));

        // Of several addresses in the network, one that `ssh` does not use is preferred.
        let apart = inside().find(|address| Some(*address) != host.control);
        let address = apart.or(inside().next()).ok_or_else(|| format!("{} has no address in it", host.host))?;
        if let Some(other) = addresses.iter().position(|taken| *taken == address) {
            return Err(format!("{} and {} have the same address in it", hosts[other].host, host.host));
        }

        addresses.push(address);
    }

    Ok(addresses)
}

fn described(hosts: &[HostAddresses]) -> String {
    let of = |host: &HostAddresses| {
        let all = host
            .interfaces
            .iter()
            .map(|interface| format!("{}/{} ({})", interface.address, interface.prefix, interface.name));
        let all = all.collect::<Vec<_>>().join(" ");
        format!("{} has {}", host.host, if all.is_empty() { "none" } else { &all })
    };
    hosts.iter().map(of).collect::<Vec<_>>().join("; ")
}

fn joined(addresses: &[Ipv4Addr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses hosts n1, n2, …, each given by its addresses; a star marks the one that `ssh` uses.
    fn hosts(written: &[&str]) -> Vec<HostAddresses> {
        let address = |text: &str| text.split('/').next().expect("a word").parse().expect("an address");
        let host = |(index, text): (usize, &&str)| HostAddresses {
            host: format!("n{}", index + 1),
            control: text.split_whitespace().find_map(|word| word.strip_prefix('*')).map(address),
            interfaces: text
                .split_whitespace()
                .map(|word| word.trim_start_matches('*'))
                .enumerate()
                .map(|(index, word)| Interface {
                    name: format!("eth{index}"),
                    address: address(word),
                    prefix: word.split_once('/').expect("a prefix").1.parse().expect("a number"),
                })
                .collect(),
        };
        written.iter().enumerate().map(host).collect()
    }

    #[test]
    fn the_cluster_uses_the_network_in_which_all_hosts_differ() {
        let table: [(&str, &[&str], Option<&str>, &str); 9] = [
            (
                "VirtualBox: the same address behind each NAT",
                &["*10.0.2.15/24 192.168.56.11/24", "*10.0.2.15/24 192.168.56.12/24"],
                None,
                "192.168.56.11 192.168.56.12",
            ),
            (
                "libvirt: a management network, and a private one",
                &["*192.168.121.7/24 192.168.56.11/24", "*192.168.121.9/24 192.168.56.12/24"],
                None,
                "192.168.56.11 192.168.56.12",
            ),
            ("one network for all", &["*10.1.0.4/16", "*10.1.3.5/16"], None, "10.1.0.4 10.1.3.5"),
            (
                "a bridge of containers is the same everywhere",
                &["*10.1.0.4/16 172.17.0.1/16", "*10.1.0.5/16 172.17.0.1/16"],
                None,
                "10.1.0.4 10.1.0.5",
            ),
            (
                "loopback and link-local addresses are ignored",
                &["*10.1.0.4/16 127.0.0.2/8 169.254.1.1/16", "*10.1.0.5/16 127.0.0.3/8 169.254.1.2/16"],
                None,
                "10.1.0.4 10.1.0.5",
            ),
            (
                "prefixes that differ are one choice",
                &["*10.0.2.15/24 10.1.0.4/16", "*10.0.2.15/24 10.1.0.5/24"],
                None,
                "10.1.0.4 10.1.0.5",
            ),
            (
                "a second address in the network of ssh",
                &["*10.1.0.4/16 10.1.9.4/16", "*10.1.0.5/16 10.1.9.5/16"],
                None,
                "10.1.9.4 10.1.9.5",
            ),
            (
                "the requested network, although ssh uses it",
                &["*10.1.0.4/16 10.2.0.4/16", "*10.1.0.5/16 10.2.0.5/16"],
                Some("10.1.0.0/16"),
                "10.1.0.4 10.1.0.5",
            ),
            ("one of several", &["10.1.0.4/16 10.2.0.4/16"], Some("10.2.0.0/24"), "10.2.0.4"),
        ];

        for (name, written, network, wanted) in table {
            let network = network.map(|network| network.parse().expect("a network"));
            assert_eq!(joined(&choose(&hosts(written), network).expect(name)), wanted, "{name}");
        }
    }

    #[test]
    fn an_unsuitable_network_is_refused_with_the_addresses_of_the_hosts() {
        let table: [(&[&str], Option<&str>, &str); 5] = [
            (
                &["10.1.0.4/16 10.2.0.4/16 *10.0.2.15/24", "10.1.0.5/16 10.2.0.5/16 *10.0.2.15/24"],
                None,
                "the hosts share several networks; choose one with --network: 10.1.0.0/16 (10.1.0.4 \
                 10.1.0.5), 10.2.0.0/16 (10.2.0.4 10.2.0.5)",
            ),
            (
                &["*10.0.2.15/24", "*10.0.2.15/24"],
                None,
                "the hosts have no common network in which each has its own IPv4 address: n1 has \
                 10.0.2.15/24 (eth0); n2 has 10.0.2.15/24 (eth0)",
            ),
            (&["10.1.0.4/16", ""], None, "n1 has 10.1.0.4/16 (eth0); n2 has none"),
            (
                &["10.1.0.4/16", "10.1.0.5/16"],
                Some("10.9.0.0/16"),
                "--network 10.9.0.0/16 cannot be used: n1 has no address in it; n1 has 10.1.0.4/16 (eth0); n2 has \
                 10.1.0.5/16 (eth0)",
            ),
            (&["10.1.0.4/16", "10.1.0.4/16"], Some("10.1.0.0/16"), "n1 and n2 have the same address in it"),
        ];

        for (written, network, wanted) in table {
            let network = network.map(|network| network.parse().expect("a network"));
            let error = choose(&hosts(written), network).expect_err(wanted).to_string();
            assert!(error.contains(wanted), "{error}");
        }
    }
}
