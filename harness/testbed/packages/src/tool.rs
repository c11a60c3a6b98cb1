//! Runs the clients of package registries, and shows their progress.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use grudge_console::names::shortened;
use grudge_console::status::ThreadlessStatus;
use grudge_linux::kernel::prctl;
use nix::sys::signal::Signal;

use super::cache;

/// The number of lines at the end of a tool's output that an error quotes.
const QUOTED_LINES: usize = 12;

/// The number of characters to which each is shortened.
const MAX_LINE_CHARS: usize = 300;

/// The installation of one package.
pub(super) struct Installation<'a> {
    /// The folder to fill, which does not exist at first.
    pub(super) folder: &'a Path,
    status: ThreadlessStatus,
}

impl<'a> Installation<'a> {
    pub(super) fn begin(package: &str, folder: &'a Path) -> Installation<'a> {
        Installation { folder, status: ThreadlessStatus::new(&format!("installing {package}")) }
    }

    /// Creates an empty folder for downloads, which is removed with the installation.
    pub(super) fn downloads(&self) -> Result<PathBuf> {
        let folder = self.download_folder();
        cache::remove(&folder)?;
        fs::create_dir_all(&folder).with_context(|| cache::unwritable(&folder))?;
        Ok(folder)
    }

    fn download_folder(&self) -> PathBuf {
        cache::beside(self.folder, "downloads")
    }

    /// Runs a tool to its end. `advice` says how to get the tool.
    pub(super) fn run(&self, command: Command, advice: &str) -> Result<()> {
        self.ask(command, advice)?;
        Ok(())
    }

    /// Does the same, and returns its last line.
    pub(super) fn ask(&self, mut command: Command, advice: &str) -> Result<String> {
        let program = command.get_program().display().to_string();
        let (output, writer) = io::pipe()?;
        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        // SAFETY: between fork and exec only prctl is called, a plain system call.
        unsafe { command.pre_exec(|| prctl::set_pdeathsig(Signal::SIGKILL).map_err(io::Error::from)) };

        tracing::debug!("running {command:?}");
        let mut child = command.spawn().with_context(|| format!("cannot start `{program}` ({advice})"))?;

        // The command holds the pipe open, which would then never end.
        drop(command);
        let mut last_lines = self.follow(output);

        let status = child.wait()?;
        if !status.success() {
            bail!("`{program}` failed with {status}:\n  {}", last_lines.make_contiguous().join("\n  "));
        }
        Ok(last_lines.pop_back().unwrap_or_default())
    }

    /// Shows the lines of a tool as they come, and returns the last ones.
    fn follow(&self, output: io::PipeReader) -> VecDeque<String> {
        let mut last_lines = VecDeque::new();
        for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
            let line: String = String::from_utf8_lossy(&line).trim().chars().filter(|c| !c.is_control()).collect();
            if line.is_empty() {
                continue;
            }

            let line = shortened(&line, MAX_LINE_CHARS);
            self.status.set_step(&line);
            if last_lines.len() == QUOTED_LINES {
                last_lines.pop_front();
            }
            last_lines.push_back(line);
        }
        last_lines
    }
}

impl Drop for Installation<'_> {
    fn drop(&mut self) {
        // The next installation of this package tries again.
        let _ = cache::remove(&self.download_folder());
    }
}
