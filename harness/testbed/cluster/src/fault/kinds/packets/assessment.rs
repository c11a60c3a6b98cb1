//! Decides if packets are treated as a fault asks, from the results of numbered bursts.
//!
//! Shares are tested by the bound of Chernoff and Hoeffding: at most `exp(-n·D(seen‖asked))` of all samples of `n`
//! packets deviate as much as this one (D is the Kullback–Leibler divergence). A sample that is rarer than
//! [`IMPROBABLE`] is rejected. Every effect that was asked for must have been seen, too: a link is sampled until it
//! was, at most so often that an active fault would have shown it but for the same improbability. An effect that was
//! not asked for must not have been seen at all. So an active fault is refused less than once in 10⁹ times even with
//! hundreds of links, and an inactive one always.

use std::time::Duration;

use grudge_linux::net::{BUCKET, Burst, HEADER, LinkConditions, MIN_PAYLOAD, QUEUE, Sample, Transfer, Wait};

/// The negative logarithm of the smallest accepted probability: e⁻³⁰ is 10⁻¹³.
const IMPROBABLE: f64 = 30.0;
/// Packets in the first burst.
const FIRST_BURST: u32 = 32;
/// The most packets in a later one. More would fill the small buffers of an ordinary user's sockets.
const MAX_BURST: u32 = 256;
/// Length of the longest packet in bytes, its header included.
const MAX_PACKET_BYTES: usize = 1_428;
/// The most packets that are sent to measure a rate limit.
const MAX_RATE_PACKETS: u64 = 1_400;
/// Milliseconds of data with which a rate limit is measured.
const RATE_SAMPLE_MS: u64 = 100;
/// Number of bursts that try to measure a rate limit. One whose sender was stalled says nothing.
const RATE_ATTEMPTS: usize = 8;
/// A shorter transfer says nothing about a rate.
const MIN_TRANSFER_TIME: Duration = Duration::from_millis(20);

/// The result of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Assessment {
    /// Every effect is as asked, and every one was seen.
    Confirmed,
    /// An effect has not been seen yet.
    Inconclusive(String),
    /// An effect is not as asked.
    Rejected(String),
}

/// Tests a sample of a link against the treatment that was asked for.
pub(super) fn assess(asked: &LinkConditions, seen: &Sample) -> Assessment {
    let missing = seen.lost + seen.held;
    let arrived = seen.sent - missing;

    // Packets that are still held may be lost or not. More may be lost than was asked if a queue is full.
    let loss = f64::from(asked.loss) / 100.0;
    if share(missing, seen.sent) < loss && improbable(missing, seen.sent, asked.loss) {
        return wrong(missing, seen.sent, "were lost", asked.loss);
    }
    if share(seen.lost, seen.sent) > loss && !seen.overflowed && improbable(seen.lost, seen.sent, asked.loss) {
        return wrong(seen.lost, seen.sent, "were lost", asked.loss);
    }

    if improbable(seen.damaged, arrived, asked.corrupt) {
        return wrong(seen.damaged, arrived, "were corrupted", asked.corrupt);
    }
    if improbable(seen.twice, arrived, asked.duplicate) {
        return wrong(seen.twice, arrived, "were duplicated", asked.duplicate);
    }

    // A late packet is overtaken only if another follows in time, so too few reorderings are no reason to reject.
    let too_many = share(seen.overtaken, arrived) > f64::from(asked.late) / 100.0;
    if asked.late > 0 && too_many && improbable(seen.overtaken, arrived, asked.late) {
        return wrong(seen.overtaken, arrived, "were reordered", asked.late);
    }
    if let Some((shortest, _)) = seen.took.filter(|(shortest, _)| *shortest < asked.delay) {
        return Assessment::Rejected(format!("a packet took {shortest:.1?} instead of at least {:?}", asked.delay));
    }

    rate(asked, seen).unwrap_or_else(|| all_seen(asked, seen))
}

/// Returns true if packets were treated in any way.
pub(super) fn shows_effect(seen: &Sample) -> bool {
    [seen.lost, seen.held, seen.delayed, seen.twice, seen.overtaken, seen.damaged].iter().any(|count| *count > 0)
}

