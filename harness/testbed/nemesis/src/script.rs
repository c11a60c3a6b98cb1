//! A script: the steps of a nemesis, each with its trigger.
//!
//! A script is read from top to bottom. Unless it is an absolute time, a trigger counts from the beginning of the step
//! before it (for the first step, from the beginning of the run): `leader = 2` is the second change of leader since
//! then. So the meaning of a step does not depend on the duration of those before it.

use std::fmt;
use std::time::Duration;

use grudge_checkers_history::Kind;
use grudge_cluster::cluster::{FailpointStop, FileStop, NodeCondition, Observation, ObservedRole};
use grudge_cluster::fault::{BackendKind, Fault};
use grudge_console::names::{counted, value_name};
use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::failpoint::Failpoint;
#[cfg(feature = "schema")]
use grudge_store::schema;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use serde::{Deserialize, Serialize};

use super::fault_set::{check_failpoint, check_file_trigger};
use super::repeat::Repeat;
use super::spellings;

/// The default time limit for a leader change, an operation, a condition or a failpoint.
const DEFAULT_TRIGGER_TIMEOUT: Duration = Duration::from_secs(10);

/// One step: wait for a trigger, inject a fault, end it.
///
/// In a file: `when = { leader = 1, then = "200ms" }`, `fault = { pause = "leader" }`, `hold = "3s"`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Step {
    /// The trigger that begins the fault (default `{ calm = "1s" }`).
    #[serde(default)]
    pub when: Trigger,
    /// The trigger is ignored until all earlier faults have been over for this long. Only for triggers that fire at a node,
    /// such as a log line.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub gap: Option<Duration>,
    /// How long to wait for the trigger in `when`, unless that is `at`, `previous` or `calm` (default: 10 s, plus a share of `overtime`).
    ///
    /// After that time the step is skipped. A limit that is written here is exact.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub within: Option<Duration>,
    /// With `true`, the step goes on even if a trigger does not fire in time. That holds for the triggers `leader` and
    /// `acknowledged` in `when`, and for any trigger in `until`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anyway: bool,
    /// The fault, with its targets and parameters, or as `--faults` names it: `"kill:leader"`. Required.
    #[serde(deserialize_with = "spellings::fault")]
    #[cfg_attr(feature = "schema", schemars(with = "schema::Either<String, Fault>"))]
    pub fault: Fault,
    /// The duration of the fault (default: to the end of the run).
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub hold: Option<Duration>,
    /// A trigger that ends the fault. `hold` is then the longest that the fault may last. The triggers `calm` and `previous`
    /// cannot be used here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
    /// How many times the step is carried out (default 1). A step with the trigger `at` cannot be repeated.
    ///
    /// `{ times = 3, steps = 2 }` carries out the previous step and this one as a pair, three times in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeat: Option<Repeat>,
}

/// The trigger of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "Written"))]
#[serde(try_from = "Written", into = "Written")]
pub enum Trigger {
    /// A time of the run, independent of the steps before: `at = "3s"`.
    At(Duration),
    /// A time after the beginning of the previous fault: `previous = "200ms"`.
    Previous(Duration),
    /// A time after the end of all previous steps: `calm = "2s"`.
    Calm(Duration),
    /// A time after the n-th following step has begun or was given up: `next = 1`. It can only end a fault.
    Next {
        /// The number of the step, from 1.
        nth: u64,
        /// The time after it.
        then: Duration,
    },
    /// A time after the n-th change of leader: `leader = 1, then = "50ms"`.
    Leader {
        /// The number of the change, from 1.
        nth: u64,
        /// The time after it.
        then: Duration,
    },
    /// A time after the n-th operation that succeeded for a client: `acknowledged = 100`.
    Acknowledged {
        /// The number of the operation, from 1.
        nth: u64,
        /// The time after it.
        then: Duration,
    },
    /// A node reaches a failpoint, and is stopped there until the fault is injected: `point = "zab-established", node =
    /// "n2", nth = 3`.
    Point(FailpointStop),
    /// A node meets a condition that is visible from outside: `log = "compacted", node = "n2", nth = 3`, `role =
    /// "leader"`. The target `here` is that node.
    Observed(NodeCondition),
    /// A node makes a file operation, and is held there until the fault is injected:
    /// `before = "rename", file = "db.tmp"`.
    File(FileStop),
}

