//! Says under which clocks a log is valid, and holds them to a bound on their drift.

use std::fmt;
use std::time::Duration;

use grudge_checkers_linearizability::graph::Bounds;
use serde::Serialize;

use super::offsets::{Offsets, Stamp};
use super::pins;
use super::times::Times;
use crate::log_check::outcome::Outcome;
use crate::log_check::strategy::StrategyName;
use crate::log_check::trial::Trial;

/// The most at which NTP lets a clock gain or lose (RFC 5905, `MAXFREQ`).
const USUAL_DRIFT: f64 = 500e-6;
/// The most clocks that a note names.
const MAX_NAMED: usize = 16;

/// How far a clock is ahead of the first one, under offsets by which a log is valid. Others may fit as well.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ClockOffset {
    /// The name of its host, file or client.
    pub clock: String,
    /// The seconds by which it is ahead when the log begins.
    pub ahead_at_first: f64,
    /// The same when the log ends.
    pub ahead_at_last: f64,
}

/// What is asked about the clocks of a log that has been judged.
pub(in crate::log_check) struct ClockQuestion {
    pub skew: i64,
    /// The limits of further searches, if any are wanted.
    pub bounds: Option<Bounds>,
}

/// Returns the offsets under which a log is valid, and corrects its outcome by what is known of their drift.
pub(in crate::log_check) fn account_for(
    trial: &Trial<'_>,
    outcome: &mut Outcome,
    question: &ClockQuestion,
) -> Vec<ClockOffset> {
    let is_open = outcome.is_valid() || trial.max_drift.is_some() && outcome.is_searched;
    if outcome.is_invalid() || !is_open || question.bounds.is_none() && outcome.offsets.is_none() {
        return Vec::new();
    }

    let order = trial.log.happened_before(question.skew);
    let times = Times::new(trial.log, &order);
    if times.clocks.len() < 2 {
        return Vec::new();
    }

    let drift = trial.max_drift.unwrap_or(USUAL_DRIFT);
    let offsets = outcome.offsets.take().or_else(|| {
        let bounds = question.bounds.filter(|_| outcome.is_valid())?;
        Trial { verifies: false, ..*trial }.with_offsets(&times, bounds.half())?.offsets
    });

    if offsets.as_ref().is_none_or(|offsets| offsets.drift() > drift) {
        let violation = question.bounds.and_then(|bounds| pins::refute(trial, &times, drift, bounds));
        doubt(trial, outcome, violation, offsets.is_some());
    }

    let clocks = offsets.filter(|_| outcome.is_valid()).map(|offsets| listed(&offsets, &times)).unwrap_or_default();
    outcome.judgement.notes.extend(note(&clocks));
    clocks
}

/// Draws the consequence if no steady clocks were found, given the violation that they would prove.
fn doubt(trial: &Trial<'_>, outcome: &mut Outcome, violation: Option<Outcome>, has_offsets: bool) {
    match (violation, trial.max_drift) {
        (Some(violation), Some(_)) => {
            *outcome = violation;
            outcome.strategy = Some(StrategyName::PinnedClocks);
            outcome.judgement.notes.push(
                "this order is known although it lies within the skew: no value is read before it is written, which pins the \
                 offsets of the clocks, and `--clock-drift` bounds how they change".to_owned(),
            );
        }
        (Some(violation), None) => outcome.judgement.notes.push(format!(
            "warning: only clocks that jump or race explain this log, and with `--clock-drift {}ppm` it is invalid: {}",
            USUAL_DRIFT * 1e6,
            violation.judgement.verdict.reason().unwrap_or_default()
        )),
        (None, Some(_)) if outcome.is_valid() => {
            *outcome = trial.undecided(
                "clocks within the skew explain the log, but none were found that keep `--clock-drift`".to_owned(),
            );
        }
        (None, None) if !has_offsets => {
            outcome
                .judgement
                .notes
                .push("it is valid if clocks may jump within the skew; no steady offsets were found".to_owned());
        }
        (None, _) => {}
    }
}

fn listed(offsets: &Offsets, times: &Times<'_>) -> Vec<ClockOffset> {
    let clocks = times.clocks.iter().enumerate().map(|(clock, number)| {
        let ahead = |time| (offsets.at(Stamp { clock: 0, time }) - offsets.at(Stamp { clock, time })) as f64 / 1e9;
        let [ahead_at_first, ahead_at_last] = times.span.map(ahead);
        ClockOffset { clock: times.log.clock_name(*number), ahead_at_first, ahead_at_last }
    });
    clocks.collect()
}

fn note(clocks: &[ClockOffset]) -> Option<String> {
    let (first, others) = clocks.split_first()?;
    if others.iter().all(|clock| clock.ahead_at_first == 0.0 && clock.ahead_at_last == 0.0) {
        return Some("it is valid with the times as they are written".to_owned());
    }

    let named: Vec<String> = others.iter().take(MAX_NAMED).map(ClockOffset::to_string).collect();
    let rest = if others.len() > MAX_NAMED { ", and others that `--json` lists" } else { "" };
    Some(format!("it is valid if the clocks are so far ahead of that of {}: {}{rest}", first.clock, named.join(", ")))
}

impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signed = |seconds: f64| {
            format!("{}{:.2?}", if seconds < 0.0 { '-' } else { '+' }, Duration::from_secs_f64(seconds.abs()))
        };
        write!(f, "{} {}", self.clock, signed(self.ahead_at_first))?;

        if self.ahead_at_last != self.ahead_at_first {
            write!(f, " drifting to {}", signed(self.ahead_at_last))?;
        }
        Ok(())
    }
}
