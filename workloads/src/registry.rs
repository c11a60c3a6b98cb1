//! The workloads by name.

use std::sync::{Arc, OnceLock};

use grudge_checkers::integrity::VersionScope;
use grudge_checkers::transactions::Isolation;
use grudge_workloads_catalog as catalog;

use crate::check::Property;
pub use crate::client::Protocol;
use crate::client::{ClientOption, Connect, Program, SqlIsolation, http};
use crate::client_binding::ClientBinding;
use crate::operation::{Declaration, Declarations};
use crate::workload::{Behaviour, Options, Setup, Workload, WorkloadInfo};
use crate::{
    bank, churn, collection, etcd_api, integrity, lease, lock, log, maelstrom, members, persistent_watch, planned,
    recipes, reconfig, register, register_eventual, session, set_eventual, sweep, transactions, watch, zookeeper_api,
};

/// All workloads, in the order of their names in the [catalog].
const WORKLOADS: &[WorkloadInfo] = &[
    register::REGISTER,
    register::SYNCED,
    register::LOCAL,
    register::UNSYNCED,
    register_eventual::EVENTUAL,
    lock::LOCK,
    lock::UNFENCED,
    collection::SETS,
    set_eventual::EVENTUAL_SETS,
    collection::PAIRS,
    session::SESSION,
    lease::LEASES,
    watch::WATCH,
    etcd_api::ETCD_API,
    persistent_watch::PERSISTENT_WATCH,
    sweep::CONTAINERS,
    sweep::TIMES_TO_LIVE,
    reconfig::RECONFIG,
    zookeeper_api::ZOOKEEPER_API,
    log::LOG,
    recipes::naive_lock::NAIVE_LOCK,
    recipes::fair_lock::FAIR_LOCK,
    recipes::reentrant_lock::REENTRANT_LOCK,
    recipes::read_write_lock::READ_WRITE_LOCK,
    recipes::multi_lock::MULTI_LOCK,
    recipes::semaphore::SEMAPHORE,
    recipes::election::ELECTION,
    recipes::barrier::BARRIER,
    recipes::double_barrier::DOUBLE_BARRIER,
    recipes::queue::QUEUE,
    recipes::queue::AT_LEAST_ONCE,
    recipes::ids::IDS,
    recipes::config::CONFIG,
    recipes::service_registry::SERVICE_REGISTRY,
    recipes::group::GROUP,
    recipes::load_balancer::LOAD_BALANCER,
    transactions::list_append::LIST_APPEND,
    transactions::rw_register::RW_REGISTER,
    transactions::lost_update::LOST_UPDATE,
    transactions::write_skew::WRITE_SKEW,
    transactions::long_fork::LONG_FORK,
    transactions::monotonic::MONOTONIC,
    transactions::adya_g2::ADYA_G2,
    bank::BANK,
    members::MEMBERS,
    churn::CHURN,
];

/// The reason why a workload cannot be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsupported {
    /// There is none of that name.
    #[error("unknown workload `{name}`; the workloads are {}", names())]
    Unknown {
        /// The name.
        name: String,
    },
    /// The system's clients do not support it.
    #[error("workload `{name}` is not supported by {how}, which supports {can}")]
    ClientBinding {
        /// The name.
        name: &'static str,
        /// The way in which clients talk to the system.
        how: String,
        /// All workloads that they support, with commas.
        can: String,
    },
    /// An option of other workloads.
    #[error("`{option}` does not apply to workload `{name}`: leave it out, or choose another workload")]
    Inapplicable {
        /// The name.
        name: &'static str,
        /// The option.
        option: &'static str,
    },
    /// An option that these clients would ignore.
    #[error("`{option}` does not apply to workload `{name}` with {how}: leave it out, or choose another workload")]
    Unhonoured {
        /// The name.
        name: &'static str,
        /// The option.
        option: &'static str,
        /// The way in which clients talk to the system.
        how: String,
    },
    /// Serializable transactions at a standby.
    #[error(
        "a standby of PostgreSQL refuses serializable transactions: use `local-reads` with `isolation` repeatable-read"
    )]
    SerializableStandby,
    /// The client program has not described a plan.
    #[error("the plan of your test cannot be read: {0}")]
    Plan(String),
    /// A number that makes no sense.
    #[error("workload `{name}` needs at least one client, one key and a rate above 0")]
    Options {
        /// The name.
        name: &'static str,
    },
}

/// The built-in workloads and those of the program, if that has any.
static EXTENDED: OnceLock<Vec<WorkloadInfo>> = OnceLock::new();

/// Returns the workloads that any system may support, in the order in which they are shown.
#[must_use]
pub fn list() -> &'static [WorkloadInfo] {
    EXTENDED.get().map_or(WORKLOADS, Vec::as_slice)
}

