//! One run of a test on real processes: first the part outside of the sandbox, then the part inside.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use futures::future::OptionFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use grudge_checkers::verdict::Verdict;
use grudge_reports::{Environment, Results, RowResult};
use grudge_testbed::cluster::Node;
use grudge_testbed::cluster::client::{ClientConfig, ClientPool, Clients};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::fault::{BackendKind, FaultKind};
use grudge_testbed::spec::exhibit::ExhibitFiles;
use grudge_testbed::spec::{self, Start, TestSpec};
use grudge_testbed::store::{self, RunFolder};
use grudge_testbed::system::{SecretMask, System};
use grudge_workloads::check::CheckRecord;
use grudge_workloads::client::Target;
use grudge_workloads::generator::{AfterFault, Build};
use grudge_workloads::registry::Protocol;
use grudge_workloads::workload::Workload;
use jiff::Timestamp;

use crate::deployment::{Deployment, RunningCluster};
use crate::folder::Report;
use crate::programs::branch;
use crate::runner::caveats::Caveat;
use crate::runner::{Run, RunResult, messages};
use crate::state_comparison::StateComparison;
use crate::{FinishedRun, client_programs, first_leader, folder, known, session, start_advice};

/// A run that was checked and has a folder, and only needs a cluster.
pub(crate) struct PreparedRun {
    spec: TestSpec,
    system: System,
    workload: Workload,
    deployment: Deployment,
    started: Timestamp,
    folder: RunFolder,
    /// The faults that this machine cannot inject.
    left_out: Vec<FaultKind>,
    row: Option<ExhibitFiles>,
    report: Report,
}

impl PreparedRun {
    /// Checks that the test is valid, and that its system can be started, for which a release is installed.
    /// Returns the system and the workload.
    pub(crate) fn check(spec: &TestSpec, deployment: &Deployment) -> Result<(System, Workload), Failure> {
        spec.check()?;
        let (system, workload) = spec.resolve(deployment.backend())?;
        system.check_credentials()?;

        if deployment.is_local() {
            system.installation().install()?;
            system.installation().check()?;
        }
        Ok((system, workload))
    }

    /// Checks that the test can run here, and creates its run folder.
    pub(crate) fn new(spec: TestSpec, deployment: Deployment, store: &Path) -> Result<PreparedRun, Failure> {
        let deployment = deployment.for_nodes(spec.nodes)?;
        let (mut system, workload) = PreparedRun::check(&spec, &deployment)?;

        spec.warn_of_ignored_isolation(&system, &workload);

        let started = Timestamp::now();
        let folder = folder::create(store, deployment.backend(), &spec, started)?;

        // The programs of a bundled test have been written beside it.
        system.resolve_here(folder.path()).context("cannot find the run's folder")?;
        Ok(PreparedRun {
            spec,
            system,
            workload,
            deployment,
            started,
            folder,
            left_out: Vec::new(),
            row: None,
            report: Report::Now,
        })
    }

    /// Takes a run whose folder another process has made, after it has checked the test and installed the system.
    pub(crate) fn of_folder(folder: RunFolder) -> Result<PreparedRun, Failure> {
        let spec = TestSpec::read(&folder.test())?;
        let (mut system, workload) = spec.resolve(BackendKind::Programs)?;
        system.resolve_here(folder.path()).context("cannot find the run's folder")?;

        let (deployment, started) = (Deployment::Namespaces, Timestamp::now());
        Ok(PreparedRun {
            spec,
            system,
            workload,
            deployment,
            started,
            folder,
            left_out: Vec::new(),
            row: None,
            report: Report::Later,
        })
    }

    /// Notes the faults that were left out of its test.
    pub(crate) fn without(self, left_out: Vec<FaultKind>) -> PreparedRun {
        PreparedRun { left_out, ..self }
    }

    /// Notes the row of the museum that its test comes from.
    pub(crate) fn of_row(self, row: Option<ExhibitFiles>) -> PreparedRun {
        PreparedRun { row, ..self }
    }

    /// Starts a cluster, runs the test, stops the cluster, and writes the results to the folder. Must be called in a
    /// sandbox.
    pub(crate) async fn run(self, stop: Stop) -> Result<FinishedRun, Failure> {
        let log = self.folder.log();
        let log = File::create(&log).with_context(|| format!("cannot write {}: {}", log.display(), store::ADVICE))?;

        logging::set_run_log(Some(log));
        let finished = self.perform(stop).await;
        logging::set_run_log(None);
        finished
    }

