//! Slow is not dead, and dead is not slow. The clock is simulated, so that a busy machine changes no result.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind, Operation, Process};
use grudge_checkers::verdict::Verdict;
use grudge_reports::overall;
use grudge_testbed::cluster::client::Clients;
use grudge_testbed::console::stop;
use grudge_testbed::nemesis::{FaultScheduler, Step};
use grudge_testbed::spec::require::Require;
use grudge_workloads::check::Doubt;
use grudge_workloads::client::{Connect, Target};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry;
use grudge_workloads::workload::{DEFAULT_RECOVERY, Options, Workload};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::disguise::Disguise;
use super::{Damage, Service, SlowClients, SlowStore};
use crate::runner::caveats::{NO_FAILOVER, Warning};
use crate::runner::{Run, RunResult, recovery};

const SEED: u64 = 1;
const NODES: [&str; 2] = ["n1", "n2"];
const TIME: Duration = Duration::from_secs(10);

const KILL: &str = "{ when = { at = '4s' }, fault = { kill = 'one' }, hold = '3s' }";
const PAUSE: &str = "{ when = { at = '4s' }, fault = { pause = 'one' }, hold = '3s' }";

/// A test of the store, with the default timeout of 2 s.
#[derive(Clone, Copy, Debug)]
struct Case {
    workload: &'static str,
    millis: u64,
    workers: usize,
    service: Service,
    damage: Option<Damage>,
    /// The steps of its script.
    steps: &'static str,
    recovery: Duration,
    overtime: Duration,
}

const USUAL: Case = Case {
    workload: "register",
    millis: 250,
    workers: 6,
    service: Service::AllAtOnce,
    damage: None,
    steps: "",
    recovery: DEFAULT_RECOVERY,
    overtime: Duration::from_secs(60),
};

impl Case {
    async fn run(self) -> RunResult {
        self.run_changed(|workload| workload).await
    }

    async fn run_changed(self, change: impl FnOnce(Workload) -> Workload) -> RunResult {
        let store = SlowStore::new(Duration::from_millis(self.millis), self.service, self.damage);
        let has_sets = self.workload.starts_with("set");
        let clients: Arc<dyn Connect> = Arc::new(SlowClients { store: store.clone(), has_sets });
        let options = Options {
            seed: SEED,
            workers: self.workers,
            rate: Some(40.0),
            time: TIME,
            nodes: Some(NODES.len()),
            recovery: Some(self.recovery),
            ..Options::default()
        };

        let binding = ClientBinding::External(vec![self.workload.to_owned()], clients);
        let workload = change(registry::find(self.workload, binding, &options).expect("the workload exists"));

        let script: toml::Table = format!("steps = [{}]", self.steps).parse().expect("a script");
        let script: Vec<Step> = script["steps"].clone().try_into().expect("steps");
        let target = |node| Target::new(node, ([127, 0, 0, 1], 1).into(), Duration::from_secs(2));
        let folder = tempfile::tempdir().expect("a temporary folder");

        let run = Run {
            clients: Clients::Tasks(Arc::clone(&workload.connect)),
            workload,
            targets: NODES.map(target).into(),
            roaming: false,
            concurrency: self.workers,
            scheduler: FaultScheduler::scripted(&script).with_overtime(self.overtime),
            seed: SEED,
            time: TIME,
            recovery: self.recovery,
            require: Require::default(),
            fail_fast: false,
            record_files: false,
            history: folder.path().join("history.csv"),
            schedule: folder.path().join("schedule.toml"),
            events: Vec::new(),
            folders: Vec::new(),
        };
        let (_stopper, stop) = stop::pair();
        run.execute(Arc::new(store), stop).await.expect("the harness does not fail")
    }
}

fn verdict<'r>(ran: &'r RunResult, check: &str) -> &'r Verdict {
    &ran.judgements.iter().find(|record| record.checker == check).expect(check).verdict
}

fn doubt(ran: &RunResult) -> Option<Doubt> {
    ran.judgements.iter().find_map(|record| record.doubt)
}

fn length(ran: &RunResult) -> Duration {
    Duration::from_nanos(ran.history.events.last().expect("something has happened").time)
}

