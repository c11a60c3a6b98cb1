//! Tests of the effects of each fault.

use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const SECOND: Duration = Duration::from_secs(1);
const HEALTHY: DiskFaults = DiskFaults { slower: 0, full: false, fsync_error: false, read_error: false };

fn calm(nodes: u64) -> World<Toy> {
    let fsync = DurationRange::millis(10, 10);
    world(1, Flaw::None, SimOptions { fsync, tick_late: DurationRange::micros(0, 0), ..SimOptions::calm(nodes) })
}

fn run(world: &mut World<Toy>, time: Duration) {
    world.run_for(time).expect("the toy is right");
}

/// Counts the ticks of the first node, which reports at each one that it leads.
fn ticks(world: &mut World<Toy>, time: Duration) -> usize {
    world.take_notices();
    run(world, time);
    world.take_notices().len()
}

#[test]
fn a_clock_runs_fast_or_slow() {
    let mut world = calm(1);
    assert_eq!(ticks(&mut world, SECOND), 50);
    world.set_clock_rate(N1, ClockId::Monotonic, 1_000_000);
    assert!((99..=101).contains(&ticks(&mut world, SECOND)));

    world.set_clock_rate(N1, ClockId::Monotonic, -500_000);
    assert!((24..=26).contains(&ticks(&mut world, SECOND)));
    world.crash(N1, Crash::Kill);
    world.restart(N1);
    assert!((24..=26).contains(&ticks(&mut world, SECOND)), "a rate outlives its process");

    world.calm();
    assert!((49..=51).contains(&ticks(&mut world, SECOND)));
}

#[test]
fn a_wall_clock_jumps_and_no_timer_notices() {
    let mut world = calm(1);
    run(&mut world, SECOND);

    for jump in [Jump::Forward(SECOND * 3600), Jump::Backward(SECOND * 7200)] {
        world.jump_clock(N1, ClockId::Wall, jump);
        assert!((49..=51).contains(&ticks(&mut world, SECOND)), "{jump:?}");
    }

    world.correct_clocks(N1);
    assert!((49..=51).contains(&ticks(&mut world, SECOND)));
}

#[test]
fn a_restarted_node_reads_the_current_wall_clock() {
    let (walls, seen) = std::sync::mpsc::channel();
    let configure = move |id, _life, wall| {
        walls.send(wall).expect("the test receives");
        Config { id, peers: Vec::new(), flaw: Flaw::None }
    };

    let mut world: World<Toy> = World::with_wall_clocks(1, configure, SimOptions::calm(1));
    let again = |world: &mut World<Toy>| {
        run(world, SECOND);
        world.crash(N1, Crash::Kill);
        world.restart(N1);
    };

    world.jump_clock(N1, ClockId::Wall, Jump::Backward(SECOND * 60));
    again(&mut world);
    world.correct_clocks(N1);
    again(&mut world);
    let seen = Vec::from_iter(seen.try_iter());
    assert_eq!([seen[1], seen[2]], [seen[0] - SECOND * 59, seen[0] + SECOND * 2]);
}

#[test]
fn a_monotonic_clock_that_leaps_is_late_at_once() {
    let mut world = calm(1);
    run(&mut world, SECOND);
    world.take_notices();

    let wake = world.replica(N1).expect("it runs").wake;
    world.jump_clock(N1, ClockId::Monotonic, Jump::Forward(SECOND * 10));
    run(&mut world, Duration::from_millis(1));
    assert_eq!(world.take_notices().len(), 1, "its tick is due at once");
    assert!(world.replica(N1).expect("it runs").wake > wake + SECOND * 9);
}

#[test]
fn a_slow_disk_answers_late() {
    let mut world = calm(1);
    world.disk(N1, DiskFaults { slower: 49, ..HEALTHY });
    world.request(N1, 1);
    run(&mut world, Duration::from_millis(499));
    assert!(world.replies().is_empty());

    run(&mut world, Duration::from_millis(1));
    assert_eq!(world.take_replies().len(), 1);
}

#[test]
fn a_failed_fsync_ends_the_process() {
    let mut world = calm(2);
    world.request(N1, 1);
    run(&mut world, SECOND);
    world.disk(N1, DiskFaults { fsync_error: true, ..HEALTHY });
    run(&mut world, SECOND);
    assert_eq!(world.death(N1), None, "it writes nothing");

    world.take_replies();
    for _ in 0..2 {
        world.request(N1, 2);
        run(&mut world, SECOND);
        assert_eq!(world.death(N1), Some(Death::FsyncFailed));
        assert!(world.replies().is_empty(), "answered although nothing is durable");
        world.restart(N1);
        assert_eq!(world.death(N1), None, "it starts");
    }

    world.disk(N1, HEALTHY);
    let before = world.durable(N1).len();
    world.request(N1, 3);
    run(&mut world, SECOND);
    assert_eq!(world.take_replies().len(), 1);
    assert_eq!(world.durable(N1).len(), before + 1);
}

