//! What faults do to the files of simulated programs, shown by the server in `slots.py`.

use super::{Checkout, SYSTEM, assert_has};

const POWER: &str = "sim mine.toml --faults power --time 10s --concurrency 2 --keys 4 --seed 1";

fn slots(mode: &str) -> Option<Checkout> {
    let checkout = Checkout::new(mode)?;
    checkout.write("server.py", include_str!("slots.py"));
    Some(checkout)
}

fn assert_loses_writes(mode: &str) {
    let Some(checkout) = slots(mode) else { return };
    assert_has(&checkout.run(POWER, 1), "lost write");
}

#[test]
fn a_loss_of_power_takes_what_was_written_through_a_mapping() {
    assert_loses_writes("no-msync");
}

#[test]
fn an_msync_saves_only_its_own_pages() {
    assert_loses_writes("wrong-page");
}

#[test]
fn a_mapping_that_is_made_writable_later_loses_its_writes_too() {
    assert_loses_writes("protected");
}

#[test]
fn a_loss_of_power_spares_what_an_msync_has_saved() {
    let Some(checkout) = slots("msync") else { return };
    checkout.run_twice("mine-register", POWER);
}

#[test]
fn an_msync_finds_a_file_that_has_lost_the_name_of_its_mapping() {
    let Some(checkout) = slots("relinked") else { return };
    checkout.run(POWER, 0);
}

#[test]
fn an_fdatasync_of_a_folder_saves_its_names() {
    let Some(checkout) = slots("renamed") else { return };
    checkout.run(POWER, 0);
}

/// Returns the output of a run in which the disk is full for a second, and the server is restarted later.
fn fill_disk(checkout: &Checkout, exit_code: i32) -> String {
    let full = "[[script]]\nwhen = { at = '1s' }\nfault.disk = { targets = 'all', trouble = 'full' }\nhold = '1s'\n";
    let kill = "[[script]]\nwhen = { at = '4s' }\nfault.kill = 'all'\nhold = '100ms'\n";
    checkout.write("test.toml", &format!("system = 'mine.toml'\ntime = '6s'\nkeys = 4\n{full}{kill}"));

    checkout.run("sim test.toml --rate 20 --seed 1", exit_code)
}

#[test]
fn a_full_disk_cuts_a_write_short() {
    let Some(checkout) = slots("journal") else { return };
    assert_has(&fill_disk(&checkout, 1), "lost write");
}

#[test]
fn a_full_disk_takes_writes_into_reserved_space() {
    let Some(checkout) = slots("reserved") else { return };
    fill_disk(&checkout, 0);
}

#[test]
fn the_times_of_files_outside_the_folder_of_a_node_outlast_its_restart() {
    let Some(checkout) = slots("snapshots") else { return };
    checkout.run("sim mine.toml --faults kill --fault-gap 1s --time 20s --concurrency 2 --keys 1 --seed 1", 0);
}

#[test]
fn a_program_that_was_just_written_to_a_disk_can_be_executed() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let start = r#"["sh", "-c", "cp /bin/true {data}/helper && {data}/helper && exec $0 $@", "python3","#;
    checkout.write("mine.toml", &SYSTEM.replace(r#"["python3","#, start));

    checkout.run(POWER, 0);
}

/// Simulates a server that refuses all writes after a failed fsync, with these further lines in its file.
fn run_after_failed_fsync(lines: &str, code: i32) -> Option<String> {
    let checkout = Checkout::new("stopping")?;
    let system = SYSTEM.replace("body = ", "failed = [{ status = 503 }], body = ");
    checkout.write("mine.toml", &format!("{system}{lines}"));

    let test = "system = 'mine.toml'\ntime = '2s'\nrate = 20.0\nconcurrency = 2\nrecovery = '3s'\nseed = 1\n[[script]]\n\
                when = { at = '500ms' }\nfault.disk = { targets = 'all', trouble = 'fsync-error' }\nhold = '1s'";
    checkout.write("errors.toml", test);
    Some(checkout.run("sim errors.toml", code))
}

#[test]
fn a_server_that_is_stuck_after_a_disk_error_is_invalid_and_the_key_for_that_is_named() {
    let Some(summary) = run_after_failed_fsync("", 1) else { return };
    assert_has(&summary, "restart-after-disk-errors");
}

#[test]
fn a_server_that_needs_a_restart_after_a_disk_error_gets_one() {
    let Some(summary) = run_after_failed_fsync("restart-after-disk-errors = true", 0) else { return };
    assert_has(&summary, "stop n1");
}
