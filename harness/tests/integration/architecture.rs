//! The crates and their dependencies, as `ARCHITECTURE.md` states them, checked against the manifests and sources.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the harness lives in the workspace").to_path_buf()
}

/// Returns the names in one table of a member's manifest.
fn dependencies(member: &str, table: &str) -> BTreeSet<String> {
    let path = root().join(member).join("Cargo.toml");
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let manifest: toml::Table = text.parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    match manifest.get(table).and_then(toml::Value::as_table) {
        Some(names) => names.keys().cloned().collect(),
        None => BTreeSet::new(),
    }
}

#[test]
fn crates_depend_only_on_permitted_crates() {
    const CORE: &str = "grudge-nodes-core";
    const RAFT: &str = "grudge-nodes-raft";
    const CHECKERS: &str = "grudge-checkers";
    const LINUX: &str = "grudge-linux";
    const REPORTS: &str = "grudge-reports";
    const TESTBED: &str = "grudge-testbed";
    const WORKLOADS: &str = "grudge-workloads";
    const PROTOCOLS: &str = "grudge-nodes-protocols";

    let permitted: &[(&str, &[&str])] = &[
        ("checkers", &[]),
        ("nodes/core", &[]),
        ("nodes/raft", &[CORE]),
        ("nodes/zab", &[CORE]),
        ("nodes/etcd", &[CORE, RAFT]),
        ("nodes/protocols", &[CORE, RAFT]),
        ("nodes/registries", &[CORE, RAFT, PROTOCOLS]),
        ("nodes", &[CORE, RAFT, PROTOCOLS, "grudge-nodes-zab", "grudge-nodes-etcd", "grudge-nodes-registries"]),
        ("workloads", &[CHECKERS]),
        ("harness/linux", &[]),
        ("harness/world", &[LINUX]),
        ("harness/testbed", &[CHECKERS, WORKLOADS, "grudge-nodes", LINUX]),
        ("harness/reports", &[CHECKERS, WORKLOADS, LINUX, TESTBED]),
        ("harness/core", &[CHECKERS, WORKLOADS, "grudge-nodes", LINUX, TESTBED, REPORTS, "grudge-world"]),
        ("harness", &[LINUX, TESTBED, REPORTS, "grudge-core"]),
    ];

    for (member, allowed) in permitted {
        for table in ["dependencies", "build-dependencies"] {
            let names = dependencies(member, table);
            let members: Vec<&String> = names.iter().filter(|name| name.starts_with("grudge")).collect();
            for name in members {
                assert!(allowed.contains(&name.as_str()), "{member}/Cargo.toml: {table} may not name {name}");
            }
        }
    }
}

/// Returns the crates that are compiled for a package without its default features.
fn compiled_for(package: &str) -> BTreeSet<String> {
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--package", package, "--no-default-features", "--edges=no-dev", "--prefix=none"])
        .current_dir(root())
        .output()
        .expect("cargo has built this test");
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));

    let tree = String::from_utf8_lossy(&tree.stdout);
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
    let names = dependencies("checkers", "dependencies");
    for absent in ["tokio", "nix", "tonic", "procfs", "rand", "rand_chacha", "tracing", "jiff", "clap"] {
        assert!(!names.contains(absent), "checkers/Cargo.toml names {absent}, but checkers must be pure");
    }
}

#[test]
fn workloads_have_no_system_or_cli_dependencies() {
    let names = dependencies("workloads", "dependencies");
    for absent in ["nix", "procfs", "netlink-sys", "clap"] {
        assert!(!names.contains(absent), "workloads/Cargo.toml names {absent}: only the harness injects faults");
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

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn checkers_spawn_no_process_and_open_no_file() {
    for file in rust_files(&root().join("checkers/src")) {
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
    for folder in ["nodes/etcd/src/api", "workloads/src/client/etcd/api"] {
        let found = read(&format!("{folder}/proto.crc32"));
        assert_eq!(String::from_utf8_lossy(&found), wanted, "{folder} is older than nodes/proto: run `make proto`");
    }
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
    let testbed = ["console", "store", "finding", "packages", "system", "cluster", "fault", "nemesis", "host", "spec"];
    assert_layers("harness/testbed", &testbed);
    assert_layers("harness/core", &["schema", "run", "lab", "campaign", "catalog", "cli", "api", "fuzzing"]);
}

#[test]
fn a_layer_of_the_replicas_uses_only_those_below_it() {
    assert_layers("nodes/core", &["replica", "storage", "runtime", "service", "own_replicas", "kind"]);
    assert_layers("nodes/raft", &["raft", "kv"]);
    assert_layers("nodes/zab", &["zab", "znode", "zookeeper"]);
}

#[test]
fn no_campaign_names_a_world() {
    let worlds =
        ["BackendKind::", "sim::", "subprocess", "Lab::simulator", "Lab::clusters", "run::test", "Command::new"];
    let mut naming = Vec::new();

    // The functions of earlier releases each stand for one world.
    let is_exempt = |file: &PathBuf| file.ends_with("tests.rs") || file.ends_with("campaign/released.rs");
    for file in rust_files(&root().join("harness/core/campaign/src")).into_iter().filter(|file| !is_exempt(file)) {
        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();

        // The types of the replicas' steps are those of every world that shows steps.
        for line in code.lines().filter(|line| !line.starts_with("use grudge_nodes::runtime::sim::{Activity")) {
            if worlds.iter().any(|world| line.contains(world)) {
                naming.push(format!("{}: {}", file.display(), line.trim()));
            }
        }
    }

    assert!(naming.is_empty(), "these lines should ask their lab what it can do:\n{}", naming.join("\n"));
}
