use grudge_nemesis::Step;
use grudge_nodes_catalog as systems;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_store::bundled::BundledKind;

use super::*;

/// Returns a small test that needs no cluster.
pub(crate) fn example() -> TestSpec {
    TestSpec {
        faults: vec![FaultSelector::Any(FaultKind::Partition)],
        bugs: vec![Bug::ZabSkipTrunc],
        keys: Some(2),
        time: SignedDuration::from_secs(90),
        timeout: SignedDuration::from_millis(2_500),
        ..TestSpec::new("zab".into(), "register".to_owned(), 3, 7)
    }
}

/// Returns `spec` with the options of a command line applied.
fn with_flags(mut spec: TestSpec, flags: &str) -> TestSpec {
    let command = <Overrides as clap::Args>::augment_args(clap::Command::new("test").no_binary_name(true));
    let matches = command.try_get_matches_from(flags.split_whitespace()).expect(flags);
    let options = <Overrides as clap::FromArgMatches>::from_arg_matches(&matches).expect(flags);

    options.apply_to(&mut spec);
    spec
}

/// Returns `spec` with the options of a TOML table applied.
fn with_keys(mut spec: TestSpec, keys: &str) -> TestSpec {
    toml::from_str::<Overrides>(keys).expect(keys).apply_to(&mut spec);
    spec
}

#[test]
fn flags_and_keys_set_the_same_options() {
    let flagged = with_flags(example(), "--nodes 5 --rate 2.5 --ttl 1m --misuse --bug zab-log-hole");
    let keyed = with_keys(example(), "nodes = 5\nrate = 2.5\nttl = '1m'\nmisuse = true\nbugs = ['zab-log-hole']");

    assert_eq!(flagged, keyed);
    assert_eq!(
        flagged.arguments(),
        "--workload register --faults partition --nodes 5 --concurrency 6 --keys 2 --rate 2.5 --time 1m30s \
         --timeout 2s500ms --ttl 1m --recovery 30s --bug zab-log-hole --seed 7 --misuse"
    );
}

fn seconds_to_recover(flags: &str) -> u64 {
    with_flags(example(), flags).time_to_recover().as_secs()
}

fn seconds_to_recover_from(steps: &[&str]) -> u64 {
    let script = steps.iter().map(|step| toml::from_str::<Step>(step).expect(step)).collect();
    TestSpec { script, ..example() }.time_to_recover().as_secs()
}

#[test]
fn a_long_partition_stretches_the_time_to_recover() {
    assert_eq!(seconds_to_recover(""), 30);
    assert_eq!(seconds_to_recover("--fault-hold 10s --fault-gap 10s"), 30);
    assert_eq!(seconds_to_recover("--fault-hold 1s..1m --fault-gap 1m"), 120);
    assert_eq!(seconds_to_recover("--fault-hold 1h --time 2h"), 240);
}

#[test]
fn random_partitions_with_short_gaps_count_as_one() {
    assert_eq!(seconds_to_recover("--fault-hold 14s --fault-gap 200ms --time 1m"), 120);
    assert_eq!(seconds_to_recover("--fault-hold 14s --fault-gap 200ms..20s --time 1m"), 120);
}

#[test]
fn the_partitions_of_a_script_add_up_and_its_other_faults_do_not() {
    let steps = ["fault = 'partition:leader'\nhold = '10s'\nrepeat = 4", "fault = 'kill:one'\nhold = '1m'"];
    assert_eq!(seconds_to_recover_from(&steps), 80);
}

#[test]
fn lost_packets_stretch_the_time_to_recover_and_late_ones_do_not() {
    assert_eq!(seconds_to_recover_from(&["fault.packets = { targets = 'all', loss = 95 }\nhold = '40s'"]), 80);
    assert_eq!(seconds_to_recover_from(&["fault.packets = { targets = 'all', delay = '1s' }\nhold = '40s'"]), 30);
}

#[test]
fn only_a_lowered_time_to_recover_holds_after_a_long_partition() {
    assert_eq!(seconds_to_recover("--fault-hold 1m --time 1m --recovery 5s"), 5);
    assert_eq!(seconds_to_recover("--fault-hold 1m --time 1m --recovery 31s"), 120);
}

#[test]
fn targets_that_name_no_role_are_refused_with_the_known_ones() {
    for (entry, offered) in [("kill:boss", "leader"), ("partition:cuts", "halves")] {
        let spec = TestSpec { faults: vec![entry.parse().expect(entry)], ..example() };
        let Err(error) = spec.resolve(BackendKind::Processes) else { panic!("{entry} was accepted") };
        assert!(matches!(&error, Failure::BadArguments(why) if why.contains(offered)), "{entry}: {error}");
    }
}

