use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};

use super::*;
use crate::check::check_all;
use crate::generator::simulate::simulate;
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::{Declaration, Declarations, Invocation, Outcome};
use crate::workload::Options;

const WORKERS: usize = 4;

fn scope(seed: u64) -> Scope {
    Scope::of_run(&Options { seed, workers: WORKERS, ..Options::default() })
}

/// Shares main operations, of which `cached` is local.
fn shared(main: Boxed<Invocation>, refusals: Option<Refusals>) -> Shared {
    Shared::new(main, refusals, Declarations::from_iter([Declaration::reads("cached").local()]))
}

/// Runs a generator against a system whose workers differ in speed, and which refuses the operations for which
/// `succeeds` is false.
fn run_in(scope: &mut Scope, work: &Gen, mut succeeds: impl FnMut() -> bool) -> History {
    simulate(&mut NotingKeys::new(work.start(scope), scope), WORKERS, |_, worker, operation| {
        let outcome = if succeeds() { Outcome::ok(operation.value.clone(), None) } else { Outcome::fail("no") };
        (Duration::from_millis(1 + 3 * worker.0 as u64), outcome)
    })
}

fn run(work: &Gen) -> History {
    run_in(&mut scope(1), work, || true)
}

fn repeat(f: &'static str) -> Gen {
    Gen::repeat(Invocation::new(f))
}

fn successes<'h>(history: &'h History, f: &str) -> Vec<&'h Event> {
    history.events.iter().filter(|event| event.kind == Kind::Ok && event.f == f).collect()
}

#[test]
fn a_mix_follows_its_weights() {
    let history = run(&Gen::weighted([(3, repeat("a")), (1, repeat("b")), (0, repeat("c"))]).limit(4000));
    assert!((2850..3150).contains(&successes(&history, "a").len()));
    assert!(successes(&history, "c").is_empty());
}

#[test]
fn a_mix_goes_on_until_all_parts_have_ended() {
    let slow = repeat("b").stagger(Duration::from_secs(1)).limit(5);
    let history = run(&Gen::mix([repeat("a").limit(50), slow]));
    assert_eq!([successes(&history, "a").len(), successes(&history, "b").len()], [50, 5]);
}

#[test]
fn a_phase_begins_when_all_operations_before_it_have_ended() {
    let pause = Duration::from_secs(2);
    let history = run(&Gen::phases([repeat("a").limit(9), Gen::sleep(pause), repeat("b").limit(1).each_client()]));

    let last_end = successes(&history, "a").last().expect("there are nine").time;
    let first_call = history.events.iter().find(|event| event.f == "b").expect("each worker has one").time;
    assert!(Duration::from_nanos(first_call - last_end) >= pause);
    assert_eq!(successes(&history, "b").len(), WORKERS);
}

#[test]
fn each_key_gets_a_whole_copy_and_a_group_of_workers() {
    let copy = Gen::phases([repeat("create").limit(1), repeat("use").limit(10)]);
    let history = run(&copy.each_key(2).limit(110));

    let mut keys: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for event in history.events.iter().filter(|event| event.kind == Kind::Ok) {
        keys.entry(event.key.as_deref().expect("it has a key")).or_default().push(event);
    }

    assert!(keys.values().filter(|events| events.len() == 11).count() >= 7, "{:?}", keys.keys());
    for events in keys.values() {
        assert!(events[0].f == "create" && events.len() <= 11);
        assert!(events.iter().map(|event| event.process).collect::<BTreeSet<_>>().len() <= 2);
    }
}

#[test]
fn each_key_of_an_empty_generator_ends() {
    assert!(run(&Gen::sequence([]).each_key(2)).events.is_empty());
}

#[test]
fn final_reads_are_repeated_until_each_worker_has_read_each_key() {
    let mut scope = scope(1);
    run_in(&mut scope, &repeat("write").limit(2).each_key(1).limit(6), || true);

    let mut calls = 0;
    let last = Gen::once(Invocation::new("read")).each_used_key().until_ok().each_client();
    let history = run_in(&mut scope, &last, || {
        calls += 1;
        calls % 3 == 0
    });

    let reads: BTreeSet<_> = successes(&history, "read").iter().map(|event| (event.process, &event.key)).collect();
    assert_eq!((reads.len(), successes(&history, "read").len()), (3 * WORKERS, 3 * WORKERS));
}

