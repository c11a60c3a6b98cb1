//! The semantics of each operation of the state machine, as in etcd.

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::storage::snapshot::{SnapshotState, decode_head, written_and_read};

use crate::kv::KvState;
use crate::kv::api::*;
use crate::kv::command::Operation;
use crate::kv::state::Audience;
use crate::kv::work::{UNLIMITED, at_once};

impl KvState {
    fn range(&self, request: &KvRangeRequest) -> Result<KvRangeResponse, Error> {
        at_once(self.store().range(request, UNLIMITED))
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn key(text: &str) -> KeySpan {
    KeySpan::Key(bytes(text))
}

fn put(key: &str, value: &str) -> KvPutRequest {
    KvPutRequest::new(bytes(key), bytes(value))
}

fn delete(span: KeySpan) -> KvDeleteRequest {
    KvDeleteRequest { span, prev_kv: true }
}

/// Shows each key as `key=value create/mod/version lease`.
fn show(response: &KvRangeResponse) -> Vec<String> {
    response.kvs.iter().map(line).collect()
}

fn line(kv: &KvPair) -> String {
    let KvPair { key, value, create_revision, mod_revision, version, lease } = kv;
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    format!("{}={} {create_revision}/{mod_revision}/{version} {lease}", text(key), text(value))
}

fn read(state: &KvState, range: &KvRangeRequest) -> Vec<String> {
    show(&state.range(range).expect("this read is allowed"))
}

fn all(state: &KvState) -> Vec<String> {
    read(state, &KvRangeRequest::new(KeySpan::From(Bytes::from_static(&[0]))))
}

fn at(span: KeySpan, revision: i64) -> KvRangeRequest {
    KvRangeRequest { revision, ..KvRangeRequest::new(span) }
}

/// Returns the state after these puts.
fn with(puts: &[(&str, &str)]) -> KvState {
    let mut state = KvState::default();
    for (key, value) in puts {
        state.execute(&Operation::Put(put(key, value)), Audience::Client).expect("a plain put works");
    }
    state
}

fn ok(state: &mut KvState, operation: Operation) -> KvResponse {
    let response = state.execute(&operation, Audience::Client).unwrap_or_else(|error| panic!("{operation:?}: {error}"));
    state.purge();
    response
}

fn txn(state: &mut KvState, compare: Vec<TxnCondition>, success: Vec<TxnOp>, failure: Vec<TxnOp>) -> KvTxnResponse {
    match ok(state, Operation::Txn(KvTxnRequest { compare, success, failure })) {
        KvResponse::Txn(response) => response,
        other => panic!("a transaction was answered by {other:?}"),
    }
}

fn compare(span: KeySpan, relation: Relation, operand: Operand) -> TxnCondition {
    TxnCondition { span, relation, operand }
}

#[test]
fn revisions_versions_and_creation() {
    let mut state = KvState::default();
    assert_eq!(state.revision(), 1, "an empty store");
    ok(&mut state, Operation::Put(put("a", "1")));
    ok(&mut state, Operation::Put(put("b", "2")));
    ok(&mut state, Operation::Put(put("a", "3")));
    assert_eq!(all(&state), ["a=3 2/4/2 0", "b=2 3/3/1 0"]);

    ok(&mut state, Operation::DeleteRange(delete(key("nothing"))));
    assert_eq!(state.revision(), 4, "a deletion of nothing has no revision");
    let KvResponse::DeleteRange(gone) = ok(&mut state, Operation::DeleteRange(delete(key("a")))) else {
        panic!("not the answer to a deletion")
    };

    assert_eq!((gone.deleted, line(&gone.prev_kvs[0])), (1, "a=3 2/4/2 0".to_owned()));
    ok(&mut state, Operation::Put(put("a", "4")));
    assert_eq!(all(&state), ["a=4 6/6/1 0", "b=2 3/3/1 0"], "a deletion begins the versions anew");
}

#[test]
fn a_span_selects_the_keys_from_its_start_to_before_its_end() {
    let state = with(&[("a", ""), ("b", ""), ("ba", ""), ("c", "")]);
    for (key, end, expected) in [
        ("b", "", vec!["b"]),
        ("x", "", vec![]),
        ("b", "c", vec!["b", "ba"]),
        ("a", "z", vec!["a", "b", "ba", "c"]),
        ("b", "\0", vec!["b", "ba", "c"]),
        ("\0", "\0", vec!["a", "b", "ba", "c"]),
        ("c", "a", vec![]),
        ("c", "c", vec![]),
    ] {
        let span = KeySpan::from_wire(bytes(key), bytes(end));
        let range = state.range(&KvRangeRequest::new(span.clone())).expect("now can be read");
        let found: Vec<Bytes> = range.kvs.iter().map(|kv| kv.key.clone()).collect();
        let expected: Vec<Bytes> = expected.into_iter().map(bytes).collect();
        assert_eq!(found, expected, "from {key:?} to {end:?}");
        assert!(found.iter().all(|key| span.contains(key)), "from {key:?} to {end:?}");
    }
}

#[test]
fn limits_projections_and_orders() {
    let state = with(&[("b", "1"), ("a", "3"), ("c", "2"), ("b", "0")]);
    let everything = KvRangeRequest::new(KeySpan::From(bytes("a")));
    let ordered = |target, order| KvRangeRequest { target, order, ..everything.clone() };
    let keys = |range: &KvRangeRequest| -> String {
        read(&state, range).iter().filter_map(|line| line.chars().next()).collect()
    };

    use SortDirection::{Ascend, Descend};
    for (target, order, expected) in [
        (SortField::Key, SortDirection::None, "abc"),
        (SortField::Key, Descend, "cba"),
        (SortField::Version, Descend, "bac"),
        (SortField::Create, Ascend, "bac"),
        (SortField::Mod, Ascend, "acb"),
        (SortField::Value, Ascend, "bca"),
        (SortField::Value, Descend, "acb"),
    ] {
        assert_eq!(keys(&ordered(target, order)), expected, "by {target:?}, {order:?}");
    }

    let limited = state.range(&KvRangeRequest { limit: 2, ..ordered(SortField::Key, Descend) }).expect("allowed");
    assert_eq!((show(&limited).len(), limited.more, limited.count), (2, true, 3));
    let exact = state.range(&KvRangeRequest { limit: 3, ..everything.clone() }).expect("allowed");
    assert!(!exact.more);

    let keys_only = KvRangeRequest { projection: Projection::KeysOnly, ..everything.clone() };
    assert_eq!(read(&state, &keys_only), ["a= 3/3/1 0", "b= 2/5/2 0", "c= 4/4/1 0"]);
    let counted = state.range(&KvRangeRequest { projection: Projection::CountOnly, ..everything }).expect("allowed");
    assert_eq!((counted.kvs.len(), counted.count), (0, 3));
}

#[test]
fn a_read_at_a_revision_never_changes_until_compaction() {
    let mut state = with(&[("a", "1"), ("b", "2"), ("a", "3")]);
    ok(&mut state, Operation::DeleteRange(delete(key("a"))));
    ok(&mut state, Operation::Put(put("a", "4")));

    let everything = || KeySpan::From(bytes("a"));
    let expected: [(i64, &[&str]); 5] = [
        (2, &["a=1 2/2/1 0"]),
        (3, &["a=1 2/2/1 0", "b=2 3/3/1 0"]),
        (4, &["a=3 2/4/2 0", "b=2 3/3/1 0"]),
        (5, &["b=2 3/3/1 0"]),
        (6, &["a=4 6/6/1 0", "b=2 3/3/1 0"]),
    ];

    for (revision, lines) in expected {
        assert_eq!(read(&state, &at(everything(), revision)), lines, "revision {revision}");
    }

    assert_eq!(state.range(&at(everything(), 7)), Err(Error::FutureRevision));

    for compacted in [3, 5] {
        ok(&mut state, Operation::Compact { revision: compacted });
        for (revision, lines) in expected {
            let found = state.range(&at(everything(), revision));
            if revision < compacted {
                assert_eq!(found, Err(Error::Compacted), "revision {revision} after compaction at {compacted}");
            } else {
                let lines = lines.iter().map(ToString::to_string).collect();
                assert_eq!(found.map(|range| show(&range)), Ok(lines), "revision {revision}, compacted {compacted}");
            }
        }
    }

    assert_eq!(state.execute(&Operation::Compact { revision: 5 }, Audience::Client), Err(Error::Compacted));
    assert_eq!(state.execute(&Operation::Compact { revision: 9 }, Audience::Client), Err(Error::FutureRevision));
}

#[test]
fn compaction_drops_old_versions() {
    let mut state = with(&[("a", "1"), ("a", "2"), ("b", "1")]);
    ok(&mut state, Operation::DeleteRange(delete(key("b"))));
    let large = state.size();
    ok(&mut state, Operation::Compact { revision: 5 });
    assert!(state.size() < large);
    assert_eq!(all(&state), ["a=2 2/3/2 0"]);

    ok(&mut state, Operation::Put(put("a", "3")));
    ok(&mut state, Operation::Compact { revision: 6 });
    assert_eq!(all(&state), ["a=3 2/6/3 0"], "a version that survived one compaction is superseded in the next");
}

#[test]
fn a_put_can_keep_the_value_or_the_lease() {
    let mut state = with(&[("a", "1")]);
    ok(&mut state, Operation::LeaseGrant { id: 7, ttl: 10 });
    ok(&mut state, Operation::Put(KvPutRequest { lease: 7, ignore_value: true, ..put("a", "") }));
    assert_eq!(all(&state), ["a=1 2/3/2 7"]);

    let kept = KvPutRequest { ignore_lease: true, prev_kv: true, ..put("a", "2") };
    let KvResponse::Put(answer) = ok(&mut state, Operation::Put(kept)) else { panic!("not the answer to a put") };
    assert_eq!(answer.prev_kv.as_ref().map(line).as_deref(), Some("a=1 2/3/2 7"));
    assert_eq!(all(&state), ["a=2 2/4/3 7"]);

    let missing = Operation::Put(KvPutRequest { ignore_value: true, ..put("b", "") });
    assert_eq!(state.execute(&missing, Audience::Client), Err(Error::KeyNotFound));
    let unleased = Operation::Put(KvPutRequest { lease: 9, ..put("b", "") });
    assert_eq!(state.execute(&unleased, Audience::Client), Err(Error::LeaseNotFound));
}

#[test]
fn leases_take_their_keys_with_them_at_one_revision() {
    let mut state = KvState::default();
    ok(&mut state, Operation::LeaseGrant { id: 7, ttl: 10 });
    assert_eq!(state.execute(&Operation::LeaseGrant { id: 7, ttl: 10 }, Audience::Client), Err(Error::LeaseExists));
    assert_eq!(
        state.execute(&Operation::LeaseGrant { id: 8, ttl: MAX_LEASE_TTL + 1 }, Audience::Client),
        Err(Error::LeaseTtlTooLarge)
    );

    for name in ["a", "b", "c", "d"] {
        ok(&mut state, Operation::Put(KvPutRequest { lease: 7, ..put(name, "") }));
    }

    ok(&mut state, Operation::Put(put("b", "free")));
    ok(&mut state, Operation::DeleteRange(delete(key("c"))));
    ok(&mut state, Operation::Put(put("c", "new")));

    let before = state.revision();
    ok(&mut state, Operation::LeaseRevoke { id: 7 });
    assert_eq!(state.revision(), before + 1);
    assert_eq!(all(&state), ["b=free 3/6/2 0", "c=new 8/8/1 0"]);
    assert_eq!(state.execute(&Operation::LeaseRevoke { id: 7 }, Audience::Client), Err(Error::LeaseNotFound));
}

#[test]
fn conditions_compare_as_in_etcd() {
    use Operand::{Create, Lease, Mod, Value, Version};
    use Relation::{Equal, Greater, Less, NotEqual};
    let mut state = with(&[("a", "m"), ("b", "m"), ("a", "m")]);
    let a = key("a");
    let none = key("none");
    let both = KeySpan::From(bytes("a"));

    for (span, relation, operand, holds) in [
        (&a, Equal, Version(2), true),
        (&a, NotEqual, Version(2), false),
        (&a, Greater, Create(1), true),
        (&a, Less, Create(2), false),
        (&a, Equal, Mod(4), true),
        (&a, Less, Mod(5), true),
        (&a, Equal, Value(bytes("m")), true),
        (&a, Less, Value(bytes("z")), true),
        (&a, Greater, Value(bytes("z")), false),
        (&a, Equal, Lease(0), true),
        (&none, Equal, Version(0), true),
        (&none, Equal, Create(0), true),
        (&none, NotEqual, Mod(0), false),
        (&none, Equal, Value(bytes("")), false),
        (&none, NotEqual, Value(bytes("m")), false),
        (&both, Equal, Value(bytes("m")), true),
        (&both, Equal, Version(2), false),
        (&both, Greater, Version(0), true),
    ] {
        let condition = compare(span.clone(), relation, operand);
        assert_eq!(txn(&mut state, vec![condition.clone()], vec![], vec![]).succeeded, holds, "{condition:?}");
    }

    let yes = compare(a.clone(), Equal, Version(2));
    let no = compare(a, Equal, Version(3));
    assert!(!txn(&mut state, vec![yes, no], vec![], vec![]).succeeded, "all must hold");
    assert!(txn(&mut state, vec![], vec![], vec![]).succeeded, "a transaction without conditions succeeds");
    assert_eq!(state.revision(), 4, "comparing changes nothing");
}

#[test]
fn a_transaction_is_one_revision_and_reads_its_own_writes() {
    let mut state = with(&[("a", "1")]);
    let response = txn(
        &mut state,
        vec![],
        vec![
            TxnOp::Put(put("b", "2")),
            TxnOp::Range(KvRangeRequest::new(KeySpan::From(bytes("a")))),
            TxnOp::DeleteRange(delete(key("a"))),
            TxnOp::Range(at(KeySpan::From(bytes("a")), 2)),
            TxnOp::Range(KvRangeRequest::new(KeySpan::From(bytes("a")))),
        ],
        vec![],
    );

    let reads: Vec<Vec<String>> = response
        .responses
        .iter()
        .filter_map(|op| match op {
            OpResponse::Range(range) => Some(show(range)),
            _ => None,
        })
        .collect();

    assert_eq!(reads, [vec!["a=1 2/2/1 0", "b=2 3/3/1 0"], vec!["a=1 2/2/1 0"], vec!["b=2 3/3/1 0"]]);
    assert_eq!(state.revision(), 3);
    assert_eq!(all(&state), ["b=2 3/3/1 0"]);
}

#[test]
fn a_transaction_happens_as_a_whole_or_not_at_all() {
    let mut state = with(&[("a", "1")]);
    let before = state.clone();
    let first = || TxnOp::Put(put("b", "2"));
    for (last, error) in [
        (TxnOp::Put(KvPutRequest { ignore_value: true, ..put("c", "") }), Error::KeyNotFound),
        (TxnOp::Put(KvPutRequest { lease: 5, ..put("c", "") }), Error::LeaseNotFound),
        (TxnOp::Range(at(key("a"), 9)), Error::FutureRevision),
        (
            TxnOp::Txn(KvTxnRequest { success: vec![TxnOp::Range(at(key("a"), 9))], ..KvTxnRequest::default() }),
            Error::FutureRevision,
        ),
    ] {
        let request = KvTxnRequest { success: vec![first(), last.clone()], ..KvTxnRequest::default() };
        assert_eq!(state.execute(&Operation::Txn(request), Audience::Client), Err(error), "{last:?}");
        assert_eq!(state, before, "{last:?} left something behind");
    }
}

#[test]
fn nested_conditions_are_judged_by_the_state_before() {
    let mut state = KvState::default();
    let absent = compare(key("a"), Relation::Equal, Operand::Version(0));
    let inner = KvTxnRequest {
        compare: vec![absent.clone()],
        success: vec![TxnOp::Put(put("inner", "yes"))],
        failure: vec![TxnOp::Put(put("inner", "no"))],
    };

    let response = txn(&mut state, vec![absent], vec![TxnOp::Put(put("a", "1")), TxnOp::Txn(inner)], vec![]);
    assert!(matches!(&response.responses[1], OpResponse::Txn(inner) if inner.succeeded));
    assert_eq!(all(&state), ["a=1 2/2/1 0", "inner=yes 2/2/1 0"]);
}

#[test]
fn a_state_survives_its_encoding_and_repeated_commands() {
    let id = |seq| RequestId { node: NodeId(1), life: 1, seq };
    let mut state = with(&[("a", "1"), ("b", "2")]);
    assert_eq!(state.admit(id(1)), Ok(()));

    let mut again = written_and_read(&state);
    assert_eq!(again, state);
    assert_eq!(again.admit(id(1)), Err(Error::Timeout), "the snapshot has the applied requests, too");
    assert_eq!(again, state);
    assert_eq!(decode_head::<KvState>(b"\xff\xff"), None);
}

#[test]
fn filters_leave_keys_out_before_the_limit_but_not_of_the_count() {
    let state = with(&[("a", "1"), ("b", "2"), ("c", "3"), ("a", "4")]);
    let filtered = |filter| {
        let request = KvRangeRequest { filter, limit: 1, ..KvRangeRequest::new(KeySpan::From(bytes("a"))) };
        let response = state.range(&request).expect("it is allowed");
        (response.kvs[0].key.clone(), response.more, response.count)
    };

    let none = RevisionFilter::default();
    assert_eq!(filtered(RevisionFilter { min_mod: 5, ..none }), (bytes("a"), false, 3));
    assert_eq!(filtered(RevisionFilter { max_mod: 4, ..none }), (bytes("b"), true, 3));
    assert_eq!(filtered(RevisionFilter { min_create: 4, ..none }), (bytes("c"), false, 3));
    assert_eq!(filtered(RevisionFilter { max_create: 2, ..none }), (bytes("a"), false, 3));
}