#[test]
fn absent_options_keep_their_values() {
    let spec = TestSpec { misuse: true, fail_fast: true, rate: Some(9.0), ..example() };

    assert_eq!(with_flags(spec.clone(), ""), spec);
    assert_eq!(with_keys(spec.clone(), "bugs = []"), spec);
    assert_eq!(with_keys(spec, "misuse = false\nfail-fast = false\nrate = 'max'"), example());
}

#[test]
fn bundled_scripts_are_valid_without_a_checkout() {
    for script in BundledFile::of(BundledKind::Script) {
        let test = script.test().unwrap_or_else(|error| panic!("{error}"));
        assert!(!test.script.is_empty(), "{} has no script", script.name);
    }
}

#[test]
fn a_resolved_test_comes_back_from_its_file() {
    let spec = example();
    let text = toml::to_string_pretty(&spec).expect("a spec is expressible");
    assert_eq!(toml::from_str::<TestSpec>(&text).expect("what was written can be read"), spec, "{text}");
    assert!(text.contains("time = \"1m 30s\""), "{text}");
}

#[test]
fn a_test_file_needs_no_more_than_its_system() {
    let parse = |text: &str| TestSpec::parse(Path::new("test.toml"), text);
    let spec = parse("system = 'redis-sentinel'").expect("all else has a default");
    let usual = TestSpec::usual("redis-sentinel".into(), None, spec.seed, BackendKind::Processes);
    assert_eq!(spec, TestSpec { faults: Vec::new(), rate: None, ..usual });
    assert_eq!(parse("system = 'zab'\nnodes = 7").expect("seven nodes").concurrency, 14);

    let error = parse("system = 'zab'\nnodes = 0").expect_err("none are no default").to_string();
    assert!(error.contains("must be 1 to 64, not 0"), "{error}");
}

#[test]
fn a_test_embeds_the_file_of_its_system() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let text = systems::text("zookeeper").expect("built in");
    let mine = text.replace("\"zookeeper\"\nabout", "\"mine\"\nabout");
    std::fs::write(folder.path().join("mine.toml"), mine).expect("a temporary file");

    let test = folder.path().join("test.toml");
    let named = TestSpec { system: "mine.toml".into(), bugs: Vec::new(), ..example() };
    let text = toml::to_string_pretty(&named).expect("a spec is expressible");
    std::fs::write(&test, text).expect("a temporary file");

    let spec = TestSpec::read(&test).expect("the path begins beside the test");
    assert_eq!(spec.name(), "mine-register");
    let text = toml::to_string_pretty(&spec).expect("a spec is expressible");
    let again = TestSpec::parse(Path::new("elsewhere/test.toml"), &text).expect(&text);
    assert_eq!(again, spec, "the file is needed no more: {text}");

    let json = serde_json::to_string(&spec).expect("a spec is expressible");
    assert_eq!(serde_json::from_str::<TestSpec>(&json).expect(&json), spec);

    let invalid = text.replace("client-port = 2181", "client-port = 'many'");
    let error = TestSpec::parse(Path::new("test.toml"), &invalid).expect_err("no port").to_string();
    let line = 1 + invalid.lines().position(|line| line.contains("'many'")).expect("it was put there");
    assert!(error.contains(&format!("line {line}, column 15")), "{error}");
}

#[test]
fn a_script_is_part_of_a_test_and_replaces_its_faults() {
    let mut spec = TestSpec { faults: Vec::new(), ..example() };
    let head = toml::to_string_pretty(&spec).expect("a spec is expressible");
    let text = r#"
            [[script]]
            when = { at = "3s" }
            fault = { partition = "leader" }
            hold = "4s"

            [[script]]
            when = { point = "zab-established", nth = 2 }
            within = "20s"
            fault = { kill = "here" }
            hold = "500ms"
        "#;

    spec = toml::from_str(&format!("{head}{text}")).expect("a test with a script");
    assert_eq!(spec.check().map_err(|error| error.to_string()), Ok(()));
    let again = toml::to_string_pretty(&spec).expect("a spec is expressible");
    assert_eq!(toml::from_str::<TestSpec>(&again).expect("what was written can be read"), spec, "{again}");
    assert_eq!(spec.script[1].to_string(), "when any node reaches zab-established (occurrence 2): kill here");

    spec.faults = example().faults;
    assert!(spec.check().expect_err("both").to_string().contains("cannot be combined"));
}

