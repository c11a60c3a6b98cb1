use grudge_cluster::cluster::{Observation, ObservedRole};
use grudge_cluster::fault::{Fault, FaultKind};
use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::failpoint::Failpoint;
use rand::SeedableRng;

use super::cues::{Cue, Occasion};
use super::*;

const SCALE: TimeScale = TimeScale {
    election: Duration::from_millis(300),
    restart: Duration::from_millis(100),
    ttl: Duration::from_secs(4),
    snapshot_every: Some(100),
};

fn palette<'a>(faults: &'a [FaultSelector], nodes: usize, backend: BackendKind, cues: &'a Cues) -> Palette<'a> {
    Palette {
        operations: &[],
        faults,
        may_cut_clients: backend == BackendKind::Processes,
        message_effects: None,
        nodes,
        roles: KnownRoles { leader: true, lock_holder: false, nodes: 5 },
        backend,
        scale: SCALE,
        tempo: Tempo::Fast,
        cues,
    }
}

/// Returns episodes and sequels with their seeds, at both tempos.
fn drawn(palette: Palette<'_>) -> impl Iterator<Item = (u64, Vec<Step>)> {
    (0..300).flat_map(move |seed| {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let palette = Palette { tempo: if seed % 2 == 0 { Tempo::Fast } else { Tempo::Slow }, ..palette };
        let episode = palette.episode(&mut rng);

        let approach = Approach {
            steps: episode[..1].to_vec(),
            in_force: vec![0],
            cue: Cue::Point(Failpoint::RaftVoted),
            nth: 1,
            wait: SCALE.election,
        };
        [(seed, episode), (seed, palette.sequel(&approach, &mut rng))]
    })
}

#[test]
fn every_drawn_step_is_valid_for_its_backend_and_cluster() {
    let mut cues = Cues::default();
    for occasion in [Occasion::Calm, Occasion::Loss, Occasion::Restart, Occasion::Rejoin] {
        cues.learn(
            occasion,
            &[Cue::Point(Failpoint::RaftVoted), Cue::Observed(Observation::Role(ObservedRole::Leader))],
        );
    }

    for backend in [BackendKind::Simulation, BackendKind::Processes] {
        let faults = FaultSelector::all(backend, None);
        for nodes in 1..=5 {
            let names: Vec<String> = (1..=nodes).map(|id| format!("n{id}")).collect();
            for (seed, episode) in drawn(palette(&faults, nodes, backend, &cues)) {
                let checked = episode.iter().try_for_each(|step| step.check(backend, Some(ReplicaKind::Raft), &names));
                assert_eq!(checked, Ok(()), "seed {seed}, {nodes} nodes");
            }
        }
    }
}

/// Draws the episode of a kill after a rename, among five nodes.
fn crash_at_rename(decides_quorum: bool, occasion: Occasion, manner: Manner, seed: u64) -> Vec<Step> {
    let event = FileEvent { moment: Moment::After, call: FileCall::Rename, file: FilePattern::known("snapshot") };
    let point = CrashPoint { event, accident: Accident::Crash(FaultKind::Kill), decides_quorum };
    let way = WayToCall { route: Route::Occasion(occasion), interval: Duration::from_secs(1), manner };

    let faults = FaultSelector::all(BackendKind::Processes, None);
    palette(&faults, 5, BackendKind::Processes, &Cues::default()).crash_at(
        &point,
        way,
        &mut ChaCha8Rng::seed_from_u64(seed),
    )
}

#[test]
fn every_step_of_a_crash_point_is_valid() {
    let names: Vec<String> = (1..=5).map(|id| format!("n{id}")).collect();
    for seed in 0..100 {
        for occasion in [Occasion::Calm, Occasion::Loss, Occasion::Restart, Occasion::Rejoin, Occasion::Action] {
            for manner in [Manner::Lingering, Manner::Sudden] {
                let steps = crash_at_rename(seed % 2 == 0, occasion, manner, seed);
                let checked = steps.iter().try_for_each(|step| step.check(BackendKind::Processes, None, &names));
                assert_eq!((checked, split(&steps).count()), (Ok(()), 1), "seed {seed}: {steps:?}");
            }
        }
    }
}

#[test]
fn a_call_fails_at_the_end_of_the_faults_that_have_once_led_to_it() {
    let faults = FaultSelector::all(BackendKind::Processes, None);
    let cues = Cues::default();
    let palette = palette(&faults, 3, BackendKind::Processes, &cues);
    let mut rng = ChaCha8Rng::seed_from_u64(1);

    let kill = |targets| FaultKind::Kill.on(targets, &mut ChaCha8Rng::seed_from_u64(1)).expect("a fault");
    let earlier = vec![
        Step::new(Trigger::Calm(SCALE.election), kill("one"), SCALE.ttl),
        Step::new(Trigger::Previous(SCALE.election), kill("all"), SCALE.restart),
    ];
    let cue = Cue::File(FileCall::Fsync, "snapshot".to_owned());
    let approach = Approach { steps: earlier.clone(), in_force: Vec::new(), cue, nth: 1, wait: SCALE.election };

    let event = FileEvent { moment: Moment::Before, call: FileCall::Fsync, file: FilePattern::known("snapshot") };
    let way = WayToCall { route: Route::Approach(&approach), interval: SCALE.election, manner: Manner::Sudden };
    let steps = palette.crash_at(
        &CrashPoint { event, accident: Accident::Error(ErrorForm::Brief), decides_quorum: false },
        way,
        &mut rng,
    );

    let Some([error, crash]) = steps.strip_prefix(&earlier[..]) else { panic!("{steps:?}") };
    assert_eq!((Cue::of(&error.when), error.fault.kind()), (Some(approach.cue), FaultKind::Disk));
    assert_eq!(crash.fault.to_string(), "power all");
}

