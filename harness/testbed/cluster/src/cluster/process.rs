//! The process of a node over all its restarts: start, supervision, end.

use std::fmt;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use grudge_linux::container::{self, Container, Ended, Machine, OwnKills, Started, describe_exit};
use grudge_linux::disk::Disk;
use grudge_linux::kernel::procfs::ProcResult;
use grudge_linux::mutex::lock;
use grudge_linux::tasks;
use grudge_system::SecretMask;
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use tokio::sync::watch;
use tokio::time::Instant;

use super::call::Caller;
use super::exit::{AllowedExit, Excuses, ExitCause, ExitRules, Killers};
use super::launch::{DiskContent, Launcher, Streams};
use super::node::{Crash, Node};
use super::start::{NodeStart, Program, ReleaseAge};
use super::tail::{last_lines, last_words};
use super::{ClusterError, NodeObserver, platform};

/// The crashes of a cluster, in the order in which they were noticed.
pub type Crashes = Arc<Mutex<Vec<Crash>>>;

/// The process of a node, which can be restarted.
pub(crate) struct NodeProcess {
    pub node: Node,
    pub launcher: Arc<Launcher>,
    next: NextStart,
    /// The folder of its disk.
    pub data: PathBuf,
    incarnation: Incarnation,
    /// The file system for disk faults over that folder, if it is mounted.
    pub disk: Option<Disk>,
    excuses: Arc<Mutex<Excuses>>,
    /// Set while the harness has stopped it by SIGSTOP.
    paused: Arc<Mutex<bool>>,
    /// Set while a fault is ending the present incarnation.
    is_leaving: bool,
}

/// The way in which a node starts next.
struct NextStart {
    release: ReleaseAge,
    /// Additional arguments of its command.
    arguments: Vec<String>,
    content: DiskContent,
}

/// One incarnation of a node, from start to exit, for tasks that watch it while others restart the node.
#[derive(Clone)]
pub(crate) struct IncarnationHandle {
    /// The node's name.
    pub node: String,
    /// See [`Node::listener`].
    pub listener: Option<SocketAddr>,
    pub began: Instant,
    container: Container,
    /// Set before the harness kills it; an exit without it is a crash.
    killed: Arc<AtomicBool>,
    /// Set when it has exited under its restart policy, or during a fault that may be the reason.
    exit_tolerated: Arc<AtomicBool>,
    ended: watch::Receiver<Option<ExitStatus>>,
}

/// An incarnation that is killed when this is dropped.
struct Incarnation(IncarnationHandle);

impl IncarnationHandle {
    /// Returns the process of the node's command.
    pub(crate) fn pid(&self) -> Pid {
        self.container.main
    }

    /// Returns the first process of its container.
    pub(crate) fn init(&self) -> Pid {
        self.container.init
    }

    /// Sends SIGKILL to each of its processes, once its container was killed.
    pub(crate) fn kill_each(&self) {
        if self.ended().is_none() {
            drop(self.container.signal(Signal::SIGKILL));
        }
    }

    /// Sends a signal to each of its processes, and waits until all have exited.
    pub(crate) async fn shut_down(&self, signal: Signal) {
        if self.ended().is_none() {
            tokio::select! {
                () = self.container.shut_down(signal) => {}
                _ = self.reaped() => {}
            }
        }
    }

    /// Returns the exit status, once it has ended.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        *self.ended.borrow()
    }

    /// Waits until all of its processes are gone.
    pub(crate) async fn reaped(&self) -> ExitStatus {
        let mut ended = self.ended.clone();
        let status = ended.wait_for(Option::is_some).await.map(|status| *status);
        // The supervisor ends only with the runtime, and so does the waiting task.
        status.ok().flatten().unwrap_or_else(|| ExitStatus::from_raw(0))
    }

    /// Returns true if the harness has killed it.
    pub(crate) fn was_killed(&self) -> bool {
        self.killed.load(Ordering::SeqCst)
    }

    /// Returns true if it has exited during a fault that may be the reason.
    pub(crate) fn exit_was_tolerated(&self) -> bool {
        self.exit_tolerated.load(Ordering::SeqCst)
    }
}

/// Stops and resumes the processes of one incarnation, for tasks that do so often while other faults act.
#[derive(Clone)]
pub(crate) struct SignalHandle {
    present: IncarnationHandle,
    paused: Arc<Mutex<bool>>,
}

