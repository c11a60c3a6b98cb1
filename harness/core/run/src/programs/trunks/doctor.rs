//! Tries a snapshot on this machine, for `grudge doctor`.

use std::env;
use std::path::Path;

use grudge_linux::mutex::lock;
use grudge_testbed::cluster::doctor::CapabilityState;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::spec::TestSpec;

use super::Trunks;
use crate::programs::{self, lacks_data};
use crate::scratch::{Purpose, Scratch};
use crate::sim::{Snapshots, Study};

/// A short run of the system that every build with replicas has. It is long enough for a verdict, since a branch without
/// one is run again from its beginning.
const TEST: &str = "system = 'zab'\nnodes = 1\nconcurrency = 1\nrate = 100.0\ntime = '500ms'\nseed = 0";

const REMEDY: &str = "searches start each run from the beginning, which is slower; snapshots need namespaces, and Linux \
                      5.9 or newer with CONFIG_CHECKPOINT_RESTORE";

/// Takes a snapshot of a small world, and goes on from it. The caller must not have entered a sandbox, with which the sweepers of
/// its folders would end.
pub fn examine() -> CapabilityState {
    let parent = env::temp_dir();
    let store = match parent.metadata().and_then(|_| Scratch::create(&parent, Purpose::Trial)) {
        Ok(store) => store,
        Err(error) => {
            let why = format!("not tried, since no folder can be made in {}: {error}", parent.display());
            return CapabilityState::degraded(why, "set TMPDIR to a folder in which you can write");
        }
    };

    match logging::silently(|| obstacle(store.path())) {
        Ok(None) => CapabilityState::Ok("simulated programs go on from snapshots".to_owned()),
        Ok(Some(why)) => CapabilityState::degraded(why, REMEDY),
        Err(failure) => CapabilityState::degraded(
            format!("a simulated run has failed: {failure}"),
            "until that is fixed, use `grudge test`",
        ),
    }
}

fn obstacle(store: &Path) -> Result<Option<String>, Failure> {
    let trunks = Trunks::new(store.to_owned(), 1);

    let spec = TestSpec::parse("doctor.toml".as_ref(), TEST)?;
    let study = Study { snapshots: Snapshots::AtStart, ..Study::default() };
    let run = programs::study(&Stop::never(), &spec, study, store, Some(&trunks))?;

    let obstacle = lock(&trunks.last_obstacle).take();
    Ok(obstacle.or_else(|| (!lacks_data(&run)).then(|| "the run has had to begin again".to_owned())))
}
