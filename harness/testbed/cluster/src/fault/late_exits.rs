//! Starts nodes again that finish a shutdown only after the fault that began it has ended.

use std::collections::BTreeMap;
use std::time::Instant;

use async_trait::async_trait;
use grudge_linux::container::describe_exit;
use grudge_linux::tasks;
use tokio::task::JoinHandle;

use crate::cluster::attachment::Attachment;
use crate::cluster::process::IncarnationHandle;
use crate::cluster::{ClusterState, Crash, SharedState};

/// The task that waits for each node's exit.
#[derive(Default)]
struct Watchers(BTreeMap<usize, JoinHandle<()>>);

#[async_trait]
impl Attachment for Watchers {
    async fn shut_down(&mut self) {
        self.0.values().for_each(JoinHandle::abort);
    }
}

impl ClusterState {
    /// Excuses the exits of these nodes, because of a fault that begins.
    pub(super) fn excuse_exits(&self, nodes: &[usize]) {
        for node in nodes {
            self.processes[*node].excuses().begin_fault();
        }
    }

    /// Ends what [`ClusterState::excuse_exits`] has begun.
    pub(super) fn end_excuses(&self, nodes: &[usize]) {
        for node in nodes {
            self.processes[*node].excuses().end_fault();
        }
    }

    /// Does the same, but lets these nodes finish a shutdown that may be under way, and starts them again if they do.
    pub(super) fn end_excuses_after_shutdowns(&mut self, cluster: &SharedState, nodes: &[usize]) {
        for node in nodes {
            let process = &self.processes[*node];
            process.excuses().allow_shutdown(Instant::now());

            let watcher = Watcher { node: *node, incarnation: process.present(), cluster: cluster.clone() };

            // A watcher restarts its node under the cluster's lock, so it is not aborted in the middle of that.
            let watchers = self.attachments.get_or_default::<Watchers>();
            let task = tasks::spawn(watcher.run("just after a fault that may be the reason"));
            if let Some(earlier) = watchers.0.insert(*node, task) {
                earlier.abort();
            }
        }

        self.end_excuses(nodes);
    }
}

/// The wait for the exit of one incarnation.
pub(super) struct Watcher {
    pub node: usize,
    pub incarnation: IncarnationHandle,
    pub cluster: SharedState,
}

impl Watcher {
    pub(super) async fn run(self, occasion: &'static str) {
        let status = describe_exit(self.incarnation.reaped().await);
        let Ok(mut state) = self.cluster.lock().await else { return };
        if !self.must_restart(&state) {
            return;
        }

        let node = self.incarnation.node.clone();
        tracing::warn!("{node} exited ({status}) {occasion}, and is started again");

        // The node stays down by the harness's failure, which must not be held against the system.
        if let Err(error) = state.restart(&[self.node]).await {
            let after = Some(format!("its exit was excused, and grudge could not start it again ({error})"));
            let crash = Crash {
                node,
                status,
                code: None,
                signal: None,
                killed: false,
                after,
                log: Vec::new(),
                last_words: None,
            };
            state.crashes.lock().expect("the mutex is not poisoned").push(crash);
        }
    }

    /// Returns true if the exit was excused, and no fault has started the node again or will do so at its end.
    fn must_restart(&self, state: &ClusterState) -> bool {
        let process = &state.processes[self.node];
        self.incarnation.exit_was_tolerated()
            && process.pid() == self.incarnation.pid()
            && !process.excuses().has_active_fault()
            && !state.faults().keep_down(self.node)
    }
}
