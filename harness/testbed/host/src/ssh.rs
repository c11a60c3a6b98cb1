//! Connections to hosts by the system's `ssh`, as the user has configured it, one for each host. Use it under
//! [`grudge_linux::sandbox::keep`], which ends the connections of a harness that is killed.

use std::io;
use std::net::Ipv4Addr;
use std::num::NonZeroUsize;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use grudge_linux::tasks::join_all;
use openssh::{ControlPersist, KnownHosts, OwningCommand, Session, SessionBuilder};
use tempfile::TempDir;
use thiserror::Error;
use tokio::process::Command;
use tokio::time::timeout;

use super::inventory::{ConfigFiles, Inventory, SshConfig};

/// Time limit for connecting, unless the configuration has a `ConnectTimeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(7);
/// Time limit for the first command after that. Including all else, a bad host is reported within ten seconds.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval of keep-alive messages to a silent host; after three without an answer the connection is lost.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Seconds after which an unused connection ends by itself, in case nothing else ends it.
const IDLE_SECONDS: NonZeroUsize = NonZeroUsize::new(60).expect("60 is not zero");

/// Prints user, architecture and connection of a host. Fails if its user cannot act as root.
const IDENTIFICATION: &str = r#"
echo "grudge $(id -u) $(id -un) $(uname -m)"
echo "$SSH_CONNECTION"
test "$(id -u)" = 0 || sudo -n true
"#;

/// Reason why hosts cannot be used.
#[derive(Debug, Error)]
pub enum SshError {
    /// `ssh` is not installed.
    #[error("cannot start ssh: {0}; install it with: sudo apt-get install openssh-client")]
    NoSsh(io::Error),
    /// The configuration cannot be written to a temporary file.
    #[error("cannot write a temporary file: {0}")]
    NoRoom(io::Error),
    /// `ssh` rejects the configuration.
    #[error("{0}")]
    Config(String),
    /// Some hosts cannot be used; all are named, with the reasons.
    #[error("{}", host_errors(.0))]
    Unreachable(Vec<(String, String)>),
}

fn host_errors(hosts: &[(String, String)]) -> String {
    let lines: Vec<String> = hosts.iter().map(|(host, why)| format!("{host}: {why}")).collect();
    match lines.as_slice() {
        [line] => line.clone(),
        lines => format!("{} hosts cannot be used:\n  {}", lines.len(), lines.join("\n  ")),
    }
}

/// A connected host.
#[derive(Debug)]
pub struct SshHost {
    /// Its name for `ssh`: `n1`, `user@n2`.
    pub name: String,
    /// Its architecture: `x86_64`.
    pub machine: String,
    /// Both ends of the connection as `sshd` sees them: address and port of the client, then of the host.
    pub connection: String,
    root: bool,
    session: Arc<Session>,
    /// Contains the socket of the connection.
    _folder: Arc<SshFolder>,
}

/// Connects to all hosts at once, and checks that each can be used.
///
/// # Errors
/// At least one cannot be used. Returned within ten seconds, whatever the network does.
pub async fn reach(inventory: &Inventory) -> Result<Vec<SshHost>, SshError> {
    let folder = Arc::new(SshFolder::new(inventory.config.as_ref()).map_err(SshError::NoRoom)?);
    let targets = join_all(inventory.hosts.iter().map(|host| SshTarget::to(host, &folder))).await;
    let targets = targets.into_iter().collect::<Result<Vec<SshTarget>, SshError>>()?;

    let reached = join_all(targets.iter().map(|target| target.reach(&folder))).await;

    let mut remotes = Vec::new();
    let mut failed = Vec::new();
    for (target, reached) in targets.iter().zip(reached) {
        match reached {
            Ok(remote) => remotes.push(remote),
            Err(why) => failed.push((target.to_string(), why)),
        }
    }

    if failed.is_empty() { Ok(remotes) } else { Err(SshError::Unreachable(failed)) }
}

/// A temporary folder with the configuration for `ssh` and the sockets of its connections.
#[derive(Debug)]
struct SshFolder {
    config: Option<ConfigFiles>,
    folder: TempDir,
}

impl SshFolder {
    fn new(config: Option<&SshConfig>) -> io::Result<SshFolder> {
        let folder = tempfile::Builder::new().prefix("grudge-ssh-").tempdir()?;
        let config = config.map(|config| config.lay_out(folder.path())).transpose()?;
        Ok(SshFolder { config, folder })
    }
}

/// Settings of `ssh` for one host.
struct SshTarget {
    name: String,
    /// `user@address port 22`
    target: String,
    /// Time limit for connecting.
    timeout: Duration,
    known_hosts: KnownHosts,
}

impl std::fmt::Display for SshTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.name, self.target)
    }
}

impl SshTarget {
    async fn to(name: &str, folder: &Arc<SshFolder>) -> Result<SshTarget, SshError> {
        let mut ssh = Command::new("ssh");
        if let Some(config) = &folder.config {
            ssh.arg("-F").arg(&config.entry);
        }

        // With `-G`, `ssh` prints the settings that apply to a host and does not connect.
        let output = ssh.args(["-G", "--", name]).stdin(Stdio::null()).output().await.map_err(SshError::NoSsh)?;
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            let renamed = folder.config.as_ref().map(|config| config.renamed(&message));
            return Err(SshError::Config(renamed.unwrap_or(message)));
        }

