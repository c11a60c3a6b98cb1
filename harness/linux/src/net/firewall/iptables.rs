//! Link cuts by iptables and ip6tables: each receiver drops packets by the hardware address of their sender.
//!
//! That cuts all addresses of both families, multicast and broadcast. Frames that are not IP pass, and so do those from
//! a hardware address that a node has added. Each namespace has its own rules, so the links of a partition are not cut
//! at one instant.
//!
//! Some kernels, such as older ones of WSL 2, cannot match hardware addresses. There the rules name the IP addresses
//! that the sender was given. They would also drop what the switch delivers, so they serve for partitions only.

use std::fmt::{self, Write as _};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use tokio::process::Command;

use crate::net::address::{Links, address_of};
use crate::net::error::NetError;
use crate::net::veth::{NodeNamespace, global, hardware, link_local};
use crate::net::{enter_namespace, exec};
use crate::tasks::join_all;

/// The infixes of the programs' names. The variants use different parts of the kernel, which may have either. Some
/// systems have only one, under the plain name.
const VARIANTS: [&str; 3] = ["-nft", "-legacy", ""];

/// The legacy programs would create a lock in the machine's `/run`, which an ordinary user may not. No other program
/// changes these rules, so each locks a file of its own.
const PRIVATE_LOCK: (&str, &str) = ("XTABLES_LOCKFILE", "/proc/self/comm");

/// One variant of the programs that replace rules.
pub(super) struct ReceiverRules {
    programs: Vec<(Family, PathBuf)>,
    /// Set if senders are known by their hardware addresses.
    pub by_hardware: bool,
}

#[derive(Clone, Copy)]
enum Family {
    V4,
    V6,
}

impl ReceiverRules {
    /// Returns the variants that are installed, in the order in which they are to be tried.
    pub(super) fn installed(with_ipv6: bool) -> Vec<ReceiverRules> {
        let mut families = vec![(Family::V4, "iptables")];
        if with_ipv6 {
            families.push((Family::V6, "ip6tables"));
        }

        let find = |variant: &str, by_hardware| {
            let program =
                |(family, name): &(Family, &str)| Some((*family, exec::find(&format!("{name}{variant}-restore"))?));
            Some(ReceiverRules { programs: families.iter().map(program).collect::<Option<_>>()?, by_hardware })
        };

        let all = [true, false].map(|by_hardware| VARIANTS.map(|variant| find(variant, by_hardware)));
        all.into_iter().flatten().flatten().collect()
    }

    /// Changes the links that are dropped, in all namespaces at once. Those whose rules stay the same are left alone.
    pub(super) async fn replace(
        &self,
        before: Option<&Links>,
        after: &Links,
        nodes: &[NodeNamespace],
    ) -> Result<(), NetError> {
        let mut changes = Vec::new();
        for receiver in 0..=nodes.len() {
            for (family, program) in &self.programs {
                let rules = |links| self.rules(*family, receiver, links, nodes.len());
                if before.map(rules) != Some(rules(after)) {
                    changes.push(restore(program, rules(after), nodes.get(receiver)));
                }
            }
        }

        // All run to their end, so that none changes rules after a later change.
        join_all(changes).await.into_iter().collect()
    }

    /// Returns the input of a program that replaces the filter of one receiver, in one step.
    fn rules(&self, family: Family, receiver: usize, links: &Links, nodes: usize) -> String {
        let mut text = "*filter\n".to_owned();
        for sender in links.iter().filter(|(_, to)| *to == receiver).map(|(from, _)| address_of(*from, nodes)) {
            let source = match family {
                _ if self.by_hardware => {
                    format!("-m mac --mac-source {}", hardware(sender).map(|byte| format!("{byte:02x}")).join(":"))
                }
                Family::V4 => format!("-s {sender}"),
                Family::V6 => format!("-s {},{}", global(sender), link_local(sender)),
            };
            writeln!(text, "-A INPUT {source} -j DROP").expect("a string takes all");
        }

        text + "COMMIT\n"
    }
}

impl fmt::Display for ReceiverRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = self.programs[0].1.file_name().unwrap_or_default().display();
        write!(f, "{program}, by {} address", if self.by_hardware { "hardware" } else { "IP" })
    }
}

/// Replaces the rules of a node, or those of the clients.
async fn restore(program: &Path, text: String, node: Option<&NodeNamespace>) -> Result<(), NetError> {
    let mut command = Command::new(program);
    command.envs([PRIVATE_LOCK]);
    if let Some(node) = node {
        enter_namespace(&mut command, node.namespace.as_fd());
    }

    let place = node.map_or("the clients' network", |node| node.name.as_str());
    exec::feed(command, &text).await.map_err(|cause| NetError::Iptables { place: place.to_owned(), cause })
}