impl SignalHandle {
    /// Returns true if the incarnation has ended.
    pub(crate) fn ended(&self) -> bool {
        self.present.ended().is_some()
    }

    pub(crate) fn stop(&self) {
        self.send(Signal::SIGSTOP);
    }

    /// Resumes them, unless they are paused.
    pub(crate) fn resume(&self) {
        // The lock is held while the signal is sent, so that a pause cannot begin in between and be undone.
        let paused = self.paused.lock().expect("the mutex is not poisoned");
        if !*paused {
            self.send(Signal::SIGCONT);
        }
    }

    fn send(&self, signal: Signal) {
        if self.ended() {
            return;
        }
        if let Err(error) = self.present.container.signal(signal) {
            tracing::debug!("{}: {signal}: {error}", self.present.node);
        }
    }

    /// Returns the ids of its processes.
    pub(crate) fn pids(&self) -> Vec<i32> {
        self.present.container.processes().unwrap_or_default()
    }
}

impl NodeProcess {
    /// Starts the node for the first time, in this network namespace if it has one.
    pub(crate) async fn start(
        start: NodeStart,
        network: Option<OwnedFd>,
        machine: Machine,
        disk: Option<Disk>,
        start_timeout: Duration,
        observer: &NodeObserver,
    ) -> Result<NodeProcess, ClusterError> {
        let launcher = Arc::new(Launcher::new(start, network, machine, observer.router.clone())?);
        let content = launcher.initialise(ReleaseAge::Own, Instant::now() + start_timeout).await?;

        // Only the first start gets the bootstrap arguments.
        let first = NextStart { release: ReleaseAge::Own, arguments: launcher.start.bootstrap.clone(), content };
        let excuses = Arc::default();
        let incarnation = Incarnation::start(&launcher, &first, &excuses, &observer.crashes)?;

        Ok(NodeProcess {
            node: launcher.start.node.clone(),
            data: launcher.start.data.clone(),
            launcher,
            next: NextStart { arguments: Vec::new(), content: DiskContent::Installed, ..first },
            disk,
            incarnation,
            excuses,
            paused: Arc::default(),
            is_leaving: false,
        })
    }

    /// Runs the command of that key of the system file on the running node.
    pub(super) async fn run(
        &self,
        key: &'static str,
        command: &[String],
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let launch = self.launcher.beside(command.to_vec(), self.incarnation.0.init().as_raw());
        self.launcher.run(key, &launch, self.next.release, deadline).await
    }

    /// Starts the node again. The last incarnation must have ended.
    pub(crate) fn restart(&mut self, crashes: &Crashes) -> Result<(), ClusterError> {
        self.excuses().restart();
        self.incarnation = Incarnation::start(&self.launcher, &self.next, &self.excuses, crashes)?;
        self.next.content = DiskContent::Installed;
        self.is_leaving = false;
        self.set_paused(false);
        Ok(())
    }

    /// Returns the means to make calls to it as it is now.
    pub(crate) fn caller(&self) -> Caller {
        let running = self.ended().is_none().then(|| self.present());
        Caller { launcher: Arc::clone(&self.launcher), release: self.next.release, running }
    }

    /// Returns the release that it runs, or will run at its next start.
    pub(crate) fn release(&self) -> ReleaseAge {
        self.next.release
    }

    /// Sets the release of its next start, which must be one that it has.
    pub(crate) fn set_release(&mut self, release: ReleaseAge) {
        self.next.release = release;
    }

    /// Notes that its disk was wiped, and returns the work that must be done before its next start.
    pub(crate) fn reinstall(&mut self, limit: Duration) -> impl Future<Output = Result<(), ClusterError>> + use<> {
        // The backup to which these arguments refer has gone with the disk.
        if self.launcher.start.backup.as_ref().is_some_and(|backup| backup.arguments == self.next.arguments) {
            self.next.arguments.clear();
        }

        let has_init = !self.launcher.start.init.is_empty();
        self.next.content = if has_init { DiskContent::Installed } else { DiskContent::Empty };

        let launcher = Arc::clone(&self.launcher);
        let release = self.next.release;
        async move { launcher.initialise(release, Instant::now() + limit).await.map(drop) }
    }

    /// Marks the present incarnation as one that a fault is about to end, so that no other fault chooses it.
    pub(crate) fn mark_leaving(&mut self) {
        self.is_leaving = true;
    }

