//! Tests of `grudge check`: input formats, model detection, several files at once, and bad arguments.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

pub(crate) fn check(arguments: &[&str]) -> Output {
    command(arguments).output().expect("the binary was built")
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_grudge"));
    command.arg("check").args(arguments);
    command
}

/// Runs `grudge check` with `input` on standard input.
pub(crate) fn check_piped(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = command(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary was built");

    child.stdin.take().expect("a pipe").write_all(input).expect("the other end reads");
    child.wait_with_output().expect("the process exits")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn code(output: &Output) -> i32 {
    output.status.code().expect("the process was not killed by a signal")
}

pub(crate) fn folder() -> TempDir {
    tempfile::tempdir().expect("a temporary folder")
}

pub(crate) fn write_file(folder: &TempDir, name: &str, content: &str) -> PathBuf {
    let path = folder.path().join(name);
    std::fs::write(&path, content).expect("a temporary file");
    path
}

pub(crate) fn path(path: &Path) -> &str {
    path.to_str().expect("temporary paths are text")
}

pub(crate) fn judgements(output: &Output) -> serde_json::Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {}", text(&output.stderr)))
}

const VALID: &str = "process,type,f,value\n0,invoke,write,1\n0,ok,write,1\n1,invoke,read,\n1,ok,read,1\n";
const STALE: &str = "process,type,f,value\n0,invoke,write,1\n0,ok,write,1\n1,invoke,read,\n1,ok,read,null\n";

#[test]
fn the_exit_code_is_that_of_the_worst_verdict() {
    let folder = folder();
    let valid = write_file(&folder, "valid.csv", VALID);
    let stale = write_file(&folder, "stale.csv", STALE);
    assert_eq!(code(&check(&[path(&valid)])), 0);

    let output = check(&[path(&valid), path(&stale)]);
    let result = text(&output.stdout);
    assert_eq!(code(&output), 1, "{result}");
    assert!(result.contains("linearizable register: invalid") && result.contains("read"), "{result}");
}

#[test]
fn a_model_can_be_named_and_must_exist() {
    let folder = folder();
    let valid = write_file(&folder, "valid.csv", VALID);
    let output = check(&[path(&valid), "--model", "cas-register", "--json"]);
    assert_eq!(code(&output), 0);

    let json: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(json[0]["verdict"], "valid");
    assert_eq!(json[0]["checker"], "linearizable cas-register");

    let output = check(&[path(&valid), "--model", "teapot"]);
    assert_eq!(code(&output), 254);
    assert!(text(&output.stderr).contains("fenced-mutex"), "the error lists the models");
}

#[test]
fn a_damaged_history_is_never_valid() {
    let folder = folder();
    let torn = write_file(&folder, "torn.csv", &format!("{VALID}0,invo"));
    let output = check(&[path(&torn)]);
    let result = text(&output.stdout);
    assert_eq!(code(&output), 2, "{result}");
    assert!(result.contains("line 6"), "{result}");

    let both = write_file(&folder, "both.csv", &format!("{STALE}0,invo"));
    assert_eq!(code(&check(&[path(&both)])), 1, "the readable prefix is already invalid");
}

#[test]
fn a_history_of_unknown_operations_asks_for_a_model() {
    let folder = folder();
    let odd = write_file(&folder, "odd.csv", "process,type,f,value\n0,invoke,dance,1\n0,ok,dance,1\n");
    let output = check(&[path(&odd)]);
    assert_eq!(code(&output), 254);
    assert!(text(&output.stderr).contains("--model"), "{}", text(&output.stderr));
    assert_eq!(code(&check(&["/no/such/history.csv"])), 254);
}

/// A register history in Jepsen's convention: the initial value is 0, and a read of nil carries no information.
const KNOSSOS: &str = "[{:process 0, :type :invoke, :f :read, :value nil}
 {:process 0, :type :ok, :f :read, :value 0} ; at first
 {:process 1, :type :invoke, :f :cas, :value [0 3]}
 {:process 1, :type :ok, :f :cas, :value [0 3]}
 {:process 0, :type :invoke, :f :read, :value nil}
 {:process 0, :type :ok, :f :read, :value nil}]";

