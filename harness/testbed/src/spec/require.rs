//! The minimum activity of a run whose verdict may be `valid`.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_console::names::counted;
use grudge_nemesis::{FaultPeriod, FaultTimes};
use grudge_workloads::operation::Declarations;
use grudge_workloads::registry;
use serde::{Deserialize, Serialize};

/// The minimum activity for a verdict of `valid`: `[require]` in a test file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Require {
    /// Number of operations that succeeded.
    pub ok: u64,
    /// Number of operations that succeeded while a fault was active.
    pub ok_during_faults: u64,
    /// Number of times that a node became leader.
    #[serde(skip_serializing_if = "is_zero")]
    pub leader_changes: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Default for Require {
    fn default() -> Require {
        Require { ok: 10, ok_during_faults: 0, leader_changes: 0 }
    }
}

impl Require {
    /// Returns true for the default, which a file need not mention.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        *self == Require::default()
    }
}

impl fmt::Display for Require {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ok={},ok-during-faults={}", self.ok, self.ok_during_faults)?;
        if self.leader_changes > 0 { write!(f, ",leader-changes={}", self.leader_changes) } else { Ok(()) }
    }
}

impl FromStr for Require {
    type Err = String;

    /// Reads requirements from a command line: `ok-during-faults=100`. Those it does not name have their defaults.
    fn from_str(text: &str) -> Result<Require, String> {
        let mut require = Require::default();
        for part in text.split(',') {
            let wrong = || format!("`{part}`: expected ok=N, ok-during-faults=N or leader-changes=N");
            let (name, number) = part.split_once('=').ok_or_else(wrong)?;
            let number = number.parse().map_err(|_| wrong())?;
            match name {
                "ok" => require.ok = number,
                "ok-during-faults" => require.ok_during_faults = number,
                "leader-changes" => require.leader_changes = number,
                _ => return Err(wrong()),
            }
        }

        Ok(require)
    }
}

/// Describes the first requirement that a run does not meet.
pub fn unmet(history: &History, faults: &[FaultPeriod], require: Require, operations: &Declarations) -> Option<String> {
    let mut invoked = BTreeSet::new();
    let mut answered = BTreeSet::new();
    let mut succeeded = 0;
    let mut during = 0;
    let mut first_success = None;
    let mut first_update = None;
    let faulty = FaultTimes::of(faults);

    for event in history.events.iter().filter(|event| event.process != Process::Nemesis) {
        invoked.insert(event.f.as_str());
        if event.kind == Kind::Ok {
            answered.insert(event.f.as_str());
            succeeded += 1;
            during += u64::from(faulty.contains(Duration::from_nanos(event.time)));
            first_success = first_success.or(Some(event));
            first_update = first_update.or_else(|| operations.is_update(&event.f).then_some(event));
        }
    }

    if succeeded == 0 {
        return Some("no operation succeeded, so there was nothing to check".to_owned());
    }

    if succeeded < require.ok {
        return Some(format!(
            "only {succeeded} operations succeeded, and at least {} are required: a longer --time may help",
            require.ok
        ));
    }

    if let Some(f) = invoked.difference(&answered).find(|f| operations.is_read(f)) {
        return Some(format!("no `{f}` succeeded, so no client could have seen a violation"));
    }

    if during < require.ok_during_faults {
        return Some(format!(
            "only {during} operations succeeded while a fault was in force, and at least {} are required: a longer --time \
             or other --faults may help",
            require.ok_during_faults
        ));
    }

    // The faults of a first start are meant for nodes that have nothing yet.
    let mut before_clients = history.events.iter().take_while(|event| event.process == Process::Nemesis);
    if before_clients.any(|event| event.f == "stop-wipe") {
        return None;
    }

    // A run without faults has no further requirement.
    let healed = faults.iter().map(|period| period.until).max()?;

    // In simulation, a success may have the very time at which the last fault ends. The order of the events then tells.
    let last_of_nemesis = history.events.iter().rfind(|event| event.process == Process::Nemesis);
    let healed = (healed, last_of_nemesis.map_or(0, |event| event.index));
    let is_before_heal = |event: &Event| (Duration::from_nanos(event.time), event.index) < healed;

    if !first_success.is_some_and(is_before_heal) {
        return Some("no operation succeeded before the last fault ended, so the faults hit an idle system".to_owned());
    }

    if invoked.iter().any(|f| operations.is_update(f)) && !first_update.is_some_and(is_before_heal) {
        return Some(
            "no update succeeded before the last fault ended, so the faults had nothing to destroy".to_owned(),
        );
    }
    None
}

/// Describes the lack, if a run with so many changes of leader has too few.
pub fn missing_elections(changes: u64, require: Require) -> Option<String> {
    if changes >= require.leader_changes {
        return None;
    }

    Some(format!(
        "the run had {}, and at least {} are required: a --fault-hold above the system's election timeout, or a \
             longer --time, may help",
        counted(changes, "leader change"),
        require.leader_changes
    ))
}