#[test]
fn a_crash_point_follows_the_restart_that_leads_to_its_call() {
    let rename = Cue::File(FileCall::Rename, "snapshot".to_owned());
    for seed in 0..100 {
        let steps = crash_at_rename(false, Occasion::Restart, Manner::Sudden, seed);

        let [restart, crash] = &steps[..] else { panic!("seed {seed}: {steps:?}") };
        assert!(restart.fault.kind().about().keeps_down, "seed {seed}: {restart}");
        assert!(crash.fault.is_at_trigger() && Cue::of(&crash.when).as_ref() == Some(&rename), "seed {seed}: {crash}");
        assert_eq!(crash.check(BackendKind::Processes, None, &["n1".to_owned()]), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_node_that_decides_a_quorum_of_five_comes_back_with_two_that_were_down() {
    for seed in 0..100 {
        let steps = crash_at_rename(true, Occasion::Calm, Manner::Lingering, seed);
        let [minority, _, crash, rest] = &steps[..] else { panic!("seed {seed}: {steps:?}") };

        let down = minority.fault.node_names();
        assert!(down.len() == 2 && !down.contains(&crash.fault.node_names()[0]), "seed {seed}: {steps:?}");
        assert!(matches!(minority.until, Some(Trigger::Next { nth: 3, .. })) && crash.hold < rest.hold, "seed {seed}");
    }
}

#[test]
fn an_episode_has_only_the_faults_of_its_palette() {
    let faults = ["kill:leader".parse().expect("a selector"), FaultSelector::Any(FaultKind::Pause)];
    for (seed, episode) in drawn(palette(&faults, 3, BackendKind::Simulation, &Cues::default())) {
        let is_allowed = |step: &Step| step.fault.kind() == FaultKind::Pause || step.fault.to_string() == "kill leader";
        assert!(episode.iter().all(is_allowed), "seed {seed}: {episode:?}");
    }
}

#[test]
fn a_system_without_a_leader_gets_no_fault_that_needs_one() {
    let faults = FaultSelector::all(BackendKind::Processes, None);
    let cues = Cues::default();
    let roles = KnownRoles { leader: false, lock_holder: false, nodes: 5 };
    for (seed, episode) in drawn(Palette { roles, ..palette(&faults, 3, BackendKind::Processes, &cues) }) {
        assert!(!episode.iter().any(Step::needs_leader), "seed {seed}: {episode:?}");
    }
}

#[test]
fn each_order_of_magnitude_is_drawn_about_as_often() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut counts = [0; 3];
    for _ in 0..3_000 {
        counts[log_uniform(&mut rng, 10, 9_999).ilog10() as usize - 1] += 1;
    }
    assert!(counts.iter().all(|count| (900..1_100).contains(count)), "{counts:?}");
}

/// Returns storms of ten seconds with their seeds.
fn storms(palette: Palette<'_>) -> impl Iterator<Item = (u64, Vec<Step>)> {
    (0..100).map(move |seed| (seed, palette.storm(Duration::from_secs(10), &mut ChaCha8Rng::seed_from_u64(seed))))
}

#[test]
fn every_step_of_a_storm_is_valid() {
    for backend in [BackendKind::Simulation, BackendKind::Processes] {
        let faults = FaultSelector::all(backend, None);
        for nodes in 2..=5 {
            let names: Vec<String> = (1..=nodes).map(|id| format!("n{id}")).collect();
            for (seed, storm) in storms(palette(&faults, nodes, backend, &Cues::default())) {
                let checked = storm.iter().try_for_each(|step| step.check(backend, Some(ReplicaKind::Raft), &names));
                assert_eq!(checked, Ok(()), "seed {seed}, {nodes} nodes");
            }
        }
    }
}

#[test]
fn a_storm_slows_the_network_to_its_end_and_never_waits_for_a_calm() {
    let faults = FaultSelector::all(BackendKind::Processes, None);
    for (seed, storm) in storms(palette(&faults, 3, BackendKind::Processes, &Cues::default())) {
        assert_eq!((storm[0].fault.kind(), storm[0].hold), (FaultKind::Packets, None), "seed {seed}");
        assert_eq!(split(&storm).count(), 1, "seed {seed}: {storm:?}");
    }
}

#[test]
fn a_storm_only_delays_messages_unless_more_is_allowed() {
    let faults = [FaultSelector::Any(FaultKind::Partition)];
    let cues = Cues::default();
    let palette = palette(&faults, 3, BackendKind::Processes, &cues);

    for (seed, storm) in storms(Palette { message_effects: Some(&[]), ..palette }) {
        let is_allowed = |step: &Step| match &step.fault {
            Fault::Messages(fault) => fault.effect == MessageEffect::Delay,
            other => other.kind() == FaultKind::Partition,
        };
        assert!(storm.iter().all(is_allowed), "seed {seed}: {storm:?}");
    }
}
