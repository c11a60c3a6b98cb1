//! The space of a search: the workloads, faults and settings that it chooses from.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use grudge_lab::World;
use grudge_testbed::client_binding;
use grudge_testbed::cluster::Observation;
use grudge_testbed::cluster::maelstrom::MessageEffect;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::targets::KnownRoles;
use grudge_testbed::fault::{Fault, FaultKind, KillFault, PartitionFault, PartitionShape, Targets, WipeFault};
use grudge_testbed::nemesis::episodes::cues::Cues;
use grudge_testbed::nemesis::episodes::{ErrorForm, Palette, Tempo, TimeScale, log_uniform};
use grudge_testbed::nemesis::{FaultSelector, FaultSet, Step, Trigger};
use grudge_testbed::spec::{Overrides, TestSpec};
use grudge_testbed::system::{LeaderDiscovery, MEMBER_ACTION, ParameterValue, Promise, System};
use grudge_workloads::registry;
use grudge_workloads::workload::{Demand, WorkloadInfo};
use jiff::SignedDuration;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::chance::Chance;
use super::doubt::Doubt;
use super::effort::Effort;

/// Workloads that show most defects of replication, beside the system's own. They get most of the runs.
const MAIN_WORKLOADS: [&str; 3] = ["set", "set-eventual", "reconfig"];
/// The workload whose reads have to be linearizable.
const REGISTER_WORKLOAD: &str = "register";
/// The workload that only adds data.
const GROWING_WORKLOAD: &str = "set";
/// Workloads that each test another part of a server. The rest mostly use those parts in other ways.
const BASIC_WORKLOADS: [&str; 10] =
    ["lease", "watch", "session", "multi", "lock", "log", "list-append", "container", "ttl", "persistent-watch"];
/// The kinds of faults that a search could use, but does not unless it is told to.
const NAMED_ONLY: [FaultKind; 4] = [FaultKind::Wipe, FaultKind::File, FaultKind::Member, FaultKind::Restore];
/// The sizes of clusters with their weights. Most defects need only three nodes, and show soonest with them.
const NODES: [(usize, u32); 3] = [(3, 16), (4, 1), (5, 3)];

/// The rate of a test that has no limit, where operations are costly. They may take no time in their world, so nothing
/// else would slow them.
const RATE_WITHOUT_LIMIT: f64 = 200.0;
/// A system whose elections take longer may get lower rates, so that a fault costs as many operations.
const BRISK_ELECTION: Duration = Duration::from_millis(400);

/// The operations a second of a light load, and its fewest workers.
const LIGHT_RATE: f64 = 10.0;
const LIGHT_WORKERS: usize = 2;

/// The workers of each node. With more than one, a node has work while one of them waits for a timeout.
const WORKERS_PER_NODE: RangeInclusive<u64> = 2..=7;
/// The fewest workers of a test, so that operations overlap on a single node, too.
const MIN_WORKERS: usize = 4;

/// Tests that have [spare workers](SearchSpace::with_spare_workers), among those that can use them.
const SPARE_WORKERS: Chance = Chance::new(1, 4);
/// The workers of such a test. ZooKeeper, for one, admits no more connections from one address.
const WORKERS_WITH_SPARE_ONES: usize = 60;
/// Its rate is so low that some workers stay free for so many elections, even if no request is answered.
const ELECTIONS_WITH_SPARE_WORKERS: u32 = 2;
/// Its highest rate. More operations would cost more than they show.
const MAX_RATE_WITH_SPARE_WORKERS: f64 = 40.0;

/// The numbers of keys that are equally likely. At a low rate, operations meet only if there are very few keys.
const KEYS: [Keys; 6] = [Keys::One, Keys::One, Keys::Few, Keys::Usual, Keys::Usual, Keys::Usual];
/// The number of keys that counts as few.
const FEW_KEYS: RangeInclusive<u64> = 2..=20;

/// A short timeout in elections. Clients then try again while the fault still lasts.
const SHORT_TIMEOUT_ELECTIONS: RangeInclusive<u64> = 1..=3;
/// The shortest timeout in milliseconds, so that the operations of a healthy cluster still succeed.
const MIN_TIMEOUT_MILLIS: u64 = 400;

/// Tests whose clients come in bursts. In the lulls, faults meet an idle cluster, but nothing is checked.
const BURSTS: Chance = Chance::new(1, 8);
/// The length of a burst or a lull in elections, so that a whole election fits into either.
const BURST_ELECTIONS: RangeInclusive<u64> = 1..=6;

