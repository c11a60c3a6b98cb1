//! A stand-in for a real system: a process that sends its role to every connection. The test binary itself is that
//! process when its first argument is `replica`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::{FromRawFd, RawFd};
use std::path::Path;
use std::process::exit;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use grudge::cluster::ClusterSpec;
use grudge::system::System;
use grudge_workloads::client::{Client, Connect, Role, Target};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const PORT: u16 = 7000;

/// The behaviour of the stand-in.
#[derive(Clone, Copy)]
pub enum Mode {
    /// n1 leads, the others follow.
    Serve,
    /// n2 dies at its start.
    Die,
    /// Nobody leads.
    Leaderless,
    /// n1 leads, the others follow, and every client costs a MiB that is never given back.
    Hungry,
    /// n1 leads, the others follow, and two threads of each use all the processor time that they get.
    Busy,
}

impl Mode {
    /// Parses the name of a mode.
    pub fn from_name(name: &str) -> Option<Mode> {
        [Mode::Serve, Mode::Die, Mode::Leaderless, Mode::Hungry, Mode::Busy]
            .into_iter()
            .find(|mode| mode.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Mode::Serve => "serve",
            Mode::Die => "die",
            Mode::Leaderless => "leaderless",
            Mode::Hungry => "hungry",
            Mode::Busy => "busy",
        }
    }
}

/// Returns a system whose nodes are this binary.
pub fn system(mode: Mode) -> System {
    let text = format!(
        r#"
        name = "standin"
        about = "says its role"
        protocol = "etcd"
        client-port = {PORT}
        command = ["{{grudge}}", "replica", "{{id}}", "{{ip}}", "{}"]
        "#,
        mode.name()
    );
    toml::from_str(&text).expect("the text above is a system")
}

/// Returns the specification of a cluster of stand-ins.
pub fn spec(mode: Mode, nodes: usize, dir: &Path) -> ClusterSpec {
    ClusterSpec {
        system: system(mode),
        nodes,
        dir: dir.to_owned(),
        bugs: Vec::new(),
        seed: 1,
        env: BTreeMap::new(),
        connect: Arc::new(AskRole),
        prepare: BTreeSet::new(),
        patience: Duration::from_secs(20),
    }
}

/// Asks a stand-in for its role.
pub struct AskRole;

#[async_trait]
impl Connect for AskRole {
    async fn connect(&self, _target: &Target) -> Result<Box<dyn Client>, String> {
        Err("a stand-in has no clients".to_owned())
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        let mut stream = TcpStream::connect(target.address).await.map_err(|error| error.to_string())?;
        let mut name = String::new();
        stream.read_to_string(&mut name).await.map_err(|error| error.to_string())?;

        match name.as_str() {
            "leader" => Ok(Role::Leader),
            "follower" => Ok(Role::Follower),
            other => Err(format!("said `{other}`")),
        }
    }
}

/// Runs this binary as a stand-in, or as one of the harness's helper processes, if the arguments ask for it.
pub fn replica_if_asked() {
    let arguments: Vec<String> = std::env::args().collect();
    if let [_, command, folder] = arguments.as_slice()
        && command == "disk"
    {
        grudge::linux::disk::serve(Path::new(folder)).expect("a layer can be mounted here");
        exit(0);
    }

    if let [_, command, launch, reports] = arguments.as_slice()
        && command == "container"
    {
        let launch = serde_json::from_str(launch).expect("what a container runs");
        let reports: RawFd = reports.parse().expect("a file descriptor");
        // SAFETY: the harness has opened it for this process, and nothing else here uses it.
        let reports = unsafe { File::from_raw_fd(reports) };
        exit(i32::from(grudge::linux::container::run(&launch, reports).is_err()));
    }

    if let [_, command, thread] = arguments.as_slice()
        && command == "hold"
    {
        let thread = thread.parse().expect("the number of a thread");
        exit(i32::from(grudge::linux::thread_stopper::hold(thread).is_err()));
    }

    let [_, command, id, ip, mode] = arguments.as_slice() else { return };
    if command != "replica" {
        return;
    }

    let mode = Mode::from_name(mode).expect("a mode of the stand-in");
    if matches!(mode, Mode::Die) && id == "2" {
        anstream::eprintln!("the disk is made of cheese");
        exit(3);
    }

    anstream::eprintln!("born");
    let ip: Ipv4Addr = ip.parse().expect("an address");
    let listener = TcpListener::bind((ip, PORT)).expect("a port of its own namespace is free");
    let role: &[u8] = if id == "1" && !matches!(mode, Mode::Leaderless) { b"leader" } else { b"follower" };

    if matches!(mode, Mode::Busy) {
        for _ in 0..2 {
            std::thread::spawn(|| {
                loop {
                    std::hint::spin_loop();
                }
            });
        }
    }

    // Serving from a second thread gives a pause more than one thread to stop.
    let serving = std::thread::spawn(move || {
        let mut leaked = Vec::new();
        for client in listener.incoming().flatten() {
            drop((&client).write_all(role));
            if matches!(mode, Mode::Hungry) {
                leaked.push(vec![1_u8; 1 << 20]);
            }
        }
    });

    drop(serving.join());
    exit(0);
}
