//! The faults of a test that this machine cannot inject: they are left out or refused before the run.

use anyhow::{Context, anyhow};
use grudge_linux::tasks::join_all;
use grudge_linux::{disk, sandbox};
use grudge_testbed::cluster::doctor::{self, CapabilityState};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::{self, FaultKind, Preparation};
use grudge_testbed::spec::TestSpec;

/// The treatment of a fault that this machine cannot inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsupported {
    /// The user has named it, so the test is not run without it.
    Refuse,
    /// It is one of `all` or `usual`.
    LeaveOut,
}

/// Tries each kind of fault of a test, all at once, and returns the test that can run. Must be called in the sandbox,
/// whose rights the faults will have.
///
/// # Errors
/// A fault is refused, or no cluster can run here.
pub(super) async fn fit(mut spec: TestSpec, unsupported: Unsupported) -> Result<TestSpec, Failure> {
    let is_bare = sandbox::is_bare();
    let problems = join_all(spec.kinds().into_iter().map(|kind| problem_of(kind, is_bare))).await;
    let problems: Vec<(FaultKind, String)> = problems.into_iter().flatten().collect();
    if problems.is_empty() {
        return Ok(spec);
    }

    // Without a network, it would mislead to blame single faults.
    if !is_bare {
        let network = tokio::task::spawn_blocking(doctor::network).await.context("cannot check the network")?;
        if let CapabilityState::Missing { why, remedy } = network {
            return Err(anyhow!("no cluster can run on this machine: {why}; {remedy}").into());
        }
    }

    for (kind, problem) in problems {
        if unsupported == Unsupported::Refuse {
            return Err(anyhow!("fault `{kind}` cannot be injected on this machine: {problem}").into());
        }

        tracing::warn!("fault `{kind}` is left out, since it cannot be injected on this machine: {problem}");
        spec.faults.retain(|selector| selector.kind() != kind);

        // File operations are seen by the layer that injects disk faults.
        spec.record_files &= kind != FaultKind::Disk;
    }

    Ok(spec)
}

/// Refuses a test that records file operations, or waits for one, if they cannot be seen here.
pub(super) async fn check_disk_layer(spec: &TestSpec, is_local: bool) -> Result<(), Failure> {
    if !spec.preparations().contains(&Preparation::DiskLayer) {
        return Ok(());
    }
    if !disk::IS_BUILT {
        return Err(Failure::left_out("the file system that sees file operations", "disks"));
    }

    // The faults that need the layer were tried already, and hosts try it themselves.
    let was_tried = fault::preparations(spec.kinds()).contains(&Preparation::DiskLayer);
    if is_local
        && !was_tried
        && let Some((_, problem)) = problem_of(FaultKind::Disk, sandbox::is_bare()).await
    {
        return Err(anyhow!("file operations cannot be seen on this machine: {problem}").into());
    }
    Ok(())
}

/// Returns the kind with its problem and the remedy, if it has one.
async fn problem_of(kind: FaultKind, is_bare: bool) -> Option<(FaultKind, String)> {
    use FaultKind::{Clock, Cpu, Kill, Memory, Messages, Partition, Pause, Restart, Stop, Thread};

    if is_bare {
        match kind {
            // The router of Maelstrom's messages makes these.
            Partition | Messages => return None,
            Pause | Kill | Stop | Restart | Clock | Cpu | Memory | Thread => {}
            _ => return Some((kind, "it needs namespaces; `grudge doctor` says how to allow them".to_owned())),
        }
    }

    let tried = tokio::task::spawn_blocking(kind.about().missing).await;
    tried.unwrap_or_else(|error| Some(error.to_string())).map(|problem| (kind, problem))
}
