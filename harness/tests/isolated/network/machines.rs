//! Tests of `grudge` on machines that lack something, which a seccomp filter or a dropped capability imitates.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use libtest_mimic::Failed;
use nix::libc;
use tempfile::TempDir;

use crate::runner::Test;
use crate::support::binary::{self, printed, text};
use crate::support::forbid::forbid;

const CAP_NET_ADMIN: libc::c_ulong = 12;

pub fn tests() -> Vec<Test> {
    vec![
        Test::new("without_nftables_partitions_use_iptables", without_nftables),
        Test::new("without_hardware_matches_iptables_serves_for_partitions_only", without_hardware_matches),
        Test::new("without_a_firewall_partitions_are_left_out_of_the_usual_faults", left_out),
        Test::new("a_named_fault_that_the_machine_lacks_is_refused_before_the_run", refused),
        Test::new("a_search_that_lacks_a_named_fault_is_unknown", search_without_resets),
        Test::new("the_doctor_reports_that_resets_are_missing", doctor_without_resets),
        Test::new("the_doctor_names_a_missing_capability", doctor_without_capability),
        Test::new("an_unknown_firewall_in_the_environment_is_refused", unknown_firewall),
    ]
}

/// Runs `grudge` in a new folder, as on a kernel without that family of netlink.
fn without(family: libc::c_int, line: &str) -> Result<(Output, TempDir), Failed> {
    let folder = tempfile::tempdir()?;
    let mut command = binary::command(folder.path(), line);

    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(move || forbid(libc::SYS_socket, Some(family.cast_unsigned()), libc::EPROTONOSUPPORT)) };
    Ok((command.output()?, folder))
}

fn doctor() -> Command {
    binary::command(&std::env::temp_dir(), "doctor")
}

/// Asserts that the doctor has printed a line that begins like this.
fn assert_line(output: &Output, beginning: &str) {
    assert!(text(&output.stdout).lines().any(|line| line.starts_with(beginning)), "{}", printed(output));
}

fn without_nftables() -> Result<(), Failed> {
    let (output, _) = without(libc::NETLINK_NETFILTER, "doctor")?;
    if text(&output.stdout).contains("degraded  partitions: no firewall works") && !has_legacy_iptables() {
        grudge_testing::skip("iptables-legacy", "the kernel has iptables only through nftables");
        return Ok(());
    }

    assert_line(&output, "ok        partitions: iptables in each node's network (iptables-legacy-restore");
    Ok(())
}

fn has_legacy_iptables() -> bool {
    fs::exists("/proc/net/ip_tables_names").unwrap_or(false)
}

fn without_hardware_matches() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    for name in ["iptables-nft-restore", "iptables-legacy-restore", "iptables-restore"] {
        // The real program fails at a match that does not exist.
        let script = format!("#!/bin/sh\nsed 's/-m mac/-m absent/' | PATH=/usr/sbin:/sbin {name}\n");
        fs::write(folder.path().join(name), script)?;
        fs::set_permissions(folder.path().join(name), fs::Permissions::from_mode(0o755))?;
    }

    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
    let output = doctor().args(["--firewall", "iptables"]).env("PATH", path).output()?;
    assert_line(&output, "ok        partitions: iptables");
    assert_line(&output, "degraded  packets: iptables cannot match hardware addresses");
    Ok(())
}

fn left_out() -> Result<(), Failed> {
    let (output, folder) = without(libc::NETLINK_NETFILTER, "test raft --nodes 3 --time 1s --firewall nftables")?;
    assert!(text(&output.stderr).contains("fault `partition` is left out"), "{}", printed(&output));
    assert_ne!(output.status.code(), Some(255), "{}", printed(&output));

    let test = fs::read_to_string(folder.path().join("store/raft-register/latest/test.toml"))?;
    assert!(test.contains("\"kill\"") && !test.contains("partition"), "{test}");
    Ok(())
}

fn refused() -> Result<(), Failed> {
    let (output, folder) = without(libc::NETLINK_SOCK_DIAG, "test raft --faults kill,reset")?;
    let error = text(&output.stderr);

    assert_eq!(output.status.code(), Some(255), "{error}");
    assert!(error.contains("fault `reset` cannot be injected") && error.contains("INET_DIAG_DESTROY"), "{error}");
    assert!(!folder.path().join("store").exists(), "no run has begun");
    Ok(())
}

fn search_without_resets() -> Result<(), Failed> {
    let line = "explore raft --real --workload register --nodes 3 --faults pause,reset --time 2s --runs 1 --seed 1";
    let (output, _) = without(libc::NETLINK_SOCK_DIAG, line)?;

    assert_eq!(output.status.code(), Some(2), "{}", printed(&output));
    assert_line(&output, "left out: reset: this machine cannot inject them");
    assert_line(&output, "verdict: unknown: a fault that --faults names cannot be injected here");
    Ok(())
}

fn doctor_without_resets() -> Result<(), Failed> {
    let (output, _) = without(libc::NETLINK_SOCK_DIAG, "doctor")?;
    assert_line(&output, "degraded  resets: cannot reset a connection");
    Ok(())
}

fn doctor_without_capability() -> Result<(), Failed> {
    let drop_capability = || {
        // SAFETY: a plain system call without pointers.
        nix::errno::Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, CAP_NET_ADMIN, 0, 0, 0) })?;
        Ok(())
    };

    let mut command = doctor();
    // SAFETY: between fork and exec only that call is made.
    unsafe { command.pre_exec(drop_capability) };
    assert_line(&command.output()?, "missing   network: this process lacks the capability CAP_NET_ADMIN");
    Ok(())
}

fn unknown_firewall() -> Result<(), Failed> {
    let output = doctor().env("GRUDGE_FIREWALL", "pf").output()?;
    assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
    Ok(())
}
