//! Provisions hosts: connects to each, uploads this program, starts an agent, and chooses the cluster addresses.

use std::time::Duration;

use grudge_console::exit::Failure;
use grudge_linux::tasks::{self, try_join_all};
use ipnet::Ipv4Net;
use thiserror::Error;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::time::timeout;

use super::address::{self, AddressError, HostAddresses};
use super::inventory::Inventory;
use super::ssh::{SshError, SshHost, reach};
use super::upload::{GrudgeBinary, UploadError};
use super::{Agent, Handshake, HostError, RemoteHost};

/// Time that a failed agent has to report the reason.
const ERROR_OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Reason why hosts cannot be provisioned. The cause names the host.
#[derive(Debug, Error)]
pub enum ProvisionError {
    /// They cannot be reached or used.
    #[error(transparent)]
    Ssh(#[from] SshError),
    /// This program cannot be uploaded or run.
    #[error(transparent)]
    Upload(#[from] UploadError),
    /// An agent does not start.
    #[error("{error}{said}")]
    Agent {
        /// The failure.
        error: HostError,
        /// Its last line of standard error, if any.
        said: String,
    },
    /// Their addresses do not make a cluster.
    #[error(transparent)]
    Address(#[from] AddressError),
}

impl From<SshError> for Failure {
    fn from(error: SshError) -> Failure {
        match error {
            SshError::Config(message) => Failure::BadArguments(message),
            SshError::NoSsh(_) | SshError::NoRoom(_) | SshError::Unreachable(_) => Failure::Harness(error.into()),
        }
    }
}

impl From<ProvisionError> for Failure {
    fn from(error: ProvisionError) -> Failure {
        match error {
            ProvisionError::Ssh(error) => error.into(),
            ProvisionError::Address(AddressError::Several { .. } | AddressError::Unfit { .. }) => {
                Failure::BadArguments(error.to_string())
            }
            ProvisionError::Upload(_)
            | ProvisionError::Agent { .. }
            | ProvisionError::Address(AddressError::None { .. }) => Failure::Harness(error.into()),
        }
    }
}

/// Provisions the hosts of an inventory, in their order. `network` is that of the cluster; needed only if several are
/// suitable.
///
/// # Errors
/// One host cannot be used; the agents on the others have ended.
pub async fn provision_hosts(
    inventory: &Inventory,
    network: Option<Ipv4Net>,
) -> Result<Vec<RemoteHost>, ProvisionError> {
    let remotes = reach(inventory).await?;
    let program = GrudgeBinary::this().map_err(UploadError::from)?;

    let controls: Vec<_> = remotes.iter().map(SshHost::address).collect();
    let started = try_join_all(remotes.into_iter().map(|remote| start(remote, &program))).await?;

    let candidates = started.iter().zip(controls).map(|((agent, hello), control)| HostAddresses {
        host: agent.host().to_owned(),
        control,
        interfaces: hello.addresses.clone(),
    });
    let addresses = address::choose(&candidates.collect::<Vec<_>>(), network)?;

    let hosts = started.into_iter().zip(addresses);
    Ok(hosts.map(|((agent, hello), address)| RemoteHost { address, agent, hello }).collect())
}

/// Starts an agent. The connection lives as long as the agent. The files that `ssh` needed for it are removed with the
/// last host that was started, so that a harness that is killed leaves none behind.
async fn start(host: SshHost, program: &GrudgeBinary) -> Result<(Agent, Handshake), ProvisionError> {
    let file = program.put(&host).await?;
    let mut command = host.root_command(&file);
    command.arg("agent").stdin(openssh::Stdio::piped());

    // The agent exempts this connection from its firewall rules, so that no partition cuts it.
    if !host.connection.is_empty() {
        command.args(["--ssh-connection", &host.connection]);
    }

    let lost = |why: String| HostError::Lost { host: host.name.clone(), why };
    let spawned = command.spawn().await.map_err(|error| lost(error.to_string()));
    let mut process = spawned.map_err(|error| ProvisionError::Agent { error, said: String::new() })?;

    let requests = process.stdin().take().expect("it is piped");
    let responses = process.stdout().take().expect("it is piped");
    let errors = tasks::spawn(log_errors(host.name.clone(), process.stderr().take().expect("it is piped")));

    match Agent::over(&host.name, requests, responses).await {
        Ok(agent) => {
            tasks::spawn(process.wait());
            Ok(agent)
        }
        Err(error) => {
            // The agent's last line of errors usually explains more than the missing handshake.
            let last = timeout(ERROR_OUTPUT_TIMEOUT, errors).await.ok().and_then(Result::ok).flatten();
            Err(ProvisionError::Agent { error, said: last.map_or_else(String::new, |last| format!(": {last}")) })
        }
    }
}

/// Logs an agent's standard error; returns the last line when it has ended.
async fn log_errors(host: String, errors: impl AsyncRead + Unpin) -> Option<String> {
    let mut lines = BufReader::new(errors).lines();
    let mut last = None;
    while let Ok(Some(line)) = lines.next_line().await {
        tracing::info!("{host}: {line}");
        last = Some(line);
    }

    last
}