/// The fields of a trigger in a file, of exactly one kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields, expecting = r#"a table such as { at = "1s" }"#)]
struct Written {
    /// Fires at this time of the run, whatever earlier steps do: `"3s"`.
    #[serde(skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    at: Option<Duration>,
    /// Fires this long after the previous fault began, or for the first step after the run began.
    #[serde(skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    previous: Option<Duration>,
    /// Fires this long after all earlier faults have ended.
    #[serde(skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    calm: Option<Duration>,
    /// `until = { next = 1 }` ends a fault when the next step has begun or was skipped. With 2, it waits for the step after that.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<u64>,
    /// Fires after this many changes of leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<u64>,
    /// Fires after this many successful operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledged: Option<u64>,
    /// Fires when a node reaches this failpoint. Not on hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::OpenWords<Failpoint>>"))]
    point: Option<Failpoint>,
    /// Fires when a node logs a line with this text. Not for state machines.
    ///
    /// The log has the node's standard output and error.
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<String>,
    /// Fires when a node says that it has become `"leader"`, `"follower"` or `"looking"` (it knows no leader).
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<ObservedRole>,
    /// `"peer"` fires at a new TCP connection between nodes, by IPv4. Not for state machines or on hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    connection: Option<ConnectionKind>,
    /// Fires when a state machine or a node of Maelstrom has sent another node a message of this type: `"Vote"`.
    ///
    /// A search lists the types of messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    sent: Option<String>,
    /// Fires when such a node has got a message of this type.
    #[serde(skip_serializing_if = "Option::is_none")]
    received: Option<String>,
    /// Fires at the node to which a client sends this operation: `"write"`.
    ///
    /// On real processes, the fault follows a few milliseconds later. So it does with `ok`, `fail` and `info`.
    #[serde(skip_serializing_if = "Option::is_none")]
    invoke: Option<String>,
    /// Fires when this operation ends as `ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    ok: Option<String>,
    /// Fires when this operation ends as `fail`.
    #[serde(skip_serializing_if = "Option::is_none")]
    fail: Option<String>,
    /// Fires when this operation ends as `info`.
    #[serde(skip_serializing_if = "Option::is_none")]
    info: Option<String>,
    /// Fires just before a node's `"fsync"`, `"rename"`, `"create"`, `"truncate"`, `"unlink"` or `"write"`.
    ///
    /// The calling thread waits until the fault is in force, and the node's other threads go on.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<FileCall>>"))]
    before: Option<FileCall>,
    /// Fires just after such a file operation.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "spellings::call_before_step")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<FileCall>>"))]
    after: Option<FileCall>,
    /// The pattern of the files for `before` or `after` (default: any).
    ///
    /// It is a shell glob. `{number}` in it covers a counter, a hexadecimal id, one group of a UUID, what follows `tmp`
    /// in a random name, and most suffixes of `mkstemp`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    file: Option<FilePattern>,
    /// The only node at which the trigger can fire: `"n2"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    /// The occurrence at which a trigger at a node fires (default 1).
    #[serde(skip_serializing_if = "Option::is_none")]
    nth: Option<u64>,
    /// A further wait after `leader`, `acknowledged` or `next`.
    #[serde(skip_serializing_if = "Option::is_none", with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    then: Option<Duration>,
}

/// The other end of a connection that a trigger waits for.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
enum ConnectionKind {
    Peer,
}

impl TryFrom<Written> for Trigger {
    type Error = String;

