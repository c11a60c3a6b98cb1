//! The outage matrix: one fault in a run, under little load, and then the final checks. Each role meets each kind of
//! fault, for 1, 10 and 60 s.
//!
//! Most failures in production need no more than that: Yuan et al., "Simple Testing Can Prevent Most Critical Failures",
//! 2014. A further fault would often restart the process that hangs, and so hide its defect. The three lengths lie on
//! either side of usual timeouts and of the time after which libraries stop retrying.
//!
//! These runs also measure the system, so the first of them come before all other tests.

mod matrix;
mod rows;

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;
use matrix::CellRecord;
pub(in crate::explore) use matrix::{OutageMatrix, Outcome};
use rand_chacha::ChaCha8Rng;
use rows::Row;

use super::episodes::records_files;
use super::{Claim, Source, SourceName, SourceReports, TestId};
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;
use crate::explore::recording::Essence;
use crate::suite::shard::Shard;

/// The lengths of the outages in seconds, each with what it adds to the rank of its row. The middle one shows most of
/// what the others do.
const LENGTHS: [(u64, u32); 3] = [(1, 3), (10, 0), (60, 3)];

/// So many outages come before all other tests. They include a restart and the loss of the leader.
const MEASURING: usize = 3;
/// Its share for the outages up to each rank, and for the rest. Most defects need one of the first.
const SHARES: [(u32, u32); 2] = [(3, 8), (6, 3)];
const SHARE_OF_REST: u32 = 1;
/// The same for an application. Each of its services is a program of its own, with its own way of handling an outage.
const SHARES_IN_APPLICATION: [(u32, u32); 2] = [(6, 12), (9, 4)];

/// The time before the fault, in which the system gets something that it can lose.
const WARM_UP: Duration = Duration::from_secs(2);
/// The time of a fault after which the load fades.
const FADE: SignedDuration = SignedDuration::from_secs(1);

pub(super) struct Outages {
    rows: Vec<Row>,
    /// In the order of their ranks.
    cells: Vec<Cell>,
    /// The index of the cell of each test that has not ended.
    under_way: BTreeMap<TestId, usize>,
    drawn: usize,
}

/// One fault for one length.
struct Cell {
    row: usize,
    hold: Duration,
    rank: u32,
    /// Set until it has had its turn, unless it is the task of another shard.
    is_open: bool,
    outcome: Outcome,
}

impl Outages {
    pub(super) fn new(known: &Knowledge, shard: Shard) -> Outages {
        let rows = rows::all(&known.space);

        let mut cells = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let lengths = if row.is_instant() { &[(1, 0)][..] } else { &LENGTHS[..] };
            cells.extend(lengths.iter().map(|&(seconds, delay)| Cell {
                row: index,
                hold: Duration::from_secs(seconds),
                rank: row.rank + delay,
                is_open: true,
                outcome: Outcome::NotTried,
            }));
        }
        cells.sort_by_key(|cell| cell.rank);

        // Every shard has to measure.
        for (cell, number) in cells.iter_mut().zip(1..).skip(MEASURING) {
            cell.is_open = shard.has(number);
        }
        Outages { rows, cells, under_way: BTreeMap::new(), drawn: 0 }
    }

    /// Returns the index of the cell whose turn it is.
    fn next_cell(&self, known: &Knowledge) -> Option<usize> {
        let fits = |cell: &Cell| {
            WARM_UP + cell.hold < known.longest_idle() && known.space.may_inject(&self.rows[cell.row].fault)
        };
        let open = self.cells.iter().enumerate().filter(|(_, cell)| cell.is_open && fits(cell));

        // A row that has failed would mostly fail again.
        let has_failed = |row| self.cells.iter().any(|cell| cell.row == row && cell.outcome.is_invalid());
        let order = |cell: &Cell| (!self.settles_failover(cell, known), has_failed(cell.row));
        open.min_by_key(|(_, cell)| order(cell)).map(|(index, _)| index)
    }

    /// Returns true for an outage that gives the nodes more time for an election that they have not held so far.
    fn settles_failover(&self, cell: &Cell, known: &Knowledge) -> bool {
        let missed = known.failover.missed_election().filter(|missed| missed.seconds + 1.0 < cell.hold.as_secs_f64());
        missed.is_some() && known.space.deposition().as_ref() == Some(&self.rows[cell.row].fault)
    }
}

impl Source for Outages {
    fn name(&self) -> SourceName {
        SourceName::Outages
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        let cell = &self.cells[self.next_cell(known)?];
        if self.drawn < MEASURING || self.settles_failover(cell, known) {
            return Some(Claim::First);
        }

        let shares = if known.space.is_application() { SHARES_IN_APPLICATION } else { SHARES };
        let share = shares.into_iter().find(|(last_rank, _)| cell.rank <= *last_rank);
        Some(Claim::Share(share.map_or(SHARE_OF_REST, |(_, share)| share)))
    }

    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let index = self.next_cell(known)?;
        self.under_way.insert(id, index);
        self.drawn += 1;

        let cell = &mut self.cells[index];
        cell.is_open = false;

        let light = known.space.light_test();
        let spec = TestSpec {
            script: vec![Step::new(Trigger::Calm(WARM_UP), self.rows[cell.row].fault.clone(), cell.hold)],
            fade: light.fade.or(Some(FADE)),
            seed: draw_seed(rng),
            record_files: records_files(known),
            ..light
        };
        Some(known.space.fitted_to_script(spec, WARM_UP + cell.hold))
    }

    fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        if let Some(index) = self.under_way.remove(&id) {
            self.cells[index].outcome = Outcome::of(run);
        }
    }

    fn report(&self, _: &Knowledge, reports: &mut SourceReports) {
        let mut cells: Vec<&Cell> = self.cells.iter().collect();
        cells.sort_by_key(|cell| (cell.row, cell.hold));

        let record = |cell: &Cell| CellRecord {
            fault: self.rows[cell.row].name.clone(),
            target: self.rows[cell.row].target.clone(),
            seconds: cell.hold.as_secs(),
            outcome: cell.outcome.clone(),
        };
        reports.outages = (!cells.is_empty()).then(|| OutageMatrix(cells.into_iter().map(record).collect()));
    }
}
