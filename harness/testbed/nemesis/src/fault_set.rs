//! The faults that a random test may inject, as the command line names them: `partition` for any partition,
//! `partition:leader` for that one, `kill@zab-established` for killing a node that reaches that failpoint,
//! `power@rename` for cutting the power of a node just before or after it renames a file.

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use grudge_cluster::fault::{ActionFault, BackendKind, Fault, FaultKind, Targets};
use grudge_console::names::value_name;
use grudge_linux::disk::FileCall;
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_store::bundled;
use grudge_system::{FILL_ACTION, System, SystemAction, SystemRef, own_fault};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// The name of any failpoint in `kill@point`.
const ANY_POINT: &str = "point";

/// An entry of `--faults`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub enum FaultSelector {
    /// Any fault of this kind.
    Any(FaultKind),
    /// Faults with the kind and the targets of this one; the other parameters are drawn each time.
    On(Fault),
    /// A fault of this kind on the node that reaches this failpoint, or any failpoint.
    AtFailpoint(FaultKind, Option<Failpoint>),
    /// A fault of this kind on a node that makes this file operation, just before or after it.
    AtCall(FaultKind, FileCall),
}

impl FaultSelector {
    /// Returns all faults that a backend can inject into any system, at failpoints too if it runs replicas of a
    /// built-in protocol. Faults that only some systems support or survive must be named.
    #[must_use]
    pub fn all(backend: BackendKind, protocol: Option<ReplicaKind>) -> Vec<FaultSelector> {
        let kinds = || FaultKind::all(backend).filter(|kind| !kind.about().must_be_named);

        let has_failpoints =
            backend != BackendKind::Hosts && protocol.is_some_and(|protocol| !points(protocol).is_empty());
        let at_failpoints = kinds().filter(|kind| has_failpoints && kind.about().at_failpoints);
        let at_failpoints = at_failpoints.map(|kind| FaultSelector::AtFailpoint(kind, None));

        kinds().map(FaultSelector::Any).chain(at_failpoints).collect()
    }

    /// Returns the kind of its faults.
    #[must_use]
    pub fn kind(&self) -> FaultKind {
        match self {
            FaultSelector::Any(kind) | FaultSelector::AtFailpoint(kind, _) | FaultSelector::AtCall(kind, _) => *kind,
            FaultSelector::On(fault) => fault.kind(),
        }
    }

    /// Returns a fault that it may draw.
    pub fn example(&self) -> Fault {
        match self {
            FaultSelector::On(fault) => fault.clone(),
            _ => self.kind().on_leader(&mut any_parameters()),
        }
    }

    /// Replaces an entry for actions by one for each action that it means, with the targets that the system gives it.
    pub fn for_system(&self, system: &System) -> Vec<FaultSelector> {
        let (name, targets) = match self {
            FaultSelector::Any(FaultKind::Action) => (None, Targets::One),
            FaultSelector::On(Fault::Action(fault)) => (Some(&fault.name), fault.targets.clone()),
            other => return vec![other.clone()],
        };

        let meant =
            system.actions.iter().filter(|(other, _)| name.map_or(*other != FILL_ACTION, |name| name == *other));
        let entry = |(name, action): (&String, &SystemAction)| {
            let targets = if action.on_leader && targets == Targets::One { Targets::Leader } else { targets.clone() };
            FaultSelector::On(Fault::Action(ActionFault { name: name.clone(), targets }))
        };
        meant.map(entry).collect()
    }

    /// Returns true if its targets can only be found while the leader is known.
    #[must_use]
    pub fn needs_leader(&self) -> bool {
        matches!(self, FaultSelector::On(fault) if fault.needs_leader())
    }

    /// Returns true if it makes no sense in a cluster of one node.
    #[must_use]
    pub fn needs_two_nodes(&self) -> bool {
        match self {
            FaultSelector::On(fault) => fault.needs_two_nodes(),
            FaultSelector::Any(kind) | FaultSelector::AtFailpoint(kind, _) | FaultSelector::AtCall(kind, _) => {
                kind.on_leader(&mut any_parameters()).needs_two_nodes()
            }
        }
    }

    /// Returns the nodes that it names.
    #[must_use]
    pub fn node_names(&self) -> Vec<&str> {
        match self {
            FaultSelector::On(fault) => fault.node_names(),
            FaultSelector::Any(_) | FaultSelector::AtFailpoint(..) | FaultSelector::AtCall(..) => Vec::new(),
        }
    }

