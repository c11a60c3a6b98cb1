//! Tests of clock changes in single processes: a stand-in that reads the time constantly through the C library, a
//! Java program and a Go program.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use grudge::linux::clock::{
    COMMAND, Clock, ClockCommand, ClockReadOptions, ClockRequest, ClockResponse, ClockSettings, OffsetFn, OffsetStarts,
    ProcessClocks, ask,
};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::target::Busy;
use super::{SEALED, can_seal};
use crate::runner::Test;

const HOUR: i64 = 3_600_000_000_000;
/// Nanoseconds to wait until the coarse clocks, which advance only at kernel ticks, have passed a change.
const TICKS: i64 = 20_000_000;

pub fn tests() -> Vec<Test> {
    vec![
        Test::on_tokio("a_busy_process_sees_the_requested_clocks", as_asked),
        Test::on_tokio("a_monotonic_clock_never_goes_backwards", repeated_changes),
        Test::on_tokio("the_helper_may_be_killed_at_any_moment", helper_killed),
        Test::on_tokio("a_stopped_process_stays_stopped_when_its_clock_changes", stopped),
        Test::on_tokio("two_processes_change_at_one_moment", two_at_once),
        Test::on_tokio("an_ended_process_does_not_fail_the_others", ended),
        Test::on_tokio("clocks_change_where_the_kernel_seals_the_vdso", sealed),
        Test::on_tokio("a_java_program_sees_the_changed_clock", java),
        Test::on_tokio("a_go_program_sees_the_changed_clock", go),
    ]
}

fn turn(dial: ClockSettings) -> ClockCommand {
    ClockCommand::Turn { dial, since: None }
}

fn wall(offset: OffsetFn) -> ClockSettings {
    ClockSettings { wall: offset, ..ClockSettings::RIGHT }
}

async fn order(pids: &[i32], order: ClockCommand, look: ClockReadOptions) -> ClockResponse {
    ask(&ClockRequest { pids: pids.to_vec(), order, look }).await.unwrap_or_else(|error| panic!("{error}"))
}

/// Sends a command for one live process. Returns the starts of the offsets and the process's clocks.
async fn send_to_one(pid: i32, what: ClockCommand, after: i64) -> (OffsetStarts, ProcessClocks) {
    let answer = order(&[pid], what, ClockReadOptions { after, during: 0 }).await;
    let seen = answer.seen.into_iter().next().expect("one process was named");
    (answer.since, seen.unwrap_or_else(|error| panic!("{error}")))
}

fn ahead(seen: &ProcessClocks, clock: Clock) -> (i64, i64) {
    let reading = seen.readings.iter().find(|reading| reading.clock == clock);
    reading.unwrap_or_else(|| panic!("{clock:?} was not read: {seen:?}")).ahead
}

fn is_ahead(seen: &ProcessClocks, clock: Clock, by: i64) -> bool {
    let (lower, upper) = ahead(seen, clock);
    (lower - 10_000..=upper + 10_000).contains(&by)
}

async fn as_asked() {
    let mut busy = Busy::start();
    let pid = busy.pid();
    for by in [HOUR, -HOUR] {
        let (_, seen) = send_to_one(pid, turn(wall(OffsetFn::ahead(by))), TICKS).await;
        for reading in &seen.readings {
            let expected = if reading.clock.is_wall() { by } else { 0 };
            assert!(is_ahead(&seen, reading.clock, expected), "{by}: {reading:?}");
        }
        assert!((busy.report().ahead - by as f64 / 1e6).abs() < 1_000.0, "the process itself sees it");
    }

    let drift = OffsetFn::drift(-50_000);
    let (since, _) = send_to_one(pid, turn(ClockSettings { wall: drift, monotonic: drift }), TICKS).await;
    let (_, seen) = send_to_one(pid, ClockCommand::Read { since }, 1_000_000_000).await;
    for reading in &seen.readings {
        let expected = drift.deviation(reading.since.0);
        assert!(expected < -45_000_000 || reading.clock == Clock::Time, "a second has passed: {reading:?}");
        assert!(is_ahead(&seen, reading.clock, expected), "{expected}: {reading:?}");
    }

    let strobe = OffsetFn::strobe(200_000_000, 5_000_000);
    let mut answer = order(&[pid], turn(wall(strobe)), ClockReadOptions { after: 0, during: 1_000_000_000 }).await;
    let seen = answer.seen.remove(0).expect("the process is alive");
    assert_eq!(seen.flips, 2, "it is watched until it has jumped there and back: {seen:?}");
    assert!(is_ahead(&seen, Clock::Monotonic, 0), "a strobe leaves the monotonic clock alone: {seen:?}");

    let (_, seen) = send_to_one(pid, ClockCommand::Right, 0).await;
    assert!(Clock::ALL.iter().all(|clock| is_ahead(&seen, *clock, 0)), "{seen:?}");
    assert!(busy.report().ahead.abs() < 1_000.0, "the process itself sees it");
}

