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
