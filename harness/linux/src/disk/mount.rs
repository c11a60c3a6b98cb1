//! A disk as the harness uses it: the process of the filesystem, its commands, and the folder in which faults are
//! proven.

use std::fs::File;
use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use thiserror::Error;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::probe::DiskProbe;
use super::{DATA, DamageOrder, DiskCommand, DiskDefects, DiskResponse, FileChange, Flip, Loss, Watch};
use crate::container::{bind, detach};
use crate::simulation::{self, Request};
use crate::tasks;

/// Deadline for a response, and for the end of the process.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Failure of a disk with faults.
#[derive(Debug, Error)]
pub enum DiskError {
    /// It cannot be mounted.
    #[error("cannot mount the filesystem for disk faults over {folder} ({said})", folder = folder.display())]
    Mount {
        /// The folder.
        folder: PathBuf,
        /// Output of the filesystem's process.
        said: String,
    },
    /// Its process has ended, or does not respond.
    #[error("the filesystem for disk faults over {folder} does not answer: {cause}", folder = folder.display())]
    Silent {
        /// The folder.
        folder: PathBuf,
        /// The reason.
        cause: String,
    },
    /// A command failed.
    #[error("the filesystem for disk faults over {folder} failed: {said}", folder = folder.display())]
    Failed {
        /// The folder.
        folder: PathBuf,
        /// The error.
        said: String,
    },
}

/// A folder with the filesystem mounted over it. Unmounted when dropped.
#[derive(Debug)]
pub struct Disk {
    /// The mount point.
    place: PathBuf,
    /// The folder at which users know it: the mount point, or a node's data folder, which is a second one.
    folder: PathBuf,
    /// None after it was unmounted, and in a simulated world, which executes the commands itself.
    line: Option<Arc<Mutex<DiskConnection>>>,
    process: Option<Pid>,
    ended: watch::Receiver<bool>,
}

impl Drop for Disk {
    /// The process ends with its connection; processes that still have a file open keep the mount.
    fn drop(&mut self) {
        self.hide_data();
        if self.line.take().is_some() {
            detach(&self.place);
        }
    }
}

/// The connection to the filesystem's process.
#[derive(Debug)]
struct DiskConnection {
    commands: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
}

impl Disk {
    /// Mounts the filesystem over a folder; `grudge` is this binary, and errors are written to `log`.
    pub async fn mount(grudge: &Path, folder: &Path, log: PathBuf) -> Result<Disk, DiskError> {
        let failed = |said: String| DiskError::Mount { folder: folder.to_owned(), said };
        let start = || -> io::Result<(Child, DiskConnection)> {
            let mut command = Command::new(grudge);
            command.arg("disk").arg(folder).process_group(0);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&log)?);