    /// Checks that a backend can inject it into replicas of a protocol (none: an external system).
    ///
    /// # Errors
    /// A sentence that names the entry.
    pub fn check(&self, backend: BackendKind, protocol: Option<ReplicaKind>) -> Result<(), String> {
        if !self.kind().supports(backend) {
            return Err(format!("fault `{self}` {}", self.kind().about().lack_in(backend)));
        }

        match self {
            FaultSelector::Any(_) => Ok(()),
            FaultSelector::On(fault) => {
                fault.check()?;
                fault.check_backend(backend).map_err(|why| format!("fault `{self}`: {why}"))
            }
            FaultSelector::AtFailpoint(_, point) => check_failpoint(&self.to_string(), *point, backend, protocol),
            FaultSelector::AtCall(..) => check_file_trigger(&self.to_string(), backend),
        }
    }
}

/// Returns a random generator for parameters that do not matter.
pub(super) fn any_parameters() -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(0)
}

/// Checks that a backend can stop replicas of a protocol at this failpoint, or at any.
pub(super) fn check_failpoint(
    entry: &str,
    point: Option<Failpoint>,
    backend: BackendKind,
    protocol: Option<ReplicaKind>,
) -> Result<(), String> {
    if backend == BackendKind::Hosts {
        return Err(format!("`{entry}`: a failpoint {}", backend.lacks_it()));
    }

    match (protocol, point) {
        (None, _) => {
            Err(format!("`{entry}`: only replicas have failpoints: the built-in ones, and those that you add in Rust"))
        }
        (Some(protocol), _) if points(protocol).is_empty() => {
            Err(format!("`{entry}`: {} has no failpoints", protocol.name()))
        }
        (Some(protocol), Some(point)) if point.protocol() != protocol => Err(format!(
            "`{entry}`: {} is a failpoint of {}; those of {} are {}",
            value_name(&point),
            value_name(&point.protocol()),
            value_name(&protocol),
            points(protocol).iter().map(value_name).collect::<Vec<_>>().join(", ")
        )),
        _ => Ok(()),
    }
}

/// Checks that a backend can hold nodes at calls on their files.
pub(super) fn check_file_trigger(entry: &str, backend: BackendKind) -> Result<(), String> {
    match backend {
        BackendKind::Processes | BackendKind::Programs => Ok(()),
        BackendKind::Hosts | BackendKind::Simulation => {
            Err(format!("`{entry}`: a trigger on a file {}", backend.lacks_it()))
        }
    }
}

/// Returns the failpoints of a protocol.
pub fn points(protocol: ReplicaKind) -> Vec<Failpoint> {
    Failpoint::value_variants().iter().copied().filter(|point| point.protocol() == protocol).collect()
}

impl FromStr for FaultSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<FaultSelector, String> {
        if let Some((name, point)) = text.split_once('@') {
            return parse_at_failpoint(text, parse_kind(name)?, point);
        }

        let (name, target) = match text.split_once(':') {
            Some((name, target)) => (name, Some(target)),
            None => (text, None),
        };

        if own_fault::all().iter().any(|fault| fault.name == name) {
            return format!("{}:{text}", FaultKind::Action).parse();
        }

        let kind = parse_kind(name)?;
        let Some(target) = target else { return Ok(FaultSelector::Any(kind)) };
        if target == "here" {
            return Err(format!("`{text}`: `here` is the node at a failpoint; write `{kind}@{ANY_POINT}`"));
        }

        match kind.on(target, &mut any_parameters()) {
            Ok(fault) => Ok(FaultSelector::On(fault)),
            Err(error) => Err(format!("unknown fault `{text}`: {error}")),
        }
    }
}

fn parse_kind(name: &str) -> Result<FaultKind, String> {
    FaultKind::named(name).ok_or_else(|| {
        let known: Vec<&str> =
            FaultKind::ALL.iter().map(|kind| kind.name()).chain(own_fault::all().iter().map(|it| it.name)).collect();

        // A target follows its fault after a colon.
        let with_colon = name.replacen(['-', '_', '=', ' ', '.', '/'], ":", 1);
        let meant = match with_colon != name && with_colon.parse::<FaultSelector>().is_ok() {
            true => bundled::did_you_mean(&[&with_colon]),
            false => bundled::did_you_mean(&bundled::similar(name, known.iter().copied())),
        };
        format!("unknown fault `{name}`{meant}; the faults are {}, and `usual`, `all` or `none`", known.join(", "))
    })
}

