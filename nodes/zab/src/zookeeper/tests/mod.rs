//! The codec: malformed requests are rejected without a panic, and messages have the encoding of ZooKeeper.

use proptest::prelude::*;

use super::jute::{JuteReader, JuteWriter, Malformed};
use super::wire::{ReadOnlyField, code, decode_connect, decode_request, encode_reply};
use crate::znode::{
    Acl, Authentication, ChildrenAnswer, ClientOp, Connect, Create, CreateAnswer, CreateMode, ErrorCode, EventKind,
    LocalOp, MemberChange, NodeOp, OpResult, ReadOp, Reconfig, SessionId, SetWatches, Stat, WatchKind, WatchReach,
    WriteOp, ZkReply,
};

/// Encodes a request as a client does, without the length of the frame.
fn encode_request(xid: i32, op: &ClientOp) -> Vec<u8> {
    let mut writer = JuteWriter::new();
    writer.int(xid);

    match op {
        ClientOp::Write(WriteOp::Node(op)) => encode_node_op(writer.int(op_code(op)), op),
        ClientOp::Write(WriteOp::Multi(ops)) => {
            writer.int(code::MULTI);
            for op in ops {
                encode_node_op(writer.int(op_code(op)).bool(false).int(-1), op);
            }
            writer.int(-1).bool(true).int(-1);
        }
        ClientOp::Write(WriteOp::CloseSession) => {
            writer.int(code::CLOSE_SESSION);
        }
        ClientOp::Write(other) => panic!("no client asks for {other:?}"),
        ClientOp::Authenticate(Authentication::Credential { scheme, credential }) => {
            writer.int(code::AUTH).int(0).string(scheme).buffer(Some(credential));
        }
        ClientOp::Authenticate(Authentication::Sasl(token)) => {
            writer.int(code::SASL).buffer(Some(token));
        }
        ClientOp::Reconfig(Reconfig { change, from_version }) => {
            writer.int(code::RECONFIG);
            match change {
                MemberChange::Amend { joining, leaving } => writer.string(joining).string(leaving).buffer(None),
                MemberChange::Replace(members) => writer.buffer(None).buffer(None).string(members),
            };
            writer.long(*from_version);
        }
        ClientOp::Sync { path } => {
            writer.int(code::SYNC).string(path);
        }
        ClientOp::Local(local) => encode_local(&mut writer, local),
    }

    writer.frame().split_off(4)
}

fn op_code(op: &NodeOp) -> i32 {
    match op {
        NodeOp::Create(Create { mode: CreateMode::WithTtl(_) | CreateMode::SequentialWithTtl(_), .. }) => {
            code::CREATE_TTL
        }
        NodeOp::Create(Create { answer: CreateAnswer::Path, .. }) => code::CREATE,
        NodeOp::Create(Create { answer: CreateAnswer::PathAndStat, .. }) => code::CREATE2,
        NodeOp::Delete { .. } => code::DELETE,
        NodeOp::SetData { .. } => code::SET_DATA,
        NodeOp::SetAcl { .. } => code::SET_ACL,
        NodeOp::Check { .. } => code::CHECK,
    }
}

fn encode_acl(writer: &mut JuteWriter, acl: &[Acl]) {
    writer.vector(acl, |writer, acl| {
        writer.int(acl.perms).string(&acl.scheme).string(&acl.id);
    });
}

fn encode_node_op(writer: &mut JuteWriter, op: &NodeOp) {
    match op {
        NodeOp::Create(create) => {
            writer.string(&create.path).buffer(create.data.as_deref());
            encode_acl(writer, &create.acl);
            match create.mode {
                CreateMode::Persistent => writer.int(0),
                CreateMode::Ephemeral => writer.int(1),
                CreateMode::PersistentSequential => writer.int(2),
                CreateMode::EphemeralSequential => writer.int(3),
                CreateMode::Container => writer.int(4),
                CreateMode::WithTtl(millis) => writer.int(5).long(millis.cast_signed()),
                CreateMode::SequentialWithTtl(millis) => writer.int(6).long(millis.cast_signed()),
            };
        }
        NodeOp::Delete { path, version } | NodeOp::Check { path, version } => {
            writer.string(path).int(*version);
        }
        NodeOp::SetData { path, data, version } => {
            writer.string(path).buffer(data.as_deref()).int(*version);
        }
        NodeOp::SetAcl { path, acl, version } => {
            encode_acl(writer.string(path), acl);
            writer.int(*version);
        }
    }
}

