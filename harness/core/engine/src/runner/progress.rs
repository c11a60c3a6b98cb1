//! The status line of a run.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::Kind;
use grudge_reports::{Counts, RecordedReceipt};
use grudge_testbed::cluster::recorder::LiveState;
use grudge_testbed::console::status::{StatusLine, TICK};
use grudge_testbed::nemesis::NemesisEvent;
use tokio::sync::watch;

/// The progress of a run: its rate, outcomes, leader, and the faults in force.
pub(crate) struct ProgressLine {
    status: StatusLine,
    total: Duration,
    /// The name of the phase, once the main one is over.
    last_phase: Option<&'static str>,
    live: watch::Receiver<LiveState>,
    counts: Counts,
    /// The time of the last update.
    shown_at: Duration,
    /// The number of operations until the last update.
    shown_operations: u64,
    /// Descriptions of the faults in force, by their number.
    faults: BTreeMap<Option<u64>, String>,
}

impl ProgressLine {
    pub(crate) fn new(total: Duration, live: watch::Receiver<LiveState>) -> ProgressLine {
        ProgressLine {
            status: StatusLine::new("running"),
            total,
            last_phase: None,
            live,
            counts: Counts::default(),
            shown_at: Duration::ZERO,
            shown_operations: 0,
            faults: BTreeMap::new(),
        }
    }

    pub(crate) fn begin_recovery(&mut self) {
        self.last_phase = Some("recovery");
    }

    pub(crate) fn begin_probe(&mut self) {
        self.last_phase = Some("recovery has stalled, trying single calls");
    }

    pub(crate) fn tick(&mut self, now: Duration) {
        if now >= self.shown_at + 2 * TICK {
            self.status.set_step(self.text(now));
            self.shown_at = now;
            self.shown_operations = self.counts.sum();
        }
    }

    fn text(&self, now: Duration) -> String {
        let Counts { ok, fail, info } = self.counts;

        // The rate is that since the last update, so that a stall shows at once.
        let rate = (self.counts.sum() - self.shown_operations) as f64 / (now - self.shown_at).as_secs_f64();
        let phase = match (self.last_phase, self.total.checked_sub(now)) {
            (Some(name), _) => name.to_owned(),
            (None, Some(left)) => format!("{} s left", left.as_secs()),
            (None, None) => "finishing".to_owned(),
        };
        let mut parts = vec![phase, format!("{rate:.0}/s"), format!("{ok} ok {fail} fail {info} info")];

        parts.extend(self.live.borrow().leaders.iter().map(|node| format!("leader {node}")));
        parts.extend(self.faults.values().cloned());
        parts.join(" · ")
    }

    pub(crate) fn count(&mut self, kind: Kind) {
        match kind {
            Kind::Invoke => {}
            Kind::Ok => self.counts.ok += 1,
            Kind::Fail => self.counts.fail += 1,
            Kind::Info => self.counts.info += 1,
        }
    }

    pub(crate) fn nemesis(&mut self, row: &NemesisEvent) {
        let number = row.value["fault"].as_u64();
        match (row.kind, row.f.split_once('-')) {
            (Kind::Ok, Some(("start", kind))) => {
                let targets = RecordedReceipt::from(row.value.clone()).targets();
                self.faults.insert(number, format!("{kind} {}", targets.join(" ")).trim_end().to_owned());
            }
            (Kind::Ok, Some(("stop", _))) => {
                self.faults.remove(&number);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::fault::{Evidence, FaultKind, Receipt};
    use grudge_testbed::nemesis::row::{Measured, Phase};

    use super::*;

    #[test]
    fn the_end_of_one_fault_leaves_the_other_shown() {
        let live = watch::channel(LiveState { leaders: ["n2".to_owned()].into(), ..LiveState::default() }).1;
        let mut line = ProgressLine::new(Duration::from_secs(30), live);
        let receipt = Receipt::new(vec!["n1".to_owned()], Evidence::Killed(Vec::new()));
        for (phase, kind, number) in
            [(Phase::Start, FaultKind::Kill, 1), (Phase::Start, FaultKind::Pause, 2), (Phase::Stop, FaultKind::Kill, 1)]
        {
            line.nemesis(
                &Measured::at_once(phase, kind, Ok(receipt.clone())).row(number).expect("a receipt is plain data"),
            );
        }

        [Kind::Ok, Kind::Info].into_iter().for_each(|kind| line.count(kind));
        assert_eq!(line.text(Duration::from_secs(1)), "29 s left · 2/s · 1 ok 0 fail 1 info · leader n2 · pause n1");
    }
}
