//! Client faults: connections are reset, processes are stopped or killed. The clients are processes of their own then
//! ([`crate::cluster::client`]), and the effects are measured as on nodes.

use std::collections::BTreeSet;
use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::container::describe_exit;
use grudge_linux::kernel::procfs::process::{FDInfo, FDTarget, Process};
use nix::sys::signal::Signal;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::cluster::client::slot::{ClientSlot, ClientState};
use crate::cluster::client::{ClientPool, process};
use crate::cluster::{Cluster, ClusterState};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site, weighted};
use crate::fault::processes::{SIGNAL_TIMEOUT, Wanted, look_at, until_obeyed};
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{ClientTargets, Evidence, FaultError, Preparation, ProcessState, Receipt, mechanisms};

/// Time limit for a new client to report that it is ready.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// A fault of a lock holder waits this long for a client that has not yet used its lock: one hit later may have nothing
/// left to do but release.
const FRESH_HOLDER_TIMEOUT: Duration = Duration::from_millis(500);
/// Afterwards it waits this long for any client that holds a lock.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between two looks at the lock holders.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Clients are disconnected, stopped or killed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClientFault {
    /// The clients.
    pub targets: ClientTargets,
    /// The effect.
    pub trouble: ClientTrouble,
}

/// The effect of a fault on a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClientTrouble {
    /// Its connections are reset at one moment; new ones can be made.
    Cut,
    /// It is stopped (SIGSTOP), heartbeats included, and later resumed (SIGCONT). The harness waits for it: an
    /// operation that was in flight continues afterwards.
    Pause,
    /// It is killed (SIGKILL), and its session expires by itself. A new client replaces it at the end of the fault.
    Die,
}

impl Definition for ClientFault {
    const ABOUT: &'static About = &About {
        preparation: Some(Preparation::ClientProcesses),
        ..About::new("client", "Disconnect, stop or kill clients", (200, 90, 160))
    };

    type Target = ClientTargets;

    fn target(&self) -> &ClientTargets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut ClientTargets {
        &mut self.targets
    }

    fn draw(targets: ClientTargets, rng: &mut ChaCha8Rng) -> ClientFault {
        let troubles = [(2, ClientTrouble::Pause), (1, ClientTrouble::Die), (1, ClientTrouble::Cut)];
        ClientFault { targets, trouble: weighted(&troubles, rng) }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {}", self.trouble)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let Some(pool) = &site.state.clients else {
            return Injection::refused("the clients of this run are not processes of their own");
        };

        let hits = HitClients::new(pool, hit.clients(), self.trouble);
        let receipt = hits.begin(site.state).await;
        match self.trouble {
            // A client that was killed has to be replaced, whatever the measurement says.
            ClientTrouble::Die => Injection::partial(hits, receipt),
            ClientTrouble::Cut | ClientTrouble::Pause => Injection::whole(receipt.map(|receipt| (hits, receipt))),
        }
    }
}

impl fmt::Display for ClientTrouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ClientTrouble::Cut => "disconnected",
            ClientTrouble::Pause => "paused",
            ClientTrouble::Die => "killed",
        })
    }
}

/// Waits for a short time until a client holds a lock.
pub(crate) async fn until_held(clients: &ClientPool) {
    // If no client holds one, the resolution of the targets reports it.
    if timeout(FRESH_HOLDER_TIMEOUT, poll_until(|| clients.has_fresh_holder())).await.is_err() {
        let _ = timeout(HOLDER_TIMEOUT, poll_until(|| clients.lock_holder().is_some())).await;
    }
}

async fn poll_until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}

/// The clients that an active fault hits.
struct HitClients {
    fault: String,
    trouble: ClientTrouble,
    clients: Vec<HitClient>,
}

/// One worker's client.
pub(in crate::fault) struct HitClient {
    pub name: String,
    pub slot: ClientSlot,
}

