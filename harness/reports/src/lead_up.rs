//! The roles and log lines of the nodes before a violation.

use std::collections::BTreeSet;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_testbed::cluster::last_words;
use grudge_testbed::cluster::log_text::readable;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::lanes::{LaneEvent, LaneKind};

use super::plot::seconds;
use super::{CrashReason, Results};

/// Log lines and roles are noticed up to so many seconds after they came about.
const RECORDING_DELAY: f64 = 0.15;

// The most lines of each kind.
const MAX_OWN_LINES: usize = 6;
const MAX_OTHER_LINES: usize = 4;
const MAX_EARLIER_ERRORS: usize = 3;

/// The number of characters by which the last words of a node are recognized in its log.
const PROBE_CHARS: usize = 60;

/// What the nodes did until a violation showed.
pub(super) struct LeadUp<'r> {
    /// The second of the violation, if it is known. For a crash it is that of the node's last words.
    pub moment: Option<f64>,
    /// In the order of time.
    pub events: Vec<&'r LaneEvent>,
    node: Option<&'r str>,
}

impl<'r> LeadUp<'r> {
    pub(super) fn of(results: &'r Results, lanes: &'r [LaneEvent]) -> LeadUp<'r> {
        let node = results.failing_node();
        let crash = results.crash();

        let is_last_words = |line: &LaneEvent| {
            line.kind == LaneKind::Log
                && crash.is_some_and(|crash| line.node == crash.node && crash.is_said_in(&line.text))
        };
        if let Some(at) = lanes.iter().rposition(is_last_words) {
            // What other nodes have logged in the same read may be their answer to the crash.
            let fatal = &lanes[at];
            let before = lanes[..at].iter().filter(|event| event.time < fatal.time || event.node == fatal.node);
            return LeadUp { moment: Some(seconds(fatal.time)), events: before.collect(), node };
        }

        let moment = results.first_moment();
        let delay =
            |event: &LaneEvent| if crash.is_some_and(|it| it.node != event.node) { 0.0 } else { RECORDING_DELAY };
        let before =
            lanes.iter().filter(|event| moment.is_none_or(|moment| seconds(event.time) <= moment + delay(event)));
        LeadUp { moment, events: before.collect(), node }
    }

    /// Returns the changes of roles, the last first.
    pub(super) fn roles(&self) -> impl Iterator<Item = &'r LaneEvent> {
        self.events.iter().rev().copied().filter(|event| event.kind.is_role())
    }

    /// Returns the last distinct log lines and errors in the order of time, more of the node that has failed.
    pub(super) fn lines(&self) -> Vec<&'r LaneEvent> {
        // Frames of stack traces, and lines repeated with other numbers, would push out those that explain something.
        let mut seen = BTreeSet::new();
        let lines =
            self.events.iter().rev().copied().filter(|event| event.kind == LaneKind::Log && !event.is_omission());
        let lines = lines.filter(|line| !line.text.starts_with(char::is_whitespace));
        let lines = lines.filter(|line| seen.insert((&line.node, line.text.replace(|c: char| c.is_ascii_digit(), ""))));
        let (own, others): (Vec<_>, Vec<_>) = lines.partition(|line| self.node.is_none_or(|node| line.node == node));

        let mut chosen: Vec<&LaneEvent> = Vec::new();
        for (lines, count) in [(own, MAX_OWN_LINES), (others, MAX_OTHER_LINES)] {
            let complaints = lines.iter().skip(count).filter(|line| last_words::is_alarming(&readable(&line.text)));
            chosen.extend(lines.iter().take(count).chain(complaints.take(MAX_EARLIER_ERRORS)));
        }

        // Lines of one read have the same time, and the sort keeps their order.
        chosen.reverse();
        chosen.shared_sort_by_key(|line| line.time);
        chosen
    }
}

/// Returns a log line as text that is safe to show.
pub(super) fn shown_line(line: &str) -> String {
    plain(&readable(line))
}

impl CrashReason<'_> {
    /// Returns true if its last words begin in this line of a log. Either may have been cut.
    pub(super) fn is_said_in(&self, line: &str) -> bool {
        let Some(logged) = self.logged else { return false };
        let probe = |text: &str| text.trim().trim_end_matches('…').chars().take(PROBE_CHARS).collect::<String>();

        let words = shown_line(logged.rsplit_once(" (in ").map_or(logged, |(words, _)| words));
        let line = shown_line(line);
        let is_first_of_several = line.contains(char::is_alphabetic) && words.starts_with(line.trim());
        !words.trim().is_empty() && (line.contains(&probe(&words)) || is_first_of_several)
    }
}
