//! Tests of clusters on remote hosts: faults through agents, and the clean-up after an agent or the harness dies.

mod machines;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use grudge::cluster::client::Clients;
use grudge::cluster::{ClusterError, ClusterSpec};
use grudge::console::stop;
use grudge::fault::{
    ClockChange, ClockFault, Clocks, CpuFault, DiskDefect, DiskFault, Evidence, Fault, FaultError, FaultKind,
    InjectedFault, KillFault, MemoryFault, PartitionFault, PartitionShape, PauseFault, PowerFault, Receipt, ResetFault,
    Targets, ThreadFault, preparations,
};
use grudge::host::{RemoteCluster, RemoteHost};
use grudge::nemesis::{Backend, FaultScheduler, Step};
use grudge::run::runner::{Run, RunResult};
use grudge::spec::require::Require;
use grudge::system::System;
use grudge_testbed::client_binding;
use grudge_workloads::client::{Peer, Target};
use grudge_workloads::registry;
use grudge_workloads::workload::Options;
use jiff::SignedDuration;
use machines::{Machine, Machines, is_gone};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::runner::{Missing, Test, enter_sandbox};
use crate::support::fixture::nodes;

/// Generous enough for a loaded machine. A passing test never waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

pub fn tests() -> Vec<Test> {
    vec![
        Test::on_tokio("partitions_pauses_kills_and_clock_faults_have_receipts", basic_faults),
        Test::on_tokio("disk_thread_cpu_and_memory_faults_have_receipts", other_faults),
        Test::on_tokio("a_cut_reaches_every_address_of_a_host", other_addresses),
        Test::on_tokio("a_cut_spares_host_rules_and_control", spared),
        Test::on_tokio("an_unplanned_death_is_reported_as_a_crash", crash),
        Test::on_tokio("an_agent_that_is_killed_leaves_nothing", killed_agent),
        Test::on_tokio("the_next_agent_cleans_up_after_a_killed_keeper", killed_keeper),
        Test::on_tokio("disconnected_agents_leave_nothing", lost_control),
        Test::on_tokio("a_run_is_judged_with_the_events_of_its_hosts", judged_run),
        Test::on_tokio("a_lost_host_fails_the_run_and_is_named", dies_in_a_run),
        Test::on_tokio("a_second_agent_on_a_host_is_refused", second_agent),
        Test::on_tokio("a_missing_program_is_named_before_the_start", missing_program),
    ]
}

/// Enters a sandbox with a `/var/tmp` of its own. The end of a test kills its agents before they can remove their
/// folders there.
pub fn setup() -> Result<(), Missing> {
    enter_sandbox()?;
    mount(Some("tmpfs"), "/var/tmp", Some("tmpfs"), MsFlags::empty(), None::<&str>).expect("a sandbox may mount");
    Ok(())
}

/// A running cluster on simulated machines.
struct Lab {
    remote: Arc<RemoteCluster>,
    rng: ChaCha8Rng,
    folders: Vec<PathBuf>,
    dir: tempfile::TempDir,
    machines: Machines,
}

fn spec(system: &str, nodes: usize, faults: &[FaultKind], dir: &Path) -> ClusterSpec {
    let system = System::named(system).expect("the system is built in");
    ClusterSpec {
        connect: system.clients().asks(),
        patience: TIMEOUT,
        system,
        nodes,
        dir: dir.to_owned(),
        bugs: Vec::new(),
        seed: 1,
        env: BTreeMap::new(),
        prepare: preparations(faults.iter().copied()),
    }
}

impl Lab {
    async fn up(faults: &[FaultKind]) -> Lab {
        let machines = Machines::up(3);
        let dir = tempfile::tempdir().expect("a folder");
        let hosts = machines.hosts().await;
        let folders = hosts.iter().map(|host| host.hello.folder.clone()).collect();
        let remote = RemoteCluster::up(spec("raft", 3, faults, dir.path()), &faults.iter().copied().collect(), hosts)
            .await
            .unwrap_or_else(|error| panic!("{error}"));
        Lab { remote: Arc::new(remote), rng: ChaCha8Rng::seed_from_u64(1), folders, dir, machines }
    }