impl HitClients {
    fn new(pool: &ClientPool, workers: &[usize], trouble: ClientTrouble) -> HitClients {
        let numbers: Vec<String> = workers.iter().map(ToString::to_string).collect();
        let client = |worker: &usize| HitClient { name: format!("client {worker}"), slot: pool.slot(*worker).clone() };
        HitClients {
            fault: format!("client {} {trouble}", numbers.join("+")),
            trouble,
            clients: workers.iter().map(client).collect(),
        }
    }

    async fn begin(&self, state: &ClusterState) -> Result<Receipt, FaultError> {
        let evidence = match self.trouble {
            ClientTrouble::Cut => Evidence::Reset(self.disconnect(state).await?),
            ClientTrouble::Pause => Evidence::Stopped(self.pause().await?),
            ClientTrouble::Die => Evidence::Killed(self.kill().await?),
        };
        Ok(Receipt::new(self.names(), evidence))
    }

    async fn disconnect(&self, state: &ClusterState) -> Result<Vec<String>, FaultError> {
        let mut destroyed = Vec::new();

        for client in &self.clients {
            let resets = mechanisms::current().reset_client(state, client, &self.fault).await?;
            if !resets.left.is_empty() {
                let seen = format!("connections still open: {}", resets.left.join(", "));
                return Err(FaultError::no_receipt(&self.fault, seen));
            }

            destroyed.extend(resets.destroyed);
        }

        if destroyed.is_empty() {
            return Err(FaultError::Inapplicable(format!("{} has no connection to a node", self.names().join("+"))));
        }
        Ok(destroyed)
    }

    async fn pause(&self) -> Result<Vec<ProcessState>, FaultError> {
        let paused = self.stop_all().await;

        // A pause that failed is not recorded as active, so nothing else would resume the clients.
        if paused.is_err() {
            for process in self.clients.iter().filter_map(|client| client.slot.set_state(ClientState::Free)) {
                if let Err(error) = process.signal(Signal::SIGCONT) {
                    tracing::debug!("{error}");
                }
            }
        }

        paused
    }

    async fn stop_all(&self) -> Result<Vec<ProcessState>, FaultError> {
        for client in &self.clients {
            client.signal_client(&self.fault, ClientState::Paused, Signal::SIGSTOP)?;
        }

        let mut stopped = Vec::new();
        for client in &self.clients {
            stopped.push(client.until(&self.fault, Wanted::AllStopped).await?);
        }
        Ok(stopped)
    }

    async fn resume(&self) -> Result<Vec<ProcessState>, FaultError> {
        // Every client is resumed before any error is returned, so that none stays stopped.
        let lasted: Vec<_> = self.clients.iter().map(|client| client.look(Wanted::AllStopped)).collect();
        let resume = |client: &HitClient| client.signal_client(&self.fault, ClientState::Free, Signal::SIGCONT);
        let resumed: Vec<_> = self.clients.iter().map(resume).collect();

        for seen in lasted {
            seen.map_err(|seen| FaultError::not_lasted(&self.fault, seen))?;
        }
        resumed.into_iter().collect::<Result<Vec<_>, _>>()?;

        let mut running = Vec::new();
        for client in &self.clients {
            running.push(client.until(&format!("end of {}", self.fault), Wanted::NoneStopped).await?);
        }

        Ok(running)
    }

    async fn kill(&self) -> Result<Vec<ProcessState>, FaultError> {
        let mut signalled = Vec::new();
        for client in &self.clients {
            signalled.push((client, client.signal_client(&self.fault, ClientState::Dead, Signal::SIGKILL)?));
        }

        let mut killed = Vec::new();
        for (client, process) in signalled {
            let no_receipt = |seen| FaultError::no_receipt(&self.fault, seen);
            let status = timeout(SIGNAL_TIMEOUT, process.reaped()).await.ok().flatten();
            let status = status.ok_or_else(|| {
                no_receipt(format!("{} is still running {SIGNAL_TIMEOUT:?} after SIGKILL", client.name))
            })?;
            if status.signal() != Some(Signal::SIGKILL as i32) {
                return Err(no_receipt(format!("{} did not end by SIGKILL: {}", client.name, describe_exit(status))));
            }

            killed.push(client.state(&process, 0));
        }

        Ok(killed)
    }