    fn try_from(written: Written) -> Result<Trigger, String> {
        let Written {
            at,
            previous,
            calm,
            next,
            leader,
            acknowledged,
            point,
            log,
            role,
            connection,
            sent,
            received,
            invoke,
            ok,
            fail,
            info,
            before,
            after,
            file,
            node,
            nth,
            then,
        } = written;
        let at_call = |moment: Moment, call: FileCall| {
            let event = FileEvent { moment, call, file: file.clone().unwrap_or_else(FilePattern::any) };
            Trigger::File(FileStop { event, node: node.clone(), nth: nth.unwrap_or(1) })
        };
        let delay = then.unwrap_or_default();
        let condition =
            |what: Observation| Trigger::Observed(NodeCondition { what, node: node.clone(), nth: nth.unwrap_or(1) });
        let kinds = [
            at.map(Trigger::At),
            previous.map(Trigger::Previous),
            calm.map(Trigger::Calm),
            next.map(|nth| Trigger::Next { nth, then: delay }),
            leader.map(|nth| Trigger::Leader { nth, then: delay }),
            acknowledged.map(|nth| Trigger::Acknowledged { nth, then: delay }),
            point.map(|point| Trigger::Point(FailpointStop { point, node: node.clone(), nth: nth.unwrap_or(1) })),
            log.map(|text| condition(Observation::Log(text))),
            role.map(|role| condition(Observation::Role(role))),
            connection.map(|ConnectionKind::Peer| condition(Observation::Connection)),
            sent.map(|name| condition(Observation::Sent(name))),
            received.map(|name| condition(Observation::Received(name))),
            invoke.map(|name| condition(Observation::Operation(Kind::Invoke, name))),
            ok.map(|name| condition(Observation::Operation(Kind::Ok, name))),
            fail.map(|name| condition(Observation::Operation(Kind::Fail, name))),
            info.map(|name| condition(Observation::Operation(Kind::Info, name))),
            before.map(|call| at_call(Moment::Before, call)),
            after.map(|call| at_call(Moment::After, call)),
        ];

        let mut kinds = kinds.into_iter().flatten();
        let Some(trigger) = kinds.next().filter(|_| kinds.next().is_none()) else {
            return Err("`when` needs exactly one of `at`, `previous`, `calm`, `leader`, `acknowledged`, `point`, \
                        `log`, `role`, `connection`, `sent`, `received`, `invoke`, `ok`, `fail`, `info`, `before` and \
                        `after`"
                .to_owned());
        };

        // The remaining keys modify a trigger, and each fits only some kinds.
        let is_counted =
            matches!(trigger, Trigger::Leader { .. } | Trigger::Acknowledged { .. } | Trigger::Next { .. });
        let has_node_or_nth = node.is_some() || nth.is_some();
        match &trigger {
            Trigger::Leader { nth: 0, .. } | Trigger::Acknowledged { nth: 0, .. } => {
                Err("`leader` and `acknowledged` count from 1".to_owned())
            }
            Trigger::Next { nth: 0, .. } => Err("`next` counts from 1".to_owned()),
            Trigger::Point(FailpointStop { nth: 0, .. })
            | Trigger::Observed(NodeCondition { nth: 0, .. })
            | Trigger::File(FileStop { nth: 0, .. }) => Err("`nth` counts from 1".to_owned()),
            _ if then.is_some() && !is_counted => {
                Err("`then` can only be used with `leader` and `acknowledged`, and with `next`".to_owned())
            }
            Trigger::Observed(NodeCondition { what: Observation::Log(text), .. }) if text.is_empty() => {
                Err("`log` must not be empty: give it a part of the log line to wait for".to_owned())
            }
            Trigger::File(_) => Ok(trigger),
            _ if file.is_some() => Err("`file` can only be used with `before` and `after`".to_owned()),
            Trigger::Point(_) | Trigger::Observed(_) => Ok(trigger),
            _ if has_node_or_nth => {
                Err("`node` and `nth` can only be used with `point`, `log`, `role`, `connection`, `sent`, `received`, \
                     `invoke`, `ok`, `fail`, `info`, `before` and `after`"
                    .to_owned())
            }
            _ => Ok(trigger),
        }
    }
}