/// Returns those, and the workloads that only the nodes of Maelstrom support.
pub fn all() -> impl Iterator<Item = &'static WorkloadInfo> {
    list().iter().chain(maelstrom::WORKLOADS)
}

pub(crate) fn is_built_in(name: &str) -> bool {
    WORKLOADS.iter().chain(maelstrom::WORKLOADS).any(|info| info.name == name)
}

/// Returns what the operations of the workload with that name do, as far as that is known without its clients.
#[must_use]
pub fn declarations(name: &str) -> Declarations {
    declared_by(name).collect()
}

fn declared_by(name: &str) -> impl Iterator<Item = Declaration> {
    let named = |name| all().find(|info| info.name == name);
    let own = named(name);
    let base = own.and_then(|info| named(info.like?));
    own.into_iter().chain(base).flat_map(|info| info.declared).copied()
}

/// Adds the workloads of a program. It can do so once.
///
/// # Errors
/// A name is taken, or a workload has the operations of an unknown one.
pub fn extend(own: &[WorkloadInfo]) -> Result<(), String> {
    let mut extended = WORKLOADS.to_vec();
    for info in own {
        let named = |name| extended.iter().chain(maelstrom::WORKLOADS).find(|other| other.name == name).copied();
        if named(info.name).is_some() {
            return Err(format!("there is a workload `{}` already", info.name));
        }

        let unknown = |like| format!("workload `{}` has the operations of `{like}`, which is unknown", info.name);
        let base = info.like.map(|like| named(like).ok_or_else(|| unknown(like))).transpose()?;
        extended.push(base.map_or(*info, |base| WorkloadInfo {
            like: Some(base.operations()),
            takes_locks: base.takes_locks,
            program: base.program,
            ..*info
        }));
    }
    if !catalog::extend(own.iter().map(|info| info.name).collect()) {
        return Err("workloads were added before".to_owned());
    }
    EXTENDED.get_or_init(|| extended);
    Ok(())
}

/// Builds a workload for clients that talk to the system in this way.
///
/// # Errors
/// There is none of that name, or the clients do not support it, or the options make no sense; the message is for
/// people.
pub fn find(name: &str, binding: impl Into<ClientBinding>, options: &Options) -> Result<Workload, Unsupported> {
    let binding = binding.into();
    let source = Source::of(name, &binding)?;
    let name = source.name();
    if options.workers == 0 || options.keys == Some(0) || options.rate.is_some_and(|rate| rate.is_nan() || rate <= 0.0)
    {
        return Err(Unsupported::Options { name });
    }

    let mut workload = source.build(&binding, options)?;
    let checks = &mut workload.checks;

    let of_protocol = binding.protocol().is_some_and(Protocol::numbers_writes).then_some(VersionScope::Global);
    let promise = options.versions.or(of_protocol);

    for check in checks.iter_mut() {
        check.assumptions_mut().has_one_version_counter = promise == Some(VersionScope::Global);
    }

    // The versions of other client programs are checked too, but nothing is known of their promise. Those of Redis are
    // fencing tokens, and the model of a whole API checks its versions itself.
    let is_whole_api = matches!(source, Source::Listed(info) if info.whole_api().is_some());
    if (promise.is_some() || binding.protocol().is_none()) && !is_whole_api {
        let versions = integrity::versions(promise);
        checks.push(if options.max_loss.is_some() { versions.excused_by_faults() } else { versions });
    }

    check_options(&workload, options)?;
    if let Source::Listed(info) = source {
        check_client_options(info, &workload, &binding, options)?;
    }
    Ok(workload)
}

/// Where the generators and checks of a workload come from.
enum Source {
    Listed(&'static WorkloadInfo),
    /// The client program has them.
    Planned {
        asks: Arc<dyn Connect>,
        planner: Arc<dyn planned::Planner>,
    },
}

impl Source {
    fn of(name: &str, binding: &ClientBinding) -> Result<Source, Unsupported> {
        // The list comes first, since a program in Rust may have taken the name `plan` for a workload.
        let listed = info(name, binding);
        if let (Err(Unsupported::Unknown { .. }), ClientBinding::External(_, asks)) = (&listed, binding)
            && let Some(planner) = asks.planner().filter(|_| name == planned::NAME)
        {
            return Ok(Source::Planned { asks: Arc::clone(asks), planner });
        }
        listed.map(Source::Listed)
    }

    fn name(&self) -> &'static str {
        match self {
            Source::Listed(info) => info.name,
            Source::Planned { .. } => planned::NAME,
        }
    }