    /// Starts new clients in place of the killed ones.
    async fn replace(&self) -> Result<Vec<ProcessState>, FaultError> {
        // Every client is replaced, even if an earlier one fails.
        let mut new = Vec::new();
        for client in &self.clients {
            new.push(client.replace().await.map_err(|seen| FaultError::no_receipt(&self.fault, seen)));
        }
        new.into_iter().collect()
    }

    fn names(&self) -> Vec<String> {
        self.clients.iter().map(|client| client.name.clone()).collect()
    }
}

#[async_trait]
impl ActiveFault for HitClients {
    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        let evidence = match self.trouble {
            ClientTrouble::Cut => Evidence::Reset(Vec::new()),
            ClientTrouble::Pause => Evidence::Running(self.resume().await?),
            ClientTrouble::Die => Evidence::Restarted(self.replace().await?),
        };
        Ok(Receipt::new(self.names(), evidence).into())
    }
}

impl HitClient {
    /// Sets the client's fault state in the harness, then sends it a signal.
    fn signal_client(
        &self,
        fault: &str,
        state: ClientState,
        signal: Signal,
    ) -> Result<Arc<process::ClientProcess>, FaultError> {
        let process = self.slot.set_state(state).ok_or_else(|| FaultError::no_receipt(fault, self.ended()))?;
        process.signal(signal).map_err(|error| FaultError::no_receipt(fault, error))?;
        Ok(process)
    }

    /// Starts a new client in its place.
    async fn replace(&self) -> Result<ProcessState, String> {
        // A client that runs already was started while the fault should have kept it dead.
        let early = self.slot.process().is_some();
        let refilled = timeout(START_TIMEOUT, self.slot.refill()).await;
        self.slot.set_state(ClientState::Free);
        if early {
            return Err(format!("{} was restarted too early", self.name));
        }

        let refilled =
            refilled.map_err(|_| format!("{} did not answer within {START_TIMEOUT:?} after its restart", self.name))?;
        let process = refilled.map_err(|why| format!("{} failed after its restart: {why}", self.name))?;
        Ok(self.state(&process, 1))
    }

    /// Waits until all its threads are in the wanted state.
    async fn until(&self, fault: &str, wanted: Wanted) -> Result<ProcessState, FaultError> {
        let send = |signal| {
            if let Some(process) = self.slot.process()
                && let Err(error) = process.signal(signal)
            {
                tracing::debug!("{}: {error}", self.name);
            }
            Ok(())
        };
        until_obeyed(fault, wanted, || Ok(self.look(wanted)), send).await
    }

    /// Looks once at all its threads.
    fn look(&self, wanted: Wanted) -> Result<ProcessState, String> {
        let process = self.slot.process().ok_or_else(|| self.ended())?;
        let pids = process.pids().map_err(|cause| cause.to_string())?;
        look_at(&self.name, process.pid, &pids, wanted)
    }

    /// Returns the inodes of its open sockets.
    pub fn sockets(&self, fault: &str) -> Result<BTreeSet<u64>, FaultError> {
        let process = self.slot.process().ok_or_else(|| FaultError::no_receipt(fault, self.ended()))?;
        let mut inodes = BTreeSet::new();
        for pid in process.pids().map_err(|cause| FaultError::failed(fault, cause))? {
            let open = Process::new(pid).and_then(|process| process.fd());
            let sockets = open.map_err(|cause| FaultError::failed(fault, cause))?.flatten().filter_map(socket);
            inodes.extend(sockets);
        }

        Ok(inodes)
    }

    fn ended(&self) -> String {
        format!("{} has ended", self.name)
    }

    fn state(&self, process: &process::ClientProcess, threads: usize) -> ProcessState {
        ProcessState { node: self.name.clone(), pid: process.pid.as_raw(), threads }
    }
}

fn socket(open: FDInfo) -> Option<u64> {
    match open.target {
        FDTarget::Socket(inode) => Some(inode),
        _ => None,
    }
}