        let options = String::from_utf8_lossy(&output.stdout).into_owned();
        let option =
            |key: &str| options.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' ')).unwrap_or("");

        Ok(SshTarget {
            name: name.to_owned(),
            target: format!("{}@{} port {}", option("user"), option("hostname"), option("port")),
            timeout: option("connecttimeout").parse().map_or(CONNECT_TIMEOUT, Duration::from_secs),
            known_hosts: match option("stricthostkeychecking") {
                "no" | "off" | "false" => KnownHosts::Accept,
                "accept-new" => KnownHosts::Add,
                // There is no user to ask.
                _ => KnownHosts::Strict,
            },
        })
    }

    async fn reach(&self, folder: &Arc<SshFolder>) -> Result<SshHost, String> {
        let reached = async {
            let session = self.connect(folder).await.map_err(|error| describe_error(&error))?;
            self.identify(session, folder).await
        };

        let limit = self.timeout + IDENTIFY_TIMEOUT;
        let silent = || format!("no SSH response within {limit:?}");
        timeout(limit, reached).await.unwrap_or_else(|_| Err(silent()))
    }

    async fn connect(&self, folder: &Arc<SshFolder>) -> Result<Session, openssh::Error> {
        let mut builder = SessionBuilder::default();
        if let Some(config) = &folder.config {
            builder.config_file(&config.entry);
        }

        builder
            .control_directory(folder.folder.path())
            .control_persist(ControlPersist::IdleFor(IDLE_SECONDS))
            .connect_timeout(self.timeout)
            .server_alive_interval(KEEP_ALIVE_INTERVAL)
            .known_hosts_check(self.known_hosts.clone());
        builder.connect(&self.name).await
    }

    async fn identify(&self, session: Session, folder: &Arc<SshFolder>) -> Result<SshHost, String> {
        let output = session
            .command("sh")
            .args(["-c", IDENTIFICATION])
            .output()
            .await
            .map_err(|error| describe_error(&error))?;

        let stdout = String::from_utf8_lossy(&output.stdout);
        let mut lines = stdout.lines();
        let first: Vec<&str> = lines.next().unwrap_or("").split(' ').collect();
        let ["grudge", uid, user, machine] = first.as_slice() else {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(format!(
                "the shell there prints text before a command's output ({:?}): let its startup files print nothing in \
                 non-interactive shells",
                format!("{stdout}{errors}").lines().next().unwrap_or("")
            ));
        };

        let connection = lines.next().unwrap_or("").to_owned();
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(format!(
                "faults need root, but {user} cannot use sudo without a password (sudo -n: {}): add the line `{user} \
                 ALL=(ALL) NOPASSWD: ALL` to /etc/sudoers there, or use another user",
                last_line(&errors)
            ));
        }

        let name = self.name.clone();
        let machine = (*machine).to_owned();
        let session = Arc::new(session);
        let folder = Arc::clone(folder);
        Ok(SshHost { name, machine, connection, root: *uid == "0", session, _folder: folder })
    }
}

impl SshHost {
    /// Returns the address at which it was reached, as the host sees it.
    #[must_use]
    pub fn address(&self) -> Option<Ipv4Addr> {
        self.connection.split(' ').nth(2)?.parse().ok()
    }

    /// Returns a command on the host, run as the user.
    #[must_use]
    pub fn command(&self, program: &str) -> OwningCommand<Arc<Session>> {
        let mut command = Arc::clone(&self.session).arc_command(program);
        command.stdin(openssh::Stdio::null()).stdout(openssh::Stdio::piped()).stderr(openssh::Stdio::piped());
        command
    }

    /// Returns a command on the host, run as root.
    #[must_use]
    pub fn root_command(&self, program: &str) -> OwningCommand<Arc<Session>> {
        if self.root {
            return self.command(program);
        }
        let mut command = self.command("sudo");
        command.args(["-n", "--", program]);
        command
    }
}

/// Describes an error of `ssh`, with advice.
fn describe_error(error: &openssh::Error) -> String {
    use std::error::Error as _;
    let message = error.source().map_or_else(|| error.to_string(), ToString::to_string);
    let message = last_line(&message);
    let advice = [
        ("Connection refused", "is sshd running there, and is that its port?"),
        ("timed out", "is the machine running, and is the address right?"),
        ("No route to host", "is the machine running, and is the address right?"),
        ("Network is unreachable", "is the machine running, and is the address right?"),
        ("Could not resolve", "is the name right?"),
        ("Permission denied", "are the user and the key in the ssh configuration right?"),
        ("Host key verification failed", "its host key is not the known one: check it by connecting with ssh"),
    ];

    match advice.iter().find(|(symptom, _)| message.contains(symptom)) {
        Some((_, advice)) => format!("{message}; {advice}"),
        None if message.is_empty() => "ssh failed without a message".to_owned(),
        None => message.to_owned(),
    }
}

/// Returns the last line of a program's output that is not empty.
pub(super) fn last_line(message: &str) -> &str {
    message.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or("")
}
