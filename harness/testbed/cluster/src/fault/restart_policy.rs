//! Starts nodes again that exit under a restart policy, and notices those that never stay up.

use std::time::Duration;

use grudge_linux::container::describe_exit;
use grudge_linux::tasks;
use grudge_system::RestartPolicy;
use tokio::time::{Instant, sleep};

use super::late_exits::Watcher;
use crate::cluster::exit::AllowedExit;
use crate::cluster::process::NodeProcess;
use crate::cluster::tail::last_lines;
use crate::cluster::{Cluster, Crash, SharedState};

/// The pause before the first restart by a policy, which doubles with each further one, as in Docker.
const MIN_RESTART_DELAY: Duration = Duration::from_millis(100);
/// The longest such pause. Docker's minute would look like a failure to recover.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(2);
/// A node that has run for so long gets the shortest pause again.
const STABLE_TIME: Duration = Duration::from_secs(10);
/// A node that has run for so long after the last fault has recovered.
const SETTLING_TIME: Duration = Duration::from_secs(3);

impl Cluster {
    /// Lets the restart policies of its nodes act until it ends.
    pub async fn follow_restart_policies(&self) {
        for (node, process) in self.state.lock().await.processes.iter().enumerate() {
            if process.launcher.start.service.restart != RestartPolicy::No {
                tasks::spawn(keep_running(node, self.shared()));
            }
        }
    }

    /// Returns the nodes that have exited without an error, and that no policy starts again, as in "n2 of `worker`".
    pub async fn completed_nodes(&self) -> Vec<String> {
        let state = self.state.lock().await;
        let completed =
            state.processes.iter().filter(|process| process.allowed_exit() == Some(AllowedExit::Completion));
        completed.map(|process| process.launcher.start.title()).collect()
    }

    /// Waits until the nodes with a restart policy stay up, once all faults have ended. One that does not has crashed.
    pub(super) async fn await_end_of_restarts(&self) {
        let began = Instant::now();
        let mut unsettled: Vec<usize> = (0..self.nodes().len()).collect();
        loop {
            let state = self.state.lock().await;
            unsettled.retain(|node| is_unsettled(&state.processes[*node]));
            if unsettled.is_empty() || state.has_crashes() {
                return;
            }

            if began.elapsed() >= state.start_timeout {
                let crashes = unsettled.iter().filter_map(|node| crash_of(&state.processes[*node]));
                state.crashes.lock().expect("the mutex is not poisoned").extend(crashes);
            }

            drop(state);
            sleep(MIN_RESTART_DELAY / 2).await;
        }
    }
}

/// Returns true if a node has failed under its restart policy, or may be about to.
fn is_unsettled(process: &NodeProcess) -> bool {
    process.launcher.start.service.restart != RestartPolicy::No
        && process.ended().map_or(process.present().began.elapsed() < SETTLING_TIME, |status| {
            !status.success() && process.allowed_exit().is_some()
        })
}

fn crash_of(process: &NodeProcess) -> Option<Crash> {
    let status = format!("{} again and again under its restart policy", describe_exit(process.ended()?));
    let log = last_lines(&process.launcher.start.log, &process.launcher.start.mask);
    Some(Crash {
        node: process.node.name.clone(),
        status,
        code: process.ended()?.code(),
        signal: None,
        killed: false,
        after: None,
        log,
        last_words: None,
    })
}

async fn keep_running(node: usize, cluster: SharedState) {
    let mut delay = MIN_RESTART_DELAY;
    while let Ok(incarnation) = cluster.lock().await.map(|state| state.processes[node].present()) {
        incarnation.reaped().await;
        if incarnation.began.elapsed() >= STABLE_TIME || !incarnation.exit_was_tolerated() {
            delay = MIN_RESTART_DELAY;
        }

        sleep(delay).await;
        delay = MAX_RESTART_DELAY.min(2 * delay);
        Watcher { node, incarnation, cluster: cluster.clone() }.run("under its restart policy").await;
    }
}
