//! Handles notifications of the agents: copies the nodes' logs and events, and records crashes and datagrams.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use grudge_cluster::cluster::ClusterError;
use grudge_cluster::cluster::process::Crashes;
use grudge_linux::tasks;
use grudge_store as store;
use tokio::sync::watch;

use super::super::agent_client::Agent;
use super::super::messages::Notification;
use super::links::ProbeRound;

/// Destinations of one agent's notifications.
struct NotificationSink {
    log: File,
    events: File,
    crashes: Crashes,
    round: Arc<ProbeRound>,
}

/// Handles the notifications of these agents from now on. The receiver gets an error if one could not be written.
pub(super) fn handle_notifications(
    agents: &[Agent],
    logs: &[PathBuf],
    events: &[PathBuf],
    crashes: &Crashes,
    round: &Arc<ProbeRound>,
) -> Result<watch::Receiver<Option<String>>, ClusterError> {
    let (failed, failure) = watch::channel(None);
    for ((agent, log), events) in agents.iter().zip(logs).zip(events) {
        let crashes = Arc::clone(crashes);
        let round = Arc::clone(round);
        let mut sink =
            NotificationSink { log: open_for_append(log)?, events: open_for_append(events)?, crashes, round };

        let mut news = agent.news();
        let failed = failed.clone();
        let folder = log.parent().unwrap_or(log).display().to_string();

        tasks::spawn(async move {
            while let Some(notification) = news.recv().await {
                if let Err(error) = sink.handle(notification) {
                    failed.send_replace(Some(format!("cannot write to {folder}: {error}: {}", store::ADVICE)));
                    return;
                }
            }
        });
    }

    Ok(failure)
}

fn open_for_append(path: &Path) -> Result<File, ClusterError> {
    let opened = OpenOptions::new().create(true).append(true).open(path);
    opened.map_err(|cause| ClusterError::Folder { path: path.to_owned(), cause })
}

impl NotificationSink {
    fn handle(&mut self, notification: Notification) -> io::Result<()> {
        match notification {
            Notification::Log(lines) => self.log.write_all(lines.as_bytes()),
            Notification::Events(lines) => self.events.write_all(lines.as_bytes()),
            Notification::Crash(crash) => {
                tracing::warn!("{} ended unexpectedly: {}", crash.node, crash.status);
                self.crashes.lock().expect("the mutex is not poisoned").push(crash);
                Ok(())
            }
            Notification::Heard { round, link } => {
                self.round.note(round, link);
                Ok(())
            }
        }
    }
}