#[test]
fn jepsen_registers_start_at_0_by_default() {
    let folder = folder();
    let edn = write_file(&folder, "history.edn", KNOSSOS);
    let output = check(&[path(&edn), "--json"]);
    assert_eq!(code(&output), 0, "{}", text(&output.stdout));
    assert_eq!(judgements(&output)[0]["checker"], "linearizable cas-register");
    assert_eq!(judgements(&output)[0]["operations"], 3);
    assert_eq!(code(&check(&[path(&edn), "--initial", "7"])), 1, "nobody wrote 0");

    let csv = write_file(&folder, "zero.csv", "process,type,f,value\n0,invoke,read,\n0,ok,read,0\n");
    assert_eq!(code(&check(&[path(&csv)])), 1, "other registers start empty");
    assert_eq!(code(&check(&[path(&csv), "--initial", "0"])), 0);
}

#[test]
fn a_failed_compare_and_set_can_be_an_observation() {
    let folder = folder();
    let file = write_file(
        &folder,
        "cas.csv",
        "process,type,f,value\n0,invoke,write,1\n0,ok,write,1\n0,invoke,cas,\"[1,2]\"\n0,fail,cas,\"[1,2]\"\n\
         0,invoke,read,\n0,ok,read,1\n",
    );

    assert_eq!(code(&check(&[path(&file)])), 0);
    assert_eq!(code(&check(&[path(&file), "--failed-cas", "drop"])), 0);
    assert_eq!(
        code(&check(&[path(&file), "--failed-cas", "observe"])),
        1,
        "the register held 1, so the cas cannot fail"
    );
}

#[test]
fn a_history_is_converted_and_compressed_and_keeps_its_verdict() {
    let folder = folder();
    let first = write_file(&folder, "stale.csv", STALE);
    let mut from = first.clone();
    for name in ["a.edn", "b.jsonl.gz", "c.edn.zst", "d.csv.gz", "e.csv"] {
        let to = folder.path().join(name);
        let output = check(&[path(&from), "--to", path(&to)]);
        assert_eq!(code(&output), 0, "{name}: {}", text(&output.stderr));

        let output = check(&[path(&to), "--json"]);
        assert_eq!(code(&output), 1, "{name}: {}", text(&output.stderr));
        assert_eq!(judgements(&output)[0]["witness"]["events"].as_array().map(Vec::len), Some(4), "{name}");
        from = to;
    }

    let again = check(&[path(&first), "--to", path(&from)]);
    assert_eq!(code(&again), 254, "nothing is overwritten");
    let odd = folder.path().join("history.docx");
    let output = check(&[path(&first), "--to", path(&odd)]);
    assert_eq!(code(&output), 254);
    assert!(text(&output.stderr).contains(".edn") && !odd.exists(), "{}", text(&output.stderr));
}

#[test]
fn the_prefix_of_a_damaged_history_is_converted() {
    let folder = folder();
    let torn = write_file(&folder, "torn.csv", &format!("{VALID}0,invo"));
    let to = folder.path().join("whole.jsonl.gz");
    let output = check(&[path(&torn), "--to", path(&to)]);
    assert_eq!(code(&output), 254);
    assert!(text(&output.stderr).contains("line 6"), "{}", text(&output.stderr));
    assert_eq!(code(&check(&[path(&to)])), 0, "the converted prefix is undamaged");
}

#[test]
fn a_judgement_is_verified_on_demand() {
    let folder = folder();
    for (name, content, expected, proof) in [
        ("valid.csv", VALID, 0, "a linearization of 2 operations was replayed"),
        ("stale.csv", STALE, 1, "no order of these 4 events is legal"),
        ("knossos.edn", KNOSSOS, 0, "was replayed"),
    ] {
        let file = write_file(&folder, name, content);
        let output = check(&[path(&file), "--verify"]);
        let stdout = text(&output.stdout);
        assert_eq!(code(&output), expected, "{stdout}");
        assert!(stdout.contains("  verification: ") && stdout.contains(proof), "{stdout}");
    }
}

