//! One world that is kept for its snapshots.

use std::fs::{self, File};
use std::io::{self, BufReader, PipeReader, PipeWriter};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{self, ExitStatus, Output};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};

use anyhow::{Context, Result, bail};
use grudge_linux::kernel::{PidfdFlags, pidfd_open, pidfd_send_signal};
use grudge_linux::simulation::BranchPoint;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::spec::{Past, TestSpec};
use grudge_testbed::store::{RunFolder, WORLD};
use grudge_testbed::system::System;
use jiff::Timestamp;
use rustix::process::{Pid, Signal};

use super::protocol::{self, Command, Event, Growth};
use crate::programs::order::Order;
use crate::programs::{POLL_INTERVAL, environment, supervisor_command};
use crate::scratch::{Purpose, Scratch};
use crate::sim::Study;

pub(super) struct Trunk {
    /// Its snapshots, oldest first.
    snapshots: Vec<Snapshot>,
    /// The additions that all of its runs have.
    study: Study,
    supervisor: Supervisor,
    /// The folder in which each of its runs takes place.
    folder: RunFolder,
    _scratch: Scratch,
}

struct Snapshot {
    point: BranchPoint,
    past: Past,
    bytes: usize,
}

/// The first process of the trunk. All others end with it.
struct Supervisor {
    process: OwnedFd,
    commands: PipeWriter,
    events: Receiver<Event>,
    errors: File,
    /// The thread that has started it, and with which it would end. It passes on the events.
    thread: Option<JoinHandle<io::Result<ExitStatus>>>,
}

/// The end of a run.
pub(super) enum Outcome {
    /// It has gone on from a snapshot, and has written its report.
    Branch,
    /// It has found no snapshot, and was the only run of its supervisor. That has ended in this way.
    Whole(Output),
}

impl Trunk {
    /// Starts one in a store, with its first run.
    pub(super) fn plant(spec: &TestSpec, system: &System, study: Study, growth: Growth, store: &Path) -> Result<Trunk> {
        // The events end only when no process of the trunk is left that could write a file.
        let (own_events, its_events) = io::pipe()?;
        let scratch = Scratch::kept_by(own_events.try_clone()?, store, Purpose::Trunk)?;

        let folder = RunFolder::create(scratch.path(), "run", Timestamp::now())?;
        spec.write(&folder.test())?;
        fs::create_dir(folder.path().join(WORLD))?;

        let order = Order { growth: Some(growth), ..Order::of(&folder, spec, system).with(study) };
        let mut command = supervisor_command(&order, &environment::of(system))?;
        command.stdout(its_events);

        let supervisor = Supervisor::start(command, own_events, scratch.path())?;
        Ok(Trunk { snapshots: Vec::new(), study, supervisor, folder, _scratch: scratch })
    }

    pub(super) fn folder(&self) -> &RunFolder {
        &self.folder
    }

    /// Returns the memory of its snapshots.
    pub(super) fn bytes(&self) -> usize {
        self.snapshots.iter().map(|snapshot| snapshot.bytes).sum()
    }

    /// Returns the number of its snapshots through which a run would pass.
    pub(super) fn shared_snapshots(&self, spec: &TestSpec, study: Study) -> usize {
        if (study.records_functions, study.patience) != (self.study.records_functions, self.study.patience) {
            return 0;
        }

        // The harness learns of a departure at the start, and that may come before any step.
        let passes = |point| match point {
            BranchPoint::Start => true,
            BranchPoint::Step(_) => study.branch.is_none(),
            BranchPoint::Departure(at) => study.branch.is_some_and(|branch| branch.at == at),
        };
        let is_shared = |it: &&Snapshot| passes(it.point) && spec.past(it.point).as_ref() == Some(&it.past);
        self.snapshots.iter().take_while(is_shared).count()
    }

