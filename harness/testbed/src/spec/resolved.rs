//! A test together with its system, and all that can only be checked of both.

use std::borrow::Cow;

use grudge_cluster::fault::{self, BackendKind, Fault, PartitionFault, PartitionShape};
use grudge_console::exit::Failure;
use grudge_nemesis::episodes::Outline;
use grudge_nemesis::{FaultGenerator, FaultScheduler, FaultSelector, LeaderDiscovery, Step};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_system::{Release, System, SystemError, own_fault};
use grudge_workloads::workload::Workload;

use super::{TestSpec, to_std};
use crate::clients::client_binding;

/// A test whose system exists, and has the parameters and releases that the test chooses.
pub struct ResolvedTest<'a> {
    spec: &'a TestSpec,
    /// A copy only if the test or the program changes it.
    system: Cow<'a, System>,
}

impl TestSpec {
    /// Returns it with its system.
    ///
    /// # Errors
    /// The system is unknown, or does not have what the test chooses.
    pub fn resolved(&self) -> Result<ResolvedTest<'_>, SystemError> {
        let mut system = self.system.description()?;

        if !self.parameters.is_empty() {
            system.to_mut().set_parameters(&self.parameters)?;
        }
        if !own_fault::all().is_empty() {
            system.to_mut().add_own_faults();
        }
        if let Some(release) = &self.upgrade_to {
            system.to_mut().upgrade = Some(Release { release: Some(release.clone()), ..Release::default() });
        }

        system.check_releases().map_err(|cause| system.unusable(cause))?;
        Ok(ResolvedTest { spec: self, system })
    }
}

impl ResolvedTest<'_> {
    pub fn system(&self) -> &System {
        &self.system
    }

    pub(super) fn into_system(self) -> System {
        self.system.into_owned()
    }

    /// Builds its workload, if the backend supports the test. Does not check what is installed.
    pub fn workload_for(&self, backend: BackendKind) -> Result<Workload, Failure> {
        let ResolvedTest { spec, system } = self;
        if !backend.has_local_processes() && system.releases().used().next().is_some() {
            let cause = format!("a release {}: name the system without one", backend.lacks_it());
            return Err(system.unusable(cause).into());
        }

        if !backend.has_local_processes() && system.has_images() {
            return Err(system.unusable(format!("an `image` {}", backend.lacks_it())).into());
        }

        if !backend.has_local_processes() && system.is_maelstrom() {
            return Err(system.unusable(format!("Maelstrom's protocol {}", backend.lacks_it())).into());
        }
        if let Some(own) = system.workload.as_ref().filter(|own| system.is_maelstrom() && **own != spec.workload) {
            return Err(system
                .unusable(format!("its nodes are written for `{own}`, not for `{}`", spec.workload))
                .into());
        }

        system.check_nodes(spec.nodes)?;
        system.accept(&spec.bugs)?;
        self.check_faults(backend, system.replica)?;
        self.check_leaders(system.clients().leaders())?;
        system.check_compiled()?;

        spec.workload_to_run(client_binding(system))
    }

    /// Checks that the backend supports its faults, for replicas of that kind.
    pub fn check_faults(&self, backend: BackendKind, protocol: Option<ReplicaKind>) -> Result<(), Failure> {
        let spec = self.spec;
        if spec.nodes == 1 && !spec.faults.is_empty() && spec.faults.iter().all(FaultSelector::needs_two_nodes) {
            let sentence = "a cluster of one node cannot be partitioned: use more --nodes, or other --faults";
            return Err(Failure::BadArguments(sentence.to_owned()));
        }

        let nodes: Vec<String> = (1..=spec.nodes).map(|id| format!("n{id}")).collect();
        for choice in &spec.faults {
            let unknown = choice.node_names().into_iter().find(|name| !nodes.iter().any(|node| node == name));
            if let Some(name) = unknown {
                let sentence = format!("`{choice}`: unknown node `{name}`; the nodes are: {}", nodes.join(", "));
                return Err(Failure::BadArguments(sentence));
            }
            choice.check(backend, protocol).map_err(Failure::BadArguments)?;
        }

        for step in script(spec, Some(&self.system)) {
            step.check(backend, protocol, &nodes).map_err(Failure::BadArguments)?;

            let seen = step.check_observations(backend, self.system.is_maelstrom());
            seen.map_err(|why| Failure::BadArguments(format!("`{step}`: {why}")))?;
        }

        if spec.record_files && !backend.has_local_processes() {
            return Err(Failure::BadArguments(format!("`record-files` {}", backend.lacks_it())));
        }

        match &spec.first_leader {
            Some(_) if backend == BackendKind::Simulation => {
                return Err(Failure::BadArguments(format!("`first-leader` {}", backend.lacks_it())));
            }
            Some(name) if !nodes.contains(name) => {
                let sentence = format!("`first-leader`: unknown node `{name}`; the nodes are: {}", nodes.join(", "));
                return Err(Failure::BadArguments(sentence));
            }
            _ => {}
        }

        self.check_declared(backend).map_err(Failure::BadArguments)?;

        for step in &spec.script {
            let unknown = step.fault.client_numbers().iter().find(|client| **client >= spec.concurrency);
            if let Some(client) = unknown {
                let last = spec.concurrency - 1;
                let sentence = format!("`{step}`: unknown client {client}; the clients are 0 to {last}");
                return Err(Failure::BadArguments(sentence));
            }
        }

        Ok(())
    }

    /// Checks that the system declares the roles, actions and releases that its faults need.
    fn check_declared(&self, backend: BackendKind) -> Result<(), String> {
        let ResolvedTest { spec, system } = self;
        let roles = system.roles.named(spec.nodes);
        let names: Vec<&str> =
            roles.iter().filter(|role| !role.nodes.is_empty()).map(|role| role.name.as_str()).collect();

        let drawn = spec.faults.iter().map(FaultSelector::example);
        for fault in drawn.chain(spec.script.iter().map(|step| step.fault.clone())) {
            // The simulator of state machines knows the types of any system's messages.
            if !(backend == BackendKind::Simulation && matches!(fault, Fault::Messages(_))) {
                fault.check_system(system)?;
            }

            if fault.disturbs(&spec.workload, backend) {
                return Err(format!(
                    "`{fault}` changes what the workload `{}` checks: use another workload",
                    spec.workload
                ));
            }

            let named = match &fault {
                Fault::Partition(PartitionFault(PartitionShape::Between(link))) => link.roles().to_vec(),
                _ => Vec::from_iter(fault.role()),
            };
            if let Some(role) = named.into_iter().find(|role| !names.contains(role)) {
                let known = if names.is_empty() { "no node has one".to_owned() } else { names.join(", ") };
                return Err(format!(
                    "fault `{}`: `{role}` is not the name of a role ({known}); the other targets are {}",
                    fault.kind(),
                    fault::known_targets(fault.kind())
                ));
            }
        }
        Ok(())
    }

    /// Checks that it refers to the leader only if the system can be asked for it.
    pub fn check_leaders(&self, leaders: LeaderDiscovery) -> Result<(), Failure> {
        if leaders == LeaderDiscovery::Known {
            return Ok(());
        }

        let spec = self.spec;
        let menu = menu(spec, Some(&self.system));
        let choices = spec.faults.iter().chain(&menu).filter(|choice| choice.needs_leader()).map(ToString::to_string);

        // The traffic of Maelstrom's nodes shows a script who leads, but no other role.
        let is_shown = |step: &Step| self.system.is_maelstrom() && !step.waits_for_role();
        let steps = spec.script.iter().filter(|step| step.needs_leader() && !is_shown(step)).map(ToString::to_string);
        let options =
            [("first-leader", spec.first_leader.is_some()), ("leader-changes", spec.require.leader_changes > 0)];
        let options = options.into_iter().filter(|(_, is_given)| *is_given).map(|(name, _)| name.to_owned());
        let Some(entry) = choices.chain(steps).chain(options).next() else { return Ok(()) };

        let system = &spec.system;
        let is_leaderless = self.system.replica.is_some_and(|replica| !replica.info().has_leader);
        Err(Failure::BadArguments(if is_leaderless {
            format!("`{entry}` needs a leader, and `{system}` has none: name other targets")
        } else {
            format!(
                "`{entry}` needs the leader, and grudge cannot ask `{system}` for it: \
                 add a `[leader]` table to its file"
            )
        }))
    }

    /// Returns the nemesis's schedule: the script if there is one, otherwise random faults.
    pub fn scheduler(&self, protocol: Option<ReplicaKind>, leaders: LeaderDiscovery) -> FaultScheduler {
        scheduler(self.spec, Some(&self.system), protocol, leaders)
    }
}

