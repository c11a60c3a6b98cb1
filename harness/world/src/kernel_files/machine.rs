//! The files in `/proc` that describe a whole machine (proc(5)).

use std::fs::File;

use rand::RngExt;

use super::content;
use crate::arch::processor_info;
use crate::calls::Call;
use crate::machine::{FREE_MEMORY_BYTES, MEMORY_BYTES, Machines};
use crate::time::ClockKind;
use crate::tracee::page_bytes;

/// The counters of `/proc/vmstat` that programs read most.
const PAGING: [&str; 7] = ["pgpgin", "pgpgout", "pswpin", "pswpout", "pgfault", "pgmajfault", "oom_kill"];

/// Returns a file by its whole path, unless the real one will do.
pub(super) fn file_of_machine(machines: &mut Machines, call: &Call, path: &str, real: &File) -> Option<String> {
    let processors = machines.processors(call.machine);
    let uptime = call.read_clock(ClockKind::Monotonic);
    let booted = call.read_clock(ClockKind::Wall).saturating_sub(uptime).as_secs();

    Some(match path {
        "/proc/uptime" => format!("{0}.{1:02} {0}.{1:02}\n", uptime.as_secs(), uptime.subsec_millis() / 10),
        "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        "/proc/meminfo" => memory_info(),
        "/proc/cpuinfo" => processor_info(&content(real), processors),
        "/proc/stat" => {
            let times = format!("0 0 0 {} 0 0 0 0 0 0", uptime.as_millis() / 10);
            let each: String = (0..processors).map(|number| format!("cpu{number} {times}\n")).collect();
            format!(
                "cpu  {times}\n{each}intr 0\nctxt 0\nbtime {booted}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n"
            )
        }
        "/proc/sys/kernel/random/uuid" => uuid(machines.random(call.machine).random()),
        "/proc/sys/kernel/random/boot_id" => uuid(call.machine.0 as u128),
        "/proc/sys/kernel/random/entropy_avail" => "256\n".to_owned(),
        "/proc/sys/fs/file-nr" => "1024\t0\t1048576\n".to_owned(),
        "/proc/sys/fs/dentry-state" => "1024\t512\t45\t0\t0\t0\n".to_owned(),
        "/proc/sys/fs/inode-nr" => "1024\t512\n".to_owned(),
        "/proc/sys/fs/inode-state" => "1024\t512\t0\t0\t0\t0\t0\n".to_owned(),
        "/proc/sys/fs/aio-nr" | "/proc/sys/kernel/pty/nr" => "0\n".to_owned(),
        "/proc/vmstat" => {
            let counters = PAGING.map(|name| format!("{name} 0\n")).concat();
            format!("nr_free_pages {}\n{counters}", FREE_MEMORY_BYTES / page_bytes())
        }
        "/proc/diskstats" => format!(" 254       0 vda{}\n", " 0".repeat(17)),
        "/proc/partitions" => "major minor  #blocks  name\n\n 254        0  134217728 vda\n".to_owned(),
        "/proc/swaps" => "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n".to_owned(),
        "/proc/cgroups" => "#subsys_name\thierarchy\tnum_cgroups\tenabled\n".to_owned(),
        "/proc/version" | "/proc/filesystems" | "/proc/cmdline" | "/proc/config.gz" => return None,
        _ if path.starts_with("/proc/sys/") => return None,
        _ => String::new(),
    })
}

fn memory_info() -> String {
    let sizes = [("MemTotal", MEMORY_BYTES), ("MemFree", FREE_MEMORY_BYTES), ("MemAvailable", FREE_MEMORY_BYTES)];
    let empty = [
        "Buffers",
        "Cached",
        "SwapCached",
        "Active",
        "Inactive",
        "SwapTotal",
        "SwapFree",
        "Shmem",
        "Dirty",
        "Slab",
        "SReclaimable",
    ];

    let lines = sizes.into_iter().chain(empty.map(|name| (name, 0))).chain([("Hugepagesize", 2 << 20)]);
    lines.map(|(name, bytes)| format!("{name}: {:>12} kB\n", bytes >> 10)).collect()
}

/// Formats a UUID of version 4.
fn uuid(bits: u128) -> String {
    let text = format!("{bits:032x}");
    format!("{}-{}-4{}-8{}-{}\n", &text[..8], &text[8..12], &text[13..16], &text[17..20], &text[20..])
}