fn encode_local(writer: &mut JuteWriter, local: &LocalOp) {
    match local {
        LocalOp::Read(ReadOp::Exists { path, watch }) => writer.int(code::EXISTS).string(path).bool(*watch),
        LocalOp::Read(ReadOp::GetData { path, watch }) => writer.int(code::GET_DATA).string(path).bool(*watch),
        LocalOp::Read(ReadOp::GetAcl { path }) => writer.int(code::GET_ACL).string(path),
        LocalOp::Read(ReadOp::GetChildren { path, watch, answer: ChildrenAnswer::Names }) => {
            writer.int(code::GET_CHILDREN).string(path).bool(*watch)
        }
        LocalOp::Read(ReadOp::GetChildren { path, watch, answer: ChildrenAnswer::NamesAndStat }) => {
            writer.int(code::GET_CHILDREN2).string(path).bool(*watch)
        }
        LocalOp::Read(ReadOp::GetEphemerals { prefix }) => writer.int(code::GET_EPHEMERALS).string(prefix),
        LocalOp::Read(ReadOp::CountDescendants { path }) => writer.int(code::GET_ALL_CHILDREN_NUMBER).string(path),
        LocalOp::SetWatches(watches) => {
            writer.int(code::SET_WATCHES2).long(watches.relative_zxid);
            for paths in [&watches.data, &watches.exist, &watches.child, &watches.persistent, &watches.recursive] {
                writer.vector(paths, |writer, path| {
                    writer.string(path);
                });
            }

            writer
        }
        LocalOp::CheckWatches { path, kind } => writer.int(code::CHECK_WATCHES).string(path).int(watch_kind(*kind)),
        LocalOp::RemoveWatches { path, kind } => writer.int(code::REMOVE_WATCHES).string(path).int(watch_kind(*kind)),
        LocalOp::Ping => writer.int(code::PING),
        LocalOp::WhoAmI => writer.int(code::WHO_AM_I),
        LocalOp::AddWatch { path, reach } => {
            writer.int(code::ADD_WATCH).string(path).int((*reach == WatchReach::Subtree).into())
        }
        LocalOp::MultiRead(reads) => {
            writer.int(code::MULTI_READ);
            for read in reads {
                let ReadOp::GetData { path, watch } = read else { panic!("these tests only read data in a multi") };
                writer.int(code::GET_DATA).bool(false).int(-1).string(path).bool(*watch);
            }
            writer.int(-1).bool(true).int(-1)
        }
        LocalOp::Unknown => writer.int(77),
        LocalOp::Refused(error) => panic!("no client asks for {error:?}"),
    };
}

fn watch_kind(kind: WatchKind) -> i32 {
    match kind {
        WatchKind::Children => 1,
        WatchKind::Data => 2,
        WatchKind::Any => 3,
    }
}

fn any_node_op() -> impl Strategy<Value = NodeOp> {
    let acl = prop::collection::vec(
        (any::<i32>(), any::<String>(), any::<String>()).prop_map(|(perms, scheme, id)| Acl { perms, scheme, id }),
        0..3,
    );

    let mode = prop::sample::select(vec![
        CreateMode::Persistent,
        CreateMode::Ephemeral,
        CreateMode::PersistentSequential,
        CreateMode::EphemeralSequential,
        CreateMode::Container,
        CreateMode::WithTtl(1),
        CreateMode::SequentialWithTtl((1 << 40) - 1),
    ]);

    // A node with a time to live has an operation of its own, whose answer always has the stat.
    let mode_and_answer = (mode, any::<bool>()).prop_map(|(mode, has_stat)| {
        let has_ttl = matches!(mode, CreateMode::WithTtl(_) | CreateMode::SequentialWithTtl(_));
        (mode, if has_stat || has_ttl { CreateAnswer::PathAndStat } else { CreateAnswer::Path })
    });
    prop_oneof![
        (any::<String>(), any::<Option<Vec<u8>>>(), acl, mode_and_answer)
            .prop_map(|(path, data, acl, (mode, answer))| NodeOp::Create(Create { path, data, acl, mode, answer })),
        (any::<String>(), any::<i32>()).prop_map(|(path, version)| NodeOp::Delete { path, version }),
        (any::<String>(), any::<Option<Vec<u8>>>(), any::<i32>()).prop_map(|(path, data, version)| NodeOp::SetData {
            path,
            data,
            version
        }),
    ]
}