    /// Returns the process of the node's command.
    pub(crate) fn pid(&self) -> Pid {
        self.incarnation.0.pid()
    }

    /// Returns the ids of all its processes, that of its command first.
    pub(crate) fn pids(&self) -> ProcResult<Vec<i32>> {
        self.incarnation.0.container.processes()
    }

    /// Returns the exit status, once it has ended.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        self.incarnation.0.ended()
    }

    /// Returns true if it runs, is not paused, and is not being ended.
    pub(crate) fn is_running(&self) -> bool {
        self.ended().is_none() && !self.is_paused() && !self.is_leaving
    }

    /// Returns true if a fault is ending it, and it is still there.
    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving && self.ended().is_none()
    }

    /// Returns true if the harness has stopped it by SIGSTOP, or is about to.
    pub(crate) fn is_paused(&self) -> bool {
        *self.paused.lock().expect("the mutex is not poisoned")
    }

    /// Marks it as paused or not. The mark must be set before it is stopped, and cleared before it is resumed.
    pub(crate) fn set_paused(&self, paused: bool) {
        *self.paused.lock().expect("the mutex is not poisoned") = paused;
        self.excuses().set_paused(paused, Instant::now().into_std());
    }

    /// Returns a handle that stops and resumes the present incarnation.
    pub(crate) fn signal_handle(&self) -> SignalHandle {
        SignalHandle { present: self.present(), paused: Arc::clone(&self.paused) }
    }

    /// Sends a signal to all of its processes.
    pub(crate) fn signal(&self, signal: Signal) -> Result<(), String> {
        if let Some(status) = self.ended() {
            return Err(format!("{} has ended: {}", self.node.name, describe_exit(status)));
        }

        let failed = |error: &dyn fmt::Display| format!("{}: {signal}: {error}", self.node.name);
        if signal == Signal::SIGKILL {
            // The flag is set first, or the supervisor could take the exit for a crash.
            self.incarnation.0.killed.store(true, Ordering::SeqCst);
            return self.incarnation.0.container.kill().map_err(|error| failed(&error));
        }

        self.incarnation.0.container.signal(signal).map_err(|error| failed(&error))
    }

    /// Returns the faults that may make it exit: such an exit is no crash.
    pub(crate) fn excuses(&self) -> MutexGuard<'_, Excuses> {
        lock(&self.excuses)
    }

    /// Returns true if the present incarnation has exited during a fault that may be the reason.
    pub(crate) fn exited_as_tolerated(&self) -> bool {
        self.incarnation.0.exit_was_tolerated()
    }

    /// Returns how the present incarnation has ended, if its role allows that at any time.
    pub(crate) fn allowed_exit(&self) -> Option<AllowedExit> {
        ExitRules::of(&self.launcher.start).allowance(self.ended()?)
    }

    /// Sets the additional arguments of the next incarnations.
    pub(crate) fn set_arguments(&mut self, arguments: Vec<String>) {
        self.next.arguments = arguments;
    }

    /// Waits until all processes of the present incarnation are gone.
    pub(crate) async fn reaped(&self) -> ExitStatus {
        self.incarnation.0.reaped().await
    }

    /// Waits for the rest of its processes if its command has exited.
    pub(crate) async fn reap_if_exited(&self) {
        if !container::is_running(self.pid().as_raw()) {
            self.reaped().await;
        }
    }

    /// Returns the present incarnation.
    pub(crate) fn present(&self) -> IncarnationHandle {
        self.incarnation.0.clone()
    }

    /// Returns true if the harness has killed the present incarnation, or is ending it.
    pub(crate) fn was_killed(&self) -> bool {
        self.incarnation.0.was_killed() || self.is_leaving
    }
}

impl Drop for Incarnation {
    /// Leaves no process of a cluster that is dropped, not even a paused one.
    fn drop(&mut self) {
        if self.0.ended().is_none() {
            self.0.killed.store(true, Ordering::SeqCst);
            if let Err(error) = self.0.container.kill() {
                tracing::debug!("a node's container could not be killed: {error}");
            }
        }
    }
}

