//! `grudge container`: the first process of a container. It sets the container up, starts the node's commands and reaps
//! orphans, as init does on a machine.

use std::fs::{self, File};
use std::io::{self, Write};
use std::iter;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl;
use nix::unistd::{getpid, sethostname};
use rustix::process::{Pid, WaitOptions, WaitStatus, wait};

use super::logs::LogFiles;
use super::user::User;
use super::{Container, Ended, GivenFile, InitReport, Launch, Machine, files, is_crash_signal, privileges};
use crate::inheritance;
use crate::sandbox::{kill_descendants, mount_proc};
use crate::simulation::{self, Request};

/// The distance between the first process ids of two successive containers of a node.
const PID_STRIDE: usize = 1_000;
/// The number of containers after which the ids repeat. The last ones stay below the kernel's default limit of 32,768.
const PID_CYCLE: usize = 30;

const REAPING_INTERVAL: Duration = Duration::from_millis(5);

/// Runs the commands until the first of them ends. The end of this process kills the others. Writes a report of each
/// event to `reports`.
///
/// # Errors
/// The harness no longer reads the reports.
pub fn run(launch: &Launch, mut reports: File) -> io::Result<()> {
    // Above all, commands must not inherit `reports`: the harness takes its end for the end of the container.
    inheritance::withhold_descriptors()?;

    let last = match start_all(launch) {
        Err(error) => InitReport::Failed(error.to_string()),
        Ok(Err(not_started)) => not_started,
        Ok(Ok((commands, logs))) => {
            write(&mut reports, &InitReport::Started)?;
            let (command, status) = logs.follow_during(|| wait_for_first(&commands))?;
            wait_for_others(launch.grace);

            if let Some(folder) = &launch.synced {
                rustix::fs::syncfs(File::open(folder)?)?;
            }
            InitReport::Ended(Ended { command, status, left: count_others(launch)? })
        }
    };

    if launch.is_bare {
        kill_descendants();
    }
    write(&mut reports, &last)
}

/// Sets the container up and starts its commands. Returns their process ids, or the one that cannot be started.
fn start_all(launch: &Launch) -> io::Result<Result<(Vec<i32>, LogFiles), InitReport>> {
    let folder = std::env::current_dir()?;
    match launch.inside {
        _ if launch.is_bare => prctl::set_child_subreaper(true)?,
        Some(init) => join(init, launch.simulated_node.is_some())?,
        None => create_container(launch)?,
    }
    privileges::drop_capabilities()?;

    // The same path, now that other file systems are mounted above it.
    let image = launch.image.as_ref();
    let folder = image.map_or(&folder, |image| &image.folder);
    std::env::set_current_dir(folder).map_err(|error| files::at(folder, &error))?;
    if let Some(folder) = &launch.working_folder {
        fs::create_dir_all(folder)?;
        std::env::set_current_dir(folder)?;
    }
    launch.files.iter().try_for_each(GivenFile::install)?;

    let user = launch.user.as_deref().or_else(|| image?.user.as_deref()).map(User::named).transpose()?;
    if let Some(user) = &user {
        let volumes = image.iter().flat_map(|image| &image.volumes).filter(|_| !launch.owned.is_empty());
        launch.owned.iter().chain(volumes).try_for_each(|path| user.own(path))?;
    }

    // Under an engine the entry point is process 1, so scripts log through `/proc/1/fd/1`. Only its own user may do so.
    let mut other_user = user.clone().filter(|user| !user.is_root());
    if let Some(user) = other_user.take_if(|user| image.is_some() && launch.machine.is_some() && user.is_mapped()) {
        user.assume()?;
        prctl::set_dumpable(true)?;
    }

    let logs = LogFiles::at_their_end(launch.logs.clone());
    let start = |line: &Vec<String>| {
        let mut command = Command::new(&line[0]);
        if let Some(image) = image {
            image.set_environment(&mut command, user.as_ref().map_or(Path::new("/root"), User::home));
        }

        let reset_signals = || {
            inheritance::reset_signals();
            Ok(())
        };

        // SAFETY: this process has one thread, so its child may do whatever it could.
        unsafe { command.pre_exec(reset_signals) };
        if let Some(user) = other_user.clone() {
            // SAFETY: as above.
            unsafe { command.pre_exec(move || user.assume()) };
        }

        if let Some(node) = launch.simulated_node {
            // Only the world's own processes do without huge pages.
            let join_node = move || {
                prctl::set_thp_disable(false)?;
                simulation::tell(&Request::Join(node))
            };

            // SAFETY: as above.
            unsafe { command.pre_exec(join_node) };
        }

        let child = command.args(&line[1..]).process_group(0).spawn();
        child.map(|child| i32::try_from(child.id()).expect("the kernel's numbers fit")).map_err(|error| {
            InitReport::NotStarted { program: PathBuf::from(&line[0]), errno: error.raw_os_error().unwrap_or_default() }
        })
    };
    Ok(launch.commands.iter().map(start).collect::<Result<_, _>>().map(|commands| (commands, logs)))
}

