//! Starts a run again whose program has enlarged a loop for ever, since computing took no time.
//!
//! The next world lets time pass where the last one has halted. That place does not depend on the speed of the real machine,
//! so the seed still decides the whole run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use grudge_linux::simulation::Calibration;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store::{self, WORLD};

use super::order::{Order, Report};

/// The file in which a run keeps its calibrations, so that a repetition need not look for them again.
const FILE: &str = "calibrations.json";

/// The most calibrations of one run. Finding each takes as long as a thread may compute.
const MOST: usize = 4;

/// Carries out an order, again and again for as long as that ends at a new calibration.
pub(super) fn carry_out(order: &Order, run: impl Fn(&Order) -> Result<Report, Failure>) -> Result<Report, Failure> {
    let advice = || format!("cannot write in {}: {}", order.folder.display(), store::ADVICE);
    let at_beginning = entries_of(&order.folder).with_context(advice)?;

    // A search would pay for that in each of its runs, and can go on with real processes instead.
    let is_worth_waiting = order.patience.is_none();
    let mut order = order.clone();

    loop {
        let mut report = run(&order)?;
        let Some(calibration) =
            report.calibration.take().filter(|_| is_worth_waiting && order.calibrations.len() < MOST)
        else {
            record(&order)?;
            return Ok(report);
        };

        tracing::warn!(
            "thread `{}` has read a clock and then computed without end, perhaps to measure a loop; the run begins again, and \
             that computing will take time",
            calibration.thread.escape_debug()
        );
        order.calibrations.push(calibration);
        remove_all_but(&order.folder, &at_beginning).with_context(advice)?;
    }
}

/// Returns the calibrations of the run in a folder.
pub(super) fn recorded_in(folder: &Path) -> Vec<Calibration> {
    let bytes = fs::read(folder.join(WORLD).join(FILE)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

fn record(order: &Order) -> anyhow::Result<()> {
    if order.calibrations.is_empty() {
        return Ok(());
    }
    store::write(&order.folder.join(WORLD).join(FILE), &serde_json::to_vec(&order.calibrations)?)
}

fn entries_of(folder: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}

fn remove_all_but(folder: &Path, kept: &BTreeSet<PathBuf>) -> io::Result<()> {
    for path in entries_of(folder)?.difference(kept) {
        if path.symlink_metadata()?.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
    }
    Ok(())
}