/// Checks that every effect that was asked for was seen.
fn all_seen(asked: &LinkConditions, seen: &Sample) -> Assessment {
    // An effect can be required only if the others let some packets arrive that could show it.
    let whole = asked.loss < 100 && asked.corrupt < 100;
    let longest = seen.took.map(|(_, longest)| longest);
    let missing = [
        (asked.loss > 0 && seen.lost == 0, "was lost"),
        (asked.loss < 100 && asked.corrupt > 0 && seen.damaged == 0, "was corrupted"),
        (asked.loss < 100 && asked.duplicate > 0 && seen.twice == 0, "was duplicated"),
        (whole && asked.late > 0 && seen.overtaken == 0, "was reordered"),
        (whole && !asked.delay.is_zero() && longest.is_none(), "arrived"),
        (
            whole && !asked.jitter.is_zero() && longest < Some(asked.delay + asked.jitter / 4),
            "was delayed by the jitter",
        ),
    ];

    match missing.iter().find(|(missing, _)| *missing) {
        Some((_, what)) => Assessment::Inconclusive(format!("none of {} packets {what}", seen.sent)),
        None => Assessment::Confirmed,
    }
}

/// Tests the rate limit; none if it is kept.
fn rate(asked: &LinkConditions, seen: &Sample) -> Option<Assessment> {
    let rate = measurable_rate(asked)?;
    let Some(transfer) = seen.transfers.iter().find(|transfer| is_telling(transfer, rate)) else {
        let bursts = seen.transfers.len();
        return Some(Assessment::Inconclusive(format!("none of {bursts} bursts was much faster than {rate} kbit/s")));
    };

    let Transfer { arriving, bytes, .. } = *transfer;
    let min_time = min_time(transfer, rate);
    if arriving >= min_time {
        return None;
    }

    Some(Assessment::Rejected(format!("{bytes} bytes arrived in {arriving:.1?} instead of at least {min_time:.1?}")))
}

/// Returns the rate limit, if any packets arrive that could show it.
fn measurable_rate(asked: &LinkConditions) -> Option<u32> {
    asked.rate.filter(|_| asked.loss < 100)
}

/// Returns true if a burst was long enough to measure a rate, and was sent much faster than that allows.
fn is_telling(transfer: &Transfer, rate: u32) -> bool {
    min_time(transfer, rate) >= MIN_TRANSFER_TIME.max(2 * transfer.sending)
}

/// Returns the time that a burst must take. The token bucket lets its first bytes pass at once.
fn min_time(transfer: &Transfer, rate: u32) -> Duration {
    transfer_time(rate, transfer.bytes.saturating_sub(BUCKET))
}

fn transfer_time(rate: u32, bytes: u64) -> Duration {
    Duration::from_micros(bytes * 8_000 / u64::from(rate.max(1)))
}

/// Returns the defect of a link that should have none, where the shortest delay of any other link is `min_delay`.
pub(super) fn unexpected(seen: &Sample, min_delay: Option<Duration>) -> Option<String> {
    let shortest = seen.took.map(|(shortest, _)| shortest);
    let delayed = min_delay.is_some_and(|min_time| shortest >= Some(min_time));
    let defects =
        [(seen.lost, "lost"), (seen.held, "held up"), (seen.damaged, "corrupted"), (seen.twice, "duplicated")];
    match defects.iter().find(|(count, _)| *count > 0) {
        Some((count, what)) => Some(format!("{count} of {} packets were {what} on a link without a fault", seen.sent)),
        None if delayed => {
            Some(format!("no packet took less than {:.1?} on a link without a fault", shortest.unwrap_or_default()))
        }
        None => None,
    }
}

/// Returns true if an active fault would have shown all its effects in this sample.
pub(super) fn is_exhausted(asked: &LinkConditions, seen: &Sample) -> bool {
    seen.sent >= max_packets(asked) && (asked.rate.is_none() || seen.transfers.len() >= RATE_ATTEMPTS)
}