    fn build(&self, binding: &ClientBinding, options: &Options) -> Result<Workload, Unsupported> {
        let is_ephemeral = binding.protocol().is_some_and(Protocol::is_ephemeral);
        let reads = binding.reads();

        let name = self.name();
        let overtime = options.overtime.clone();

        match self {
            Source::Listed(info) => {
                let connect = clients(info, binding);
                let of_clients = connect.reads().iter().copied().map(Declaration::reads);
                let declarations = declared_by(name).chain(of_clients).collect();

                let setup = Setup { options, clients: &*connect, declarations: &declarations, reads, is_ephemeral };
                let Behaviour { main, liveness, checks } = (info.build)(&setup);
                let program = info.program;
                Ok(Workload { name, connect, program, planner: None, declarations, main, overtime, liveness, checks })
            }

            Source::Planned { asks, planner } => {
                // The plan has its own declarations.
                let declarations = &Declarations::default();
                let setup = Setup { options, clients: &**asks, declarations, reads, is_ephemeral };
                let planned = planned::build(Arc::clone(planner), &setup).map_err(Unsupported::Plan)?;
                let Behaviour { main, liveness, checks } = planned.behaviour;

                Ok(Workload {
                    name,
                    connect: Arc::clone(asks),
                    program: Program::PerProtocol,
                    planner: Some(Arc::clone(planner)),
                    declarations: planned.declarations,
                    main,
                    overtime,
                    liveness,
                    checks,
                })
            }
        }
    }
}

/// Refuses an option that the workload would ignore, so that nobody relies on it.
fn check_options(workload: &Workload, options: &Options) -> Result<(), Unsupported> {
    let tests = |property| workload.checks.iter().any(|check| check.property() == property);
    let has_transactions =
        matches!(workload.program, Program::Transactions(_)) || workload.connect.honours(ClientOption::Isolation);

    let has_rules = tests(Property::SnapshotRules) && !tests(Property::AtomicCommit);
    let has_level = |level| tests(Property::Isolation(level)) || (has_rules && level == Isolation::SnapshotIsolation);

    let applies = [
        ("isolation", options.clients.isolation.is_none() || has_transactions),
        ("misuse", !options.clients.misuse || matches!(workload.program, Program::Recipe { .. })),
        ("consistency", options.consistency.is_none_or(has_level)),
        ("local-reads", !(options.clients.local_reads && has_rules)),
        ("max-loss", options.max_loss.is_none() || tests(Property::Durability)),
        (
            "no-compaction",
            !options.no_compaction || [watch::WATCH.name, etcd_api::ETCD_API.name].contains(&workload.name),
        ),
    ];

    match applies.into_iter().find(|(_, applies)| !applies) {
        Some((option, _)) => Err(Unsupported::Inapplicable { name: workload.name, option }),
        None => Ok(()),
    }
}

/// Refuses an option that built-in clients would ignore. A client program gets all of them.
fn check_client_options(
    info: &WorkloadInfo,
    workload: &Workload,
    binding: &ClientBinding,
    options: &Options,
) -> Result<(), Unsupported> {
    let clients = options.clients;
    let chosen = [
        ("value-size", ClientOption::ValueSize, clients.value_size.is_some()),
        ("local-reads", ClientOption::LocalReads, clients.local_reads),
        ("resume", ClientOption::Resume, clients.resume),
    ];

    let is_ignored = |option| !matches!(binding, ClientBinding::External(..)) && !workload.connect.honours(option);
    if let Some((option, ..)) = chosen.into_iter().find(|(_, option, is_chosen)| *is_chosen && is_ignored(*option)) {
        return Err(Unsupported::Unhonoured { name: workload.name, option, how: binding.to_string() });
    }

    if options.no_compaction && binding.protocol() == Some(Protocol::ZooKeeper) {
        return Err(Unsupported::Unhonoured { name: workload.name, option: "no-compaction", how: binding.to_string() });
    }

    // The single statement of a register's read is the same at every level.
    let is_serializable = clients.isolation.unwrap_or_default() == SqlIsolation::Serializable;
    let reads_at_standby = clients.local_reads && binding.protocol() == Some(Protocol::Postgres);
    let has_registers =
        [info.name, info.like.unwrap_or_default()].iter().any(|name| name.starts_with(register::REGISTER.name));
    if reads_at_standby && is_serializable && !has_registers {
        return Err(Unsupported::SerializableStandby);
    }

    Ok(())
}

/// Returns the clients of a workload, without its generators and checks.
///
/// # Errors
/// There is none of that name, or the clients do not support it; the message is for people.
pub fn connect(name: &str, binding: impl Into<ClientBinding>) -> Result<Arc<dyn Connect>, Unsupported> {
    let binding = binding.into();
    Ok(clients(info(name, &binding)?, &binding))
}

