//! Clock faults: the clocks of processes jump, drift or strobe, and are right again at the end.
//!
//! Only processes see a wrong clock, never the machine: [`grudge_linux::clock`] changes it where programs read it, in
//! the vDSO. At the end the wall clock jumps back to real time. A monotonic clock that was behind leaps forward; one
//! that was ahead runs at half speed until real time has caught up, and the receipt of the end waits for that.
//!
//! Other faults go on meanwhile, but one that changes the same monotonic clock begins only afterwards.
//!
//! Timers with an absolute time (`timerfd_settime`, `timer_settime`), `mq_timedreceive` and mutexes with priority
//! inheritance follow neither clock. A program that begins during the fault where its calls cannot be intercepted has a
//! wrong monotonic clock only from the moment at which it is found.

mod changed;
mod healing;
mod nodes;
mod old_waits;
mod programs;
mod reading;
mod waits;

use std::fmt;
use std::time::Duration;

use changed::change_clocks;
use futures::future::BoxFuture;
use grudge_linux::clock::{ClockSettings, OffsetFn};
use healing::until_caught_up;
use jiff::SignedDuration;
use jiff::fmt::serde::unsigned_duration;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize, Serializer};

use crate::cluster::{ClusterState, doctor};
use crate::fault::Targets;
use crate::fault::about::{About, BackendKind};
use crate::fault::definition::{Definition, Injection, MAX_DELAY, OtherFaults, Site};
use crate::fault::simulation::{NodeFaults, WrongClocks};
use crate::fault::targets::Resolved;

/// The longest jump of a wall clock.
const MAX_WALL_JUMP: SignedDuration = SignedDuration::from_hours(24);
/// The longest jump of a monotonic clock.
const MAX_MONOTONIC_JUMP: SignedDuration = SignedDuration::from_secs(10);
/// The fastest drift, in parts per million.
const MAX_DRIFT_PPM: i64 = 500_000;
/// The shortest time that a strobing clock stays right or wrong.
const MIN_STROBE_PERIOD: Duration = Duration::from_millis(1);
/// Random short jumps, in milliseconds: about as long as leases and sessions usually live.
const DRAWN_SHORT: std::ops::Range<i64> = 100..5_000;
/// Random long jumps, in milliseconds: longer than any time to live in a test.
const DRAWN_LONG: std::ops::RangeInclusive<i64> = 3_600_000..=86_400_000;
/// Random drift, in parts per million.
const DRAWN_DRIFT: std::ops::RangeInclusive<i64> = 1_000..=50_000;

/// The clocks of these nodes are wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClockFault {
    /// The nodes.
    pub targets: Targets,
    /// The way in which the clocks are wrong.
    pub change: ClockChange,
    /// The clocks concerned.
    #[serde(default, skip_serializing_if = "Clocks::is_usual")]
    pub of: Clocks,
}

/// The clocks of a process that a fault changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Clocks {
    /// Those that the same defect of a real machine would change: the wall clock, and for a drift both.
    #[default]
    Usual,
    /// The time of day only.
    Wall,
    /// The monotonic clock only. It never goes backwards.
    Monotonic,
    /// Both.
    Both,
}

impl Clocks {
    fn is_usual(&self) -> bool {
        *self == Clocks::Usual
    }
}

/// The way in which a clock is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClockChange {
    /// It jumps forwards or backwards.
    Jump(
        #[serde(serialize_with = "signed")]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        SignedDuration,
    ),
    /// It is fast, or slow if negative, by this many parts per million.
    Drift(i64),
    /// It jumps to and fro between real time and a wrong time.
    Strobe {
        /// The difference.
        #[serde(serialize_with = "signed")]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        by: SignedDuration,
        /// The time between two jumps.
        #[serde(with = "unsigned_duration::friendly::compact::required")]
        #[cfg_attr(feature = "schema", schemars(with = "String"))]
        every: Duration,
    },
}