/// Returns the number of packets after which an active fault has shown all its effects.
fn max_packets(asked: &LinkConditions) -> u32 {
    let part = |percent: u8| f64::from(percent) / 100.0;
    let arrives = 1.0 - part(asked.loss);
    let whole = arrives * (1.0 - part(asked.corrupt));
    let held_up = !asked.delay.is_zero() || !asked.jitter.is_zero();
    let rarest = [
        part(asked.loss),
        arrives * part(asked.corrupt),
        arrives * part(asked.duplicate),
        // The last packets of a burst cannot be overtaken.
        whole * part(asked.late) / 2.0,
        whole * if held_up { 0.75 } else { 0.0 },
    ];

    // An effect of probability p is missed in n packets with probability below exp(-n·p).
    let rarest = rarest.into_iter().filter(|part| *part > 0.0).fold(1.0, f64::min);
    FIRST_BURST.max((IMPROBABLE / rarest).ceil() as u32)
}

/// Returns the next burst over a link, after what was seen there so far.
pub(super) fn burst(asked: &LinkConditions, seen: &Sample, wait: Wait) -> Burst {
    // Each further burst doubles the sample.
    let doubling = seen.sent.clamp(FIRST_BURST, MAX_BURST);
    let unmeasured_rate = measurable_rate(asked).filter(|rate| !seen.transfers.iter().any(|it| is_telling(it, *rate)));

    let (packets, bytes) = match (unmeasured_rate, wait) {
        (None, _) => (doubling, HEADER + MIN_PAYLOAD),
        // It must empty the token bucket, so that packets are held up.
        (Some(rate), Wait::Briefly) => (rate_packets(rate, asked.loss, seen).min(doubling), MAX_PACKET_BYTES),
        (Some(rate), Wait::ForAll) => (rate_packets(rate, asked.loss, seen), MAX_PACKET_BYTES),
    };

    let queued = asked.rate.map_or(Duration::ZERO, |rate| {
        transfer_time(rate, u64::from(packets) * bytes as u64) + QUEUE.max(transfer_time(rate, 4 * BUCKET))
    });

    Burst { packets, bytes, held_up: asked.longest() + queued }
}

/// Returns the number of full packets that empty the token bucket and then keep a link busy. Each attempt sends more,
/// so that a stall of the sender matters less.
fn rate_packets(rate: u32, loss: u8, seen: &Sample) -> u32 {
    let attempt = seen.transfers.len() as u64 + 1;
    let arriving = 2 * BUCKET + attempt * u64::from(rate) * RATE_SAMPLE_MS / 8;
    let sent = arriving * 100 / u64::from(100 - loss);
    sent.div_ceil(MAX_PACKET_BYTES as u64).min(MAX_RATE_PACKETS) as u32
}

fn wrong(count: u32, of: u32, what: &str, percent: u8) -> Assessment {
    Assessment::Rejected(format!("{count} of {of} packets {what} instead of {percent} %"))
}

fn share(count: u32, of: u32) -> f64 {
    if of == 0 { 0.0 } else { f64::from(count) / f64::from(of) }
}

