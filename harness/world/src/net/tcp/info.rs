//! The option `TCP_INFO` (tcp(7)).

use std::time::Duration;

use super::pacing::ACKNOWLEDGEMENT_DELAY;
use super::{Connection, State};
use crate::abi::TcpInfo;
use crate::net::Role;
use crate::net::interfaces::path_mtu;
use crate::net::table::KernelState;

impl Role {
    pub(in crate::net) fn tcp_info(&self) -> TcpInfo {
        match self {
            Role::Connection(connection) => connection.info(),
            Role::Listener(listener) => TcpInfo {
                state: KernelState::Listen as u8,
                unacknowledged: listener.queue.len() as u32,
                selectively_acknowledged: listener.backlog as u32,
                ..TcpInfo::default()
            },
            Role::Idle | Role::Mailbox(_) => TcpInfo { state: KernelState::Unconnected as u8, ..TcpInfo::default() },
        }
    }
}

impl Connection {
    pub(in crate::net) fn kernel_state(&self) -> KernelState {
        match self.state {
            State::Open if self.input.has_ended() => KernelState::CloseWait,
            State::Open if self.output.end.is_some() => KernelState::FinWait,
            State::Open => KernelState::Established,
            State::Connecting => KernelState::SynSent,
            State::Accepting(_) => KernelState::SynReceived,
            State::Closed => KernelState::Unconnected,
        }
    }

    fn info(&self) -> TcpInfo {
        // No time is zero, although packets take none within a host.
        let microseconds = |time: Duration| (time.as_micros() as u32).max(1);
        let packet = self.packet_bytes();

        TcpInfo {
            state: self.kernel_state() as u8,
            retransmissions: self.output.retries as u8,
            timeout: microseconds(self.round_trip.timeout()),
            delay_of_acknowledgements: microseconds(ACKNOWLEDGEMENT_DELAY),
            sent_segment_bytes: packet as u32,
            received_segment_bytes: packet as u32,
            advertised_segment_bytes: packet as u32,
            unacknowledged: (self.output.sent - self.output.acknowledged).div_ceil(packet) as u32,
            path_mtu: path_mtu(self.ends.host == self.peer_host),
            round_trip: microseconds(self.round_trip.smoothed),
            round_trip_variation: microseconds(self.round_trip.variation),
            slow_start_threshold: i32::MAX as u32,
            congestion_window: (self.congestion.bytes / packet) as u32,
            acknowledged_bytes: self.output.acknowledged,
            received_bytes: self.input.next,
            ..TcpInfo::default()
        }
    }
}