#[test]
fn unsupported_steps_are_refused_and_named() {
    let step = |text: &str| -> Step { toml::from_str(text).expect(text) };
    let table = [
        ("when = { at = '1s' }\nfault = { kill = 'here' }", "`here` needs a `point`, `log` or `role` trigger"),
        ("when = { at = '1s' }\nfault = { kill = { nodes = ['n9'] } }", "unknown node `n9`"),
        ("when = { point = 'raft-elected' }\nfault = { kill = 'here' }", "raft-elected is a failpoint of raft"),
        ("when = { point = 'zab-established', node = 'n4' }\nfault = { kill = 'here' }", "unknown node `n4`"),
        ("when = { at = '1s' }\nfault = { clock = { targets = 'one', change = { drift = 0 } } }", "`drift` must be"),
    ];

    for (text, sentence) in table {
        let spec = TestSpec { faults: Vec::new(), script: vec![step(text)], ..example() };
        let error = spec.check_faults(BackendKind::Processes, Some(ReplicaKind::Zab)).expect_err(text).to_string();
        assert!(error.contains(sentence), "{text}: {error}");
    }

    let real = step("when = { at = '1s' }\nfault = { thread = 'leader' }");
    let spec = TestSpec { faults: Vec::new(), script: vec![real], ..example() };
    let error =
        spec.check_faults(BackendKind::Simulation, Some(ReplicaKind::Zab)).expect_err("it is simulated").to_string();
    assert!(error.contains("`at 1s: thread leader`: fault `thread` is not supported in simulation"), "{error}");
}

#[test]
fn faults_that_hosts_do_not_support_are_refused_with_the_reason() {
    let menu = |entry: &str| TestSpec { faults: vec![entry.parse().expect(entry)], ..example() };
    let reason = "is not supported on remote hosts";
    for entry in ["packets", "reset", "client", "restart", "member:leader", "kill@zab-established"] {
        let error = menu(entry).check_faults(BackendKind::Hosts, Some(ReplicaKind::Zab)).expect_err(entry).to_string();
        assert!(error.contains(entry) && error.contains(reason), "{error}");
    }

    for entry in ["partition", "pause", "kill", "power", "clock", "disk", "thread", "memory", "cpu"] {
        let checked = menu(entry).check_faults(BackendKind::Hosts, Some(ReplicaKind::Zab));
        checked.unwrap_or_else(|error| panic!("{entry}: {error}"));
    }
}

#[test]
fn one_node_alone_is_not_partitioned() {
    let check = |entries: &[&str]| {
        let faults = entries.iter().map(|entry| entry.parse().expect(entry)).collect();
        let spec = TestSpec { nodes: 1, faults, ..example() };
        spec.check_faults(BackendKind::Processes, None)
            .map(|()| spec.scheduler(None, LeaderDiscovery::Known).is_empty())
    };

    assert!(check(&["partition", "partition:halves"]).expect_err("two at least").to_string().contains("one node"));
    assert!(matches!(check(&["partition", "kill"]), Ok(false)));
    assert!(matches!(check(&["partition:leader-from-clients"]), Ok(false)));
}

#[test]
fn a_fault_of_a_node_that_is_not_there_is_refused() {
    for entry in ["kill:n4", "partition:n4", "clock:n1+n4"] {
        let spec = TestSpec { faults: vec![entry.parse().expect(entry)], ..example() };
        let error = spec.check_faults(BackendKind::Processes, None).expect_err(entry).to_string();
        assert!(error.contains(entry) && error.contains("unknown node `n4`"), "{error}");
    }
}

#[test]
fn numbers_out_of_range_are_named() {
    type Spoil = fn(&mut TestSpec);
    let table: [(&str, Spoil); 6] = [
        ("nodes", |spec| spec.nodes = 0),
        ("clients", |spec| spec.concurrency = 0),
        ("keys", |spec| spec.keys = Some(0)),
        ("seed", |spec| spec.seed = u64::MAX),
        ("rate", |spec| spec.rate = Some(-1.0)),
        ("time", |spec| spec.time = SignedDuration::ZERO),
    ];

    for (word, spoil) in table {
        let mut spec = example();
        spoil(&mut spec);
        let error = spec.check().expect_err(word).to_string();
        assert!(error.contains(word), "{word}: {error}");
    }
}

#[test]
fn durations_are_read_as_people_write_them() {
    assert_eq!(parse_duration("5m30s"), Ok(SignedDuration::from_secs(330)));
    assert_eq!(parse_duration("250ms"), Ok(SignedDuration::from_millis(250)));
    assert!(parse_duration("soon").is_err());
}

#[test]
fn a_test_file_can_name_a_client_for_any_workload() {
    let text = "system = 'postgres'\nworkload = 'set'\nclient = ['python3', '{here}/client.py']";
    let spec = TestSpec::parse(Path::new("/my/test.toml"), text).expect("it is valid");

    let (system, _) = spec.resolve(BackendKind::Processes).expect("the program may do sets");
    assert_eq!(system.client, ["python3", "/my/client.py"]);
}