/// Returns true if hardly any sample deviates as much as this one.
fn improbable(count: u32, of: u32, percent: u8) -> bool {
    let seen = share(count, of);
    let asked = f64::from(percent) / 100.0;

    // This is the Kullback–Leibler divergence of two Bernoulli distributions, with 0·ln 0 taken as 0.
    let term = |seen: f64, asked: f64| if seen == 0.0 { 0.0 } else { seen * (seen / asked).ln() };
    let divergence = term(seen, asked) + term(1.0 - seen, 1.0 - asked);
    of > 0 && f64::from(of) * divergence > IMPROBABLE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(sent: u32) -> Sample {
        Sample { sent, took: Some((Duration::from_micros(50), Duration::from_micros(80))), ..Sample::default() }
    }

    #[test]
    fn unaffected_packets_confirm_no_fault() {
        let milliseconds = Duration::from_millis;
        let asked = [
            LinkConditions { loss: 1, ..LinkConditions::default() },
            LinkConditions { duplicate: 1, ..LinkConditions::default() },
            LinkConditions { late: 1, ..LinkConditions::default() },
            LinkConditions { corrupt: 1, ..LinkConditions::default() },
            LinkConditions { delay: milliseconds(1), ..LinkConditions::default() },
            LinkConditions { jitter: milliseconds(1), ..LinkConditions::default() },
        ];

        for asked in asked {
            for sent in [32, 64, 1_000, max_packets(&asked)] {
                assert_ne!(assess(&asked, &sample(sent)), Assessment::Confirmed, "{asked:?} after {sent}");
            }
        }
    }

    #[test]
    fn a_rate_is_confirmed_by_the_time_of_a_transfer() {
        let asked = LinkConditions { rate: Some(1_000), ..LinkConditions::default() };
        let Burst { packets, bytes, .. } = burst(&asked, &Sample::default(), Wait::ForAll);
        let bytes = u64::from(packets) * bytes as u64;
        let min_time = transfer_time(1_000, bytes - BUCKET);
        let crossed_in = |arriving| {
            let transfers = vec![Transfer { sending: Duration::ZERO, arriving, bytes }];
            Sample { transfers, ..sample(packets) }
        };

        assert_eq!(assess(&asked, &crossed_in(min_time)), Assessment::Confirmed);
        assert!(matches!(assess(&asked, &crossed_in(min_time / 2)), Assessment::Rejected(_)));
    }

    #[test]
    fn a_rate_is_measured_again_after_a_stalled_sender() {
        let asked = LinkConditions { rate: Some(1_000), ..LinkConditions::default() };
        let second = Duration::from_secs(1);
        let stalled = Transfer { sending: second, arriving: second, bytes: 50_000 };
        let mut seen = Sample { transfers: vec![stalled], ..sample(35) };

        assert!(matches!(assess(&asked, &seen), Assessment::Inconclusive(_)), "it was not sent faster");
        assert!(!is_exhausted(&asked, &seen));
        assert_eq!(burst(&asked, &seen, Wait::ForAll).bytes, MAX_PACKET_BYTES);

        seen.add(Sample { transfers: vec![Transfer { sending: Duration::ZERO, ..stalled }], ..sample(35) });
        assert_eq!(assess(&asked, &seen), Assessment::Confirmed);
    }

    #[test]
    fn packets_that_are_still_held_contradict_no_share() {
        let asked = LinkConditions { loss: 20, delay: Duration::from_secs(4), ..LinkConditions::default() };
        let seen = Sample { sent: 1_000, held: 1_000, ..Sample::default() };
        assert!(matches!(assess(&asked, &seen), Assessment::Inconclusive(_)));
    }

    #[test]
    fn losses_in_a_full_queue_contradict_no_fault() {
        let asked = LinkConditions { duplicate: 50, ..LinkConditions::default() };
        let seen = Sample { lost: 500, twice: 250, ..sample(1_000) };
        assert!(matches!(assess(&asked, &seen), Assessment::Rejected(_)));
        assert_eq!(assess(&asked, &Sample { overflowed: true, ..seen }), Assessment::Confirmed);
    }

    #[test]
    fn only_shares_far_off_are_rejected() {
        let asked = LinkConditions { loss: 20, ..LinkConditions::default() };
        let lost = |lost| assess(&asked, &Sample { lost, ..sample(1_000) });
        assert_eq!(lost(200), Assessment::Confirmed);
        assert_eq!(lost(260), Assessment::Confirmed, "a sample in a million is like this");

        for far in [0, 50, 400, 1_000] {
            assert!(matches!(lost(far), Assessment::Rejected(_)), "{far}");
        }

        let unasked = assess(&asked, &Sample { lost: 200, twice: 1, ..sample(1_000) });
        assert_eq!(unasked, Assessment::Rejected("1 of 800 packets were duplicated instead of 0 %".to_owned()));
    }

    #[test]
    fn a_link_without_a_fault_loses_nothing_and_is_fast() {
        let quick = Some(Duration::from_millis(20));
        assert_eq!(unexpected(&sample(16), quick), None);
        assert!(unexpected(&Sample { lost: 1, ..sample(16) }, quick).is_some());
        assert!(unexpected(&sample(16), Some(Duration::from_micros(10))).is_some());
    }
}