async fn repeated_changes() {
    let mut busy = Busy::start();
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let mut calls = busy.report().calls;
    for round in 0..grudge_testing::scaled(4, 15) {
        let rate = rng.random_range(-300_000..300_000);
        let monotonic = OffsetFn { ahead: rng.random_range(0..20_000_000), ..OffsetFn::drift(rate) };
        send_to_one(busy.pid(), turn(ClockSettings { wall: OffsetFn::ahead(HOUR), monotonic }), TICKS).await;

        let (_, seen) = send_to_one(busy.pid(), ClockCommand::Right, 0).await;
        assert!(is_ahead(&seen, Clock::Monotonic, 0), "round {round}: {seen:?}");
        let now = busy.report().calls;
        assert!(now > calls, "round {round}: the target has made no progress");
        calls = now;
    }
}

async fn helper_killed() {
    let mut busy = Busy::start();
    let pid = busy.pid();
    let mut rng = ChaCha8Rng::seed_from_u64(50);

    for round in 0..grudge_testing::scaled(16, 50) {
        let what = if round % 2 == 0 { turn(wall(OffsetFn::ahead(HOUR))) } else { ClockCommand::Right };
        let request = ClockRequest { pids: vec![pid], order: what, look: ClockReadOptions::default() };
        let mut helper = helper(&request, Command::new(current_exe()));
        std::thread::sleep(Duration::from_micros(rng.random_range(0..60_000)));

        // It does not matter if the helper has already finished.
        helper.kill().expect("it was not waited for");
        helper.wait().expect("the test owns it");

        let tracer = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the target lives");
        assert!(tracer.contains("TracerPid:\t0"), "round {round}: {tracer}");
        let before = busy.report().calls;
        until(|| busy.report().calls > before + 400, "the target goes on");
        let off = busy.report().ahead;
        assert!(off.abs() < 1_000.0 || (off - 3_600_000.0).abs() < 1_000.0, "round {round}: {off} ms ahead");
    }

    let (_, seen) = send_to_one(pid, ClockCommand::Right, 0).await;
    assert!(is_ahead(&seen, Clock::Realtime, 0), "{seen:?}");
}

fn current_exe() -> PathBuf {
    std::env::current_exe().expect("this program")
}

/// Starts the clock helper and sends it a request.
fn helper(request: &ClockRequest, mut command: Command) -> Child {
    command.arg(COMMAND).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().expect("this program can be run");
    let text = serde_json::to_vec(request).expect("a request is JSON");
    child.stdin.take().expect("the stream is piped").write_all(&text).expect("the other end reads");
    child
}

pub fn until(mut condition: impl FnMut() -> bool, what: &str) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(Instant::now() < deadline, "{what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn state(pid: i32) -> char {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process is alive");
    let rest = stat.rsplit(") ").next().expect("a state follows the name");
    rest.chars().next().expect("a letter")
}

async fn stopped() {
    let mut busy = Busy::start();
    let pid = busy.pid();
    kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("the process is alive");
    until(|| state(pid) == 'T', "it stops");

    let (_, seen) = send_to_one(pid, turn(wall(OffsetFn::ahead(HOUR))), TICKS).await;
    assert!(is_ahead(&seen, Clock::Realtime, HOUR), "{seen:?}");
    until(|| state(pid) == 'T', "it is stopped again");
    kill(Pid::from_raw(pid), Signal::SIGCONT).expect("the process is alive");
    assert!((busy.report().ahead - 3_600_000.0).abs() < 1_000.0);

    kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("the process is alive");
    send_to_one(pid, ClockCommand::Right, 0).await;
    kill(Pid::from_raw(pid), Signal::SIGCONT).expect("the process is alive");
    assert!(busy.report().ahead.abs() < 1_000.0);
}

async fn two_at_once() {
    let mut one = Busy::start();
    let mut other = Busy::start();
    let pids = [one.pid(), other.pid()];
    let answer = order(&pids, turn(wall(OffsetFn::ahead(HOUR))), ClockReadOptions { after: TICKS, during: 0 }).await;

    for seen in answer.seen {
        assert!(is_ahead(&seen.expect("both live"), Clock::Realtime, HOUR));
    }
    assert!(one.report().ahead > 3_599_000.0 && other.report().ahead > 3_599_000.0);
}

async fn ended() {
    let mut busy = Busy::start();
    let gone = {
        let mut child = Command::new("true").spawn().expect("true is installed");
        child.wait().expect("the test owns it");
        i32::try_from(child.id()).expect("process numbers are small")
    };

    let answer =
        order(&[gone, busy.pid()], turn(wall(OffsetFn::ahead(HOUR))), ClockReadOptions { after: TICKS, during: 0 })
            .await;
    let [first, second] = answer.seen.as_slice() else { panic!("two were asked for") };
    assert!(first.is_err(), "{first:?}");
    assert!(second.as_ref().is_ok_and(|seen| is_ahead(seen, Clock::Realtime, HOUR)), "{second:?}");
    assert!(busy.report().ahead > 3_599_000.0);
}

