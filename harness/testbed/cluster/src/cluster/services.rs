//! The first start of an application, whose services and jobs each begin when those that they depend on are ready.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use grudge_linux::container::describe_exit;
use grudge_linux::net::Net;
use grudge_linux::tasks::join_all;
use grudge_system::{NodeCall, RestartPolicy, Service};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::formation::{PlannedNode, RETRY_INTERVAL};
use super::launch::{DiskContent, Launcher};
use super::process::NodeProcess;
use super::start::{NodeStart, ReleaseAge};
use super::tail::last_lines;
use super::{ClusterError, NodeObserver, ready};

/// A health check that hangs is given up in time for so many attempts.
const MIN_PROBES: u32 = 3;

/// Starts all nodes and runs all jobs. Returns when the nodes are ready, and stand in `started` in their order.
pub(super) async fn start(
    nodes: Vec<PlannedNode>,
    jobs: Vec<PlannedNode>,
    net: Option<&Net>,
    observer: &NodeObserver,
    patience: Duration,
    started: &mut Vec<NodeProcess>,
) -> Result<(), ClusterError> {
    create_shared_mounts(nodes.iter().chain(&jobs).collect())?;

    let members = nodes.iter().chain(&jobs).map(|planned| planned.start.clone());
    let mut startup = Startup {
        unready: members.collect(),
        waiting_nodes: nodes,
        waiting_jobs: jobs,
        running_jobs: FuturesUnordered::new(),
        started,
        net,
        observer,
        patience,
        deadline: Instant::now() + patience,
    };

    while !startup.unready.is_empty() {
        startup.start_due().await?;
        startup.await_progress().await?;
    }

    // An entry point installs its service at the first start, and syncs nothing, as that of PostgreSQL does with
    // pg_hba.conf. A loss of power shall hit the running application, and not its installation.
    for disk in startup.started.iter().filter_map(|process| process.disk.as_ref()) {
        disk.sync().await?;
    }

    startup.started.sort_by_key(|process| process.node.id);
    Ok(())
}

/// Fills the shared volumes before anything runs, in the order of start, as Compose does when it creates its containers.
fn create_shared_mounts(mut waiting: Vec<&PlannedNode>) -> Result<(), ClusterError> {
    while !waiting.is_empty() {
        let is_waiting = |role: &String| waiting.iter().any(|other| other.start.service.roles.contains(role));
        let is_due = |service: &Service| !service.after.iter().chain(&service.after_start).any(is_waiting);
        let next = waiting.iter().position(|planned| is_due(&planned.start.service));

        let PlannedNode { start, machine, .. } = waiting.remove(next.unwrap_or(0));
        if let Some(image) = &start.programs[&ReleaseAge::Own].image {
            let created = image.create_shared_mounts(machine);
            created.map_err(|cause| ClusterError::Container { node: start.title(), cause })?;
        }
    }
    Ok(())
}

struct Startup<'a> {
    /// The nodes that are not ready, and the jobs that have not succeeded.
    unready: Vec<NodeStart>,
    waiting_nodes: Vec<PlannedNode>,
    waiting_jobs: Vec<PlannedNode>,
    /// Each ends with the name of its job.
    running_jobs: FuturesUnordered<BoxFuture<'a, Result<String, ClusterError>>>,
    started: &'a mut Vec<NodeProcess>,
    net: Option<&'a Net>,
    observer: &'a NodeObserver,
    patience: Duration,
    /// The time by which another node must be ready.
    deadline: Instant,
}

