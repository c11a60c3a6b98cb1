//! Tests that crash a node at each file operation during its very first start.
//!
//! A server that creates its files in several steps may afterwards refuse what it has left half done. A script begins only
//! when its cluster is ready, so these tests first wipe all nodes, and their clients wait for that.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_testbed::cluster::FileStop;
use grudge_testbed::fault::{FaultKind, Targets, WipeFault};
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::checklist::PointReport;
use super::{Claim, Source, SourceName, SourceReports, TestId};
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;
use crate::explore::occasions::CallOnFile;
use crate::explore::recording::Essence;
use crate::suite::shard::Shard;

/// Its share until each point has had its turn. Later rounds differ only in what a loss of power spares.
const SHARE_AT_FIRST: u32 = 2;
const SHARE_LATER: u32 = 1;
/// The most calls that have points, and the most rounds.
const MAX_CALLS: usize = 100;
const MAX_ROUNDS: u32 = 3;

/// The time for which the nodes stay down.
const DOWNTIME: Duration = Duration::from_millis(100);

pub(super) struct FirstStarts {
    shard: Shard,
    /// Set once the test that shows the calls has been drawn.
    has_looked: bool,
    /// The time that the start has taken in that test. Creating files may take far longer than a restart.
    length: Duration,
    points: Vec<Point>,
    /// The index of the point of each test that has not ended.
    under_way: BTreeMap<TestId, usize>,
}

/// A crash just after a call.
struct Point {
    event: FileEvent,
    crash: FaultKind,
    /// The tests that were drawn for it, and those of them that have ended with and without its crash.
    attempts: u32,
    hits: u32,
    misses: u32,
}

impl FirstStarts {
    pub(super) fn new(shard: Shard) -> FirstStarts {
        FirstStarts { shard, has_looked: false, length: Duration::ZERO, points: Vec::new(), under_way: BTreeMap::new() }
    }

    /// Returns the index of the point whose turn it is.
    fn next_point(&self) -> Option<usize> {
        let may_differ = |point: &Point| point.crash.loses_writes() && point.hits > 0 && point.attempts < MAX_ROUNDS;
        let open = self.points.iter().enumerate().filter(|(_, point)| point.attempts == 0 || may_differ(point));
        open.min_by_key(|(_, point)| point.attempts).map(|(index, _)| index)
    }
}

impl Source for FirstStarts {
    fn name(&self) -> SourceName {
        SourceName::FirstStarts
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        if !self.has_looked {
            return known.space.has_first_starts().then_some(Claim::Share(SHARE_AT_FIRST));
        }

        let point = &self.points[self.next_point()?];
        Some(Claim::Share(if point.attempts == 0 { SHARE_AT_FIRST } else { SHARE_LATER }))
    }

    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let mut script = vec![Step::new(Trigger::At(Duration::ZERO), WipeFault(Targets::All).into(), DOWNTIME)];
        let patience = 2 * (self.length + known.scale().recovery());

        if std::mem::replace(&mut self.has_looked, true) {
            let index = self.next_point()?;
            self.under_way.insert(id, index);

            let point = &mut self.points[index];
            point.attempts += 1;

            let call = Trigger::File(FileStop { event: point.event.clone(), node: None, nth: 1 });
            script.push(Step { within: Some(patience), ..Step::new(call, point.crash.at_trigger(rng)?, DOWNTIME) });
        }

        let spec = TestSpec { script, seed: draw_seed(rng), record_files: true, ..known.space.light_test() };
        Some(known.space.fitted_to_script(spec, patience))
    }

    fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        let has_hit =
            run.is_some_and(|run| run.doubt.is_none() && run.schedule.faults.iter().all(|it| it.done.is_some()));
        if let Some(index) = self.under_way.remove(&id) {
            self.points[index].hits += u32::from(has_hit);
            self.points[index].misses += u32::from(!has_hit);
        }
    }

    fn learn(&mut self, run: &mut Essence, known: &Knowledge) {
        if !run.spec.has_first_start() || run.spec.script.len() > 1 || !self.points.is_empty() {
            return;
        }

        self.length = run.first_success.unwrap_or(run.length);

        // A file is most at risk once another names it, and routine calls have crash points of their own.
        let mut calls: Vec<&CallOnFile> = run.calls_of_first_start.iter().take(MAX_CALLS).collect();
        calls.sort_by_key(|it| (it.is_routine, matches!(it.call, FileCall::Write | FileCall::Unlink)));

        // A loss of power comes first, since it can leave all that a kill can.
        let mut number = 0;
        for crash in known.space.crashes_at_calls().into_iter().rev() {
            for CallOnFile { call, file, .. } in &calls {
                let Ok(file) = FilePattern::try_from(file.clone()) else { continue };

                number += 1;
                if self.shard.has(number) {
                    let event = FileEvent { moment: Moment::After, call: *call, file };
                    self.points.push(Point { event, crash, attempts: 0, hits: 0, misses: 0 });
                }
            }
        }
    }

    fn report(&self, _: &Knowledge, reports: &mut SourceReports) {
        let named = |has_state: fn(&&Point) -> bool| {
            self.points.iter().filter(has_state).map(|it| format!("{} when a node {}", it.crash, it.event)).collect()
        };

        reports.first_starts = (!self.points.is_empty()).then(|| PointReport {
            tried: named(|it| it.hits > 0),
            missed: named(|it| it.hits == 0 && it.misses > 0),
            earlier: Vec::new(),
            left: named(|it| it.hits + it.misses == 0),
        });
    }
}
