//! Tests of the runner against a fake register. Their clock is simulated, so that a busy machine changes no result.

use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::history::{Kind, Process, csv};
use grudge_checkers::verdict::Verdict;
use grudge_reports::overall;
use grudge_testbed::cluster::client::Clients;
use grudge_testbed::console::stop;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::{FaultGenerator, FaultScheduler, FaultSelector, LeaderDiscovery};
use grudge_testbed::spec::require::Require;
use grudge_workloads::client::Target;
use tempfile::TempDir;

use super::fake_register::{FakeRegister, RegisterBehaviour};
use super::{Run, RunResult};

fn run(register: &FakeRegister, folder: &TempDir, faults: &[FaultKind], time: Duration) -> Run {
    let target = |node: &str| Target {
        ttl: Duration::from_secs(1),
        ..Target::new(node, ([127, 0, 0, 1], 1).into(), Duration::from_millis(100))
    };

    let menu: Vec<FaultSelector> = faults.iter().copied().map(FaultSelector::Any).collect();
    let workload = register.workload(time);
    Run {
        clients: Clients::Tasks(Arc::clone(&workload.connect)),
        workload,
        targets: vec![target("n1"), target("n2")],
        roaming: false,
        concurrency: 4,
        scheduler: FaultScheduler::planned(FaultGenerator::new(1, &menu, None, LeaderDiscovery::Known)),
        seed: 1,
        time,
        recovery: Duration::from_millis(700),
        require: Require::default(),
        fail_fast: false,
        record_files: false,
        history: folder.path().join("history.csv"),
        schedule: folder.path().join("schedule.toml"),
        events: Vec::new(),
        folders: Vec::new(),
    }
}

async fn execute(
    behaviour: RegisterBehaviour,
    faults: &[FaultKind],
    time: Duration,
) -> (FakeRegister, TempDir, RunResult) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(behaviour);
    let (_stopper, stop) = stop::pair();
    let run = run(&register, &folder, faults, time);
    let ran = run.execute(Arc::new(register.clone()), stop).await.expect("the harness does not fail");
    (register, folder, ran)
}

fn verdict(ran: &RunResult, checker: &str) -> Verdict {
    let judgement = ran.judgements.iter().find(|judgement| judgement.checker == checker);
    judgement.unwrap_or_else(|| panic!("nobody judged {checker}: {:?}", ran.judgements)).verdict.clone()
}

fn total(ran: &RunResult) -> Verdict {
    overall(&ran.judgements)
}

const SHORT: Duration = Duration::from_millis(300);

#[tokio::test(start_paused = true)]
async fn a_correct_system_is_valid_and_its_history_is_on_the_disk() {
    let (_, folder, ran) = execute(RegisterBehaviour::Correct, &[], SHORT).await;
    assert_eq!(total(&ran), Verdict::Valid, "{:?}", ran.judgements);
    ran.history.check().expect("the history keeps the schema's promises");

    let file = std::fs::File::open(folder.path().join("history.csv")).expect("the history was written");
    let (read, damage) = csv::read(file);
    assert!(damage.is_none(), "{damage:?}");
    assert_eq!(read, ran.history);
    assert!(read.events.iter().filter(|event| event.kind == Kind::Ok).count() > 50, "the workers did work");
}

