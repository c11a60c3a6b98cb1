use grudge_linux::disk::FileCall;
use grudge_nodes::kind::ReplicaKind;
use grudge_nodes::replica::failpoint::Failpoint;
use rand::SeedableRng;

use super::cues::{Cue, Occasion};
use super::*;
use crate::cluster::{Observation, ObservedRole};
use crate::fault::FaultKind;
use crate::nemesis::Schedule;

const SCALE: TimeScale = TimeScale {
    election: Duration::from_millis(300),
    restart: Duration::from_millis(100),
    ttl: Duration::from_secs(4),
    snapshot_every: Some(100),
};

fn palette<'a>(faults: &'a [FaultSelector], nodes: usize, backend: BackendKind, cues: &'a Cues) -> Palette<'a> {
    Palette {
        faults,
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

/// Returns cues with a rename that only a restart shows, among many lines of a log.
fn cues_with_rename() -> (Cues, Cue) {
    let rename = Cue::File(FileCall::Rename, "snapshot".to_owned());
    let lines: Vec<Cue> = (0..50).map(|line| Cue::Observed(Observation::Log(format!("line {line}")))).collect();

    let mut cues = Cues::default();
    cues.learn(Occasion::Calm, &lines);
    cues.learn(Occasion::Restart, lines.iter().chain([&rename]));
    (cues, rename)
}

#[test]
fn a_crash_point_follows_the_restart_that_leads_to_its_call() {
    let faults = FaultSelector::all(BackendKind::Processes, None);
    let (cues, rename) = cues_with_rename();

    for seed in 0..100 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut sketch = Sketch::new(palette(&faults, 1, BackendKind::Processes, &cues), &mut rng);
        crash_points::crash_point(&mut sketch);

        let [restart, crash] = &sketch.steps[..] else { panic!("seed {seed}: {:?}", sketch.steps) };
        assert!(restart.fault.kind().about().keeps_down, "seed {seed}: {restart}");
        assert!(crash.fault.is_at_trigger() && Cue::of(&crash.when).as_ref() == Some(&rename), "seed {seed}: {crash}");
        assert_eq!(crash.check(BackendKind::Processes, None, &["n1".to_owned()]), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_call_that_has_had_its_crashes_is_no_longer_sought_out() {
    let (mut cues, _) = cues_with_rename();
    let crash = |start| {
        let text =
            format!("start = {start}.0\nwhen = {{ after = 'rename', file = 'snapshot' }}\ndrawn = {{ kill = 'here' }}");
        toml::from_str(&text).expect("a fault")
    };

    // The second is recorded at the end of the run, without having had its turn.
    let schedule = Schedule { faults: vec![crash(1), crash(10)] };

    let is_sought = (0..9).map(|_| {
        let is_sought = cues.has_crash_points();
        cues.count_crashes(&schedule, Duration::from_secs(10));
        is_sought
    });
    assert_eq!(is_sought.collect::<Vec<_>>(), [true, true, true, true, true, true, true, true, false]);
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
