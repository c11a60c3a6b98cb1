//! Violations that missing files or the skew of clocks may explain.

use crate::check::{check_piped, code, text};

#[test]
fn a_violation_beside_many_values_that_nobody_wrote_has_a_warning() {
    for (values, has_warning) in [(2, false), (3, true)] {
        let rows = String::from_iter((1..=values).map(|value| format!("ok,read,{value},{value}0,{value}1\n")));
        let log = format!("type,f,value,start_ms,end_ms\n{rows}");

        let output = check_piped(&["-", "--model", "register", "--unknown-initial"], log.as_bytes());
        let said = text(&output.stdout);
        assert_eq!((code(&output), said.contains("seem to be incomplete")), (1, has_warning), "{said}");
    }
}

#[test]
fn a_violation_within_the_skew_does_not_hide_a_later_one() {
    let header = "process,clock,type,f,key,value,version,start_ms,end_ms\n";
    let stale_read = |key: &str, start: u32, delay: u32| {
        let row = |at: u32, cells: &str| format!("ann,{cells},{},{}\n", start + at, start + at + 1);
        row(0, &format!("a,ok,write,{key},1,1"))
            + &row(1000, &format!("a,ok,write,{key},2,2"))
            + &row(1000 + delay, &format!("b,ok,read,{key},1,1"))
    };
    let exit_code = |rows: &str| {
        let arguments = ["-", "--model", "read-your-writes", "--clock-skew", "100ms"];
        code(&check_piped(&arguments, format!("{header}{rows}").as_bytes()))
    };

    let doubtful = stale_read("x", 0, 20);
    assert_ne!(exit_code(&doubtful), 1);
    assert_eq!(exit_code(&(doubtful + &stale_read("y", 5000, 500))), 1);
}

/// Checks rows of one client for sequential consistency, without knowing the initial values.
fn sequential_with_unknown_initial(rows: &str) -> i32 {
    let log = format!("process,type,f,value,start_ms,end_ms\n{rows}");
    code(&check_piped(&["-", "--model", "sequential", "--unknown-initial"], log.as_bytes()))
}

#[test]
fn a_value_that_is_read_before_it_is_written_may_be_the_initial_one_at_a_weak_level() {
    assert_eq!(sequential_with_unknown_initial("0,ok,read,1,10,11\n0,ok,write,1,20,21\n0,ok,read,1,30,31\n"), 0);
}

#[test]
fn no_guess_of_an_initial_value_excuses_two_early_values() {
    let rows = "0,ok,read,1,10,11\n0,ok,read,2,20,21\n0,ok,write,1,30,31\n0,ok,write,2,40,41\n";
    assert_eq!(sequential_with_unknown_initial(rows), 2);
}

#[test]
fn a_violation_beside_releases_by_a_service_has_a_warning() {
    for (releaser, has_warning) in [("service", true), ("bob", false)] {
        let rows = format!("ann,ok,acquire,10,11\n{releaser},ok,release,20,21\nbob,ok,acquire,30,31\n");
        let log = format!("process,type,f,start_ms,end_ms\n{rows}");

        let output = check_piped(&["-", "--model", "owned-mutex"], log.as_bytes());
        let said = text(&output.stdout);
        assert_eq!((code(&output), said.contains("if those rows are expiries")), (1, has_warning), "{said}");
    }
}