fn any_op() -> impl Strategy<Value = ClientOp> {
    let paths = || prop::collection::vec(any::<String>(), 0..3);
    let read = prop_oneof![
        (any::<String>(), any::<bool>()).prop_map(|(path, watch)| ReadOp::Exists { path, watch }),
        (any::<String>(), any::<bool>()).prop_map(|(path, watch)| ReadOp::GetData { path, watch }),
        (any::<String>(), any::<bool>()).prop_map(|(path, watch)| ReadOp::GetChildren {
            path,
            watch,
            answer: ChildrenAnswer::NamesAndStat
        }),
        any::<String>().prop_map(|path| ReadOp::GetAcl { path }),
        any::<String>().prop_map(|prefix| ReadOp::GetEphemerals { prefix }),
        any::<String>().prop_map(|path| ReadOp::CountDescendants { path }),
    ];

    let kind = prop::sample::select(vec![WatchKind::Children, WatchKind::Data, WatchKind::Any]);
    prop_oneof![
        (any::<String>(), kind.clone()).prop_map(|(path, kind)| ClientOp::Local(LocalOp::CheckWatches { path, kind })),
        (any::<String>(), kind).prop_map(|(path, kind)| ClientOp::Local(LocalOp::RemoveWatches { path, kind })),
        any_node_op().prop_map(|op| ClientOp::Write(WriteOp::Node(op))),
        prop::collection::vec(any_node_op(), 0..4).prop_map(|ops| ClientOp::Write(WriteOp::Multi(ops))),
        Just(ClientOp::Write(WriteOp::CloseSession)),
        any::<String>().prop_map(|path| ClientOp::Sync { path }),
        read.prop_map(|read| ClientOp::Local(LocalOp::Read(read))),
        (any::<i64>(), [paths(), paths(), paths(), paths(), paths()]).prop_map(|(relative_zxid, lists)| {
            let [data, exist, child, persistent, recursive] = lists;
            let watches = SetWatches { relative_zxid, data, exist, child, persistent, recursive };
            ClientOp::Local(LocalOp::SetWatches(watches))
        }),
        (any::<String>(), prop::sample::select(vec![WatchReach::Node, WatchReach::Subtree]))
            .prop_map(|(path, reach)| ClientOp::Local(LocalOp::AddWatch { path, reach })),
        prop::collection::vec(any::<String>().prop_map(|path| ReadOp::GetData { path, watch: false }), 0..3)
            .prop_map(|reads| ClientOp::Local(LocalOp::MultiRead(reads))),
        (any::<String>(), any::<Vec<u8>>())
            .prop_map(|(scheme, credential)| ClientOp::Authenticate(Authentication::Credential { scheme, credential })),
        any::<Vec<u8>>().prop_map(|token| ClientOp::Authenticate(Authentication::Sasl(token))),
        (".+", any::<i64>()).prop_map(|(members, from_version)| {
            ClientOp::Reconfig(Reconfig { change: MemberChange::Replace(members), from_version })
        }),
        (any::<String>(), any::<String>()).prop_map(|(joining, leaving)| {
            ClientOp::Reconfig(Reconfig { change: MemberChange::Amend { joining, leaving }, from_version: -1 })
        }),
        prop::sample::select(vec![LocalOp::Ping, LocalOp::WhoAmI, LocalOp::Unknown]).prop_map(ClientOp::Local),
    ]
}

proptest! {
    #[test]
    fn random_bytes_never_panic(bytes in any::<Vec<u8>>(), code in -15..110i32) {
        let _ = decode_connect(&bytes);
        let _ = decode_request(&bytes);

        // With a valid header, the random bytes reach the decoders of the operations.
        let mut plausible = vec![0, 0, 0, 1];
        plausible.extend_from_slice(&code.to_be_bytes());
        plausible.extend_from_slice(&bytes);
        let _ = decode_request(&plausible);
    }

    #[test]
    fn a_request_is_read_as_it_was_written(xid in any::<i32>(), op in any_op()) {
        prop_assert_eq!(decode_request(&encode_request(xid, &op)), Ok((xid, op)));
    }

    #[test]
    fn a_request_cut_short_is_malformed(op in any_op(), keep in 0.0..1.0f64) {
        let whole = encode_request(1, &op);
        let keep = (whole.len() as f64 * keep) as usize;
        let refused = (1, ClientOp::Local(LocalOp::Refused(ErrorCode::Marshalling)));

        // Only a request with a whole header can be answered.
        prop_assert_eq!(decode_request(&whole[..keep]).ok(), (keep >= 8).then_some(refused));
    }
}

