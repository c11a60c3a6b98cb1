//! Tries a snapshot on this machine, for `grudge doctor`.

use anyhow::Context;
use grudge_linux::mutex::lock;
use grudge_testbed::cluster::doctor::CapabilityState;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::spec::TestSpec;

use super::Trunks;
use crate::programs::{self, lacks_data};
use crate::sim::{Snapshots, Study};

/// A short run of the system that every build with replicas has. It is long enough for a verdict, since a branch without
/// one is run again from its beginning.
const TEST: &str = "system = 'zab'\nnodes = 1\nconcurrency = 1\nrate = 100.0\ntime = '500ms'\nseed = 0";

const REMEDY: &str = "searches start each run from the beginning, which is slower; snapshots need namespaces, and Linux \
                      5.9 or newer with CONFIG_CHECKPOINT_RESTORE";

/// Takes a snapshot of a small world, and goes on from it.
pub fn examine() -> CapabilityState {
    match logging::silently(obstacle).unwrap_or_else(|failure| Some(failure.to_string())) {
        None => CapabilityState::Ok("simulated programs go on from snapshots".to_owned()),
        Some(why) => CapabilityState::Degraded { why, remedy: REMEDY.to_owned() },
    }
}

fn obstacle() -> Result<Option<String>, Failure> {
    let store = tempfile::tempdir().context("cannot create a temporary folder")?;
    let trunks = Trunks::new(store.path().to_owned(), 1);

    let spec = TestSpec::parse("doctor.toml".as_ref(), TEST)?;
    let study = Study { snapshots: Snapshots::AtStart, ..Study::default() };
    let run = programs::study(&Stop::never(), &spec, study, store.path(), Some(&trunks))?;

    let obstacle = lock(&trunks.last_obstacle).take();
    Ok(obstacle.or_else(|| (!lacks_data(&run)).then(|| "the run has had to begin again".to_owned())))
}
