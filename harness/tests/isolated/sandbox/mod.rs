//! Tests of the sandbox from the outside: nothing is left behind, however the harness ends.
//!
//! The tests themselves enter no sandbox. They start `grudge`, or this binary in a part that its first argument names.

mod grants;
mod kills;
mod outside;

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, exit};

use grudge::cluster::Cluster;
use grudge::linux::sandbox::{self, Network};
use libtest_mimic::Failed;
use nix::libc;
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Uid;
use outside::{Host, children, grudge, marked, namespaces, part, refused_here, test_binary, wait_until};

use crate::runner::Test;
use crate::support::forbid::forbid;
use crate::support::standin::{self, Mode};

/// Plays the part that the first argument names, if it names one.
pub fn part_if_asked() {
    let arguments: Vec<String> = std::env::args().collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        [_, "hold", mode, dir] => hold(mode, Path::new(dir)),
        [_, "exit", code] => {
            enter_or_exit();
            exit(code.parse().expect("a number"))
        }
        [_, "orphan"] => orphan(),
        [_, "keep"] => keep(),
        [_, "late"] => late(),
        _ => {}
    }
}

pub fn tests() -> Vec<Test> {
    let mut tests = kills::tests();
    tests.extend(grants::tests());
    tests.extend([
        Test::new("five_real_nodes_serve_until_they_are_interrupted", real_nodes),
        Test::new("sigterm_reaches_the_harness_and_nothing_is_left", sigterm),
        Test::new("a_harness_killed_by_a_real_time_signal_leaves_nothing", real_time_signal),
        Test::new("signals_ignored_at_the_start_stay_ignored", ignored_signals),
        Test::new("a_cluster_that_does_not_come_up_leaves_nothing", failing_cluster),
        Test::new("the_caller_exits_with_the_code_of_the_harness", exit_codes),
        Test::new("orphans_are_reaped", orphans),
        Test::new("without_namespaces_orphans_end_with_the_harness_too", kept_orphans),
        Test::new("an_ordinary_user_brings_a_cluster_up", ordinary_user),
        Test::new("missing_permission_is_reported_in_one_sentence", no_permission),
        Test::new("exhausted_namespaces_are_reported_in_one_sentence", exhausted),
        Test::new("a_process_with_threads_is_refused", with_threads),
        Test::new("the_doctor_reports_forbidden_system_calls", doctor),
    ]);
    tests
}

// ---- the parts

fn enter_or_exit() {
    if let Err(error) = sandbox::enter(Network::Own) {
        anstream::eprintln!("{error}");
        exit(255);
    }
}

/// Runs a harness with a cluster. Prints `up`, and shuts down on SIGTERM.
fn hold(mode: &str, dir: &Path) -> ! {
    enter_or_exit();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let mut stop =
            tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).expect("a signal handler");
        let mode = Mode::from_name(mode).expect("a mode of the stand-in");
        match Cluster::up(standin::spec(mode, 5, dir)).await {
            Ok(cluster) => {
                anstream::println!("up");
                stop.recv().await;
                cluster.down().await;
            }
            Err(error) => {
                anstream::eprintln!("{error}");
                exit(255);
            }
        }
    });
    exit(0)
}

/// Creates an orphan, and waits until it has been reaped.
fn orphan() -> ! {
    enter_or_exit();
    let output = Command::new("sh").args(["-c", "true & echo $!"]).output().expect("sh exists").stdout;
    let orphan = String::from_utf8(output).expect("a number").trim().to_owned();
    let gone = wait_until(|| !Path::new("/proc").join(&orphan).exists());
    exit(if gone { 0 } else { 1 })
}

/// Runs a harness without namespaces that has started a detached process.
fn keep() -> ! {
    sandbox::keep().unwrap_or_else(|error| panic!("{error}"));
    let left = Command::new("sh").args(["-c", "setsid sleep 1000 >/dev/null 2>&1 &"]).status();
    assert!(left.is_ok_and(|status| status.success()));

    anstream::println!("up");
    loop {
        std::thread::park();
    }
}

