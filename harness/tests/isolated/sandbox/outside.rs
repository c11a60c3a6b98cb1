//! Starts parts of a test as separate processes, and inspects the machine for what they leave behind.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

pub use grudge_testing::wait_until;
use nix::unistd::Pid;

/// An environment variable that marks every process of a part with a unique value.
const MARK: &str = "GRUDGE_TEST_MARK";

pub fn all_pids() -> Vec<Pid> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw)).collect()
}

/// Returns the processes that carry this mark and are not zombies.
pub fn marked(mark: &str) -> Vec<Pid> {
    let needle = format!("{MARK}={mark}");
    let carries = |pid: &Pid| {
        fs::read(format!("/proc/{pid}/environ"))
            .is_ok_and(|environ| environ.split(|byte| *byte == 0).any(|entry| entry == needle.as_bytes()))
    };
    all_pids().into_iter().filter(carries).collect()
}

pub fn children(parent: Pid) -> Vec<Pid> {
    let list = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).unwrap_or_default();
    list.split_whitespace().filter_map(|pid| pid.parse().ok().map(Pid::from_raw)).collect()
}

/// Returns the namespaces of these processes, except those that the test is in.
pub fn namespaces(pids: &[Pid]) -> BTreeSet<PathBuf> {
    let of = |pid: String| {
        let links = ["net", "mnt", "pid", "user"].map(|kind| fs::read_link(format!("/proc/{pid}/ns/{kind}")));
        links.into_iter().flatten().collect::<BTreeSet<_>>()
    };
    let ours = of("self".to_owned());
    pids.iter().flat_map(|pid| of(pid.to_string())).filter(|namespace| !ours.contains(namespace)).collect()
}

/// Keeps the namespaces of these processes allocated, so that no other sandbox on this machine reuses their numbers. No
/// process is kept alive. Returns them by their names, which a second look at the processes might no longer find.
pub fn hold_namespaces(pids: &[Pid]) -> BTreeMap<PathBuf, File> {
    let of = |pid: &Pid| ["net", "mnt", "pid", "user"].map(|kind| File::open(format!("/proc/{pid}/ns/{kind}")));
    let name = |file: &File| fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).expect("/proc is mounted");
    pids.iter().flat_map(of).flatten().map(|file| (name(&file), file)).collect()
}

/// A snapshot of what a cluster could leak on the host: links, mounts, firewall and routing rules, and our files in
/// shared memory.
pub struct Host(BTreeSet<String>);

impl Host {
    pub fn now() -> Host {
        let mounts = fs::read_to_string("/proc/self/mountinfo").expect("/proc is mounted");
        let filters = output_lines("iptables-save", &[]).into_iter().filter(|line| !line.starts_with(['#', ':']));
        let shared = listed("/dev/shm").filter(|path| path.contains("grudge"));
        let mounts = mounts.lines().map(|line| format!("mount {line}"));
        Host(
            listed("/sys/class/net")
                .chain(shared)
                .chain(mounts)
                .chain(filters)
                .chain(output_lines("ip", &["rule"]))
                .collect(),
        )
    }

    /// Returns the entries that have appeared or disappeared.
    pub fn changed_since(&self, before: &Host) -> Vec<String> {
        self.0.symmetric_difference(&before.0).cloned().collect()
    }
}

/// Lists the paths in a folder, or none if it does not exist.
fn listed(folder: &str) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path().display().to_string())
}

/// Returns the lines that a program prints. If the user may not run it, the user cannot have leaked what it lists.
fn output_lines(program: &str, arguments: &[&str]) -> Vec<String> {
    let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    let output = Command::new(program).args(arguments).env("PATH", path).stderr(Stdio::null()).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// A running part. Dropping it kills its process, in case the test fails early.
pub struct Part {
    pub child: Child,
    pub mark: String,
    _dir: tempfile::TempDir,
}

impl Drop for Part {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

pub fn grudge() -> Command {
    Command::new(env!("CARGO_BIN_EXE_grudge"))
}

pub fn test_binary() -> Command {
    Command::new(std::env::current_exe().expect("the test is a file"))
}

/// Starts a part. `{dir}` in its arguments is a folder that lives as long as the part.
pub fn part(mut command: Command, arguments: &[&str], tag: &str) -> Part {
    let dir = tempfile::tempdir().expect("a folder for the test");
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
    let mark = format!("{tag}-{}-{}", std::process::id(), since.as_nanos());
    command.args(arguments.iter().map(|argument| argument.replace("{dir}", &dir.path().to_string_lossy())));

    let child = command
        .env(MARK, &mark)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("this binary runs");
    Part { child, mark, _dir: dir }
}

impl Part {
    pub fn caller(&self) -> Pid {
        Pid::from_raw(i32::try_from(self.child.id()).expect("a process number"))
    }

    /// Reads the first line of its standard output, which is empty if it exits without one.
    pub fn first_line(&mut self) -> Result<String, String> {
        let mut line = String::new();
        let out = self.child.stdout.as_mut().expect("a pipe");
        BufReader::new(out).read_line(&mut line).map_err(|error| error.to_string())?;
        Ok(line)
    }

    /// Waits until it prints `up`. Otherwise fails with its standard error.
    pub fn wait_up(&mut self) -> Result<(), String> {
        let line = self.first_line()?;
        if line == "up\n" { Ok(()) } else { Err(self.read_stderr()) }
    }

    pub fn read_stderr(&mut self) -> String {
        let mut text = String::new();
        self.child.stderr.as_mut().expect("a pipe").read_to_string(&mut text).expect("text");
        text
    }

    /// Waits for it to exit. Returns its exit code and its standard error.
    pub fn end(mut self) -> (Option<i32>, String) {
        let text = self.read_stderr();
        (self.child.wait().expect("it is our child").code(), text)
    }
}

/// Returns true, and skips the test, if this user may not create a sandbox.
pub fn refused_here() -> bool {
    let (code, stderr) = part(test_binary(), &["exit", "0"], "probe").end();
    let refused = code == Some(255) && stderr.contains("no permission to create the cluster's namespaces");
    if refused {
        grudge_testing::skip("cluster", stderr);
    }
    refused
}
