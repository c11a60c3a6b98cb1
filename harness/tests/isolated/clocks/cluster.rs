//! Tests of clock faults on clusters of stand-ins: their receipts, and the faults that are refused.

use std::time::{Duration, Instant};

use futures::future::join;
use grudge::fault::{
    ClockChange, ClockFault, ClockReading, Clocks, Evidence, Fault, FaultError, InjectedFault, KillFault, PauseFault,
    Receipt, Targets, ThreadFault,
};
use grudge::linux::clock::{
    Clock, ClockCommand, ClockReadOptions, ClockRequest, ClockSettings, HookParameters, OffsetStarts, ProcessClocks,
    ask,
};
use jiff::SignedDuration;

use super::saboteur::{remove_hook, remove_later_hooks};
use crate::runner::Test;
use crate::support::fixture::{Fixture, nodes};
use crate::support::standin::Mode;

pub const HOUR_AHEAD: ClockChange = ClockChange::Jump(SignedDuration::from_hours(1));
const STROBE: ClockChange =
    ClockChange::Strobe { by: SignedDuration::from_millis(200), every: Duration::from_millis(10) };

pub fn tests() -> Vec<Test> {
    vec![
        Test::on_tokio("clock_faults_have_receipts_at_both_ends", receipts),
        Test::on_tokio("a_monotonic_clock_that_is_ahead_returns_gradually", caught_up),
        Test::on_tokio("other_faults_go_on_while_a_clock_catches_up", beside_catching_up),
        Test::on_tokio("a_fault_of_a_monotonic_clock_waits_until_that_has_caught_up", after_catching_up),
        Test::on_tokio("a_drift_has_a_receipt_if_its_node_is_killed_before_it_shows", killed_before_it_shows),
        Test::on_tokio("a_restarted_node_keeps_its_clock_offset", restarted),
        Test::on_tokio("a_restarted_node_keeps_drifting", restarted_while_drifting),
        Test::on_tokio("a_dead_node_is_left_out_of_the_last_receipt", down_at_the_end),
        Test::on_tokio("the_clock_of_a_paused_node_is_restored", paused),
        Test::on_tokio("a_held_thread_survives_clock_faults", thread_held),
        Test::on_tokio("a_second_clock_fault_on_a_node_is_refused", wrong_already),
        Test::on_tokio("faults_that_turn_a_monotonic_clock_back_are_refused", not_backwards),
        Test::on_tokio("a_hook_removed_at_once_has_no_receipt", taken_out_at_once),
        Test::on_tokio("a_hook_removed_later_has_no_receipt_at_the_end", taken_out),
        Test::on_tokio("clocks_restored_externally_have_no_receipt_at_the_end", set_right),
    ]
}

async fn three_nodes() -> Fixture {
    Fixture::up(Mode::Serve, 3).await
}

pub fn clock(targets: Targets, change: ClockChange) -> Fault {
    Fault::Clock(ClockFault { targets, change, of: Clocks::Usual })
}

fn readings_of(receipt: &Receipt) -> &[ClockReading] {
    match &receipt.evidence {
        Evidence::Clocks(readings_of) => readings_of,
        other => panic!("expected clock readings, found {other:?}"),
    }
}

/// Returns the offsets of each node's wall clock and monotonic clock, in whole milliseconds.
fn ahead(receipt: &Receipt) -> Vec<(i64, i64)> {
    let rounded = |nanoseconds: i64| (nanoseconds + 500_000).div_euclid(1_000_000);
    readings_of(receipt).iter().map(|read| (rounded(read.wall.ahead), rounded(read.monotonic.ahead))).collect()
}

