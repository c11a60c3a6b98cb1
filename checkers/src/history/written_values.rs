//! Values of writes that only the completion contains.
//!
//! In Jepsen's histories, as Knossos reads them, the value of an `ok` replaces that of the call: a client may return
//! the stored form of its argument, `{:value 7, :version 3}` for `7`, and reads then return the same.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{Event, Kind, Process};

/// The operations that write their argument.
const WRITES: [&str; 6] = ["write", "cas", "put", "enqueue", "push", "insert"];

/// Collects the calls with another value in their completion. Takes events in their order.
#[derive(Default)]
pub(super) struct WrittenValues {
    position: usize,
    open: FxHashMap<Process, (usize, Value)>,
    values: BTreeMap<usize, Value>,
}

impl WrittenValues {
    pub(super) fn push(&mut self, event: &Event) {
        let position = self.position;
        self.position += 1;
        if !WRITES.contains(&event.f.as_str()) {
            return;
        }

        match event.kind {
            Kind::Invoke => {
                self.open.insert(event.process, (position, event.value.clone()));
            }
            Kind::Fail | Kind::Info => {
                self.open.remove(&event.process);
            }
            Kind::Ok => {
                let call = self.open.remove(&event.process);
                let is_pair = |value: &Value| value.as_array().is_some_and(|pair| pair.len() == 2);

                // A completion that holds no usable argument does not replace that of the call.
                let fits = !event.value.is_null() && (event.f != "cas" || is_pair(&event.value));
                if let Some((call, _)) = call.filter(|(_, value)| fits && *value != event.value) {
                    self.values.insert(call, event.value.clone());
                }
            }
        }
    }

    /// Returns the written values that differ from the calls' arguments, by the positions of the calls.
    pub(super) fn into_values(self) -> BTreeMap<usize, Value> {
        self.values
    }
}
