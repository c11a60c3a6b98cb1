//! CPU limits: processes run only during a part of each tenth of a second.
//!
//! The kernel could do it (a cgroup's quota), but a cgroup has a name on the host, and nothing would remove it after
//! the harness is killed. So the harness does it itself: in each period the processes of a node run (SIGCONT) for their
//! share and are stopped (SIGSTOP) for the rest, and CPU time that several threads have used beyond the share is taken
//! off the periods after. The throttle dies with the harness, and the processes with the sandbox. A process that would
//! use little CPU has to wait for its share, too: that is stricter than a quota.
//!
//! At the end of each period the throttle looks whether the processes are still stopped, and how much CPU time they
//! have used. The receipt and the check at the end come from its latest looks, so neither delays another fault.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use grudge_linux::container::threads;
use grudge_linux::kernel::procfs::process::{ProcState, Process, Task};
use grudge_linux::tasks::{self, join_all, try_join_all};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::process::SignalHandle;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::{ActiveFault, Check};
use crate::fault::definition::{Definition, Injection, OtherFaults, Site};
use crate::fault::processes::{has_stop_pending, resume_one, unless_ended};
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{CpuUsage, Evidence, FaultError, Receipt, Targets};

/// The period of which processes get their share.
const PERIOD: Duration = Duration::from_millis(100);
/// The first period is only a short stop, so that the effect is seen even if the fault ends at once.
const FIRST_PERIOD: Duration = Duration::from_millis(10);
/// Number of periods in one measurement. A single one may be spoilt: by the end of a pause, or by a new process.
const MEASURED_PERIODS: usize = 6;
/// Random share, in percent of one CPU.
const DRAWN_PERCENT: std::ops::Range<u8> = 1..30;

/// The processes of these nodes get little CPU time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CpuFault {
    /// The nodes.
    pub targets: Targets,
    /// The share of each node, all its threads together, in percent of one CPU.
    pub percent: u8,
}

impl Definition for CpuFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        missing: || doctor::missing(doctor::stops),
        ..About::new("cpu", "Limit the CPU time of processes", (220, 180, 40))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> CpuFault {
        CpuFault { targets, percent: rng.random_range(DRAWN_PERCENT) }
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.percent {
            1..=100 => Ok(()),
            _ => Err("`percent` must be 1 to 100, of one CPU"),
        }
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        Some(format!("{} already has a cpu fault", active.hit_already(CpuFault::ABOUT, hit)?))
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " limited to {} %", self.percent)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        // The throttle would resume a node that has stopped itself at its failpoint.
        if site.state.has_armed_failpoint() {
            return Injection::refused("cpu faults cannot be combined with an armed failpoint");
        }

        let throttles = hit.nodes().iter().map(|node| CpuThrottle::start(site.state, *node, self.percent));
        let throttled = ThrottledNodes(throttles.collect());

        let fault = throttled.describe(site.state);
        let names = site.state.names_of(hit.nodes());
        let measurements = throttled.measure(site.state, |_| false);
        Injection::pending(throttled, async move {
            let seen = measurements.await.map_err(|seen| FaultError::no_receipt(&fault, seen))?;
            Ok(Receipt::new(names, Evidence::Processor(seen)))
        })
    }
}

/// The throttles of an active fault.
struct ThrottledNodes(Vec<CpuThrottle>);

/// The throttle of a node's present process, until it is dropped.
struct CpuThrottle {
    node: usize,
    percent: u8,
    /// The latest periods. The channel closes when the throttle or its process ends.
    periods: watch::Receiver<VecDeque<Period>>,
    task: JoinHandle<()>,
}

/// What a throttle has seen in one period.
struct Period {
    length: Duration,
    /// The time for which the processes were stopped; none if they were no longer at its end.
    stopped: Option<Duration>,
    /// The CPU time that they used.
    used: Duration,
}

impl ThrottledNodes {
    fn nodes(&self) -> Vec<usize> {
        self.0.iter().map(|throttle| throttle.node).collect()
    }

    fn describe(&self, state: &ClusterState) -> String {
        format!("cpu {}", state.joined_names(&self.nodes()))
    }

    /// Waits until each throttle has seen a whole measurement, or a period that is enough, or has ended.
    fn measure(
        &self,
        state: &ClusterState,
        is_enough: fn(&Period) -> bool,
    ) -> impl Future<Output = Result<Vec<CpuUsage>, String>> + use<> {
        let measurements = self.0.iter().map(|throttle| {
            let process = &state.processes[throttle.node];
            let node = process.node.name.clone();
            let pid = process.pid().as_raw();
            let mut periods = throttle.periods.clone();

            async move {
                let is_complete =
                    |seen: &VecDeque<Period>| seen.len() == MEASURED_PERIODS || seen.iter().any(is_enough);
                drop(periods.wait_for(is_complete).await);
                usage(node, pid, &periods.borrow())
            }
        });

        let measurements: Vec<_> = measurements.collect();
        async move { Ok(try_join_all(measurements).await?.into_iter().flatten().collect()) }
    }
}

