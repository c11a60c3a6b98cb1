//! A part of a history's operations.

use rustc_hash::FxHashSet;

use super::{Event, Kind, Process, ReadError, Tape, rules};

/// The operations whose calls are wanted, each with its completion, and all events of the nemesis.
pub(super) struct SelectedTape<'a> {
    pub tape: &'a dyn Tape,
    pub wanted: &'a dyn Fn(&Event) -> bool,
}

impl Tape for SelectedTape<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        let mut dropped = FxHashSet::default();
        let mut declarations = Vec::new();
        let mut has_begun = false;
        self.tape.play(&mut |event| {
            // A process has one call at a time, so the event after a dropped call is its completion.
            let was_dropped = dropped.remove(&event.process);
            if event.kind == Kind::Invoke && event.process != Process::Nemesis && !(self.wanted)(event) {
                dropped.insert(event.process);
                // The rules of the whole history move to its new first event.
                declarations.extend(rules::declarations(event).filter(|_| !has_begun).cloned());
            } else if event.kind == Kind::Invoke || !was_dropped {
                if declarations.is_empty() {
                    each(event);
                } else {
                    let extra = [std::mem::take(&mut declarations), event.extra.clone()].concat();
                    each(&Event { extra, ..event.clone() });
                }
            }

            has_begun = true;
        })
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let mut picked = Vec::new();
        let mut position = 0;
        self.play(&mut |event| {
            if positions.get(picked.len()) == Some(&position) {
                picked.push(event.clone());
            }
            position += 1;
        })?;
        Ok(picked)
    }
}
