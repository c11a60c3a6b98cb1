//! What `grudge doctor` says in a container that lacks a right. The tests take the rights away as an engine does;
//! `make container-test` has a real one.

use std::os::unix::process::CommandExt;
use std::process::Command;

use grudge::linux::grants::Capability;
use grudge::linux::sandbox;
use libtest_mimic::Failed;
use nix::errno::Errno;
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use serde_json::Value;

use super::outside::{grudge, refused_here};
use crate::runner::Test;
use crate::support::forbid::forbid;
use crate::support::shown_output::assert_shown;

pub fn tests() -> Vec<Test> {
    vec![
        Test::new("the_doctor_names_the_flags_that_some_faults_need", flags_of_faults),
        Test::new("the_doctor_prints_what_the_guide_to_containers_shows", shown_remedy),
        Test::new("the_doctor_names_the_flag_that_every_node_needs", flag_of_nodes),
        Test::new("the_doctor_notices_nodes_that_cannot_write_or_change_their_user", limited_nodes),
    ]
}

fn flags_of_faults() -> Result<(), Failed> {
    let Some(mut command) = doctor_without(&[Capability::NetRaw, Capability::SysPtrace]) else { return Ok(()) };
    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(|| forbid(libc::SYS_seccomp, None, libc::EPERM)) };

    let checks = examine(command, 0)?;
    assert_flag(&checks, "packets", "degraded", "--cap-add NET_RAW");
    assert_flag(&checks, "ptrace of users", "degraded", "--cap-add SYS_PTRACE");
    assert_flag(&checks, "seccomp", "degraded", "--security-opt seccomp=unconfined");
    for name in ["nodes", "overlays", "users"] {
        assert!(state(&checks, name)["ok"].is_string(), "{name}: {checks:#?}");
    }
    Ok(())
}

fn shown_remedy() -> Result<(), Failed> {
    let Some(mut command) = doctor_without(&[Capability::NetRaw]) else { return Ok(()) };

    assert_shown("containers.md", "doctor", &String::from_utf8_lossy(&command.output()?.stdout));
    Ok(())
}

fn flag_of_nodes() -> Result<(), Failed> {
    let Some(command) = doctor_without(&[Capability::SysChroot]) else { return Ok(()) };

    let checks = examine(command, 255)?;
    assert_flag(&checks, "nodes", "missing", "--cap-add SYS_CHROOT");
    assert_eq!(state(&checks, "simulation")["degraded"]["remedy"], "see `nodes`");
    Ok(())
}

fn limited_nodes() -> Result<(), Failed> {
    let Some(mut command) = doctor_without(&[Capability::Setuid]) else { return Ok(()) };

    // A read-only mount gets no overlay.
    let without_overlay = || {
        let nothing = None::<&str>;
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)?;
        mount(Some("/var/tmp"), "/var/tmp", nothing, MsFlags::MS_BIND | MsFlags::MS_REC, nothing)?;
        Ok(mount(nothing, "/var/tmp", nothing, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, nothing)?)
    };
    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(without_overlay) };

    let checks = examine(command, 0)?;
    let why = state(&checks, "overlays")["degraded"]["why"].to_string();
    assert!(why.contains("cannot write outside its own folder: /var/tmp: Read-only"), "{checks:#?}");
    assert_flag(&checks, "users", "degraded", "--cap-add SETUID");
    Ok(())
}

/// Returns the command for root in a container without these capabilities, or none if the test must be skipped.
fn doctor_without(withheld: &'static [Capability]) -> Option<Command> {
    if !sandbox::has_all_users() {
        grudge_testing::skip("root", "only root has capabilities to take away");
        return None;
    }

    let withhold = move || {
        for capability in withheld {
            // SAFETY: a plain system call without pointers.
            Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, *capability as libc::c_ulong, 0, 0, 0) })?;
        }
        Ok(())
    };

    let mut command = grudge();
    command.arg("doctor").env("container", "podman");
    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(withhold) };
    (!refused_here()).then_some(command)
}

fn examine(mut command: Command, code: i32) -> Result<Vec<Value>, Failed> {
    let output = command.arg("--json").output()?;
    assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stdout));
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn state<'a>(checks: &'a [Value], name: &str) -> &'a Value {
    let check = checks.iter().find(|check| check["capability"] == name);
    &check.unwrap_or_else(|| panic!("there is no check `{name}`"))["state"]
}

fn assert_flag(checks: &[Value], name: &str, level: &str, flag: &str) {
    let state = state(checks, name);
    assert_eq!(state[level]["remedy"], format!("start the container with `{flag}`"), "{name}: {state}");
}