#[test]
fn a_contradiction_is_drawn_on_demand() {
    let folder = folder();
    let skew = "process,type,f,value\n\
        0,invoke,txn,\"[[\"\"r\"\",\"\"x\"\",null],[\"\"append\"\",\"\"y\"\",1]]\"\n\
        1,invoke,txn,\"[[\"\"r\"\",\"\"y\"\",null],[\"\"append\"\",\"\"x\"\",1]]\"\n\
        0,ok,txn,\"[[\"\"r\"\",\"\"x\"\",[]],[\"\"append\"\",\"\"y\"\",1]]\"\n\
        1,ok,txn,\"[[\"\"r\"\",\"\"y\"\",[]],[\"\"append\"\",\"\"x\"\",1]]\"\n";

    let stale = "time,process,type,f,value\n2026-03-01T10:00:00Z,0,invoke,write,1\n2026-03-01T10:00:01Z,0,ok,write,1\n\
        2026-03-01T10:00:02Z,1,invoke,read,\n2026-03-01T10:00:03Z,1,ok,read,\n";
    let skew = write_file(&folder, "skew.csv", skew);
    let stale = write_file(&folder, "stale.csv", stale);
    let drawings = folder.path().join("drawings");
    let output = check(&[path(&skew), path(&stale), "--draw", path(&drawings)]);

    assert_eq!(code(&output), 1, "{}", text(&output.stderr));
    for (name, part) in [
        ("skew.csv.G2-item.svg", "<svg"),
        ("skew.csv.G2-item.dot", "T2 -> T1 [label=\"rw\""),
        ("stale.csv.svg", "client 1</text>"),
        ("stale.csv.rate.svg", "<svg"),
        ("stale.csv.latency.svg", "<svg"),
        ("stale.csv.dot", "0 -> 1 [label=\"real time\"]"),
    ] {
        let drawing = std::fs::read_to_string(drawings.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(drawing.contains(part), "{name}: {drawing}");
    }
}

#[test]
fn a_history_is_read_from_standard_input() {
    for (input, expected) in [(STALE, 1), (KNOSSOS, 0)] {
        let output = check_piped(&["-"], input.as_bytes());
        assert_eq!(code(&output), expected, "{}", text(&output.stderr));
        assert!(text(&output.stdout).contains("standard input"), "{}", text(&output.stdout));
    }
    assert_eq!(code(&check(&["-", "-"])), 254);
}

#[test]
fn a_history_is_read_from_process_substitution() {
    let folder = folder();
    let stale = write_file(&folder, "stale.csv", STALE);
    let grudge = env!("CARGO_BIN_EXE_grudge");
    let script = format!("'{grudge}' check <(cat '{}')", path(&stale));
    let output = Command::new("bash").args(["-c", &script]).output().expect("bash is there");
    assert_eq!(code(&output), 1, "{}", text(&output.stderr));
}

#[test]
fn custom_column_names_can_be_mapped() {
    let folder = folder();
    let log = write_file(&folder, "log.csv", &STALE.replacen("process,type,f", "client,type,op", 1));
    assert_eq!(code(&check(&[path(&log)])), 254);

    let mapped = [path(&log), "--map", "client=process", "--map", "op=f"];
    assert_eq!(code(&check(&mapped)), 1);
    let output = check(&[path(&log), "--map", "client=who"]);
    assert!(code(&output) == 254 && text(&output.stderr).contains("`who` is no field"), "{}", text(&output.stderr));

    let to = folder.path().join("log.jsonl");
    assert_eq!(code(&check(&[&mapped[..], &["--to", path(&to)]].concat())), 0);
    assert_eq!(code(&check(&[path(&to)])), 1, "the converted file has the default column names");
}

#[test]
fn a_converted_jepsen_history_keeps_its_conventions() {
    let folder = folder();
    let lost = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                {:process 1 :type :invoke :f :read :value nil}\n{:process 1 :type :ok :f :read :value nil}\n";
    let edn = write_file(&folder, "lost.edn", lost);

    for name in ["lost.csv", "lost.jsonl", "again.edn"] {
        let to = folder.path().join(name);
        assert_eq!(code(&check(&[path(&edn), "--to", path(&to)])), 0, "{name}");

        for (rules, expected) in [(&[][..], 2), (&["--null-reads", "ignore"], 2), (&["--null-reads", "empty"], 1)] {
            for file in [&edn, &to] {
                assert_eq!(code(&check(&[&[path(file)], rules].concat())), expected, "{name} {rules:?}");
            }
        }
    }
}

#[test]
fn the_format_is_detected_by_name_then_by_content() {
    let folder = folder();
    let json = r#"{"process":0,"type":"invoke","f":"read"}{"process":0,"type":"ok","f":"read","value":1}"#;
    for (name, content, expected) in
        [("history", KNOSSOS, 0), ("log.txt", STALE, 1), ("lines", json, 1), ("history.csv", KNOSSOS, 254)]
    {
        let file = write_file(&folder, name, content);
        let output = check(&[path(&file)]);
        assert_eq!(code(&output), expected, "{name}: {}", text(&output.stderr));
    }
}

#[test]
fn results_follow_the_order_of_the_arguments() {
    let folder = folder();
    let files: Vec<PathBuf> = (0..12)
        .map(|number| write_file(&folder, &format!("{number}.csv"), if number == 5 { STALE } else { VALID }))
        .collect();
    let arguments: Vec<&str> = files.iter().map(|file| path(file)).collect();
    let output = check(&[&arguments[..], &["--json"]].concat());

    assert_eq!(code(&output), 1);
    for (number, judged) in judgements(&output).as_array().expect("a list").iter().enumerate() {
        assert_eq!(judged["file"], path(&files[number]));
        assert_eq!(judged["verdict"], if number == 5 { "invalid" } else { "valid" });
        assert!(judged["seconds"].is_f64() && judged["peak_memory_bytes"].as_u64() > Some(0), "{judged}");
    }

    let stdout = text(&check(&arguments).stdout);
    assert!(stdout.ends_with("12 histories: 11 valid, 1 invalid\n"), "{stdout}");

    let output = check(&[arguments[0], "/no/such/history.csv", arguments[5]]);
    assert_eq!(code(&output), 254, "a missing file is a bad argument");
    let stdout = text(&output.stdout);
    assert!(stdout.contains("0.csv") && stdout.contains("5.csv"), "the other files are still checked: {stdout}");
}

#[test]
fn late_operations_widen_the_detected_model() {
    let folder = folder();
    let mut file = String::from("process,type,f,value\n");
    for _ in 0..8_000 {
        file += "0,invoke,write,1\n0,ok,write,1\n";
    }

    file += "0,invoke,cas,\"[1,2]\"\n0,ok,cas,\"[1,2]\"\n1,invoke,read,\n1,ok,read,2\n";
    let late = write_file(&folder, "late.csv", &file);
    let output = check(&[path(&late), "--json"]);
    assert_eq!(judgements(&output)[0]["checker"], "linearizable cas-register");
    assert_eq!((code(&output), &judgements(&output)[0]["operations"]), (0, &8_002.into()));

    let odd = write_file(&folder, "odd.csv", &(file + "0,invoke,dance,1\n0,ok,dance,1\n"));
    let output = check(&[path(&odd)]);
    assert_eq!(code(&output), 254, "no guess fits: {}", text(&output.stdout));
}

#[test]
fn bad_arguments_are_refused_with_one_sentence() {
    let folder = folder();
    let valid = write_file(&folder, "valid.csv", VALID);
    let cut = write_file(&folder, "cut.csv.gz", "\u{1f}");
    for (arguments, sentence) in [
        (&[path(&valid), "--memory", "much"][..], "a size looks like 500MB or 2GiB"),
        (&[path(&valid), "--limit", "soon"], "a duration such as 30s"),
        (&[path(&valid), "--failed-cas", "perhaps"], "observe"),
        (&[path(folder.path())], "is a folder"),
        (&[path(&cut)], "line 1"),
        (&[path(&valid), path(&valid), "--to", "x.csv"], "--output converts one history"),
    ] {
        let output = check(arguments);
        assert_eq!(code(&output), 254, "{arguments:?}: {}", text(&output.stdout));
        assert!(text(&output.stderr).contains(sentence), "{arguments:?} said: {}", text(&output.stderr));
    }
}

/// A register model in shell: a write sets the state, and a read of anything but the written 1 is rejected.
const REGISTER: &str = r#"while read -r line; do
    case "$line" in
        *'"f":"write"'*) value=${line##*'"value":'}; echo "{\"state\":${value%\}}}" ;;
        *'"result":1'*'"state":1'*) echo '{"state":1}' ;;
        *) echo null ;;
    esac
