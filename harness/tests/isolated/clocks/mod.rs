//! Tests of clock faults on real processes. They need a sandbox and ptrace, and are skipped without them.
//! `.ci/clocks` runs a minute of each fault on whole systems under load.

use std::process::exit;

use nix::libc;
use procfs::process::{MMapPath, Process};

use crate::runner::{Missing, Test, enter_sandbox};

mod cluster;
mod process;
mod saboteur;
pub mod target;
pub mod waiter;
mod waits;

/// An environment variable that makes the clock helper seal its own vDSO.
pub const SEALED: &str = "GRUDGE_TEST_SEALED";

pub fn setup() -> Result<(), Missing> {
    grudge::linux::clock::method().map_err(|reason| Missing { need: "clocks", reason })?;
    enter_sandbox()
}

pub fn tests() -> Vec<Test> {
    process::tests().into_iter().chain(cluster::tests()).chain(waits::tests()).collect()
}

/// Returns true if the kernel can seal memory, as Linux can since 6.10.
pub fn can_seal() -> bool {
    mseal(0, 0)
}

/// Seals this process's vDSO, as kernels with CONFIG_MSEAL_SYSTEM_MAPPINGS do for every process.
fn seal_vdso() {
    let maps = Process::myself().and_then(|myself| myself.maps()).expect("/proc is mounted");
    let vdso = maps.into_iter().find(|map| map.pathname == MMapPath::Vdso).expect("a vDSO");
    assert!(mseal(vdso.address.0, vdso.address.1 - vdso.address.0), "{}", std::io::Error::last_os_error());
}

fn mseal(begin: u64, length: u64) -> bool {
    const SYS_MSEAL: libc::c_long = 462;
    // SAFETY: the call reads and writes no memory.
    unsafe { libc::syscall(SYS_MSEAL, begin, length, 0) == 0 }
}

/// Runs this binary as the clock helper if the arguments ask for it. The harness starts its own executable as the
/// helper, and here that is the test binary.
pub fn helper_if_asked() {
    if std::env::args().nth(1).as_deref() == Some(grudge::linux::clock::COMMAND) {
        if std::env::var_os(SEALED).is_some() {
            seal_vdso();
        }

        match saboteur::serve_request() {
            Ok(()) => exit(0),
            Err(error) => {
                anstream::eprintln!("{error}");
                exit(255)
            }
        }
    }
}
