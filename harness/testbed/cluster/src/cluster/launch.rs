//! The files, environment and network in which the commands of a node run.

use std::fs::{self, File, OpenOptions};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use grudge_linux::clock::NodeClock;
use grudge_linux::container::{
    self, GivenFile, Launch, Machine, OutputCopy, OwnKills, StartError, Started, describe_exit,
};
use grudge_linux::disk::sync_calls;
use grudge_linux::net::enter_namespace;
use grudge_linux::seccomp::{Interceptor, Rule};
use nix::unistd::Pid;
use tokio::time::{Instant, timeout_at};

use super::maelstrom::{NodePipes, Router};
use super::platform::{self, Supervision};
use super::start::{NodeStart, ReleaseAge};
use super::tail::{complete_last_line, last_lines};
use super::{ClusterError, assertions};

/// Starts the containers of one node.
pub(crate) struct Launcher {
    pub start: NodeStart,
    pub machine: Machine,
    pub clock: NodeClock,
    pub(super) own_kills: OwnKills,
    files: Vec<GivenFile>,
    network: Option<OwnedFd>,
    router: Option<Router>,
    /// The log, opened underneath the disk layer.
    log: File,
    /// The numbers of all containers so far, and of those that had the machine to themselves.
    containers: AtomicUsize,
    lives: AtomicUsize,
}

/// The state of a node's disk when a container starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskContent {
    /// It needs the system's files, and its user must become their owner.
    Empty,
    /// It must stay as the node left it.
    Installed,
}

/// The standard streams of a container.
#[derive(Clone, Copy)]
pub(super) enum Streams<'a> {
    /// Its output goes to the node's log, unless it consists of Maelstrom's messages.
    OfNode,
    /// Its output goes to this file.
    To(&'a File),
}

impl Launcher {
    /// Prepares the node's files in memory. They are put into place inside its container.
    pub(super) fn new(
        start: NodeStart,
        network: Option<OwnedFd>,
        machine: Machine,
        router: Option<Router>,
    ) -> Result<Launcher, ClusterError> {
        let unusable = |path: &Path, cause| ClusterError::Folder { path: path.to_owned(), cause };
        let mut files = Vec::new();
        for (number, (path, text)) in start.files.iter().enumerate() {
            let source = machine.scratch.join(format!("file-{number}"));
            fs::write(&source, text).map_err(|cause| unusable(path, cause))?;
            let is_secret = start.secret_files.contains(path);
            files.push(GivenFile { path: start.home().join(path), source, is_secret, keeps_existing: false });
        }

        let log = OpenOptions::new().create(true).append(true).open(&start.log);
        Ok(Launcher {
            log: log.map_err(|cause| unusable(&start.log, cause))?,
            start,
            machine,
            clock: NodeClock::default(),
            own_kills: OwnKills::default(),
            files,
            network,
            router,
            containers: AtomicUsize::new(0),
            lives: AtomicUsize::new(0),
        })
    }

    /// Describes a container that has the node's machine to itself.
    pub(super) fn on_machine(&self, commands: Vec<Vec<String>>, disk: DiskContent) -> Launch {
        let home = self.start.home();
        let (files, owned) = match disk {
            DiskContent::Empty => (self.files.clone(), self.owned()),
            // Files outside the node's folder may have been in memory, and lost with the power.
            DiskContent::Installed => {
                let outside = self.files.iter().filter(|file| !file.path.starts_with(home));
                (outside.map(|file| GivenFile { keeps_existing: true, ..file.clone() }).collect(), Vec::new())
            }
        };

        Launch {
            commands,
            machine: Some(self.machine.clone()),
            files,
            user: self.start.user.clone(),
            owned,
            logs: self.start.logs.clone(),
            ..Launch::default()
        }
    }

    /// Describes a command inside a running container, of which `init` is the first process.
    pub(super) fn beside(&self, command: Vec<String>, init: i32) -> Launch {
        Launch { commands: vec![command], inside: Some(init), user: self.start.user.clone(), ..Launch::default() }
    }

    /// Returns the files and folders that belong to the node's user.
    fn owned(&self) -> Vec<PathBuf> {
        let home = self.start.home();
        let in_home =
            self.files.iter().flat_map(|file| file.path.ancestors().take_while(|path| path.starts_with(home)));
        let secrets = self.files.iter().filter(|file| file.is_secret).map(|file| file.source.as_path());
        [home, &self.start.data].into_iter().chain(in_home).chain(secrets).map(Path::to_owned).collect()
    }

    /// Runs the system's `init` on the node's empty disk, if it has one. Returns what the disk has then.
    pub(super) async fn initialise(&self, release: ReleaseAge, deadline: Instant) -> Result<DiskContent, ClusterError> {
        if self.start.init.is_empty() {
            return Ok(DiskContent::Empty);
        }

        // Synced, since a loss of power shall hit the running system and not its installation.
        let launch = self.on_machine(vec![self.start.init.clone()], DiskContent::Empty);
        let launch = Launch { synced: Some(self.start.data.clone()), ..launch };
        self.run("init", &launch, release, deadline).await.map(|()| DiskContent::Installed)
    }

