//! The test suites of other projects, on Linux and in the world. `make other-suites` runs more of them.

use std::process::Command;

use super::Checkout;
use crate::binary::printed;

const COMPARE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/world/suites/compare.py");

#[test]
fn the_tests_of_cpython_about_the_operating_system_pass_as_on_linux() {
    let Some(_checkout) = Checkout::new("") else { return };

    let has_suite = Command::new("/usr/bin/python3").args(["-Ic", "import test.test_os"]).output();
    if !has_suite.is_ok_and(|output| output.status.success()) {
        return grudge_testing::skip("cpython", "the tests of Debian's Python are not installed");
    }

    let work = tempfile::tempdir().expect("a folder");
    let mut compare = Command::new("python3");
    compare.args(["-B", COMPARE, env!("CARGO_BIN_EXE_grudge"), "cpython", "--units", "quick", "--jobs", "1", "--work"]);

    let output = compare.arg(work.path()).output().expect("python3 is installed");
    assert!(output.status.success(), "{}", printed(&output));
}
