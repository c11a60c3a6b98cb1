//! The files in `/proc/PID` (proc_pid(5)).

use std::fmt::Write;
use std::fs::File;
use std::ops::Range;
use std::time::Duration;

use super::sys::{list_of, mask_of};
use super::{content, network};
use crate::abi::bytes_of;
use crate::calls::Call;
use crate::process::Process;
use crate::scheduler::ThreadState;
use crate::tracee::{addresses_of, page_bytes};
use crate::world::World;

/// The memory that every process claims to use, in pages.
const RESIDENT_BYTES: u64 = 16 << 20;

/// The files and folders of a process that the kernel fills as it should.
const STEADY: [&str; 14] = [
    "attr",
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
    "timerslack_ns",
];

const SLEEPING: &str = "S (sleeping)";

const MOUNTS: &str = "/dev/root / ext4 rw 0 0\nproc /proc proc rw 0 0\nsysfs /sys sysfs ro 0 0\n";
const MOUNT_INFO: &str =
    "1 1 0:1 / / rw - ext4 /dev/root rw\n2 1 0:2 / /proc rw - proc proc rw\n3 1 0:3 / /sys ro - sysfs sysfs ro\n";

/// The counters of proc_pid_io(5).
const TRANSFERS: [&str; 7] = ["rchar", "wchar", "syscr", "syscw", "read_bytes", "write_bytes", "cancelled_write_bytes"];

/// Returns a file of the thread or process with this id, unless the real one will do.
pub(super) fn file_of_thread(world: &mut World, call: &Call, id: i32, name: &[&str], real: &File) -> Option<Vec<u8>> {
    let found = world.processes.find_thread(call.process, id);
    let thread = found.map(|thread| world.processes.thread(thread));
    let owner = thread.map(|thread| (world.processes.process(thread.process()), thread));

    let can_run = |thread| [ThreadState::Ready, ThreadState::Running].iter().any(|it| world.scheduler.is(thread, *it));
    let state = match owner {
        Some((process, _)) if process.is_stopped() => Some("T (stopped)"),
        _ if found.is_some_and(can_run) => Some("R (running)"),
        Some(_) => Some(SLEEPING),
        None => None,
    };

    let text = match name {
        ["stat"] => {
            let started = owner.map(|(process, _)| process.started());
            let started = started.or_else(|| world.processes.start_of_zombie(call.process, id)).unwrap_or_default();
            let used = owner.map(|(process, _)| process.cpu_time()).unwrap_or_default();
            stat(&content(real), state, started, used)?
        }
        ["status"] => status(&content(real), state, world.machines.processors(call.machine)),
        ["schedstat"] => format!("{} 0 0\n", thread.map_or(0, |thread| thread.cpu_time().as_nanos())),

        // The harness builds containers from what it reads there.
        _ if call.is_of_harness => return None,
        ["net", name] => network::file(world, call, name),
        [name, ..] if STEADY.contains(name) => return None,
        ["maps"] => return mappings(owner?.0),
        ["auxv"] => return Some(bytes_of(&owner?.0.image().auxiliary).to_vec()),
        ["statm"] => format!("{} {} 0 0 0 0 0\n", 4 * RESIDENT_BYTES / page_bytes(), RESIDENT_BYTES / page_bytes()),
        ["cgroup"] => "0::/\n".to_owned(),
        ["mounts"] => MOUNTS.to_owned(),
        ["mountinfo"] => MOUNT_INFO.to_owned(),
        ["io"] => TRANSFERS.map(|name| format!("{name}: 0\n")).concat(),
        ["fdinfo", _] => descriptor_info(&content(real)),
        ["smaps"] => usage_of_mappings(owner?.0)?,
        ["smaps_rollup"] => {
            format!("00400000-7ffffffff000 ---p 00000000 00:00 0 [rollup]\n{}", usage(RESIDENT_BYTES, 0))
        }
        ["oom_score" | "oom_adj" | "wchan"] => "0\n".to_owned(),
        ["cpuset"] => "/\n".to_owned(),
        _ => String::new(),
    };
    Some(text.into_bytes())
}

/// Returns the state of a thread that the world does not know. To the kernel, all others are stopped by their tracer.
fn state_of_unknown(real: &str) -> &'static str {
    if real.starts_with(['Z', 'X']) { "Z (zombie)" } else { SLEEPING }
}

/// Rewrites proc_pid_stat(5), which numbers its fields from 1.
fn stat(real: &str, state: Option<&str>, started: Duration, used: Duration) -> Option<String> {
    const FIRST: usize = 3;
    const STEADY_FIELDS: [usize; 14] = [4, 5, 6, 8, 18, 19, 20, 25, 26, 27, 28, 38, 48, 49];

    let (name, rest) = real.trim_end().rsplit_once(") ")?;
    let mut text = format!("{name})");

    for (field, number) in rest.split(' ').zip(FIRST..) {
        let _ = match number {
            FIRST => write!(text, " {}", &state.unwrap_or(state_of_unknown(field))[..1]),
            14 => write!(text, " {}", used.as_millis() / 10),
            22 => write!(text, " {}", started.as_millis() / 10),
            23 => write!(text, " {}", 4 * RESIDENT_BYTES),
            24 => write!(text, " {}", RESIDENT_BYTES / page_bytes()),
            _ if STEADY_FIELDS.contains(&number) => write!(text, " {field}"),
            _ => write!(text, " 0"),
        };
    }
    Some(text + "\n")
}