async fn sealed() {
    if !can_seal() {
        grudge_testing::skip("mseal", "it is in Linux since 6.10");
        return;
    }

    let busy = Busy::start();
    let look = ClockReadOptions { after: TICKS, during: 0 };
    let request = ClockRequest { pids: vec![busy.pid()], order: turn(wall(OffsetFn::ahead(HOUR))), look };
    let mut command = Command::new(current_exe());
    command.env(SEALED, "");

    let helper = helper(&request, command);
    let output = helper.wait_with_output().expect("the test owns it");
    let answer: ClockResponse =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"));
    let seen = answer.seen.into_iter().next().expect("one process was named").unwrap_or_else(|error| panic!("{error}"));
    assert!(is_ahead(&seen, Clock::Realtime, HOUR), "{seen:?}");
}

/// Prints the wall time and the monotonic time, in milliseconds, for every byte that it reads.
const JAVA: &str = "public class Time {
    public static void main(String[] arguments) throws Exception {
        while (System.in.read() >= 0) {
            System.out.println(System.currentTimeMillis() + \" \" + System.nanoTime() / 1000000);
        }
    }
}";

async fn java() {
    if Command::new("java").arg("-version").stderr(Stdio::null()).status().is_err() {
        grudge_testing::skip("java", "it is not installed (apt-get install default-jre-headless)");
        return;
    }

    let folder = tempfile::tempdir().expect("a folder for the test");
    let source = folder.path().join("Time.java");
    std::fs::write(&source, JAVA).expect("a small file can be written");

    let mut command = Command::new("java");
    command.arg("-Xmx64m").arg(&source).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("java runs");
    let mut ask = child.stdin.take().expect("the stream is piped");
    let mut answers = BufReader::new(child.stdout.take().expect("the stream is piped"));
    let mut report = || {
        ask.write_all(b"x").expect("the other end reads");
        let mut line = String::new();
        answers.read_line(&mut line).expect("it writes lines");
        let mut numbers = line.split_whitespace().map(|word| word.parse::<i64>().expect("a number"));
        (numbers.next().expect("the time of day"), numbers.next().expect("the monotonic time"))
    };

    let pid = i32::try_from(child.id()).expect("process numbers are small");
    let began = Instant::now();
    let before = report();
    send_to_one(pid, turn(wall(OffsetFn::ahead(HOUR))), TICKS).await;

    let after = report();
    let passed = i64::try_from(began.elapsed().as_millis()).expect("the duration fits an i64");
    assert!((3_600_000..=3_600_000 + passed + 2).contains(&(after.0 - before.0)), "{before:?}, {after:?}");
    assert!(after.1 - before.1 <= passed + 2, "its monotonic clock is unchanged: {before:?}, {after:?}");

    send_to_one(pid, ClockCommand::Right, 0).await;
    let restored = report();
    let passed = i64::try_from(began.elapsed().as_millis()).expect("the duration fits an i64");
    assert!(restored.0 - before.0 <= passed + 1_000, "{before:?}, {restored:?}");

    child.kill().expect("the test owns it");
    child.wait().expect("the test owns it");
}

/// Go calls the vDSO without a C library. Its HTTP server, here that of etcd, tells the time in each answer.
async fn go() {
    let loopback = Command::new("ip").args(["link", "set", "lo", "up"]).status();
    assert!(loopback.as_ref().is_ok_and(ExitStatus::success), "the sandbox gets a loopback: {loopback:?}");

    let folder = tempfile::tempdir().expect("a folder for the test");
    let Ok(mut etcd) = Command::new("etcd").current_dir(&folder).stderr(Stdio::null()).spawn() else {
        grudge_testing::skip("etcd", "it is not installed (apt-get install etcd-server)");
        return;
    };

    let pid = i32::try_from(etcd.id()).expect("process numbers are small");
    until(|| date_of_etcd().is_some(), "etcd answers");

    for (order, by) in [(turn(wall(OffsetFn::ahead(HOUR))), 3_600), (ClockCommand::Right, 0)] {
        send_to_one(pid, order, TICKS).await;
        let before = Timestamp::now().as_second();
        let shown = date_of_etcd().expect("etcd answers").as_second();
        let after = Timestamp::now().as_second();
        assert!((before..=after).contains(&(shown - by)), "{shown} between {before} and {after}, {by} s ahead");
    }

    etcd.kill().expect("the test owns it");
    etcd.wait().expect("the test owns it");
}

/// Returns the date of an answer from the etcd in this test's own network.
fn date_of_etcd() -> Option<Timestamp> {
    let mut connection = TcpStream::connect("127.0.0.1:2379").ok()?;
    connection.write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;

    let mut lines = BufReader::new(connection).lines().map_while(Result::ok);
    lines.find_map(|line| DateTimeParser::new().parse_timestamp(line.strip_prefix("Date: ")?).ok())
}
