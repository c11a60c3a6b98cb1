//! The files of `/proc` and `/sys` whose real content differs from run to run (proc(5)).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use nix::sys::stat;
use rand::RngExt;

use crate::abi::bytes_of;
use crate::arch::processor_info;
use crate::calls::Call;
use crate::machine::{FREE_MEMORY_BYTES, MEMORY_BYTES, Machines};
use crate::net::table::{OpenSocket, SocketTable};
use crate::process::{Process, Thread};
use crate::time::ClockKind;
use crate::world::World;

/// The memory that every process claims to use, in pages.
const RESIDENT_PAGES: u64 = 4_096;

/// The files and folders of a process that the kernel fills as it should.
const STEADY: [&str; 14] = [
    "attr",
    "maps",
    "cmdline",
    "environ",
    "comm",
    "limits",
    "mem",
    "children",
    "uid_map",
    "gid_map",
    "setgroups",
    "oom_score_adj",
    "coredump_filter",
    "loginuid",
];

/// The parts of `/sys` that nodes have.
const PROCESSOR_LISTS: [&str; 3] =
    ["/sys/devices/system/cpu/online", "/sys/devices/system/cpu/possible", "/sys/devices/system/cpu/present"];
const HUGE_PAGES: &str = "/sys/kernel/mm/transparent_hugepage";

pub(crate) fn is_of_kernel(path: &Path) -> bool {
    path.starts_with("/proc") || path.starts_with("/sys")
}

/// Returns true for a path of the real machine that nodes do not have: its devices, its control groups, and the
/// folder in which each JVM looks at all others.
pub(crate) fn is_hidden(path: &Path) -> bool {
    let is_shown = path.starts_with(HUGE_PAGES) || PROCESSOR_LISTS.iter().any(|list| Path::new(list).starts_with(path));
    (path.starts_with("/sys") && !is_shown) || path.as_os_str().as_encoded_bytes().starts_with(b"/tmp/hsperfdata_")
}

/// Returns the content of a file of the kernel for the caller, unless the real one will do.
pub(crate) fn made_up(world: &mut World, call: &Call, path: &Path, real: &File) -> Option<Vec<u8>> {
    let path = path.to_str()?;
    let parts: Vec<&str> = path.split('/').skip(1).collect();

    match parts[..] {
        ["proc", process, "task", thread, ref rest @ ..] if is_number(process) => {
            file_of_thread(world, call, thread.parse().ok()?, rest, real)
        }
        ["proc", process, ref rest @ ..] if is_number(process) => {
            file_of_thread(world, call, process.parse().ok()?, rest, real)
        }
        _ if call.is_of_harness => None,
        _ => file_of_machine(&mut world.machines, call, path, real).map(String::into_bytes),
    }
}

fn file_of_thread(world: &mut World, call: &Call, id: i32, name: &[&str], real: &File) -> Option<Vec<u8>> {
    let found = world.processes.find_thread(call.process, id);
    let thread = found.map(|thread| world.processes.thread(thread));
    let owner = thread.map(|thread| (world.processes.process(thread.process()), thread));

    let text = match name {
        ["stat"] => stat(&content(real), owner)?,
        ["status"] => status(&content(real), owner),
        ["schedstat"] => format!("{} 0 0\n", thread.map_or(0, |thread| thread.cpu_time().as_nanos())),

        // The harness builds containers from what it reads there.
        _ if call.is_of_harness => return None,
        ["net", name] => SocketTable::named(name).map(|table| list_sockets(world, call, table)).unwrap_or_default(),
        [name, ..] if STEADY.contains(name) => return None,
        ["auxv"] => return Some(bytes_of(&owner?.0.image().auxiliary).to_vec()),
        ["statm"] => format!("{} {RESIDENT_PAGES} 0 0 0 0 0\n", 4 * RESIDENT_PAGES),
        ["cgroup"] => "0::/\n".to_owned(),
        ["mounts"] => "/dev/root / ext4 rw 0 0\nproc /proc proc rw 0 0\n".to_owned(),
        ["mountinfo"] => "1 1 0:1 / / rw - ext4 /dev/root rw\n2 1 0:2 / /proc rw - proc proc rw\n".to_owned(),
        _ => String::new(),
    };
    Some(text.into_bytes())
}

/// Returns a table of the sockets that the processes of the caller's machine have, oldest first.
fn list_sockets(world: &mut World, call: &Call, table: SocketTable) -> String {
    let mut stand_ins = BTreeMap::new();
    for process in world.processes.on(call.machine) {
        for (descriptor, id) in process.descriptors().sockets() {
            if let Ok(stand_in) = stat::stat(format!("/proc/{}/fd/{descriptor}", process.pid()).as_str()) {
                stand_ins.insert(id, stand_in);
            }
        }
    }

    let mut sockets = Vec::new();
    for (id, stand_in) in stand_ins {
        sockets.push(OpenSocket {
            id,
            user: stand_in.st_uid,
            inode: world.storage.number_of_unnamed(call, stand_in.st_ino),
        });
    }
    world.network.table(table, &sockets)
}

