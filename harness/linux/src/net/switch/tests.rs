//! Tests of the switch's core with a virtual clock.

use proptest::prelude::*;

use super::*;

const A: Link = (0, 1);
const B: Link = (1, 0);

/// Returns a datagram with a number in it.
fn datagram(number: u32) -> Frame {
    let mut packet = vec![0_u8; 28 + 32];
    packet[0] = 0x45;
    packet[9] = 17;
    // Repeated throughout, so that a flipped bit does not turn one datagram into another.
    let (places, _) = packet[28..].as_chunks_mut();
    places.fill(number.to_be_bytes());
    Frame::of_packet(&packet)
}

/// Returns the numbers of the datagrams that are due.
fn released(core: &mut SwitchCore, now: Duration) -> Vec<u32> {
    std::iter::from_fn(|| core.due(now)).map(|(_, frame)| number(frame.packet())).collect()
}

fn number(packet: &[u8]) -> u32 {
    u32::from_be_bytes(packet[28..32].try_into().expect("four bytes"))
}

/// Sends numbered datagrams at these times and returns those that came out, with their times.
fn through(core: &mut SwitchCore, link: Link, times: &[Duration]) -> Vec<(Duration, Vec<u8>)> {
    let mut out = Vec::new();
    let mut drain = |core: &mut SwitchCore, until: Duration| {
        while let Some(due) = core.next_due().filter(|due| *due <= until) {
            let (_, frame) = core.due(due).expect("it is due");
            out.push((due, frame.packet().to_vec()));
        }
    };

    for (number, now) in times.iter().enumerate() {
        drain(core, *now);
        core.receive(*now, link, datagram(number as u32));
    }

    drain(core, Duration::MAX);
    out
}

fn treated(conditions: LinkConditions) -> SwitchCore {
    let mut core = SwitchCore::new(1);
    core.apply_conditions(&BTreeMap::from([(A, conditions)]));
    core
}

fn every(gap: Duration, count: u32) -> Vec<Duration> {
    (0..count).map(|number| gap * number).collect()
}

fn conditions() -> impl Strategy<Value = LinkConditions> {
    let percent = || prop_oneof![Just(0_u8), 0..=100_u8];
    let rate = prop_oneof![Just(None), (1_u32..100_000).prop_map(Some)];
    (percent(), percent(), percent(), percent(), 0..100_u64, 0..100_u64, rate).prop_map(
        |(loss, duplicate, late, corrupt, delay, jitter, rate)| LinkConditions {
            loss,
            duplicate,
            late,
            corrupt,
            delay: Duration::from_millis(delay),
            jitter: Duration::from_millis(jitter),
            rate,
        },
    )
}

proptest! {
    #[test]
    fn nothing_is_invented_and_nothing_vanishes_uncounted(
        conditions in conditions(),
        gaps in prop::collection::vec(0..5_000_u64, 1..400),
    ) {
        let times: Vec<Duration> = gaps
            .iter()
            .scan(Duration::ZERO, |now, gap| { *now += Duration::from_micros(*gap); Some(*now) })
            .collect();
        let mut core = treated(conditions.clone());
        let out = through(&mut core, A, &times);
        let counters = core.counters();
        prop_assert_eq!(counters.seen, times.len() as u64);
        prop_assert_eq!(out.len() as u64, counters.seen - counters.lost - counters.overflowed + counters.doubled);
        let mut wrong_bits = 0;
        let mut last = None;
        for (due, packet) in &out {
            let number = number(packet);
            let original = datagram(number);
            let bits: u32 = packet.iter().zip(original.packet()).map(|(a, b)| (a ^ b).count_ones()).sum();
            if (number as usize) < times.len() && bits == 0 {
                let sent = times[number as usize];
                prop_assert!(*due >= sent + conditions.delay, "{} was early", number);
                if conditions.rate.is_none() {
                    prop_assert!(*due <= sent + conditions.longest(), "{} was too late", number);
                }
                if conditions.late == 0 {
                    prop_assert!(last <= Some(number), "{} was overtaken", number);
                    last = Some(number);
                }
            } else {
                wrong_bits += 1;
            }
        }
        if counters.doubled == 0 {
            prop_assert_eq!(wrong_bits, counters.damaged, "one damaged packet comes out of each");
        }
        prop_assert!(conditions.corrupt > 0 || wrong_bits == 0);
    }

    #[test]
    fn a_rate_is_kept_over_any_stretch(rate in 8_u32..100_000, gaps in prop::collection::vec(0..2_000_u64, 2..200)) {
        let times: Vec<Duration> = gaps
            .iter()
            .scan(Duration::ZERO, |now, gap| { *now += Duration::from_micros(*gap); Some(*now) })
            .collect();
        let out = through(&mut treated(LinkConditions { rate: Some(rate), ..LinkConditions::default() }), A, &times);
        for from in 0..out.len() {
            let bytes: u64 = out[from..].iter().map(|(_, packet)| packet.len() as u64).sum();
            let took = out[out.len() - 1].0 - out[from].0;
            let max_bytes = u64::from(rate) * u64::try_from(took.as_micros()).expect("short") / 8_000 + BUCKET;
            prop_assert!(bytes <= max_bytes + datagram(0).packet().len() as u64 + 1, "{} bytes in {:?}", bytes, took);
        }
    }
}

