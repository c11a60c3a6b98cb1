//! The system on which a recorded run is repeated: that of this checkout, wherever the run was made.

use std::path::Path;

use clap::Args;
use grudge_reports::terminal;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::{TestSpec, open_system};
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::SystemRef;

#[derive(Debug, Args)]
pub(super) struct RecordedSystemArgs {
    /// Use this system instead of the recorded one [default: the recorded one, with the programs of this checkout]
    #[arg(long, value_name = "SYSTEM|FILE.toml")]
    system: Option<String>,
}

impl RecordedSystemArgs {
    /// Sets the system in the test of a run.
    pub(super) fn apply(&self, spec: &mut TestSpec, run: &RunFolder) -> Result<(), Failure> {
        if let Some(word) = &self.system {
            *spec = spec.clone().with_system(open_system(word, Path::new(""))?);
            return Ok(());
        }

        let SystemRef::Described(system) = &mut spec.system else { return Ok(()) };

        // The recorded checkout may still exist, with other code than the one in which the user works.
        let has_moved = system.move_to_checkout(run.path());
        if let Some(file) = system.source.as_ref().map(|source| source.path()).filter(|file| file.exists()) {
            let is_elsewhere = std::env::current_dir().is_ok_and(|current| !file.starts_with(current));
            let remark = if is_elsewhere { ", which is outside this folder; --system names another file" } else { "" };

            if has_moved || is_elsewhere {
                let sentence = format!("using the programs beside {}{remark}\n", file.display());
                terminal::print_status(&terminal::escaped(&sentence));
            }
        }

        match system.lost_source() {
            None => Ok(()),
            Some(file) => Err(Failure::BadArguments(format!(
                "this run was made with {}, which is not on this machine: run the command in a checkout that has that \
                 file, or name it with --system FILE",
                file.display()
            ))),
        }
    }
}
