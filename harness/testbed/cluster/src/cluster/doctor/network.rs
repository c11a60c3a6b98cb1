//! Checks of networks, and of the faults that act on them.
//!
//! Each builds a small network in a namespace of its own, so they can run at once, and beside a cluster.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use grudge_linux::grants::{Capability, Grant};
use grudge_linux::kernel::sched::{CloneFlags, unshare};
use grudge_linux::net::{
    self, Burst, GRANT_NET_ADMIN, HEADER, LinkConditions, MIN_PAYLOAD, NO_NET_ADMIN, Net, NetError, Wait,
};

use super::CapabilityState;

const GET_FIREWALL: &str = "allow any firewall (`--firewall`, GRUDGE_FIREWALL), load the kernel's packet filter \
                            (`sudo modprobe -a nf_tables xt_mac`), or install iptables \
                            (`sudo apt-get install iptables`)";
const GET_PACKET_SOCKETS: &str =
    "packet faults need the capability CAP_NET_RAW and packet sockets: `sudo modprobe af_packet`";
const GET_SOCKET_DESTRUCTION: &str = "resets need a kernel that was built with CONFIG_INET_DIAG_DESTROY";

/// Checks that nodes can be connected.
pub fn network() -> CapabilityState {
    if !net::may_configure_networks() {
        return CapabilityState::missing(NO_NET_ADMIN, GRANT_NET_ADMIN)
            .needing(&[Grant::Capability(Capability::NetAdmin)]);
    }

    match in_small_network(None, async |_| ()) {
        Ok(()) => CapabilityState::ok("bridges and veth pairs between network namespaces"),
        Err(why) => {
            CapabilityState::missing(why, "load the kernel's bridges and veth pairs: sudo modprobe bridge veth")
        }
    }
}

/// Checks that a firewall cuts a link.
pub fn partitions() -> CapabilityState {
    match in_small_network(None, async |net| net.firewall_name()) {
        Ok(Ok(firewall)) => CapabilityState::ok(firewall),
        Ok(Err(why)) => CapabilityState::degraded(why, GET_FIREWALL),
        Err(why) => without_network(why),
    }
}

/// Checks packet faults by injecting packet loss.
pub fn packets() -> CapabilityState {
    let check = async |net: &mut Net| {
        if let Err(why) = net.check_firewall_for_packets() {
            return CapabilityState::degraded(why, GET_FIREWALL);
        }

        let why = match measure_half_loss(net).await {
            // The range is wide enough that chance does not leave it.
            Ok(8..56) => return CapabilityState::ok("can be lost, delayed and changed by a switch in user space"),
            Ok(lost) => format!("the switch dropped {lost} of 64 packets instead of half"),
            Err(error) => format!("cannot inject packet faults: {error}"),
        };
        CapabilityState::degraded(why, GET_PACKET_SOCKETS)
    };

    in_small_network(Some(1), check).unwrap_or_else(|why| {
        CapabilityState::degraded(why, GET_PACKET_SOCKETS).needing(&[Grant::Capability(Capability::NetRaw)])
    })
}

/// Drops packets with a probability of one half, and returns how many of 64 were lost.
async fn measure_half_loss(net: &mut Net) -> Result<u32, NetError> {
    let link = (0, 1);
    net.apply_conditions(&BTreeMap::from([(link, LinkConditions { loss: 50, ..LinkConditions::default() })])).await?;

    let burst = Burst { packets: 64, bytes: HEADER + MIN_PAYLOAD, held_up: Duration::ZERO };
    let samples = net.sampler()?.sample(BTreeMap::from([(link, burst)]), Wait::ForAll).await?;
    Ok(samples.expect("nothing else changes this network")[&link].lost)
}

/// Checks that a connection can be reset.
pub fn resets() -> CapabilityState {
    match in_small_network(None, async |_| net::try_reset()) {
        Ok(Ok(())) => CapabilityState::ok("TCP connections can be reset"),
        Ok(Err(error)) => {
            CapabilityState::degraded(format!("cannot reset a connection: {error}"), GET_SOCKET_DESTRUCTION)
        }
        Err(why) => without_network(why),
    }
}

fn without_network(why: String) -> CapabilityState {
    CapabilityState::missing(why, "see `network` of `grudge doctor`")
}

/// Runs a check on a network of one node and the clients. A seed prepares it for packet faults.
fn in_small_network<T: Send + 'static>(
    packet_faults: Option<u64>,
    check: impl AsyncFnOnce(&mut Net) -> T + Send + 'static,
) -> Result<T, String> {
    let (sender, receiver) = mpsc::channel();
    let attempt = move || -> anyhow::Result<()> {
        // The threads that this one starts are in its namespace, too.
        unshare(CloneFlags::CLONE_NEWNET)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut net = runtime.block_on(Net::up(1, packet_faults))?;

        // The result does not wait for the deletion of the links, which takes longer than all the rest.
        drop(sender.send(runtime.block_on(check(&mut net))));
        Ok(())
    };

    let thread =
        std::thread::Builder::new().spawn(attempt).map_err(|error| format!("cannot start a thread: {error}"))?;
    receiver.recv().map_err(|_| match thread.join() {
        Ok(Err(error)) => error.to_string(),
        _ => "the check has panicked".to_owned(),
    })
}