/// Returns the schedule of a test. Without its system, it has none of that system's actions.
pub(super) fn scheduler(
    spec: &TestSpec,
    system: Option<&System>,
    protocol: Option<ReplicaKind>,
    leaders: LeaderDiscovery,
) -> FaultScheduler {
    if !spec.script.is_empty() {
        return FaultScheduler::scripted(&script(spec, system));
    }

    let info = spec.workload_info();
    let takes_locks = info.is_some_and(|info| info.takes_locks);
    let detection = info.and_then(|info| info.detection_time(spec.nodes));

    let outline = Outline { nodes: spec.nodes, is_built_in: protocol.is_some(), ttl: to_std(spec.ttl) };

    let generator = FaultGenerator::new(spec.seed, &menu(spec, system), protocol, leaders).with_locks(takes_locks);
    let generator = generator.with_nodes(spec.nodes).with_episodes(spec.seed, outline);
    FaultScheduler::planned(generator.with_times(spec.fault_gap, spec.fault_hold).with_detection(detection))
}

/// Returns the script of a test, with the nodes of each role that a fault of packets names among its peers.
fn script(spec: &TestSpec, system: Option<&System>) -> Vec<Step> {
    let roles = system.map(|system| system.roles.named(spec.nodes)).unwrap_or_default();
    let nodes_of = |peer: &String| match roles.iter().find(|role| role.name == *peer && !role.nodes.is_empty()) {
        Some(role) => role.node_names(),
        None => vec![peer.clone()],
    };

    let mut script = spec.script.clone();
    for step in &mut script {
        if let Fault::Packets(fault) = &mut step.fault {
            fault.peers = fault.peers.iter().flat_map(nodes_of).collect();
        }
    }
    script
}

/// Returns the entries from which random faults are drawn.
fn menu(spec: &TestSpec, system: Option<&System>) -> Vec<FaultSelector> {
    // A set of faults may name partitions although the cluster has one node. They are never drawn.
    let possible = spec.faults.iter().filter(|choice| spec.nodes > 1 || !choice.needs_two_nodes());
    match system {
        Some(system) => possible.flat_map(|choice| choice.for_system(system)).collect(),
        None => possible.cloned().collect(),
    }
}