fn parse_at_failpoint(text: &str, kind: FaultKind, point: &str) -> Result<FaultSelector, String> {
    if !kind.about().at_failpoints {
        let supported = FaultKind::ALL.iter().filter(|kind| kind.about().at_failpoints).map(|kind| kind.name());
        let supported: Vec<&str> = supported.collect();
        return Err(format!("`{text}`: only {} can be injected at a failpoint", supported.join(", ")));
    }
    if point == ANY_POINT {
        return Ok(FaultSelector::AtFailpoint(kind, None));
    }

    if let Ok(call) = FileCall::from_str(point, false) {
        return Ok(FaultSelector::AtCall(kind, call));
    }

    let calls = || FileCall::value_variants().iter().map(value_name).collect::<Vec<_>>().join(", ");
    let known = || Failpoint::value_variants().iter().map(value_name).collect::<Vec<_>>().join(", ");
    let point = Failpoint::from_str(point, false).map_err(|_| {
        format!("`{text}`: unknown failpoint; use `{ANY_POINT}` for any, or one of {}, {}", known(), calls())
    })?;
    Ok(FaultSelector::AtFailpoint(kind, Some(point)))
}

impl TryFrom<String> for FaultSelector {
    type Error = String;

    fn try_from(text: String) -> Result<FaultSelector, String> {
        text.parse()
    }
}

impl From<FaultSelector> for String {
    fn from(selector: FaultSelector) -> String {
        selector.to_string()
    }
}

impl fmt::Display for FaultSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultSelector::Any(kind) => write!(f, "{kind}"),
            FaultSelector::On(fault) => write!(f, "{}:{}", fault.kind(), fault.selection()),
            FaultSelector::AtCall(kind, call) => write!(f, "{kind}@{}", value_name(call)),
            FaultSelector::AtFailpoint(kind, None) => write!(f, "{kind}@{ANY_POINT}"),
            FaultSelector::AtFailpoint(kind, Some(point)) => write!(f, "{kind}@{}", value_name(point)),
        }
    }
}

/// The value of `--faults`: entries with commas, `usual`, `all` or `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultSet {
    /// Faults that every machine can inject and that cost nothing while inactive: on real processes partitions, pauses
    /// and kills. In simulation everything.
    Usual,
    /// Everything that the backend can inject.
    All,
    /// Exactly these.
    These(Vec<FaultSelector>),
    /// Those of a set, and these as well.
    Plus(Box<FaultSet>, Vec<FaultSelector>),
}

/// The words that stand for several faults.
const SETS: [&str; 2] = ["usual", "all"];

impl FaultSet {
    /// Returns the `faults` of a test file if they have `none`, or `usual` or `all`, whose meaning depends on the backend.
    ///
    /// # Errors
    /// Another entry is no fault.
    pub fn of_test_file(text: &str) -> Result<Option<FaultSet>, String> {
        #[derive(Deserialize)]
        struct Written {
            faults: Vec<String>,
        }

        let entries: Vec<String> = toml::from_str(text).map(|Written { faults }| faults).unwrap_or_default();
        let has_set = entries == ["none"] || entries.iter().any(|entry| SETS.contains(&entry.as_str()));
        has_set.then(|| entries.join(",").parse()).transpose()
    }

    /// Returns the faults of both, as if they stood in one list.
    #[must_use]
    pub fn and(self, other: FaultSet) -> FaultSet {
        match (self, other) {
            (FaultSet::Plus(set, named), other) | (other, FaultSet::Plus(set, named)) => set.and(other).with(named),
            (set, FaultSet::These(named)) | (FaultSet::These(named), set) => set.with(named),
            (FaultSet::Usual, FaultSet::Usual) => FaultSet::Usual,
            _ => FaultSet::All,
        }
    }

    fn with(self, more: Vec<FaultSelector>) -> FaultSet {
        match self {
            set if more.is_empty() => set,
            FaultSet::These(named) => FaultSet::These([named, more].concat()),
            FaultSet::Plus(set, named) => FaultSet::Plus(set, [named, more].concat()),
            set => FaultSet::Plus(Box::new(set), more),
        }
    }

    /// Returns its entries for a backend and replicas of a protocol (none: an external system).
    #[must_use]
    pub fn choices(&self, backend: BackendKind, protocol: Option<ReplicaKind>) -> Vec<FaultSelector> {
        self.among(&FaultSelector::all(backend, protocol), backend)
    }

    /// Returns its entries for a backend and a system.
    pub fn choices_of(&self, backend: BackendKind, system: &SystemRef) -> Vec<FaultSelector> {
        let Some(system) = system.known().filter(|system| system.is_maelstrom()) else {
            return self.choices(backend, system.replica());
        };

        // Its nodes have messages instead of packets.
        let mut all = FaultSelector::all(backend, None);
        all.retain(|selector| selector.example().check_system(&system).is_ok());
        all.push(FaultSelector::Any(FaultKind::Messages));
        self.among(&all, backend)
    }

