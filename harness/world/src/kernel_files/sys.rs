//! The tree in `/sys` (sysfs(5)): that of a small virtual machine without control groups.
//!
//! It is made of real files, which the owner of a world mounts there. So all calls agree on what exists.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use crate::calls::Call;
use crate::machine::{FREE_MEMORY_BYTES, MEMORY_BYTES, MachineId, Machines};
use crate::net::interfaces::Interface;
use crate::settings::Settings;

const PROCESSORS: &str = "devices/system/cpu";
const PROCESSOR_LISTS: [&str; 3] = ["online", "possible", "present"];

/// The level, the type and the size in KiB of each cache. Processors share only the last.
const CACHES: [(u32, &str, u32); 4] =
    [(1, "Data", 32), (1, "Instruction", 32), (2, "Unified", 1_024), (3, "Unified", 16_384)];

/// Files by their paths below `/sys`. An empty folder has no content.
#[derive(Default)]
struct Tree(BTreeMap<PathBuf, Option<String>>);

/// Returns the content of each file that the machines of a world have in `/sys`, by its path from there. Empty folders have
/// none.
#[must_use]
pub fn sys_files(settings: &Settings) -> BTreeMap<PathBuf, Option<String>> {
    let machines = Machines::new(settings);
    let mut tree = Tree::default();

    tree.add_processors(machines.processors(MachineId(0)));
    for interface in machines.interfaces(MachineId(0)) {
        tree.add_interface(&interface);
    }

    let huge_pages =
        [("enabled", "always [madvise] never"), ("defrag", "always [madvise] never"), ("hpage_pmd_size", "2097152")];
    tree.add("kernel/mm/transparent_hugepage", huge_pages);

    // Programs that read `tsc` here use that counter as their clock, and each reading costs a stop.
    tree.add("devices/system/clocksource/clocksource0", [("current_clocksource", "kvm-clock")]);

    tree.0.extend(["block", "dev/block", "dev/char", "fs/cgroup"].map(|folder| (folder.into(), None)));
    tree.0
}

/// Returns the content of a file that differs between machines. The lists of processors are among them, since a world without
/// namespaces has the real `/sys`.
pub(super) fn own_file(machines: &Machines, call: &Call, parts: &[&str]) -> Option<String> {
    match parts {
        ["devices", "system", "cpu", list] if PROCESSOR_LISTS.contains(list) => {
            Some(list_of(0..machines.processors(call.machine)) + "\n")
        }
        ["class", "net", "eth0", "address"] => Some(hardware_address(&machines.interfaces(call.machine)[1]) + "\n"),
        _ => None,
    }
}

impl Tree {
    /// Adds files of one line each to a folder.
    fn add<T: ToString>(&mut self, folder: &str, files: impl IntoIterator<Item = (&'static str, T)>) {
        for (name, content) in files {
            self.0.insert([folder, name].iter().collect(), Some(content.to_string() + "\n"));
        }
    }

    /// Adds the two files of a set of processors: `NAME` and `NAME_list`.
    fn add_set(&mut self, folder: &str, name: &str, set: Range<u32>) {
        self.0.insert(format!("{folder}/{name}").into(), Some(mask_of(set.clone()) + "\n"));
        self.0.insert(format!("{folder}/{name}_list").into(), Some(list_of(set) + "\n"));
    }

    fn add_processors(&mut self, count: u32) {
        self.add(PROCESSORS, PROCESSOR_LISTS.map(|name| (name, list_of(0..count))));
        self.add(PROCESSORS, [("offline", ""), ("isolated", ""), ("kernel_max", "63")]);

        for number in 0..count {
            let own = number..number + 1;
            let folder = format!("{PROCESSORS}/cpu{number}");
            self.add(&folder, [("online", 1)]);

            let topology = format!("{folder}/topology");
            self.add(&topology, [("core_id", number), ("die_id", 0), ("physical_package_id", 0)]);
            self.add_set(&topology, "thread_siblings", own.clone());
            self.add_set(&topology, "core_cpus", own.clone());
            self.add_set(&topology, "core_siblings", 0..count);
            self.add_set(&topology, "package_cpus", 0..count);

            for (index, (level, kind, size)) in CACHES.into_iter().enumerate() {
                let cache = format!("{folder}/cache/index{index}");
                let sharing = if index + 1 == CACHES.len() { 0..count } else { own.clone() };

                self.add(&cache, [("type", kind.to_owned()), ("size", format!("{size}K"))]);
                self.add(&cache, [("shared_cpu_map", mask_of(sharing.clone())), ("shared_cpu_list", list_of(sharing))]);
                self.add(
                    &cache,
                    [
                        ("level", level),
                        ("coherency_line_size", 64),
                        ("ways_of_associativity", 8),
                        ("number_of_sets", 2 * size),
                    ],
                );
            }
        }

        let memory =
            format!("Node 0 MemTotal: {} kB\nNode 0 MemFree: {} kB", MEMORY_BYTES >> 10, FREE_MEMORY_BYTES >> 10);
        self.add("devices/system/node", ["online", "possible", "has_cpu", "has_memory"].map(|name| (name, 0)));
        self.add(
            "devices/system/node/node0",
            [("cpulist", list_of(0..count)), ("cpumap", mask_of(0..count)), ("meminfo", memory)],
        );
        self.add("devices/system/node/node0", [("distance", 10)]);
    }

    fn add_interface(&mut self, interface: &Interface) {
        let folder = format!("class/net/{}", interface.name());
        let state = if interface.is_loopback() { "unknown" } else { "up" };

        self.add(&folder, [("ifindex", interface.index()), ("mtu", interface.mtu()), ("carrier", 1), ("addr_len", 6)]);
        self.add(&folder, [("type", interface.hardware_type())]);
        self.add(
            &folder,
            [("address", hardware_address(interface)), ("flags", format!("{:#x}", interface.flags() as u16))],
        );
        self.add(&folder, [("operstate", state)]);
        self.add(
            &format!("{folder}/statistics"),
            ["rx_bytes", "rx_packets", "tx_bytes", "tx_packets"].map(|name| (name, 0)),
        );
    }
}

fn hardware_address(interface: &Interface) -> String {
    interface.hardware_address().map(|byte| format!("{byte:02x}")).join(":")
}

/// Writes processors in the list format of cpuset(7).
pub(super) fn list_of(processors: Range<u32>) -> String {
    match processors.len() {
        1 => processors.start.to_string(),
        _ => format!("{}-{}", processors.start, processors.end - 1),
    }
}

/// Writes them in its mask format, which has commas between words of 32 bits.
pub(super) fn mask_of(processors: Range<u32>) -> String {
    let bits: u64 = processors.map(|number| 1 << number).sum();
    match bits >> 32 {
        0 => format!("{bits:x}"),
        upper => format!("{upper:x},{:08x}", bits as u32),
    }
}
