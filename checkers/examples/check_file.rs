//! Checks the history in a file and prints the counterexample, if there is one. The exit code is 1 then.
//!
//! `cargo run -p grudge-checkers --example check_file -- history.csv cas-register`

use std::error::Error;
use std::fs::File;
use std::process::ExitCode;

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{self, Criterion, Request};
use grudge_checkers::history::Recording;
use grudge_checkers::verdict::Verdict;

/// Checks a file of CSV, EDN or JSON lines. It is read event by event, so it may be larger than memory.
fn check(file: &str, checker: Checker) -> Result<Verdict, Box<dyn Error>> {
    let recording = Recording::new(|| File::open(file), None)?;
    let request = Request { criterion: Some(Criterion::Checker(checker)), ..Request::default() };
    Ok(gate::judge(&recording, &request)?.judgement.verdict)
}

#[allow(clippy::print_stdout, reason = "it is a program")]
fn main() -> Result<ExitCode, Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [file, checker] = arguments.as_slice() else {
        return Err("write the path of a history and the name of a checker: check_file history.csv register".into());
    };

    match check(file, checker.parse()?)? {
        Verdict::Valid => println!("valid"),
        Verdict::Unknown { reason } => println!("unknown: {reason}"),
        Verdict::Invalid { witness } => {
            println!("invalid: {}", witness.reason);
            for event in &witness.events {
                println!(
                    "  {:>6}  process {}  {}  {}  {}",
                    event.index, event.process, event.kind, event.f, event.value
                );
            }

            return Ok(ExitCode::FAILURE);
        }
    }

    Ok(ExitCode::SUCCESS)
}

#[test]
fn the_counterexample_of_a_file_is_found() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/histories/ids.twice.invalid.csv");
    let verdict = check(file, Checker::Ids).expect("the file is there");
    let Verdict::Invalid { witness } = verdict else { panic!("{verdict}") };
    assert!(!witness.events.is_empty(), "{witness}");
}