    fn among(&self, all: &[FaultSelector], backend: BackendKind) -> Vec<FaultSelector> {
        match self {
            FaultSet::Usual => all.iter().filter(|selector| selector.kind().is_default(backend)).cloned().collect(),
            FaultSet::All => all.to_vec(),
            FaultSet::These(choices) => choices.clone(),
            FaultSet::Plus(set, more) => [set.among(all, backend), more.clone()].concat(),
        }
    }
}

impl FromStr for FaultSet {
    type Err = String;

    fn from_str(text: &str) -> Result<FaultSet, String> {
        let (sets, named): (Vec<&str>, Vec<&str>) =
            text.split(',').map(str::trim).partition(|entry| SETS.contains(entry));
        let named = named.into_iter().filter(|entry| *entry != "none");
        let named: Vec<FaultSelector> = named.map(str::parse).collect::<Result<_, _>>()?;

        let set = match sets.as_slice() {
            [] => return Ok(FaultSet::These(named)),
            sets if sets.contains(&"all") => FaultSet::All,
            _ => FaultSet::Usual,
        };
        Ok(if named.is_empty() { set } else { FaultSet::Plus(Box::new(set), named) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_can_add_faults_to_a_set() {
        let choices = |text: &str| text.parse::<FaultSet>().expect(text).choices(BackendKind::Processes, None);
        assert_eq!(choices("all,wipe"), [choices("all"), choices("wipe")].concat());
    }

    #[test]
    fn two_lists_are_as_one() {
        let set = |text: &str| text.parse::<FaultSet>().expect(text);
        for (one, other) in [("kill:db", "pause"), ("wipe", "usual"), ("usual,wipe", "all"), ("usual", "usual")] {
            assert_eq!(set(one).and(set(other)), set(&format!("{one},{other}")));
        }
    }

    #[test]
    fn a_selector_is_written_as_it_is_read() {
        let table = [
            "partition",
            "pause",
            "kill",
            "power",
            "clock",
            "disk",
            "packets",
            "partition:leader-mute",
            "partition:leader-from-clients",
            "partition:one-way",
            "partition:n2",
            "pause:all",
            "pause:n1",
            "disk:n1+n3",
            "kill:majority",
            "power:all",
            "clock:one",
            "disk:leader",
            "packets:followers",
            "client",
            "client:holder",
            "kill@point",
            "power@zab-established",
            "partition@raft-elected",
        ];

        for text in table {
            assert_eq!(text.parse::<FaultSelector>().map(|selector| selector.to_string()), Ok(text.to_owned()));
        }

        for selector in FaultSelector::all(BackendKind::Simulation, Some(ReplicaKind::Raft)) {
            assert_eq!(selector.to_string().parse(), Ok(selector));
        }
    }

    #[test]
    fn an_unknown_fault_is_refused_with_a_list_of_the_known_ones() {
        let table = [
            ("flood", "partition, pause, kill"),
            ("kill:shard.boss", "leader"),
            ("partition:", "halves"),
            ("kill:here", "kill@point"),
            ("disk@point", "only partition, pause, kill"),
            ("kill@nowhere", "zab-established"),
        ];

        for (text, offered) in table {
            let error = text.parse::<FaultSelector>().expect_err(text);
            assert!(error.contains(offered), "{text}: {error}");
        }
    }

    #[test]
    fn a_fault_that_a_backend_lacks_is_refused() {
        let refused = |text: &str, backend, protocol| {
            let selector: FaultSelector = text.parse().expect(text);
            selector.check(backend, protocol).err().unwrap_or_default()
        };

        let zab = Some(ReplicaKind::Zab);
        let sentence = "fault `thread:leader` is not supported in simulation";
        assert_eq!(refused("thread:leader", BackendKind::Simulation, zab), sentence);
        assert_eq!(refused("power:leader", BackendKind::Simulation, zab), "");
        assert_eq!(refused("power:leader", BackendKind::Processes, zab), "");
        assert!(
            refused("partition:leader-from-clients", BackendKind::Simulation, zab)
                .contains("not supported in simulation")
        );
        assert!(refused("member:all", BackendKind::Processes, None).contains("only one member"));
        assert!(refused("kill@point", BackendKind::Processes, None).contains("have failpoints"));
        assert!(refused("kill@raft-elected", BackendKind::Processes, zab).contains("zab-established"));

        for backend in [BackendKind::Processes, BackendKind::Simulation] {
            for protocol in [zab, None] {
                let all = FaultSelector::all(backend, protocol);
                assert!(all.iter().all(|selector| selector.check(backend, protocol) == Ok(())), "{all:?}");
            }
        }
    }
}
