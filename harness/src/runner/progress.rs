//! The progress line, which is shown on a terminal only.

use std::io::IsTerminal;
use std::time::Duration;

use grudge_checkers::history::Kind;
use indicatif::{ProgressBar, ProgressStyle};

use crate::logging;
use crate::nemesis::NemesisEvent;

/// The progress of a run: numbers of outcomes, and the last fault.
pub(crate) struct ProgressLine {
    bar: ProgressBar,
    ok: u64,
    fail: u64,
    info: u64,
    fault: String,
}

impl ProgressLine {
    /// Shows a line on standard error if that is a terminal, and nothing otherwise.
    pub(crate) fn new(total: Duration) -> ProgressLine {
        if !std::io::stderr().is_terminal() {
            return ProgressLine::hidden();
        }
        let bar = ProgressBar::new(total.as_secs().max(1));
        let style = ProgressStyle::with_template("{elapsed:>4} {wide_bar:.cyan/dim} {msg}")
            .expect("the template is a constant")
            .progress_chars("━╸─");
        bar.set_style(style);
        logging::set_progress(Some(bar.clone()));
        ProgressLine { bar, ok: 0, fail: 0, info: 0, fault: String::new() }
    }

    /// Shows nothing.
    pub(crate) fn hidden() -> ProgressLine {
        ProgressLine { bar: ProgressBar::hidden(), ok: 0, fail: 0, info: 0, fault: String::new() }
    }

    pub(crate) fn tick(&self, now: Duration) {
        if self.bar.is_hidden() {
            return;
        }
        self.bar.set_position(now.as_secs());
        self.bar.set_message(format!("{} ok {} fail {} info  {}", self.ok, self.fail, self.info, self.fault));
    }

    pub(crate) fn count(&mut self, kind: Kind) {
        match kind {
            Kind::Invoke => {}
            Kind::Ok => self.ok += 1,
            Kind::Fail => self.fail += 1,
            Kind::Info => self.info += 1,
        }
    }

    pub(crate) fn nemesis(&mut self, row: &NemesisEvent) {
        match (row.kind, row.f.split_once('-')) {
            (Kind::Ok, Some(("start", fault))) => fault.clone_into(&mut self.fault),
            (Kind::Ok, Some(("stop", _))) => self.fault.clear(),
            _ => {}
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        logging::set_progress(None);
        self.bar.finish_and_clear();
    }
}