done"#;

#[test]
fn a_model_may_be_a_program() {
    let folder = folder();
    let program = format!("sh {}", path(&write_file(&folder, "model.sh", REGISTER)));
    let stale = write_file(&folder, "stale.csv", STALE);
    let output = check(&["--model-program", &program, path(&write_file(&folder, "valid.csv", VALID))]);
    assert_eq!(code(&output), 0, "{}{}", text(&output.stdout), text(&output.stderr));

    let output = check(&["--model-program", &program, path(&stale)]);
    assert_eq!(code(&output), 1, "{}{}", text(&output.stdout), text(&output.stderr));

    for (program, limit, problem) in [
        ("true", "60s", "it has ended"),
        ("sh -c 'read line; echo no'", "60s", "expected {\"state\": …}, {\"states\": […]} or null, found `no`"),
        ("sleep 60", "1s", "the time limit passed"),
        ("printf '{'; sleep 60", "1s", "the time limit passed"),
    ] {
        let output = check(&["--model-program", program, "--limit", limit, path(&stale)]);
        assert_eq!(code(&output), 2, "{program}");
        assert!(text(&output.stdout).contains(problem), "{program}: {}", text(&output.stdout));
    }
}

#[test]
fn an_interrupted_check_reports_its_progress() -> std::io::Result<()> {
    let mut child = command(&["-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut input = child.stdin.take().expect("a pipe");

    // The input exceeds a pipe's capacity, so the check has started by the time that the write returns.
    write!(input, "process,type,f,value\n{}", "0,invoke,write,1\n0,ok,write,1\n".repeat(50_000))?;
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM)?;

    let output = child.wait_with_output()?;
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("interrupted without a verdict after"), "{output:?}");
    Ok(())
}

