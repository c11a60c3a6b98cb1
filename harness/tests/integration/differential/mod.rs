//! The same random requests at a built-in replica and at its original. `__main__.py` says how to run them by hand.

use std::path::Path;
use std::process::{Command, Output};

use crate::binary::{is_installed, printed};

/// Returns what the comparison has printed, unless the original or the Python module of its client is missing.
fn compare(original: &str, client: &str, options: &[&str]) -> Option<Output> {
    if let Some(missing) = grudge_testing::missing_python_module(client) {
        grudge_testing::skip("python", missing);
        return None;
    }

    let mut python = Command::new("python3");
    python.arg("-B").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/differential"));
    python.arg(original).args(options).env("GRUDGE", env!("CARGO_BIN_EXE_grudge"));

    // `make test` installs Consul here, where the tests of whole clusters do not find it.
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/consul/bin");
    python.env("PATH", format!("{}:{}", std::env::var("PATH").unwrap_or_default(), folder.display()));
    (folder.join(original).exists() || is_installed(original))
        .then(|| python.output().expect("python3 was there a moment ago"))
}

fn assert_same(original: &str, client: &str, options: &[&str]) {
    let requests = if std::env::var_os("GRUDGE_LONG").is_some() { "--requests=100000" } else { "--requests=1000" };
    if let Some(output) = compare(original, client, &[options, &[requests]].concat()) {
        assert!(output.status.success(), "{}", printed(&output));
    }
}

#[test]
fn raft_answers_as_etcd_does() {
    assert_same("etcd", "pyetcd", &[]);
}

#[test]
fn raft_answers_as_etcd_does_if_every_range_counts_as_large() {
    assert_same("etcd", "pyetcd", &["--seed=100", "--option=--snapshot-piece=100", "--option=--snapshot-after=200"]);
}

#[test]
fn zab_answers_as_zookeeper_does() {
    assert_same("zookeeper", "kazoo", &[]);
}

#[test]
fn consul_like_answers_as_consul_does() {
    assert_same("consul", "consul", &[]);
}

#[test]
fn a_difference_is_found_and_shrunk() {
    let Some(output) = compare("etcd", "pyetcd", &["--option=--quota=1"]) else { return };
    let text = printed(&output);
    assert!(!output.status.success() && text.contains("shrunk to 1:") && text.contains("space exceeded"), "{text}");
}