fn file_of_machine(machines: &mut Machines, call: &Call, path: &str, real: &File) -> Option<String> {
    let processors = machines.processors(call.machine);
    let uptime = call.read_clock(ClockKind::Monotonic).as_secs();
    let booted = call.read_clock(ClockKind::Wall).as_secs().saturating_sub(uptime);

    Some(match path {
        _ if PROCESSOR_LISTS.contains(&path) => format!("0-{}\n", processors - 1),
        "/proc/uptime" => format!("{uptime}.00 {uptime}.00\n"),
        "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        "/proc/meminfo" => memory_info(),
        "/proc/cpuinfo" => processor_info(&content(real), processors),
        "/proc/stat" => {
            let times = format!("0 0 0 {} 0 0 0 0 0 0", 100 * uptime);
            let each: String = (0..processors).map(|number| format!("cpu{number} {times}\n")).collect();
            format!(
                "cpu  {times}\n{each}intr 0\nctxt 0\nbtime {booted}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n"
            )
        }
        "/proc/sys/kernel/random/uuid" => uuid(machines.random(call.machine).random()),
        "/proc/sys/kernel/random/boot_id" => uuid(call.machine.0 as u128),
        "/proc/sys/kernel/random/entropy_avail" => "256\n".to_owned(),
        "/proc/sys/fs/file-nr" => "1024\t0\t1048576\n".to_owned(),
        "/proc/version" | "/proc/filesystems" | "/proc/cmdline" => return None,
        _ if path.starts_with("/proc/sys/") || path.starts_with(HUGE_PAGES) => return None,
        _ => String::new(),
    })
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Reads a file of the kernel, without moving its position.
fn content(file: &File) -> String {
    let mut bytes = vec![0; 16 << 10];
    let length = file.read_at(&mut bytes, 0).unwrap_or_default();
    String::from_utf8_lossy(&bytes[..length]).into_owned()
}

/// Returns the state of a thread. To the kernel, all are stopped by their tracer.
fn state(real: &str, owner: Option<(&Process, &Thread)>) -> &'static str {
    match owner {
        Some((process, _)) if process.is_stopped() => "T (stopped)",
        None if real.starts_with(['Z', 'X']) => "Z (zombie)",
        _ => "S (sleeping)",
    }
}

/// Rewrites proc_pid_stat(5), which numbers its fields from 1.
fn stat(real: &str, owner: Option<(&Process, &Thread)>) -> Option<String> {
    const FIRST: usize = 3;
    const STEADY_FIELDS: [usize; 12] = [4, 5, 6, 18, 19, 20, 26, 27, 28, 38, 48, 49];

    let (name, rest) = real.trim_end().rsplit_once(") ")?;
    let mut text = format!("{name})");

    for (field, number) in rest.split(' ').zip(FIRST..) {
        let _ = match (number, owner) {
            (FIRST, _) => write!(text, " {}", &state(field, owner)[..1]),
            (14, Some((process, _))) => write!(text, " {}", process.cpu_time().as_millis() / 10),
            (22, Some((process, _))) => write!(text, " {}", process.started().as_millis() / 10),
            (23, _) => write!(text, " {}", 4 * RESIDENT_PAGES * 4_096),
            (24, _) => write!(text, " {RESIDENT_PAGES}"),
            _ if STEADY_FIELDS.contains(&number) => write!(text, " {field}"),
            _ => write!(text, " 0"),
        };
    }
    Some(text + "\n")
}

/// Rewrites proc_pid_status(5).
fn status(real: &str, owner: Option<(&Process, &Thread)>) -> String {
    let mut text = String::new();
    for (name, value) in real.lines().filter_map(|line| line.split_once(':')) {
        let _ = match name {
            "State" => writeln!(text, "State:\t{}", state(value.trim(), owner)),
            "Cpus_allowed" => writeln!(text, "{name}:\t1"),
            "SigQ" => writeln!(text, "{name}:\t0/65536"),
            "TracerPid" | "Cpus_allowed_list" => writeln!(text, "{name}:\t0"),
            "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => writeln!(text, "{name}:\t0"),
            "VmSwap" | "VmLck" | "VmPin" => writeln!(text, "{name}:\t       0 kB"),
            _ if value.ends_with(" kB") => writeln!(text, "{name}:\t{:8} kB", 4 * RESIDENT_PAGES),
            _ => writeln!(text, "{name}:{value}"),
        };
    }
    text
}

fn memory_info() -> String {
    let sizes = [("MemTotal", MEMORY_BYTES), ("MemFree", FREE_MEMORY_BYTES), ("MemAvailable", FREE_MEMORY_BYTES)];
    let empty = ["Buffers", "Cached", "SwapCached", "Active", "Inactive", "SwapTotal", "SwapFree", "Shmem"];

    let lines = sizes.into_iter().chain(empty.map(|name| (name, 0))).chain([("Hugepagesize", 2 << 20)]);
    lines.map(|(name, bytes)| format!("{name}: {:>12} kB\n", bytes >> 10)).collect()
}

/// Formats a UUID of version 4.
fn uuid(bits: u128) -> String {
    let text = format!("{bits:032x}");
    format!("{}-{}-4{}-8{}-{}\n", &text[..8], &text[8..12], &text[13..16], &text[17..20], &text[20..])
}