/// Tests with large values. They make each operation more costly, so few tests have them.
const LARGE_VALUES: Chance = Chance::new(1, 10);
/// The bytes of such a value: from a fraction of a disk's block to more than the usual buffer of 64 KiB.
const LARGE_VALUE_BYTES: RangeInclusive<u64> = 100..=80_000;

/// Tests whose clients resume their sessions. Most keep the usual clients, as `grudge test` has them.
const RESUMING_CLIENTS: Chance = Chance::new(1, 4);

/// A run that has to finish its script may go on for so many times its estimated length, since calls may come late.
const MAX_PROLONGATION: i32 = 4;

/// A number of keys.
#[derive(Clone, Copy)]
enum Keys {
    One,
    Few,
    /// That of the workload.
    Usual,
}

/// What the user has asked to search.
#[derive(Clone)]
pub struct SearchRequest {
    /// The test that all others are made of. Its script is not used.
    pub base: TestSpec,
    /// Set if only the faults of that test may vary.
    pub is_fixed: bool,
    /// Set if replication has been searched already, so that no workload is preferred for it.
    pub is_of_front_ends: bool,
    /// The file of the test, if that chooses the system.
    pub file: Option<PathBuf>,
    /// The only workload, if one is named.
    pub workload: Option<String>,
    pub faults: Option<FaultSet>,
    /// Options that hold for all runs.
    pub overrides: Overrides,
}

/// Something that the search does not try.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeftOut {
    pub(super) what: Vec<String>,
    pub(super) why: String,
}

/// All that a search may choose.
pub(super) struct SearchSpace {
    request: SearchRequest,
    /// The rate of the request, before it was fitted to the world.
    pub(super) requested_rate: Option<f64>,
    pub(super) system: System,
    pub(super) world: World,
    pub(super) effort: Effort,
    pub(super) workloads: Vec<String>,
    pub(super) faults: Vec<FaultSelector>,
    /// Set if partitions were asked for, and can also cut off the clients. A single node has no others.
    may_cut_clients: bool,
    /// Set if the nodes cannot be asked for their leader, but their messages have shown one.
    pub(super) has_leader_by_traffic: bool,
    /// What may happen to the messages of any type, if the world sees single messages.
    message_effects: Option<Vec<MessageEffect>>,
    /// False if tests with spare workers get no more than other tests may have.
    admits_many_workers: bool,
    pub(super) nodes: Vec<(usize, u32)>,
    pub(super) parameters: BTreeMap<String, Vec<ParameterValue>>,
    pub(super) left_out: Vec<LeftOut>,
    /// The first thing that the user has named, and that the search has to do without.
    pub(super) omission: Option<Doubt>,
}

impl SearchRequest {
    /// Gives it the usual rate of a world, unless the user has chosen one.
    fn moderate_rate(&mut self, world: World) {
        if !self.is_fixed {
            self.base.rate = world.usual_test(self.base.system.clone(), None, 0).rate;
            self.overrides.apply_to(&mut self.base);
        }
        self.base.rate.get_or_insert(RATE_WITHOUT_LIMIT);
    }
}

impl SearchSpace {
    pub(super) fn new(mut request: SearchRequest, world: World) -> Result<SearchSpace, Failure> {
        request.base.script.clear();
        request.base.faults.clear();
        request.base.first_leader = None;
        // A drawn script is longer than its run on purpose, and may wait for cues that do not come.
        request.base.overtime.get_or_insert_default();

        // Recording may change a run, and a test of the corpus has to give the same run again where it can.
        request.base.record_files |= world.repeats_exactly() && world.can_record_files();

        let effort = Effort::new(world.cost(), world.repeats_exactly());
        let requested_rate = request.base.rate;
        if effort.limits_operations() {
            request.moderate_rate(world);
        }

        let (system, _) = request.base.resolve(world.backend())?;
        let mut space = SearchSpace {
            nodes: node_counts(&request, &system),
            parameters: if request.is_fixed { BTreeMap::new() } else { system.explored_parameters() },
            // A client program needs a process for each worker.
            admits_many_workers: !system.clients().has_program(),
            request,
            requested_rate,
            system,
            world,
            effort,
            workloads: Vec::new(),
            faults: Vec::new(),
            may_cut_clients: false,
            has_leader_by_traffic: false,
            message_effects: None,
            left_out: Vec::new(),
            omission: None,
        };

        space.choose_workloads()?;
        space.choose_faults()?;
        space.message_effects = space.find_message_effects();

        // An option that no run could have is refused now, and not by each run.
        world.workload(&space.with_overrides(space.plain_test()))?;
        Ok(space)
    }