/// Writes `-3s`, not `3s ago`.
fn signed<S: Serializer>(time: &SignedDuration, serializer: S) -> Result<S::Ok, S::Error> {
    let sign = if time.is_negative() { "-" } else { "" };
    serializer.collect_str(&format_args!("{sign}{:#}", time.abs()))
}

impl Definition for ClockFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("clock changed on"),
        missing: || doctor::missing(doctor::clocks),
        ..About::new("clock", "Make clocks jump, drift or strobe (strobing not for state machines)", (70, 170, 120))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> ClockFault {
        let sign = if rng.random() { 1 } else { -1 };
        let jumps: bool = rng.random();

        let change = if jumps {
            let is_long: bool = rng.random();
            let by = if is_long { rng.random_range(DRAWN_LONG) } else { rng.random_range(DRAWN_SHORT) };
            ClockChange::Jump(SignedDuration::from_millis(sign * by))
        } else {
            ClockChange::Drift(sign * rng.random_range(DRAWN_DRIFT))
        };

        ClockFault { targets, change, of: Clocks::Usual }
    }

    fn check(&self) -> Result<(), &'static str> {
        let too_far = |by: &SignedDuration| by.is_zero() || by.abs() > MAX_WALL_JUMP;
        match &self.change {
            ClockChange::Jump(by) if too_far(by) => Err("`jump` must not be 0, and at most 24h in either direction"),
            ClockChange::Drift(ppm) if *ppm == 0 || ppm.abs() > MAX_DRIFT_PPM => {
                Err("`drift` must be 1 to 500000 parts per million, or negative for a slow clock")
            }
            ClockChange::Strobe { by, .. } if too_far(by) => {
                Err("`by` of `strobe` must not be 0, and at most 24h in either direction")
            }
            ClockChange::Strobe { every, .. } if *every < MIN_STROBE_PERIOD || *every > MAX_DELAY => {
                Err("`every` of `strobe` must be 1ms to 1m")
            }
            _ => Ok(()),
        }
    }

    fn check_backend(&self, backend: BackendKind) -> Result<(), String> {
        if matches!(self.of, Clocks::Monotonic | Clocks::Both) {
            self.check_monotonic()?;
        }

        match (backend, self.change) {
            (BackendKind::Simulation, ClockChange::Strobe { .. }) => {
                Err(format!("a strobing clock {}", backend.lacks_it()))
            }
            _ => Ok(()),
        }
    }

    /// Refuses to change a clock that is wrong already: its correct reading would be unknown.
    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        Some(format!("the clock of {} already has a fault", active.hit_already(ClockFault::ABOUT, hit)?))
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clocks = match self.of {
            Clocks::Usual => "",
            Clocks::Wall => " (wall clock only)",
            Clocks::Monotonic => " (monotonic clock only)",
            Clocks::Both => " (wall and monotonic clock)",
        };
        write!(f, " {}{clocks}", self.change)
    }

    /// Waits for a monotonic clock that is still catching up after an earlier fault, if this one changes it.
    fn obstacle(&self, hit: &Resolved, state: &ClusterState) -> Option<BoxFuture<'static, ()>> {
        let changes_monotonic = clock_settings(self.change, self.of).monotonic != OffsetFn::RIGHT;
        if changes_monotonic { until_caught_up(state, hit.nodes()) } else { None }
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        change_clocks(hit.nodes(), self.settings(), site).await
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.clocks = wrong_clocks(self.change, self.of);
    }
}

impl ClockFault {
    /// Returns the offsets that it gives to both clocks.
    pub(in crate::fault) fn settings(&self) -> ClockSettings {
        clock_settings(self.change, self.of)
    }