#[test]
fn faults_hit_the_requested_shares() {
    let asked = LinkConditions { loss: 20, duplicate: 10, late: 5, corrupt: 30, ..LinkConditions::default() };
    let mut core = treated(asked);
    through(&mut core, A, &every(Duration::from_micros(100), 100_000));

    let PacketCounters { seen, lost, doubled, late, damaged, overflowed } = core.counters();
    assert_eq!((seen, overflowed), (100_000, 0));
    let arrived = seen - lost;
    for (count, of, percent) in [(lost, seen, 20), (doubled, arrived, 10), (late, arrived, 5), (damaged, arrived, 30)] {
        // Five standard deviations of the widest are 0.8 %.
        let share = count as f64 / of as f64 * 100.0;
        assert!((share - f64::from(percent)).abs() < 0.8, "{share} instead of {percent}");
    }
}

#[test]
fn late_packets_are_overtaken() {
    let out = through(
        &mut treated(LinkConditions { late: 10, ..LinkConditions::default() }),
        A,
        &every(Duration::from_micros(200), 1_000),
    );

    let overtaken = out.windows(2).filter(|pair| number(&pair[1].1) < number(&pair[0].1)).count();
    assert!(overtaken > 30, "{overtaken} of about 100 late ones");
}

#[test]
fn links_fail_independently() {
    let loss = LinkConditions { loss: 50, ..LinkConditions::default() };
    let times = every(Duration::from_micros(10), 1_000);
    let alone = through(&mut treated(loss.clone()), A, &times);
    assert_eq!(through(&mut treated(loss.clone()), B, &times).len(), 1_000);

    let mut both = SwitchCore::new(1);
    both.apply_conditions(&BTreeMap::from([(A, loss.clone()), (B, loss)]));
    let other = through(&mut both, B, &times);
    assert_eq!(through(&mut both, A, &times), alone, "traffic on the other link has changed nothing");
    assert_ne!(other, alone, "and each link draws for itself");
}

#[test]
fn a_full_queue_drops_and_counts() {
    let mut core = treated(LinkConditions { delay: Duration::from_secs(1), ..LinkConditions::default() });
    let out = through(&mut core, A, &vec![Duration::ZERO; MAX_HELD + 100]);
    assert_eq!((out.len(), core.counters().overflowed), (MAX_HELD, 100));
}

#[test]
fn discarded_packets_make_room_in_their_queue() {
    let mut core = treated(LinkConditions { delay: Duration::from_secs(1), ..LinkConditions::default() });
    (0..MAX_HELD).for_each(|_| core.receive(Duration::ZERO, A, datagram(1)));
    core.discard(|_| true);
    core.receive(Duration::ZERO, A, datagram(2));

    assert_eq!(released(&mut core, Duration::MAX), [2]);
}

#[test]
fn packets_keep_their_order_on_a_link() {
    let mut core = treated(LinkConditions { delay: Duration::from_secs(1), ..LinkConditions::default() });
    core.receive(Duration::ZERO, A, datagram(1));
    core.receive(Duration::from_secs(1), B, datagram(2));
    core.pass(Duration::from_secs(1), A, datagram(3));
    core.receive(Duration::from_secs(1), A, datagram(4));
    let out = released(&mut core, Duration::from_secs(1));
    assert_eq!(out, [1, 2, 3]);
}

#[test]
fn delayed_packets_are_released_when_the_fault_ends() {
    let mut core = treated(LinkConditions { delay: Duration::from_secs(9), ..LinkConditions::default() });
    core.receive(Duration::ZERO, A, datagram(1));
    core.receive(Duration::ZERO, A, datagram(2));
    assert_eq!(core.due(Duration::from_secs(1)), None);

    core.apply_conditions(&BTreeMap::new());
    let out = released(&mut core, Duration::from_secs(1));
    assert_eq!(out, [1, 2], "in their order");
}

#[test]
fn packets_do_not_wait_behind_those_of_another_treatment() {
    let mut core = treated(LinkConditions { delay: Duration::from_secs(9), ..LinkConditions::default() });
    core.receive(Duration::ZERO, A, datagram(1));
    core.apply_conditions(&BTreeMap::from([(A, LinkConditions { duplicate: 100, ..LinkConditions::default() })]));
    core.receive(Duration::ZERO, A, datagram(2));
    let out = released(&mut core, Duration::ZERO);
    assert_eq!(out, [1, 2, 2]);
}

#[test]
fn a_last_packet_leaves_after_those_that_are_held_back() {
    let mut core = treated(LinkConditions { late: 100, ..LinkConditions::default() });
    (0..20).for_each(|number| core.receive(Duration::ZERO, A, datagram(number)));
    core.pass_last(Duration::ZERO, A, datagram(20));

    assert_eq!(released(&mut core, Duration::MAX).last(), Some(&20));
}