#[test]
fn a_log_that_cannot_be_read_keeps_its_node_down() {
    let mut world = calm(2);
    world.request(N1, 1);
    run(&mut world, SECOND);
    world.disk(N1, DiskFaults { read_error: true, ..HEALTHY });
    run(&mut world, SECOND);
    assert_eq!(world.death(N1), None, "a process that runs does not read its log");

    world.crash(N1, Crash::Kill);
    world.restart(N1);
    assert_eq!(world.death(N1), Some(Death::DiskUnreadable));

    world.disk(N1, HEALTHY);
    world.restart(N1);
    assert_eq!(world.replica(N1).map(|toy| toy.log.clone()), Some(vec![1]));
}

#[test]
fn a_record_of_a_failed_fsync_that_the_next_life_has_read_survives_a_power_loss() {
    let mut world = calm(1);
    world.disk(N1, DiskFaults { fsync_error: true, ..HEALTHY });
    world.request(N1, 1);
    run(&mut world, SECOND);
    world.disk(N1, HEALTHY);

    for _ in 0..2 {
        world.restart(N1);
        assert_eq!(world.replica(N1).map(|toy| toy.log.clone()), Some(vec![1]));
        world.crash(N1, Crash::PowerLoss);
    }
}

#[test]
fn a_power_loss_keeps_none_some_or_all_of_the_records_of_a_running_fsync() {
    let mut kept = Vec::from_iter((0..300).map(|seed| {
        let mut world = world(seed, Flaw::None, SimOptions::calm(1));
        (1..=3).for_each(|value| _ = world.request(N1, value));
        world.run_until(SECOND, "the first is durable", |world| !world.replies().is_empty()).expect("the toy is right");
        world.crash(N1, Crash::PowerLoss);

        let left = world.durable(N1);
        assert!([1, 2, 3].starts_with(&left), "seed {seed}: no prefix: {left:?}");
        left.len()
    }));

    kept.sort_unstable();
    kept.dedup();
    assert_eq!(kept, [1, 2, 3]);
}

#[test]
fn an_overloaded_process_answers_late_and_still_ticks() {
    let processor = ProcessorCost { step: Duration::from_millis(1), kilobyte: Duration::ZERO };
    let options = SimOptions { processor, fsync: DurationRange::micros(0, 0), ..SimOptions::calm(1) };
    let mut world = world(1, Flaw::None, options);
    (1..=2_000).for_each(|value| _ = world.request(N1, value));
    assert!(ticks(&mut world, SECOND) > 40);
    assert!((400..1_000).contains(&world.replies().len()), "{} replies", world.replies().len());

    run(&mut world, 4 * SECOND);
    assert_eq!(world.replies().len(), 2_000);
}

#[test]
fn no_request_is_taken_while_too_many_outputs_wait_for_the_disk() {
    let mut world = calm(1);
    world.disk(N1, DiskFaults { full: true, ..HEALTHY });
    (1..=10_000).for_each(|value| _ = world.request(N1, value));
    run(&mut world, SECOND);

    // A request makes three outputs, and a tick one.
    let taken = world.replica(N1).expect("it runs").log.len();
    assert!((3 * taken).abs_diff(crate::runtime::limits::WAITING_OUTPUTS) < 100, "{taken} requests");

    world.disk(N1, HEALTHY);
    run(&mut world, SECOND);
    assert_eq!(world.replies().len(), 10_000);
}

#[test]
fn packet_faults_affect_only_the_chosen_links() {
    let mut world = calm(3);
    world.packets_on([DirectedLink { from: N1, to: N2 }], Some(Packets { loss: 1.0, ..Packets::calm() }));
    world.request(N1, 1);
    run(&mut world, SECOND);
    assert_eq!([N2, NodeId(3)].map(|node| world.agreement().position(node)), [0, 1]);

    world.packets(Some(Packets { delay: DurationRange::millis(300, 300), duplicate: 1.0, ..Packets::calm() }));
    run(&mut world, Duration::from_millis(299));
    assert_eq!(world.agreement().position(N2), 0);

    run(&mut world, SECOND);
    assert_eq!(world.agreement().position(N2), 1);
    let twice = world.trace().lines().filter(|line| line.contains("n1") && line.contains("Want")).count();
    assert!(twice > 10, "messages arrive twice");

    world.packets(None);
    world.request(N1, 2);
    run(&mut world, Duration::from_millis(60));
    assert_eq!(world.agreement().position(N2), 2, "packets are as usual");
}

#[test]
fn arrived_messages_survive_a_cut() {
    let mut world = calm(2);
    world.pause(N2);
    world.request(N1, 1);
    run(&mut world, SECOND);
    world.isolate(N2);
    world.resume(N2);
    run(&mut world, SECOND);
    assert_eq!(world.agreement().position(N2), 1);
}