    /// Checks that a monotonic clock can change like this: no process may see it go backwards, or wait long for its
    /// correction.
    fn check_monotonic(&self) -> Result<(), String> {
        match self.change {
            ClockChange::Jump(by) if by.is_negative() => Err("a monotonic clock cannot jump back".to_owned()),
            ClockChange::Jump(by) if by > MAX_MONOTONIC_JUMP => Err(
                "a monotonic clock can jump by at most 10s: healing it takes as long as real time needs to catch up"
                    .to_owned(),
            ),
            ClockChange::Strobe { .. } => Err("a monotonic clock cannot strobe: it never goes backwards".to_owned()),
            ClockChange::Jump(_) | ClockChange::Drift(_) => Ok(()),
        }
    }
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClockChange::Jump(by) if by.is_negative() => write!(f, "jumped back by {:#}", by.abs()),
            ClockChange::Jump(by) => write!(f, "jumped forward by {by:#}"),
            ClockChange::Drift(ppm) if *ppm < 0 => write!(f, "slow by {} ppm", ppm.unsigned_abs()),
            ClockChange::Drift(ppm) => write!(f, "fast by {ppm} ppm"),
            ClockChange::Strobe { by, every } => {
                let sign = if by.is_negative() { "-" } else { "" };
                write!(f, "strobing by {sign}{:#} every {every:?}", by.abs())
            }
        }
    }
}

/// Says which of a node's two clocks a change concerns.
fn wrong_clocks(change: ClockChange, of: Clocks) -> WrongClocks {
    match (of, change) {
        (Clocks::Both, _) | (Clocks::Usual, ClockChange::Drift(_)) => {
            WrongClocks { wall: Some(change), monotonic: Some(change) }
        }
        (Clocks::Wall | Clocks::Usual, _) => WrongClocks { wall: Some(change), monotonic: None },
        (Clocks::Monotonic, _) => WrongClocks { wall: None, monotonic: Some(change) },
    }
}

/// Returns the settings of both clocks of a process.
fn clock_settings(change: ClockChange, of: Clocks) -> ClockSettings {
    let WrongClocks { wall, monotonic } = wrong_clocks(change, of);
    ClockSettings { wall: wall.map_or(OffsetFn::RIGHT, offset), monotonic: monotonic.map_or(OffsetFn::RIGHT, offset) }
}

/// Returns the difference between a changed clock and the right time.
fn offset(change: ClockChange) -> OffsetFn {
    let nanoseconds = |by: i128| i64::try_from(by).expect("`check` allows at most a day");
    match change {
        ClockChange::Jump(by) => OffsetFn::ahead(nanoseconds(by.as_nanos())),
        ClockChange::Drift(ppm) => OffsetFn::drift(ppm),
        ClockChange::Strobe { by, every } => {
            let span = u64::try_from(every.as_nanos()).expect("`check` allows at most a minute");
            OffsetFn::strobe(nanoseconds(by.as_nanos()), span)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    #[test]
    fn the_default_clocks_depend_on_the_change() {
        let default_settings = |change| clock_settings(change, Clocks::Usual);
        let jump = default_settings(ClockChange::Jump(SignedDuration::from_hours(1)));
        assert_eq!((jump.wall, jump.monotonic), (OffsetFn::ahead(3_600 * SECOND), OffsetFn::RIGHT));

        let drift = default_settings(ClockChange::Drift(-50_000));
        assert_eq!((drift.wall, drift.monotonic), (OffsetFn::drift(-50_000), OffsetFn::drift(-50_000)));

        let by = SignedDuration::from_millis(200);
        let strobe = default_settings(ClockChange::Strobe { by, every: Duration::from_millis(10) });
        assert_eq!((strobe.wall, strobe.monotonic), (OffsetFn::strobe(SECOND / 5, 10_000_000), OffsetFn::RIGHT));

        let monotonic = clock_settings(ClockChange::Drift(9), Clocks::Monotonic);
        assert_eq!((monotonic.wall, monotonic.monotonic), (OffsetFn::RIGHT, OffsetFn::drift(9)));
    }
}
