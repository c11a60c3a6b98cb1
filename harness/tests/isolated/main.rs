//! Tests that need a `main` of their own, each run in its own process.
//!
//! Most of them enter a sandbox, which must happen before the first thread starts, and use this binary as their nodes,
//! clients and helper processes. The others are listed at run time: one for each page, decoder and planted bug.

mod clients;
mod clocks;
mod cluster;
mod decoders;
mod disks;
mod docs;
mod hosts;
mod network;
mod processes;
mod regressions;
mod runner;
mod sandbox;
mod ssh;
mod support;

use std::process::ExitCode;

use runner::{Group, enter_sandbox, no_setup};

const GROUPS: &[Group] = &[
    Group { name: "clients", tests: clients::tests, setup: enter_sandbox },
    Group { name: "clocks", tests: clocks::tests, setup: clocks::setup },
    Group { name: "cluster", tests: cluster::tests, setup: enter_sandbox },
    Group { name: "decoders", tests: decoders::tests, setup: no_setup },
    Group { name: "disks", tests: disks::tests, setup: disks::setup },
    Group { name: "docs", tests: docs::tests, setup: no_setup },
    Group { name: "hosts", tests: hosts::tests, setup: hosts::setup },
    Group { name: "network", tests: network::tests, setup: enter_sandbox },
    Group { name: "processes", tests: processes::tests, setup: enter_sandbox },
    Group { name: "regressions", tests: regressions::tests, setup: no_setup },
    Group { name: "sandbox", tests: sandbox::tests, setup: no_setup },
    Group { name: "ssh", tests: ssh::tests, setup: ssh::setup },
];

fn main() -> ExitCode {
    // Each of these returns unless the arguments ask this binary to be that process.
    clients::client_if_asked();
    clocks::helper_if_asked();
    clocks::target::busy_if_asked();
    clocks::waiter::waiter_if_asked();
    support::standin::replica_if_asked();
    sandbox::part_if_asked();

    // The tests of SSH upload this binary, and the upload tries it on the host.
    if std::env::args().nth(1).as_deref() == Some("--version") {
        return ExitCode::SUCCESS;
    }

    runner::run(GROUPS)
}