#[test]
fn a_seed_fixes_the_operations_and_unique_values_differ_among_copies() {
    let write = Gen::draw(|dice| Invocation::new("write").with(dice.unique()).on(dice.below(100).to_string()));
    let work = write.limit(20).each_client();
    let [first, again, other] = [1, 1, 2].map(|seed| run_in(&mut scope(seed), &work, || true));
    assert!(first == again && first != other);

    let values: BTreeSet<_> = successes(&first, "write").iter().map(|event| event.value.as_u64()).collect();
    assert_eq!(values.len(), 20 * WORKERS);
}

#[test]
fn a_last_phase_that_is_empty_or_too_long_is_unknown() {
    let pause = Gen::phases([Gen::sleep(Duration::from_secs(60)), repeat("a").limit(1)]);
    for (last, verdict) in [
        (repeat("a").limit(9), None),
        (repeat("a"), Some("unknown")),
        (pause, Some("unknown")),
        (Gen::sequence([]), Some("unknown")),
    ] {
        let mut phase = LastPhase::new(last.start(&mut scope(1)), Duration::from_secs(1));
        let mut history = simulate(&mut phase, WORKERS, |_, _, _| (Duration::from_millis(5), Outcome::ok(0, None)));
        history.events.push(Event { process: Process::Nemesis, kind: Kind::Info, ..Event::empty() });

        assert_eq!(check_all(vec![phase.check()], &history).first().map(|check| check.verdict.name()), verdict);
    }
}

/// Runs a plan without a last phase, in which every `write` from the 30th on has no answer until that one. Returns the
/// reason of its doubt, if it has one.
fn doubt_about_writes(main: &Gen, answered_again: u32) -> Option<String> {
    let mut writes = 0;
    let mut system = |_: Duration, _: Worker, operation: &Invocation| {
        writes += u32::from(operation.f == "write");
        let hangs = operation.f == "write" && (30..answered_again).contains(&writes);
        (Duration::from_millis(50), if hangs { Outcome::info("timeout") } else { Outcome::ok(0, None) })
    };

    let main = shared(main.start(&mut scope(1)), None);
    simulate(&mut main.clone().limit(100), WORKERS, &mut system);

    let patience = Patience::new(Duration::from_secs(10));
    let mut last = UntilServed::new(main, patience.clone());
    let history = simulate(&mut last, WORKERS, &mut system);
    check_all(vec![patience.check()], &history).first().and_then(|check| check.verdict.reason().map(str::to_owned))
}

#[test]
fn without_a_last_phase_writes_that_hang_beside_reads_are_a_doubt() {
    let doubt = doubt_about_writes(&Gen::mix([repeat("read"), repeat("write")]), u32::MAX);
    assert!(doubt.as_ref().is_some_and(|reason| reason.starts_with("`write` used to succeed")), "{doubt:?}");
}

#[test]
fn without_a_last_phase_a_write_is_tried_at_each_node_although_none_has_timed_out_yet() {
    let main = shared(Gen::mix([repeat("read"), repeat("write")]).start(&mut scope(1)), None);
    simulate(&mut main.clone().limit(100), WORKERS, |_, _, _| (Duration::from_millis(50), Outcome::ok(0, None)));

    for broken in (0..WORKERS).map(Worker) {
        let patience = Patience::new(Duration::from_secs(10));
        let mut last = UntilServed::new(main.clone(), patience.clone());
        let history = simulate(&mut last, WORKERS, |_, worker, operation| {
            let hangs = worker == broken && operation.f == "write";
            (Duration::from_millis(50), if hangs { Outcome::info("timeout") } else { Outcome::ok(0, None) })
        });
        assert_eq!(check_all(vec![patience.check()], &history).len(), 1, "{broken:?}");
    }
}

