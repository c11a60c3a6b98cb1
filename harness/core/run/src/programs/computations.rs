//! Starts a run again whose program has computed without end, since computing took no time and no other thread had a turn.
//!
//! The next world lets time pass where the last one has halted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use grudge_linux::simulation::Computation;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store::{self, WORLD};

use super::order::{Order, Report};

/// The file in which a run keeps these computations, so that a repetition need not look for them again.
const FILE: &str = "computations.json";

/// The most of them in one run. Finding each takes as long as a thread may compute.
const MOST: usize = 4;

/// Carries out an order, again and again for as long as that halts at a new computation.
pub(super) fn carry_out(order: &Order, run: impl Fn(&Order) -> Result<Report, Failure>) -> Result<Report, Failure> {
    let advice = || format!("cannot write in {}: {}", order.folder.display(), store::ADVICE);
    let at_beginning = entries_of(&order.folder).with_context(advice)?;

    // A search would pay for that in each of its runs, and can go on with real processes instead.
    let is_worth_waiting = order.patience.is_none();
    let mut order = order.clone();

    loop {
        let mut report = run(&order)?;
        let Some(computation) =
            report.computation.take().filter(|_| is_worth_waiting && order.computations.len() < MOST)
        else {
            record(&order)?;
            return Ok(report);
        };

        warn_of(&computation);
        order.computations.push(computation);
        remove_all_but(&order.folder, &at_beginning).with_context(advice)?;
    }
}

fn warn_of(computation: &Computation) {
    let (thread, what) = match computation {
        Computation::Calibration(it) => {
            (&it.thread, "has read a clock and then computed without end, perhaps to measure a loop")
        }
        Computation::Loop(it) => (&it.thread, "has computed without end, perhaps to wait for another thread"),
    };
    tracing::warn!(
        "thread `{}` {what}; the run begins again, and that computing will take time",
        thread.escape_debug()
    );
}

/// Returns the computations of the run in a folder.
pub(super) fn recorded_in(folder: &Path) -> Vec<Computation> {
    let bytes = fs::read(folder.join(WORLD).join(FILE)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

fn record(order: &Order) -> anyhow::Result<()> {
    if order.computations.is_empty() {
        return Ok(());
    }
    store::write(&order.folder.join(WORLD).join(FILE), &serde_json::to_vec(&order.computations)?)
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
