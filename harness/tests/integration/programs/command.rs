//! `grudge sim -- COMMAND`.

use super::{Checkout, assert_has};

const RUN: &str = "store/sim-command/latest";

/// Fails if its second thread comes first, which is the case with some seeds.
const FLAKY: &str = "
import os, threading
order = []
def work(name):
    for _ in range(9): os.stat('.')
    order.append(name)
threads = [threading.Thread(target=work, args=[name]) for name in 'ab']
[thread.start() for thread in threads], [thread.join() for thread in threads]
print('the order is', *order)
assert order == ['a', 'b']
";

fn with_script(script: &str) -> Option<Checkout> {
    let checkout = Checkout::new("")?;
    checkout.write("script", script);
    Some(checkout)
}

#[test]
fn a_command_has_its_own_output_and_exit_code() {
    let Some(checkout) = with_script("sleep 600; date -u +%FT%R; echo oh >&2; exit 7") else { return };
    let printed = checkout.run("sim --seed 1 -- sh script", 7);

    assert_has(&printed, "2026-01-01T00:10\n");
    assert_has(&printed, "oh\n");
}

#[test]
fn a_command_changes_no_file_and_sees_no_earlier_run() {
    let Some(checkout) = with_script("find . | sort; echo \"# new\" >>script; head -c 9 /dev/urandom | od") else {
        return;
    };
    let before = checkout.read("script");

    assert_eq!(checkout.run("sim --seed 1 -- sh script", 0), checkout.run("sim --seed 1 -- sh script", 0));
    assert_eq!(checkout.read("script"), before);
}

#[test]
fn a_search_shows_the_first_seed_that_fails_and_that_fails_again() {
    let Some(checkout) = with_script(FLAKY) else { return };
    let printed = checkout.run("sim --seeds 0..200 -- python3 -S script", 1);
    assert_has(&printed, "the same in a second run");

    let (_, line) = printed.split_once("reproduce: grudge ").expect("it names a command");
    assert_has(&checkout.run(line.lines().next().expect("a line"), 1), "the order is b a");
    assert_has(&checkout.run(&format!("debug {RUN} --calls 1ms"), 0), "write(2, ");
}

#[test]
fn a_command_that_opens_its_output_again_loses_none_of_it() {
    let Some(checkout) = with_script("echo the first line >&2; echo next >/dev/stderr") else { return };
    assert_has(&checkout.run("sim --seed 1 -- sh script", 0), "the first line\nnext\n");
}

#[test]
fn output_that_is_still_in_a_child_is_not_lost() {
    let Some(checkout) = with_script("exec > >(tee /tmp/log); echo the result") else { return };
    assert_has(&checkout.run("sim --seed 1 -- bash script", 0), "the result");
}

#[test]
fn output_beyond_the_limit_is_left_out() {
    let Some(checkout) = with_script("dd if=/dev/zero bs=1M count=70 status=none") else { return };
    checkout.run("sim --seed 1 -- sh script", 0);

    let kept = checkout.read(&format!("{RUN}/stdout"));
    assert_eq!(&kept[64 << 20..], "\n[the output after the first 64 MiB is left out]\n");
}

#[test]
fn a_loop_that_waits_for_a_file_lets_others_run() {
    let script = "import os\nif os.fork(): \n  n = 0\n  while not os.access('/tmp/made', 0): n += 1\nelse: open('/tmp/made', 'w')";
    let Some(checkout) = with_script(script) else { return };
    checkout.run("sim --seeds 0..4 -- python3 -S script", 0);
}

#[test]
fn the_run_of_a_command_that_has_failed_is_pruned_as_a_failure() {
    let Some(checkout) = with_script("exit 3") else { return };
    checkout.run("sim --seed 1 -- sh script", 3);

    checkout.run("prune --keep-valid 0s", 0);
    assert_has(&checkout.run(&format!("report {RUN}"), 254), "`grudge debug` shows");

    checkout.run("prune --keep-failed 0s", 0);
    assert_has(&checkout.run(&format!("report {RUN}"), 254), "does not exist");
}

#[test]
fn a_search_without_a_failure_keeps_no_folder() {
    let Some(checkout) = with_script("") else { return };

    assert_has(&checkout.run("sim --seeds 0..3 -- true", 0), "has passed with 3 seeds");
    assert_eq!(checkout.path("store/sim-command").read_dir().expect("a folder").count(), 0);
}

#[test]
fn a_command_that_hangs_is_killed_and_can_be_looked_at() {
    let Some(checkout) = with_script("echo before >/tmp/note; mkfifo /tmp/pipe; cat /tmp/pipe") else { return };

    assert_has(&checkout.run("sim --seed 1 -- sh script", 124), "was still running after 3600.000 s");
    assert_has(&checkout.run(&format!("debug {RUN} --shell -- cat /tmp/note"), 0), "before");
}

#[test]
fn all_calls_agree_on_the_chosen_processors_and_on_sys() {
    let script = "nproc; ls -d /sys/devices/system/cpu/cpu* | wc -l; grep -c ^processor /proc/cpuinfo
        find /sys -type f -exec cat {} + >/dev/null && test ! -e /sys/fs/cgroup/cpu.max";
    let Some(checkout) = with_script(script) else { return };

    assert_has(&checkout.run("sim --seed 1 --processors 5 -- sh script", 0), "5\n5\n5\n");
}

#[test]
fn a_system_may_still_follow_two_dashes() {
    let Some(checkout) = Checkout::new("synced") else { return };
    assert_has(&checkout.run("sim --faults none --time 1s --seed 1 -- ./mine.toml", 0), "verdict: valid");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_command_that_calibrates_a_loop_begins_again_and_repeats() {
    let script = "import timeit; print('rounds:', timeit.Timer('pass').autorange()[0]); exit(3)";
    let Some(checkout) = with_script(script) else { return };
    let printed = checkout.run("sim --seeds 0..1 -- python3 script", 1);

    assert_has(&printed, "the run begins again");
    assert_has(&printed, "rounds: ");
    assert_has(&printed, "the same in a second run");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_command_that_counts_until_another_thread_has_run_begins_again_and_repeats() {
    let script = "
import threading
done, rounds = [], 0
threading.Timer(0.1, done.append, [True]).start()
while not done: rounds += 1
print('rounds:', rounds)
exit(3)";
    let Some(checkout) = with_script(script) else { return };
    let printed = checkout.run("sim --seeds 0..1 -- python3 script", 1);

    assert_has(&printed, "perhaps to wait for another thread");
    assert_has(&printed, "rounds: ");
    assert_has(&printed, "the same in a second run");
}
