//! A look at a node while its world stands still.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use grudge_linux::sandbox;
use grudge_reports::terminal;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::foreground;
use grudge_world::{NodeProcess, World};
use nix::sched::{CloneFlags, setns};
use nix::unistd::Pid;

use crate::programs::order::{Inspection, Tool};

/// Runs the tool of an inspection, and returns true if it has succeeded. `divergence` is the point at which the run has
/// left the recorded one, if it has.
pub fn run(
    world: &mut World,
    run: &Path,
    inspection: &Inspection,
    divergence: Option<String>,
) -> Result<bool, Failure> {
    let name = format!("n{}", inspection.node + 1);
    let processes = world.processes_of(inspection.node);
    let folder = run.join("nodes").join(&name);

    if let Some(point) = divergence {
        terminal::print_error(&format!(
            "warning: this is not the recorded run: they first differ at {point}; `grudge replay` names the inputs that have changed"
        ));
    }

    let mut command = match &inspection.tool {
        Tool::Debugger(arguments) => {
            let NodeProcess { pid, .. } = *choose(&processes, inspection.process.as_deref(), &name)?;
            world.hand_over(pid).map_err(anyhow::Error::from)?;

            let mut gdb = Command::new("gdb");
            gdb.args([
                "-q",
                "-iex",
                &format!("set sysroot /proc/{pid}/root"),
                &format!("/proc/{pid}/exe"),
                "-p",
                &pid.to_string(),
            ]);
            gdb.args(arguments);
            gdb
        }
        Tool::Shell(words) => {
            let mut shell = Command::new(words.first().map_or("sh", String::as_str));
            shell.args(words.iter().skip(1));

            // A node that is down or bare has only its folder.
            match processes.first().filter(|_| !sandbox::is_bare()) {
                Some(process) => {
                    enter_files_of(&mut shell, process.pid, &folder).context("cannot open the node's files")?
                }
                None => drop(shell.current_dir(&folder)),
            }
            shell
        }
    };

    command.envs(inspection.environment.iter().cloned());
    let program = command.get_program().to_owned();

    foreground::take();
    let status = command.status().with_context(|| format!("cannot start `{}`; is it installed?", program.display()))?;
    Ok(status.success())
}

/// Returns the process with this name, or else the one with the most threads.
fn choose<'a>(processes: &'a [NodeProcess], wanted: Option<&str>, node: &str) -> Result<&'a NodeProcess, Failure> {
    let named = processes.iter().filter(|process| wanted.is_none_or(|name| process.name == name));
    let names: Vec<&str> = processes.iter().map(|process| process.name.as_str()).collect();

    // Of a script and its server, the server is the younger one.
    named.max_by_key(|process| process.threads).ok_or_else(|| {
        Failure::BadArguments(match wanted {
            Some(name) if !names.is_empty() => format!("{node} has no process `{name}` then, but {}", names.join(", ")),
            _ => format!("{node} is down then; --shell shows its files"),
        })
    })
}

/// Lets a command see the files that a process does, and begin in this folder.
fn enter_files_of(command: &mut Command, pid: Pid, folder: &Path) -> std::io::Result<()> {
    let mounts = File::open(format!("/proc/{pid}/ns/mnt"))?;
    let folder = folder.to_owned();

    // SAFETY: this process has one thread, so its child may allocate.
    unsafe {
        command.pre_exec(move || {
            setns(&mounts, CloneFlags::CLONE_NEWNS)?;
            std::env::set_current_dir(&folder)
        })
    };
    Ok(())
}