/// Enters the other namespaces of a running container, in whose PID namespace this process was started.
fn join(init: i32, is_simulated: bool) -> io::Result<()> {
    // The mount namespace comes last, since it has another `/proc`.
    let network = is_simulated.then_some("net");
    for namespace in network.into_iter().chain(["ipc", "uts", "mnt"]) {
        setns(File::open(format!("/proc/{init}/ns/{namespace}"))?, CloneFlags::empty())?;
    }
    Ok(())
}

fn create_container(launch: &Launch) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS)?;

    // A simulated node has no use for interfaces, but abstract Unix sockets must not connect it with others.
    if launch.simulated_node.is_some() {
        unshare(CloneFlags::CLONE_NEWNET)?;
    }

    if let Some(machine) = &launch.machine {
        let machine = &Machine { allows_snapshots: launch.simulated_node.is_some(), ..machine.clone() };
        machine.name.iter().try_for_each(sethostname)?;
        match &launch.image {
            Some(image) => image.set_up(machine)?,
            None => files::set_up(machine, launch.working_folder.as_deref())?,
        }
    }

    // Programs find each other there, by the process ids inside the container.
    mount_proc()?;
    privileges::cover_power_switches()?;
    skip_earlier_pids(launch.predecessors);
    Ok(())
}

/// Lets the next process get an id that those of the last container did not have, as on a machine that kept running.
/// Otherwise a restarted server would find its own id in its old PID file, and take itself for a second instance.
fn skip_earlier_pids(predecessors: usize) {
    let last = predecessors % PID_CYCLE * PID_STRIDE;
    if last > 0
        && let Err(error) = fs::write("/proc/sys/kernel/ns_last_pid", last.to_string())
    {
        // The line goes to the node's log, where it explains a server that refuses to start.
        let _ =
            writeln!(io::stderr(), "grudge: this kernel repeats process ids after a restart (ns_last_pid: {error})");
    }
}

/// Reaps processes until one of these ends; returns its index and its status. If a signal has ended a start script,
/// and the server that it left behind has crashed meanwhile, the status is that of the server.
fn wait_for_first(commands: &[i32]) -> io::Result<(usize, i32)> {
    loop {
        // Not nix's wait, which returns an error for a death by a real-time signal, after the process was reaped.
        let first = wait(WaitOptions::empty())?;
        let others = iter::from_fn(|| wait(WaitOptions::NOHANG).ok().flatten());
        let ended: Vec<(Pid, WaitStatus)> = first.into_iter().chain(others).collect();

        let index_of = |pid: Pid| commands.iter().position(|command| *command == pid.as_raw_nonzero().get());
        let Some((index, status)) = ended.iter().find_map(|(pid, status)| Some((index_of(*pid)?, *status))) else {
            continue;
        };

        let has_crashed = |status: &WaitStatus| status.terminating_signal().is_some_and(is_crash_signal);
        let crash = ended.iter().map(|(_, status)| *status).find(has_crashed).filter(|_| status.signaled());
        return Ok((index, crash.unwrap_or(status).as_raw()));
    }
}

/// Reaps processes until there are none, or until this time is over.
fn wait_for_others(limit: Duration) {
    let start = Instant::now();

    while start.elapsed() < limit {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => {}
            Ok(None) => thread::sleep(REAPING_INTERVAL),
            Err(_) => break,
        }
    }
}

/// Counts the other processes in the container.
fn count_others(launch: &Launch) -> io::Result<usize> {
    if launch.is_bare {
        return Ok(Container { init: getpid(), main: getpid() }.processes().map_err(io::Error::other)?.len());
    }

    let all = procfs::process::all_processes().map_err(io::Error::other)?;
    Ok(all.flatten().filter(|process| process.pid != 1 && process.stat().is_ok()).count())
}

fn write(reports: &mut File, report: &InitReport) -> io::Result<()> {
    let mut line = serde_json::to_vec(report)?;
    line.push(b'\n');
    reports.write_all(&line)
}
