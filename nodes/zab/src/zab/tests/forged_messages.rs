//! Property test: no message of a peer causes a panic.

use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use proptest::prelude::*;

use super::ensemble::{Ensemble, Show};
use crate::zab::message::{
    Direction, Frame, FrameBody, Nonce, Notification, Packet, PeerState, Summary, Txn, Vote, ZabMessage,
};
use crate::zab::{Change, Configuration, HostPort, ZabConfig, ZabEffect, ZabInput, Zxid};

fn number() -> impl Strategy<Value = u32> {
    prop_oneof![0..4_u32, Just(u32::MAX), Just(u32::MAX - 1)]
}

fn zxid() -> impl Strategy<Value = Zxid> {
    (number(), number()).prop_map(|(epoch, counter)| Zxid::new(epoch, counter))
}

fn long() -> impl Strategy<Value = u64> {
    prop_oneof![0..20_u64, Just(u64::MAX), Just(u64::MAX - 1)]
}

fn txn() -> impl Strategy<Value = Txn> {
    let configuration = proptest::option::weighted(0.2, configuration());
    (zxid(), configuration).prop_map(|(zxid, configuration)| {
        let at_zxid = |given: Arc<Configuration>| Arc::new(Configuration { version: zxid, ..(*given).clone() });
        Txn { zxid, payload: Bytes::from_static(b"x"), configuration: configuration.map(at_zxid) }
    })
}

fn configuration() -> impl Strategy<Value = Arc<Configuration>> {
    let ids = || proptest::collection::vec((0..5_u64).prop_map(NodeId), 0..4);
    let members = || ids().prop_map(|ids| ZabConfig::new(NodeId(1), ids).founders());
    let change = proptest::option::of(members().prop_map(|members| Change { members, payload: Bytes::new() }));
    (zxid(), members(), change)
        .prop_map(|(version, members, change)| Arc::new(Configuration { version, members, change }))
}

fn packet() -> impl Strategy<Value = Packet> {
    let summary = (zxid(), proptest::collection::vec(zxid(), 0..3), configuration())
        .prop_map(|(base, ends, settled)| Summary { base, ends, settled, origin: None });
    prop_oneof![
        number().prop_map(|accepted_epoch| Packet::FollowerInfo { accepted_epoch }),
        number().prop_map(|epoch| Packet::LeaderInfo { epoch }),
        (any::<bool>(), number(), summary).prop_map(|(counts, current_epoch, summary)| Packet::AckEpoch {
            counts,
            current_epoch,
            summary
        }),
        zxid().prop_map(|zxid| Packet::Trunc { zxid }),
        (zxid(), configuration()).prop_map(|(zxid, settled)| Packet::Snap { zxid, state: Bytes::new(), settled }),
        configuration().prop_map(Packet::Settled),
        proptest::collection::vec(txn(), 0..3).prop_map(Packet::Inform),
        any::<(Vec<u8>, bool)>().prop_map(|(bytes, is_last)| Packet::Fragment { bytes: bytes.into(), is_last }),
        proptest::collection::vec(txn(), 0..3).prop_map(|txns| Packet::Diff { txns }),
        number().prop_map(|epoch| Packet::NewLeader { epoch }),
        Just(Packet::AckNewLeader),
        zxid().prop_map(|committed| Packet::UpToDate { committed }),
        proptest::collection::vec(txn(), 0..3).prop_map(Packet::Proposal),
        zxid().prop_map(|zxid| Packet::Ack { zxid }),
        zxid().prop_map(|zxid| Packet::Commit { zxid }),
        Just(Packet::App(Bytes::from_static(b"app"))),
    ]
}

/// A frame's body, with a packet number near the expected one.
fn body() -> impl Strategy<Value = FrameBody> {
    prop_oneof![
        6 => (long(), packet()).prop_map(|(number, packet)| FrameBody::Packet { number, packet }),
        1 => long().prop_map(|beat| FrameBody::Ping { beat }),
        1 => Just(FrameBody::Close),
    ]
}

fn notification() -> impl Strategy<Value = Notification> {
    let standing = prop_oneof![Just(PeerState::Looking), Just(PeerState::Following), Just(PeerState::Leading)];
    let vote = (number(), zxid(), any::<bool>(), 0..5_u64).prop_map(|(epoch, zxid, is_voter, leader)| Vote {
        epoch,
        zxid,
        is_voter,
        leader: NodeId(leader),
    });

    (long(), long(), standing, vote, configuration()).prop_map(|(count, round, standing, vote, configuration)| {
        let address = HostPort { host: "peer".to_owned(), port: 1 };
        Notification { nonce: Nonce { life: 9, count }, round, standing, vote, configuration, address }
    })
}

/// A message that the test makes up.
#[derive(Clone, Debug)]
enum Forgery {
    Notification(Notification),
    /// A frame for the victim's current link.
    Frame {
        body: FrameBody,
        received: u64,
    },
}

fn forgery() -> impl Strategy<Value = Forgery> {
    prop_oneof![
        1 => notification().prop_map(Forgery::Notification),
        4 => (body(), long()).prop_map(|(body, received)| Forgery::Frame { body, received }),
    ]
}

/// Returns the last frame that the victim sent to that peer, which identifies the link.
fn last_frame(effects: &[ZabEffect], peer: NodeId) -> Option<Frame> {
    effects.iter().rev().find_map(|effect| match effect {
        ZabEffect::Send { to, message: ZabMessage::Frame(frame) } if *to == peer => Some(frame.clone()),
        _ => None,
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_message_of_a_peer_causes_a_panic(
        forgeries in proptest::collection::vec(forgery(), 1..80),
        victim in prop_oneof![Just(1_u64), Just(3)],
        started in 1..20_u64,
    ) {
        let mut ensemble = Ensemble::new(3, Show::States);
        ensemble.start(1..=3);
        ensemble.run(started);

        let sender = NodeId(4 - victim);
        let mut now = ensemble.now();
        let mut link = ensemble.last_frame(victim, sender.0);

        for forgery in forgeries {
            let message = match forgery {
                Forgery::Notification(notification) => ZabMessage::Notification(notification),

                Forgery::Frame { body, received } => {
                    let fresh = Nonce { life: 1_000, count: received };
                    let (follower, leader, direction) = match &link {
                        Some(frame) => (frame.follower, frame.leader.or(Some(fresh)), opposite(frame.direction)),
                        None => (fresh, None, Direction::ToLeader),
                    };
                    ZabMessage::Frame(Frame { follower, leader, direction, received, body })
                }
            };

            let mut effects = Vec::new();
            now += std::time::Duration::from_millis(7);
            ensemble.peer(victim).step(now, ZabInput::Message { from: sender, message }, &mut effects);
            link = last_frame(&effects, sender).or(link);
        }
    }
}

fn opposite(direction: Direction) -> Direction {
    match direction {
        Direction::ToLeader => Direction::ToFollower,
        Direction::ToFollower => Direction::ToLeader,
    }
}