    async fn perform(self, mut stop: Stop) -> Result<FinishedRun, Failure> {
        let PreparedRun { mut spec, system, mut workload, deployment, started, folder, left_out, row, report } = self;
        tracing::info!(seed = spec.seed, "running {}", spec.name());
        // On hosts the system is not installed here.
        let version = if deployment.is_local() { system.installation().version().await } else { None };
        system.installation().check_version(version.as_deref())?;

        let Start { nodes, bugs, first_leader, seed, preparations, .. } = spec.start();
        let cluster_spec = session::cluster_spec(&system, nodes, &bugs, seed, preparations, &folder);
        let cluster = session::up(deployment.up(cluster_spec, &spec.kinds()), &mut stop).await;
        let cluster = cluster.map_err(|failure| start_advice::add(failure, &system))?;

        let reported = if system.release.is_some() { cluster.running_version().await } else { None };
        system.installation().check_version(reported.as_deref())?;

        if let Some(wanted) = &first_leader {
            let backend = cluster.fault_backend();
            let elected = first_leader::elect(wanted, &system, cluster.observer(), &*backend);
            let failed = |error| Failure::from(anyhow!("cannot make {wanted} the first leader: {error}"));
            session::up(elected.map_err(failed), &mut stop).await?;
        }

        if let Some(other) = branch::after_start(&folder)? {
            (_, workload) = other.resolve(BackendKind::Programs)?;
            spec = other;
        }

        let scheduler =
            spec.scheduler(system.replica, system.clients().leaders()).with_overtime(spec::to_std(spec.max_overtime()));

        // Containers can be created in the sandbox, which exists only on this machine.
        let clients = clients(&spec, &system, &workload, &folder, deployment.is_local())?;
        let targets = targets(&spec, &system, cluster.observer().nodes());
        if let Clients::Processes(pool) = &clients {
            start_clients(pool, &targets, &cluster, &folder, &mut stop).await?;
        }

        // The built-in clients are processes, too, if faults hit clients.
        let programs = clients.pool().filter(|_| system.clients().has_program()).cloned();
        let mut caveats =
            programs.as_ref().map(|pool| client_programs::ignored_options(&spec, pool)).unwrap_or_default();
        caveats.extend(Caveat::shared_volumes(&spec, &system));
        for caveat in &caveats {
            caveat.announce();
        }

        if spec.has_first_start() {
            workload.main = AfterFault::new(workload.main).boxed();
        }

        known::unwatch(&mut workload.checks, &spec.known);
        let run = Run {
            workload,
            clients,
            targets,
            // A client program gets the addresses of all nodes and may look for the leader, as a client of a Redis
            // sentinel does.
            roaming: system.clients().has_program() || system.protocol.is_some_and(Protocol::follows_leader),
            concurrency: spec.concurrency,
            scheduler: branch::before_steps(scheduler, &folder).with_departure(branch::departure(&spec, &folder)),
            seed: spec.seed,
            time: spec::to_std(spec.time),
            recovery: spec.time_to_recover(),
            require: spec.require,
            fail_fast: spec.fail_fast,
            record_files: spec.record_files,
            history: folder.history(),
            schedule: folder.schedule(),
            events: cluster.observer().events(),
            folders: cluster.observer().folders(),
        };

        // The cluster is stopped even if the run has failed.
        let router = cluster.observer().router.clone();
        let comparison = StateComparison::begin(&spec, &system, cluster.observer());
        let (last_round, compared) = OptionFuture::from(comparison.map(StateComparison::finish)).remote_handle();
        let outcome = run.execute_with(cluster.fault_backend(), stop, last_round.boxed()).await;

        caveats.extend(cluster.completed_services().await);
        cluster.down().await;
        let RunResult { history, positions, mut judgements, longest_stall, leader_changes } = outcome?;

        let spec = branch::final_test(spec, &folder)?;
        let history = positions.resolve(&history);
        let network = router.map(|router| messages::report(&router, &spec.workload, &history));
        let message_counts = network.as_ref().map(|network| network.counts);
        judgements.extend(network.map(messages::judge));
        judgements.extend(compared.await);

        let mask = system.log_mask();
        caveats.extend(Caveat::stuck_after_disk_errors(&folder, &system, &judgements));
        for caveat in caveats {
            caveat.add_to(&mut judgements);
        }
        if let Some(pool) = &programs {
            client_programs::judge(history.history(), pool, &mask, &mut judgements);
        }
        for judgement in &mut judgements {
            hide_secrets(judgement, &mask);
        }

        let environment = Environment {
            system: version.map(|version| mask.apply(&version)),
            longest_stall: longest_stall.as_secs_f64(),
            left_out,
            release: system.release.clone(),
            reported,
            parameters: system.effective_parameters(),
            ..Environment::here()
        };
        let judgements = known::set_aside(judgements, &spec.known);
        let results = Results::of_paired(spec, started, &history, judgements)
            .in_environment(environment)
            .with_leader_changes(leader_changes);
        let museum = row.map(|row| RowResult::of(row, &results, &folder, &mask));
        folder::finish(folder, Results { messages: message_counts, museum, ..results }, &history, report)
    }
}

