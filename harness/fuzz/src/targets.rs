//! The fuzz targets: functions that take arbitrary bytes and must not panic, each with samples of valid input.
//!
//! `harness/tests/isolated/decoders.rs` runs them with a few hundred mutations of the samples.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use grudge::fuzzing as harness;
use grudge_checkers::checker::Checker;
use grudge_checkers::guess;
use grudge_checkers::history::{Format, History, Recording, Tape};
use grudge_checkers::linearizability::Limits;
use grudge_nodes::fuzzing as nodes;
use grudge_workloads::fuzzing as workloads;

/// A fuzz target.
pub struct Target {
    /// Its name, as `cargo fuzz` knows it.
    pub name: &'static str,
    /// Runs one input.
    pub run: fn(&[u8]),
    /// Returns valid input.
    pub samples: fn() -> Vec<Vec<u8>>,
}

/// All fuzz targets.
pub const TARGETS: &[Target] = &[
    // Histories.
    Target { name: "history_csv", run: |bytes| history(Format::Csv, bytes), samples: || histories(Format::Csv) },
    Target { name: "history_edn", run: |bytes| history(Format::Edn, bytes), samples: || histories(Format::Edn) },
    Target {
        name: "history_json",
        run: |bytes| history(Format::JsonLines, bytes),
        samples: || histories(Format::JsonLines),
    },
    Target { name: "judge", run: judge, samples: || histories(Format::Csv) },
    // The replicas.
    Target { name: "zookeeper_client", run: nodes::zookeeper_client, samples: nodes::samples::zookeeper_client },
    Target { name: "etcd_client", run: nodes::etcd_client, samples: nodes::samples::etcd_client },
    Target { name: "raft_peer", run: nodes::raft_peer, samples: nodes::samples::raft_peer },
    Target { name: "zab_peer", run: nodes::zab_peer, samples: nodes::samples::zab_peer },
    Target { name: "peer_frames", run: nodes::peer_frames, samples: nodes::samples::peer_frames },
    Target { name: "log_file", run: nodes::log_file, samples: nodes::samples::log_file },
    Target { name: "replicated", run: nodes::replicated, samples: nodes::samples::replicated },
    Target {
        name: "node_text",
        run: nodes::text,
        samples: || {
            texts(&[
                "life\nleading 3\nrestored 1f\napplied 20 abc\nreached zab-established\nzab-established 2\n1=10.0.0.1:80\n",
            ])
        },
    },
    // Clients.
    Target {
        name: "http_api",
        run: workloads::http_api,
        samples: || {
            texts(&["{\"read\":{\"request\":\"GET /kv/{key}\",\"value\":\"/a/0\",\"absent\":[{\"status\":404}]},\
                      \"write\":{\"request\":\"PUT /kv/{key}\",\"form\":{\"to\":\"{value}\"},\"headers\":{\"x\":\"{key}\"},\
                      \"ok\":[{\"pointer\":\"/a\",\"is\":[7]}]}}\n{\"a\":[7]}"])
        },
    },
    Target { name: "zookeeper_answer", run: workloads::zookeeper_answer, samples: workloads::zookeeper_answers },
    // The harness.
    Target { name: "test_file", run: harness::test_file, samples: || files(&["harness/scripts"], "toml") },
    Target { name: "system_file", run: harness::system_file, samples: || files(&["nodes/systems"], "toml") },
    Target { name: "suite_file", run: harness::suite_file, samples: || files(&["harness/suites"], "toml") },
    Target {
        name: "command_line",
        run: harness::command_line,
        samples: || {
            texts(&[
                "grudge test zab --workload lock --faults partition:leader,kill@point,client:holder --rate 100.5 --time 1m30s",
                "grudge sim raft --seeds 0..1000 --bug raft-stale-read --keys 3 --concurrency 9 --seed 7 --shrink",
                "grudge check a.csv --model cas-register --max-memory 500MB --timeout 2min",
                "grudge suite a.toml --shard 2/8 --budget 1h --jobs 2",
                "grudge node zab --id 1 --data d --peer 1=10.0.0.1:2888 --client 10.0.0.1:2181 --tick 50",
            ])
        },
    },
    Target {
        name: "hosts",
        run: harness::hosts,
        samples: || {
            texts(&[
                "Host n1 \"n2\" !n3 # none\n  HostName 127.0.0.1\n  Port 2222\nHost=n4\n",
                "n1,me@n2, n3",
                "10.0.0.1 40312 10.0.0.2 22",
            ])
        },
    },
    Target {
        name: "lines",
        run: harness::lines,
        samples: || {
            texts(&[
                "{\"type\":\"start\",\"worker\":0,\"workload\":\"register\",\"node\":\"n1\",\"address\":\"10.0.0.1:80\",\
                 \"cluster\":[],\"timeout-ms\":1,\"ttl-ms\":1}\n{\"type\":\"invoke\",\"f\":\"read\",\"key\":\"1\",\"value\":null}\n",
                "{\"type\":\"ok\",\"value\":[1],\"version\":7}\n{\"type\":\"fail\",\"error\":\"lost\",\"over\":true}\n",
                "{\"id\":1,\"order\":{\"fault\":{\"fault\":{\"kill\":\"all\"},\"seed\":7}}}\n{\"id\":2,\"order\":\"ping\"}\n",
                "{\"answer\":{\"id\":1,\"answer\":{\"failed\":\"no\"}}}\n{\"news\":{\"log\":\"a line\"}}\n",
            ])
        },
    },
    Target { name: "packets", run: harness::packets, samples: harness::sample_packets },
    Target { name: "vdso", run: harness::vdso, samples: || vec![harness::own_vdso()] },
];

