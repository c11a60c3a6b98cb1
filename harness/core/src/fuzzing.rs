//! Entry points for fuzzing: each takes arbitrary bytes and must not panic. Not part of the API.
//!
//! They cover files and command lines that users write, messages of agents and clients, packets, and the vDSO. The fuzz
//! targets are in `harness/fuzz/`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use futures::FutureExt;
use grudge_campaign::hunt::scenario::BugScenario;
use grudge_campaign::suite::Suite;
use grudge_cli as cli;
use grudge_linux::clock;
use grudge_linux::net::ExemptConnection;
use grudge_linux::net::packet_probe::{self, BurstArrivals};
use grudge_linux::net::switch::LinkConditions;
use grudge_linux::net::switch::core::SwitchCore;
use grudge_linux::net::switch::frame::Frame;
use grudge_testbed::cluster::client::wire;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::host::{inventory, messages as agent};
use grudge_testbed::nemesis::{FaultSelector, Schedule};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::{NodeContext, System};
use serde::de::DeserializeOwned;

/// Parses a test file, with or without a script. It must survive a round trip.
pub fn test_file(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let Ok(spec) = TestSpec::parse(Path::new("test.toml"), text) else { return };

    let written = toml::to_string_pretty(&spec).expect("it was read from TOML");
    let again = TestSpec::parse(Path::new("test.toml"), &written).expect(&written);
    assert_eq!(toml::to_string_pretty(&again).expect("it was read from TOML"), written);

    for backend in [BackendKind::Processes, BackendKind::Hosts, BackendKind::Simulation] {
        if let Ok((system, _workload)) = spec.resolve(backend) {
            let _scheduler = spec.scheduler(system.replica, system.clients().leaders());
        }
    }
}

/// Parses a file that describes a system, and builds the command lines that start its nodes.
pub fn system_file(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let Ok(system) = System::parse(Path::new("system.toml"), text) else { return };
    let context = NodeContext {
        grudge: Path::new("grudge"),
        id: 2,
        addresses: &[Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2)],
        home: Path::new("home"),
        data: Path::new("home/data"),
        events: Path::new("home/events"),
        seed: 7,
        bugs: &[],
    };

    let launch = system.launch(&context);
    let _lines = [launch.command_line(), launch.line(&system.beside)];
    let _environment = launch.environment();
    let _files = launch.files();
}

/// Parses a suite, the scenario of a planted bug, and the schedule of a run.
pub fn suite_file(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let _suite = Suite::parse(Path::new("suite.toml"), text, 1);
    let _scenario = toml::from_str::<BugScenario>(text);
    let _schedule = toml::from_str::<Schedule>(text);
}

/// Parses a command line, with faults, rates, durations, seeds and sizes.
pub fn command_line(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _arguments = cli::command().try_get_matches_from(text.split_whitespace());

    for word in text.split([' ', ',']) {
        if let Ok(choice) = word.parse::<FaultSelector>() {
            assert_eq!(choice.to_string().parse(), Ok(choice), "{word}: it is written as it is read");
        }
    }
}

/// Parses an `ssh_config`, a list of hosts, or the value of `SSH_CONNECTION`.
pub fn hosts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _hosts = inventory::hosts_of_config(Path::new("config"), &text);
    if !text.starts_with('@') {
        let _hosts = inventory::listed(&text);
    }
    let _connection = text.parse::<ExemptConnection>();
}

/// Reads JSON lines between the harness and its agents, clients and helpers, in both directions.
pub fn lines(bytes: &[u8]) {
    fn all<T: DeserializeOwned>(mut bytes: &[u8]) {
        while let Some(Ok(Some(_))) = wire::read_message::<T>(&mut bytes).now_or_never() {}
    }

    all::<wire::ClientRequest>(bytes);
    all::<wire::ClientResponse>(bytes);
    all::<agent::AgentRequest>(bytes);
    all::<agent::AgentMessage>(bytes);
    all::<clock::ClockRequest>(bytes);
    all::<clock::ClockResponse>(bytes);
}

/// Handles packets that pass the switch or belong to a measurement, each after a byte with its length.
pub fn packets(mut bytes: &[u8]) {
    let conditions = LinkConditions { corrupt: 100, duplicate: 50, late: 50, ..LinkConditions::default() };
    let mut core = SwitchCore::new(1);
    core.apply_conditions(&BTreeMap::from([((0, 1), conditions)]));

    let mut arrivals = BurstArrivals::of(8);
    while let Some((&length, rest)) = bytes.split_first() {
        let (packet, rest) = rest.split_at(usize::from(length).min(rest.len()));
        bytes = rest;

        // The bytes are taken once as a packet, and once as a frame with all its headers.
        for frame in Frame::new(packet).into_iter().chain([Frame::of_packet(packet)]) {
            let _class = frame.class();
            core.receive(Duration::ZERO, (0, 1), frame);
        }

        if let Some((_from, payload)) = packet_probe::opened(packet) {
            arrivals.note(0, payload, Duration::ZERO);
        }
    }

    let _sample = arrivals.counted();
    while core.due(Duration::MAX).is_some() {}
}

/// Returns a TCP segment, a UDP datagram and a packet of a measurement.
#[must_use]
pub fn sample_packets() -> Vec<Vec<u8>> {
    let header = |protocol: u8| {
        let mut header = vec![0x45, 0, 0, 60, 0, 0, 0, 0, 64, protocol, 0, 0, 10, 42, 0, 1, 10, 42, 0, 2];
        header.resize(60, 0x50);
        header
    };

    // Protocol 6 is TCP and 17 is UDP. Measurements use 253, which is reserved for experiments.
    let mut burst = header(253);
    burst.truncate(20);
    burst.extend(packet_probe::written(1, 64));

    let mut sample = Vec::new();
    for packet in [header(6), header(17), burst] {
        sample.push(u8::try_from(packet.len()).expect("it is short"));
        sample.extend(packet);
    }
    vec![sample]
}

/// Finds the functions and the unused space of a vDSO, and moves a function's first instructions there.
pub fn vdso(bytes: &[u8]) {
    let image = clock::vdso::Image { bytes: bytes.to_vec() };
    let room = image.room(64).unwrap_or(bytes.len());
    for name in [clock::vdso::FUNCTIONS.clock_gettime, clock::vdso::FUNCTIONS.gettimeofday] {
        if let Ok(at) = image.function(name, 1) {
            let _moved = clock::prologue::moved(bytes, at, room);
        }
    }

    let _moved = clock::prologue::moved(bytes, 0, room);
}

/// Returns the vDSO of this machine.
#[must_use]
pub fn own_vdso() -> Vec<u8> {
    clock::vdso::Image::own().map(|image| image.bytes).unwrap_or_default()
}
