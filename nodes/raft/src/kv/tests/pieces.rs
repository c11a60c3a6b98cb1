//! Work in pieces has the results of work in one step, wherever the pieces end.

use bytes::Bytes;
use grudge_nodes_core::replica::{ClientId, NodeId};
use grudge_nodes_core::storage::snapshot::{PIECE_BYTES, SnapshotState, encode_head};
use proptest::prelude::*;

use crate::kv::api::*;
use crate::kv::command::Operation;
use crate::kv::state::Query;
use crate::kv::watch::Watchers;
use crate::kv::work::{Job, UNLIMITED, at_once};
use crate::kv::{KvConfig, KvState, LeaseResponse, txn};

const WATCHER: ClientId = ClientId(1);

/// A state with a watch of some keys, and the events that this has had.
struct Store {
    state: KvState,
    watchers: Watchers,
    events: Vec<KvEvent>,
}

impl Store {
    fn new(piece_bytes: usize) -> Store {
        let batches = KvConfig { piece_bytes, ..KvConfig::new(NodeId(1), Vec::new(), 0) }.batches();
        let state = KvState::default().with_batches(batches);

        let options = WatchOptions { prev_kv: true, ..WatchOptions::default() };
        let watch = WatchSpec { id: 0, span: KeySpan::Range("c".into(), "f".into()), start_revision: 0, options };
        let mut watchers = Watchers::new(batches, Vec::new());
        watchers.request(state.store(), WATCHER, StreamRequest::Create(watch));
        Store { state, watchers, events: Vec::new() }
    }

    /// Answers a query with the least work in each piece.
    fn ask(&mut self, query: Query) -> Result<KvResponse, Error> {
        let mut state = self.state.clone();
        let mut job = Job::new(async move |meter| (state.answer(query, &meter).await, state));

        let (result, state) = std::iter::repeat_with(|| job.advance(&mut 1)).flatten().next().expect("it ends");
        self.state = state;
        result
    }

    fn tick(&mut self) {
        self.state.sweep(1);
        loop {
            self.watchers.resume();
            let responses = self.watchers.responses(self.state.store());
            if responses.is_empty() && !self.watchers.is_busy() {
                return self.state.purge();
            }

            for (_, response) in responses {
                if let StreamResponse::Events { events, .. } = response {
                    self.events.extend(events);
                    self.watchers.request(self.state.store(), WATCHER, StreamRequest::Acknowledge);
                }
            }
        }
    }

    fn finish(&mut self) {
        self.tick();
        while self.state.store().is_deleting() || self.state.store().is_purging() {
            self.tick();
        }
    }

    /// Returns what the limit on the cost of a transaction counts, on which replicas have to agree.
    fn cost(&self) -> usize {
        self.state.store().common_sizes(&everything(), &everything(), 0).sum()
    }
}

fn everything() -> KeySpan {
    KeySpan::From("a".into())
}

fn key() -> impl Strategy<Value = Bytes> {
    "[a-h]".prop_map(Bytes::from)
}

fn put() -> impl Strategy<Value = KvPutRequest> {
    (key(), 0..3_i64).prop_map(|(key, lease)| KvPutRequest { lease, prev_kv: true, ..KvPutRequest::new(key, "v") })
}

fn operation() -> impl Strategy<Value = Operation> {
    let span = prop_oneof![key().prop_map(KeySpan::Key), (key(), key()).prop_map(|(a, b)| KeySpan::Range(a, b))];
    let part = prop_oneof![
        put().prop_map(TxnOp::Put),
        span.prop_map(|span| TxnOp::DeleteRange(KvDeleteRequest { span, prev_kv: true })),
        (-20..30_i64)
            .prop_map(|revision| TxnOp::Range(KvRangeRequest { revision, ..KvRangeRequest::new(everything()) })),
    ];
    let condition = (key(), 1..5_i64).prop_map(|(start, version)| TxnCondition {
        span: KeySpan::From(start),
        relation: Relation::Less,
        operand: Operand::Version(version),
    });
    let request = (prop::collection::vec(condition, 0..2), prop::collection::vec(part, 1..5))
        .prop_map(|(compare, success)| KvTxnRequest { compare, success, failure: Vec::new() });

    prop_oneof![
        12 => put().prop_map(Operation::Put),
        6 => request.prop_filter("it is valid", |it| txn::validate(it).is_ok()).prop_map(Operation::Txn),
        3 => (1..3_i64).prop_map(|id| Operation::LeaseGrant { id, ttl: 9 }),
        1 => (1..3_i64).prop_map(|id| Operation::LeaseRevoke { id }),
        1 => (1..40_i64).prop_map(|revision| Operation::Compact { revision }),
    ]
}

proptest! {
    #[test]
    fn an_old_survey_changes_no_result(steps in prop::collection::vec((operation(), 1..6_usize), 80)) {
        let mut states = vec![Store::new(1).state; 6];
        for (operation, age) in steps {
            let surveys = at_once(states[states.len() - age].survey(&operation, UNLIMITED));
            let [with, without] = [surveys, Vec::new()].map(|surveys| {
                let mut state = states[states.len() - 1].clone();
                (at_once(state.decide(&operation, surveys, UNLIMITED)), state)
            });
            prop_assert_eq!(&with, &without);

            let (_, mut state) = with;
            state.sweep(1);
            state.purge();
            states.push(state);
        }
    }

    #[test]
    fn no_reader_and_no_peer_can_tell_how_far_a_sweep_has_come(
        steps in prop::collection::vec((operation(), prop::bool::weighted(0.3)), 80),
    ) {
        let mut whole = Store::new(PIECE_BYTES);
        let mut pieces = Store::new(1);
        let lease_keys = || Query::LeaseKeys(LeaseResponse::TimeToLive { id: 1, ttl: 1, granted_ttl: 9, keys: Vec::new() });

        for (operation, ticks) in steps {
            prop_assert_eq!(pieces.ask(Query::Execute(operation.clone())), whole.ask(Query::Execute(operation)));
            prop_assert_eq!(pieces.ask(lease_keys()), whole.ask(lease_keys()));
            prop_assert_eq!(pieces.cost(), whole.cost());

            whole.finish();
            if ticks {
                pieces.tick();
            }
        }

        pieces.finish();
        prop_assert_eq!(pieces.events, whole.events);
        prop_assert_eq!(pieces.state.size(), whole.state.size());
        prop_assert_eq!(encode_head(&pieces.state, usize::MAX), encode_head(&whole.state, usize::MAX));
    }
}