    /// Starts a container with the environment of a release.
    pub(super) fn launch(
        &self,
        launch: &Launch,
        release: ReleaseAge,
        streams: Streams<'_>,
    ) -> Result<Started, ClusterError> {
        let node = self.start.node.name.clone();
        self.spawn(launch, release, streams).map_err(|error| match error {
            StartError::Program(program, cause) => ClusterError::Spawn { node, program, cause },
            StartError::Container(cause) => ClusterError::Container { node, cause },
        })
    }

    /// Runs the command of that key of the system file to its end.
    pub(super) async fn run(
        &self,
        key: &'static str,
        launch: &Launch,
        release: ReleaseAge,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let started = self.launch(launch, release, Streams::To(&self.log))?;
        let container = started.container;

        let status = match timeout_at(deadline, started.ended()).await {
            Ok(Ok((status, _))) if status.success() => return Ok(()),
            Ok(Ok((status, _))) => describe_exit(status),
            Ok(Err(error)) => error.to_string(),
            Err(_) => {
                container.abort();
                "no success in time; the key `patience` allows more".to_owned()
            }
        };

        let log = last_lines(&self.start.log, &self.start.mask);
        Err(ClusterError::Command { key, node: self.start.node.name.clone(), status, log })
    }

    fn spawn(&self, launch: &Launch, release: ReleaseAge, streams: Streams<'_>) -> Result<Started, StartError> {
        let number = self.containers.fetch_add(1, Ordering::SeqCst) + 1;
        let predecessors = self.lives.fetch_add(usize::from(launch.machine.is_some()), Ordering::SeqCst);
        if launch.machine.is_some()
            && let Err(error) = complete_last_line(&self.start.log)
        {
            tracing::debug!("{}: {error}", self.start.log.display());
        }

        let program = &self.start.programs[&release];
        let supervision = platform::current().supervision(self.start.node.index());
        let simulated_node = supervision.machine();
        let image = program.image.clone();
        let working_folder = self.start.service.working_folder.clone();
        let complete = Launch { predecessors, image, working_folder, simulated_node, ..launch.clone() };
        let mut command = container::command(&complete)?;

        // Files that a program writes to its working folder, like the report of a JVM that has crashed, belong to the
        // run.
        let folder = self.start.home();
        command.current_dir(folder);
        command.env(assertions::VARIABLE, assertions::file(folder, number));
        command.envs(&program.env);

        let network = self.network.as_ref().map(AsFd::as_fd);
        if let Some(network) = network {
            enter_namespace(&mut command, network);
        }

        let (output, router) = match streams {
            Streams::OfNode => (&self.log, self.router.as_ref()),
            Streams::To(file) => (file, None),
        };
        // A command beside the node may leave a process behind, which would keep a pipe open.
        let (copy, output) = match program.image.is_some() && launch.machine.is_some() {
            true => OutputCopy::begin(output.try_clone()?).map(|(copy, pipe)| (Some(copy), pipe))?,
            false => (None, output.try_clone()?),
        };
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        let pipes = router.map(|_| NodePipes::connect(&mut command, network)).transpose()?;

        let mut started = match supervision {
            Supervision::OnMachine(_) => container::start(command, launch.inside)?,
            Supervision::ByHarness => {
                let interceptor = Interceptor::install(&mut command, &self.rules(streams))?;
                container::start_with(command, launch.inside, |init| self.handle_calls(interceptor, init))?
            }
        };

        started.output = copy;
        if let Some((router, pipes)) = router.zip(pipes) {
            let node = &self.start.node;
            pipes.serve(router, node.index(), node.name.clone(), node.client_address, self.log.try_clone()?)?;
        }
        Ok(started)
    }

    /// Returns the system calls of a container that the harness must know of.
    fn rules(&self, streams: Streams<'_>) -> Vec<Rule> {
        let mut rules = OwnKills::RULES.to_vec();
        if self.machine.has_disk_layer {
            rules.extend(sync_calls::RULES);
        }
        if matches!(streams, Streams::OfNode) {
            rules.extend(NodeClock::rules());
        }
        rules
    }

    /// Handles those calls.
    fn handle_calls(&self, interceptor: Interceptor, init: Pid) {
        let clock = self.clock.clone();
        let own_kills = self.own_kills.clone();
        let synced = self.machine.has_disk_layer.then(|| self.machine.disk());
        let served = interceptor.serve(Arc::new(move |call| {
            // Init belongs to the harness, and keeps true time.
            if call.thread.cast_signed() != init.as_raw() {
                clock.pass_on(call);
            }

            own_kills.note(call);
            synced.as_deref().map_or(Ok(()), |folder| sync_calls::handle(call, folder))
        }));

        match served {
            Ok(()) => {}
            Err(error) if self.machine.has_disk_layer => tracing::warn!(
                "`sync` and `syncfs` of the nodes make nothing durable, since the kernel hides them: {error}"
            ),
            // A node that kills itself then makes the run unknown, as if another program had killed it.
            Err(error) => tracing::debug!("the signals that {} sends are hidden: {error}", self.start.node.name),
        }
    }
}
