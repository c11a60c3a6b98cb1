//! The space of a search: the workloads, faults and settings that it chooses from.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_workloads::registry;
use grudge_workloads::workload::Demand;
use jiff::SignedDuration;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use crate::console::exit::Failure;
use crate::fault::{BackendKind, Fault, FaultKind};
use crate::lab::Abilities;
use crate::nemesis::episodes::{TimeScale, log_uniform};
use crate::nemesis::{FaultSelector, FaultSet};
use crate::spec::{Overrides, TestSpec};
use crate::system::{LeaderDiscovery, MEMBER_ACTION, ParameterValue, Promise, System};

/// Workloads that show most defects of replication, beside the system's own. They get most of the runs.
const MAIN_WORKLOADS: [&str; 3] = ["set", "set-eventual", "reconfig"];
/// Workloads that each test another part of a server. The rest mostly use those parts in other ways.
const BASIC_WORKLOADS: [&str; 10] =
    ["lease", "watch", "session", "multi", "lock", "log", "list-append", "container", "ttl", "persistent-watch"];
/// The sizes of clusters with their weights. Most defects need only three nodes, and show soonest with them.
const NODES: [(usize, u32); 3] = [(3, 16), (4, 1), (5, 3)];
/// The weight of four nodes if the voters change. Only an even number of voters can fall into two halves that are each a
/// majority after a single change.
const FOUR_WITH_CHANGES: u32 = 24;

/// Operations a second, with their weights. A simulation costs by its operations, so each of its ranges gets about
/// the same processor time. A real run costs mostly by its length.
const CHEAP_RATES: &[(Range<u64>, u32)] = &[(5..15, 16), (15..45, 18), (45..135, 6), (135..400, 1)];
const COSTLY_RATES: &[(Range<u64>, u32)] = &[(15..45, 12), (45..135, 4), (135..400, 1)];
/// A system whose elections take longer gets lower rates in simulation, so that a fault costs as many operations.
const BRISK_ELECTION: Duration = Duration::from_millis(400);

/// What the user has asked to search.
pub(crate) struct SearchRequest {
    /// The test that all others are made of. Its script is not used.
    pub(crate) base: TestSpec,
    /// Set if only the faults of that test may vary.
    pub(crate) is_fixed: bool,
    /// The only workload, if one is named.
    pub(crate) workload: Option<String>,
    pub(crate) faults: Option<FaultSet>,
    /// Options that hold for all runs.
    pub(crate) overrides: Overrides,
}

/// Something that the search does not try.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LeftOut {
    pub(super) what: Vec<String>,
    pub(super) why: String,
}

/// All that a search may choose.
pub(super) struct SearchSpace {
    request: SearchRequest,
    pub(super) system: System,
    pub(super) backend: BackendKind,
    pub(super) abilities: Abilities,
    pub(super) workloads: Vec<String>,
    pub(super) faults: Vec<FaultSelector>,
    pub(super) nodes: Vec<(usize, u32)>,
    pub(super) parameters: BTreeMap<String, Vec<ParameterValue>>,
    pub(super) left_out: Vec<LeftOut>,
}

impl SearchSpace {
    pub(super) fn new(mut request: SearchRequest, backend: BackendKind) -> Result<SearchSpace, Failure> {
        request.base.script.clear();
        request.base.faults.clear();
        request.base.first_leader = None;
        // A drawn script is longer than its run on purpose, and may wait for cues that do not come.
        request.base.overtime.get_or_insert_default();

        let (system, _) = request.base.resolve(backend)?;
        let mut space = SearchSpace {
            nodes: node_counts(&request, &system),
            parameters: if request.is_fixed { BTreeMap::new() } else { system.explored_parameters() },
            request,
            system,
            backend,
            abilities: Abilities::of(backend),
            workloads: Vec::new(),
            faults: Vec::new(),
            left_out: Vec::new(),
        };

        space.choose_workloads()?;
        space.choose_faults()?;

        // An option that no run could have is refused now, and not by each run.
        space.with_overrides(space.plain_test()).resolve(backend)?;
        Ok(space)
    }

