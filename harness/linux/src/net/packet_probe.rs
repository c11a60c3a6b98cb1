//! Numbered packets, and the count of their losses, duplicates, reordering, damage and delays.
//!
//! Two sentinels that packet faults spare follow each burst. One is passed on at once, so packets that arrive after it
//! were held up. The other waits for all packets of its link, so those that have not arrived before it are lost. No
//! count depends on a time limit, which a busy machine would exceed.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::Duration;

use super::address::Link;

/// The shortest payload of a packet.
pub const MIN_PAYLOAD: usize = 64;
/// The length of an IP header.
pub const HEADER: usize = 20;

/// Packets to send over a link.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    /// Number of packets.
    pub packets: u32,
    /// Size of each packet in bytes, IP header included.
    pub bytes: usize,
    /// Longest time that the link may hold a packet up.
    pub held_up: Duration,
}

/// The measurement of each link.
pub type Samples = BTreeMap<Link, Sample>;

/// The time at which a sample ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// When each packet has arrived or is lost.
    ForAll,
    /// When each packet has arrived, is lost, or is known to be held up.
    Briefly,
}

/// Measurement of a burst.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sample {
    /// Packets that were sent.
    pub sent: u32,
    /// Packets of which nothing arrived.
    pub lost: u32,
    /// Packets that had not arrived when the measurement ended, although some of them still could.
    pub held: u32,
    /// Packets that arrived after the sentinel that is not held up.
    pub delayed: u32,
    /// Packets that arrived more than once.
    pub twice: u32,
    /// Packets that arrived after a later one.
    pub overtaken: u32,
    /// Packets that arrived with a wrong bit.
    pub damaged: u32,
    /// The shortest and the longest transit time; none if no packet arrived whole.
    pub took: Option<(Duration, Duration)>,
    /// The speed of each burst.
    pub transfers: Vec<Transfer>,
    /// Set if a queue of the switch was full meanwhile, which loses packets.
    pub overflowed: bool,
}

/// The speed of one burst.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Transfer {
    /// Duration of the sending.
    pub sending: Duration,
    /// The time from the first sending to the last arrival.
    pub arriving: Duration,
    /// The bytes that arrived, each packet counted once.
    pub bytes: u64,
}

/// Content of a packet.
#[derive(Clone, Copy)]
pub(super) struct ProbePayload {
    pub round: u64,
    pub number: u32,
    pub role: Role,
    pub sent: Duration,
}

/// The purpose of a packet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A packet of the burst.
    Counted,
    /// The sentinel that is passed on at once.
    Prompt,
    /// The sentinel that waits for the burst.
    Last,
}

/// Packets of one link's burst that have arrived.
#[derive(Default)]
pub struct BurstArrivals {
    /// Number of arrivals of each packet, by its number.
    whole: Vec<u32>,
    /// Number of arrivals of each damaged payload.
    damaged: BTreeMap<Vec<u8>, u32>,
    /// Set once a sentinel has arrived: the link works, and the switch has read the burst.
    pub(super) has_sentinel: bool,
    /// Set once no more packets can arrive.
    pub(super) is_over: bool,
    delayed: u32,
    highest: Option<u32>,
    overtaken: u32,
    took: Option<(Duration, Duration)>,
    /// The times at which sending began and ended.
    pub(super) sent: Range<Duration>,
    last: Duration,
    bytes: u64,
}

/// Encodes packet `number` of round 0 as a payload of this length.
pub fn written(number: u32, bytes: usize) -> Vec<u8> {
    ProbePayload { round: 0, number, role: Role::Counted, sent: Duration::ZERO }.written(bytes)
}

/// Returns the sender and the payload of an IP packet.
pub fn opened(packet: &[u8]) -> Option<(Ipv4Addr, &[u8])> {
    let header = usize::from(packet.first()? & 0xf) * 4;
    let from: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    Some((Ipv4Addr::from(from), packet.get(header..)?))
}

impl ProbePayload {
    /// Encodes it as a payload of that many bytes, which ends in its checksum.
    pub(super) fn written(self, bytes: usize) -> Vec<u8> {
        let mut payload = vec![0x5a; bytes];
        payload[..8].copy_from_slice(&self.round.to_be_bytes());
        payload[8..12].copy_from_slice(&self.number.to_be_bytes());
        payload[12] = self.role as u8;
        payload[13..21].copy_from_slice(&(self.sent.as_nanos() as u64).to_be_bytes());

        let (text, sum) = payload.split_at_mut(bytes - 4);
        sum.copy_from_slice(&crc32fast::hash(text).to_be_bytes());
        payload
    }

    /// Decodes a payload; none if its checksum is wrong.
    fn read(payload: &[u8]) -> Option<ProbePayload> {
        let (text, sum) = payload.split_last_chunk()?;
        if crc32fast::hash(text) != u32::from_be_bytes(*sum) {
            return None;
        }

        Some(ProbePayload {
            round: u64::from_be_bytes(text.get(..8)?.try_into().ok()?),
            number: u32::from_be_bytes(text.get(8..12)?.try_into().ok()?),
            role: *[Role::Counted, Role::Prompt, Role::Last].get(usize::from(*text.get(12)?))?,
            sent: Duration::from_nanos(u64::from_be_bytes(text.get(13..21)?.try_into().ok()?)),
        })
    }
}

impl BurstArrivals {
    /// Starts counting the arrivals of this number of packets.
    pub fn of(packets: usize) -> BurstArrivals {
        BurstArrivals { whole: vec![0; packets], ..BurstArrivals::default() }
    }