#[test]
fn without_a_last_phase_a_worker_that_is_served_does_not_wait_for_an_operation_that_is_refused() {
    let main = shared(Gen::weighted([(1, repeat("read")), (4, repeat("buy"))]).start(&mut scope(1)), None);
    simulate(&mut main.clone().limit(100), WORKERS, |_, _, _| (Duration::from_millis(50), Outcome::ok(0, None)));

    let mut last = UntilServed::new(main, Patience::new(Duration::from_secs(100)));
    let history = simulate(&mut last, WORKERS, |_, _, operation| {
        (Duration::from_millis(50), if operation.f == "buy" { Outcome::fail("sold-out") } else { Outcome::ok(0, None) })
    });
    assert!(successes(&history, "read").len() < 5 * WORKERS);
}

/// Gives its operations in turn, and then always the same answer.
struct EndingWith {
    operations: std::slice::Iter<'static, &'static str>,
    end: fn() -> Next<Invocation>,
}

impl Generator<Invocation> for EndingWith {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        self.operations.next().map_or_else(self.end, |name| Next::Op(Invocation::new(name)))
    }

    fn update(&mut self, _: Duration, _: Option<Worker>, _: &Event) {}
}

/// Returns the doubt about one worker whose first `get` succeeds in the main phase. Each later one has that outcome.
fn doubt_about_gets(main: EndingWith, outcome: &Outcome) -> String {
    let main = shared(main.boxed(), Some(Refusals::default()));
    simulate(&mut main.clone().limit(1), 1, |_, _, _| (Duration::from_millis(50), Outcome::ok(0, None)));

    let patience = Patience::new(Duration::from_secs(10));
    let mut last = UntilServed::new(main, patience.clone());
    let history = simulate(&mut last, 1, |_, _, operation| {
        (Duration::from_millis(50), if operation.f == "get" { outcome.clone() } else { Outcome::ok(0, None) })
    });
    check_all(vec![patience.check()], &history).iter().filter_map(|check| check.verdict.reason()).collect()
}

#[test]
fn without_a_last_phase_a_call_without_an_answer_is_a_doubt_however_its_worker_ends() {
    for end in [|| Next::Done, || Next::Wait, || Next::At(Duration::from_secs(60))] {
        for outcome in [Outcome::info("timeout"), Outcome::fail("timeout")] {
            let doubt = doubt_about_gets(EndingWith { operations: ["get", "put", "get"].iter(), end }, &outcome);
            assert!(doubt.starts_with("`get` used to succeed"), "{:?}, {outcome:?}: {doubt}", end());
        }
    }
}

#[test]
fn without_a_last_phase_a_timeout_before_the_first_success_is_not_forgotten() {
    let main = EndingWith { operations: ["get", "get", "put"].iter(), end: || Next::Done };
    let doubt = doubt_about_gets(main, &Outcome::fail("timeout"));
    assert!(doubt.starts_with("`get` used to succeed"), "{doubt}");
}

#[test]
fn without_a_last_phase_a_worker_that_has_ended_at_a_timeout_during_the_faults_is_a_doubt() {
    for (outcome, doubts) in [(Outcome::info("timeout"), 1), (Outcome::fail("sold-out"), 0)] {
        let main = shared(EndingWith { operations: ["put"].iter(), end: || Next::Done }.boxed(), None);
        simulate(&mut main.clone(), 1, |_, _, _| (Duration::from_millis(50), outcome.clone()));

        let patience = Patience::new(Duration::from_secs(10));
        let mut last = UntilServed::new(main, patience.clone());
        let history = simulate(&mut last, 1, |_, _, _| unreachable!("the plan has no more operations"));
        assert_eq!(check_all(vec![patience.check()], &history).len(), doubts, "{outcome:?}");
    }
}

#[test]
fn without_a_last_phase_a_local_operation_does_not_make_up_for_a_timeout() {
    let mut system = |_, _, operation: &Invocation| {
        (Duration::from_millis(50), if operation.f == "put" { Outcome::info("timeout") } else { Outcome::ok(0, None) })
    };

    for calls_during_faults in [1, 2] {
        let main = shared(EndingWith { operations: ["put", "cached"].iter(), end: || Next::Done }.boxed(), None);
        simulate(&mut main.clone().limit(calls_during_faults), 1, &mut system);

        let patience = Patience::new(Duration::from_secs(10));
        let history = simulate(&mut UntilServed::new(main, patience.clone()), 1, &mut system);
        let checks = check_all(vec![patience.check()], &history);
        assert!(checks[0].verdict.reason().is_some_and(|reason| reason.contains("to its node, `put`")), "{checks:?}");
    }
}