/// Reads a history, and checks that it survives a round trip in each format.
fn history(format: Format, bytes: &[u8]) {
    let Ok(tape) = Recording::new(|| Ok(bytes), Some(format)) else { return };
    let history = played(&tape);
    for other in [Format::Csv, Format::Edn, Format::JsonLines] {
        let mut written = Vec::new();
        other.write(&mut written, &history).expect("memory takes everything");
        let again = Recording::new(|| Ok(&written[..]), Some(other)).expect("it was just written");
        assert_eq!(played(&again), history, "{other}: {}", written.escape_ascii());
    }
}

fn played(tape: &dyn Tape) -> History {
    let mut history = History::default();
    // The events before a malformed one count.
    let _damage = tape.play(&mut |event| {
        let mut event = event.clone();
        // CSV cannot distinguish an empty cell from a missing one.
        event.extra.retain(|(_, value)| !value.is_empty());
        history.events.push(event);
    });
    history
}

/// Checks a history with every checker, also with those for other operations.
fn judge(bytes: &[u8]) {
    let Ok(tape) = Recording::new(|| Ok(bytes), None) else { return };
    let limits = Limits { time: Duration::from_millis(20), ..Limits::default() };
    for checker in Checker::all() {
        let judgement = checker.judge(&tape, &limits);
        if let Err(error) = checker.verify(&Default::default(), &tape, &judgement) {
            panic!("{}: {:?} has no proof: {error}", checker.name(), judgement.verdict);
        }

        if let Some(mut watch) = checker.watch() {
            let _damage = tape.play(&mut |event| drop(watch.push(event)));
            let _judgement = watch.finish(&tape);
        }
    }

    let _guessed = guess::judge(&tape, &Default::default(), &limits);
}

/// Returns the histories of the checkers' own tests.
fn histories(format: Format) -> Vec<Vec<u8>> {
    let written = |file: Vec<u8>| {
        let tape = Recording::new(|| Ok(&file[..]), None).expect("it is well-formed");
        let mut written = Vec::new();
        format.write(&mut written, &tape).expect("memory takes everything");
        written
    };

    let spans = "process,type,f,value,start,end\n1,ok,read,1,20,30\n0,ok,write,1,0,20\n2,info,write,2,5,\n";
    let jepsen = "[#jepsen.history.Op{:index 0, :time 5, :type :invoke, :process 0, :f :txn, :value [[:append 1 2]]}\n\
                  #_{:type 1} {:type :info :process :nemesis :f :start :value #{\"n1\" \\a 1/3 ##Inf 2.5M}}]";
    let own = match format {
        Format::Csv => spans,
        Format::Edn => jepsen,
        Format::JsonLines => {
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"cas\",\"value\":[1,{\"a\":null}],\"depth\":3}]"
        }
    };
    files(&["checkers/tests/histories"], "csv").into_iter().map(written).chain(texts(&[own])).collect()
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// Reads all files with this extension in folders of the repository.
fn files(folders: &[&str], ending: &str) -> Vec<Vec<u8>> {
    let mut paths: Vec<PathBuf> = Vec::new();
    for folder in folders {
        let folder = root().join(folder);
        let entries = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        paths.extend(entries.flatten().map(|entry| entry.path()));
    }

    paths.retain(|path| path.extension().is_some_and(|extension| extension == ending));
    paths.sort();
    paths.iter().map(|path| fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))).collect()
}

/// Returns the root of the repository.
pub fn root() -> &'static Path {
    let ancestors = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    ancestors.skip(1).find(|folder| folder.join("checkers").is_dir()).expect("this is in the repository")
}