/// Simulates a run that asks for less than linearizability, and returns its folder.
fn run_with_local_reads(store: &TempDir) -> PathBuf {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_grudge"));
    sim.args(["sim", "zab", "--workload", "register-eventual", "--time", "8s", "--seed", "1", "--faults", "partition"]);
    let output = sim.arg("--store").arg(store.path()).output().expect("the binary was built");
    assert_eq!(code(&output), 0, "{}", text(&output.stdout));
    store.path().join("sim-zab-register-eventual/latest")
}

#[test]
fn a_run_is_checked_by_its_own_checks() {
    let store = TempDir::new().expect("a temporary folder");
    let run = run_with_local_reads(&store).display().to_string();

    let own = check(&[&run]);
    assert_eq!(code(&own), 0, "{}", text(&own.stdout));
    assert!(text(&own.stdout).contains("convergent: valid"), "{}", text(&own.stdout));

    let inferred = check(&[&format!("{run}/history.csv")]);
    assert_eq!(code(&inferred), 1);
    assert!(text(&inferred.stdout).contains("the run's own checks"), "{}", text(&inferred.stdout));
}

#[test]
fn the_exports_of_a_run_are_judged_as_its_history() {
    let store = TempDir::new().expect("a temporary folder");
    let run = run_with_local_reads(&store);

    for (format, file) in [("parquet", "history.parquet"), ("otlp", "history.otlp.jsonl")] {
        let export = Command::new(env!("CARGO_BIN_EXE_grudge")).arg("export").arg(&run).args(["--to", format]).output();
        assert_eq!(code(&export.expect("the binary was built")), 0);

        let file = run.join(file).display().to_string();
        let codes = ["register", "convergent"].map(|model| code(&check(&[&file, "--model", model])));
        assert_eq!(codes, [1, 0], "{format}");
    }
}