    /// Begins a run at the last of the snapshots that it shares. The later ones are dropped.
    pub(super) fn branch(&mut self, spec: &TestSpec, study: Study, mut growth: Growth) -> Result<()> {
        for _ in self.snapshots.split_off(self.shared_snapshots(spec, study)) {
            protocol::send(&self.supervisor.commands, &Command::Drop)?;
            self.supervisor.events.recv().context("the supervisor has ended")?;
        }

        growth.max_bytes = growth.max_bytes.saturating_sub(self.bytes());
        let command = Command::Branch { test: spec.to_toml()?, branch: study.branch, growth };
        Ok(protocol::send(&self.supervisor.commands, &command)?)
    }

    /// Waits for the end of the run that is under way. `on_refusal` gets the reason for each snapshot that was not taken.
    ///
    /// # Errors
    /// The run has no result, and the trunk is of no further use.
    pub(super) fn finish_run(
        &mut self,
        spec: &TestSpec,
        stop: &Stop,
        mut on_refusal: impl FnMut(String),
    ) -> Result<Outcome> {
        let mut is_interrupted = false;
        loop {
            match self.supervisor.events.recv_timeout(POLL_INTERVAL) {
                Ok(Event::Taken { point, bytes }) => {
                    let past = spec.past(point).expect("no other point is asked for");
                    self.snapshots.push(Snapshot { point, past, bytes });
                }
                Ok(Event::Refused { why }) => on_refusal(why),
                Ok(Event::Spoiled { why }) => bail!("{why}"),
                Ok(Event::Ended { has_succeeded: true }) => return Ok(Outcome::Branch),
                Ok(Event::Ended { has_succeeded: false }) => bail!("{}", self.supervisor.read_errors()?.trim()),

                Err(RecvTimeoutError::Disconnected) if self.snapshots.is_empty() => {
                    return Ok(Outcome::Whole(self.supervisor.output()?));
                }
                Err(RecvTimeoutError::Disconnected) => bail!("the supervisor has ended"),
                Err(RecvTimeoutError::Timeout) => {}
            }

            if !is_interrupted && (stop.requested() || interrupt::requested()) {
                is_interrupted = true;
                self.supervisor.signal(Signal::INT);
            }
        }
    }
}

impl Supervisor {
    fn start(mut command: process::Command, own_events: PipeReader, folder: &Path) -> Result<Supervisor> {
        let errors = tempfile::tempfile_in(folder)?;
        let (its_commands, commands) = io::pipe()?;
        command.stdin(its_commands).stderr(errors.try_clone()?);

        let (event_sender, events) = mpsc::channel();
        let (process_sender, process) = mpsc::channel();
        let thread = thread::Builder::new().spawn(move || {
            let mut child = command.spawn()?;
            drop(command);
            drop(process_sender.send(pidfd_open(Pid::from_child(&child), PidfdFlags::empty())));

            let mut own_events = BufReader::new(own_events);
            while let Some(event) = protocol::receive(&mut own_events) {
                drop(event_sender.send(event));
            }
            child.wait()
        })?;

        let process = process.recv().context("cannot run `grudge world`")??;
        Ok(Supervisor { process, commands, events, errors, thread: Some(thread) })
    }

    /// It may have ended.
    fn signal(&self, signal: Signal) {
        let _ = pidfd_send_signal(&self.process, signal);
    }

    fn read_errors(&mut self) -> io::Result<String> {
        crate::programs::read_errors(&mut self.errors)
    }

    /// Waits for its end.
    fn output(&mut self) -> Result<Output> {
        let thread = self.thread.take().expect("it ends once");
        let status = thread.join().expect("that thread does not panic")?;
        Ok(Output { status, stdout: Vec::new(), stderr: self.read_errors()?.into_bytes() })
    }
}

impl Drop for Supervisor {
    /// Its events end only when no process of its sandbox is left that could write a file.
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        drop(self.thread.take().map(JoinHandle::join));
    }
}