async fn receipts() {
    let mut fixture = three_nodes().await;
    for change in [HOUR_AHEAD, ClockChange::Jump(SignedDuration::from_hours(-1))] {
        let active = fixture.start(clock(Targets::All, change)).await;
        let ClockChange::Jump(by) = change else { panic!("a jump") };
        let by = i64::try_from(by.as_millis()).expect("an hour");
        assert_eq!(ahead(&active.receipt), [(by, 0); 3], "{:?}", active.receipt);
        assert_eq!(ahead(&fixture.stop(active).await), [(0, 0); 3]);
    }

    let active = fixture.start(clock(Targets::One, ClockChange::Drift(-50_000))).await;
    let [read] = readings_of(&active.receipt) else { panic!("{:?}", active.receipt) };
    assert!(read.wall.ahead < -500_000 && read.monotonic.ahead < -500_000, "5 % of 20 ms at least: {read:?}");
    assert_eq!(ahead(&fixture.stop(active).await), [(0, 0)]);

    let active = fixture.start(clock(Targets::Majority, STROBE)).await;
    assert!(readings_of(&active.receipt).iter().all(|read| read.flips > 0), "{:?}", active.receipt);
    assert_eq!(ahead(&fixture.stop(active).await), [(0, 0); 2]);
    assert_eq!(fixture.cluster.crashes(), []);
}

/// Makes the monotonic clocks of these nodes jump forwards.
fn leap(targets: Targets, milliseconds: i64) -> Fault {
    let change = ClockChange::Jump(SignedDuration::from_millis(milliseconds));
    Fault::Clock(ClockFault { targets, change, of: Clocks::Monotonic })
}

/// Reads the clocks of the first process that a fault has hit.
async fn clocks_of(active: &InjectedFault) -> ProcessClocks {
    let pids = vec![readings_of(&active.receipt)[0].pid];
    let order = ClockCommand::Read { since: OffsetStarts::default() };
    let answer = ask(&ClockRequest { pids, order, look: ClockReadOptions::default() }).await;
    answer.expect("clocks can be read").seen.remove(0).expect("the process is alive")
}

/// Waits until a process that a fault has hit follows parameters like these.
async fn until_clocks(active: &InjectedFault, condition: fn(HookParameters) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition(clocks_of(active).await.parameters) {
        assert!(Instant::now() < deadline, "the clocks did not change");
    }
}

async fn caught_up() {
    let mut fixture = three_nodes().await;
    let active = fixture.start(leap(Targets::All, 300)).await;
    assert_eq!(ahead(&active.receipt), [(0, 300); 3]);
    let receipt = fixture.stop(active).await;
    assert_eq!(ahead(&receipt), [(0, 0); 3]);
    assert!(receipt.took >= Duration::from_millis(600), "at half speed that takes twice as long: {receipt:?}");
}

async fn beside_catching_up() {
    let mut fixture = three_nodes().await;
    let active = fixture.start(leap(nodes(&["n1"]), 10_000)).await;
    let Fixture { cluster, rng, .. } = &mut fixture;

    let others = async {
        until_clocks(&active, |parameters| parameters.catching_up.is_some()).await;
        let pause = cluster.start(&Fault::Pause(PauseFault(nodes(&["n1"]))), rng).await.expect("n1 runs");
        cluster.stop(pause).await.expect("the pause has lasted");
        cluster.start(&clock(nodes(&["n1"]), HOUR_AHEAD), rng).await.expect("the wall clock is right")
    };

    let jump = tokio::select! {
        ended = cluster.stop(active.clone()) => panic!("the other faults have waited for {ended:?}"),
        jump = others => jump,
    };
    assert!(matches!(ahead(&jump.receipt)[..], [(3_600_000, 1..)]), "{:?}", jump.receipt);
}

async fn after_catching_up() {
    let mut fixture = three_nodes().await;
    let first = fixture.start(leap(nodes(&["n1"]), 500)).await;
    let Fixture { cluster, rng, .. } = &mut fixture;

    let second = async {
        until_clocks(&first, |parameters| parameters.settings == ClockSettings::RIGHT).await;
        cluster.start(&leap(nodes(&["n1"]), 100), rng).await
    };

    let (ended, second) = join(cluster.stop(first.clone()), second).await;
    ended.expect("the first fault has lasted");

    let second = second.expect("it is not refused");
    assert_eq!(ahead(&second.receipt), [(0, 100)]);
    assert_eq!(ahead(&fixture.stop(second).await), [(0, 0)]);
}