    fn choose_workloads(&mut self) -> Result<(), Failure> {
        let base = &self.request.base;

        // The plan of a client program is in no list, and that program knows no other operations.
        let has_only_one = self.system.is_maelstrom() || base.workload_info().is_none();
        if self.request.is_fixed || self.request.workload.is_some() || has_only_one {
            self.workloads = vec![base.workload.clone()];
            return Ok(());
        }

        let system = &self.system;
        let promises = |level| system.promises.as_ref().is_none_or(|all| all.reads.iter().any(|it| it.implies(level)));
        let supported = client_binding(system).workloads();
        let lacking = system.lacking_extensions(self.request.file.as_deref())?;

        let named = self.request.faults.iter().flat_map(|set| self.world.faults(set, &base.system));
        let named: Vec<Fault> = named.map(|selector| selector.example()).collect();

        let mut broken = Vec::new();
        let mut unfit = Vec::new();
        let mut undeclared = Vec::new();

        for info in registry::list().iter().filter(|info| supported.contains(&info.name)) {
            let is_promised = match info.demand() {
                Demand::Eventual => promises(Promise::Eventual),
                Demand::Strong => promises(Promise::Strong),
                Demand::Impossible => false,
            };
            let spec = TestSpec { workload: info.name.to_owned(), ..base.clone() };
            let is_disturbed = named.iter().any(|fault| fault.disturbs(info.name, self.world.backend()));

            if lacking.contains(&info.name) {
                undeclared.push(spec.workload);
            } else if !is_promised {
                broken.push(spec.workload);
            } else if is_disturbed || spec.workload_over(client_binding(system)).is_err() {
                unfit.push(spec.workload);
            } else {
                self.workloads.push(spec.workload);
            }
        }

        self.leave_out(broken, "they check more than the system promises; name one with --workload");
        self.leave_out(undeclared, "the system file does not list them under `extensions`");
        self.leave_out(unfit, "the given options do not apply to them");
        if self.workloads.is_empty() {
            let name = &self.system.name;
            let sentence = format!("`{name}` promises nothing that a workload checks: name one with --workload");
            return Err(Failure::BadArguments(sentence));
        }
        Ok(())
    }

    fn choose_faults(&mut self) -> Result<(), Failure> {
        let named = self.request.faults.as_ref().map(|set| self.world.faults(set, &self.request.base.system));
        if let Some(named) = &named {
            let spec = TestSpec { faults: named.clone(), nodes: self.fewest_nodes(), ..self.request.base.clone() };
            self.world.workload(&spec)?;
        }

        let cut_of_clients = PartitionFault(PartitionShape::LeaderFromClients).into();
        let has_client_links = self.world.can_inject(&cut_of_clients) && !self.system.is_maelstrom();

        // Episodes choose their own moments, so only the kind of `kill@point` counts.
        let is_named = named.is_some();
        for selector in named.unwrap_or_else(|| self.all_faults()).iter().flat_map(|it| it.for_system(&self.system)) {
            let selector =
                if matches!(selector, FaultSelector::On(_)) { selector } else { FaultSelector::Any(selector.kind()) };
            let changes_members = matches!(&selector, FaultSelector::On(Fault::Action(it)) if it.name == MEMBER_ACTION);
            let needs_peer = selector.needs_two_nodes()
                || !is_named && matches!(selector, FaultSelector::Any(FaultKind::Reset | FaultKind::Packets));
            let is_possible = (self.fewest_nodes() > 1 || !needs_peer) && (is_named || !changes_members);

            self.may_cut_clients |= has_client_links && selector == FaultSelector::Any(FaultKind::Partition);
            if is_possible && !self.faults.contains(&selector) {
                self.faults.push(selector);
            }
        }

        if !is_named {
            let tolerated = self.system.tolerated_faults(self.request.file.as_deref())?;
            let kinds: Vec<FaultKind> =
                FaultKind::ALL.iter().copied().filter(|kind| !tolerated.contains(kind)).collect();
            self.remove_faults(&kinds, "the system file does not list them under `tolerates`");

            let is_unused = |kind: &&FaultKind| kind.supports(self.world.backend()) && !self.has(**kind);
            let unused = NAMED_ONLY.iter().filter(is_unused).map(ToString::to_string).collect();
            self.leave_out(unused, "they destroy data or change the members, so --faults has to name them");
        }
        self.require_faults()
    }

