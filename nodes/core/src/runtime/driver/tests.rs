//! Tests of the driver: a toy replica on real sockets, real files and the real clock.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::frame::Handshake;
use super::*;
use crate::replica::failpoint::Failpoint;
use crate::replica::{ClientId, Input, Output, ReplicaEvent, Time};
use crate::storage::wal::Recovered;

/// Time limit for every expectation; generous, so that a loaded machine does not fail a test.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A replica that stores numbers and sends them to its peers repeatedly.
#[derive(Debug)]
struct Toy {
    config: Config,
    durable: Vec<u64>,
    heard: Vec<u64>,
    waiting: Vec<(ClientId, u64)>,
    wake: Time,
}

#[derive(Clone, Debug)]
struct Config {
    peers: Vec<NodeId>,
}

#[derive(Clone, Debug)]
enum Ask {
    Add(u64),
    List,
    /// Reply when this number has arrived from a peer.
    Hear(u64),
    Panic,
    /// Break the invariant that `check` checks.
    Break,
    Rewrite,
    /// Reply this many times.
    Flood(usize),
    /// Write this number, reach a failpoint, write the next number, reply.
    Point(u64),
    /// Work until the next tick is overdue, and reply with its time in microseconds.
    Work,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Say(u64);

impl Replica for Toy {
    type Config = Config;
    type Record = u64;
    type Message = Say;
    type Request = Ask;
    type Reply = Vec<u64>;

    fn recover(config: Config, now: Time, Recovered { records, .. }: Recovered<u64>) -> Self {
        Toy { config, durable: records, heard: Vec::new(), waiting: Vec::new(), wake: now }
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>) {
        match input {
            Input::Tick => {
                self.wake = now + Duration::from_millis(10);
                for &to in &self.config.peers {
                    out.extend(self.durable.iter().map(|&number| Output::Send { to, message: Say(number) }));
                }
            }
            Input::Message { message: Say(number), .. } => {
                self.heard.push(number);
                let (ready, waiting) = self.waiting.drain(..).partition(|&(_, wanted)| wanted == number);
                self.waiting = waiting;
                out.extend(ready.into_iter().map(|(client, number)| Output::Reply { client, reply: vec![number] }));
            }
            Input::Request { client, request } => match request {
                Ask::Add(number) => {
                    out.push(Output::Persist(vec![number]));
                    self.durable.push(number);
                    out.push(Output::Reply { client, reply: self.durable.clone() });
                }
                Ask::List => out.push(Output::Reply { client, reply: self.durable.clone() }),
                Ask::Hear(number) => self.waiting.push((client, number)),
                Ask::Panic => panic!("an invariant of the toy"),
                Ask::Break => self.durable.push(0),
                Ask::Rewrite => {
                    out.push(Output::Rewrite(self.durable.clone().into()));
                    out.push(Output::Reply { client, reply: Vec::new() });
                }
                Ask::Point(number) => {
                    self.durable.extend([number, number + 1]);
                    out.push(Output::Persist(vec![number]));
                    out.push(Output::Event(ReplicaEvent::Reached(Failpoint::RaftElected)));
                    out.push(Output::Persist(vec![number + 1]));
                    out.push(Output::Event(ReplicaEvent::Looking));
                    out.push(Output::Reply { client, reply: self.durable.clone() });
                }
                Ask::Work => {
                    std::thread::sleep(self.wake.saturating_sub(now) + Duration::from_millis(2));
                    out.push(Output::Reply { client, reply: vec![self.wake.as_micros() as u64] });
                }
                Ask::Flood(count) => out.extend((0..count).map(|_| Output::Reply { client, reply: Vec::new() })),
            },
            Input::Persisted(_) => {}
        }
    }

    fn wake(&self) -> Time {
        self.wake
    }