            let mut child = command.spawn()?;
            let commands = child.stdin.take();
            let responses = child.stdout.take();
            let (commands, responses) = commands.zip(responses).expect("both are pipes");
            Ok((child, DiskConnection { commands, responses: BufReader::new(responses).lines() }))
        };

        let (mut child, mut line) = start().map_err(|error| failed(error.to_string()))?;
        match timeout(RESPONSE_TIMEOUT, line.answer()).await {
            Ok(Ok(DiskResponse::Done)) => {}
            Ok(_) => return Err(failed(std::fs::read_to_string(log).unwrap_or_default().trim().to_owned())),
            Err(_) => return Err(failed(format!("not mounted within {RESPONSE_TIMEOUT:?}"))),
        }

        let process = child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw);

        let (sender, ended) = watch::channel(false);
        tasks::spawn(async move {
            drop(child.wait().await);
            sender.send_replace(true);
        });
        Ok(Disk {
            place: folder.to_owned(),
            folder: folder.to_owned(),
            line: Some(Arc::new(Mutex::new(line))),
            process,
            ended,
        })
    }

    /// Mounts the filesystem for the folder of a node at `place`. In that folder itself only the data folder is
    /// covered, so that the harness reads the node's log without it. The files at these paths are `exempt` from faults.
    pub async fn mount_for_node(
        grudge: &Path,
        home: &Path,
        place: &Path,
        log: PathBuf,
        exempt: Vec<PathBuf>,
    ) -> Result<Disk, DiskError> {
        let data = home.join(DATA);
        let failed = |error: io::Error| DiskError::Mount { folder: data.clone(), said: error.to_string() };
        std::fs::create_dir_all(place).and_then(|()| bind(home, place)).map_err(failed)?;

        let mut disk = Disk::mount(grudge, place, log).await?;
        disk.order(DiskCommand::Exempt(exempt)).await?;
        bind(&place.join(DATA), &data).map_err(failed)?;
        disk.folder = data;
        Ok(disk)
    }

    /// Does the same in a simulated world, which needs no file system for it.
    pub async fn attach(node: usize, home: &Path, place: &Path, exempt: Vec<PathBuf>) -> Result<Disk, DiskError> {
        let failed = |error: io::Error| DiskError::Mount { folder: home.join(DATA), said: error.to_string() };
        std::fs::create_dir_all(place).and_then(|()| bind(home, place)).map_err(failed)?;
        simulation::tell(&Request::AttachDisk { node, home: home.to_owned(), place: place.to_owned() })
            .map_err(failed)?;

        // There is no process that could end, or be waited for.
        let (_, ended) = watch::channel(false);
        let disk = Disk { place: place.to_owned(), folder: place.to_owned(), line: None, process: None, ended };
        disk.order(DiskCommand::Exempt(exempt)).await?;
        Ok(disk)
    }

    /// Removes the second mount, if there is one.
    fn hide_data(&mut self) {
        if self.folder != self.place {
            detach(&std::mem::replace(&mut self.folder, self.place.clone()));
        }
    }

    /// Waits until the filesystem's process has ended, which is an error before [`Disk::unmount`], and returns a
    /// message.
    pub fn lost(&self) -> impl Future<Output = String> + Send + use<> {
        let mut ended = self.ended.clone();
        let folder = self.folder.clone();
        async move {
            // If the sender was dropped, the runtime is ending and nothing was lost.
            if ended.wait_for(|ended| *ended).await.is_err() {
                pending::<()>().await;
            }

            format!(
                "the filesystem for disk faults over {} (`grudge disk`) has ended: the kernel may have run out of memory \
                 (`dmesg` tells), or another program killed it",
                folder.display()
            )
        }
    }

    /// Returns a probe that uses the disk as the node does.
    pub fn probe(&self) -> DiskProbe {
        DiskProbe::new(&self.place)
    }

    /// Sets the disk's defects; replaces all earlier ones.
    pub async fn trouble(&self, defects: DiskDefects) -> Result<(), DiskError> {
        self.order(DiskCommand::Troubles(defects)).await.map(drop)
    }

    /// Lets the call that is held go on, and sets the event at which the next one is held.
    pub async fn watch(&self, watch: Option<Watch>) -> Result<(), DiskError> {
        self.order(DiskCommand::Watch(watch)).await.map(drop)
    }

    /// Returns the file of the call that is held.
    pub async fn held(&self) -> Result<Option<PathBuf>, DiskError> {
        match self.order(DiskCommand::Held).await? {
            DiskResponse::Held(file) => Ok(file),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Returns the calls since the last request, which begins their counting.
    pub async fn calls(&self) -> Result<Vec<super::gate::CallCount>, DiskError> {
        match self.order(DiskCommand::Calls).await? {
            DiskResponse::Calls(calls) => Ok(calls),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Damages files, or copies them under that number.
    pub async fn damage(&self, number: u64, order: DamageOrder) -> Result<Vec<FileChange>, DiskError> {
        self.change(DiskCommand::Damage(number, order)).await
    }

    /// Puts the copies with that number back.
    pub async fn restore(&self, number: u64) -> Result<Vec<FileChange>, DiskError> {
        self.change(DiskCommand::Restore(number)).await
    }

    async fn change(&self, command: DiskCommand) -> Result<Vec<FileChange>, DiskError> {
        match self.order(command).await? {
            DiskResponse::Changed(changes) => Ok(changes),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Lets waiting calls fail at once, since their processes are being killed.
    pub async fn release(&self) -> Result<(), DiskError> {
        self.order(DiskCommand::Release).await.map(drop)
    }

    /// Makes all that was written so far durable.
    pub async fn sync(&self) -> Result<(), DiskError> {
        self.order(DiskCommand::Sync).await.map(drop)
    }

    /// Simulates a loss of power. No process may use the disk.
    pub async fn lose(&self, seed: u64) -> Result<Loss, DiskError> {
        match self.order(DiskCommand::Lose { seed }).await? {
            DiskResponse::Lost(loss) => Ok(loss),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Flips a bit of a file that is not open, if there is one.
    pub async fn flip(&self, seed: u64) -> Result<Option<Flip>, DiskError> {
        match self.order(DiskCommand::Flip { seed }).await? {
            DiskResponse::Flipped(flip) => Ok(flip),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Unmounts the filesystem; the folder holds what its node has written.
    pub async fn unmount(mut self) {
        self.hide_data();
        self.line = None;
        if timeout(RESPONSE_TIMEOUT, self.ended.wait_for(|ended| *ended)).await.is_err() {
            tracing::warn!("the filesystem for disk faults over {} does not end, and is killed", self.folder.display());
            self.process.map(|process| kill(process, Signal::SIGKILL));
        }
    }

    async fn order(&self, order: DiskCommand) -> Result<DiskResponse, DiskError> {
        let Some(line) = self.line.clone() else {
            let answer = simulation::ask(&Request::Disk(self.place.clone(), order));
            return answer.map_err(|error| DiskError::Failed { folder: self.folder.clone(), said: error.to_string() });
        };

        // In a task of its own: if the caller stops waiting, the response is read nevertheless.
        let execution = tasks::spawn(async move { line.lock().await.execute(&order).await });
        let silent = |cause: String| DiskError::Silent { folder: self.folder.clone(), cause };

        match timeout(RESPONSE_TIMEOUT, execution).await {
            Ok(Ok(Ok(DiskResponse::Failed(said)))) => Err(DiskError::Failed { folder: self.folder.clone(), said }),
            Ok(Ok(Ok(answer))) => Ok(answer),
            Ok(Ok(Err(error))) => Err(silent(error.to_string())),
            Ok(Err(error)) => Err(silent(error.to_string())),
            Err(_) => Err(silent(format!("no answer within {RESPONSE_TIMEOUT:?}"))),
        }
    }

    fn unexpected(&self, answer: &DiskResponse) -> DiskError {
        DiskError::Failed { folder: self.folder.clone(), said: format!("unexpected answer {answer:?}") }
    }
}

impl DiskConnection {
    async fn execute(&mut self, order: &DiskCommand) -> io::Result<DiskResponse> {
        let mut text = serde_json::to_vec(order)?;
        text.push(b'\n');
        self.commands.write_all(&text).await?;
        self.commands.flush().await?;
        self.answer().await
    }

    async fn answer(&mut self) -> io::Result<DiskResponse> {
        let line = self.responses.next_line().await?;
        let line = line.ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "its process has ended"))?;
        Ok(serde_json::from_slice(line.as_bytes())?)
    }
}