async fn killed_before_it_shows() {
    let mut fixture = three_nodes().await;
    // The receipt of a first fault gives the process.
    let first = fixture.start(clock(nodes(&["n1"]), HOUR_AHEAD)).await;
    fixture.stop(first.clone()).await;

    let Fixture { cluster, rng, .. } = &mut fixture;
    let mut other_rng = rng.clone();
    let kill = async {
        until_clocks(&first, |parameters| parameters.settings != ClockSettings::RIGHT).await;
        cluster.start(&Fault::Kill(KillFault(nodes(&["n1"]))), &mut other_rng).await.expect("n1 runs");
    };

    // Such a slight drift is read after a second.
    let slight = clock(nodes(&["n1"]), ClockChange::Drift(50));
    let (drift, ()) = join(cluster.start(&slight, rng), kill).await;
    assert_eq!(readings_of(&drift.expect("the first readings stand for it").receipt).len(), 1);
}

async fn restarted() {
    let mut fixture = three_nodes().await;
    let skewed = fixture.start(clock(Targets::All, HOUR_AHEAD)).await;
    let killed = fixture.start(Fault::Kill(KillFault(nodes(&["n1"])))).await;
    let Evidence::Restarted(new) = fixture.stop(killed).await.evidence else { panic!("n1 was restarted") };
    let look = ClockRequest {
        pids: vec![new[0].pid],
        order: ClockCommand::Read { since: OffsetStarts::default() },
        look: ClockReadOptions::default(),
    };

    let seen = ask(&look).await.expect("clocks can be read").seen.remove(0).expect("n1 lives");
    let wall = seen.readings[0].ahead;
    assert!(wall.0 > 3_599_000_000_000 && wall.1 < 3_601_000_000_000, "{seen:?}");
    assert_eq!(ahead(&fixture.stop(skewed).await), [(0, 0); 3]);
}

/// Returns the bounds of the true time at which a clock began to be slow by 5 %. Unlike its offset, that does not
/// depend on when the clock was read.
fn slow_since(seen: &ProcessClocks, clock: Clock) -> (i64, i64) {
    let reading = seen.readings.iter().find(|reading| reading.clock == clock).expect("all are read");
    // Each nanosecond that it is behind has taken twenty.
    (reading.since.0 + 20 * reading.ahead.0, reading.since.1 + 20 * reading.ahead.1)
}

async fn restarted_while_drifting() {
    let mut fixture = three_nodes().await;
    let slow = fixture.start(clock(Targets::All, ClockChange::Drift(-50_000))).await;
    let killed = fixture.start(Fault::Kill(KillFault(nodes(&["n1"])))).await;
    let Evidence::Restarted(new) = fixture.stop(killed).await.evidence else { panic!("n1 was restarted") };
    let pids = vec![new[0].pid, readings_of(&slow.receipt)[1].pid];
    let look = ClockRequest {
        pids,
        order: ClockCommand::Read { since: OffsetStarts::default() },
        look: ClockReadOptions::default(),
    };

    let seen = ask(&look).await.expect("clocks can be read").seen;
    let delay = |seen: Result<ProcessClocks, String>| {
        let seen = seen.expect("both live");
        let monotonic = slow_since(&seen, Clock::Monotonic);
        let wall = slow_since(&seen, Clock::Realtime);
        (monotonic.0 - wall.1, monotonic.1 - wall.0)
    };

    let delays: Vec<(i64, i64)> = seen.into_iter().map(delay).collect();
    let are_together = |delay: &(i64, i64)| delay.0 < 1_000_000 && delay.1 > -1_000_000;
    assert!(delays.iter().all(are_together), "both clocks of both nodes have become slow together: {delays:?}");

    // Stopping gives a receipt only if the clocks of every node kept their drift until the end.
    assert_eq!(ahead(&fixture.stop(slow).await), [(0, 0); 3]);
}

async fn down_at_the_end() {
    let mut fixture = three_nodes().await;
    let skewed = fixture.start(clock(nodes(&["n1", "n2"]), HOUR_AHEAD)).await;
    let killed = fixture.start(Fault::Kill(KillFault(nodes(&["n1"])))).await;
    let receipt = fixture.stop(skewed).await;
    assert_eq!((receipt.nodes.as_slice(), ahead(&receipt)), (["n2".to_owned()].as_slice(), vec![(0, 0)]));
    fixture.stop(killed).await;
}