impl From<Trigger> for Written {
    fn from(trigger: Trigger) -> Written {
        let nonzero = |time: Duration| (!time.is_zero()).then_some(time);
        let none = Written::default();
        match trigger {
            Trigger::At(time) => Written { at: Some(time), ..none },
            Trigger::Previous(time) => Written { previous: Some(time), ..none },
            Trigger::Calm(time) => Written { calm: Some(time), ..none },
            Trigger::Next { nth, then } => Written { next: Some(nth), then: nonzero(then), ..none },
            Trigger::Leader { nth, then } => Written { leader: Some(nth), then: nonzero(then), ..none },
            Trigger::Acknowledged { nth, then } => Written { acknowledged: Some(nth), then: nonzero(then), ..none },
            Trigger::Point(FailpointStop { point, node, nth }) => {
                Written { point: Some(point), node, nth: (nth != 1).then_some(nth), ..none }
            }
            Trigger::File(FileStop { event: FileEvent { moment, call, file }, node, nth }) => Written {
                before: (moment == Moment::Before).then_some(call),
                after: (moment == Moment::After).then_some(call),
                file: Some(file),
                node,
                nth: (nth != 1).then_some(nth),
                ..none
            },
            Trigger::Observed(NodeCondition { what, node, nth }) => {
                let at_node = Written { node, nth: (nth != 1).then_some(nth), ..none };
                match what {
                    Observation::Log(text) => Written { log: Some(text), ..at_node },
                    Observation::Role(role) => Written { role: Some(role), ..at_node },
                    Observation::Connection => Written { connection: Some(ConnectionKind::Peer), ..at_node },
                    Observation::Sent(name) => Written { sent: Some(name), ..at_node },
                    Observation::Received(name) => Written { received: Some(name), ..at_node },
                    Observation::Operation(Kind::Invoke, name) => Written { invoke: Some(name), ..at_node },
                    Observation::Operation(Kind::Ok, name) => Written { ok: Some(name), ..at_node },
                    Observation::Operation(Kind::Fail, name) => Written { fail: Some(name), ..at_node },
                    Observation::Operation(Kind::Info, name) => Written { info: Some(name), ..at_node },
                }
            }
        }
    }
}

impl Step {
    /// Creates a step with a fault that lasts for `hold`.
    pub fn new(when: Trigger, fault: Fault, hold: Duration) -> Step {
        Step { when, gap: None, within: None, anyway: false, fault, hold: Some(hold), until: None, repeat: None }
    }

    /// Returns the time for which it waits after the end of all steps before it, if it waits for that.
    pub fn calm(&self) -> Option<Duration> {
        if let Trigger::Calm(time) = self.when { Some(time) } else { self.gap }
    }

    /// Returns true if its fault lasts until a later step begins. Its `hold` is then only the limit for that.
    #[must_use]
    pub fn ends_with_later_step(&self) -> bool {
        matches!(self.until, Some(Trigger::Next { .. }))
    }

