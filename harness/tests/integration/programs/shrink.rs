//! The shrinking of a failure of a program.

use super::{Checkout, RUN, assert_has};

/// At a lower rate, the kill would come long after the end of the test.
const TEST: &str = "system = 'mine.toml'\ntime = '1s'\nrate = 10.0\nconcurrency = 1\nkeys = 1\nseed = 1\n\
                    [[script]]\nwhen.acknowledged = 8\nfault = 'kill:all'\nhold = '0s'";

#[test]
fn a_test_whose_fault_only_comes_in_overtime_is_not_smaller() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    checkout.write("test.toml", TEST);
    checkout.run("sim test.toml", 1);

    let printed = checkout.run(&format!("shrink {RUN} --tries 1 --jobs 1 --output small.toml"), 0);
    assert_has(&printed, "ran over their time");
    checkout.run("sim small.toml", 1);
}