impl Incarnation {
    /// Starts the node's container and supervises it.
    fn start(
        launcher: &Launcher,
        next: &NextStart,
        excuses: &Arc<Mutex<Excuses>>,
        crashes: &Crashes,
    ) -> Result<Incarnation, ClusterError> {
        let NodeStart { node, programs, log, mask, .. } = &launcher.start;
        let Program { line, beside, .. } = &programs[&next.release];
        let commands = [[line.as_slice(), &next.arguments].concat(), beside.clone()];
        let commands = commands.into_iter().filter(|line| !line.is_empty()).collect();

        let log_start = log.metadata().map_or(0, |file| file.len());
        let started = launcher.launch(&launcher.on_machine(commands, next.content), next.release, Streams::OfNode)?;
        let container = started.container;
        let killed = Arc::new(AtomicBool::new(false));
        let exit_tolerated = Arc::new(AtomicBool::new(false));
        let (exit_sender, ended) = watch::channel(None);

        let supervisor = Supervisor {
            node: node.name.clone(),
            log: log.clone(),
            log_start,
            mask: mask.clone(),
            crashes: Arc::clone(crashes),
            killed: Arc::clone(&killed),
            exit_tolerated: Arc::clone(&exit_tolerated),
            excuses: Arc::clone(excuses),
            own_kills: launcher.own_kills.clone(),
            rules: ExitRules::of(&launcher.start),
            exit_sender,
        };
        tasks::spawn(supervisor.watch(started));

        Ok(Incarnation(IncarnationHandle {
            node: node.name.clone(),
            listener: node.listener(),
            began: Instant::now(),
            container,
            killed,
            exit_tolerated,
            ended,
        }))
    }
}

/// The task that waits for the end of an incarnation and decides whether it was a crash.
struct Supervisor {
    node: String,
    log: PathBuf,
    /// The length of the log before this incarnation.
    log_start: u64,
    mask: SecretMask,
    crashes: Crashes,
    killed: Arc<AtomicBool>,
    exit_tolerated: Arc<AtomicBool>,
    excuses: Arc<Mutex<Excuses>>,
    own_kills: OwnKills,
    rules: ExitRules,
    exit_sender: watch::Sender<Option<ExitStatus>>,
}

impl Supervisor {
    async fn watch(self, started: Started) {
        let (status, first) = match started.ended().await {
            Ok(ended) => ended,
            Err(error) => {
                tracing::error!("cannot wait for {} to end: {error}", self.node);
                return;
            }
        };

        let by_node = !platform::current().has_outsiders() || self.own_kills.explains(status);
        let killers = Killers { harness: self.killed.load(Ordering::SeqCst), node: by_node };
        let cause = lock(&self.excuses).cause(status, killers, Instant::now().into_std());
        match cause {
            ExitCause::Harness => {}
            ExitCause::Fault => self.exit_tolerated.store(true, Ordering::SeqCst),
            ExitCause::Outsider => self.record(Crash { killed: true, ..self.crash(status, first) }),
            ExitCause::Damage(damage) => self.record(Crash { after: Some(damage), ..self.crash(status, first) }),
            ExitCause::Crash => match self.rules.allowance(status) {
                Some(AllowedExit::Restart) => self.exit_tolerated.store(true, Ordering::SeqCst),
                Some(AllowedExit::Completion) => tracing::warn!("{} has completed", self.node),
                None => self.record(self.crash(status, first)),
            },
        }

        // The exit is published last, so that whoever waits for it also finds the crash.
        self.exit_sender.send_replace(Some(status));
    }

    fn crash(&self, status: ExitStatus, first: Option<Ended>) -> Crash {
        Crash {
            node: self.node.clone(),
            status: describe_crash(status, first),
            code: status.code(),
            signal: status.signal(),
            killed: false,
            after: None,
            log: last_lines(&self.log, &self.mask),
            last_words: last_words(&self.log, self.log_start, status.signal().is_some(), &self.mask),
        }
    }

    fn record(&self, crash: Crash) {
        tracing::warn!("{} died: {}", crash.node, crash.status);
        self.crashes.lock().expect("the mutex is not poisoned").push(crash);
    }
}

/// Describes an exit, and the command that ended first if that explains more.
fn describe_crash(status: ExitStatus, first: Option<Ended>) -> String {
    let status = describe_exit(status);
    match first {
        Some(Ended { command: 1.., .. }) => format!("its second process (`beside`): {status}"),
        Some(Ended { left: 1.., .. }) => format!("{status}, leaving other processes in the background"),
        _ => status,
    }
}
