//! Tests of a link over a faulty network: packets arrive once and in order, or not at all.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::{NodeId, Time};
use proptest::prelude::*;

use crate::zab::link::LinkEndpoint;
use crate::zab::message::{Frame, FrameBody, Nonce, Packet};
use crate::zab::{ZabConfig, ZabEffect, ZabMessage};

const FOLLOWER: Nonce = Nonce { life: 3, count: 7 };
const LEADER: Nonce = Nonce { life: 1, count: 9 };

/// The effect of the network on a frame.
#[derive(Clone, Copy, Debug)]
enum Delivery {
    Arrives,
    Lost,
    Twice,
    /// The frame arrives after later ones.
    Late,
}

fn delivery() -> impl Strategy<Value = Delivery> {
    prop_oneof![
        4 => Just(Delivery::Arrives),
        1 => Just(Delivery::Lost),
        1 => Just(Delivery::Twice),
        1 => Just(Delivery::Late),
    ]
}

fn config() -> ZabConfig {
    ZabConfig::new(NodeId(1), vec![NodeId(1), NodeId(2)])
}

fn app(number: u64) -> Packet {
    Packet::App(Bytes::from(number.to_string()))
}

fn frames(effects: Vec<ZabEffect>) -> impl Iterator<Item = Frame> {
    effects.into_iter().filter_map(|effect| match effect {
        ZabEffect::Send { message: ZabMessage::Frame(frame), .. } => Some(frame),
        _ => None,
    })
}

/// Applies the next effects to the frames and returns those that arrive. Without further effects all arrive.
fn carry(effects: Vec<ZabEffect>, deliveries: &mut VecDeque<Delivery>) -> Vec<Frame> {
    let mut arrived = Vec::new();
    let mut late = Vec::new();
    for frame in frames(effects) {
        match deliveries.pop_front().unwrap_or(Delivery::Arrives) {
            Delivery::Arrives => arrived.push(frame),
            Delivery::Lost => {}
            Delivery::Twice => arrived.extend([frame.clone(), frame]),
            Delivery::Late => late.push(frame),
        }
    }

    arrived.extend(late);
    arrived
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn packets_arrive_once_and_in_order(
        deliveries in proptest::collection::vec(delivery(), 0..200),
        count in 1_u64..60,
    ) {
        let config = config();
        let mut deliveries = VecDeque::from(deliveries);
        let mut now = Time::ZERO;
        let mut leader = LinkEndpoint::to_follower(now, NodeId(2), FOLLOWER, LEADER);
        let mut follower = LinkEndpoint::to_leader(now, NodeId(1), FOLLOWER);
        let mut received = Vec::new();

        for step in 0.. {
            let mut down = Vec::new();
            if step < count {
                leader.send(now, app(step), &mut down);
            }
            leader.retransmit(now, &config, &mut down);

            for frame in carry(down, &mut deliveries) {
                prop_assert!(follower.accepts(&frame));
                follower.receive(now, frame);
            }
            while let Some(packet) = follower.next() {
                received.push(packet);
            }

            let mut up = Vec::new();
            follower.ping(0, &mut up);
            for frame in carry(up, &mut deliveries) {
                // The follower learns the leader's number from its first frame.
                if leader.accepts(&frame) {
                    leader.receive(now, frame);
                }
            }

            if received.len() as u64 == count && deliveries.is_empty() {
                break;
            }
            prop_assert!(step < 1_000, "only {} of {count} packets arrived", received.len());
            now += config.tick / 2;
        }

        prop_assert_eq!(received, (0..count).map(app).collect::<Vec<_>>());
    }
}

#[test]
fn lost_packets_are_repeated_quickly() {
    let config = config();
    let count = 1_000;
    let mut leader = LinkEndpoint::to_follower(Time::ZERO, NodeId(2), FOLLOWER, LEADER);
    let mut follower = LinkEndpoint::to_leader(Time::ZERO, NodeId(1), FOLLOWER);

    for number in 0..count {
        leader.send(Time::ZERO, app(number), &mut Vec::new());
    }

    let now = config.tick;
    let mut received = 0;
    loop {
        let mut down = Vec::new();
        let mut up = Vec::new();
        leader.retransmit(now, &config, &mut down);
        if down.is_empty() {
            break;
        }

        assert!(down.len() <= 64, "{} at once", down.len());
        for frame in frames(down) {
            follower.receive(now, frame);
        }

        received += std::iter::from_fn(|| follower.next()).count() as u64;
        follower.ping(0, &mut up);

        for frame in frames(up) {
            leader.receive(now, frame);
        }
    }

    assert_eq!(received, count);
}

#[test]
fn frames_of_another_link_are_not_accepted() {
    let mut out = Vec::new();
    LinkEndpoint::to_follower(Time::ZERO, NodeId(2), FOLLOWER, LEADER).ping(1, &mut out);
    let frame = frames(out).next().expect("a ping");
    let mut follower = LinkEndpoint::to_leader(Time::ZERO, NodeId(1), FOLLOWER);
    let older_follower = Nonce { life: 2, ..FOLLOWER };
    let older_leader = Nonce { count: 8, ..LEADER };

    assert!(!follower.accepts(&Frame { follower: older_follower, ..frame.clone() }));
    assert!(!follower.accepts(&Frame { leader: None, ..frame.clone() }));
    assert!(follower.accepts(&Frame { leader: Some(older_leader), ..frame.clone() }), "it does not know any yet");

    follower.receive(Time::ZERO, frame.clone());
    assert!(follower.accepts(&frame));
    assert!(!follower.accepts(&Frame { leader: Some(older_leader), ..frame }));
}

#[test]
fn an_end_without_acknowledgements_is_dead() {
    let config = config();
    let timeout = config.tick * config.sync_limit;
    let mut leader = LinkEndpoint::to_follower(Time::ZERO, NodeId(2), FOLLOWER, LEADER);
    leader.send(Time::ZERO, app(1), &mut Vec::new());

    let now = timeout + Duration::from_millis(1);
    let mut out = Vec::new();
    let follower = LinkEndpoint::to_leader(now, NodeId(1), FOLLOWER);
    follower.ping(0, &mut out);

    let frame = frames(out).next().expect("a ping");
    assert_eq!(frame.body, FrameBody::Ping { beat: 0 });
    leader.receive(now, Frame { leader: Some(LEADER), ..frame });
    assert!(leader.is_dead(now, &config));
    assert!(!LinkEndpoint::to_leader(now, NodeId(1), FOLLOWER).is_dead(now + timeout, &config));
}
