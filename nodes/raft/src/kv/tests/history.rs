//! Histories of registers with one writer each, and a check of their linearizability.
//!
//! One process writes 1, 2, 3, … to a key and stops at the first unknown outcome. So the order of the values is known,
//! and linearizability is a matter of bounds: a read returns no value older than one that was acknowledged or read
//! before it began, none whose write began after it ended, and none whose write failed.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::Time;

/// The number of a key.
pub(super) type Key = u64;

#[derive(Debug, Default)]
pub(super) struct History {
    registers: BTreeMap<Key, Register>,
}

#[derive(Debug, Default)]
struct Register {
    begun: BTreeMap<u64, Time>,
    acknowledged: BTreeMap<u64, Time>,
    failed: BTreeSet<u64>,
    reads: Vec<Read>,
}

#[derive(Debug)]
struct Read {
    began: Time,
    ended: Time,
    value: u64,
}

impl History {
    pub(super) fn write_begins(&mut self, key: Key, value: u64, at: Time) {
        self.registers.entry(key).or_default().begun.insert(value, at);
    }

    pub(super) fn write_ends(&mut self, key: Key, value: u64, at: Time) {
        self.registers.entry(key).or_default().acknowledged.insert(value, at);
    }

    /// Records that a write had no effect.
    pub(super) fn write_fails(&mut self, key: Key, value: u64) {
        self.registers.entry(key).or_default().failed.insert(value);
    }

    /// Records a successful read; 0 means no value.
    pub(super) fn read(&mut self, key: Key, value: u64, began: Time, ended: Time) {
        self.registers.entry(key).or_default().reads.push(Read { began, ended, value });
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.registers.values().map(|register| register.acknowledged.len()).sum()
    }

    pub(super) fn reads(&self) -> usize {
        self.registers.values().map(|register| register.reads.len()).sum()
    }

    /// Returns all registers with an operation.
    pub(super) fn keys(&self) -> Vec<Key> {
        self.registers.keys().copied().collect()
    }

    pub(super) fn check(&self) -> Result<(), String> {
        self.registers.iter().try_for_each(|(key, register)| {
            register.check().map_err(|what| format!("linearizability of register {key}: {what}"))
        })
    }
}

impl Register {
    fn check(&self) -> Result<(), String> {
        for read in &self.reads {
            let value = read.value;
            let written = self.acknowledged.iter().filter(|(_, at)| **at <= read.began).map(|(value, _)| *value).max();
            if let Some(newer) = written.filter(|newer| *newer > value) {
                return Err(format!("{read:?} misses {newer}, which was acknowledged before it began"));
            }

            let seen = self.reads.iter().filter(|other| other.ended <= read.began).map(|other| other.value).max();
            if let Some(newer) = seen.filter(|newer| *newer > value) {
                return Err(format!("{read:?} misses {newer}, which was read before it began"));
            }
            if self.failed.contains(&value) {
                return Err(format!("{read:?} sees a write whose client was told that it did not happen"));
            }
            if value > 0 && self.begun.get(&value).is_none_or(|begun| *begun > read.ended) {
                return Err(format!("{read:?} sees a value that nobody had written"));
            }
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const fn at(n: u64) -> Time {
        Duration::from_secs(n)
    }

    #[test]
    fn each_bound_is_checked() {
        let history = |(value, began, ended): (u64, u64, u64)| {
            let mut history = History::default();
            history.write_begins(1, 1, at(1));
            history.write_ends(1, 1, at(2));
            history.write_begins(1, 2, at(3));
            history.write_fails(1, 2);
            history.write_begins(1, 3, at(5));
            history.read(1, 3, at(6), at(7));
            history.read(1, value, at(began), at(ended));
            history.check()
        };

        for (read, expected) in [
            ((1, 2, 3), None),
            ((3, 5, 9), None),
            ((1, 6, 9), None),
            ((0, 1, 2), None),
            ((0, 2, 3), Some("acknowledged before")),
            ((1, 7, 8), Some("read before")),
            ((2, 3, 4), Some("did not happen")),
            ((3, 3, 4), Some("nobody had written")),
            ((9, 8, 9), Some("nobody had written")),
        ] {
            let found = history(read).err();
            let same = match (&found, expected) {
                (Some(found), Some(part)) => found.contains(part),
                (found, part) => found.is_none() && part.is_none(),
            };
            assert!(same, "(value, began, ended) = {read:?}: {found:?}, expected {expected:?}");
        }
    }
}