    /// Starts a fault, retrying while it has no target: on a busy machine there may be no leader for a while.
    async fn start(&mut self, fault: Fault) -> InjectedFault {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.remote.start(&fault, &mut self.rng).await {
                Ok(active) => return active,
                Err(FaultError::Inapplicable(_)) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("{fault}: {error}"),
            }
        }
    }

    async fn stop(&self, active: InjectedFault) -> Receipt {
        let name = active.fault.to_string();
        self.remote.stop(active).await.unwrap_or_else(|error| panic!("end of {name}: {error}"))
    }

    /// Reads the local copy of a node's file.
    fn node_file(&self, file: &str) -> String {
        std::fs::read_to_string(self.dir.path().join("nodes").join(file))
            .unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    fn machine(&self, node: usize) -> &Machine {
        &self.machines.all()[node]
    }

    fn left_nothing(&self, node: usize) -> bool {
        is_gone(self.machine(node), &self.folders[node])
    }
}

/// Waits for a condition, and fails with the message `what` after the timeout.
async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{what}, after {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns the numbers of silent and of passing links.
fn links(receipt: &Receipt) -> (usize, usize) {
    match &receipt.evidence {
        Evidence::Links { silent, passing } => (silent.len(), *passing),
        other => panic!("expected links, found {other:?}"),
    }
}

async fn basic_faults() {
    let mut lab = Lab::up(&[FaultKind::Partition]).await;
    for (shape, silent) in
        [(PartitionShape::Leader, 4), (PartitionShape::LeaderFromClients, 2), (PartitionShape::MajoritiesRing, 3)]
    {
        let active = lab.start(Fault::Partition(PartitionFault(shape.clone()))).await;
        assert_eq!(links(&active.receipt), (silent, 12 - silent), "{shape}");
        assert_eq!(links(&lab.stop(active).await), (0, 12), "{shape}");
    }

    let paused = lab.start(Fault::Pause(PauseFault(nodes(&["n1", "n3"])))).await;
    let Evidence::Stopped(stopped) = &paused.receipt.evidence else { panic!("{:?}", paused.receipt) };
    assert_eq!(stopped.iter().map(|process| process.node.as_str()).collect::<Vec<_>>(), ["n1", "n3"]);

    let next = lab.start(Fault::Kill(KillFault(Targets::All))).await;
    assert_eq!(next.fault, Fault::Kill(KillFault(nodes(&["n2"]))), "paused nodes are not killed");
    let restarted = lab.stop(next).await;
    assert!(matches!(&restarted.evidence, Evidence::Restarted(new) if new.len() == 1), "{restarted:?}");

    let running = lab.stop(paused).await;
    assert!(matches!(&running.evidence, Evidence::Running(again) if again.len() == 2), "{running:?}");

    let change = ClockChange::Jump(SignedDuration::from_hours(-1));
    let clock = lab.start(Fault::Clock(ClockFault { targets: Targets::All, change, of: Clocks::Usual })).await;
    let Evidence::Clocks(read) = &clock.receipt.evidence else { panic!("{:?}", clock.receipt) };
    assert!(read.len() == 3 && read.iter().all(|clock| clock.wall.ahead < -3_599_000_000_000), "{read:?}");

    lab.stop(clock).await;

    assert_eq!(lab.remote.crashes(), []);
    // A replica accepts clients before it has read its disk, and reports its new incarnation only afterwards.
    let incarnations = |lab: &Lab| lab.node_file("n2/events").lines().filter(|line| *line == "life").count();
    until("n2 has not reported its restart", || incarnations(&lab) == 2).await;

    let led = ["n1/events", "n2/events", "n3/events"].iter().any(|file| lab.node_file(file).contains("\nleading "));
    assert!(led, "no node has reported that it led");
    let Lab { remote, folders, machines, .. } = lab;
    Arc::into_inner(remote).expect("this is the last reference").down().await;

    for (machine, folder) in machines.all().iter().zip(&folders) {
        assert!(is_gone(machine, folder), "{}: {:?} {}", machine.name(), machine.processes(), machine.rules());
    }
}

async fn other_faults() {
    let mut lab = Lab::up(&[FaultKind::Power, FaultKind::Disk, FaultKind::Thread, FaultKind::Memory]).await;
    let faults = [
        (Fault::Power(PowerFault(nodes(&["n1", "n2"]))), 2),
        (Fault::Disk(DiskFault { targets: nodes(&["n3"]), trouble: DiskDefect::Slow(Duration::from_millis(20)) }), 1),
        (Fault::Thread(ThreadFault(Targets::All)), 3),
        (Fault::Cpu(CpuFault { targets: nodes(&["n2"]), percent: 30 }), 1),
        (Fault::Memory(MemoryFault { targets: nodes(&["n1", "n3"]), headroom: 256 }), 2),
    ];

    for (fault, hit) in faults {
        let active = lab.start(fault).await;
        let seen = match &active.receipt.evidence {
            Evidence::PowerLost(seen) => seen.len(),
            Evidence::Disks(seen) => seen.len(),
            Evidence::Held(seen) => seen.len(),
            Evidence::Processor(seen) => seen.len(),
            Evidence::Memory(seen) => seen.len(),
            other => panic!("{}: {other:?}", active.fault),
        };

        assert_eq!((seen, active.receipt.nodes.len()), (hit, hit), "{}", active.fault);
        lab.stop(active).await;
    }

    assert_eq!(lab.remote.crashes(), []);
    let refused = lab
        .remote
        .start(&Fault::Reset(ResetFault(Targets::One)), &mut lab.rng)
        .await
        .expect_err("hosts do not support resets");
    assert!(refused.to_string().contains("not supported on remote hosts"), "{refused}");
    Arc::into_inner(lab.remote).expect("this is the last reference").down().await;
}

async fn other_addresses() {
    let mut lab = Lab::up(&[FaultKind::Partition]).await;
    let reaches = |lab: &Lab, from: usize, to: usize| {
        let to = lab.machine(to);
        lab.machine(from).reaches(to, to.other_address.into())
    };

    assert!(reaches(&lab, 0, 1) && reaches(&lab, 1, 0), "there is no partition");
    let cut = lab.start(Fault::Partition(PartitionFault(PartitionShape::Node("n1".to_owned())))).await;
    assert!(!reaches(&lab, 0, 1) && !reaches(&lab, 1, 0) && reaches(&lab, 1, 2), "n1 alone is cut off");

    lab.stop(cut).await;
    assert!(reaches(&lab, 0, 1), "the partition is over");
}

async fn spared() {
    let machines = Machines::up(1);
    let machine = &machines.all()[0];
    machine.add_rule(&["-A", "INPUT", "-p", "tcp", "--dport", "5555", "-j", "DROP"]);

    let before = machine.rules();
    let dir = tempfile::tempdir().expect("a folder");
    let spec = spec("raft", 1, &[FaultKind::Partition], dir.path());
    let remote = RemoteCluster::up(spec, &[FaultKind::Partition].into(), machines.hosts().await)
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    let cut = PartitionShape::Links(
        [("n1".to_owned(), ["clients".to_owned()].into()), ("clients".to_owned(), ["n1".to_owned()].into())].into(),
    );

    remote
        .start(&Fault::Partition(PartitionFault(cut)), &mut ChaCha8Rng::seed_from_u64(1))
        .await
        .unwrap_or_else(|error| panic!("{error}"));

    let rules = machine.rules();
    let ours: Vec<&str> = rules.lines().filter(|line| line.starts_with("-A GRUDGE")).collect();
    assert_eq!(ours.len(), 4, "{rules}");
    assert!(ours[..2].iter().all(|rule| rule.contains("40000") && rule.ends_with("-j RETURN")), "{rules}");
    assert!(ours[2..].iter().all(|rule| rule.contains("10.43.0.254/32") && rule.ends_with("-j DROP")), "{rules}");
    assert!(rules.contains("--dport 5555 -j DROP"), "{rules}");

    remote.down().await;
    assert_eq!(machine.rules(), before);
}

/// Starts a cluster with faults in force whose rules and stopped processes could be left behind.
async fn with_active_faults() -> Lab {
    let mut lab = Lab::up(&[FaultKind::Partition, FaultKind::Power]).await;
    lab.start(Fault::Partition(PartitionFault(PartitionShape::Node("n1".to_owned())))).await;
    lab.start(Fault::Pause(PauseFault(nodes(&["n1", "n2"])))).await;
    assert!(lab.machine(0).rules().contains("-j DROP"), "{}", lab.machine(0).rules());
    lab
}

async fn crash() {
    let lab = Lab::up(&[]).await;
    let replica = lab.machine(1).processes().pop().expect("the newest process of a quiet host is its replica");
    kill(Pid::from_raw(replica), Signal::SIGKILL).expect("the process is alive");
    until("the crash is not reported", || !lab.remote.crashes().is_empty()).await;
    let crashes = lab.remote.crashes();
    assert_eq!((crashes.len(), crashes[0].node.as_str(), crashes[0].status.as_str()), (1, "n2", "killed by SIGKILL"));
}

async fn killed_agent() {
    let lab = with_active_faults().await;
    let processes = lab.machine(0).processes();

    // In order of their pids: the keeper, the sandbox's caller, its init, and the agent.
    kill(Pid::from_raw(processes[3]), Signal::SIGKILL).expect("the process is alive");
    let lost = tokio::time::timeout(TIMEOUT, lab.remote.lost()).await.expect("the loss is noticed in time");
    assert!(lost.contains("host machine-1 is lost"), "{lost}");

    until("something is left of the killed agent", || lab.left_nothing(0)).await;
    assert!(!lab.left_nothing(1), "the others live");
}

async fn killed_keeper() {
    let lab = with_active_faults().await;
    let processes = lab.machine(0).processes();
    kill(Pid::from_raw(processes[0]), Signal::SIGKILL).expect("the process is alive");
    until("a process is left of the killed agent", || lab.machine(0).processes().is_empty()).await;

    // A dying process is no longer listed, but holds the agent's locks until its last thread has ended.
    let is_reaped = |pid: &i32| !Path::new(&format!("/proc/{pid}")).exists();
    until("a process of the killed agent is not reaped", || processes.iter().all(is_reaped)).await;
    assert!(lab.machine(0).rules().contains("GRUDGE"), "no process is left to remove the rules");

    let next = lab.machine(0).host().await.expect("the next agent starts");
    assert!(!lab.machine(0).rules().contains("GRUDGE"), "{}", lab.machine(0).rules());
    assert!(!lab.folders[0].exists() && next.hello.folder.exists());
}

async fn lost_control() {
    let Lab { remote, folders, machines, .. } = with_active_faults().await;
    drop(remote);
    for (machine, folder) in machines.all().iter().zip(&folders) {
        until("something is left of an agent", || is_gone(machine, folder)).await;
    }
}

/// Builds a run of the register workload with a partition near its start.
fn run(lab: &Lab, time: Duration) -> Run {
    let options = Options { seed: 1, workers: 6, rate: Some(100.0), time, ..Options::default() };
    let workload = registry::find("register", client_binding(&System::named("raft").expect("built in")), &options);
    let workload = workload.expect("registers are known");
    let peer = |node: &grudge::cluster::Node| Peer { node: node.name.clone(), address: node.client_address };
    let cluster: Arc<[Peer]> = lab.remote.observer().nodes().iter().map(peer).collect();
    let target = |node: &grudge::cluster::Node| Target {
        cluster: Arc::clone(&cluster),
        ttl: Duration::from_secs(4),
        ..Target::new(node.name.clone(), node.client_address, Duration::from_secs(2))
    };

    let step = "when = { at = '1s' }\nfault = { partition = 'one' }\nhold = '1s'";
    let script: [Step; 1] = [toml::from_str(step).expect("a step")];
    Run {
        clients: Clients::Tasks(Arc::clone(&workload.connect)),
        workload,
        targets: lab.remote.observer().nodes().iter().map(target).collect(),
        roaming: false,
        concurrency: 6,
        scheduler: FaultScheduler::scripted(&script),
        seed: 1,
        time,
        recovery: TIMEOUT,
        require: Require::default(),
        fail_fast: false,
        record_files: false,
        history: lab.dir.path().join("history.csv"),
        schedule: lab.dir.path().join("schedule.toml"),
        events: lab.remote.observer().events(),
        folders: lab.remote.observer().folders(),
    }
}

async fn judged_run() {
    let lab = Lab::up(&[FaultKind::Partition]).await;
    let (_stopper, stop) = stop::pair();
    let run = run(&lab, Duration::from_secs(4));
    let RunResult { judgements, .. } =
        run.execute(Arc::clone(&lab.remote) as _, stop).await.expect("the run completes");

    let others: Vec<_> = judgements.iter().filter(|it| it.verdict.name() != "valid").collect();
    assert!(others.is_empty(), "{others:?}");

    let judged: BTreeSet<&str> = judgements.iter().map(|it| it.checker.as_str()).collect();
    assert!(["faults", "liveness", "processes", "replicas"].iter().all(|it| judged.contains(it)), "{judged:?}");
}

async fn dies_in_a_run() {
    let lab = Lab::up(&[FaultKind::Partition]).await;
    let run = run(&lab, Duration::from_secs(3_600));
    let history = run.history.clone();
    let third = lab.machine(2).processes()[3];
    let remote = Arc::clone(&lab.remote);
    let (_stopper, stop) = stop::pair();
    let run = tokio::spawn(async move { run.execute(remote as _, stop).await });
    let rows = || std::fs::read_to_string(&history).map_or(0, |text| text.lines().count());

    until("the run does not begin", || rows() > 100).await;
    kill(Pid::from_raw(third), Signal::SIGKILL).expect("the process is alive");
    let ended =
        tokio::time::timeout(TIMEOUT, run).await.expect("the loss is noticed in time").expect("it does not panic");
    let error = ended.expect_err("a host is lost").to_string();
    assert!(error.contains("host machine-3 is lost") && error.contains("history.csv"), "{error}");
    assert!(rows() > 100, "the history is kept");
}

async fn second_agent() {
    let machines = Machines::up(1);
    let first = machines.all()[0].host().await.expect("the first agent starts");
    let error = machines.all()[0].host().await.expect_err("the first agent is still running").to_string();
    assert!(error.contains("machine-1") && error.contains("ended before the handshake"), "{error}");
    assert!(first.hello.addresses.iter().any(|it| it.address == first.address && it.prefix == 24), "{:?}", first.hello);
}

async fn missing_program() {
    let machines = Machines::up(1);
    let dir = tempfile::tempdir().expect("a folder");
    let mut wanted = spec("raft", 1, &[], dir.path());
    let need = "[[needs]]\nfile = 'no-such-program'\ninstall = 'make it'";
    let base = "name = 'x'\nabout = 'x'\nprotocol = 'etcd'\nclient-port = 1\ncommand = ['no-such-program']";

    wanted.system = toml::from_str(&format!("{base}\n{need}")).expect("a system");
    let hosts: Vec<RemoteHost> = machines.hosts().await;
    let error = RemoteCluster::up(wanted, &BTreeSet::new(), hosts).await.err().expect("it is not there");
    assert!(matches!(error, ClusterError::Unfit { .. }), "{error}");
    assert!(error.to_string().contains("machine-1") && error.to_string().contains("make it"), "{error}");
}