/// Rewrites proc_pid_status(5).
fn status(real: &str, state: Option<&str>, processors: u32) -> String {
    let mut text = String::new();
    for (name, value) in real.lines().filter_map(|line| line.split_once(':')) {
        let _ = match name {
            "State" => writeln!(text, "State:\t{}", state.unwrap_or(state_of_unknown(value.trim()))),
            "Cpus_allowed" => writeln!(text, "{name}:\t{}", mask_of(0..processors)),
            "Cpus_allowed_list" => writeln!(text, "{name}:\t{}", list_of(0..processors)),
            "SigQ" => writeln!(text, "{name}:\t0/65536"),
            "TracerPid" => writeln!(text, "{name}:\t0"),
            "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => writeln!(text, "{name}:\t0"),
            "VmSwap" | "VmPin" => writeln!(text, "{name}:\t       0 kB"),
            _ if value.ends_with(" kB") && name != "VmLck" => writeln!(text, "{name}:\t{:8} kB", RESIDENT_BYTES >> 10),
            _ => writeln!(text, "{name}:{value}"),
        };
    }
    text
}

/// Rewrites proc_pid_fdinfo(5), of which only the position and the flags repeat.
fn descriptor_info(real: &str) -> String {
    let steady = real.lines().filter(|line| line.starts_with("pos:") || line.starts_with("flags:"));
    steady.flat_map(|line| [line, "\n"]).chain(["mnt_id:\t1\n"]).collect()
}

/// Rewrites proc_pid_maps(5). The world's pages get the names of the kernel's, whose place they have taken.
fn mappings(process: &Process) -> Option<Vec<u8>> {
    let real = std::fs::read(format!("/proc/{}/maps", process.pid())).ok()?;
    let pages = process.image().pages();
    let object = pages.start + page_bytes();

    // The kernel pads a line to this width before its name.
    let line_of = |addresses: Range<u64>, rights: &str, name: &str| {
        let start = format!("{:08x}-{:08x} {rights} 00000000 00:00 0 ", addresses.start, addresses.end);
        if name.is_empty() { format!("{start}\n") } else { format!("{start:<73}{name}\n") }
    };

    let mut maps = Vec::with_capacity(real.len());
    let mut lines = real.split_inclusive(|byte| *byte == b'\n').peekable();

    while let Some(line) = lines.next() {
        if addresses_of(&String::from_utf8_lossy(line)).as_ref() == Some(&pages) {
            maps.extend(line_of(pages.start..object, "r--p", "[vvar]").bytes());
            maps.extend(line_of(object..pages.end, "r-xp", "[vdso]").bytes());
        } else if let Some(mut whole) = Unnamed::of(line) {
            // Whether the kernel joins neighbours depends on their history, which a snapshot does not keep.
            while lines.next_if(|next| Unnamed::of(next).is_some_and(|next| whole.join(&next))).is_some() {}
            maps.extend(line_of(whole.addresses, whole.rights, "").bytes());
        } else {
            maps.extend(line);
        }
    }
    Some(maps)
}

/// A mapping without a file and without a name. The kernel's own vDSO is shown as such.
struct Unnamed<'a> {
    addresses: Range<u64>,
    rights: &'a str,
}

impl Unnamed<'_> {
    fn of(line: &[u8]) -> Option<Unnamed<'_>> {
        let line = str::from_utf8(line).ok()?;
        let columns: Vec<&str> = line.split_whitespace().collect();

        let is_unnamed = columns.get(5).is_none_or(|name| name.starts_with("[vvar") || *name == "[vdso]");
        is_unnamed.then_some(Unnamed { addresses: addresses_of(line)?, rights: columns.get(1)? })
    }

    /// Takes in the next mapping if that continues it.
    fn join(&mut self, next: &Unnamed<'_>) -> bool {
        let continues = next.addresses.start == self.addresses.end && next.rights == self.rights;
        if continues {
            self.addresses.end = next.addresses.end;
        }
        continues
    }
}

/// Describes the memory of a mapping as proc_pid_smaps(5) does, if so many of its bytes are its own, and so many are shared with
/// one other process.
fn usage(own: u64, shared: u64) -> String {
    let all = own + shared;
    let used =
        [("Rss", all), ("Pss", own + shared / 2), ("Private_Dirty", own), ("Referenced", all), ("Anonymous", all)];
    let others = [
        ("Shared_Clean", 0),
        ("Shared_Dirty", shared),
        ("Private_Clean", 0),
        ("AnonHugePages", 0),
        ("Swap", 0),
        ("Locked", 0),
    ];
    used.into_iter().chain(others).map(|(name, bytes)| format!("{name}: {:>12} kB\n", bytes >> 10)).collect()
}

/// Makes up proc_pid_smaps(5). Each mapping has a page of its own, and after a fork a shared one, too. On arm64, Redis takes the
/// lack of that for a defect of the kernel, and refuses to start.
fn usage_of_mappings(process: &Process) -> Option<String> {
    let usage = usage(page_bytes(), if process.shares_program() { page_bytes() } else { 0 });
    let describe = |line: &str| {
        let addresses = addresses_of(line)?;
        let bytes = addresses.end - addresses.start;
        Some(format!("{line}\nSize: {:>12} kB\n{usage}", bytes >> 10))
    };
    Some(String::from_utf8_lossy(&mappings(process)?).lines().filter_map(describe).collect())
}