/// Enters the sandbox too late: a thread exists already.
fn late() -> ! {
    let (hold, held) = std::sync::mpsc::channel::<()>();
    let thread = std::thread::spawn(move || held.recv().ok());
    let refused = sandbox::enter(Network::Own);
    drop(hold);
    thread.join().expect("the thread does not panic");

    match refused {
        Ok(_) => exit(0),
        Err(error) => {
            anstream::eprintln!("{error}");
            exit(255)
        }
    }
}

// ---- the tests

fn real_nodes() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    for system in ["raft", "zab"] {
        let mut part = part(grudge(), &["up", system, "--store", "{dir}"], "up");
        let first = part.first_line()?;
        assert!(first.starts_with(system), "{first}{}", part.read_stderr());
        kill(part.caller(), Signal::SIGINT)?;
        assert_eq!(part.end().0, Some(0));
    }

    Ok(())
}

fn sigterm() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let before = Host::now();
    let mut part = part(test_binary(), &["hold", "serve", "{dir}"], "sigterm");
    part.wait_up()?;

    let inside = namespaces(&marked(&part.mark));
    // The sandbox has one network namespace, and each of the five nodes another.
    let networks = inside.iter().filter(|namespace| namespace.to_string_lossy().starts_with("net:")).count();
    assert_eq!(networks, 6, "{inside:?}");

    let mark = part.mark.clone();
    kill(part.caller(), Signal::SIGTERM)?;
    let (code, stderr) = part.end();
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
    assert_eq!(marked(&mark), []);
    assert_eq!(Host::now().changed_since(&before), [""; 0]);
    Ok(())
}

fn real_time_signal() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let mut part = part(test_binary(), &["hold", "serve", "{dir}"], "real-time");
    part.wait_up()?;
    let harness = children(children(part.caller())[0])[0];

    // SAFETY: a plain system call. nix knows no real-time signals.
    assert_eq!(unsafe { libc::kill(harness.as_raw(), 34) }, 0);
    assert!(wait_until(|| marked(&part.mark).is_empty()), "left: {:?}", marked(&part.mark));

    let stderr = "grudge: the harness was killed by signal 34, so the cluster was stopped\n";
    assert_eq!(part.end(), (Some(255), stderr.to_owned()));
    Ok(())
}

/// `nohup grudge test … &` in a script starts the harness with these signals ignored.
fn ignored_signals() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let ignored = [Signal::SIGHUP, Signal::SIGINT];
    let mut command = grudge();

    // SAFETY: between fork and exec only system calls are made, and to ignore a signal runs no code of ours.
    unsafe {
        command.pre_exec(move || {
            ignored.iter().try_for_each(|it| signal(*it, SigHandler::SigIgn).map(drop)).map_err(Into::into)
        });
    }

    let store = tempfile::tempdir()?;
    let place = store.path().to_string_lossy();
    let arguments = ["test", "raft", "--nodes", "1", "--faults", "none", "--time", "3s", "--store", &place];
    let part = part(command, &arguments, "ignored");
    let history = store.path().join("raft-register/latest/history.csv");

    assert!(wait_until(|| fs::metadata(&history).is_ok_and(|file| file.len() > 0)), "it began to work");
    for signal in ignored {
        kill(part.caller(), signal)?;
    }

    let (code, stderr) = part.end();
    assert_eq!(code, Some(0), "{stderr}");
    Ok(())
}

fn failing_cluster() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let before = Host::now();
    let part = part(test_binary(), &["hold", "die", "{dir}"], "failing");
    let mark = part.mark.clone();
    let (code, stderr) = part.end();
    assert_eq!(code, Some(255));
    assert_eq!(stderr, "n2 exited during its start (exit code 3); its log ends with:\n  the disk is made of cheese\n");
    assert_eq!(marked(&mark), []);
    assert_eq!(Host::now().changed_since(&before), [""; 0]);
    Ok(())
}

fn exit_codes() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    for code in [0, 1, 2, 254] {
        assert_eq!(part(test_binary(), &["exit", &code.to_string()], "exit").end(), (Some(code), String::new()));
    }
    Ok(())
}