#[test]
fn a_proposed_mapping_reads_its_file() {
    let log = b"ts_start,latency_ms,op_method,url,http_status,payload,reply\n\
                2026-01-01T00:00:00Z,5,PUT,/a,200,[x,done\n2026-01-01T00:00:02Z,5,GET,/a,404,,\n";
    let refusal = text(&check_piped(&["-"], log).stderr);
    let (_, proposal) = refusal.split_once("\n\n").unwrap_or_else(|| panic!("no proposal: {refusal}"));

    let folder = TempDir::new().expect("a temporary folder");
    let mapping = folder.path().join("mapping.toml");
    std::fs::write(&mapping, proposal).expect("the folder can be written");

    let output = check_piped(&["-", "--mapping", &mapping.display().to_string()], log);
    assert_eq!(code(&output), 1, "{refusal}{}", text(&output.stderr));
}

#[test]
fn a_checker_that_keeps_the_whole_history_is_held_to_the_memory() {
    let history = "process,type,f,value\n".to_owned() + &"0,invoke,add,1\n0,ok,add,1\n".repeat(300_000);
    let output = check_piped(&["-", "--model", "counter", "--memory", "70MB"], history.as_bytes());
    assert_eq!(code(&output), 2);
    assert!(text(&output.stdout).contains("out of memory"), "{}", text(&output.stdout));
}

#[test]
fn an_option_without_effect_is_named_and_changes_no_verdict() {
    let folder = folder();
    let events = "process,type,f,value\n0,invoke,enqueue,1\n0,ok,enqueue,1\n1,invoke,dequeue,\n1,ok,dequeue,";
    let operations = "process,type,f,value,start,end\n0,ok,enqueue,1,0,1\n1,ok,dequeue,";
    let files = [
        (write_file(&folder, "valid.csv", &format!("{events}1\n")), 0),
        (write_file(&folder, "invalid.csv", &format!("{events}\n")), 1),
        (write_file(&folder, "valid-log.csv", &format!("{operations}1,2,3\n")), 0),
        (write_file(&folder, "invalid-log.csv", &format!("{operations},2,3\n")), 1),
    ];

    for option in [
        &["--initial", "0"][..],
        &["--initial", "0", "--model", "queue", "--verify"],
        &["--unknown-initial"],
        &["--null-reads", "ignore"],
        &["--failed-cas", "observe"],
        &["--permits", "2"],
        &["--total", "5"],
        &["--one-version-counter"],
        &["--map", "host=node"],
    ] {
        for (file, expected) in &files {
            let output = check(&[&[path(file)], option].concat());
            let said = text(&output.stdout) + &text(&output.stderr);
            assert_eq!(code(&output), *expected, "{option:?}: {said}");
            assert!(said.lines().any(|line| line.contains(option[0]) && line.contains("had no effect")), "{said}");
        }
    }
}

#[test]
fn a_conversion_names_the_options_that_it_does_not_keep() {
    let folder = folder();
    let valid = write_file(&folder, "valid.csv", VALID);
    let output = check(&[path(&valid), "--total", "5", "--to", path(&folder.path().join("valid.edn"))]);
    assert!(code(&output) == 0 && text(&output.stderr).contains("--total is not kept"), "{}", text(&output.stderr));
}

/// Asserts the exit code for operations that follow each other, as CSV, as JSON lines, and after a conversion. A row is
/// a name, a `value`, and the cell of one more column; the ids count from 1.
#[track_caller]
fn assert_code_with_column(column: &str, rows: &[(&str, &str, &str)], expected: i32) {
    let mut csv = format!("id,process,type,start,end,f,value,{column}\n");
    let mut json = String::new();
    for (id, (f, value, cell)) in (1..).zip(rows) {
        let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
        csv += &format!("{id},{id},ok,{},{},{f},{},{}\n", 10 * id, 10 * id + 5, quoted(value), quoted(cell));

        let mut record =
            serde_json::json!({ "id": id, "process": id, "type": "ok", "start": 10 * id, "end": 10 * id + 5, "f": f });
        for (name, text) in [("value", *value), (column, *cell)].into_iter().filter(|(_, text)| !text.is_empty()) {
            record[name] = serde_json::from_str(text).unwrap_or_else(|_| text.into());
        }
        json += &format!("{record}\n");
    }

    let folder = folder();
    let table = write_file(&folder, "log.csv", &csv);
    let converted = folder.path().join("converted.edn");
    assert_eq!(code(&check(&[path(&table), "--to", path(&converted)])), 0, "{csv}");

    for file in [table, write_file(&folder, "log.jsonl", &json), converted] {
        let output = check(&[path(&file)]);
        assert_eq!(code(&output), expected, "{csv}{}{}", text(&output.stdout), text(&output.stderr));
    }
}