impl Startup<'_> {
    /// Starts the nodes and jobs that wait for nothing any more, and those that have exited under a restart policy.
    async fn start_due(&mut self) -> Result<(), ClusterError> {
        let waiting = self.waiting_nodes.iter().chain(&self.waiting_jobs);
        let unstarted: BTreeSet<String> = waiting.flat_map(|planned| planned.start.service.roles.clone()).collect();
        let unready: BTreeSet<String> = self.unready.iter().flat_map(|start| start.service.roles.clone()).collect();

        let is_due = |planned: &mut PlannedNode| {
            let Service { after, after_start, .. } = &planned.start.service;
            !after.iter().any(|role| unready.contains(role)) && !after_start.iter().any(|role| unstarted.contains(role))
        };

        let jobs = self.waiting_jobs.extract_if(.., is_due);
        self.running_jobs.extend(jobs.map(|job| run_job(job, self.net, self.patience).boxed()));

        let nodes: Vec<PlannedNode> = self.waiting_nodes.extract_if(.., is_due).collect();
        for process in join_all(nodes.into_iter().map(|node| node.start(self.net, self.observer, self.patience))).await
        {
            self.started.push(process?);
        }

        for process in self.started.iter_mut().filter(|it| it.ended().is_some() && it.exited_as_tolerated()) {
            process.restart(&self.observer.crashes)?;
        }
        Ok(())
    }

    /// Asks the nodes once whether they are ready. If none has become so, waits a moment or for the end of a job.
    async fn await_progress(&mut self) -> Result<(), ClusterError> {
        let is_unready = |process: &&NodeProcess| self.unready.iter().any(|start| start.node == process.node);
        let asked: Vec<&NodeProcess> = self.started.iter().filter(is_unready).collect();
        let answers = join_all(asked.iter().map(|process| probe(process, self.patience / MIN_PROBES))).await;
        ready::no_crash(self.observer)?;

        let mut finished = Vec::new();
        let mut obstacles = Vec::new();
        for (process, answer) in asked.into_iter().zip(answers) {
            match answer {
                Ok(()) => finished.push(process.node.name.clone()),
                Err(why) => obstacles.push((&process.launcher.start, why)),
            }
        }

        if finished.is_empty() {
            // A job has a deadline of its own.
            if Instant::now() >= self.deadline && self.running_jobs.is_empty() {
                return Err(self.not_ready(&obstacles));
            }

            tokio::select! {
                biased;
                Some(job) = self.running_jobs.next() => finished.push(job?),
                () = sleep(RETRY_INTERVAL) => return Ok(()),
            }
        }

        self.unready.retain(|start| !finished.contains(&start.node.name));
        self.deadline = Instant::now() + self.patience;
        Ok(())
    }

    fn not_ready(&self, obstacles: &[(&NodeStart, String)]) -> ClusterError {
        let describe = |(start, why): &(&NodeStart, String)| format!("{}: {why}", start.title());
        let first = obstacles.first().map_or(&self.unready[0], |(start, _)| start);

        ClusterError::NotServing {
            patience: self.patience,
            roles: obstacles.iter().map(describe).collect::<Vec<_>>().join(", "),
            node: first.node.name.clone(),
            exchanges: Vec::new(),
            log: last_lines(&first.log, &first.mask),
        }
    }
}

/// Returns the reason why a node is not ready, if there is one.
async fn probe(process: &NodeProcess, limit: Duration) -> Result<(), String> {
    let Service { ports, are_ports_guessed, ready, .. } = &process.launcher.start.service;
    let connect = |port: &u16| timeout(limit, TcpStream::connect(SocketAddr::new(process.node.address, *port)));

    // The ports come first. They cost no process, and a database may pass its check while it is still being set up.
    let connections = join_all(ports.iter().map(connect)).await;
    let is_open = connections.into_iter().any(|connection| matches!(connection, Ok(Ok(_))));

    if let Some(status) = process.ended() {
        let has_completed = status.success() && process.node.listener().is_none() && ready.is_empty();
        return if has_completed { Ok(()) } else { Err(format!("it has ended with {}", describe_exit(status))) };
    }

    let is_guess_over = *are_ports_guessed && process.present().began.elapsed() >= limit;
    if !is_open && !ports.is_empty() && !is_guess_over {
        let advice = "; if none has to be, give its role or its `x-grudge` an empty list of `ports`";
        return Err(format!(
            "none of the ports {ports:?} is open{}",
            if process.node.listener().is_some() { "" } else { advice }
        ));
    }
    if ready.is_empty() {
        return Ok(());
    }

    let answer = process.caller().call(&NodeCall::Command(ready.clone()), 0, limit).await;
    answer.map(drop).map_err(|why| format!("its health check fails with {why}"))
}

/// Runs a job to its end, and returns its name. With a restart policy, it is repeated until it succeeds.
async fn run_job(job: PlannedNode, net: Option<&Net>, patience: Duration) -> Result<String, ClusterError> {
    let network = net.map(|net| net.namespace(job.start.node.index())).transpose()?;
    let launcher = Launcher::new(job.start, network, job.machine, None)?;
    let NodeStart { node, programs, service, .. } = &launcher.start;

    let launch = launcher.on_machine(vec![programs[&ReleaseAge::Own].line.clone()], DiskContent::Empty);
    let deadline = Instant::now() + patience;
    loop {
        let result = launcher.run("command", &launch, ReleaseAge::Own, deadline).await;
        let may_repeat = service.restart != RestartPolicy::No && Instant::now() + 2 * RETRY_INTERVAL < deadline;

        match result {
            Err(ClusterError::Command { .. }) if may_repeat => sleep(RETRY_INTERVAL).await,
            result => return result.map(|()| node.name.clone()),
        }
    }
}
