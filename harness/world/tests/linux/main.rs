//! Runs small programs in a world: those of `probes.py` must see what they see on Linux itself, and others must end it.
#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use grudge_linux::simulation::Computation;
use grudge_world::{End, Halt, Settings, World, name_limitations};

const PROBES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/linux/probes.py");

/// The CPU time between two calls that is enough for each probe on an emulated processor, and one for which a test can wait.
const LONG_LIMIT: Duration = Duration::from_secs(60);
const SHORT_LIMIT: Duration = Duration::from_secs(2);

/// What a program has printed in a world, and the time that it has taken there.
#[derive(Debug, PartialEq)]
struct Output {
    text: String,
    simulated: Duration,
    limitations: Option<String>,
}

/// Returns the path of Python itself, since `python3` may be a slow script that finds it.
fn python() -> String {
    let output = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    String::from_utf8_lossy(&output.expect("python3 is installed").stdout).trim().to_owned()
}

/// Runs Python with these arguments in a world.
fn simulate(seed: u64, arguments: &[&str]) -> Result<Output, Halt> {
    run_world(seed, arguments, LONG_LIMIT, &mut Vec::new())
}

/// Does the same for a program that computes without end, with these computations. Adds the one at which the world halts.
fn simulate_with(seed: u64, arguments: &[&str], computations: &mut Vec<Computation>) -> Result<Output, Halt> {
    run_world(seed, arguments, SHORT_LIMIT, computations)
}

fn run_world(
    seed: u64,
    arguments: &[&str],
    spin_limit: Duration,
    computations: &mut Vec<Computation>,
) -> Result<Output, Halt> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output = tempfile::NamedTempFile::new().expect("a temporary file");

    // The first program counts as the harness, and any other as a client.
    let mut command = Command::new("env");
    command.arg(python()).arg("-B").args(arguments).current_dir(&folder);
    command.stdout(File::create(&output).expect("it exists"));

    let settings =
        Settings { spin_limit, computations: computations.clone(), ..Settings::new(seed, 1, folder.path().to_owned()) };
    let mut world = World::start(settings, &mut command)?;
    let status = loop {
        match world.run() {
            Ok(End::Exited(status)) => break status,
            Ok(_) => {}
            Err(halt) => {
                computations.extend(world.record()?.computation);
                return Err(halt);
            }
        }
    };

    let text = fs::read_to_string(output).expect("it is text");
    assert!(status.success(), "seed {seed}: {status} after:\n{text}");

    let record = world.record()?;
    Ok(Output { text, simulated: record.simulated, limitations: name_limitations(&record.limitations) })
}

fn compare_with_linux(probe: &str) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let real = Command::new(python()).args(["-B", PROBES, probe]).current_dir(&folder).output().expect("Python runs");
    assert!(real.status.success() && !real.stdout.is_empty(), "{real:?}");

    for seed in 0..3 {
        let simulated = simulate(seed, &[PROBES, probe]).expect("the world has all that the probe uses");
        assert_eq!(simulated.text, String::from_utf8_lossy(&real.stdout), "seed {seed}");
    }
}

macro_rules! probes {
    ($($name:ident),*) => {
        mod same_as_on_linux {
            $(#[test]
            fn $name() {
                super::compare_with_linux(stringify!($name));
            })*
        }
    };
}

probes! {
    tcp_orderly_end, tcp_reset, tcp_connect, tcp_bind, tcp_back_pressure, udp, udp_disconnect, socket_tables, epoll,
    pipes, filling_streams, sender_of_a_burst, wait_for_all, lost_socket, passed_socket, signals, children, stopped_child,
    semaphore_under_two_names, inotify, timers, threads, spin_lock, count_in_memory,
    signals_beside_a_computation, poll_of_go, files, open_beneath, numbers_of_sockets_and_pipes,
    wait_for_all_beside_credentials, interrupted_wait_for_all, reset_during_wait_for_all, statx_beside_stat,
    counter_beside_a_blocked_fault, files_without_a_name, sendfile_between_files, copy_of_a_range,
    forms_of_transfers, forms_of_waits, forms_of_names, operations_of_futexes, named_pipes,
    full_queues_of_unix_sockets, splices, control_messages, several_datagrams, time_wait, socket_options,
    overruns_of_a_timer, stop_during_epoll, descriptor_of_a_process, times_of_files, flags_of_a_passed_file,
    wait_on_the_counter, unknown_number, interrupted_waits, end_of_a_child_before_its_signal, states_of_processes,
    start_of_a_process, start_of_a_zombie, stop_during_a_transfer, calls_that_must_not_wait, limit_of_core_files,
    timers_of_cpu_time, profile, cpu_time_of_another_thread, mapping_of_the_vdso, long_calls, trap_in_a_spin,
    sendfile_to_a_slow_reader, pages_after_a_fork, wait_without_a_description, counter_in_code_that_is_only_executable,
    counter_in_code_that_is_not_executable, spin_in_code_that_is_only_executable
}

#[test]
fn all_of_a_long_write_comes_from_its_sender() {
    // The worlds of these tests have no namespaces, so only root may send in the name of a program.
    if nix::unistd::geteuid().is_root() {
        compare_with_linux("sender_of_a_long_write");
    }
}

