//! The rows of the outage matrix: each kind of fault at each role.

use std::time::Duration;

use grudge_testbed::fault::targets::RoleTargets;
use grudge_testbed::fault::{
    ClockChange, ClockFault, DiskDefect, DiskFault, Fault, FaultKind, PacketFault, PartitionFault, PartitionShape,
};
use grudge_testbed::nemesis::{FaultSelector, Trigger};
use grudge_testbed::system::NamedRole;
use jiff::SignedDuration;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::explore::space::SearchSpace;

/// The kinds that take a node out of its cluster, in the order of the table. The lower its rank, the sooner one is tried.
/// A search has an upgrade only if its user has asked for one.
const RANKS: [(FaultKind, u32); 10] = [
    (FaultKind::Kill, 0),
    (FaultKind::Partition, 1),
    (FaultKind::Power, 1),
    (FaultKind::Pause, 2),
    (FaultKind::Reset, 2),
    (FaultKind::Stop, 3),
    (FaultKind::Upgrade, 1),
    (FaultKind::Downgrade, 2),
    (FaultKind::Action, 3),
    (FaultKind::Disk, 3),
];
const RANK_OF_OTHERS: u32 = 7;

/// A disk that is so slow holds every call until its fault ends.
const HANG: Duration = Duration::from_secs(60);
/// A delay of packets that outlasts most timeouts of a request, although connections survive it.
const LATENESS: Duration = Duration::from_secs(2);
/// A jump of the clock that outlasts most leases and deadlines.
const JUMP: SignedDuration = SignedDuration::from_hours(1);

/// One fault with its targets.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) target: String,
    pub(super) fault: Fault,
    pub(super) rank: u32,
}

impl Row {
    /// Returns true if its fault is over as soon as it has acted, so that it has no length.
    pub(super) fn is_instant(&self) -> bool {
        matches!(self.fault.kind(), FaultKind::Reset | FaultKind::Action)
    }
}

/// Returns the rows that a test of the search can have.
pub(super) fn all(space: &SearchSpace) -> Vec<Row> {
    let mut rng = ChaCha8Rng::seed_from_u64(space.base().seed);

    let mut selectors: Vec<&FaultSelector> = space.faults.iter().collect();
    selectors.sort_by_key(|it| RANKS.iter().position(|(kind, _)| *kind == it.kind()).unwrap_or(RANKS.len()));

    let mut rows = Vec::new();
    for selector in selectors {
        let kind = selector.kind();
        let rank = RANKS.iter().find(|(other, _)| *other == kind).map_or(RANK_OF_OTHERS, |(_, rank)| *rank);

        if let FaultSelector::On(fault) = selector {
            rows.push(Row { name: name_of(fault), target: fault.targets(), fault: fault.clone(), rank });
            continue;
        }

        // The replicas of a cluster are alike, but the services of an application differ in how many others need them.
        let places = (0..).step_by(if space.is_application() { 2 } else { 1 });

        for (target, place) in targets(space, kind).iter().zip(places) {
            for (fault, later) in forms(kind, target, &mut rng).into_iter().zip(0..) {
                rows.push(Row { name: name_of(&fault), target: target.clone(), fault, rank: rank + place + later });
            }
        }
    }

    let test = space.light_test();
    rows.retain(|row| space.can_aim(&Trigger::default(), &row.fault, &test));
    rows
}

/// Returns the targets of a kind of fault as `--faults` names them, the most promising first.
fn targets(space: &SearchSpace, kind: FaultKind) -> Vec<String> {
    let nodes = space.fewest_nodes();
    let mut roles = space.system.roles.named(nodes);
    roles.retain(|role| !role.nodes.is_empty());

    if roles.is_empty() {
        let targets: &[&str] = match nodes {
            1 => &["all"],
            // Nodes that all go down have only their disks left. Otherwise a leader without its quorum shows more.
            _ if space.has_leader() && kind.about().keeps_down => &["leader", "all", "followers"],
            _ if space.has_leader() => &["leader", "followers", "all"],
            _ => &["one", "all"],
        };
        return targets.iter().map(|&target| target.to_owned()).collect();
    }

    // The outage of a service tests all that use it. The one that serves the clients is used by no other.
    let is_needed = |role: &NamedRole| space.system.roles.iter().any(|other| other.waits_for(&role.name));
    let serves_clients = |role: &NamedRole| space.system.roles.serves_clients(role.nodes[0] as u64 + 1);
    roles.sort_by_key(|role| (!is_needed(role), serves_clients(role)));

    let mut targets = Vec::new();
    if space.has_leader() && !roles.iter().any(|role| role.is_group) {
        targets.push("leader".to_owned());
    }
    for role in &roles {
        if role.nodes.len() > 1 {
            targets.push(format!("{}.{}", role.name, if role.is_group { "leader" } else { "one" }));
        }
        targets.push(whole(role));
    }
    targets.extend((nodes > 1).then(|| "all".to_owned()));
    targets
}

/// Returns the target for all nodes of a role. One that is called like another target needs its suffix.
fn whole(role: &NamedRole) -> String {
    let with_suffix = format!("{}.all", role.name);
    with_suffix.parse::<RoleTargets>().map_or(with_suffix, |targets| targets.to_string())
}

/// Returns the plainest faults of a kind at a target.
fn forms(kind: FaultKind, target: &str, rng: &mut ChaCha8Rng) -> Vec<Fault> {
    if kind == FaultKind::Partition && target == "all" {
        return vec![PartitionFault(PartitionShape::AllFromClients).into()];
    }

    match kind.on(target, rng) {
        Ok(Fault::Disk(DiskFault { targets, .. })) => {
            // A correct store may refuse all writes after an I/O error until it is restarted. Crash points do both.
            let troubles = [DiskDefect::Full, DiskDefect::Slow(HANG)];
            troubles.map(|trouble| DiskFault { targets: targets.clone(), trouble }.into()).into()
        }
        Ok(Fault::Packets(PacketFault { targets, .. })) => {
            vec![PacketFault { delay: LATENESS, ..PacketFault::none(targets) }.into()]
        }
        Ok(Fault::Clock(fault)) => {
            [JUMP, -JUMP].map(|by| ClockFault { change: ClockChange::Jump(by), ..fault.clone() }.into()).into()
        }
        Ok(fault) => vec![fault],
        // Such a kind hits clients or messages, or the target is no side of a partition.
        Err(_) => Vec::new(),
    }
}

fn name_of(fault: &Fault) -> String {
    match fault {
        Fault::Disk(DiskFault { trouble: DiskDefect::Slow(_), .. }) => "disk slow".to_owned(),
        Fault::Disk(DiskFault { trouble, .. }) => format!("disk {trouble}"),
        Fault::Clock(ClockFault { change: ClockChange::Jump(by), .. }) => {
            format!("clock {}", if by.is_negative() { "back" } else { "ahead" })
        }
        Fault::Action(action) => format!("action {}", action.name),
        other => other.kind().to_string(),
    }
}
