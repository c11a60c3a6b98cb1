//! Stalls: one call of a node on one of its files is held, while its other threads go on.
//!
//! It is the call at which a trigger has just fired, or else the node's next fsync or write.
//!
//! On real processes the kernel keeps its lock meanwhile, and only SIGKILL ends the process. A kill ends the call, but
//! the node can be stalled again only when the fault has ended.

use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment, Watch};
use grudge_linux::tasks::try_join_all;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::cluster::{Cluster, ClusterState, SharedState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, OtherFaults, Site};
use crate::fault::kinds::disk::disk_of;
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{DiskCheck, Evidence, FaultError, Preparation, Receipt, Targets};

/// The name of these faults in errors.
const FAULT: &str = "stall";

/// The calls that are waited for in turn, the interval between two looks, and the looks for each.
const CALLS: [FileCall; 2] = [FileCall::Fsync, FileCall::Write];
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const LOOKS: usize = 100;

/// One file operation is held on each of these nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StallFault(pub Targets);

impl Definition for StallFault {
    const ABOUT: &'static About = &About {
        may_wait_in_vain: true,
        must_be_named: true,
        preparation: Some(Preparation::DiskLayer),
        missing: || doctor::missing(doctor::fuse),
        ..About::new(FAULT, "Hold one file operation", (150, 120, 200))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> StallFault {
        StallFault(targets)
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        let node = active.hit_already(StallFault::ABOUT, hit)?;
        Some(format!("a call of {node} is already held"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        if let Err(error) = site.state.take_disks_from_triggers(&nodes).await {
            return Injection::failed(error);
        }

        let cluster = site.cluster.shared();
        let names = site.state.joined_names(&nodes);
        Injection::pending(StalledCalls(nodes.clone()), async move {
            let held = try_join_all(nodes.into_iter().map(|node| hold_one(cluster.clone(), node))).await?;
            let held: Vec<DiskCheck> = held.into_iter().flatten().collect();
            if held.is_empty() {
                return Err(FaultError::Inapplicable(format!("{names} has made no fsync or write meanwhile")));
            }
            Ok(Receipt::new(held.iter().map(|check| check.node.clone()).collect(), Evidence::Disks(held)))
        })
    }
}

/// Waits until a call of a node is held. Returns none if it makes none, or the fault ends first.
async fn hold_one(cluster: SharedState, node: usize) -> Result<Option<DiskCheck>, FaultError> {
    let failed = |error| FaultError::failed(FAULT, error);

    for look in 0..=CALLS.len() * LOOKS {
        let mut state = cluster.lock().await?;
        if !state.is_disk_stalled(node) {
            break;
        }

        let process = &state.processes[node];
        let disk = disk_of(process, FAULT)?;
        if let Some(file) = disk.held().await.map_err(failed)? {
            let seen = format!("a call on {} is held", file.display());
            return Ok(Some(DiskCheck { node: process.node.name.clone(), seen, restarted: false }));
        }

        // After the last call nothing is watched for, so that none is held without a receipt.
        if look % LOOKS == 0 {
            let event = |call| FileEvent { moment: Moment::Before, call, file: files_for(call) };
            let watch = CALLS.get(look / LOOKS).map(|call| Watch { event: event(*call), skipped: 0 });
            disk.watch(watch).await.map_err(failed)?;
        }

        drop(state);
        sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}

/// What a node syncs is its data, wherever it keeps that. What it writes elsewhere is mostly its log of messages.
fn files_for(call: FileCall) -> FilePattern {
    if call == FileCall::Fsync { FilePattern::any() } else { FilePattern::known("{data}/**") }
}

struct StalledCalls(Vec<usize>);

#[async_trait]
impl ActiveFault for StalledCalls {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        state.return_disks_to_triggers(&self.0).await?;

        let names = state.names_of(&self.0);
        let released =
            |node: &String| DiskCheck { node: node.clone(), seen: "its call goes on".to_owned(), restarted: false };
        let checks = names.iter().map(released).collect();
        Ok(Receipt::new(names, Evidence::Disks(checks)).into())
    }
}