    /// Returns all faults that destroy no data: those of `all`, preemptions, the system's actions, and its other releases.
    fn all_faults(&self) -> Vec<FaultSelector> {
        let system = &self.system;
        let further = [
            (FaultKind::Action, true),
            (FaultKind::Preempt, true),
            (FaultKind::Upgrade, system.upgrade.is_some()),
            (FaultKind::Downgrade, system.downgrade.is_some()),
            // A program may not survive these, but a system must where a usual test has them.
            (FaultKind::Member, system.membership.is_some() && FaultKind::Member.is_default(self.world.backend())),
            (FaultKind::Restore, system.backup.is_some() && FaultKind::Restore.is_default(self.world.backend())),
        ];
        let further =
            further.into_iter().filter(|(kind, is_declared)| *is_declared && kind.supports(self.world.backend()));
        let all = self.world.faults(&FaultSet::All, &self.request.base.system).into_iter();
        let usual = all.filter(|selector| matches!(selector, FaultSelector::Any(_)));
        usual.chain(further.map(|(kind, _)| FaultSelector::Any(kind))).collect()
    }

    /// Fails if no fault is left.
    pub(super) fn require_faults(&self) -> Result<(), Failure> {
        if self.faults.is_empty() {
            let sentence =
                "no fault is left to search with: name others with --faults, or run `grudge test --faults none`";
            return Err(Failure::BadArguments(sentence.to_owned()));
        }
        Ok(())
    }

    pub(super) fn remove_faults(&mut self, kinds: &[FaultKind], why: &str) {
        let removed = self.kinds().into_iter().filter(|kind| kinds.contains(kind));
        self.leave_out(removed.map(|kind| kind.to_string()).collect(), why);
        self.faults.retain(|selector| !kinds.contains(&selector.kind()));
        self.may_cut_clients &= !kinds.contains(&FaultKind::Partition);
    }

    /// Leaves an action out, unless the user has named actions or it is the only fault.
    pub(super) fn remove_action(&mut self, name: &str, why: &str) {
        let is_meant =
            |selector: &FaultSelector| matches!(selector, FaultSelector::On(Fault::Action(it)) if it.name == name);
        if self.is_named(FaultKind::Action) || self.faults.iter().all(is_meant) || !self.faults.iter().any(is_meant) {
            return;
        }

        self.faults.retain(|selector| !is_meant(selector));
        self.leave_out(vec![format!("the action `{name}`")], why);
    }

    pub(super) fn leave_out(&mut self, what: Vec<String>, why: &str) {
        if !what.is_empty() {
            self.left_out.push(LeftOut { what, why: why.to_owned() });
        }
    }

    /// Returns the kinds of its faults, in their usual order.
    pub(super) fn kinds(&self) -> Vec<FaultKind> {
        FaultKind::ALL.iter().copied().filter(|kind| self.has(*kind)).collect()
    }

    /// Returns true if it has this kind of fault because the request names it.
    pub(super) fn is_named(&self, kind: FaultKind) -> bool {
        self.has(kind) && matches!(self.request.faults, Some(FaultSet::These(_)))
    }