#[tokio::test(start_paused = true)]
async fn a_correct_store_is_never_invalid() {
    let latencies = grudge_testing::scaled(vec![250, 2000], vec![1, 30, 250, 900, 1900, 2000]);
    let workers = grudge_testing::scaled(vec![1, 12], vec![1, 6, 200]);

    for service in [Service::AllAtOnce, Service::OneCallAtATime] {
        for &millis in &latencies {
            for (workers, steps) in workers.iter().flat_map(|&it| [(it, ""), (it, KILL), (it, PAUSE)]) {
                let case = Case { millis, workers, service, steps, ..USUAL };
                let verdict = overall(&case.run().await.judgements);
                assert!(!matches!(verdict, Verdict::Invalid { .. }), "{case:?}, seed {SEED}: {verdict}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_last_reads_fits_a_slow_store() {
    let workloads = [
        "register",
        "register-local",
        "register-eventual",
        "set",
        "set-eventual",
        "queue-at-least-once",
        "list-append",
    ];
    for workload in workloads {
        // With a short time for recovery, not even one worker's own operations would fit.
        for recovery in [DEFAULT_RECOVERY, Duration::from_secs(2)] {
            let case = Case { workload, millis: 1500, workers: 20, recovery, ..USUAL };
            assert_eq!(overall(&case.run().await.judgements), Verdict::Valid, "{case:?}, seed {SEED}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_last_read_of_too_many_keys_is_split() {
    let case = Case { workload: "list-append", service: Service::StepByStep, ..USUAL };
    assert_eq!(overall(&case.run().await.judgements), Verdict::Valid, "seed {SEED}");
}

#[tokio::test(start_paused = true)]
async fn a_store_that_stays_damaged_is_invalid_however_slow_it_is() {
    use Damage::{AllHangs, OneKeyHangs, SecondNodeHangs, SecondNodeRefuses, WritesAreRefused, WritesHang};

    for damage in [SecondNodeHangs, SecondNodeRefuses, OneKeyHangs, WritesHang, WritesAreRefused, AllHangs] {
        for (workload, millis) in [("register", 1), ("register", 1000), ("set", 250)] {
            let case = Case { workload, millis, damage: Some(damage), steps: KILL, ..USUAL };
            let ran = case.run().await;
            let liveness = verdict(&ran, "liveness");
            assert!(matches!(liveness, Verdict::Invalid { .. }), "{case:?}, seed {SEED}: {liveness}");
            assert!(
                length(&ran) < TIME + 2 * DEFAULT_RECOVERY + 2 * recovery::limit(DEFAULT_RECOVERY),
                "{case:?}, seed {SEED}: {:?}",
                length(&ran)
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_whose_reads_grow_beyond_the_timeout_is_not_accused() {
    let case = Case { workload: "set", millis: 20, service: Service::SlowerWithSize, workers: 40, ..USUAL };
    let ran = case.run().await;
    assert!(matches!(verdict(&ran, "liveness"), Verdict::Unknown { .. }), "seed {SEED}: {:?}", ran.judgements);
}

#[tokio::test(start_paused = true)]
async fn the_rate_of_the_clients_does_not_excuse_a_deadlock() {
    let ran = Case { millis: 30, workers: 200, damage: Some(Damage::Deadlock), ..USUAL }.run().await;
    assert!(matches!(verdict(&ran, "liveness"), Verdict::Invalid { .. }), "seed {SEED}: {:?}", ran.judgements);
}

#[tokio::test(start_paused = true)]
async fn timeouts_that_a_correct_store_can_cause_are_explained() {
    let table = [
        (Case { millis: 2000, ..USUAL }, Doubt::Slow),
        (Case { millis: 1, damage: Some(Damage::SlowedTo(20)), steps: KILL, ..USUAL }, Doubt::Slow),
        (
            Case {
                service: Service::OneConnection,
                millis: 1,
                damage: Some(Damage::SlowedTo(3)),
                steps: KILL,
                ..USUAL
            },
            Doubt::Slow,
        ),
        (
            Case {
                service: Service::OneCallAtATime,
                millis: 1,
                workers: 2,
                damage: Some(Damage::SlowedTo(5)),
                steps: KILL,
                ..USUAL
            },
            Doubt::Slow,
        ),
        (Case { service: Service::OneCallAtATime, workers: 200, ..USUAL }, Doubt::Busy),
        (Case { service: Service::FastAtFirst, workers: 200, ..USUAL }, Doubt::Busy),
    ];

    for (case, expected) in table {
        let ran = case.run().await;
        assert_eq!(doubt(&ran), Some(expected), "{case:?}, seed {SEED}: {}", verdict(&ran, "liveness"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_probe_waits_until_a_server_has_worked_off_the_calls_that_were_given_up() {
    let ran = Case { service: Service::OneCallAtATime, workers: 30, ..USUAL }.run().await;
    assert_eq!(doubt(&ran), Some(Doubt::Slow), "seed {SEED}: {}", verdict(&ran, "liveness"));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_hangs_is_found_although_calls_take_nearly_their_timeout() {
    let ran = Case { millis: 1900, damage: Some(Damage::OneKeyHangs), steps: KILL, ..USUAL }.run().await;
    assert!(matches!(verdict(&ran, "liveness"), Verdict::Invalid { .. }), "seed {SEED}: {:?}", ran.judgements);
}

#[tokio::test(start_paused = true)]
async fn the_verdict_on_a_store_that_hangs_says_how_long_a_call_has_waited() {
    let ran = Case { millis: 1, damage: Some(Damage::AllHangs), steps: KILL, ..USUAL }.run().await;
    let reason = verdict(&ran, "liveness").reason().unwrap_or_default();
    assert!(reason.contains("a single call then got no answer within"), "seed {SEED}: {reason}");
}

#[tokio::test(start_paused = true)]
async fn the_client_that_the_probe_puts_in_the_place_of_a_live_one_is_another_process() {
    let case = Case { millis: 1, workers: 2, damage: Some(Damage::OneKeyHangs), steps: KILL, ..USUAL };
    let history = case.run().await.history;
    let calls = history.operations().expect("all calls pair");

    let lasted = |call: &Operation<'_>| call.completion.map_or(0, |end| end.time - call.invoke.time);
    let probe = calls.iter().find(|call| Duration::from_nanos(lasted(call)) > Duration::from_secs(20));
    let probe = probe.expect("a call has got the long timeout");

    let first = calls.iter().find(|call| call.invoke.process == probe.invoke.process).expect("it is among them");
    assert_eq!(first.invoke.index, probe.invoke.index, "seed {SEED}");
}

#[tokio::test(start_paused = true)]
async fn a_store_with_one_connection_for_each_node_recovers() {
    let ran = Case { service: Service::OneConnection, millis: 1, ..USUAL }.run().await;
    assert_eq!(*verdict(&ran, "liveness"), Verdict::Valid, "seed {SEED}");
}

#[tokio::test(start_paused = true)]
async fn a_dead_store_is_invalid_in_any_words() {
    let errors = [
        "store is corrupt",
        "store is corrupt; your token expires in {} s",
        "retry-after-{}",
        "timeout",
        "context deadline exceeded",
        "http-504",
        "not the leader",
        "unsupported version of the data",
        "client-side quota exceeded",
        r#"{"error":"busy","pending":{}}"#,
    ];

    for words in errors {
        let ran = Case { millis: 1, damage: Some(Damage::RefusesWith(words)), steps: KILL, ..USUAL }.run().await;
        let liveness = verdict(&ran, "liveness");
        assert!(matches!(liveness, Verdict::Invalid { .. }), "{words}, seed {SEED}: {liveness}");
    }
}

#[tokio::test(start_paused = true)]
async fn names_of_operations_and_words_of_errors_change_no_verdict_of_the_harness() {
    use Damage::{AllHangs, OneKeyHangs, SecondNodeRefuses, SlowedTo, WritesAreRefused, WritesHang};

    let workloads = ["register", "register-eventual", "set", "set-eventual", "queue-at-least-once", "list-append"];
    let damages = [AllHangs, OneKeyHangs, SecondNodeRefuses, SlowedTo(3), WritesAreRefused, WritesHang];
    let of_harness = |ran: RunResult| {
        let checks = ["liveness", "faults", "completeness"];
        let records = checks.map(|check| ran.judgements.iter().find(|record| record.checker == check));
        records.map(|record| record.map(|record| (record.verdict.name(), record.doubt)))
    };

    for seed in 0..grudge_testing::scaled(12, 300) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let workload = workloads.choose(&mut rng).expect("there are some");
        let damage = damages.choose(&mut rng).copied().filter(|_| rng.random_ratio(5, 6));
        let steps = if rng.random() { KILL } else { PAUSE };
        let case = Case { workload, millis: 30, workers: 4, damage, steps, ..USUAL };

        let disguise = Disguise::draw(seed);
        let disguised = of_harness(case.run_changed(|workload| disguise.of_workload(workload)).await);
        assert_eq!(disguised, of_harness(case.run().await), "seed {seed}: {case:?}, {disguise:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn workers_back_off_from_a_store_that_keeps_refusing() {
    let case = Case { millis: 1, workers: 2, damage: Some(Damage::RefusesWith("no")), steps: KILL, ..USUAL };
    let events = case.run().await.history.events;

    // Without pauses, each worker would make more than a hundred calls.
    let is_late = |event: &&Event| Duration::from_nanos(event.time) > TIME + Duration::from_secs(1);
    let calls = events.iter().filter(is_late).filter(|event| event.kind == Kind::Invoke).count();
    assert!((10..80).contains(&calls), "seed {SEED}: {calls}");
}

#[tokio::test(start_paused = true)]
async fn a_store_that_has_lost_elements_and_answers_has_recovered() {
    let case = Case { workload: "set-eventual", millis: 1, damage: Some(Damage::Forgets), steps: KILL, ..USUAL };
    let ran = case.run().await;

    assert_eq!(*verdict(&ran, "liveness"), Verdict::Valid, "seed {SEED}");
    assert!(matches!(verdict(&ran, "set-eventual"), Verdict::Invalid { .. }), "seed {SEED}");
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_makes_progress_ends_at_its_limit_without_a_verdict() {
    // A single worker per node has to read each key, and none may be left out.
    let steps = "{ when = { at = '9m' }, fault = { pause = 'one' }, hold = '1s' }";
    let recovery = Duration::from_secs(2);
    let overtime = Duration::from_secs(600);
    let ran = Case { workload: "register-eventual", millis: 1500, workers: 2, steps, recovery, overtime, ..USUAL }
        .run()
        .await;

    let liveness = verdict(&ran, "liveness");
    assert!(matches!(liveness, Verdict::Unknown { reason } if reason.contains("still succeeded")), "{liveness}");
    assert!(!matches!(overall(&ran.judgements), Verdict::Invalid { .. }), "{:?}", ran.judgements);
    assert!(length(&ran) < Duration::from_secs(550) + recovery::limit(recovery));
}

#[tokio::test(start_paused = true)]
async fn what_was_written_before_a_fault_is_read_at_every_node_after_it() {
    /// Returns the keys that an event reads, or else those that it writes.
    fn keys(event: &Event, reads: bool) -> Vec<String> {
        let steps = event.value.as_array().into_iter().flatten().filter(|step| (step[0] == "r") == reads);
        match event.f.as_str() {
            "txn" => steps.map(|step| step[1].to_string()).collect(),
            f => event.key.iter().filter(|_| f.starts_with("read") == reads).cloned().collect(),
        }
    }

    for workload in ["register", "register-local", "register-eventual", "set", "set-eventual", "list-append"] {
        let events = Case { workload, millis: 1, steps: KILL, ..USUAL }.run().await.history.events;
        let is_fault = |event: &Event| event.process == Process::Nemesis;
        let before = events.iter().take_while(|event| !is_fault(event)).filter(|event| event.kind == Kind::Ok);
        let written: BTreeSet<String> = before.flat_map(|event| keys(event, false)).collect();
        assert!(!written.is_empty(), "{workload}, seed {SEED}");

        for node in NODES {
            let after = events.iter().rev().take_while(|event| !is_fault(event));
            let there = after.filter(|event| event.kind == Kind::Ok && event.node.as_deref() == Some(node));
            let read: BTreeSet<String> = there.flat_map(|event| keys(event, true)).collect();
            assert!(written.is_subset(&read), "{workload}, {node}, seed {SEED}: {written:?}, {read:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_script_goes_on_to_its_last_step_within_its_overtime() {
    // The trigger takes about 17 s: longer than the run, and than the usual limit of a trigger.
    let steps = "{ when = { acknowledged = 350 }, fault = { pause = 'one' }, hold = '1s' }";
    let ran = Case { steps, ..USUAL }.run().await;
    assert_eq!(overall(&ran.judgements), Verdict::Valid, "seed {SEED}");
    assert!(length(&ran) < Duration::from_secs(30), "the rest of the overtime is not used: {:?}", length(&ran));

    let ran = Case { steps, overtime: Duration::from_secs(2), ..USUAL }.run().await;
    assert!(verdict(&ran, "faults").reason().is_some_and(|why| why.contains("not reached")), "{:?}", ran.judgements);
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_lasts_until_the_end_does_not_prolong_a_run() {
    let scripts = [
        "{ when = { at = '8s' }, fault = { partition = 'one' } }",
        "{ when = { at = '8s' }, fault = { partition = 'one' }, hold = '10s' }",
        "{ when = { at = '8s' }, fault = { partition = 'one' }, until = { leader = 1 } }",
        "{ when = { at = '8s' }, fault = { partition = 'one' }, hold = '1m' }, { fault = { kill = 'one' }, hold = '1s' }, \
         { when = { previous = '1s' }, fault = { pause = 'one' }, hold = '1s' }",
    ];

    for steps in scripts {
        let length = length(&Case { steps, millis: 1, ..USUAL }.run().await);
        assert!(length < TIME + Duration::from_secs(3), "{steps}: {length:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_nobody_replaces_is_warned_of() {
    let topics = async |steps| {
        let ran = Case { steps, ..USUAL }.run().await;
        assert_eq!(overall(&ran.judgements), Verdict::Valid, "seed {SEED}");
        Warning::all(&ran.judgements).into_iter().map(|warning| warning.topic).collect::<Vec<_>>()
    };

    assert_eq!(topics("{ when = { at = '4s' }, fault = { kill = 'leader' }, hold = '3s' }").await, [NO_FAILOVER]);
    assert!(topics(KILL).await.is_empty());
}
