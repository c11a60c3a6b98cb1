//! The files in `/proc/net` (proc_net(5)). Their counters stay at zero.

use std::collections::BTreeMap;

use nix::sys::stat;

use crate::calls::Call;
use crate::net::interfaces::Interface;
use crate::net::table::{OpenSocket, SocketTable};
use crate::world::World;

const DEVICES_HEADING: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
";

/// The counters of RFC 1213, by their protocols.
const COUNTERS: [(&str, &str); 3] = [
    ("Ip", "InReceives InHdrErrors InAddrErrors ForwDatagrams InUnknownProtos InDiscards InDelivers OutRequests"),
    ("Tcp", "ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab InSegs OutSegs RetransSegs InErrs OutRsts"),
    ("Udp", "InDatagrams NoPorts InErrors OutDatagrams RcvbufErrors SndbufErrors"),
];

pub(super) fn file(world: &mut World, call: &Call, name: &str) -> String {
    if let Some(table) = SocketTable::named(name) {
        return list_sockets(world, call, table);
    }

    let interfaces = world.machines.interfaces(call.machine);
    match name {
        "dev" => {
            let rows = interfaces.map(|interface| format!("{:>6}:{}\n", interface.name(), "       0".repeat(16)));
            format!("{DEVICES_HEADING}{}", rows.concat())
        }
        "route" => routes(&interfaces[1]),
        "if_inet6" => format!("{:032x} 01 80 10 80       lo\n", 1),
        "unix" => "Num       RefCount Protocol Flags    Type St Inode Path\n".to_owned(),
        "arp" => "IP address       HW type     Flags       HW address            Mask     Device\n".to_owned(),
        "snmp" => COUNTERS.map(|(protocol, names)| counters(protocol, names)).concat(),
        _ => String::new(),
    }
}

fn routes(interface: &Interface) -> String {
    let [network, mask] = [interface.network(), interface.mask()].map(|address| u32::from_ne_bytes(address.octets()));
    let heading = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT";
    format!("{heading}\n{}\t{network:08X}\t00000000\t0001\t0\t0\t0\t{mask:08X}\t0\t0\t0\n", interface.name())
}

fn counters(protocol: &str, names: &str) -> String {
    format!("{protocol}: {names}\n{protocol}:{}\n", " 0".repeat(names.split(' ').count()))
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
