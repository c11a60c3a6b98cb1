//! Values of writes that only the completion contains.
//!
//! In Jepsen's histories, as Knossos reads them, the value of an `ok` replaces that of the call: a client may return
//! the stored form of its argument, `{:value 7, :version 3}` for `7`, and reads then return the same.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{Action, Event, Kind, Process};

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
        let Some(action @ (Action::Overwrite | Action::Swap | Action::Insert)) = Action::of(&event.f) else { return };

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
                let fits = !event.value.is_null() && (action != Action::Swap || is_pair(&event.value));

                // Nor does `true` or `false`, which only says whether the operation was accepted.
                let replaces =
                    |argument: &Value| *argument != event.value && (argument.is_null() || !event.value.is_boolean());
                if let Some((call, _)) = call.filter(|(_, argument)| fits && replaces(argument)) {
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
