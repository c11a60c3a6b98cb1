use std::time::Duration;

use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::Overrides;
use rand::SeedableRng;

use super::*;
use crate::explore::SearchRequest;
use crate::explore::corpus::Corpus;

/// Returns what a search of etcd with these faults knows before its first run.
fn etcd(faults: &str, overrides: Overrides) -> Knowledge {
    let request = SearchRequest {
        base: TestSpec::usual("etcd".into(), None, 1, BackendKind::Processes),
        is_fixed: false,
        is_of_front_ends: false,
        file: None,
        workload: None,
        faults: Some(faults.parse().expect("a set of faults")),
        overrides,
    };

    let space = SearchSpace::new(request, BackendKind::Processes.into()).expect("etcd can be searched");
    Knowledge::new(space, Corpus::default(), &[], Duration::from_secs(600))
}

fn first_test(name: &str, round: usize, known: &mut Knowledge) -> Option<TestSpec> {
    let drills = Drills::new(known, &[]);
    let drill = drills.all.iter().find(|drill| drill.file.name == name)?;
    drill.file.test(&drill.cast, round, known).ok()
}

fn kinds(test: Option<TestSpec>) -> Vec<FaultKind> {
    Vec::from_iter(test.expect("the drill fits").kinds())
}

#[test]
fn every_built_in_drill_fits_a_cluster_with_all_faults() {
    let mut known = etcd("all,action", Overrides::default());
    for (name, _) in BUILT_IN {
        assert!(first_test(name, 0, &mut known).is_some(), "{name}");
    }
}

#[test]
fn a_drill_is_left_out_if_the_search_lacks_its_faults() {
    assert_eq!(first_test("busy-crashes", 0, &mut etcd("pause", Overrides::default())), None);
}

#[test]
fn the_rounds_take_turns_with_the_faults_of_a_list() {
    let mut known = etcd("kill,power", Overrides::default());
    let rounds = [0, 1].map(|round| kinds(first_test("busy-crashes", round, &mut known)));
    assert_eq!(rounds, [[FaultKind::Power], [FaultKind::Kill]]);
}

#[test]
fn a_fault_that_is_fatal_alone_is_passed_over() {
    let mut known = etcd("kill,power", Overrides::default());
    known.fatal_kinds.insert(FaultKind::Power);
    assert_eq!(kinds(first_test("busy-crashes", 0, &mut known)), [FaultKind::Kill]);
}

#[test]
fn some_workers_stay_free_while_a_leader_is_replaced() {
    let mut known = etcd("partition", Overrides::default());
    let test = first_test("depositions", 0, &mut known).expect("etcd has a leader");

    let waiting = test.rate.expect("it has a rate") * known.scale().election.as_secs_f64();
    assert!(waiting < test.concurrency as f64, "{waiting} of {} workers wait", test.concurrency);
}

#[test]
fn a_drill_keeps_the_number_of_workers_that_the_user_has_given() {
    let mut known = etcd("partition", Overrides { concurrency: Some(4), ..Overrides::default() });
    assert_eq!(first_test("depositions", 0, &mut known).map(|test| test.concurrency), Some(4));
}

#[test]
fn workers_that_were_too_many_are_fewer_in_the_next_round() {
    let mut known = etcd("partition", Overrides::default());
    let first = first_test("depositions", 0, &mut known).expect("etcd has a leader");

    known.space.give_up_many_workers(&first);
    assert!(first_test("depositions", 1, &mut known).is_some_and(|second| second.concurrency < first.concurrency));
}

#[test]
fn a_mistake_in_a_file_is_named_with_its_step() {
    let table = [
        ("", "missing field `script`"),
        ("[[script]]\nhold = '1s'", "step 1: it needs a `fault`"),
        (
            "[[script]]\nfault = 'kill:one'\n[[script]]\nfault = 'kill:one'\nhold = '2 elections'",
            "step 2: `2 elections` is no time",
        ),
        ("[[script]]\nfault = ['kill:one', 'melt']", "step 1: unknown fault `melt`"),
    ];

    for (text, sentence) in table {
        let why = DrillFile::parse("mine", text).err().expect(sentence);
        assert!(why.contains(sentence), "{why}");
    }
}

#[test]
fn a_repetition_that_no_test_could_have_is_refused() {
    let refusal = DrillFile::parse("mine", "[[script]]\nwhen = { at = '3s' }\nfault = 'kill:one'\nrepeat = 2").err();
    assert!(refusal.is_some_and(|why| why.contains("a step with `at` cannot be repeated")));
}

#[test]
fn about_half_of_the_repetitions_leave_the_parameters_alone() {
    let mut known = etcd("all", Overrides::default());
    let drills = Drills::new(&mut known, &[]);
    let mut rng = ChaCha8Rng::seed_from_u64(1);

    let tests = (1..=100).filter_map(|round| drills.all[0].draw(round, &known, &mut rng));
    let unchanged = tests.filter(|test| test.parameters.is_empty()).count();
    assert!((40..70).contains(&unchanged), "{unchanged} of 100 with the seed 1");
}
