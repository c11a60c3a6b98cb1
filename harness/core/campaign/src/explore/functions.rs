//! The functions of the nodes' programs that the runs of a search have entered, and those that none has.
//!
//! They are found by breakpoints, which do not see the tools of a start script, stripped programs of `gcc -static`, or
//! programs started through `ld.so`. A run that fails is repeated without breakpoints, and only that run counts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use anyhow::Result;
use grudge_reports::terminal;
use grudge_testbed::store;
use grudge_testbed::store::functions::FunctionRow;
use serde::{Deserialize, Serialize};

/// The file in the folder of a search that lists the functions that no run has entered.
pub(super) const NEVER_ENTERED: &str = "never-entered.txt";

/// For each program and each of its functions, whether a run has entered it.
#[derive(Default)]
pub(super) struct Functions(BTreeMap<String, HashMap<String, bool>>);

/// The counts of one program.
#[derive(Serialize, Deserialize)]
pub(super) struct ProgramReport {
    pub(super) program: String,
    pub(super) functions: usize,
    pub(super) entered: usize,
}

impl Functions {
    pub(super) fn add(&mut self, rows: Vec<FunctionRow>) {
        for FunctionRow { time, program, name } in rows {
            *self.0.entry(program).or_default().entry(name).or_default() |= time.is_some();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the counts, first those of the program that has entered most.
    pub(super) fn report(&self) -> Vec<ProgramReport> {
        let mut reports = Vec::new();
        for (program, functions) in &self.0 {
            let entered = functions.values().filter(|is_entered| **is_entered).count();
            reports.push(ProgramReport { program: program.clone(), functions: functions.len(), entered });
        }

        reports.sort_by_key(|report| Reverse(report.entered));
        reports
    }

    /// Writes [`NEVER_ENTERED`], unless no program is known.
    pub(super) fn save(&self, folder: &Path) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }

        let mut lines = Vec::new();
        for (program, functions) in &self.0 {
            let never = functions.iter().filter(|(_, is_entered)| !**is_entered);
            lines.extend(never.map(|(name, _)| format!("{program}: {name}\n")));
        }

        lines.sort();
        store::write(&folder.join(NEVER_ENTERED), terminal::escaped(&lines.concat()).as_bytes())
    }
}
