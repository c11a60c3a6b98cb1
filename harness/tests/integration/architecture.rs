//! The crates and their dependencies, as `ARCHITECTURE.md` states them, checked against the manifests and sources.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the harness lives in the workspace").to_path_buf()
}

fn manifest(folder: &str) -> toml::Table {
    let path = root().join(folder).join("Cargo.toml");
    read(&path).parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the folders of the crates in or below a folder.
fn members(below: &str) -> Vec<String> {
    let all: Vec<String> = manifest(".")["workspace"]["members"].clone().try_into().expect("a list of folders");
    let members = Vec::from_iter(all.into_iter().filter(|member| Path::new(member).starts_with(below)));

    assert!(!members.is_empty(), "{below} has no crate");
    members
}

/// Returns the names of what a member needs to be built.
fn dependencies(member: &str) -> BTreeSet<String> {
    let manifest = manifest(member);
    let targets = manifest.get("target").and_then(toml::Value::as_table).into_iter().flat_map(toml::Table::values);
    let of_targets = targets.filter_map(|target| target.get("dependencies"));

    let common = ["dependencies", "build-dependencies"].into_iter().filter_map(|key| manifest.get(key));
    let tables = common.chain(of_targets).filter_map(toml::Value::as_table);
    tables.flat_map(|table| table.keys().cloned()).collect()
}

/// The folders whose crates those in each folder may depend on. The first row that fits a crate counts.
const PERMITTED: &[(&str, &[&str])] = &[
    ("checkers/history", &[]),
    ("checkers/apis", &[]),
    ("checkers/invariants", &["checkers/history", "checkers/core", "checkers/apis"]),
    ("checkers/linearizability", &["checkers/history", "checkers/core"]),
    ("checkers/transactions", &["checkers/history", "checkers/core"]),
    ("checkers", &["checkers"]),
    ("nodes/core", &[]),
    ("nodes/catalog", &["nodes/core"]),
    ("nodes/raft", &["nodes/core"]),
    ("nodes/zab", &["nodes/core"]),
    ("nodes/etcd/api", &[]),
    ("nodes/etcd", &["nodes/core", "nodes/raft", "nodes/etcd/api"]),
    ("nodes/protocols", &["nodes/core", "nodes/raft"]),
    ("nodes/registries", &["nodes/core", "nodes/raft", "nodes/protocols"]),
    ("nodes", &["nodes"]),
    ("workloads/catalog", &["checkers/core"]),
    ("workloads/clients", &["checkers/history", "checkers/core", "checkers/apis", "nodes/etcd/api"]),
    ("workloads", &["checkers", "workloads"]),
    ("harness/linux", &[]),
    ("harness/snapshot", &["harness/linux"]),
    ("harness/world", &["harness/linux", "harness/snapshot"]),
    ("harness/testbed", &["checkers", "workloads", "nodes/core", "nodes/catalog", "harness/linux", "harness/testbed"]),
    ("harness/reports/data", &["checkers/history", "workloads/clients", "harness/testbed"]),
    ("harness/reports", &["checkers", "workloads", "harness/linux", "harness/testbed", "harness/reports"]),
    (
        "harness/core",
        &[
            "checkers",
            "workloads",
            "nodes",
            "harness/linux",
            "harness/world",
            "harness/testbed",
            "harness/reports",
            "harness/core",
        ],
    ),
    ("harness", &["harness/linux", "harness/testbed", "harness/reports", "harness/core"]),
];

#[test]
fn crates_depend_only_on_permitted_crates() {
    let workspace = manifest(".");

    for member in members("") {
        let row = PERMITTED.iter().find(|(folder, _)| Path::new(&member).starts_with(folder));
        let (_, permitted) = row.expect("each crate lies in one of the four folders");

        for name in dependencies(&member).iter().filter(|name| name.starts_with("grudge")) {
            let folder = Path::new(workspace["workspace"]["dependencies"][name]["path"].as_str().expect("a path"));
            assert!(permitted.iter().any(|above| folder.starts_with(above)), "{member}/Cargo.toml may not name {name}");
        }
    }
}

#[test]
fn the_parts_of_the_testbed_need_no_checker_workload_or_replica() {
    // The hosts depend on all other parts.
    let compiled = compiled_for("grudge-host");
    let algorithms = ["checkers-invariants", "checkers-linearizability", "workloads", "nodes-raft", "nodes-zab"];

    for name in algorithms.map(|name| format!("grudge-{name}")) {
        assert!(!compiled.contains(&name), "a change in {name} would compile the whole testbed again");
    }
}

/// `Cargo.toml` explains this rule at its release profile.
#[test]
fn no_optimized_crate_takes_generic_code_from_an_unoptimized_one() {
    let workspace = manifest(".");
    let overrides = &workspace["profile"]["release"]["package"];
    let tree = cargo_tree(&["--package=grudge", "--edges=normal,no-proc-macro", "--prefix=depth"]);
    let mut path: Vec<&str> = Vec::new();

    for line in tree.lines() {
        let (depth, rest) = line.split_at(line.find(char::is_alphabetic).expect("a crate has a name"));
        path.truncate(depth.parse().expect("a line begins with its depth"));
        let name = rest.split(' ').next().unwrap_or_default();

        if optimization(overrides, name) == Some(0) {
            let sharing = path.iter().find(|user| matches!(optimization(overrides, user), None | Some(1)));
            assert_eq!(sharing, None, "it depends on the unoptimized {name}: give it opt-level 0 or 2");
        }
        path.push(name);
    }
}

/// Returns the level of a crate, unless it is optimized for size.
fn optimization(overrides: &toml::Value, name: &str) -> Option<i64> {
    overrides.get(name)?.get("opt-level")?.as_integer()
}

fn cargo_tree(options: &[&str]) -> String {
    let tree = Command::new(env!("CARGO")).args(["tree", "--frozen"]).args(options).current_dir(root()).output();
    let tree = tree.expect("cargo has built this test");

    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    String::from_utf8_lossy(&tree.stdout).into_owned()
}

/// Returns each library that is compiled for the tests of some packages, with its features.
fn features_in_tests(packages: &str) -> BTreeSet<String> {
    let tree = cargo_tree(&[packages, "--prefix=none", "--format={p} {f}"]);
    tree.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_quick_tests_compile_no_library_a_second_time() {
    let missing = &features_in_tests("--workspace") - &features_in_tests("--package=grudge-test-features");
    assert!(missing.is_empty(), "harness/testing/features/Cargo.toml has to turn these on: {missing:#?}");
}

/// Returns the crates that are compiled for a package without its default features.
fn compiled_for(package: &str) -> BTreeSet<String> {
    let tree = cargo_tree(&["--package", package, "--no-default-features", "--edges=no-dev", "--prefix=none"]);
    let compiled: BTreeSet<String> = tree.lines().filter_map(|line| line.split(' ').next()).map(From::from).collect();
    assert!(compiled.contains("grudge-nodes-core"), "{tree}");
    compiled
}

#[test]
fn a_crate_without_features_compiles_no_tls_grpc_ssh_or_font() {
    let compiled = compiled_for("grudge");
    for absent in ["rustls", "ring", "tonic", "h2", "openssh", "noto-sans-mono-bitmap", "grudge-nodes-raft"] {
        assert!(!compiled.contains(absent), "{absent} belongs behind a feature");
    }
}

#[test]
fn only_the_core_leaves_out_disks_clocks_and_the_web_server() {
    let of_core = compiled_for("grudge-core");
    let of_grudge = compiled_for("grudge");

    for library in ["fuser", "axum", "zstd", "flate2", "prost", "object"] {
        assert!(!of_core.contains(library), "{library} belongs behind a feature");
        assert!(of_grudge.contains(library), "programs of earlier releases have {library} without any feature");
    }
}

#[test]
fn checkers_need_no_runtime_no_system_and_no_clock() {
    let names = BTreeSet::from_iter(members("checkers").iter().flat_map(|member| dependencies(member)));
    for absent in ["tokio", "nix", "tonic", "procfs", "rand", "rand_chacha", "tracing", "clap"] {
        assert!(!names.contains(absent), "a manifest in checkers/ names {absent}, but checkers must be pure");
    }

    // With only this feature, Jiff reads and writes dates, but has no clock.
    let without_clock = toml::Value::from(vec!["alloc"]);
    for member in members("checkers").iter().filter(|member| dependencies(member).contains("jiff")) {
        let jiff = &manifest(member)["dependencies"]["jiff"];
        let has_defaults = jiff.get("default-features").and_then(toml::Value::as_bool).unwrap_or(true);
        assert!(!has_defaults && jiff.get("features") == Some(&without_clock), "{member} has the clock of jiff");
    }
}

#[test]
fn workloads_have_no_system_or_cli_dependencies() {
    let names = BTreeSet::from_iter(members("workloads").iter().flat_map(|member| dependencies(member)));
    for absent in ["nix", "procfs", "netlink-sys", "clap"] {
        assert!(!names.contains(absent), "a manifest in workloads/ names {absent}: only the harness injects faults");
    }
}

/// Lists the Rust files below a folder.
fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files = Vec::new();

    for entry in entries {
        let path = entry.expect("a folder's entry can be read").path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// Lists the source files of all crates in or below a folder.
fn sources(below: &str) -> Vec<PathBuf> {
    members(below).iter().flat_map(|member| rust_files(&root().join(member).join("src"))).collect()
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// One person can know a crate of this size. Its unit tests count, too.
const MAX_LINES_OF_CRATE: usize = 30_000;

#[test]
fn no_crate_is_too_large_to_know() {
    for member in members("") {
        let files = rust_files(&root().join(&member).join("src"));
        let lines: usize = files.iter().map(|file| read(file).lines().count()).sum();
        assert!(lines <= MAX_LINES_OF_CRATE, "{member} has {lines} lines: split it by its subjects");
    }
}

#[test]
fn checkers_spawn_no_process_and_open_no_file() {
    for file in sources("checkers") {
        for line in read(&file).lines().filter(|line| !line.trim_start().starts_with("//")) {
            for word in ["std::process", "std::fs", "File::open", "std::net", "Command::new"] {
                assert!(!line.contains(word), "checkers are pure, but {} uses {word}: {line}", file.display());
            }
        }
    }
}

#[test]
fn generated_code_matches_the_proto_files() {
    let read = |path: &str| {
        let path = root().join(path);
        std::fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    };

    let sources =
        ["election", "etcd", "lock", "mvcc"].map(|name| read(&format!("nodes/etcd/proto/{name}.proto"))).concat();
    let wanted = format!("{:08x}\n", crc32fast::hash(&sources));
    let found = read("nodes/etcd/api/src/generated/proto.crc32");
    assert_eq!(String::from_utf8_lossy(&found), wanted, "the code is older than nodes/etcd/proto: run `make proto`");
}

/// Checks that the code of each module of a crate names only itself and the modules before it. Unit tests are exempt.
fn assert_layers(member: &str, layers: &[&str]) {
    let sources = root().join(member).join("src");
    let mut upward = Vec::new();

    for file in rust_files(&sources) {
        let relative = file.strip_prefix(&sources).expect("it was found there").with_extension("");
        let module = relative.iter().next().and_then(|name| name.to_str()).expect("a module has a name");
        if ["lib", "main"].contains(&module) || relative.iter().any(|part| part == "tests") {
            continue;
        }

        let rank = layers.iter().position(|layer| *layer == module);
        let allowed = &layers[..=rank.unwrap_or_else(|| panic!("{member}/src/{module} belongs to no layer"))];

        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        // A macro for users names the exports of the crate's root, by `$crate`.
        for line in code.lines().filter(|line| !line.trim_start().starts_with("//") && !line.contains("$crate::")) {
            // A group such as `crate::{a, b}` has the empty name, and is refused.
            let mut named = line.split("crate::").skip(1).filter_map(|path| path.split(is_separator).next());
            if named.any(|name| !allowed.contains(&name)) {
                upward.push(format!("{}: {}", file.display(), line.trim()));
            }
        }
    }

    assert!(upward.is_empty(), "these lines use a higher layer or an old path:\n{}", upward.join("\n"));
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && character != '_'
}

#[test]
fn a_layer_of_the_harness_uses_only_those_below_it() {
    assert_layers("harness/testbed/cluster", &["cluster", "fault"]);
    assert_layers("harness/testbed", &["clients", "finding", "spec", "schema"]);
}

#[test]
fn a_layer_of_the_replicas_uses_only_those_below_it() {
    assert_layers("nodes/core", &["replica", "storage", "runtime", "service", "own_replicas", "kind"]);
    assert_layers("nodes/raft", &["raft", "kv"]);
    assert_layers("nodes/zab", &["zab", "znode", "zookeeper"]);
}

/// Returns the rule that a line of a campaign breaks by telling worlds apart, if any.
fn broken_rule_of_campaigns(file: &Path, line: &str) -> Option<&'static str> {
    // The types of the replicas' steps are those of every world that shows steps.
    if line.trim_start().starts_with("//") || line.starts_with("use grudge_nodes::runtime::sim::{Activity") {
        return None;
    }

    let mut words = line.split(is_separator);
    if words.any(|word| ["BackendKind", "subprocess"].contains(&word)) {
        return Some("it names a world");
    }

    let doors = ["sim::", "Lab::simulator", "Lab::clusters", "run::test", "run::programs", "Command::new"];
    if doors.iter().any(|door| line.contains(door)) {
        return Some("it starts runs in a world of its own choice");
    }

    // Whatever is bound to a name, compared or asked could tell which world it is.
    let is_handed_on = line.split(".backend()").skip(1).all(|rest| rest.starts_with([',', ')']));
    if !is_handed_on {
        return Some("it does more with a backend than hand it on");
    }

    let is_compared = ["==", "!=", ".is_empty()", ".contains(", ".starts_with("].iter().any(|it| line.contains(it));
    if is_compared && [".command()", "_prefix()"].iter().any(|words| line.contains(words)) {
        return Some("it goes by the words for a world");
    }

    // Elsewhere a cost is only handed on, so that each campaign has one place that decides by it.
    let places =
        ["explain/resolution.rs", "explore/effort.rs", "shrink/policy.rs", "shrink/time_limit.rs", "suite/mod.rs"];
    let readings = ["cost().", "cost.start", "cost.second", "cost.operation", "is_low()", "of_waiting", "_within("];
    if readings.iter().any(|reading| line.contains(reading)) && !places.iter().any(|place| file.ends_with(place)) {
        return Some("it decides by the cost of a run outside its campaign's place for that");
    }
    None
}

#[test]
fn no_campaign_names_a_world() {
    let mut broken = Vec::new();

    for file in rust_files(&root().join("harness/core/campaign/src")) {
        // The functions of earlier releases each stand for one world.
        if file.ends_with("tests.rs") || file.ends_with("campaign/src/released.rs") {
            continue;
        }

        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for line in code.lines() {
            if let Some(rule) = broken_rule_of_campaigns(&file, line) {
                broken.push(format!("{}: {rule}: {}", file.display(), line.trim()));
            }
        }
    }

    assert!(broken.is_empty(), "these lines should ask the world of their lab:\n{}", broken.join("\n"));
}

#[test]
fn the_rules_of_campaigns_refuse_a_world_in_disguise() {
    let file = Path::new("explore/planner.rs");
    let disguises = [
        "fn draw(backend: BackendKind) {",
        "if world.backend().has_local_processes() {",
        "let backend = world.backend();",
        "if world.folder_prefix().is_empty() {",
        "let is_cheap = world.cost().is_low();",
    ];

    for line in disguises {
        assert!(broken_rule_of_campaigns(file, line).is_some(), "{line}");
    }
    assert_eq!(broken_rule_of_campaigns(file, "if kind.supports(world.backend()) {"), None);
}

#[test]
fn only_the_platforms_ask_whether_they_are_simulated() {
    let permitted = ["linux/src/simulation.rs", "cluster/platform/mod.rs", "fault/mechanisms/mod.rs"];

    for file in sources("harness") {
        let may_ask = permitted.iter().any(|path| file.ends_with(path));
        assert!(may_ask || !read(&file).contains("is_inside()"), "{} should use `Platform`", file.display());
    }
}

#[test]
fn only_the_seam_asks_for_the_operating_system() {
    let mechanisms = ["harness/linux", "harness/snapshot/src/lib.rs", "harness/world/src/lib.rs"];
    let users_of_world = [
        "harness/core/cli/src/doctor/mod.rs",
        "harness/core/cli/src/world.rs",
        "harness/core/run/src/lib.rs",
        "harness/core/run/src/programs",
    ];
    let for_programs_of_others = ["harness/core/src/api/mod.rs", "harness/core/src/lib.rs"];
    let permitted = [&mechanisms[..], &users_of_world, &for_programs_of_others].concat();

    for file in ["checkers", "workloads", "harness"].into_iter().flat_map(sources) {
        let may_ask = permitted.iter().any(|path| file.starts_with(root().join(path)));
        assert!(may_ask || !read(&file).contains("target_os"), "{} should use `grudge_linux`", file.display());
    }
}
