//! The moment from which on a failure of a program can no longer be avoided.

use serde_json::Value;

use super::{Checkout, RUN, assert_has};

/// The kill takes the writes that wait in the server's buffer.
const TEST: &str = "system = 'mine.toml'\ntime = '1s'\nrate = 5.0\nconcurrency = 1\nkeys = 1\nseed = 1\n\
                    [[script]]\nwhen.at = '200ms'\nfault = 'kill:all'\nhold = '100ms'";

fn restart_curve(checkout: &Checkout) -> Value {
    let explanation: Value = serde_json::from_str(&checkout.read(&format!("{RUN}/explanation.json"))).expect("JSON");
    assert_eq!(explanation["method"], "needs");

    let curves = explanation["curves"].as_array().expect("it has curves");
    curves.iter().find(|curve| curve["remedy"] == "restart").expect("that remedy was tried").clone()
}

#[test]
fn the_odds_jump_at_the_kill_and_with_a_restart_already_at_the_first_write() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    checkout.write("test.toml", TEST);
    checkout.run("sim test.toml", 1);

    let printed = checkout.run(&format!("explain {RUN} --tries 1 --continuations 2 --jobs 1 -vv"), 0);
    assert_has(&printed, "goes on from snapshot 2");
    assert_has(&printed, " s n1 was killed\n  if the faults end just before that, 0 of 2 runs fail");
    assert_has(&checkout.read(&format!("{RUN}/report.html")), "Each continuation has other delays");

    let restart = restart_curve(&checkout);
    assert_has(restart["jump"]["event"].as_str().expect("it has a jump"), "`write`");
    assert!(restart["jump"]["seconds"].as_f64() < Some(0.2), "{restart}");
}

#[test]
fn each_continuation_has_its_own_loss_of_power_within_the_main_phase() {
    let Some(checkout) = Checkout::new("cached") else { return };
    checkout.write("test.toml", &TEST.replace("kill:all", "power:all"));
    checkout.run("sim test.toml", 1);
    checkout.run(&format!("explain {RUN} --tries 1 --continuations 4 --jobs 1"), 0);

    let restart = restart_curve(&checkout);
    let points = restart["points"].as_array().expect("it has points");
    assert!(points.iter().any(|point| point["failed"] != 0 && point["failed"] != point["runs"]), "{restart}");
    assert!(points.iter().all(|point| point["seconds"].as_f64() < Some(1.0)), "{restart}");
}
