//! Tests of the scripts that run a suite or a search on many machines. The commands of SLURM and Kubernetes are stand-ins.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::binary::{printed, turn};

/// Two tests, which pass although they should not, and so fail the suite.
const SUITE: &str = "seeds = 2\nset = { time = '500ms', nodes = 1, require = { ok = 1 } }\n\
                     [[test]]\nsystem = 'raft'\nfaults = 'none'\nexpect = 'invalid'";

/// Runs each task of the array at once. The tasks fail, and the submission succeeds.
const SBATCH: &str = r#"
while [ "${1#--}" != "$1" ]; do
  case $1 in --array=1-*) tasks=${1#*=1-};; --wrap) wrap=-c;; esac
  shift
done
for task in $(seq "$tasks"); do SLURM_ARRAY_TASK_ID=$task sh $wrap "$@" >&2; done
echo '42;cluster'
"#;

/// Like SLURM, it would never start a job that waits for the success of a failed array.
const SRUN: &str = r#"
case "$*" in *'--dependency=afterany:42 '*) ;; *) exit 99;; esac
while [ "${1#--}" != "$1" ]; do shift; done
exec "$@"
"#;

/// A cluster in which each Job is still running at the first question, and has failed at the second.
const KUBECTL: &str = r#"
case "$1 $2" in
  'get job/'*) job=${2#job/}; if [ -e "$job.asked" ]; then touch "$job.ended"; echo FailureTarget Failed; fi; touch "$job.asked";;
  'patch '*) test -e grudge-shards.ended;;
  'logs '*) test -e grudge-merge.ended && echo the report;;
  'get pods') test -e deleted || printf %s "$MERGE_CODE";;
  'delete '*) touch deleted;;
esac
"#;

/// A folder with a suite, whose own programs come first on `PATH`.
struct Night(tempfile::TempDir);

impl Night {
    fn new() -> Night {
        let night = Night(tempfile::tempdir().expect("a temporary folder"));
        fs::write(night.path("night.toml"), SUITE).expect("a temporary file");

        for (name, script) in [("sbatch", SBATCH), ("srun", SRUN), ("kubectl", KUBECTL)] {
            fs::write(night.path(name), format!("#!/bin/sh{script}")).expect("a temporary file");
            fs::set_permissions(night.path(name), fs::Permissions::from_mode(0o755)).expect("it was just written");
        }
        night
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs a script of the repository.
    fn run(&self, script: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Output {
        let programs = Path::new(env!("CARGO_BIN_EXE_grudge")).with_file_name("");
        let usual = std::env::var("PATH").unwrap_or_default();

        let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(script));
        command.args(arguments).envs(variables.iter().copied()).current_dir(&self.0);
        command.env("PATH", format!("{}:{}:{usual}", self.0.path().display(), programs.display()));
        command.output().expect("the script can be run")
    }

    /// Runs the GitHub action as the job of a shard, or else as that of the merge.
    fn run_action(&self, shard: Option<&str>) -> Output {
        let inputs = match shard {
            Some(shard) => [("SUITE", "night.toml"), ("SHARD", shard), ("MERGE", "")],
            None => [("SUITE", ""), ("SHARD", ""), ("MERGE", "true")],
        };
        let others = [("EXPLORE", ""), ("GITHUB_RUN_NUMBER", "7"), ("GITHUB_STEP_SUMMARY", "summary.md")];
        self.run(".github/actions/grudge/run.sh", &[], &[inputs, others].concat())
    }
}

#[test]
fn slurm_merges_all_shards_and_returns_the_verdict() {
    let Some(_turn) = turn("slurm") else { return };
    let output = Night::new().run("docs/shards/slurm.sh", &["night.toml", "2", "7"], &[]);

    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(String::from_utf8_lossy(&output.stdout).contains("\n2 tests: "), "{}", printed(&output));
}

#[test]
fn slurm_prints_each_shard_of_a_search_and_returns_its_verdict() {
    let search = "2 raft --workload ids --misuse --faults pause --time 8s --rate 30 --seed 2 --runs 4 --shrink 0s";
    let output = Night::new().run("docs/shards/slurm-explore.sh", &Vec::from_iter(search.split(' ')), &[]);

    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(["shard 1/2", "shard 2/2"].iter().all(|shard| printed(&output).contains(shard)), "{}", printed(&output));
}

#[test]
fn kubernetes_returns_the_verdict_of_a_merge_after_failed_shards() {
    let night = Night::new();
    let output = night.run("docs/shards/kubernetes.sh", &["7"], &[("POLL_SECONDS", "0"), ("MERGE_CODE", "2")]);

    assert_eq!(output.status.code(), Some(2), "{}", printed(&output));
    assert!(printed(&output).contains("the report") && night.path("deleted").exists(), "{}", printed(&output));
}

#[test]
fn a_merge_that_kubernetes_never_started_is_a_failure_of_the_harness() {
    let output = Night::new().run("docs/shards/kubernetes.sh", &["7"], &[("POLL_SECONDS", "0"), ("MERGE_CODE", "")]);
    assert_eq!(output.status.code(), Some(255), "{}", printed(&output));
}

#[test]
fn the_summary_of_a_merge_names_the_artifact_that_has_a_run() {
    let Some(_turn) = turn("action") else { return };
    let night = Night::new();
    night.run_action(Some("1/2"));

    let artifact = night.path("shards/grudge-shard-chaos-0-1");
    fs::create_dir(night.path("shards")).expect("a temporary folder");
    fs::rename(night.path("store"), &artifact).expect("the shard has a store");

    let output = night.run_action(None);
    let summary = fs::read_to_string(night.path("summary.md")).unwrap_or_else(|_| printed(&output));
    let run = summary.lines().find_map(|line| line.trim().strip_suffix(" in the artifact grudge-shard-chaos-0-1"));
    assert!(run.is_some_and(|run| artifact.join(run).join("results.json").is_file()), "{summary}");
}

#[test]
fn a_sharded_search_goes_on_from_the_corpora_that_the_merge_has_gathered() {
    let night = Night::new();
    fs::write(night.path("test.toml"), "system = 'raft'\nnodes = 3\ntime = '2s'\nrate = 10\nfaults = ['pause']")
        .expect("a temporary file");

    let run_job = |explore, shard, merge| {
        let inputs = [("SUITE", ""), ("EXPLORE", explore), ("SHARD", shard), ("MERGE", merge)];
        let others = [("EXPLORE_BUDGET", "1s"), ("GITHUB_STEP_SUMMARY", "summary.md")];
        night.run(".github/actions/grudge/run.sh", &[], &[&inputs[..], &others].concat())
    };

    run_job("test.toml", "1/2", "");
    fs::create_dir(night.path("shards")).expect("a temporary folder");
    fs::rename(night.path("store"), night.path("shards/grudge-shard-chaos-0-1")).expect("the shard has a store");

    let merge = run_job("", "", "true");
    assert_eq!(merge.status.code(), Some(0), "{}", printed(&merge));

    let next = run_job("test.toml", "2/2", "");
    let report = fs::read_to_string(night.path("store/explore-sim-raft/latest/explore.json"));
    assert!(report.is_ok_and(|report| report.contains("\"merged-corpora\": 1")), "{}", printed(&next));

    let summary = fs::read_to_string(night.path("summary.md")).expect("the searches have written it");
    assert_eq!(summary.matches("## Search of ").count(), 2, "{summary}");
}