#[test]
#[cfg(target_arch = "aarch64")]
fn a_count_by_exclusive_stores_is_no_spin() {
    compare_with_linux("count_by_exclusive_stores");
}

#[test]
#[cfg(target_arch = "aarch64")]
fn a_spin_by_exclusive_stores_ends() {
    compare_with_linux("spin_by_exclusive_stores");
}

#[test]
#[cfg(target_arch = "aarch64")]
fn a_breakpoint_on_an_exclusive_load_lets_its_store_succeed() {
    let mut computations = Vec::new();
    let mut run = || simulate_with(0, &[PROBES, "count_until_an_exclusive_store"], &mut computations);

    run().expect_err("the loop counts its rounds");
    run().expect("it gives way at its breakpoint");
}

#[test]
fn the_counter_of_the_processor_follows_the_simulated_time() {
    let ticks = if cfg!(target_arch = "aarch64") { "500000000\n" } else { "1000000000\n" };

    // Only on arm64 does that need a recent kernel.
    if cfg!(target_arch = "x86_64") || grudge_world::can_trap_cpuid() {
        assert_eq!(simulate(0, &[PROBES, "ticks_of_a_sleep"]).expect("it runs").text, ticks);
    }
}

#[test]
#[cfg(target_arch = "aarch64")]
fn no_program_learns_of_the_registers_for_random_numbers() {
    let program = "
import ctypes
print(ctypes.CDLL(None).getauxval(26) >> 16 & 1, 'rng' in open('/proc/cpuinfo').read().split())";
    assert_eq!(simulate(0, &["-c", program]).expect("it runs").text, "0 False\n");
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_program_that_restores_its_flags_notices_no_step() {
    compare_with_linux("restore_flags");
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_count_in_the_upper_half_of_a_vector_is_no_spin() {
    if is_x86_feature_detected!("avx") {
        compare_with_linux("count_in_upper_half_of_vector");
    }
}

#[test]
fn a_seed_fixes_times_random_bytes_addresses_and_the_order_of_threads() {
    let program = "
import os, socket, threading, time
nameless = socket.socket(socket.AF_UNIX)
nameless.bind('')
print(nameless.getsockname(), os.readlink(f'/proc/self/fd/{nameless.fileno()}'))
def work(name):
    for _ in range(50):
        os.write(1, name)
threads = [threading.Thread(target=work, args=[name]) for name in (b'a', b'b', b'c')]
[thread.start() for thread in threads], [thread.join() for thread in threads]
print(time.time_ns(), os.urandom(8), hash('text'), id(object()), open('/dev/urandom', 'rb').read(8))";
    let run = |seed| simulate(seed, &["-c", program]).expect("it runs");

    assert_eq!(run(1), run(1));
    assert_ne!(run(1).text, run(2).text);
}

#[test]
fn a_day_of_sleep_passes_at_once() {
    let output = simulate(0, &["-c", "import time; time.sleep(86400)"]).expect("it runs");
    assert_eq!(output.simulated.as_secs(), 86_400);
}

#[test]
fn a_loop_on_the_clock_ends() {
    let program = "import time\nend = time.monotonic() + 0.5\nwhile time.monotonic() < end: pass";
    assert!(simulate(0, &["-c", program]).expect("it runs").simulated > Duration::from_millis(500));
}

#[test]
fn a_loop_without_a_call_halts_the_world_and_is_named() {
    let halt = simulate_with(0, &["-c", "while True: pass"], &mut Vec::new()).expect_err("it never ends");
    assert!(matches!(&halt, Halt::Spinning { address, .. } if address.contains("python")), "{halt}");
}

/// Runs a program that enlarges a loop until it takes half a second by a clock of the module `time`, and executes a statement
/// before each round. Returns the number of worlds that have halted.
fn calibrate(clock: &str, statement: &str) -> usize {
    let program = format!(
        "
import json, time
rounds = 1
while True:
    {statement}
    start = time.{clock}()
    sum(range(rounds))
    if time.{clock}() - start > 0.5: break
    rounds *= 3
print(rounds)"
    );

    halts_before_end(&program)
}

/// Runs a program in one world after the other until it ends, and makes sure that the last run repeats. Returns the number of
/// worlds that have halted.
fn halts_before_end(program: &str) -> usize {
    let mut computations = Vec::new();
    let mut run = || simulate_with(0, &["-c", program], &mut computations).ok();

    let output = (0..3).find_map(|_| run()).expect("the loop ends");
    assert_eq!(run(), Some(output));
    computations.len()
}

#[test]
fn a_loop_that_counts_until_another_thread_has_run_ends_in_a_second_world() {
    let program = "
import threading
done = []
threading.Timer(0.1, done.append, [True]).start()
rounds = 0
while not done: rounds += 1
print(rounds)";
    assert_eq!(halts_before_end(program), 1);
}

#[test]
fn a_long_computation_ends_although_it_passes_the_breakpoint_of_a_loop() {
    // The breakpoint gives up after about 30,000 rounds. The others must fit into the limit on an emulated processor, too.
    let program = "
import threading
def count(most):
    rounds = 0
    while not done and rounds < most: rounds += 1
done = []
threading.Timer(0.1, done.append, [True]).start()
count(1 << 60)
done.clear()
count(200_000)";
    assert_eq!(halts_before_end(program), 1);
}

#[test]
fn a_loop_that_nothing_ends_halts_the_second_world_for_good() {
    // Without the sleep, the start of Python on a slow processor would look like the first round of a loop that grows.
    let mut computations = Vec::new();
    for _ in 0..2 {
        let halt = simulate_with(
            0,
            &["-c", "import itertools, time; time.sleep(1); sum(itertools.count())"],
            &mut computations,
        );
        assert!(matches!(halt, Err(Halt::Spinning { .. })), "{halt:?}");
    }
    assert_eq!(computations.len(), 1, "{computations:?}");
}

#[test]
fn a_loop_that_grows_until_it_takes_some_time_ends_in_a_second_world() {
    assert_eq!(calibrate("monotonic", "pass"), 1);
}

#[test]
fn a_loop_that_measures_cpu_time_and_makes_other_calls_ends_in_a_third_world() {
    assert_eq!(calibrate("process_time", "print(rounds, flush=True)"), 2);
}

#[test]
fn the_moment_at_which_a_spin_is_noticed_leaves_no_trace() {
    let run = || simulate(0, &[PROBES, "spin_lock"]).expect("it runs");
    assert_eq!(run(), run());
}

#[test]
fn the_samples_of_a_profile_repeat() {
    let program = "
import signal, time
signal.signal(signal.SIGPROF, lambda *_: print(count))
signal.setitimer(signal.ITIMER_PROF, 0.001, 0.001)
while time.process_time() < 0.02:
    for count in range(100): pass
signal.setitimer(signal.ITIMER_PROF, 0)";
    let run = || simulate(0, &["-c", program]).expect("it runs");

    let first = run();
    assert!(first.text.lines().count() > 10, "{first:?}");
    assert_eq!(first, run());
}

#[test]
fn a_long_computation_repeats() {
    let program = "import time\nfor _ in range(5): print(sum(range(5_000_000)), time.monotonic_ns())";
    let run = || simulate(0, &["-c", program]).expect("it runs");
    assert_eq!(run(), run());
}

#[test]
fn an_unknown_call_halts_the_world_and_is_named() {
    let halt = simulate(0, &["-c", "import ctypes; ctypes.CDLL(None).msgget(0, 0)"]).expect_err("it is not simulated");
    assert!(matches!(&halt, Halt::Unsupported { what, .. } if what.contains("`msgget`")), "{halt}");
}

#[test]
fn a_pseudo_terminal_halts_the_world_and_is_named() {
    let halt = simulate(0, &["-c", "import os; os.write(os.openpty()[0], b'x')"]).expect_err("it is not simulated");
    assert!(matches!(&halt, Halt::Unsupported { what, .. } if what.contains("pseudo-terminal")), "{halt}");
}

#[test]
fn a_wait_in_the_kernel_halts_the_world_and_is_named() {
    let program = "
import ctypes, socket
reader, writer = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
writer.send(b'x')
buffer = (ctypes.c_size_t * 3)(0, 1, 0)
buffer[0] = ctypes.addressof(buffer) + 16
messages = (ctypes.c_size_t * 16)(*[0, 0, ctypes.addressof(buffer), 1, 0, 0, 0, 0] * 2)
ctypes.CDLL(None).recvmmsg(reader.fileno(), messages, 2, 0, None)";

    let halt = simulate(0, &["-c", program]).expect_err("no second message comes");
    assert!(matches!(&halt, Halt::Sleeping { call, .. } if call == "recvmmsg"), "{halt}");
}

#[test]
fn what_is_refused_or_ignored_is_named() {
    let program = "
import ctypes, socket
ctypes.CDLL(None).syscall(425, 1, None)
socket.socket().setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 9)";

    let named = simulate(0, &["-c", program]).expect("it runs").limitations;
    assert_eq!(named.as_deref(), Some("the simulation has refused `io_uring_setup`, and ignored `SO_RCVLOWAT`"));
}

#[test]
fn a_short_sleep_ends_on_time() {
    let program = "
import ctypes, sys, time
began = time.monotonic()
for _ in range(100): ctypes.CDLL(None).syscall(int(sys.argv[1]), (ctypes.c_long * 2)(0, 100_000), None)
print(round(time.monotonic() - began, 2))";
    let nanosleep = nix::libc::SYS_nanosleep.to_string();
    assert_eq!(simulate(1, &["-c", program, &nanosleep]).expect("it runs").text, "0.02\n");
}

#[test]
fn a_loop_that_is_doubled_until_it_takes_a_microsecond_ends() {
    let program = "
import time
rounds = 1
while True:
    began = time.monotonic_ns()
    sum(range(rounds))
    if time.monotonic_ns() - began > 1_000: break
    rounds *= 2";
    simulate(0, &["-c", program]).expect("it ends");
}
