//! Groups operations by key.

use rustc_hash::FxHashMap;

use super::Operation;

/// The operations of one key, in the order in which they were made.
type KeyOperations<'h> = (Option<&'h str>, Vec<Operation<'h>>);

/// Groups operations by key, and sorts the keys.
pub fn by_key(operations: Vec<Operation<'_>>) -> Vec<KeyOperations<'_>> {
    let mut places: FxHashMap<Option<&str>, usize> = FxHashMap::default();
    let mut keys: Vec<KeyOperations<'_>> = Vec::new();
    for operation in operations {
        let key = operation.key();
        let place = *places.entry(key).or_insert(keys.len());
        if place == keys.len() {
            keys.push((key, Vec::new()));
        }
        keys[place].1.push(operation);
    }

    keys.sort_unstable_by_key(|(key, _)| *key);
    keys
}