    fn choose_workloads(&mut self) -> Result<(), Failure> {
        let base = &self.request.base;
        if self.request.is_fixed || self.request.workload.is_some() || self.system.is_maelstrom() {
            self.workloads = vec![base.workload.clone()];
            return Ok(());
        }

        let system = &self.system;
        let promises = |level| system.promises.as_ref().is_none_or(|all| all.reads.iter().any(|it| it.implies(level)));
        let supported = system.client_binding().workloads();
        let mut broken = Vec::new();
        let mut unfit = Vec::new();
        let mut undeclared = Vec::new();

        if let Some(wrong) = system.wrong_extensions().into_iter().next() {
            return Err(Failure::BadArguments(wrong));
        }

        for info in registry::list().iter().filter(|info| supported.contains(&info.name)) {
            let is_promised = match info.demand() {
                Demand::Eventual => promises(Promise::Eventual),
                Demand::Strong => promises(Promise::Strong),
                Demand::Impossible => false,
            };
            let spec = TestSpec { workload: info.name.to_owned(), ..base.clone() };
            match is_promised {
                _ if info.is_extension() && !system.extensions.contains(&spec.workload) => {
                    undeclared.push(spec.workload);
                }
                false => broken.push(spec.workload),
                true if spec.workload_over(system.client_binding()).is_err() => unfit.push(spec.workload),
                true => self.workloads.push(spec.workload),
            }
        }

        self.leave_out(broken, "they check more than the system promises; name one with --workload");
        self.leave_out(undeclared, "the system's file does not list them under `extensions`");
        self.leave_out(unfit, "the given options do not apply to them");
        if self.workloads.is_empty() {
            let name = &self.system.name;
            let sentence = format!("`{name}` promises nothing that a workload checks: name one with --workload");
            return Err(Failure::BadArguments(sentence));
        }
        Ok(())
    }

    fn choose_faults(&mut self) -> Result<(), Failure> {
        let named = self.request.faults.as_ref().map(|set| set.choices_of(self.backend, &self.request.base.system));
        if let Some(named) = &named {
            let spec = TestSpec { faults: named.clone(), nodes: self.fewest_nodes(), ..self.request.base.clone() };
            spec.resolve(self.backend)?;
        }

        // Episodes choose their own moments, so only the kind of `kill@point` counts.
        let is_named = named.is_some();
        for selector in named.unwrap_or_else(|| self.all_faults()).iter().flat_map(|it| it.for_system(&self.system)) {
            let selector =
                if matches!(selector, FaultSelector::On(_)) { selector } else { FaultSelector::Any(selector.kind()) };
            let changes_members = matches!(&selector, FaultSelector::On(Fault::Action(it)) if it.name == MEMBER_ACTION);
            let is_possible =
                (self.fewest_nodes() > 1 || !selector.needs_two_nodes()) && (is_named || !changes_members);
            if is_possible && !self.faults.contains(&selector) {
                self.faults.push(selector);
            }
        }

        if let Some(tolerated) = self.system.tolerates.as_ref().filter(|_| !is_named) {
            if let Some(wrong) = self.system.wrong_tolerated(&FaultKind::names()).into_iter().next() {
                return Err(Failure::BadArguments(wrong));
            }

            let kinds = self.kinds().into_iter().filter(|kind| !tolerated.iter().any(|name| name == kind.name()));
            let kinds: Vec<FaultKind> = kinds.collect();
            self.remove_faults(&kinds, "the system's file does not list them under `tolerates`");
        }
        self.require_faults()
    }

    /// Returns all faults that destroy no data: those of `all`, the system's actions, and its other releases.
    fn all_faults(&self) -> Vec<FaultSelector> {
        let system = &self.system;
        let further = [
            (FaultKind::Action, true),
            (FaultKind::Upgrade, system.upgrade.is_some()),
            (FaultKind::Downgrade, system.downgrade.is_some()),
        ];
        let further = further.into_iter().filter(|(kind, is_declared)| *is_declared && kind.supports(self.backend));
        let all = FaultSet::All.choices_of(self.backend, &self.request.base.system).into_iter();
        let usual = all.filter(|selector| matches!(selector, FaultSelector::Any(_)));
        usual.chain(further.map(|(kind, _)| FaultSelector::Any(kind))).collect()
    }

    /// Fails if no fault is left.
    pub(super) fn require_faults(&self) -> Result<(), Failure> {
        match self.faults.is_empty() {
            true => Err(Failure::BadArguments(
                "no fault is left to search with: name others with --faults, or run `grudge test --faults none`"
                    .to_owned(),
            )),
            false => Ok(()),
        }
    }

    pub(super) fn remove_faults(&mut self, kinds: &[FaultKind], why: &str) {
        let removed = self.kinds().into_iter().filter(|kind| kinds.contains(kind));
        self.leave_out(removed.map(|kind| kind.to_string()).collect(), why);
        self.faults.retain(|selector| !kinds.contains(&selector.kind()));
    }

    pub(super) fn leave_out(&mut self, what: Vec<String>, why: &str) {
        self.left_out.extend((!what.is_empty()).then(|| LeftOut { what, why: why.to_owned() }));
    }

    /// Returns the kinds of its faults, in their usual order.
    pub(super) fn kinds(&self) -> Vec<FaultKind> {
        FaultKind::ALL.iter().copied().filter(|kind| self.has(*kind)).collect()
    }

