//! Tests of the scheduler in virtual time, with a driver that performs each action at once and logs it.

use std::fmt::Write as _;

use grudge_cluster::fault::BackendKind;
use grudge_nodes_core::kind::ReplicaKind;

use super::*;
use crate::schedule::{ReplayTrigger, TargetMode};
use crate::{FaultSelector, LeaderDiscovery, Schedule};

/// Length of a run in which a schedule is replayed.
const END: Duration = Duration::from_secs(60);

/// An event in the system under test.
#[derive(Clone, Copy)]
enum SystemEvent {
    /// A node becomes leader.
    Leader,
    /// This number of operations succeeds.
    Acknowledged(u64),
    /// This node reaches the armed failpoint, if there is one.
    Reached(&'static str),
}

/// Runs a scheduler for this many milliseconds. Faults are injected at once, and those of `refused` kinds not at all.
fn play(
    mut scheduler: FaultScheduler,
    events: &[(u64, SystemEvent)],
    end: u64,
    refused: &[&str],
) -> (String, Schedule) {
    let mut progress = RunProgress::default();
    let mut log = String::new();
    let mut armed = None;
    let mut stopping = false;
    let mut now = 0;
    let mut waiting_for = Wait { until: Some(Duration::ZERO), acknowledged: None };

    loop {
        let mut moved = false;
        for (_, what) in events.iter().filter(|(time, _)| *time == now) {
            match what {
                SystemEvent::Leader => progress.leaders += 1,
                SystemEvent::Acknowledged(count) => progress.acknowledged += count,
                SystemEvent::Reached(node) => {
                    if let Some(step) = armed.take() {
                        scheduler.reached(step, node);
                        moved = true;
                    }
                }
            }

            moved |= matches!(what, SystemEvent::Leader);
        }

        if now == end {
            scheduler.end();
            stopping = true;
        }

        let time = Duration::from_millis(now);

        // Like a real driver, this one asks only when the scheduler's conditions hold or something has happened.
        let due = waiting_for.until.is_some_and(|until| until <= time)
            || waiting_for.acknowledged.is_some_and(|count| count <= progress.acknowledged);
        let mut asking = due || moved || stopping;

        while asking {
            let say = |log: &mut String, text: String| writeln!(log, "{now:>6} {text}").expect("a string grows");
            match scheduler.next(time, &progress) {
                Decision::Act(Action::Arm { step, failpoint }) => {
                    say(&mut log, format!("arm {:?} {:?} {}", failpoint.point, failpoint.node, failpoint.nth));
                    armed = Some(step);
                }
                Decision::Act(Action::Observe { step, condition }) => {
                    say(&mut log, format!("look {condition}"));
                    armed = Some(step);
                }
                Decision::Act(Action::Start { step, fault, held }) => {
                    let ok = !refused.contains(&fault.kind().name());
                    let held = held.map(|node| format!(" holding {node}")).unwrap_or_default();
                    say(&mut log, format!("{} {fault}{held}", if ok { "start" } else { "refuse" }));
                    scheduler.started(step, time, if ok { Ok(&fault) } else { Err("nobody is there") });
                }
                Decision::Act(Action::Stop { step }) => {
                    say(&mut log, format!("stop {}", scheduler.entries[step.0].step.fault));
                    scheduler.stopped(step, time);
                }
                Decision::Act(Action::WatchFiles { step, stop }) => {
                    say(&mut log, format!("watch {stop}"));
                    armed = Some(step);
                }
                Decision::Act(Action::MissEnd { why, .. }) => say(&mut log, format!("miss {why:?}")),
                Decision::Act(Action::Disarm) => armed = None,
                Decision::Act(Action::GiveUp { fault, armed: failpoint, why, .. }) => {
                    armed = armed.filter(|_| !failpoint);
                    say(&mut log, format!("give up {fault}: {why}"));
                }
                Decision::Wait(wait) => {
                    waiting_for = wait;
                    assert!(wait.until.is_none_or(|until| until > time), "it would spin at {now}");
                    asking = false;
                }
                Decision::Done if stopping => return (log, scheduler.schedule().clone()),
                Decision::Done => {
                    waiting_for = Wait::default();
                    asking = false;
                }
            }
        }

        now += 1;
    }
}

fn script(text: &str) -> Vec<Step> {
    #[derive(serde::Deserialize)]
    struct File {
        step: Vec<Step>,
    }
    toml::from_str::<File>(text).unwrap_or_else(|error| panic!("{error}")).step
}

fn played(text: &str, events: &[(u64, SystemEvent)], end: u64) -> String {
    play(FaultScheduler::scripted(&script(text)), events, end, &[]).0
}

#[test]
fn a_condition_names_the_target_and_has_a_time_limit() {
    let text = r#"
        step = [
            { when = { log = "elected" }, fault = { pause = "here" }, hold = "1s" },
            { when = { role = "leader", node = "n1" }, within = "2s", fault = { kill = "here" } },
        ]"#;

    assert_eq!(
        played(text, &[(1_500, SystemEvent::Reached("n2"))], 5_000),
        "     0 look when any node logs `elected`\n  1500 start pause n2\n  1500 look when n1 becomes leader\n\
         \x20 2500 stop pause here\n  3500 give up kill here: trigger not reached within 2s: when n1 becomes leader\n"
    );

    let (_, schedule) =
        play(FaultScheduler::scripted(&script(text)), &[(1_500, SystemEvent::Reached("n2"))], 5_000, &[]);
    let again = schedule.script(ReplayTrigger::Landmarks, TargetMode::Done, END);
    assert_eq!(again.iter().map(ToString::to_string).collect::<Vec<_>>(), ["when any node logs `elected`: pause here"]);
}

#[test]
fn another_script_takes_over_where_a_trigger_is_given_up() {
    let with = |fault| script(&format!("step = [{{ when.log = 'elected', within = '2s', fault = '{fault}:here' }}]"));
    let other = with("pause");
    let scheduler = FaultScheduler::scripted(&with("kill")).with_branching(Box::new(move |_| Some(other.clone())));

    assert_eq!(play(scheduler, &[], 5_000, &[]).0, play(FaultScheduler::scripted(&with("pause")), &[], 5_000, &[]).0);
}

#[test]
fn steps_wait_for_times_and_for_each_other() {
    let text = r#"
        step = [
            { when = { at = "1s" }, fault = { kill = "leader" }, hold = "2s" },
            { when = { previous = "500ms" }, fault = { pause = "one" }, hold = "1s" },
            { when = { calm = "300ms" }, fault = { partition = "halves" } },
        ]"#;

    assert_eq!(
        played(text, &[], 5_000),
        "  1000 start kill leader\n  1500 start pause one\n  2500 stop pause one\n  3000 stop kill leader\n\
         \x20 3300 start partition halves\n  5000 stop partition halves\n"
    );
}

#[test]
fn landmarks_are_counted_from_the_step_before() {
    let text = r#"
        step = [
            { when = { acknowledged = 100 }, fault = { kill = "leader" }, hold = "1s" },
            { when = { leader = 2, then = "50ms" }, fault = { pause = "leader" }, hold = "1s" },
        ]"#;

    let events = [
        (10, SystemEvent::Leader),
        (20, SystemEvent::Acknowledged(60)),
        (200, SystemEvent::Acknowledged(60)),
        (300, SystemEvent::Leader),
        (700, SystemEvent::Leader),
    ];

    assert_eq!(
        played(text, &events, 3_000),
        "   200 start kill leader\n   750 start pause leader\n  1200 stop kill leader\n  1750 stop pause leader\n"
    );
}

#[test]
fn a_failpoint_is_armed_after_the_previous_step_and_its_fault_hits_the_node_there() {
    let text = r#"
        step = [
            { when = { at = "100ms" }, fault = { kill = "leader" }, hold = "1s" },
            { when = { point = "zab-established", nth = 2 }, fault = { kill = "here" }, hold = "200ms" },
        ]"#;

    assert_eq!(
        played(text, &[(50, SystemEvent::Reached("n1")), (400, SystemEvent::Reached("n2"))], 2_000),
        "   100 start kill leader\n   100 arm ZabEstablished None 2\n   400 start kill n2 holding n2\n\
         \x20  600 stop kill here\n  1100 stop kill leader\n"
    );
}

#[test]
fn a_trigger_that_never_fires_is_given_up_and_does_not_block_the_rest() {
    let text = r#"
        step = [
            { when = { leader = 1 }, within = "1s", fault = { kill = "leader" } },
            { when = { point = "zab-established" }, within = "500ms", fault = { pause = "here" } },
            { when = { at = "1200ms" }, fault = { pause = "one" }, hold = "50ms" },
            { when = { acknowledged = 5 }, fault = { pause = "all" } },
        ]"#;

    assert_eq!(
        played(text, &[], 2_000),
        "  1000 give up kill leader: trigger not reached within 1s: after 1 leader change\n\
         \x20 1000 arm ZabEstablished None 1\n\
         \x20 1200 start pause one\n\
         \x20 1250 stop pause one\n\
         \x20 1500 give up pause here: trigger not reached within 500ms: when any node reaches zab-established\n\
         \x20 2000 give up pause all: trigger not reached before the run ended: after 5 acknowledged operations\n"
    );
}

#[test]
fn a_fault_that_is_wanted_anyway_begins_without_its_landmark() {
    let text = r#"
        step = [
            { when = { leader = 1 }, within = "1s", anyway = true, fault = { kill = "leader" }, hold = "50ms" },
            { when = { leader = 1 }, within = "1s", anyway = true, fault = { pause = "one" }, hold = "50ms" },
        ]"#;

    assert_eq!(
        played(text, &[(1_200, SystemEvent::Leader)], 3_000),
        "  1000 start kill leader\n  1050 stop kill leader\n  1200 start pause one\n  1250 stop pause one\n"
    );
}

#[test]
fn only_one_failpoint_is_armed_at_a_time() {
    let text = r#"
        step = [
            { when = { point = "zab-established" }, within = "10s", fault = { kill = "here" } },
            { when = { at = "100ms" }, fault = { pause = "one" }, hold = "10ms" },
            { when = { point = "zab-established" }, fault = { pause = "here" } },
        ]"#;

    let log = played(text, &[], 500);
    assert_eq!(log.matches("arm").count(), 1, "{log}");
    assert_eq!(log.matches("the run ended").count(), 2, "{log}");
}

#[test]
fn a_fault_ends_in_time_while_another_is_being_injected() {
    let text = r#"
        step = [
            { when = { at = "0s" }, fault = { kill = "one" }, hold = "1s" },
            { when = { at = "500ms" }, fault = { pause = "one" }, hold = "1s" },
        ]"#;

    let mut scheduler = FaultScheduler::scripted(&script(text));
    let progress = RunProgress::default();
    let next = |scheduler: &mut FaultScheduler, now| scheduler.next(Duration::from_millis(now), &progress);
    let Decision::Act(Action::Start { step: kill, fault, .. }) = next(&mut scheduler, 0) else { panic!("it is due") };
    scheduler.started(kill, Duration::ZERO, Ok(&fault));

    let Decision::Act(Action::Start { step: pause, fault, .. }) = next(&mut scheduler, 500) else {
        panic!("it is due")
    };
    assert_eq!(
        next(&mut scheduler, 500),
        Decision::Wait(Wait { until: Some(Duration::from_secs(1)), acknowledged: None })
    );
    assert_eq!(next(&mut scheduler, 1_000), Decision::Act(Action::Stop { step: kill }));

    scheduler.end();
    assert_eq!(next(&mut scheduler, 1_100), Decision::Wait(Wait::default()), "both are under way");
    scheduler.stopped(kill, Duration::from_millis(1_200));
    scheduler.started(pause, Duration::from_millis(1_300), Ok(&fault));
    assert_eq!(next(&mut scheduler, 1_300), Decision::Act(Action::Stop { step: pause }));
    assert_eq!([kill, pause].map(|step| scheduler.number(step)), [1, 2]);
}

#[test]
fn a_fault_that_is_refused_is_over_at_once() {
    let text = r#"
        step = [
            { when = { at = "100ms" }, fault = { kill = "leader" }, hold = "1s" },
            { when = { previous = "20ms" }, fault = { pause = "one" }, hold = "10ms" },
            { when = { calm = "20ms" }, fault = { pause = "one" }, hold = "10ms" },
        ]"#;

    let (log, schedule) = play(FaultScheduler::scripted(&script(text)), &[], 500, &["kill"]);
    assert_eq!(
        log,
        "   100 refuse kill leader\n   120 start pause one\n   130 stop pause one\n   150 start pause one\n\
         \x20  160 stop pause one\n"
    );
    assert_eq!(schedule.faults[0].error.as_deref(), Some("nobody is there"));
    assert_eq!(
        schedule.script(ReplayTrigger::Time, TargetMode::Drawn, END).len(),
        2,
        "a refused fault is not replayed"
    );
}

/// Returns a scheduler with faults of all kinds that a simulated ZAB cluster can have.
fn random_faults(seed: u64) -> FaultScheduler {
    let zab = Some(ReplicaKind::Zab);
    let all = FaultSelector::all(BackendKind::Simulation, Some(ReplicaKind::Zab));
    FaultScheduler::planned(FaultGenerator::new(seed, &all, zab, LeaderDiscovery::Known))
}

#[test]
fn random_faults_continue_until_the_end_and_are_all_stopped() {
    for seed in 0..20 {
        let events: Vec<(u64, SystemEvent)> = (0..200).map(|i| (i * 333, SystemEvent::Reached("n2"))).collect();
        let (log, schedule) = play(random_faults(seed), &events, 60_000, &["disk"]);
        let count = |word: &str| log.lines().filter(|line| line[7..].starts_with(word)).count();
        assert!(count("start") > 8, "seed {seed}:\n{log}");
        assert_eq!(count("start"), count("stop"), "seed {seed}:\n{log}");
        assert_eq!(schedule.faults.len(), count("start") + count("refuse") + count("give up"), "seed {seed}:\n{log}");

        let written = toml::to_string_pretty(&schedule).expect("a schedule serialises");
        assert_eq!(toml::from_str::<Schedule>(&written).expect("it can be read"), schedule, "seed {seed}");
    }
}

#[test]
fn a_run_can_end_before_a_random_fault_with_an_until_has_begun() {
    let text = r#"step = [{ fault = { pause = "one" }, until = { next = 1 } }]"#;
    let mut scheduler =
        FaultScheduler { generator: random_faults(1).generator, ..FaultScheduler::scripted(&script(text)) };

    scheduler.end();
    assert!(matches!(scheduler.next(Duration::ZERO, &RunProgress::default()), Decision::Done));
}

/// Checks that the same events bring the same faults at the same times, with either kind of trigger.
#[test]
fn a_replayed_schedule_injects_the_same_faults() {
    for seed in 0..grudge_testing::scaled(3, 20) {
        let mut events: Vec<(u64, SystemEvent)> = (1..200).map(|i| (i * 333, SystemEvent::Reached("n2"))).collect();
        events.extend((1..300).map(|i| (i * 200, SystemEvent::Acknowledged(7))));
        events.extend((1..10).map(|i| (i * 6_007, SystemEvent::Leader)));

        let (_, schedule) = play(random_faults(seed), &events, 60_000, &[]);
        let in_force = |schedule: &Schedule| -> Vec<(f64, Fault)> {
            let faults = schedule.faults.iter().filter(|entry| entry.error.is_none());
            faults.map(|entry| (entry.start, entry.drawn.clone())).collect()
        };

        let (_, again) = play(
            FaultScheduler::scripted(&schedule.script(ReplayTrigger::Time, TargetMode::Drawn, END)),
            &events,
            60_000,
            &[],
        );
        assert_eq!(in_force(&again), in_force(&schedule), "seed {seed}, by time");

        let (_, again) = play(
            FaultScheduler::scripted(&schedule.script(ReplayTrigger::Landmarks, TargetMode::Drawn, END)),
            &events,
            60_000,
            &[],
        );

        for (again, first) in in_force(&again).iter().zip(&in_force(&schedule)) {
            assert_eq!(again.1, first.1, "seed {seed}, by landmarks");
            assert!((again.0 - first.0).abs() < 0.5, "seed {seed}, by landmarks: {again:?} for {first:?}");
        }
    }
}

/// Replays on a machine that is half as fast, where the number of operations that triggered the fault is not reached.
#[test]
fn late_faults_are_replayed_in_time() {
    let text = "step = [{ when = { acknowledged = 24 }, fault = { kill = 'leader' }, hold = '300ms' }]";
    let every = |pause: u64| -> Vec<_> { (1..=30).map(|i| (i * pause, SystemEvent::Acknowledged(1))).collect() };
    let (_, schedule) = play(FaultScheduler::scripted(&script(text)), &every(100), 3_000, &[]);
    let again = schedule.script(ReplayTrigger::Landmarks, TargetMode::Drawn, Duration::from_secs(3));
    let (log, _) = play(FaultScheduler::scripted(&again), &every(200), 3_000, &[]);
    assert_eq!(log, "  2550 start kill leader\n  2850 stop kill leader\n");
}

#[test]
fn a_trigger_has_exactly_one_kind() {
    let table = [
        (r"{ at = '1s', calm = '1s' }", "exactly one of"),
        (r"{ }", "exactly one of"),
        (r"{ at = '1s', then = '1s' }", "`then` can only be used with"),
        (r"{ leader = 1, node = 'n1' }", "can only be used with `point`"),
        (r"{ leader = 0 }", "from 1"),
        (r"{ leader = 1, within = '1s' }", "unknown field `within`"),
    ];

    for (text, sentence) in table {
        let error = toml::from_str::<std::collections::BTreeMap<String, Trigger>>(&format!("when = {text}"));
        let error = error.expect_err(text).to_string();
        assert!(error.contains(sentence), "{text}: {error}");
    }
}

#[test]
fn a_fault_ends_at_its_until_and_the_next_step_counts_from_its_beginning() {
    let text = r#"
        step = [
            { when = { at = "1s" }, fault = { pause = "one" }, until = { log = "elected" } },
            { when = { previous = "2s" }, fault = { kill = "one" }, until = { leader = 1, then = "100ms" } },
        ]"#;
    assert_eq!(
        played(text, &[(1_500, SystemEvent::Reached("n2")), (3_500, SystemEvent::Leader)], 9_000),
        "  1000 start pause one\n  1000 look when any node logs `elected`\n  1500 stop pause one\n\
         \x20 3000 start kill one\n  3600 stop kill one\n"
    );
}

#[test]
fn a_fault_can_end_when_a_later_one_has_begun() {
    let text = r#"
        step = [
            { when = { at = "1s" }, fault = { pause = "one" }, until = { next = 2, then = "100ms" } },
            { when = { at = "2s" }, fault = { kill = "one" }, hold = "500ms" },
            { when = { at = "3s" }, fault = { kill = "all" }, hold = "500ms" },
        ]"#;
    let log = played(text, &[], 9_000);
    assert!(log.contains("  3000 start kill all\n  3100 stop pause one\n"), "{log}");
}

#[test]
fn a_trigger_with_a_gap_is_set_only_after_that_calm() {
    let text = r#"
        step = [
            { when = { at = "1s" }, fault = { pause = "one" }, hold = "1s" },
            { when = { log = "elected" }, gap = "500ms", fault = { kill = "here" } },
        ]"#;
    let log = played(text, &[], 3_000);
    assert!(log.contains("  2000 stop pause one\n  2500 look when"), "{log}");
}

#[test]
fn an_until_that_does_not_come_within_the_hold_is_reported() {
    let text = r#"step = [{ when = { at = "1s" }, fault = { pause = "one" }, until = { leader = 1 }, hold = "1s" }]"#;
    assert_eq!(
        played(text, &[], 9_000),
        "  1000 start pause one\n  2000 stop pause one\n\
         \x20 2000 miss Some(\"pause one: its end was not reached in time: after 1 leader change\")\n"
    );
}

#[test]
fn the_until_of_a_refused_fault_is_not_waited_for() {
    let text = r#"step = [{ when = { at = "1s" }, fault = { pause = "one" }, until = { at = "2s" } }]"#;
    assert_eq!(play(FaultScheduler::scripted(&script(text)), &[], 9_000, &["pause"]).0, "  1000 refuse pause one\n");
}

#[test]
fn a_repeated_step_waits_for_its_trigger_each_time() {
    let text =
        r#"step = [{ when = { before = "rename", file = "db" }, fault = { kill = "here" }, hold = "1s", repeat = 2 }]"#;
    assert_eq!(
        played(text, &[(100, SystemEvent::Reached("n1")), (2_000, SystemEvent::Reached("n3"))], 9_000),
        "     0 watch when any node is about to rename `db`\n   100 start kill n1 holding n1\n\
         \x20  100 watch when any node is about to rename `db`\n  1100 stop kill here\n\
         \x20 2000 start kill n3 holding n3\n  3000 stop kill here\n"
    );
}