#[test]
fn a_violation_is_kept_and_the_run_goes_on_if_it_is_asked_to() {
    let options = SimOptions::fast(3);
    let mut two = world(1, Flaw::AllLead, options.clone());
    run(&mut two, SECOND);
    assert!(two.violations().len() > 1 && two.now() == SECOND);
    assert!(two.violations().iter().all(|violation| violation.what.starts_with("leader uniqueness:")));

    let mut panics = world(1, Flaw::Panics, options);
    let clients = [1, 2, 3].map(|value| {
        let client = panics.connect(N1);
        panics.request_as(client, value);
        client
    });

    run(&mut panics, SECOND);
    assert_eq!(panics.death(N1), Some(Death::Broken));
    assert_eq!(panics.violations().len(), 1);
    assert!(panics.violations()[0].what.contains("n1 panicked: the third value is one too many"));

    let closed = panics.take_arrivals().into_iter().filter(|arrival| matches!(arrival.what, ConnectionEvent::Closed));
    assert_eq!(closed.count(), clients.len());
    panics.restart(N1);
    assert_eq!(panics.death(N1), Some(Death::Broken), "it is dead for good");
}

/// Runs all faults together and returns the trace and all events of clients and the nemesis as text.
fn everything(seed: u64) -> String {
    let mut world = world(seed, Flaw::None, SimOptions { trace_lines: 1_000_000, ..SimOptions::nodes(3) });
    world.chaos(Chaos::until(SECOND * 4));
    let mut events = String::new();
    for round in 1..=200_u64 {
        let node = NodeId(round % 3 + 1);
        let client = world.connect(N1);
        world.request_as(client, if round % 9 == 0 { POINTED } else { round });

        match round % 20 {
            1 => world.set_clock_rate(node, ClockId::Monotonic, 3_000 * round as i64 - 300_000),
            4 => world.jump_clock(node, ClockId::Wall, Jump::Backward(Duration::from_millis(round))),
            5 => world.jump_clock(node, ClockId::Monotonic, Jump::Forward(Duration::from_millis(round))),
            7 => world.disk(node, DiskFaults { fsync_error: true, ..HEALTHY }),
            9 => world.disk(node, DiskFaults { slower: 3, ..HEALTHY }),
            11 => world.packets(Some(Packets { loss: 0.2, duplicate: 0.2, ..Packets::calm() })),
            13 => world.packets(None),
            15 => world.arm(Failpoint::RaftElected, None, 1),
            17 => world.disconnect(client),
            _ => {}
        }

        world.run_until_news(world.now() + Duration::from_millis(20)).expect("the toy is right");
        world.run_for(Duration::from_millis(10)).expect("the toy is right");
        events += &format!("{:?}\n{:?}\n", world.take_arrivals(), world.take_notices());

        if world.is_paused(N1) && round % 3 == 0 {
            world.resume(N1);
        }
    }

    world.trace() + &events
}

#[test]
fn one_seed_gives_one_history_in_any_thread() {
    let runs: Vec<String> = std::thread::scope(|scope| {
        let threads: Vec<_> = [3, 3, 4].map(|seed| scope.spawn(move || everything(seed))).into_iter().collect();
        threads.into_iter().map(|thread| thread.join().expect("the toy is right")).collect()
    });

    for word in ["dead", "cut", "paused", "halted", "clock jumps", "clock runs", "FsyncFailed", "loss: 0.2", "Reply"] {
        assert!(runs[0].contains(word), "no {word} in the run");
    }

    assert!(runs[0] == runs[1], "two runs of one seed differ");
    assert!(runs[0] != runs[2], "two seeds give one run");
}

#[test]
fn a_fault_of_one_node_moves_nothing_between_others() {
    let lines_of_n2 = |fault: bool| {
        let mut world = world(9, Flaw::None, SimOptions { trace_lines: 100_000, ..SimOptions::nodes(3) });
        if fault {
            world
                .packets_on([DirectedLink { from: NodeId(3), to: N1 }], Some(Packets { loss: 0.9, ..Packets::calm() }));
        }

        for value in 1..=50 {
            world.request(N1, value);
            run(&mut world, Duration::from_millis(20));
        }

        let trace = world.trace();
        let lines: Vec<String> = trace.lines().filter(|line| line.contains(" n2 ")).map(str::to_owned).collect();
        lines
    };

    let without = lines_of_n2(false);
    assert!(without.len() > 100);
    assert_eq!(lines_of_n2(true), without);
}

#[test]
fn a_backup_has_what_was_durable_wherever_the_kill_has_hit() {
    for seed in 0..32 {
        let mut world = world(seed, Flaw::None, SimOptions::calm(1));
        world.request(N1, 7);
        run(&mut world, SECOND);

        assert_eq!(world.back_up(N1).map(|log| log.records), Some(vec![7]), "seed {seed}");
    }
}