/// Sums periods up. Returns `None` if the process has ended before anything was seen.
fn usage(node: String, pid: i32, periods: &VecDeque<Period>) -> Result<Option<CpuUsage>, String> {
    if periods.iter().all(|period| period.stopped.is_none()) {
        return match periods.len() {
            MEASURED_PERIODS => Err(format!("{node} did not stay stopped in any of {MEASURED_PERIODS} periods")),
            _ => Ok(None),
        };
    }

    let length: Duration = periods.iter().map(|period| period.length).sum();
    let percent = |part: Duration| u32::try_from(part.as_nanos() * 100 / length.as_nanos().max(1)).unwrap_or(u32::MAX);
    let stopped_percent = percent(periods.iter().filter_map(|period| period.stopped).sum());
    let used_percent = percent(periods.iter().map(|period| period.used).sum());
    Ok(Some(CpuUsage { node, pid, stopped_percent, used_percent }))
}

#[async_trait]
impl ActiveFault for ThrottledNodes {
    /// Lets the nodes run. A node that is down has nothing to measure.
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let nodes = self.nodes();
        let healing = format!("end of {}", self.describe(state));
        join_all(self.0.into_iter().map(CpuThrottle::end)).await;

        // A node that another fault has paused stays stopped until that one ends.
        let processes = nodes.iter().map(|node| &state.processes[*node]).filter(|process| !process.is_paused());
        let healing = &healing;
        let resumed = processes.map(|process| async move { unless_ended(process, resume_one(process, healing).await) });
        let resumed: Vec<_> = resumed.collect();

        let running: Vec<_> = join_all(resumed).await.into_iter().collect::<Result<_, _>>()?;
        Ok(Receipt::new(state.names_of(&nodes), Evidence::Running(running.into_iter().flatten().collect())).into())
    }

    fn may_end_unmeasured(&self) -> bool {
        true
    }

    fn check_lasted(&self, _: &Cluster, state: &ClusterState) -> Option<Check> {
        let fault = self.describe(state);
        let measurements = self.measure(state, |period| period.stopped.is_some());
        Some(measurements.map(move |seen| seen.map(drop).map_err(|seen| FaultError::not_lasted(&fault, seen))).boxed())
    }

    /// Throttles the new processes. They are measured at the end of the fault.
    async fn reapply(&mut self, state: &ClusterState, nodes: &[usize]) -> Result<(), FaultError> {
        for throttle in self.0.iter_mut().filter(|throttle| nodes.contains(&throttle.node)) {
            *throttle = CpuThrottle::start(state, throttle.node, throttle.percent);
        }
        Ok(())
    }

    fn resumes_processes(&self) -> bool {
        true
    }
}

impl CpuThrottle {
    fn start(state: &ClusterState, node: usize, percent: u8) -> CpuThrottle {
        let (seen, periods) = watch::channel(VecDeque::new());
        let task = tasks::spawn(drive(state.processes[node].signal_handle(), percent, seen));
        CpuThrottle { node, percent, periods, task }
    }

    /// Waits until it sends no more signals.
    async fn end(mut self) {
        self.task.abort();
        drop((&mut self.task).await);
    }
}

impl Drop for CpuThrottle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Runs processes for their share of each period and stops them for the rest, until they end.
async fn drive(signal_handle: SignalHandle, percent: u8, seen: watch::Sender<VecDeque<Period>>) {
    let share = share(PERIOD, percent);
    let mut debt = Duration::ZERO;
    let mut allowance = Duration::ZERO;
    let mut length = FIRST_PERIOD;
    let mut used_before = used(&signal_handle.pids());

    while !signal_handle.ended() {
        let began = Instant::now();
        if !allowance.is_zero() {
            signal_handle.resume();
            sleep_until(began + allowance).await;
        }
        signal_handle.stop();

        // On a busy machine they run longer. Then the rest of the period is longer, too, so that the share is kept.
        let ran = if allowance.is_zero() { Duration::ZERO } else { began.elapsed() };
        sleep(length.max(ran * 100 / u32::from(percent.max(1))).saturating_sub(ran)).await;

        let pids = signal_handle.pids();
        let stayed_stopped = pids.iter().all(|pid| is_stopped(*pid));
        let used_now = used(&pids);
        let used = used_now.saturating_sub(std::mem::replace(&mut used_before, used_now));

        let elapsed = began.elapsed();
        seen.send_modify(|periods| {
            if periods.len() == MEASURED_PERIODS {
                periods.pop_front();
            }
            periods.push_back(Period { length: elapsed, stopped: stayed_stopped.then(|| elapsed - ran), used });
        });

        // Several threads together can use more than the share. The excess is a debt, which later periods pay off.
        debt = (debt + used).saturating_sub(share);
        allowance = share.saturating_sub(debt);
        length = PERIOD;
    }
}

/// Returns true if a process cannot run. A SIGSTOP is shown as pending or by a stopped thread until a SIGCONT comes,
/// however long the threads wait for a processor.
fn is_stopped(pid: i32) -> bool {
    let is_pending = threads(&[pid]).next().is_some_and(|(thread, _)| has_stop_pending(&thread));
    let states: Vec<ProcState> = threads(&[pid]).map(|(_, state)| state).collect();
    let is_held = |state: &ProcState| matches!(state, ProcState::Tracing | ProcState::Waiting);
    is_pending || states.contains(&ProcState::Stopped) || states.iter().all(is_held)
}

fn share(of: Duration, percent: u8) -> Duration {
    of * u32::from(percent) / 100
}

/// Returns the CPU time that all threads of these processes have used. That of ended threads is lost.
fn used(processes: &[i32]) -> Duration {
    let tasks = processes.iter().filter_map(|pid| Process::new(*pid).ok()?.tasks().ok());
    let nanos = |task: Task| Some(task.schedstat().ok()?.sum_exec_runtime);
    Duration::from_nanos(tasks.flatten().flatten().filter_map(nanos).sum())
}