async fn paused() {
    let mut fixture = three_nodes().await;
    let skewed = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    let paused = fixture.start(Fault::Pause(PauseFault(nodes(&["n2"])))).await;
    assert_eq!(ahead(&fixture.stop(skewed).await), [(0, 0)]);

    // The pause has lasted until now, or it would have no receipt.
    fixture.stop(paused).await;
}

async fn thread_held() {
    let mut fixture = three_nodes().await;
    let thread = fixture.start(Fault::Thread(ThreadFault(nodes(&["n2"])))).await;
    let skewed = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    assert_eq!(ahead(&skewed.receipt), [(3_600_000, 0)]);
    assert_eq!(ahead(&fixture.stop(skewed).await), [(0, 0)]);

    let skewed = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    let receipt = fixture.stop(thread).await;
    assert!(matches!(&receipt.evidence, Evidence::Running(processes) if processes.len() == 1), "{receipt:?}");
    assert_eq!(ahead(&fixture.stop(skewed).await), [(0, 0)]);
    assert_eq!(fixture.cluster.crashes(), []);
}

async fn wrong_already() {
    let mut fixture = three_nodes().await;
    let first = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    let error = fixture.try_start(clock(Targets::All, STROBE)).await.expect_err("n2's clock is wrong");
    assert!(matches!(&error, FaultError::Inapplicable(why) if why.contains("n2")), "{error}");

    fixture.stop(first).await;
    let second = fixture.start(clock(Targets::All, STROBE)).await;
    fixture.stop(second).await;
}

async fn not_backwards() {
    let mut fixture = three_nodes().await;
    for change in [ClockChange::Jump(SignedDuration::from_secs(-1)), HOUR_AHEAD, STROBE] {
        for of in [Clocks::Monotonic, Clocks::Both] {
            let error = fixture.try_start(Fault::Clock(ClockFault { targets: Targets::All, change, of })).await;
            assert!(matches!(error, Err(FaultError::Inapplicable(_))), "{change:?} of {of:?}: {error:?}");
        }
    }
}

async fn taken_out_at_once() {
    let mut fixture = three_nodes().await;
    // The receipt of a first, undisturbed fault gives the pid.
    let first = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    remove_later_hooks(readings_of(&first.receipt)[0].pid);
    fixture.stop(first).await;

    let error = fixture.try_start(clock(nodes(&["n2"]), HOUR_AHEAD)).await.expect_err("the hook is removed at once");
    assert!(matches!(error, FaultError::NoReceipt { .. }), "{error}");
}

async fn taken_out() {
    let mut fixture = three_nodes().await;
    let active = fixture.start(clock(nodes(&["n2"]), HOUR_AHEAD)).await;
    remove_hook(readings_of(&active.receipt)[0].pid);

    let error = fixture.cluster.stop(active).await.expect_err("the fault ended early, so it has no receipt");
    assert!(matches!(&error, FaultError::NoReceipt { fault, .. } if fault.contains("at its end")), "{error}");
    let text = error.to_string();
    assert!(text.contains("n2: Realtime is ahead by") && text.contains("instead of 3600000.000 ms"), "{text}");
}

async fn set_right() {
    let mut fixture = three_nodes().await;
    for change in [HOUR_AHEAD, ClockChange::Drift(-50_000), STROBE] {
        let active = fixture.start(clock(nodes(&["n2"]), change)).await;
        let pids = readings_of(&active.receipt).iter().map(|read| read.pid).collect();
        let restore = ClockCommand::Turn { dial: ClockSettings::RIGHT, since: None };
        let look = ClockReadOptions { after: 20_000_000, during: 0 };
        ask(&ClockRequest { pids, order: restore, look }).await.expect("no privilege is needed");

        let error = fixture.cluster.stop(active).await.expect_err("the fault ended early, so it has no receipt");
        assert!(matches!(&error, FaultError::NoReceipt { fault, .. } if fault.contains("at its end")), "{error}");
        // The failed stop still cleans up, so the next fault can start.
    }
}