    pub(super) fn has(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|selector| selector.kind() == kind)
    }

    /// Returns true if this search could have drawn the fault.
    fn allows(&self, fault: &Fault) -> bool {
        // The clients of some systems cannot be cut off.
        if *fault == PartitionFault(PartitionShape::AllFromClients).into()
            && !self.faults.contains(&FaultSelector::On(fault.clone()))
        {
            return false;
        }

        self.faults.iter().any(|selector| match selector {
            FaultSelector::On(named) => named.kind() == fault.kind() && named.selection() == fault.selection(),
            _ => selector.kind() == fault.kind(),
        })
    }

    /// Returns the kinds of crashes that may hit any node at a file operation.
    pub(super) fn crashes_at_calls(&self) -> Vec<FaultKind> {
        if !self.world.can_record_files() {
            return Vec::new();
        }
        FaultKind::CRASHES.into_iter().filter(|kind| self.faults.contains(&FaultSelector::Any(*kind))).collect()
    }

    /// Returns true if its tests can crash a node at its first start. An `init` would run then, too, and is no server.
    pub(super) fn has_first_starts(&self) -> bool {
        self.system.can_start_anew() && self.system.init.is_empty() && !self.crashes_at_calls().is_empty()
    }

    /// Returns the ways in which a file operation may fail.
    pub(super) fn errors_at_calls(&self) -> Vec<ErrorForm> {
        if !self.faults.contains(&FaultSelector::Any(FaultKind::Disk)) {
            return Vec::new();
        }

        let at_followers = self.has_followers().then_some(ErrorForm::AtFollowers);
        [ErrorForm::Lasting, ErrorForm::Brief].into_iter().chain(at_followers).collect()
    }

    /// Returns what may happen to the messages of any type.
    pub(super) fn message_effects(&self) -> &[MessageEffect] {
        self.message_effects.as_deref().unwrap_or_default()
    }

    /// Returns true if single messages are seen, and so can take time.
    pub(super) fn sees_messages(&self) -> bool {
        self.message_effects.is_some()
    }

    fn find_message_effects(&self) -> Option<Vec<MessageEffect>> {
        if !self.world.can_observe(Observation::Sent(String::new()), &self.base().system) {
            return None;
        }

        // The faults of packets do all of this to messages, only not by their type.
        let has_all = self.faults.contains(&FaultSelector::Any(FaultKind::Packets));

        let is_meant = |effect: MessageEffect, selector: &FaultSelector| match selector {
            // Maelstrom makes no duplicates, so a program need not expect them.
            FaultSelector::Any(FaultKind::Messages) => effect != MessageEffect::Duplicate,
            FaultSelector::On(Fault::Messages(it)) => {
                it.effect == effect && it.kind.is_none() && it.targets == Targets::All
            }
            _ => false,
        };
        let effects = MessageEffect::value_variants().iter().copied();
        Some(
            effects
                .filter(|effect| has_all || self.faults.iter().any(|selector| is_meant(*effect, selector)))
                .collect(),
        )
    }

    /// Returns true if this search could have drawn all faults of a script.
    pub(super) fn allows_script(&self, script: &[Step]) -> bool {
        let is_first_start = |step: &Step| {
            step.when == Trigger::At(Duration::ZERO)
                && step.fault == WipeFault(Targets::All).into()
                && self.has_first_starts()
        };
        let first = usize::from(script.first().is_some_and(is_first_start));
        script[first..].iter().all(|step| self.may_inject(&step.fault))
    }

    /// Checks that this search may inject all faults of a test, and that its world and its system support them.
    pub(super) fn check_test(&self, spec: &TestSpec) -> Result<(), String> {
        if !self.allows_script(&spec.script) {
            return Err("it has a fault that is not among those of the search; see --faults".to_owned());
        }
        self.world.workload(spec).map(drop).map_err(|failure| failure.to_string())
    }

    /// Returns true if this search may inject a fault, and the cluster of a test has its targets, such as a leader.
    pub(super) fn can_aim(&self, when: &Trigger, fault: &Fault, spec: &TestSpec) -> bool {
        self.check_aim(when, fault, spec).is_ok()
    }

    /// Checks the same, and gives the reason if it fails.
    pub(super) fn check_aim(&self, when: &Trigger, fault: &Fault, spec: &TestSpec) -> Result<(), String> {
        if spec.nodes == 1 && fault.needs_two_nodes() {
            return Err("its fault needs two nodes".to_owned());
        }

        let script = vec![Step::new(when.clone(), fault.clone(), Duration::ZERO)];
        self.check_test(&TestSpec { script, ..spec.clone() })
    }

    /// Returns true if this search may inject a fault.
    pub(super) fn may_inject(&self, fault: &Fault) -> bool {
        self.allows(fault) || self.implies(fault)
    }

    /// Returns true for a fault that comes with those of the search, although none of them is of its kind.
    fn implies(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Partition(_) => self.may_cut_clients && !fault.needs_two_nodes(),
            Fault::Stall(_) => !self.crashes_at_calls().is_empty(),
            Fault::Messages(fault) => {
                let is_latency =
                    fault.effect == MessageEffect::Delay && fault.share.is_none() && !fault.distribution.is_constant();
                self.message_effects().contains(&fault.effect) || is_latency && self.sees_messages()
            }
            _ => false,
        }
    }

    /// Returns a fault of the search that makes the other nodes replace their leader, if it has one.
    pub(super) fn deposition(&self) -> Option<Fault> {
        // A kill closes connections, which some systems notice long before a timeout.
        let faults: [Fault; 2] = [PartitionFault(PartitionShape::Leader).into(), KillFault(Targets::Leader).into()];
        faults.into_iter().find(|fault| self.has_followers() && self.allows(fault))
    }

    /// Returns all that the episodes of a test can be drawn from.
    pub(super) fn palette<'a>(&'a self, spec: &TestSpec, scale: TimeScale, cues: &'a Cues) -> Palette<'a> {
        let lock_holder = spec.workload_info().is_some_and(|info| info.takes_locks);
        let roles = KnownRoles { leader: self.has_leader(), lock_holder, nodes: spec.nodes };
        Palette {
            faults: &self.faults,
            may_cut_clients: self.may_cut_clients,
            message_effects: self.message_effects.as_deref(),
            nodes: spec.nodes,
            roles,
            backend: self.world.backend(),
            scale,
            tempo: Tempo::Slow,
            cues,
            operations: &[],
        }
    }

    /// Gives a test the time to finish its script, unless the user has set the length of all runs.
    pub(super) fn fitted_to_script(&self, spec: TestSpec, estimate: Duration) -> TestSpec {
        if self.given_time().is_some() {
            return self.with_overrides(spec);
        }

        let least = self.world.time_for_script(&spec.script, estimate);
        let time = with_margin(least.max(estimate / 4));
        let overtime = Some(with_margin(estimate) * MAX_PROLONGATION);
        self.with_overrides(TestSpec { time, overtime, ..spec })
    }

    /// Returns a hash of the system's description, with its release.
    pub(super) fn system_hash(&self) -> u32 {
        crc32fast::hash(toml::to_string(&self.system).unwrap_or_default().as_bytes())
    }

    pub(super) fn has_leader(&self) -> bool {
        self.has_leader_by_traffic || self.can_ask_for_leader()
    }

    pub(super) fn can_ask_for_leader(&self) -> bool {
        self.system.clients().leaders() == LeaderDiscovery::Known
    }

    /// Returns true if the nodes are different services, and no replicas of one.
    pub(super) fn is_application(&self) -> bool {
        self.system.roles.fixed_size().is_some() && !self.has_leader()
    }

    fn has_followers(&self) -> bool {
        self.has_leader() && self.fewest_nodes() > 1
    }

    pub(super) fn fewest_nodes(&self) -> usize {
        self.nodes.iter().map(|(nodes, _)| *nodes).min().unwrap_or(self.request.base.nodes)
    }

    /// Returns the test that the user has given, without faults.
    pub(super) fn base(&self) -> &TestSpec {
        &self.request.base
    }

    /// Returns a test without faults, and with nothing unusual.
    pub(super) fn plain_test(&self) -> TestSpec {
        let base = self.base();
        let workload = if self.workloads.contains(&base.workload) { &base.workload } else { &self.workloads[0] };
        TestSpec { workload: workload.clone(), ..base.clone() }
    }

    /// Returns the workloads that get most of the runs. The usual one is listed twice, and so drawn twice as often.
    pub(super) fn main_workloads(&self) -> Vec<String> {
        let usual = self.plain_test().workload;
        let others = self.workloads.iter().filter(|name| MAIN_WORKLOADS.contains(&name.as_str()));
        [usual.clone(), usual].into_iter().chain(others.cloned()).collect()
    }

    /// Returns its workload that draws from the whole API of its protocol, if it has one.
    pub(super) fn api_workload(&self) -> Option<&'static WorkloadInfo> {
        registry::list()
            .iter()
            .find(|info| info.whole_api().is_some() && self.workloads.iter().any(|it| it == info.name))
    }

    /// Returns the workloads that get most of the other runs.
    pub(super) fn basic_workloads(&self) -> Vec<String> {
        self.workloads.iter().filter(|name| BASIC_WORKLOADS.contains(&name.as_str())).cloned().collect()
    }

    /// Returns a plain test of a cluster of this size, with as many workers for each node as the usual one has.
    pub(super) fn plain_test_of(&self, nodes: usize) -> TestSpec {
        let plain = self.plain_test();
        let concurrency = (plain.concurrency * nodes).div_ceil(plain.nodes);
        self.with_overrides(TestSpec { nodes, concurrency, ..plain })
    }

    /// Returns a plain test of the smallest cluster, with just enough load to show whether each node serves.
    pub(super) fn light_test(&self) -> TestSpec {
        let plain = self.plain_test_of(self.fewest_nodes());
        if self.is_fixed() {
            return plain;
        }

        let concurrency = self.served_nodes(&plain).max(LIGHT_WORKERS);
        let rate = plain.rate.map_or(LIGHT_RATE, |rate| rate.min(LIGHT_RATE));
        let light = self.with_overrides(TestSpec { concurrency, rate: Some(rate), ..plain.clone() });
        self.if_supported(light).unwrap_or(plain)
    }

    /// Gives a test at least this rate, unless the user has chosen one. An application keeps its usual rate, since each
    /// of its operations passes through several services, and may leave work in a queue.
    pub(super) fn with_rate_of_at_least(&self, least: f64, spec: TestSpec) -> TestSpec {
        if self.is_fixed() || self.is_application() {
            return spec;
        }
        self.with_overrides(TestSpec { rate: spec.rate.map(|rate| rate.max(least)), ..spec })
    }

    /// Returns the number of the nodes of a test that have workers. Most nodes of an application serve no clients.
    fn served_nodes(&self, spec: &TestSpec) -> usize {
        self.system.roles.fixed_size().and_then(|_| spec.options().nodes).unwrap_or(spec.nodes)
    }

    /// Draws the size of the cluster for a test with this workload.
    pub(super) fn draw_nodes(&self, workload: &str, rng: &mut ChaCha8Rng) -> usize {
        // A cluster whose voters change has no usual size.
        let weight = |&(_, usual): &(usize, u32)| if workload == "reconfig" { 1 } else { usual };
        self.nodes.choose_weighted(rng, weight).map_or(self.base().nodes, |(nodes, _)| *nodes)
    }

    /// Draws the settings of a test with this workload and so many nodes.
    pub(super) fn draw_settings(
        &self,
        workload: String,
        nodes: usize,
        scale: TimeScale,
        rng: &mut ChaCha8Rng,
    ) -> TestSpec {
        let mut spec = TestSpec { workload, nodes, ..self.base().clone() };
        if self.request.is_fixed {
            return spec;
        }

        spec.concurrency = (self.served_nodes(&spec) * draw(WORKERS_PER_NODE, 1, rng) as usize).max(MIN_WORKERS);
        spec.rate = Some(self.draw_rate(&spec.workload, scale, rng));

        spec.keys = match KEYS[rng.random_range(0..KEYS.len() as u32) as usize] {
            Keys::One => Some(1),
            Keys::Few => Some(draw(FEW_KEYS, 1, rng) as usize),
            Keys::Usual => None,
        };

        if self.can_use_spare_workers(&spec) && SPARE_WORKERS.draw(rng) {
            spec = self.with_spare_workers(spec, scale);
        }

        // Half of the tests have a short timeout.
        let election = u64::try_from(scale.election.as_millis()).unwrap_or(u64::MAX);
        if rng.random() {
            let timeout = draw(SHORT_TIMEOUT_ELECTIONS, election, rng).max(MIN_TIMEOUT_MILLIS);
            spec.timeout = spec.timeout.min(milliseconds(timeout));
        }

        if BURSTS.draw(rng) {
            spec.burst = Some(milliseconds(draw(BURST_ELECTIONS, election, rng)));
            spec.lull = Some(milliseconds(draw(BURST_ELECTIONS, election, rng)));
        }

        self.draw_parameters(&mut spec, rng);

        let bytes = draw(LARGE_VALUE_BYTES, 1, rng) as usize;
        if LARGE_VALUES.draw(rng) {
            spec = self.with_values_of(bytes, spec);
        }
        if RESUMING_CLIENTS.draw(rng) && !self.system.clients().has_program() {
            spec = self.if_supported(TestSpec { resume: true, ..spec.clone() }).unwrap_or(spec);
        }
        self.with_overrides(spec)
    }

    /// Draws the parameters of the system for a test. Each keeps its default in half of the tests.
    pub(super) fn draw_parameters(&self, spec: &mut TestSpec, rng: &mut ChaCha8Rng) {
        for (name, values) in &self.parameters {
            if let Some(value) = values.choose(rng)
                && rng.random()
            {
                spec.parameters.insert(name.clone(), value.clone());
            }
        }
    }

    /// Returns true if spare workers may show more.
    pub(super) fn can_use_spare_workers(&self, spec: &TestSpec) -> bool {
        !self.is_fixed() && self.effort.has_spare_workers && spec.workload == REGISTER_WORKLOAD && spec.nodes > 1
    }

    /// Gives a test so many workers that some stay free while the others wait for a leader that is cut off. Only those
    /// see what it answers between the election of its successor and its own resignation. That time is short, so they
    /// share a single key.
    pub(super) fn with_spare_workers(&self, spec: TestSpec, scale: TimeScale) -> TestSpec {
        let concurrency = match self.admits_many_workers {
            true => WORKERS_WITH_SPARE_ONES,
            false => spec.nodes * *WORKERS_PER_NODE.end() as usize,
        };

        let lasting_rate = concurrency as f64 / (ELECTIONS_WITH_SPARE_WORKERS * scale.election).as_secs_f64();
        let rate = lasting_rate.ceil().min(MAX_RATE_WITH_SPARE_WORKERS);
        TestSpec { concurrency, rate: Some(rate), keys: Some(1), ..spec }
    }

    /// Gives later tests fewer spare workers if this one has had many.
    pub(super) fn give_up_many_workers(&mut self, spec: &TestSpec) {
        let is_drawn = spec.concurrency == WORKERS_WITH_SPARE_ONES && !self.request.overrides.has_concurrency();
        if !self.admits_many_workers || !is_drawn || !self.can_use_spare_workers(spec) {
            return;
        }

        self.admits_many_workers = false;
        let why = "no fault could be injected with them; the nodes may admit only a few connections";
        self.leave_out(vec![format!("{WORKERS_WITH_SPARE_ONES} clients")], why);
    }

    fn draw_rate(&self, workload: &str, scale: TimeScale, rng: &mut ChaCha8Rng) -> f64 {
        let is_of_api = self.api_workload().is_some_and(|info| info.name == workload);
        let ranges = if is_of_api { self.effort.api_rates } else { self.effort.rates };
        let (range, _) = ranges.choose_weighted(rng, |(_, weight)| *weight).expect("there are rates");
        let rate = log_uniform(rng, range.start, range.end) as f64;

        let slowness = scale.election.div_duration_f64(BRISK_ELECTION);
        (rate / slowness.clamp(1.0, self.effort.max_slowdown)).ceil()
    }

    /// Gives a test a workload in which no later write hides that one was lost, if the search has such a workload.
    pub(super) fn showing_each_loss(&self, spec: TestSpec) -> TestSpec {
        self.preferring(GROWING_WORKLOAD, spec)
    }

    /// Gives a test this workload, if the search has it.
    pub(super) fn preferring(&self, workload: &str, spec: TestSpec) -> TestSpec {
        let name = self.workloads.iter().find(|name| *name == workload);
        name.and_then(|name| self.if_supported(TestSpec { workload: name.clone(), ..spec.clone() })).unwrap_or(spec)
    }

    /// Gives a test values of this size, if its workload can have them.
    pub(super) fn with_values_of(&self, bytes: usize, spec: TestSpec) -> TestSpec {
        let larger =
            spec.workload_info().and_then(|_| self.if_supported(TestSpec { value_size: Some(bytes), ..spec.clone() }));
        larger.unwrap_or(spec)
    }

    fn if_supported(&self, spec: TestSpec) -> Option<TestSpec> {
        spec.workload_over(client_binding(&self.system)).ok()?;
        Some(spec)
    }

    /// Sets the options that the user has given.
    pub(super) fn with_overrides(&self, mut spec: TestSpec) -> TestSpec {
        self.request.overrides.apply_to(&mut spec);
        spec
    }

    /// Returns the length of all runs, if the user has given one.
    pub(super) fn given_time(&self) -> Option<Duration> {
        self.request.overrides.given_time().map(SignedDuration::unsigned_abs)
    }

    /// Returns true if the user has set the duration of faults, or the pause between them.
    pub(super) fn has_given_fault_times(&self) -> bool {
        let given = self.with_overrides(TestSpec { fault_gap: None, fault_hold: None, ..self.base().clone() });
        given.fault_gap.is_some() || given.fault_hold.is_some()
    }

    pub(super) fn is_of_front_ends(&self) -> bool {
        self.request.is_of_front_ends
    }

    /// Returns true if only the faults vary.
    pub(super) fn is_fixed(&self) -> bool {
        self.request.is_fixed
    }
}

/// Returns the sizes of clusters to try. A system with roles, or without a quorum, keeps its own.
fn node_counts(request: &SearchRequest, system: &System) -> Vec<(usize, u32)> {
    let usual = request.base.nodes;
    let is_given = request.is_fixed || request.overrides.nodes.is_some();
    if is_given || !system.roles.is_empty() || NODES.iter().all(|(nodes, _)| *nodes != usual) {
        return vec![(usual, 1)];
    }
    NODES.into_iter().filter(|(nodes, _)| *nodes <= system.nodes.most).collect()
}

/// Draws a number from a range that is given in this unit. Each order of magnitude is as likely as any other.
fn draw(range: RangeInclusive<u64>, unit: u64, rng: &mut ChaCha8Rng) -> u64 {
    log_uniform(rng, range.start() * unit, range.end() * unit)
}

/// Returns a whole number of seconds that is at least one more than a time.
fn with_margin(time: Duration) -> SignedDuration {
    milliseconds(1_000 * (time.as_secs() + 2))
}

fn milliseconds(count: u64) -> SignedDuration {
    SignedDuration::from_millis(count.cast_signed())
}