#[test]
fn without_a_last_phase_local_operations_alone_show_no_recovery() {
    let table = [
        (Gen::phases([repeat("put").limit(4), repeat("cached")]), 1),
        (Gen::mix([repeat("put"), repeat("cached")]), 0),
        (repeat("cached"), 0),
    ];

    for (work, doubts) in table {
        let main = shared(work.start(&mut scope(1)), None);
        let answer = |_, _, _: &Invocation| (Duration::from_millis(50), Outcome::ok(0, None));
        simulate(&mut main.clone().limit(100), WORKERS, answer);

        let patience = Patience::new(Duration::from_secs(10));
        let history = simulate(&mut UntilServed::new(main, patience.clone()), WORKERS, answer);
        assert_eq!(check_all(vec![patience.check()], &history).len(), doubts);
    }
}

#[test]
fn without_a_last_phase_a_worker_that_is_always_refused_still_tries_the_last_reads() {
    let refusals = Refusals::default();
    let patience = Patience::new(Duration::from_secs(10));
    let mut scope = scope(1);

    let main = shared(repeat("buy").start(&mut scope), Some(refusals.clone()));
    let served = UntilServed::new(main, patience.clone());
    let with_reads = WithLastReads::new(served.boxed(), scope.run, Options::default().shared_reads());
    let mut last = UntilRefused::new(with_reads.boxed(), patience, refusals.clone());

    let mut calls = Vec::new();
    for now in (0..20).map(Duration::from_secs) {
        let Next::Op(Invocation { f, .. }) = last.next(now, Worker(0)) else { break };
        calls.push(f);

        last.update(now, Some(Worker(0)), &Event { kind: Kind::Invoke, f: f.into(), ..Event::empty() });
        refusals.note(Worker(0));
        last.update(now, Some(Worker(0)), &Event { kind: Kind::Fail, f: f.into(), ..Event::empty() });
    }
    assert_eq!(calls[7..], ["buy", "read"]);
}

#[test]
fn without_a_last_phase_operations_that_run_out_before_a_success_are_a_doubt() {
    let main = EndingWith { operations: ["get", "get"].iter(), end: || Next::Done };
    let doubt = doubt_about_gets(main, &Outcome::fail("connection-refused"));
    assert!(doubt.contains("ran out of operations"), "{doubt}");
}

#[test]
fn without_a_last_phase_writes_that_come_back_are_no_doubt() {
    assert_eq!(doubt_about_writes(&Gen::mix([repeat("read"), repeat("write")]), 90), None);
}

#[test]
fn without_a_last_phase_an_operation_that_is_never_drawn_again_is_no_doubt() {
    assert_eq!(doubt_about_writes(&Gen::phases([repeat("write").limit(40), repeat("read")]), u32::MAX), None);
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Tickets(u64);

impl Model for Tickets {
    const NAME: &str = "tickets";

    fn step(&self, call: &Call) -> Option<Tickets> {
        call.may_return(self.0).then_some(Tickets(self.0 + 1))
    }
}

#[test]
fn a_model_counts_unknown_outcomes_as_possible_and_failures_as_absent() {
    for (second, verdict) in [(Outcome::info("timeout"), "valid"), (Outcome::fail("busy"), "invalid")] {
        let mut outcomes = [Outcome::ok(0, None), second, Outcome::ok(2, None)].into_iter();
        let history = simulate(&mut repeat("take").limit(3).start(&mut scope(1)), 1, |_, _, _| {
            (Duration::from_millis(1), outcomes.next().expect("there are three"))
        });
        assert_eq!(check_all(vec![Check::model::<Tickets>()], &history)[0].verdict.name(), verdict);
    }
}