fn orphans() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }
    assert_eq!(part(test_binary(), &["orphan"], "orphan").end(), (Some(0), String::new()));
    Ok(())
}

fn kept_orphans() -> Result<(), Failed> {
    for victim in ["caller", "harness"] {
        let mut part = part(test_binary(), &["keep"], "kept");
        part.wait_up()?;
        let caller = part.caller();
        let harness = children(children(caller)[0])[0];
        kill(if victim == "caller" { caller } else { harness }, Signal::SIGKILL)?;
        assert!(wait_until(|| marked(&part.mark).is_empty()), "{victim} killed, left: {:?}", marked(&part.mark));
    }

    Ok(())
}

fn ordinary_user() -> Result<(), Failed> {
    if !Uid::effective().is_root() {
        // The other tests run as an ordinary user already.
        return Ok(());
    }

    // A copy, since an ordinary user may not be able to reach root's build folder.
    let dir = tempfile::tempdir()?;
    let copy = dir.path().join("test");
    fs::copy(std::env::current_exe()?, &copy)?;

    let run = dir.path().join("run");
    fs::create_dir(&run)?;
    std::os::unix::fs::chown(dir.path(), Some(65534), Some(65534))?;
    std::os::unix::fs::chown(&run, Some(65534), Some(65534))?;

    let mut command = Command::new(&copy);
    command.uid(65534).gid(65534).args(["hold", "serve"]).arg(&run).current_dir("/");
    let mut part = part(command, &[], "user");
    match part.wait_up() {
        Ok(()) => {}
        Err(stderr) if stderr.contains("no permission to create the cluster's namespaces") => {
            grudge_testing::skip("namespaces of ordinary users", stderr);
            return Ok(());
        }
        Err(stderr) => return Err(stderr.into()),
    }

    let mark = part.mark.clone();
    kill(part.caller(), Signal::SIGTERM)?;
    assert_eq!(part.end(), (Some(0), String::new()));
    assert_eq!(marked(&mark), []);
    Ok(())
}

fn no_permission() -> Result<(), Failed> {
    let mut command = test_binary();
    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(|| forbid(libc::SYS_unshare, None, libc::EPERM)) };

    let (code, stderr) = part(command, &["exit", "0"], "refused").end();
    assert_eq!(code, Some(255));
    assert!(stderr.starts_with("no permission to create the cluster's namespaces"), "{stderr}");

    // Root is refused in containers only.
    let advice = if Uid::effective().is_root() { "a container needs more rights" } else { "run grudge with sudo" };
    assert!(stderr.contains(advice), "{stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    Ok(())
}

fn exhausted() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "sh", "-c"]);
    command.arg("echo 0 > /proc/sys/user/max_net_namespaces && exec \"$0\" exit 0");
    command.arg(std::env::current_exe()?);

    let (code, stderr) = part(command, &[], "exhausted").end();
    assert_eq!(code, Some(255));
    assert!(stderr.starts_with("this user has too many namespaces"), "{stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    Ok(())
}

fn with_threads() -> Result<(), Failed> {
    let (code, stderr) = part(test_binary(), &["late"], "late").end();
    assert_eq!(code, Some(255));
    assert!(stderr.contains("before other threads"), "{stderr}");
    Ok(())
}

fn doctor() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    for (call, message) in [
        (libc::SYS_ptrace, "threads: cannot stop a single thread of a process: "),
        (libc::SYS_prlimit64, "memory: cannot change the memory limit of a running process: "),
        (libc::SYS_pwrite64, "clocks: cannot change the clock of a process: "),
    ] {
        let mut command = grudge();
        // SAFETY: between fork and exec only system calls are made.
        unsafe { command.arg("doctor").pre_exec(move || forbid(call, None, libc::EPERM)) };

        let output = command.output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let line = text.lines().find(|line| line.contains(message)).unwrap_or_else(|| panic!("{text}"));
        assert!(line.starts_with("degraded") && line.contains("not permitted"), "{line}");
    }

    Ok(())
}