    pub(super) fn has(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|selector| selector.kind() == kind)
    }

    /// Returns true if this search could have drawn the fault.
    pub(super) fn allows(&self, fault: &Fault) -> bool {
        self.faults.iter().any(|selector| match selector {
            FaultSelector::On(named) => named.kind() == fault.kind() && named.selection() == fault.selection(),
            _ => selector.kind() == fault.kind(),
        })
    }

    pub(super) fn has_leader(&self) -> bool {
        self.system.leaders() == LeaderDiscovery::Known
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

    /// Returns the workloads that get most of the runs.
    pub(super) fn main_workloads(&self) -> Vec<String> {
        let usual = self.plain_test().workload;
        let others = self.workloads.iter().filter(|name| MAIN_WORKLOADS.contains(&name.as_str()));
        [usual.clone(), usual].into_iter().chain(others.cloned()).collect()
    }

    /// Returns the workloads that get most of the other runs.
    pub(super) fn basic_workloads(&self) -> Vec<String> {
        self.workloads.iter().filter(|name| BASIC_WORKLOADS.contains(&name.as_str())).cloned().collect()
    }

    /// Draws the settings of a test with this workload.
    pub(super) fn draw_settings(&self, workload: String, scale: TimeScale, rng: &mut ChaCha8Rng) -> TestSpec {
        let mut spec = TestSpec { workload, ..self.base().clone() };
        if self.request.is_fixed {
            return spec;
        }

        let changes_voters = spec.workload == "reconfig";
        let weight =
            |&(nodes, usual): &(usize, u32)| if changes_voters && nodes == 4 { FOUR_WITH_CHANGES } else { usual };

        spec.nodes = self.nodes.choose_weighted(rng, weight).map_or(spec.nodes, |(nodes, _)| *nodes);
        spec.concurrency = (spec.nodes * log_uniform(rng, 2, 7) as usize).max(4);
        spec.rate = Some(self.draw_rate(scale, rng));

        // At a low rate, operations meet only if there are very few keys.
        spec.keys = match rng.random_range(0..6) {
            0..2 => Some(1),
            2 => Some(log_uniform(rng, 2, 20) as usize),
            _ => None,
        };

        // With a short timeout, clients try again while the fault still lasts.
        let election = u64::try_from(scale.election.as_millis()).unwrap_or(u64::MAX);
        if rng.random() {
            spec.timeout = spec.timeout.min(milliseconds(log_uniform(rng, election, 3 * election).max(400)));
        }

        if rng.random_ratio(1, 8) {
            spec.burst = Some(milliseconds(log_uniform(rng, election, 6 * election)));
            spec.lull = Some(milliseconds(log_uniform(rng, election, 6 * election)));
        }

        for (name, values) in &self.parameters {
            if let Some(value) = values.choose(rng).filter(|_| rng.random()) {
                spec.parameters.insert(name.clone(), value.clone());
            }
        }

        let value_size = Some(log_uniform(rng, 100, 20_000) as usize);
        if rng.random_ratio(1, 10) {
            spec = self.if_supported(TestSpec { value_size, ..spec.clone() }).unwrap_or(spec);
        }
        if rng.random_ratio(1, 4) && self.system.client.is_empty() {
            spec = self.if_supported(TestSpec { resume: true, ..spec.clone() }).unwrap_or(spec);
        }
        self.with_overrides(spec)
    }

    fn draw_rate(&self, scale: TimeScale, rng: &mut ChaCha8Rng) -> f64 {
        let is_cheap = self.abilities.is_cheap;
        let ranges = if is_cheap { CHEAP_RATES } else { COSTLY_RATES };
        let (range, _) = ranges.choose_weighted(rng, |(_, weight)| *weight).expect("there are rates");
        let rate = log_uniform(rng, range.start, range.end) as f64;

        let slowness = if is_cheap { scale.election.div_duration_f64(BRISK_ELECTION) } else { 1.0 };
        (rate / slowness.clamp(1.0, 2.0)).ceil()
    }

    fn if_supported(&self, spec: TestSpec) -> Option<TestSpec> {
        spec.workload_over(self.system.client_binding()).is_ok().then_some(spec)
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

    /// Returns true if only the faults vary.
    pub(super) fn is_fixed(&self) -> bool {
        self.request.is_fixed
    }
}

/// Returns the sizes of clusters to try. A system with roles, or without a quorum, keeps its own.
fn node_counts(request: &SearchRequest, system: &System) -> Vec<(usize, u32)> {
    let usual = request.base.nodes;
    let is_given = request.is_fixed || request.overrides.nodes.is_some();
    if is_given || !system.roles.is_empty() || !(3..=5).contains(&usual) {
        return vec![(usual, 1)];
    }
    NODES.into_iter().filter(|(nodes, _)| *nodes <= system.nodes.most).collect()
}

fn milliseconds(count: u64) -> SignedDuration {
    SignedDuration::from_millis(count.cast_signed())
}