    fn check(&self) -> Result<(), String> {
        if self.durable.contains(&0) { Err("a zero among the numbers".to_owned()) } else { Ok(()) }
    }
}

async fn socket() -> (TcpListener, SocketAddr) {
    let listener = listen("peers", ([127, 0, 0, 1], 0).into()).await.expect("the system has a port");
    let address = listener.local_addr().expect("a socket has an address");
    (listener, address)
}

fn toy(id: u64, data: &Path, listener: TcpListener, peers: &[(u64, SocketAddr)]) -> Result<Driver<Toy>, StartError> {
    let peers: BTreeMap<NodeId, SocketAddr> = peers.iter().map(|&(id, address)| (NodeId(id), address)).collect();
    let config = Config { peers: peers.keys().copied().filter(|peer| peer.0 != id).collect() };
    let events = Some(data.join(format!("{id}.events")));
    let secret = PeerSecret::read(&data.join(format!("{id}.secret"))).ok();
    let data = data.join(id.to_string());
    start(DriverOptions { cluster: "toys".to_owned(), id: NodeId(id), data, listener, peers, secret, events }, config)
}

async fn alone(data: &Path) -> Driver<Toy> {
    toy(1, data, socket().await.0, &[]).expect("a toy starts")
}

async fn ask(driver: &Driver<Toy>, what: Ask) -> Vec<u64> {
    timeout(TIMEOUT, driver.handle().ask(what)).await.expect("a toy answers").expect("a toy lives")
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    for incarnation in 1..4 {
        let driver = alone(dir.path()).await;
        assert_eq!(ask(&driver, Ask::Add(incarnation)).await, (1..=incarnation).collect::<Vec<_>>());
        assert!(matches!(driver.stop().await, StopReason::Asked));
    }

    let driver = alone(dir.path()).await;
    ask(&driver, Ask::Rewrite).await;
    driver.stop().await;
    assert_eq!(ask(&alone(dir.path()).await, Ask::List).await, [1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_clients_share_fsyncs_and_each_gets_its_own_answer() {
    let dir = tempfile::tempdir().expect("a directory");
    let driver = alone(dir.path()).await;
    let handle = driver.handle();
    let clients: Vec<_> = (1..=500)
        .map(|number| {
            let handle = handle.clone();
            tokio::spawn(async move {
                handle.ask(Ask::Add(number)).await.expect("a toy lives").last().copied() == Some(number)
            })
        })
        .collect();

    for client in clients {
        assert!(timeout(TIMEOUT, client).await.expect("in time").expect("no panic"), "an answer for somebody else");
    }

    driver.stop().await;
    let mut numbers = ask(&alone(dir.path()).await, Ask::List).await;
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=500).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_find_each_other_again_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let (one, first) = socket().await;
    let (two, second) = socket().await;
    let peers = [(1, first), (2, second)];
    let sender = toy(1, dir.path(), one, &peers).expect("a toy starts");

    ask(&sender, Ask::Add(7)).await;
    let receiver = toy(2, dir.path(), two, &peers).expect("a toy starts");
    assert_eq!(ask(&receiver, Ask::Hear(7)).await, [7]);

    receiver.stop().await;
    let again = listen("peers", second).await.expect("the port is free again");
    let receiver = toy(2, dir.path(), again, &peers).expect("a toy starts");
    assert_eq!(ask(&receiver, Ask::Hear(7)).await, [7], "the sender did not come back");

    sender.stop().await;
    let again = listen("peers", first).await.expect("the port is free again");
    let sender = toy(1, dir.path(), again, &peers).expect("a toy starts");
    ask(&sender, Ask::Add(8)).await;
    assert_eq!(ask(&receiver, Ask::Hear(8)).await, [8], "a new life of the sender is not heard");
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_of_strangers_do_no_harm() {
    let dir = tempfile::tempdir().expect("a directory");
    let (one, first) = socket().await;
    let (two, second) = socket().await;
    let peers = [(1, first), (2, second)];
    let receiver = toy(2, dir.path(), two, &peers).expect("a toy starts");
    let frame = |hello: Handshake, then: &[u8]| {
        let mut bytes = Vec::new();
        frame::put(&mut bytes, &hello).expect("a short frame");
        bytes.extend_from_slice(then);
        bytes
    };

    let hello = |cluster: &str, from, to| Handshake::new(cluster.to_owned(), NodeId(from), NodeId(to), 1);
    let say = [1, 0, 0, 0, 66];
    let strange = [
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        vec![0xff; 64],
        vec![0; 64],
        frame(hello("others", 1, 2), &say),
        frame(hello("toys", 9, 2), &say),
        frame(hello("toys", 1, 3), &say),
        frame(hello("toys", 2, 2), &say),
        frame(hello("toys", 1, 2), &[0xff; 32]),
        frame(hello("toys", 1, 2), &[1, 0, 0, 0, 0xff]),
    ];

    for bytes in strange {
        let mut stream = TcpStream::connect(second).await.expect("it listens");
        // The other end may close the connection before it has read everything.
        let _ = stream.write_all(&bytes).await;
        let _ = stream.shutdown().await;
        let closed = timeout(TIMEOUT, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        assert!(closed.is_ok(), "a stranger's connection stays open: {bytes:?}");
    }

    let sender = toy(1, dir.path(), one, &peers).expect("a toy starts");
    ask(&sender, Ask::Add(7)).await;
    assert_eq!(ask(&receiver, Ask::Hear(7)).await, [7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_peers_that_know_the_secret_are_heard() {
    let dir = tempfile::tempdir().expect("a directory");
    for (file, secret) in [("1.secret", "ours"), ("2.secret", "ours\n"), ("other", "theirs")] {
        std::fs::write(dir.path().join(file), secret).expect("it can be written");
    }

    let (one, first) = socket().await;
    let (two, second) = socket().await;
    let peers = [(1, first), (2, second)];
    let receiver = toy(2, dir.path(), two, &peers).expect("a toy starts");
    let hello = Handshake::new("toys".to_owned(), NodeId(1), NodeId(2), 1);
    let mut bytes = Vec::new();

    frame::put(&mut bytes, &hello).expect("a short frame");
    let mut stream = TcpStream::connect(second).await.expect("it listens");
    stream.write_all(&bytes).await.expect("it reads");

    let other = PeerSecret::read(&dir.path().join("other")).expect("it was written");
    other.prove(&mut stream, &hello).await.expect("it is challenged");
    assert!(timeout(TIMEOUT, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await.is_ok(), "it stays open");

    let sender = toy(1, dir.path(), one, &peers).expect("a toy starts");
    ask(&sender, Ask::Add(7)).await;
    assert_eq!(ask(&receiver, Ask::Hear(7)).await, [7]);
}

#[tokio::test]
async fn a_long_handshake_is_refused_by_its_length() {
    let refused = Handshake::read(&mut &65_536_u32.to_le_bytes()[..]).await.expect_err("too long");
    assert_eq!(refused.to_string(), "a frame of 65536 bytes is too long: at most 4096 are allowed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tick_that_is_due_comes_before_requests() {
    let dir = tempfile::tempdir().expect("a directory");
    let driver = alone(dir.path()).await;
    let mut ticks = futures::future::join_all((0..20).map(|_| ask(&driver, Ask::Work))).await;
    ticks.dedup();
    assert_eq!(ticks.len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_invariants_and_panics_end_the_driver() {
    let dir = tempfile::tempdir().expect("a directory");
    for (how, what) in [(Ask::Panic, "an invariant of the toy"), (Ask::Break, "a zero among the numbers")] {
        let mut driver = alone(dir.path()).await;
        let answer = timeout(TIMEOUT, driver.handle().ask(how)).await.expect("it ends");
        assert_eq!(answer, Err(Stopped));
        let stop = timeout(TIMEOUT, driver.stopped()).await.expect("it ends");
        assert!(matches!(&stop, StopReason::Broken(text) if text == what), "{stop}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_fails_ends_the_driver_and_answers_nobody() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut driver = alone(dir.path()).await;
    std::fs::remove_dir_all(dir.path()).expect("the directory can go");

    let answer = timeout(TIMEOUT, driver.handle().ask(Ask::Rewrite)).await.expect("it ends");
    assert_eq!(answer, Err(Stopped), "answered although nothing is durable");
    let stop = timeout(TIMEOUT, driver.stopped()).await.expect("it ends");
    assert!(stop.to_string().contains("No such file or directory"), "{stop}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_reads_no_replies_is_disconnected() {
    let dir = tempfile::tempdir().expect("a directory");
    let driver = alone(dir.path()).await;
    let mut slow = driver.handle().connect().await.expect("a toy lives");
    slow.requests.send(Ask::Flood(300_000)).await.expect("a toy lives");
    ask(&driver, Ask::List).await;

    let mut replies = 0;
    while timeout(TIMEOUT, slow.replies.next()).await.expect("it ends").is_some() {
        replies += 1;
    }
    assert_eq!(replies, 1 << 18);
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_at_the_start_say_what_to_do() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_listener, address) = socket().await;
    let taken = listen("clients", address).await.expect_err("the port is taken").to_string();
    assert!(taken.contains(&format!("cannot listen for clients on {address}")), "{taken}");
    assert!(taken.contains("choose another port"), "{taken}");

    let absent = listen("peers", ([192, 0, 2, 1], 0).into()).await.expect_err("not ours").to_string();
    assert!(absent.contains("no interface has this address"), "{absent}");
    let _first = alone(dir.path()).await;
    let second = toy(1, dir.path(), socket().await.0, &[]).expect_err("the directory is taken").to_string();
    assert!(second.contains("is in use by process"), "{second}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_incarnation_appends_to_the_event_file() {
    let dir = tempfile::tempdir().expect("a directory");
    for incarnation in 1..=2 {
        let driver = alone(dir.path()).await;
        ask(&driver, Ask::Point(incarnation * 10)).await;
        driver.stop().await;
    }

    let reported = |incarnation| {
        [(incarnation, ReplicaEvent::Reached(Failpoint::RaftElected)), (incarnation, ReplicaEvent::Looking)]
    };
    let events = events::read(&dir.path().join("1.events")).expect("the events of two lives");
    assert_eq!(events, [reported(1), reported(2)].concat());
}

/// The variable with the data directory, for the test's own program when it runs as a replica.
const HALTS_IN: &str = "GRUDGE_TEST_HALTS_IN";

#[tokio::test(flavor = "multi_thread")]
async fn a_halt_file_stops_the_process_exactly_at_its_point() {
    if let Some(data) = std::env::var_os(HALTS_IN) {
        let driver = alone(Path::new(&data)).await;
        ask(&driver, Ask::Point(1)).await;
        ask(&driver, Ask::Point(3)).await;
        driver.stop().await;
        return;
    }

    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("1");
    std::fs::create_dir(&data).expect("it is empty");
    std::fs::write(data.join("halt"), "raft-elected 2\n").expect("it can be written");

    let mut replica = Stoppable::start(dir.path());
    replica.wait_for("it stops", |replica| replica.state() == Some('T'));
    assert!(!data.join("halt").exists(), "the file is used up");
    assert_eq!(written(&data), [1, 2, 3], "4 was pushed after the point");

    let events = dir.path().join("1.events");
    let last = events::read(&events).expect("whole lines").pop();
    assert_eq!(last, Some((1, ReplicaEvent::Reached(Failpoint::RaftElected))), "Looking was pushed after the point");

    nix::sys::signal::kill(replica.pid(), nix::sys::signal::Signal::SIGCONT).expect("it is there");
    replica.wait_for("it ends", |replica| replica.process.try_wait().expect("it is our child").is_some());
    assert!(replica.process.wait().expect("it has ended").success(), "it went on in order");
    assert_eq!(written(&data), [1, 2, 3, 4]);
    assert_eq!(events::read(&events).expect("whole lines").last(), Some(&(1, ReplicaEvent::Looking)));
}

/// Returns the numbers in the log of a stopped process.
fn written(data: &Path) -> Vec<u64> {
    let copy = tempfile::tempdir().expect("a directory");
    std::fs::copy(data.join("wal"), copy.path().join("wal")).expect("the log can be copied");
    Wal::<u64>::open(copy.path()).expect("a log").1.records
}

/// This test program as a second process, which can be stopped. It is killed when this is dropped.
struct Stoppable {
    process: std::process::Child,
}

impl Stoppable {
    fn start(data: &Path) -> Self {
        let test = "runtime::driver::tests::a_halt_file_stops_the_process_exactly_at_its_point";
        let process = std::process::Command::new(std::env::current_exe().expect("this test has a file"))
            .args(["--exact", test])
            .env(HALTS_IN, data)
            .stdout(std::process::Stdio::null())
            .spawn()
            .expect("this test starts again");
        Stoppable { process }
    }

    fn pid(&self) -> nix::unistd::Pid {
        nix::unistd::Pid::from_raw(i32::try_from(self.process.id()).expect("a process id"))
    }

    /// Returns the state letter in `/proc`.
    fn state(&self) -> Option<char> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.id())).ok()?;
        stat.rsplit(") ").next()?.chars().next()
    }

    fn wait_for(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let began = std::time::Instant::now();
        while !holds(self) {
            assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Stoppable {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
