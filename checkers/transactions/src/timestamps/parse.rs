//! Parses the invocations and completions of transactions.

use grudge_checkers_history::Event;
use serde_json::Value;
use smallvec::SmallVec;

use super::explain;
use super::stream::TimestampStream;
use super::value::CompactValue;
use super::versions::{Elements, Key, Object, Writes, ends_with};
use super::violation::{TimestampViolation, TxnRef};
use crate::Kind;
use crate::collector::{MicroOp, elements, unreadable};
use crate::txn_store::number;

/// Reads and writes of a committed transaction.
pub(super) struct TxnResult<'e> {
    pub(super) reads: SmallVec<[(Key, &'e [Value]); 4]>,
    pub(super) writes: Writes,
}

impl TimestampStream {
    /// Returns the number of a key, and creates its object if the key is new.
    fn key(&mut self, value: &Value) -> Key {
        let name = CompactValue::of(value);
        let next = number(self.keys.len());
        *self.keys.entry(name).or_insert_with_key(|name| {
            self.store.objects.push(Object::new(name.clone()));
            next
        })
    }

    /// Parses the writes that a transaction requests.
    pub(super) fn writes(&mut self, event: &Event) -> Result<Writes, String> {
        let mut writes = Writes::new();
        for micro in event.value.as_array().into_iter().flatten() {
            let part = MicroOp::of(self.promise.kind, micro).map_err(|problem| unreadable(event, &problem))?;
            if let MicroOp::Write { key, value } = part {
                let key = self.key(key);
                self.write(&mut writes, key, value);
            }
        }

        Ok(writes)
    }

    /// Adds a write: appends accumulate, while a register keeps only the last value.
    fn write(&self, writes: &mut Writes, key: Key, value: &Value) {
        let value = CompactValue::of(value);
        match writes.iter_mut().find(|(known, _)| *known == key) {
            None => writes.push((key, Elements::from_elem(value, 1))),
            Some((_, elements)) if self.promise.kind == Kind::ListAppend => elements.push(value),
            Some((_, elements)) => elements[0] = value,
        }
    }

    /// Parses a completion: reads of others' writes, and the final writes. Reports a transaction that contradicts
    /// itself.
    pub(super) fn parse_completion<'e>(
        &mut self,
        event: &'e Event,
        by: &TxnRef,
    ) -> Result<Result<TxnResult<'e>, TimestampViolation>, String> {
        let kind = self.promise.kind;
        let mut result = TxnResult { reads: SmallVec::new(), writes: Writes::new() };
        let Some(micros) = event.value.as_array() else {
            return Err(unreadable(event, &format!("expected a list of micro-operations, found {}", event.value)));
        };

        for micro in micros {
            match MicroOp::of(kind, micro).map_err(|problem| unreadable(event, &problem))? {
                MicroOp::Unrecorded => {}
                MicroOp::Write { key, value } => {
                    let key = self.key(key);
                    self.write(&mut result.writes, key, value);
                }
                MicroOp::Read { key, value } => {
                    let key = self.key(key);
                    let found = match kind {
                        Kind::RwRegister if value.is_null() => &[],
                        Kind::RwRegister => std::slice::from_ref(value),
                        Kind::ListAppend => elements(value)
                            .ok_or_else(|| unreadable(event, &format!("expected a read of a list, found `{micro}`")))?,
                    };

                    let own = result.writes.iter().find(|(known, _)| *known == key).map(|(_, own)| own);
                    let before = result.reads.iter().find(|(known, _)| *known == key).map(|(_, before)| *before);

                    // Until it writes the key, a transaction must read the same each time.
                    if let Some(before) = before.filter(|before| own.is_none() && *before != found) {
                        let object = &self.store.objects[key as usize];
                        return Ok(Err(explain::unrepeatable(kind, object, before, found, by)));
                    }

                    // After that it must read its own writes.
                    if let Some(own) = own.filter(|own| !ends_with(found, own)) {
                        let object = &self.store.objects[key as usize];
                        return Ok(Err(explain::internal(kind, object, found, own, by)));
                    }

                    // Only the part that other transactions wrote is left to check against the versions.
                    match (kind, own) {
                        (Kind::RwRegister, Some(_)) => {}
                        (_, None) if before.is_some() => {}
                        (_, own) => {
                            let own_len = own.map_or(0, |own| own.len());
                            result.reads.push((key, &found[..found.len() - own_len]));
                        }
                    }
                }
            }
        }

        Ok(Ok(result))
    }
}