    /// Returns the time limit for its trigger.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.within.unwrap_or(DEFAULT_TRIGGER_TIMEOUT)
    }

    /// Returns true if its trigger or its targets need a known leader.
    #[must_use]
    pub fn needs_leader(&self) -> bool {
        let counts_leaders = self.triggers().any(|trigger| matches!(trigger, Trigger::Leader { .. }));
        counts_leaders || self.waits_for_role() || self.fault.needs_leader()
    }

    /// Returns true if a node has to tell its role for one of its triggers.
    pub fn waits_for_role(&self) -> bool {
        self.triggers().any(|it| matches!(it, Trigger::Observed(NodeCondition { what: Observation::Role(_), .. })))
    }

    /// Returns its trigger, and that of its end.
    pub fn triggers(&self) -> impl Iterator<Item = &Trigger> {
        [&self.when].into_iter().chain(&self.until)
    }

    /// Checks that a backend can perform it on these nodes, which are replicas of a protocol (none: an external
    /// system).
    ///
    /// # Errors
    /// A sentence that names the step.
    pub fn check(&self, backend: BackendKind, protocol: Option<ReplicaKind>, nodes: &[String]) -> Result<(), String> {
        self.fault.check()?;

        let mut names = self.fault.node_names().into_iter().chain(self.triggers().filter_map(Trigger::node));
        if let Some(name) = names.find(|name| !nodes.iter().any(|node| node == name)) {
            return Err(format!("`{self}`: unknown node `{name}`; the nodes are {}", nodes.join(", ")));
        }

        self.fault.check_backend(backend).map_err(|why| format!("`{self}`: {why}"))?;
        let is_counted = matches!(self.when, Trigger::Leader { .. } | Trigger::Acknowledged { .. });
        let has_node = self.when.fires_at_node();
        let mistake = match &self.until {
            None if self.anyway && !is_counted => {
                Some("`anyway` can only be used with the triggers `leader` and `acknowledged`, or with `until`")
            }
            Some(Trigger::Calm(_) | Trigger::Previous(_)) => Some("`until` cannot be `calm` or `previous`: use `hold`"),
            _ if matches!(self.when, Trigger::Next { .. }) => Some("`next` can only end a fault: use it with `until`"),
            _ if self.gap.is_some() && !has_node => {
                Some("`gap` needs a trigger that fires at a node: use `when = { calm = … }` to wait for a time")
            }
            _ if self.fault.is_at_trigger() && !has_node => {
                Some("`here` needs a `point`, `log` or `role` trigger, or one on a file")
            }
            _ => None,
        };
        if let Some(mistake) = mistake {
            return Err(format!("`{self}`: {mistake}"));
        }

        self.triggers().try_for_each(|trigger| match trigger {
            Trigger::Point(failpoint) => check_failpoint(&self.to_string(), Some(failpoint.point), backend, protocol),
            Trigger::File(_) => check_file_trigger(&self.to_string(), backend),
            _ => Ok(()),
        })?;

        // Whether an external system speaks Maelstrom's protocol is checked with its file.
        let may_have_router = protocol.is_none() && backend.has_local_processes();
        self.check_observations(backend, may_have_router).map_err(|why| format!("`{self}`: {why}"))
    }

    /// Checks that a backend can see the events that it waits for. A router shows the messages of Maelstrom's nodes.
    pub fn check_observations(&self, backend: BackendKind, has_router: bool) -> Result<(), String> {
        self.triggers().try_for_each(|trigger| match trigger {
            Trigger::Observed(NodeCondition { what: Observation::Sent(_) | Observation::Received(_), .. })
                if has_router =>
            {
                Ok(())
            }
            Trigger::Observed(condition) => check_observation(&condition.what, backend),
            _ => Ok(()),
        })
    }
}

/// Checks that a backend can see an event.
fn check_observation(what: &Observation, backend: BackendKind) -> Result<(), String> {
    let (key, lacking) = match what {
        Observation::Log(_) if backend == BackendKind::Simulation => ("log", backend),
        Observation::Connection if !backend.has_local_processes() => ("connection", backend),
        Observation::Sent(_) | Observation::Received(_) if backend == BackendKind::Programs => {
            ("sent or received", backend)
        }
        Observation::Sent(_) if backend != BackendKind::Simulation => ("sent", BackendKind::Processes),
        Observation::Received(_) if backend != BackendKind::Simulation => ("received", BackendKind::Processes),
        _ => return Ok(()),
    };
    Err(format!("the trigger `{key}` {}", lacking.lacks_it()))
}

impl Trigger {
    /// Returns the node that it names.
    fn node(&self) -> Option<&str> {
        match self {
            Trigger::Point(FailpointStop { node, .. })
            | Trigger::Observed(NodeCondition { node, .. })
            | Trigger::File(FileStop { node, .. }) => node.as_deref(),
            _ => None,
        }
    }

