//! A switch in user space, which applies packet faults to Ethernet frames: to all protocols, addresses and families.
//!
//! The [firewall](super::firewall) drops what is sent over a treated link, as if it were cut. The switch has copied
//! each such frame where it entered the bridge, and delivers the copy itself:
//!
//! ```text
//!   n1 ──▶ n1's port ──▶ bridge ──✗
//!              │
//!              └─ copy ──▶ core ──▶ n2's port ──▶ n2
//!                            └────▶ a port of its own ──▶ bridge ──▶ clients
//! ```
//!
//! A frame for a group is treated on each link separately. The kernel copies no frames of untreated links, which cross
//! the bridge as always.
//!
//! [`core`] decides and has no clock; [`driver`] is the thread. The socket and the thread end with the harness.

pub mod core;
pub mod frame;

cfg_select! {
    target_os = "linux" => {
        mod driver;
        mod ports;
        mod socket;

        pub(super) use driver::{RunningSwitch, Switch};
        pub(super) use ports::Ports;
        pub(super) use socket::enlarge_buffer;
    }
    _ => {}
}

use std::time::Duration;

pub use core::{BUCKET, HELD_BACK, PacketCounters, QUEUE};

/// Packet faults of one directed link; none by default.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LinkConditions {
    /// Percentage of packets that are lost.
    pub loss: u8,
    /// Percentage of packets that are duplicated.
    pub duplicate: u8,
    /// Percentage of packets that are held back, so that later ones overtake them.
    pub late: u8,
    /// Percentage of packets with one flipped bit.
    pub corrupt: u8,
    /// Delay of each packet.
    pub delay: Duration,
    /// Largest random delay added to that. The order is kept.
    pub jitter: Duration,
    /// Limit of the rate, in kilobits a second.
    pub rate: Option<u32>,
}

impl LinkConditions {
    /// Returns the conditions of a link on which packets meet these faults and, independently, those of `other`.
    pub fn and(&self, other: &LinkConditions) -> LinkConditions {
        // The share that is spared is rounded up, so that two faults never hit all packets unless one of them does.
        let either = |first: u8, second: u8| {
            let spared =
                (u32::from(100_u8.saturating_sub(first)) * u32::from(100_u8.saturating_sub(second))).div_ceil(100);
            100 - spared as u8
        };

        LinkConditions {
            loss: either(self.loss, other.loss),
            duplicate: either(self.duplicate, other.duplicate),
            late: either(self.late, other.late),
            corrupt: either(self.corrupt, other.corrupt),
            delay: self.delay + other.delay,
            jitter: self.jitter + other.jitter,
            rate: self.rate.into_iter().chain(other.rate).min(),
        }
    }

    /// Returns the longest time that a packet is delayed, without waiting for the rate.
    pub fn longest(&self) -> Duration {
        let late = if self.late > 0 { Duration::from_nanos(HELD_BACK.end) } else { Duration::ZERO };
        self.delay + self.jitter + late
    }
}