#[tokio::test(start_paused = true)]
async fn a_stale_read_is_invalid_with_a_witness() {
    let (_, _folder, ran) = execute(RegisterBehaviour::Stale, &[], SHORT).await;
    match verdict(&ran, "linearizable register") {
        Verdict::Invalid { witness } => assert!(!witness.events.is_empty(), "{witness:?}"),
        other => panic!("the stale reads were not found: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_that_fails_fast_ends_with_the_first_stale_read() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(RegisterBehaviour::Empty);
    let (_stopper, stop) = stop::pair();

    // Without `fail_fast` this run would not end in time.
    let run = Run { fail_fast: true, ..run(&register, &folder, &[FaultKind::Pause], Duration::from_secs(3_600)) };
    let ran = run.execute(Arc::new(register.clone()), stop).await.expect("the harness does not fail");
    assert!(matches!(verdict(&ran, "linearizable register"), Verdict::Invalid { .. }), "{:?}", ran.judgements);

    match verdict(&ran, "completeness") {
        Verdict::Unknown { reason } => {
            assert!(reason.contains("ended early") && reason.contains("`linearizable register`"), "{reason}");
        }
        other => panic!("the report says that the run was cut short: {other:?}"),
    }

    assert!(matches!(total(&ran), Verdict::Invalid { .. }));
    ran.history.check().expect("the history keeps the schema's promises");
    let open = |event: &&grudge_checkers::history::Event| event.process == Process::Nemesis && event.kind == Kind::Ok;
    let (starts, stops): (Vec<_>, Vec<_>) =
        ran.history.events.iter().filter(open).partition(|event| event.f.starts_with("start-"));
    assert_eq!(starts.len(), stops.len(), "the faults were undone");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_run_does_not_wait_for_calls() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(RegisterBehaviour::EmptyAndStuck);
    let (_stopper, stop) = stop::pair();
    const NEVER: Duration = Duration::from_secs(3_600);

    let mut run = Run { fail_fast: true, ..run(&register, &folder, &[], NEVER) };
    // The operation must not time out before.
    run.targets.iter_mut().for_each(|target| target.timeout = NEVER);

    let ran = run.execute(Arc::new(register.clone()), stop).await.expect("the harness does not fail");
    assert!(matches!(total(&ran), Verdict::Invalid { .. }), "{:?}", ran.judgements);
    let operations = ran.history.operations().expect("it pairs");
    assert!(operations.iter().any(|operation| operation.completion.is_none()), "some call was still on its way");
}

#[tokio::test(start_paused = true)]
async fn a_run_that_fails_fast_ends_as_any_other_if_nothing_is_wrong() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(RegisterBehaviour::Forgetful);
    let (_stopper, stop) = stop::pair();
    let run = Run { fail_fast: true, ..run(&register, &folder, &[], SHORT) };
    let ran = run.execute(Arc::new(register.clone()), stop).await.expect("the harness does not fail");
    assert_eq!(total(&ran), Verdict::Valid, "{:?}", ran.judgements);
}

#[tokio::test(start_paused = true)]
async fn unknown_outcomes_end_the_process() {
    let (register, _folder, ran) = execute(RegisterBehaviour::Forgetful, &[], SHORT).await;
    assert_eq!(total(&ran), Verdict::Valid, "{:?}", ran.judgements);
    let unknown: Vec<_> = ran.history.events.iter().filter(|event| event.kind == Kind::Info).collect();
    assert!(!unknown.is_empty(), "every fifth call timed out");

    for event in &unknown {
        let again = ran.history.events.iter().any(|later| later.index > event.index && later.process == event.process);
        assert!(!again, "process {} went on after event {}", event.process, event.index);
    }

    let numbers = |event: &&grudge_checkers::history::Event| match event.process {
        Process::Client(number) => Some((number % 4, event.node.clone())),
        Process::Nemesis => None,
    };

    for (worker, node) in ran.history.events.iter().filter_map(|event| numbers(&event)) {
        let home = if worker % 2 == 0 { "n1" } else { "n2" };
        assert_eq!(node.as_deref(), Some(home), "worker {worker} is bound to its node");
    }
    assert_eq!(register.clients(), 4 + unknown.len() as u64, "one client a process");
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_node_fails_liveness() {
    let (_, _folder, ran) = execute(RegisterBehaviour::Unreachable, &[], SHORT).await;
    let refused = ran.history.events.iter().filter(|event| event.error.as_deref() == Some("refused"));
    let refused: Vec<_> = refused.collect();
    assert!(refused.iter().all(|event| event.kind == Kind::Fail), "nothing was sent, so nothing happened");
    assert!((2..60).contains(&refused.len()), "{} refusals: a worker rests between two", refused.len());

    match verdict(&ran, "liveness") {
        Verdict::Invalid { witness } => {
            assert!(
                witness.reason.contains("client 1 at n2, client 3 at n2 (last errors: read refused"),
                "{}",
                witness.reason
            );
        }
        other => panic!("two workers never succeeded: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_client_is_given_up() {
    let (_, _folder, ran) = execute(RegisterBehaviour::Hanging, &[], SHORT).await;
    assert!(ran.history.events.iter().any(|event| event.error.as_deref() == Some("client-stuck")));
    assert!(matches!(verdict(&ran, "completeness"), Verdict::Unknown { .. }));
}

#[tokio::test(start_paused = true)]
async fn faults_are_rows_with_receipts_and_a_schedule() {
    let (_, folder, ran) = execute(RegisterBehaviour::Correct, &[FaultKind::Pause], Duration::from_secs(4)).await;
    assert_eq!(total(&ran), Verdict::Valid, "{:?}", ran.judgements);
    let rows: Vec<_> = ran.history.events.iter().filter(|event| event.process == Process::Nemesis).collect();
    let kinds: Vec<(Kind, &str)> = rows.iter().map(|event| (event.kind, event.f.as_str())).collect();
    let one = [
        (Kind::Invoke, "start-pause"),
        (Kind::Ok, "start-pause"),
        (Kind::Invoke, "stop-pause"),
        (Kind::Ok, "stop-pause"),
    ];

    assert!(kinds.len() >= 4, "{kinds:?}");
    assert!(kinds.chunks(4).all(|chunk| chunk == one), "{kinds:?}");
    assert_eq!(rows[1].value["nodes"][0], "n1", "the receipt is the value");

    let schedule = std::fs::read_to_string(folder.path().join("schedule.toml")).expect("the schedule was written");
    assert!(schedule.contains("[[fault]]") && schedule.contains("drawn"), "{schedule}");
}

#[tokio::test(start_paused = true)]
async fn a_system_that_does_not_come_back_is_invalid_by_liveness() {
    let (_, _folder, ran) = execute(RegisterBehaviour::Broken, &[FaultKind::Kill], Duration::from_secs(4)).await;
    match verdict(&ran, "liveness") {
        Verdict::Invalid { witness } => assert!(witness.reason.contains("no-quorum"), "{}", witness.reason),
        other => panic!("nobody came back: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_too_short_for_any_fault_proves_nothing() {
    let (_, _folder, ran) = execute(RegisterBehaviour::Correct, &[FaultKind::Kill], SHORT).await;
    assert!(matches!(total(&ran), Verdict::Unknown { reason } if reason.contains("no fault was injected")));
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_run_heals_keeps_its_history_and_is_unknown() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(RegisterBehaviour::Correct);
    let (stopper, stop) = stop::pair();
    let run = run(&register, &folder, &[FaultKind::Pause], Duration::from_secs(600));
    let running = tokio::spawn(run.execute(Arc::new(register.clone()), stop));
    let history = folder.path().join("history.csv");

    while !std::fs::read_to_string(&history).is_ok_and(|text| text.contains("ok,start-pause")) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    stopper.stop();
    let ran = running.await.expect("no panic").expect("the harness does not fail");
    assert!(matches!(total(&ran), Verdict::Unknown { reason } if reason.contains("interrupted")));

    let last = ran.history.events.iter().rfind(|event| event.process == Process::Nemesis).expect("there was a fault");
    assert_eq!((last.kind, last.f.as_str()), (Kind::Ok, "stop-pause"), "the fault was undone");
}

#[tokio::test(start_paused = true)]
async fn an_unwritable_history_is_a_harness_failure() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let register = FakeRegister::new(RegisterBehaviour::Correct);
    let (_stopper, stop) = stop::pair();
    let mut run = run(&register, &folder, &[], SHORT);
    run.history = "/dev/full".into();
    let error = run.execute(Arc::new(register), stop).await.expect_err("the disk is full");
    assert!(format!("{error:#}").contains("--store DIR"), "{error:#}");
}
