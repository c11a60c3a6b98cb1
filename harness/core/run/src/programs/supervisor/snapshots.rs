//! The supervisor of a [trunk](crate::programs::trunks).
//!
//! At each snapshot it forks. The child goes on with the run, and the parent waits for that and then for its next
//! command. So the supervisors of a trunk are a chain with one process for each snapshot, of which only the last listens.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_linux::simulation::BranchPoint;
use grudge_testbed::console::exit::Exit;
use grudge_testbed::console::interrupt;
use grudge_testbed::store;
use grudge_world::{Snapshot, Storage, World};
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, pidfd_open};

use crate::programs::branch;
use crate::programs::trunks::protocol::{self, Command, Event, Growth};
use crate::sim::Branch;

/// The milliseconds between two looks for an interrupt, which a snapshot passes on to its branch.
const POLL_INTERVAL: u16 = 50;

pub(super) struct Snapshots {
    storage: Storage,
    /// The folder from which a branch reads its test.
    folder: PathBuf,
    /// The departure of the present run.
    branch: Option<Branch>,
    growth: Growth,
}

impl Snapshots {
    /// `trunk` is the folder that has the run's folder, and `folder` the path of that inside of the world.
    pub(super) fn new(trunk: File, folder: &Path, branch: Option<Branch>, growth: Growth) -> Result<Snapshots> {
        Ok(Snapshots { storage: Storage::new(trunk)?, folder: folder.to_owned(), branch, growth })
    }

    /// Takes a snapshot if one is wanted at this point. It then returns once for each branch, in a process of its own.
    pub(super) fn reach(&mut self, world: &mut World, point: BranchPoint) {
        if !self.growth.points.contains(&point) || interrupt::requested() {
            return;
        }

        let survey = match world.survey(&self.storage, self.growth.max_bytes) {
            Ok(survey) => survey,
            Err(why) => return tell(&Event::Refused { why: format!("{why:#}") }),
        };

        let branch = || {
            let snapshot = world.freeze(survey)?;
            tell(&Event::Taken { point, bytes: snapshot.bytes() });

            self.growth.max_bytes -= snapshot.bytes();
            world.thaw(self.serve(snapshot)?)
        };
        if let Err(why) = branch() {
            tell(&Event::Spoiled { why: format!("{why:#}") });
            std::process::exit(Exit::HarnessFailed as i32);
        }
    }

    /// Starts one branch after the other, and returns in each of them. The first goes on with the present test.
    fn serve(&mut self, mut snapshot: Snapshot) -> Result<Snapshot> {
        let file = self.folder.join(store::TEST);
        let mut test = fs::read_to_string(&file)?;
        loop {
            let Some(child) = snapshot.fork()? else {
                fs::write(&file, test).context("cannot write the test of a branch")?;
                branch::announce(&self.folder, self.branch)?;
                return Ok(snapshot);
            };
            tell(&Event::Ended { has_succeeded: wait_for(child)? });

            match protocol::receive(io::stdin().lock()) {
                Some(Command::Branch { test: next, branch, growth }) => {
                    test = next;
                    self.branch = branch;
                    self.growth = growth;
                }
                Some(Command::Drop) | None => std::process::exit(0),
            }
        }
    }
}

/// Closes what the user's shell has left open, which a snapshot would take for a part of the world. It must be called
/// before anything is opened.
pub(super) fn close_inherited_descriptors() {
    // SAFETY: nothing in this process owns a descriptor yet, beside the standard streams.
    unsafe { libc::syscall(libc::SYS_close_range, libc::STDERR_FILENO + 1, u32::MAX, 0) };
}

/// An owner that has ended needs no more events, and takes its trunk with it.
fn tell(event: &Event) {
    drop(protocol::send(io::stdout(), event));
}

/// Waits for the end of a branch, and returns true if it has written its report.
fn wait_for(branch: Pid) -> Result<bool> {
    let id = rustix::process::Pid::from_raw(branch.as_raw()).context("no process has the id 0")?;
    let end = pidfd_open(id, PidfdFlags::empty())?;

    let has_ended = || {
        let mut watched = [PollFd::new(std::os::fd::AsFd::as_fd(&end), PollFlags::POLLIN)];
        poll(&mut watched, PollTimeout::from(POLL_INTERVAL)) == Ok(1)
    };
    while !has_ended() {
        if interrupt::requested() {
            kill(branch, Signal::SIGINT)?;
            break;
        }
    }
    Ok(waitpid(branch, None)? == WaitStatus::Exited(branch, 0))
}