fn info(name: &str, binding: &ClientBinding) -> Result<&'static WorkloadInfo, Unsupported> {
    let info = all().find(|info| info.name == name);
    let info = info.ok_or_else(|| Unsupported::Unknown { name: name.to_owned() })?;
    if !binding.can(info) {
        let can = binding.workloads().join(", ");
        return Err(Unsupported::ClientBinding { name: info.name, how: binding.to_string(), can });
    }

    Ok(info)
}

/// Returns the clients of a workload that is supported.
fn clients(info: &WorkloadInfo, binding: &ClientBinding) -> Arc<dyn Connect> {
    match binding {
        ClientBinding::Protocol(protocol) => {
            protocol.clients(info.operations(), info.program).expect("it was checked that the protocol supports it")
        }
        ClientBinding::Http(api, asks) => Arc::new(http::DescribedClients::new(Arc::clone(api), asks.clone())),
        ClientBinding::External(_, asks) => Arc::clone(asks),
    }
}

fn names() -> String {
    list().iter().map(|info| info.name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use grudge_checkers::history::History;
    use grudge_checkers::verdict::Verdict;

    use super::*;

    fn options() -> Options {
        Options { seed: 1, workers: 4, time: Duration::from_secs(1), ..Options::default() }
    }

    #[test]
    fn the_catalog_has_the_name_of_each_workload() {
        let names = Vec::from_iter(all().map(|info| info.name));
        assert_eq!(Vec::from_iter(catalog::all()), names, "workloads/catalog has to list the same names");
    }

    #[test]
    fn each_extension_is_a_workload() {
        let extensions = Vec::from_iter(list().iter().filter(|info| info.is_extension()).map(|info| info.name));
        assert_eq!(extensions, catalog::EXTENSIONS);
    }

    #[test]
    fn each_protocol_supports_a_workload_that_brings_no_client_code() {
        for protocol in Protocol::every() {
            let is_supported = |name| protocol.clients(name, Program::PerProtocol).is_some();
            assert!(catalog::all().any(is_supported), "nothing can ask a node of {protocol} for its role");
        }
    }

    #[test]
    fn everything_in_the_list_can_be_found() {
        for entry in list() {
            for protocol in entry.protocols() {
                let workload = find(entry.name, protocol, &options()).expect("the list says that it can be run");
                assert_eq!(workload.name, entry.name);
            }
        }
    }

    #[test]
    fn an_unknown_workload_is_refused_with_the_known_names() {
        let error = find("heap", Protocol::Etcd, &options()).err().expect("there is no heap").to_string();
        assert!(error.starts_with("unknown workload `heap`; the workloads are register, register-synced, "), "{error}");
    }

    #[test]
    fn an_option_of_other_workloads_is_refused() {
        let with = |isolation, misuse| Options {
            clients: crate::client::ClientOptions { isolation, misuse, ..Default::default() },
            ..options()
        };
        for (name, option, options) in [
            ("lock", "isolation", with(Some(Default::default()), false)),
            ("list-append", "misuse", with(None, true)),
            ("bank", "consistency", Options { consistency: Some(Default::default()), ..options() }),
        ] {
            assert_eq!(find(name, Protocol::Etcd, &options).err(), Some(Unsupported::Inapplicable { name, option }));
        }
    }

    #[test]
    fn an_option_is_accepted_where_a_check_uses_it() {
        let at = |level| Options { consistency: Some(level), ..options() };
        for (name, options) in [
            ("list-append", at(Isolation::ReadCommitted)),
            ("adya-g2", at(Isolation::Serializable)),
            ("bank", at(Isolation::SnapshotIsolation)),
            ("monotonic", at(Isolation::SnapshotIsolation)),
            ("set", Options { max_loss: Some(crate::workload::MaxLoss::Any), ..options() }),
        ] {
            assert_eq!(find(name, Protocol::Etcd, &options).err(), None, "{name}");
        }
    }

    #[test]
    fn invalid_options_are_refused() {
        let invalid = [
            Options { workers: 0, ..options() },
            Options { keys: Some(0), ..options() },
            Options { rate: Some(0.0), ..options() },
            Options { rate: Some(f64::NAN), ..options() },
        ];

        for options in invalid {
            let error = find("lock", Protocol::ZooKeeper, &options).err();
            assert_eq!(error, Some(Unsupported::Options { name: "lock" }), "{options:?}");
        }
    }

    #[test]
    fn an_empty_history_is_never_valid() {
        for entry in list() {
            let protocol = entry.protocols().next().expect("a protocol supports it");
            let workload = find(entry.name, protocol, &options()).expect("it is in the list");
            for record in crate::check::check_all(workload.checks, &History::default()) {
                assert!(matches!(record.verdict, Verdict::Unknown { .. }), "{record:?}");
            }
        }
    }
}
