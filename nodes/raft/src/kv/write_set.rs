//! The keys that a branch of a transaction writes. As in etcd, a key that is put must not be put again or deleted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::api::{Error, KeySpan};

/// Adding an operation takes logarithmic time, amortized: nested transactions can hold hundreds of thousands.
#[derive(Debug, Default)]
pub(super) struct WriteSet {
    puts: BTreeSet<Bytes>,
    /// By their start. None lies within another, so only the last that starts at or before a key needs to be asked.
    deletes: BTreeMap<Bytes, KeySpan>,
}

impl WriteSet {
    pub(super) fn put(&mut self, key: &Bytes) -> Result<(), Error> {
        let deleted = self.last_delete_from(key).is_some_and(|span| span.contains(key));
        if self.puts.insert(key.clone()) && !deleted { Ok(()) } else { Err(Error::DuplicateKey) }
    }

    pub(super) fn delete(&mut self, span: &KeySpan) -> Result<(), Error> {
        self.check_not_put(span)?;
        self.add_delete(span);
        Ok(())
    }

    /// Adds the two branches of a nested transaction. They may write the same keys, since only one is executed, but no
    /// key of this set.
    pub(super) fn merge_branches(&mut self, one: &WriteSet, other: &WriteSet) -> Result<(), Error> {
        let deletes = || one.deletes.values().chain(other.deletes.values());

        // The deletes are checked before the puts are added, and added after them, so that neither branch conflicts
        // with the other.
        deletes().try_for_each(|span| self.check_not_put(span))?;
        one.puts.union(&other.puts).try_for_each(|key| self.put(key))?;
        deletes().for_each(|span| self.add_delete(span));
        Ok(())
    }

    fn check_not_put(&self, span: &KeySpan) -> Result<(), Error> {
        let first = self.puts.range::<Bytes, _>(span.start()..).next();
        if first.is_some_and(|key| span.contains(key)) { Err(Error::DuplicateKey) } else { Ok(()) }
    }

    fn last_delete_from(&self, key: &Bytes) -> Option<&KeySpan> {
        self.deletes.range::<Bytes, _>(..=key).next_back().map(|(_, span)| span)
    }

    fn add_delete(&mut self, span: &KeySpan) {
        // A span within an earlier one adds nothing.
        if self.last_delete_from(span.start()).is_some_and(|earlier| end(earlier) >= end(span)) {
            return;
        }

        // Later spans within the new one are dropped, so that none lies within another.
        while let Some((start, later)) = self.deletes.range::<Bytes, _>(span.start()..).next()
            && end(later) <= end(span)
        {
            self.deletes.remove(&start.clone());
        }

        self.deletes.insert(span.start().clone(), span.clone());
    }
}

/// The upper end of a span.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpanEnd<'a> {
    At { key: &'a Bytes, included: bool },
    Unbounded,
}

pub(super) fn end(span: &KeySpan) -> SpanEnd<'_> {
    match span {
        KeySpan::Key(key) => SpanEnd::At { key, included: true },
        KeySpan::Range(_, key) => SpanEnd::At { key, included: false },
        KeySpan::From(_) => SpanEnd::Unbounded,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(0..4_u8, 1..3).prop_map(Bytes::from)
    }

    fn span() -> impl Strategy<Value = KeySpan> {
        prop_oneof![
            4 => key().prop_map(KeySpan::Key),
            8 => (key(), key()).prop_map(|(start, end)| KeySpan::Range(start, end)),
            1 => key().prop_map(KeySpan::From),
        ]
    }

    proptest! {
        #[test]
        fn a_put_conflicts_with_the_deletes_that_contain_it(
            key in key(),
            spans in prop::collection::vec(span(), 0..8),
        ) {
            let expected = spans.iter().any(|span| span.contains(&key));
            for before in 0..=spans.len() {
                let mut set = WriteSet::default();
                let result = (spans[..before].iter().try_for_each(|span| set.delete(span)))
                    .and_then(|()| set.put(&key))
                    .and_then(|()| spans[before..].iter().try_for_each(|span| set.delete(span)));
                prop_assert_eq!(result.is_err(), expected);
            }
        }
    }
}
