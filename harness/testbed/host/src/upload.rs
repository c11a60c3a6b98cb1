//! Uploads this program to other hosts, once for each content.

use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::path::Path;

use sha2::{Digest, Sha256};
use thiserror::Error;
use tokio::io::{AsyncWriteExt, BufReader};

use super::ssh::{SshHost, last_line};

/// The running program, also if its file was replaced.
const THIS: &str = "/proc/self/exe";

/// The bytes of the program that are read at a time. tokio hands each read to another thread, so small ones are slow.
const CHUNK: usize = 1 << 20;

/// Prints the path of the program on the host, and succeeds if it is there and complete. `$1` is its hash.
const FIND: &str = r#"
file=${XDG_CACHE_HOME:-$HOME/.cache}/grudge/$1/grudge
echo "$file"
test -x "$file" && echo "$1  $file" | sha256sum --check --status -
"#;

/// Reads the program from standard input. The file gets its name when it is complete; an incomplete one is removed. Of
/// earlier ones the newest are kept. `$1` is its hash, `$2` its path.
const RECEIVE: &str = r#"
set -eu
umask 022
folder=$(dirname "$2")
mkdir -p "$folder"
part=$folder/part.$$
trap 'rm -f "$part"; rmdir "$folder" 2>/dev/null || :' EXIT
trap 'exit 1' HUP INT TERM PIPE
cat >"$part"
if ! echo "$1  $part" | sha256sum --check --status -; then
  echo "the copy is incomplete" >&2
  exit 1
fi
chmod 755 "$part"
mv "$part" "$2"
cd "$folder/.."
ls -t | tail -n +4 | while read -r old; do rm -rf "./$old"; done
"#;

/// Reason why the program cannot be used on a host.
#[derive(Debug, Error)]
pub enum UploadError {
    /// The file of this program cannot be read.
    #[error("cannot read grudge's own program file: {0}")]
    Unreadable(#[from] io::Error),
    /// The host has another architecture.
    #[error(
        "{host} is a {theirs} machine, but this grudge was built for {ours}: use a grudge that was built for {theirs}",
        ours = std::env::consts::ARCH
    )]
    Machine {
        /// Name of the host.
        host: String,
        /// Its architecture.
        theirs: String,
    },
    /// The upload failed.
    #[error("{host}: cannot copy grudge there: {why}")]
    Failed {
        /// Name of the host.
        host: String,
        /// The error.
        why: String,
    },
    /// The program is there, but does not run.
    #[error(
        "{host}: grudge does not run there: {said}; its folder may be mounted noexec, or the system may be older \
         than that on which grudge was built"
    )]
    DoesNotRun {
        /// Name of the host.
        host: String,
        /// The error.
        said: String,
    },
}

/// This program, identified by the hash of its content.
#[derive(Clone, Debug)]
pub struct GrudgeBinary {
    hash: String,
}

impl GrudgeBinary {
    /// Hashes the running program.
    ///
    /// # Errors
    /// Its file cannot be read.
    pub fn this() -> io::Result<GrudgeBinary> {
        let mut hasher = Sha256::new();
        io::copy(&mut File::open(THIS)?, &mut HashWriter(&mut hasher))?;
        let hash = hasher.finalize().iter().fold(String::new(), |mut hash, byte| {
            let _ = write!(hash, "{byte:02x}");
            hash
        });
        Ok(GrudgeBinary { hash })
    }

    /// Uploads it to a host unless it is there, and checks that it runs. Returns its path there.
    ///
    /// # Errors
    /// It cannot be uploaded, or does not run there.
    pub async fn put(&self, host: &SshHost) -> Result<String, UploadError> {
        if host.machine != std::env::consts::ARCH {
            return Err(UploadError::Machine { host: host.name.clone(), theirs: host.machine.clone() });
        }

        let failed = |why: String| UploadError::Failed { host: host.name.clone(), why };
        let mut command = host.command("sh");
        let found = command.args(["-c", FIND, "sh", &self.hash]).output().await;
        let found = found.map_err(|error| failed(error.to_string()))?;
        let file = String::from_utf8_lossy(&found.stdout).trim().to_owned();

        if !Path::new(&file).is_absolute() {
            return Err(failed(format!(
                "its user has no home directory ({})",
                last_line(&String::from_utf8_lossy(&found.stderr))
            )));
        }

        if !found.status.success() {
            tracing::info!("{}: copying grudge to {file}", host.name);
            self.send(host, &file).await.map_err(failed)?;
        }

        // It is tried as root, as the agent will run, so that a folder without exec or an old libc shows now.
        let version = host.root_command(&file).arg("--version").output().await;
        let version = version.map_err(|error| failed(error.to_string()))?;
        if !version.status.success() {
            let stderr = String::from_utf8_lossy(&version.stderr);
            return Err(UploadError::DoesNotRun { host: host.name.clone(), said: last_line(&stderr).to_owned() });
        }

        Ok(file)
    }

    async fn send(&self, host: &SshHost, file: &str) -> Result<(), String> {
        let mut receive = host.command("sh");
        receive.args(["-c", RECEIVE, "sh", &self.hash, file]).stdin(openssh::Stdio::piped());
        let mut receiver = receive.spawn().await.map_err(|error| error.to_string())?;

        let mut input = receiver.stdin().take().expect("it is piped");
        let program = tokio::fs::File::open(THIS).await.map_err(|error| error.to_string())?;

        // If the host stops reading, its output has the reason.
        let sent = tokio::io::copy_buf(&mut BufReader::with_capacity(CHUNK, program), &mut input).await;
        drop(input.shutdown().await);
        drop(input);

        let output = receiver.wait_with_output().await.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }

        let stderr = String::from_utf8_lossy(&output.stderr);
        Err(match (last_line(&stderr), sent) {
            ("", Err(error)) => error.to_string(),
            ("", Ok(_)) => format!("the shell on the host ended with {}", output.status),
            (line, _) => line.to_owned(),
        })
    }
}

/// Writes into a hash.
struct HashWriter<'a>(&'a mut Sha256);

impl io::Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
