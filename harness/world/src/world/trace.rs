//! Calls in words. They show no data, which may be secret.

use std::path::Path;

use nix::errno::Errno;

use super::World;
use crate::abi::{Fd, Pointer};
use crate::calls::{self, Call, Outcome, Subject};
use crate::descriptor::{Kind, path_of};
use crate::net::Network;

impl World {
    /// Lists a call that has ended or begins to wait, if its time is among those of the trace.
    pub(super) fn trace_call(&mut self, call: &Call, outcome: Outcome) {
        let Some(time) = self.history_time() else { return };
        if call.is_of_harness || !self.recorder.traces(time) {
            return;
        }

        let thread = self.processes.thread(call.thread);
        let end = match outcome {
            Outcome::Pass | Outcome::Repeat => String::new(),
            Outcome::Wait(_) if call.has_waited() && thread.was_interrupted() => " is interrupted".to_owned(),
            Outcome::Wait(_) => " waits".to_owned(),
            Outcome::Return(error @ -4095..0) | Outcome::Idle(error @ -4095..0) => {
                format!(" = {:?}", Errno::from_raw(-error as i32))
            }
            Outcome::Return(result) | Outcome::Idle(result) => format!(" = {result}"),
            Outcome::Yield => " = 0".to_owned(),
        };

        let machine = self.machines.name(call.machine);
        let thread = format!("{}#{}", call.tracee.name().escape_debug(), thread.number());
        let name = self.name_of_call(call.thread);
        let subject = describe_subject(&self.network, call);
        self.recorder.trace(&format!("{:.6} {machine} {thread} {name}({subject}){end}", time.as_secs_f64()));
    }
}

fn describe_subject(network: &Network, call: &Call) -> String {
    match calls::subject_of(call) {
        Subject::Nothing => String::new(),
        Subject::Descriptor(descriptor) => describe_descriptor(network, call, descriptor),
        Subject::Bytes(descriptor, count) => {
            format!("{}, {count} bytes", describe_descriptor(network, call, descriptor))
        }
        Subject::Path(path) => describe_path(call, path),
        Subject::Paths(old, new) => format!("{}, {}", describe_path(call, old), describe_path(call, new)),
        Subject::Futex(word) => format!("{:#x}", word.address()),
        Subject::Signal { receiver, signal } => format!("{receiver}, signal {signal}"),
    }
}

fn describe_path(call: &Call, path: Pointer<Path>) -> String {
    format!("{:?}", call.tracee.read_path(path).unwrap_or_default())
}

fn describe_descriptor(network: &Network, call: &Call, descriptor: Fd) -> String {
    let description = call.descriptors.get(descriptor);
    match description.as_ref().map(|description| &description.kind) {
        Some(Kind::File(file)) => format!("{descriptor} {:?}", path_of(&file.copy)),
        Some(Kind::Socket(socket)) => match network.peer_address(*socket) {
            Ok(peer) => format!("{descriptor} with {peer}"),
            Err(_) => format!("{descriptor} at {}", network.local_address(*socket)),
        },
        _ => descriptor.to_string(),
    }
}