/// Masks the sentences of a check, which may quote a node.
fn hide_secrets(judgement: &mut CheckRecord, mask: &SecretMask) {
    let reason = match &mut judgement.verdict {
        Verdict::Valid => None,
        Verdict::Invalid { witness } => Some(&mut witness.reason),
        Verdict::Unknown { reason } => Some(reason),
    };
    let further = judgement.further.iter_mut().flatten().map(|violation| &mut violation.witness.reason);
    let warnings = judgement.warnings.iter_mut().map(|warning| &mut warning.sentence);
    let logged = judgement.failed_node.iter_mut().flat_map(|node| node.logged.iter_mut().chain(&mut node.last_lines));

    let others = further.chain(&mut judgement.notes).chain(&mut judgement.detail).chain(warnings).chain(logged);
    for text in reason.into_iter().chain(others) {
        *text = mask.apply(text);
    }
}

/// Starts the processes of the clients, and makes them known to the faults that hit clients.
async fn start_clients(
    pool: &ClientPool,
    targets: &[Target],
    cluster: &RunningCluster,
    folder: &RunFolder,
    stop: &mut Stop,
) -> Result<(), Failure> {
    let starting = pool.fill(targets).map_err(|error| {
        let logs = folder.path().join("clients");
        anyhow!("cannot start the clients: {error}; what they wrote to standard error is in {}", logs.display()).into()
    });
    session::up(starting, stop).await?;

    cluster.set_clients(pool.clone()).await;
    Ok(())
}

/// Chooses how clients run: as separate processes, if the system has its own client program or faults hit clients;
/// otherwise as tasks of this process, which cost less.
fn clients(
    spec: &TestSpec,
    system: &System,
    workload: &Workload,
    folder: &RunFolder,
    in_containers: bool,
) -> Result<Clients, Failure> {
    let asks = Arc::clone(&workload.connect);
    if !system.clients().has_program() && !spec.kinds().contains(&FaultKind::Client) {
        return Ok(Clients::Tasks(asks));
    }

    let logs = folder.path().join("clients");
    let config = ClientConfig {
        command: command(system, folder)?,
        in_containers,
        workload: spec.workload.clone(),
        logs: logs.clone(),
        environment: system.secrets.variables().clone(),
        asks,
    };

    let pool = ClientPool::with_planner(config, spec.concurrency, workload.planner.clone());
    Ok(Clients::Processes(pool.with_context(|| format!("cannot write {}: {}", logs.display(), store::ADVICE))?))
}

/// Returns the command line of a client: the system's own, or `grudge client` with this test.
fn command(system: &System, folder: &RunFolder) -> Result<Vec<String>, Failure> {
    if system.clients().has_program() {
        return Ok(system.values().outside_command(&system.client));
    }

    let grudge = std::env::current_exe().context("cannot find grudge's own program file")?;
    Ok(vec![grudge.display().to_string(), "client".to_owned(), folder.test().display().to_string()])
}

/// Returns one target for each node that serves clients.
fn targets(spec: &TestSpec, system: &System, nodes: &[Node]) -> Vec<Target> {
    let with_options = |target| Target { ttl: spec::to_std(spec.ttl), options: spec.options().clients, ..target };
    session::targets(system, nodes, spec::to_std(spec.timeout)).into_iter().map(with_options).collect()
}