    /// Counts a packet that has arrived at `now`, unless it belongs to another round than `round`.
    pub fn note(&mut self, round: u64, payload: &[u8], now: Duration) {
        match ProbePayload::read(payload) {
            Some(probe) if probe.round != round => {}
            Some(ProbePayload { role: role @ (Role::Prompt | Role::Last), .. }) => {
                self.has_sentinel = true;
                self.is_over |= role == Role::Last;
            }
            Some(probe) => {
                let Some(times) = self.whole.get_mut(probe.number as usize) else { return };
                *times += 1;

                // Only the first copy of a packet counts for the order and the rate.
                if *times == 1 {
                    self.overtaken += u32::from(self.highest > Some(probe.number));
                    self.highest = self.highest.max(Some(probe.number));
                    self.arrived(payload.len(), now);
                }

                let took = now.saturating_sub(probe.sent);
                let (shortest, longest) = self.took.unwrap_or((took, took));
                self.took = Some((shortest.min(took), longest.max(took)));
            }
            None => {
                // At most one flipped bit, which may be in the number of the round; other payloads are of an earlier
                // round.
                let claimed = payload.first_chunk().map(|round| u64::from_be_bytes(*round));
                if claimed.is_some_and(|claimed| (claimed ^ round).count_ones() <= 1) {
                    let times = self.damaged.entry(payload.to_vec()).or_default();
                    *times += 1;
                    if *times == 1 {
                        self.arrived(payload.len(), now);
                    }
                }
            }
        }
    }

    fn arrived(&mut self, payload: usize, now: Duration) {
        self.bytes += (payload + HEADER) as u64;
        self.delayed += u32::from(self.has_sentinel);
        self.last = now;
    }

    fn distinct(&self) -> usize {
        self.whole.iter().filter(|times| **times > 0).count() + self.damaged.len()
    }

    /// Returns the measurement so far. Missing packets count as held until the burst is over, and then as lost.
    pub fn counted(&self) -> Sample {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let twice = self.whole.iter().chain(self.damaged.values()).filter(|times| **times > 1).count();
        let missing = count(self.whole.len().saturating_sub(self.distinct()));
        let transfer = Transfer {
            sending: self.sent.end - self.sent.start,
            arriving: self.last.saturating_sub(self.sent.start),
            bytes: self.bytes,
        };

        Sample {
            sent: count(self.whole.len()),
            lost: if self.is_over { missing } else { 0 },
            held: if self.is_over { 0 } else { missing },
            delayed: self.delayed,
            twice: count(twice),
            overtaken: self.overtaken,
            damaged: count(self.damaged.len()),
            took: self.took,
            transfers: vec![transfer],
            overflowed: false,
        }
    }
}

impl Sample {
    /// Adds the measurement of another burst.
    pub fn add(&mut self, other: Sample) {
        self.took = match (self.took, other.took) {
            (Some((min, max)), Some((other_min, other_max))) => Some((min.min(other_min), max.max(other_max))),
            (one, another) => one.or(another),
        };

        self.sent += other.sent;
        self.lost += other.lost;
        self.held += other.held;
        self.delayed += other.delayed;
        self.twice += other.twice;
        self.overtaken += other.overtaken;
        self.damaged += other.damaged;
        self.transfers.extend(other.transfers);
        self.overflowed |= other.overflowed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(number: u32) -> ProbePayload {
        ProbePayload { round: 7, number, role: Role::Counted, sent: Duration::from_millis(u64::from(number)) }
    }

    #[test]
    fn arrivals_are_counted_by_their_fate() {
        let mut seen = BurstArrivals::of(5);
        for number in [0, 2, 1, 1] {
            seen.note(7, &probe(number).written(64), Duration::from_millis(10));
        }

        let mut wrong = probe(3).written(64);
        wrong[30] ^= 4;
        seen.note(7, &wrong, Duration::from_millis(12));
        seen.note(7, &ProbePayload { round: 6, ..probe(4) }.written(64), Duration::from_millis(12));
        seen.note(7, &ProbePayload { role: Role::Last, ..probe(0) }.written(64), Duration::from_millis(13));

        let sample = seen.counted();
        assert_eq!((sample.sent, sample.lost, sample.twice), (5, 1, 1));
        assert_eq!((sample.overtaken, sample.damaged), (1, 1));
        assert_eq!(sample.took, Some((Duration::from_millis(8), Duration::from_millis(10))));
        assert_eq!((sample.transfers[0].arriving, sample.transfers[0].bytes), (Duration::from_millis(12), 4 * 84));
    }

    #[test]
    fn no_packet_is_lost_before_the_last_sentinel_has_arrived() {
        let mut seen = BurstArrivals::of(5);
        seen.note(7, &ProbePayload { role: Role::Prompt, ..probe(0) }.written(64), Duration::ZERO);
        seen.note(7, &probe(0).written(64), Duration::from_secs(60));

        let sample = seen.counted();
        assert_eq!((sample.lost, sample.held, sample.delayed), (0, 4, 1));
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let whole = probe(3).written(64);
        for bit in 0..64 * 8 {
            let mut wrong = whole.clone();
            wrong[bit / 8] ^= 1 << (bit % 8);
            let mut seen = BurstArrivals::of(5);
            seen.note(7, &wrong, Duration::ZERO);
            assert_eq!(seen.counted().damaged, 1, "bit {bit}");
        }
    }
}