    /// Returns true if it fires at a node, which the target `here` means.
    pub fn fires_at_node(&self) -> bool {
        matches!(self, Trigger::Point(_) | Trigger::Observed(_) | Trigger::File(_))
    }

    /// Returns true if it holds a node until the nemesis lets it go.
    pub(super) fn holds_node(&self) -> bool {
        matches!(self, Trigger::Point(_) | Trigger::File(_))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(gap) = self.gap {
            write!(f, "{}, ", Trigger::Calm(gap))?;
        }
        write!(f, "{}: {}", self.when, self.fault)
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let write_delay = |f: &mut fmt::Formatter<'_>, then: &Duration| {
            if then.is_zero() { Ok(()) } else { write!(f, " and {then:?}") }
        };
        match self {
            Trigger::At(time) => write!(f, "at {time:?}"),
            Trigger::Previous(time) => write!(f, "{time:?} after the previous fault"),
            Trigger::Calm(time) => write!(f, "after {time:?} without faults"),
            Trigger::Next { nth, then } => {
                write!(f, "after {}", counted(*nth, "further fault"))?;
                write_delay(f, then)
            }
            Trigger::Leader { nth, then } => {
                write!(f, "after {}", counted(*nth, "leader change"))?;
                write_delay(f, then)
            }
            Trigger::Acknowledged { nth, then } => {
                write!(f, "after {}", counted(*nth, "acknowledged operation"))?;
                write_delay(f, then)
            }
            Trigger::Observed(condition) => write!(f, "{condition}"),
            Trigger::File(stop) => write!(f, "{stop}"),
            Trigger::Point(FailpointStop { point, node, nth }) => {
                let node = node.as_deref().unwrap_or("any node");
                write!(f, "when {node} reaches {}", value_name(point))?;
                if *nth == 1 { Ok(()) } else { write!(f, " (occurrence {nth})") }
            }
        }
    }
}

impl Default for Trigger {
    fn default() -> Trigger {
        Trigger::Calm(Duration::from_secs(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(text: &str) -> Step {
        toml::from_str(&format!("{text}\nfault = {{ pause = 'here' }}"))
            .unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn a_condition_is_displayed_and_survives_serialisation() {
        let table = [
            ("when = { log = 'compacted' }", "when any node logs `compacted`: pause here"),
            ("when = { log = 'x', node = 'n2', nth = 3 }", "when n2 logs `x` (occurrence 3): pause here"),
            ("when = { role = 'leader' }", "when any node becomes leader: pause here"),
            ("when = { role = 'looking', node = 'n1' }", "when n1 becomes looking: pause here"),
        ];

        for (text, words) in table {
            let step = step(text);
            assert_eq!(step.to_string(), words);
            let again = toml::to_string(&step).expect("a step serialises");
            assert_eq!(toml::from_str::<Step>(&again).expect("a serialised step parses"), step, "{again}");
        }
    }

    #[test]
    fn a_condition_is_refused_if_it_cannot_be_observed() {
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let here = step("when = { log = 'x' }");
        assert_eq!(here.check(BackendKind::Processes, None, &nodes), Ok(()), "external systems have logs too");

        let simulated = here.check(BackendKind::Simulation, Some(ReplicaKind::Raft), &nodes).expect_err("no log");
        assert!(simulated.contains("not supported in simulation"), "{simulated}");
        let stranger = step("when = { role = 'leader', node = 'n3' }").check(BackendKind::Processes, None, &nodes);
        assert!(stranger.expect_err("two nodes").contains("unknown node `n3`"));

        for text in ["when = { log = '' }", "when = { log = 'x', nth = 0 }", "when = { log = 'x', role = 'leader' }"] {
            let wrong = toml::from_str::<Step>(&format!("{text}\nfault = {{ pause = 'all' }}"));
            assert!(wrong.is_err(), "{text}");
        }
    }
}
