//! A user's own program that fails now and then, or does not say on which options it acts.

use super::{REDIS, Run};
use crate::binary::turn;

/// A client that keeps its registers to itself, in a file, so that they outlive its process. It knows nothing of
/// `honours`. `MISHAP` stands for what it does at its tenth operation.
const CLIENT: &str = r#"
import json, pathlib, sys

file = pathlib.Path(sys.argv[1])
values = json.loads(file.read_text()) if file.exists() else {"operations": 0}
for line in sys.stdin:
    told, said = json.loads(line), {"type": "ok"}
    values["operations"] += told["type"] == "invoke"
    if told.get("f") == "read":
        said["value"] = values.get(told["key"])
    elif told.get("f") == "write":
        values[told["key"]] = told["value"]
    elif told.get("f") == "cas":
        said = {"type": "fail", "error": "mismatch"}

    file.write_text(json.dumps(values))
    if told["type"] == "invoke" and values["operations"] == 10:
        MISHAP
    print(json.dumps(said), flush=True)
"#;

fn run(mishap: &str, options: &str) -> Run {
    let values = tempfile::tempdir().expect("a temporary folder");
    let file = values.path().join("values.json").display().to_string();

    let mut system = REDIS.with_liar("honest");
    system.insert("client".to_owned(), vec!["python3", "-c", &CLIENT.replace("MISHAP", mishap), &file].into());
    Run::of(&system, "register", format!("--nodes 1 --concurrency 1 --time 2s {options}").trim_end())
}

#[test]
fn a_program_that_dies_once_without_a_fault_makes_the_run_unknown() {
    let Some(_turn) = turn("dies") else { return };
    let run = run("int('7x')", "");
    let printed = run.printed();

    assert_eq!(run.verdict(), "unknown", "{printed}");
    assert!(printed.contains("the program of client 0 has failed: it ended without answering"), "{printed}");
    assert!(printed.contains("clients/0.log ends with: ValueError: invalid literal"), "{printed}");
}

#[test]
fn an_option_that_a_program_does_not_list_is_named_and_the_run_goes_on() {
    let Some(_turn) = turn("ignores") else { return };
    let run = run("pass", "--value-size 100 --resume");
    let printed = run.printed();

    assert_eq!(run.verdict(), "valid", "{printed}");
    for option in ["value-size", "resume"] {
        assert!(printed.contains(&format!("`{option}` may have no effect")), "{printed}");
    }
    assert!(!printed.contains("`ttl`"), "{printed}");
    assert!(run.read("results.json").contains("option without effect"), "the results keep the warning");
}