/// Does what [`unmet`] does, for the operations of registers and sets. Earlier releases had it.
#[doc(hidden)]
pub fn missing(history: &History, faults: &[FaultPeriod], require: Require) -> Option<String> {
    unmet(history, faults, require, &registry::declarations("set"))
}

/// Returns true if an operation of registers or sets may change the system. Earlier releases had it.
#[doc(hidden)]
pub fn is_update(f: &str) -> bool {
    registry::declarations("set").is_update(f)
}

#[cfg(test)]
mod tests {
    use grudge_cluster::fault::{Fault, KillFault, Targets};
    use grudge_workloads::operation::Declaration;

    use super::*;

    /// Builds a history with one operation each second, with its name and outcome.
    fn history(calls: impl IntoIterator<Item = (&'static str, Kind)>) -> History {
        let row = |(second, (f, kind)): (u64, (&str, Kind))| Event {
            time: second * 1_000_000_000,
            kind,
            f: f.to_owned(),
            ..Event::empty()
        };
        History { events: (0..).zip(calls).map(row).collect() }
    }

    fn until(second: u64) -> Vec<FaultPeriod> {
        let fault = Fault::Kill(KillFault(Targets::All));
        vec![FaultPeriod { fault, from: Duration::ZERO, until: Duration::from_secs(second) }]
    }

    #[test]
    fn an_unmet_requirement_is_named() {
        let writes = |count| std::iter::repeat_n(("write", Kind::Ok), count);
        let table = [
            (history(writes(0)), until(5), "no operation succeeded, so"),
            (history(writes(5)), until(5), "only 5 operations"),
            (history(writes(20).chain([("read", Kind::Fail)])), until(5), "no `read` succeeded"),
            (
                history(std::iter::repeat_n(("write", Kind::Fail), 9).chain(writes(20))),
                until(9),
                "before the last fault",
            ),
            (history(std::iter::repeat_n(("read", Kind::Ok), 9).chain(writes(20))), until(9), "no update succeeded"),
        ];

        for (history, faults, words) in table {
            let reason = missing(&history, &faults, Require::default()).unwrap_or_default();
            assert!(reason.contains(words), "{words}: {reason}");
        }

        assert_eq!(missing(&history(writes(20).chain([("read", Kind::Ok)])), &until(5), Require::default()), None);
        assert_eq!(missing(&history(writes(20)), &[], Require::default()), None, "no fault, and no read was tried");
    }

    #[test]
    fn a_read_has_to_succeed_under_any_name() {
        let calls = history(std::iter::repeat_n(("put", Kind::Ok), 20).chain([("get", Kind::Fail)]));
        let reason = |declared: Declaration| unmet(&calls, &[], Require::default(), &[declared].into_iter().collect());

        assert!(reason(Declaration::reads("get")).is_some_and(|why| why.starts_with("no `get` succeeded")));
        assert_eq!(reason(Declaration::reads_and_writes("get")), None);
    }

    #[test]
    fn a_success_in_the_instant_in_which_a_fault_ends_counts_if_it_comes_first() {
        let write = |index| Event { index, kind: Kind::Ok, f: "write".to_owned(), ..Event::empty() };
        let heal = |index| Event { process: Process::Nemesis, ..write(index) };
        let reason = |events| missing(&History { events }, &until(0), Require { ok: 1, ..Require::default() });

        assert_eq!(reason(vec![write(0), heal(1)]), None);
        assert!(reason(vec![heal(0), write(1)]).is_some());
    }

    #[test]
    fn requirements_are_read_as_they_are_written() {
        let require = Require { ok: 7, ok_during_faults: 100, leader_changes: 0 };
        assert_eq!(require.to_string().parse(), Ok(require));
        assert_eq!("ok-during-faults=100".parse(), Ok(Require { ok: 10, ..require }));
        for wrong in ["", "ok", "ok=many", "reads=3"] {
            assert!(wrong.parse::<Require>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn an_operation_under_several_faults_counts_once() {
        let period = |from, until| FaultPeriod {
            fault: Fault::Kill(KillFault(Targets::All)),
            from: Duration::from_secs(from),
            until: Duration::from_secs(until),
        };

        // Active from 3 to 9 and from 12 to 14 s: 6 and 2 of the 20 operations.
        let faults = [period(12, 14), period(3, 7), period(5, 9), period(4, 5)];
        let writes = history(std::iter::repeat_n(("write", Kind::Ok), 20));
        let reason = |ok_during_faults| missing(&writes, &faults, Require { ok_during_faults, ..Require::default() });
        assert_eq!(reason(8), None);
        assert!(reason(9).is_some_and(|why| why.starts_with("only 8 operations succeeded while a fault was in force")));
    }
}