#[test]
fn a_further_column_result_changes_no_verdict() {
    let assert_code = |rows: &[_], expected| assert_code_with_column("result", rows, expected);
    assert_code(&[("read", "", "[not found"), ("write", "1", "stored"), ("read", "1", "found")], 0);
    assert_code(&[("write", "1", "1"), ("write", "2", "2"), ("read", "1", "old")], 1);
    assert_code(&[("read", "", "success"), ("write", "1", "success")], 0);
    assert_code(&[("acquire", "null", "200"), ("release", "null", "204"), ("acquire", "null", "200")], 0);
    assert_code(&[("txn", r#"[["append",1,5]]"#, "fine"), ("txn", r#"[["r",1,[5]]]"#, "fine")], 0);
}

#[test]
fn a_column_result_has_the_answers_that_value_lacks() {
    let assert_code = |rows: &[_], expected| assert_code_with_column("result", rows, expected);
    assert_code(&[("write", "1", ""), ("read", "", "1")], 0);
    assert_code(&[("write", "200", "OK"), ("read", "", "200")], 0);
    assert_code(&[("read", "", "7"), ("write", "1", "")], 1);
    assert_code(&[("add", "1", "true"), ("contains", "1", "true"), ("remove", "1", "true")], 0);

    let append = r#"[["append",1,5]]"#;
    assert_code(&[("txn", append, append), ("txn", r#"[["r",1,null]]"#, r#"[["r",1,[5]]]"#)], 0);
}

#[test]
fn a_placeholder_in_the_value_of_a_read_does_not_discard_its_result() {
    let assert_code = |rows: &[_], expected| assert_code_with_column("result", rows, expected);
    assert_code(&[("write", "1", ""), ("read", "None", "1")], 0);
    assert_code(&[("write", "1", ""), ("read", "0", "1")], 0);
    assert_code(&[("write", "0", "0"), ("read", "-1", "7"), ("read", "-1", "0")], 1);
    assert_code(&[("write", "1", ""), ("read", "-1", "1"), ("write", "2", ""), ("read", "-1", "2")], 0);
    assert_code(&[("write", "1", ""), ("cas", "[2,3]", "false"), ("read", "1", "1")], 0);

    // These reads have their answers in `value`, although that is constant.
    assert_code(&[("write", "0", "stored"), ("read", "0", "found")], 0);
    assert_code(&[("write", "1", "12"), ("read", "1", "15"), ("read", "1", "11")], 0);
}

#[test]
fn readings_that_disagree_are_unknown_until_an_option_chooses() {
    let folder = folder();
    let results = "process,type,f,value,result,start,end\n0,ok,write,1,1,0,1\n0,ok,write,2,2,2,3\n1,ok,read,1,2,4,5\n";
    let garbage = "process,type,f,value,result,start,end\n0,ok,write,0,0,0,1\n1,ok,read,0,7,2,3\n";
    let events = "process,type,f,value,result\n0,invoke,write,1,\n0,ok,write,1,\n1,invoke,read,,\n1,ok,read,1,2\n";
    let objects = "process,type,f,object,value\n0,invoke,write,x,1\n0,ok,write,x,1\n1,invoke,read,y,\n1,ok,read,y,\n\
                   1,invoke,read,x,\n1,ok,read,x,1\n";

    for (content, valid, invalid) in [
        (results, ["--map", "result=result"], ["--without", "result"]),
        (garbage, ["--without", "result"], ["--map", "result=result"]),
        (events, ["--without", "result"], ["--map", "result=result"]),
        (objects, ["--map", "object=key"], ["--without", "key"]),
    ] {
        let file = write_file(&folder, "open.csv", content);
        let output = check(&[path(&file), "--json"]);
        let judged = &judgements(&output)[0];
        assert_eq!(code(&output), 2, "{judged}");

        for (option, expected) in [(valid, 0), (invalid, 1)] {
            let names_option = |text: &serde_json::Value| text.to_string().contains(&option.join(" "));
            assert!(names_option(&judged["reason"]) && names_option(&judged["assumptions"]), "{judged}");
            assert_eq!(code(&check(&[path(&file), option[0], option[1]])), expected, "{content}{option:?}");
        }
    }
}

#[test]
fn a_skew_needs_the_unit_of_times_that_may_be_milliseconds() {
    let log = b"process,type,f,value,start,end\na,ok,write,1,0,5\nb,ok,read,,9000,9005\n";
    let output = check_piped(&["-", "--clock-skew", "5ms"], log);
    assert!(code(&output) == 254 && text(&output.stderr).contains("--time-unit ms"), "{}", text(&output.stderr));
    assert_eq!(code(&check_piped(&["-", "--clock-skew", "5ms", "--time-unit", "ms"], log)), 1);
}

#[test]
fn the_initial_text_counts_in_a_file_of_events() {
    let history = b"process,type,f,value\n0,invoke,get,\n0,ok,get,ab\n";
    let codes = ["ab", "a"].map(|initial| code(&check_piped(&["-", "--initial", initial], history)));
    assert_eq!(codes, [0, 1]);
}

#[test]
fn a_check_keeps_below_the_limit_of_its_process() {
    let folder = folder();
    let history = "process,type,f,value\n".to_owned() + &"0,invoke,add,1\n0,ok,add,1\n".repeat(1_500_000);
    let file = write_file(&folder, "long.csv", &history);

    let script = r#"ulimit -d 400000 && exec "$0" check --model counter "$1""#;
    let mut shell = Command::new("bash");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_grudge"), path(&file)]).env("RAYON_NUM_THREADS", "2");

    let output = shell.output().expect("bash is there");
    assert!(output.status.code() == Some(2) && text(&output.stdout).contains("out of memory"), "{output:?}");
}

#[test]
fn a_column_expected_counts_only_where_a_cas_lacks_its_old_value() {
    let assert_code = |rows: &[_], expected| assert_code_with_column("expected", rows, expected);
    assert_code(&[("write", "1", "yes"), ("cas", "[1,2]", "yes"), ("read", "2", "yes")], 0);
    assert_code(&[("write", "1", ""), ("cas", "[3,2]", "1")], 1);
    assert_code(&[("write", "1", ""), ("cas", "2", "1"), ("read", "2", "")], 0);
    assert_code(&[("write", "[0,1]", ""), ("cas", "[0,2]", "[0,1]"), ("read", "[0,2]", "")], 0);
}

#[test]
fn a_column_after_that_cannot_have_causes_changes_no_verdict() {
    let assert_code = |rows: &[_], expected| assert_code_with_column("after", rows, expected);
    assert_code(&[("write", "1", "1"), ("write", "2", "2"), ("read", "2", "2")], 0);
    assert_code(&[("write", "3", "3"), ("write", "7", "7"), ("read", "7", "7")], 0);
    assert_code(&[("write", "3", "3"), ("write", "7", "7"), ("read", "3", "7")], 1);
}

#[test]
fn causes_against_the_times_are_not_forgotten_silently() {
    let folder = folder();
    for (id, expected, words) in [("1", 0, "since it contradicts the times"), ("w", 2, "--clock-skew")] {
        let rows =
            format!("id,after,process,type,f,value,start,end\n{id},,0,ok,write,1,10,20\n2,{id},1,ok,read,,3,4\n");
        let output = check(&[path(&write_file(&folder, "log.csv", &rows))]);
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(code(&output) == expected && said.contains(words), "{said}");
    }
}

#[test]
fn a_column_after_with_causes_orders_operations_that_overlap() {
    let folder = folder();
    let rows = "id,after,process,type,f,value,start,end\nw,,0,ok,write,1,0,20\nr,w,1,ok,read,,10,30\n";
    assert_eq!(code(&check(&[path(&write_file(&folder, "log.csv", rows))])), 1);
}