#[test]
fn invalid_requests_are_refused() {
    let create = |flags: i32| {
        let mut writer = JuteWriter::new();
        writer.int(1).int(code::CREATE).string("/a").buffer(None);
        encode_acl(&mut writer, &Acl::open());
        writer.int(flags);
        decode_request(&writer.frame().split_off(4))
    };

    let refused = |error| Ok((1, ClientOp::Local(LocalOp::Refused(error))));
    assert_eq!(create(5), refused(ErrorCode::BadArguments));
    assert_eq!(create(9), refused(ErrorCode::BadArguments));

    let mut nested = JuteWriter::new();
    nested.int(1).int(code::MULTI).int(code::MULTI).bool(false).int(-1).string("/a");
    assert_eq!(decode_request(&nested.frame()[4..]), refused(ErrorCode::Marshalling));

    let mut string = JuteWriter::new();
    string.int(1).int(code::SYNC).buffer(Some(&[0xff]));
    assert_eq!(decode_request(&string.frame()[4..]), refused(ErrorCode::Marshalling));

    let mut length = JuteWriter::new();
    length.int(1).int(code::SYNC).int(-2);
    assert_eq!(decode_request(&length.frame()[4..]), refused(ErrorCode::Marshalling));
}

#[test]
fn a_connect_is_read_with_and_without_the_read_only_field() {
    let message = |session: i64, password: &[u8], field: ReadOnlyField| {
        let mut writer = JuteWriter::new();
        writer.int(0).long(5).int(6000).long(session).buffer(Some(password));
        if field == ReadOnlyField::Present {
            writer.bool(false);
        }
        writer.frame().split_off(4)
    };

    let connect = |resume| Connect { last_zxid_seen: 5, timeout_ms: 6000, resume };
    for field in [ReadOnlyField::Present, ReadOnlyField::Absent] {
        assert_eq!(decode_connect(&message(0, &[0; 16], field)), Ok((connect(None), field)));
        let resume = Some((SessionId(9), [3; 16]));
        assert_eq!(decode_connect(&message(9, &[3; 16], field)), Ok((connect(resume), field)));
    }

    let wrong_password = connect(Some((SessionId(9), [0; 16])));
    assert_eq!(
        decode_connect(&message(9, &[3; 4], ReadOnlyField::Absent)),
        Ok((wrong_password, ReadOnlyField::Absent))
    );
}

#[test]
fn replies_have_the_bytes_that_zookeeper_gives_them() {
    let hex = |reply: &ZkReply, field| {
        let frame = encode_reply(reply, field).expect("this reply is bytes");
        frame.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };

    let stat = Stat { czxid: 1, mzxid: 2, ctime: 3, mtime: 4, version: 5, cversion: 6, ..Stat::default() };
    let stat = Stat { aversion: 7, ephemeral_owner: 8, data_length: 9, num_children: 10, pzxid: 11, ..stat };
    let answer = |result| ZkReply::Answer { xid: 3, zxid: 7, result };
    let replies = [
        ZkReply::Connected { session: SessionId(0x0100_0000_0000_0001), password: [5; 16], timeout_ms: 6000 },
        ZkReply::Expired,
        ZkReply::Event { kind: EventKind::ChildrenChanged, path: "/a".into() },
        answer(Err(ErrorCode::NoNode)),
        answer(Ok(OpResult::Done)),
        answer(Ok(OpResult::Path("/a".into()))),
        answer(Ok(OpResult::Data(None, stat))),
        answer(Ok(OpResult::NamesAndStat(vec!["x".into()], stat))),
        answer(Ok(OpResult::Acl(Acl::open(), stat))),
        answer(Ok(OpResult::Multi(vec![OpResult::Path("/a".into()), OpResult::Checked, OpResult::Deleted]))),
        answer(Ok(OpResult::MultiFailed(vec![None, Some(ErrorCode::NoNode), Some(ErrorCode::RuntimeInconsistency)]))),
    ];

    let lines: Vec<String> = replies.iter().map(|reply| hex(reply, ReadOnlyField::Present)).collect();
    insta::assert_snapshot!("replies", lines.join("\n"));
    assert!(hex(&replies[0], ReadOnlyField::Absent).starts_with("00000024"), "one byte less than 37");
    assert_eq!(encode_reply(&ZkReply::Close, ReadOnlyField::Present), None);
}

#[test]
fn a_vector_that_claims_too_much_is_truncated_and_not_reserved() {
    let claim = i32::MAX.to_be_bytes();
    assert_eq!(JuteReader::new(&claim).vector(JuteReader::long), Err(Malformed::Truncated));
}

#[test]
fn a_failed_login_by_sasl_has_a_null_token() {
    let reply = ZkReply::Answer { xid: 1, zxid: 0, result: Err(ErrorCode::AuthFailed) };
    let frame = encode_reply(&reply, ReadOnlyField::Absent).expect("it is sent");
    assert!(frame.ends_with(&[-115, -1].map(i32::to_be_bytes).concat()), "{frame:?}");
}
