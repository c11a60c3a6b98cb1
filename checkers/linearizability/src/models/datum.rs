//! Interned values: equal values get equal numbers.

use std::borrow::Cow;

use rustc_hash::FxHashMap;
use serde_json::Value;

/// An interned value of the history: a number that is quick to compare and hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Datum(u32);

impl Datum {
    /// Returns the number; values are numbered from 0 in the order in which they are interned.
    #[must_use]
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

/// The interner of values for the operations of one key.
///
/// Most values are natural numbers, and many of these count up: a natural number that is not far above the number of
/// interned values is looked up in a table, others are hashed, and all other values are hashed as text.
#[derive(Debug, Default)]
pub struct Data {
    values: Vec<InternedValue>,
    /// The datum of each small natural number, or [`Data::UNKNOWN`].
    dense: Vec<u32>,
    sparse: FxHashMap<u64, Datum>,
    texts: FxHashMap<Box<str>, Datum>,
}

/// The original of a datum.
#[derive(Debug)]
enum InternedValue {
    Natural(u64),
    Other(Box<str>),
}

impl Data {
    const UNKNOWN: u32 = u32::MAX;

    /// Returns the number of this value. Two values are equal if their JSON is, with the members of objects in their
    /// order.
    ///
    /// # Panics
    /// After 2^32 values.
    pub fn intern(&mut self, value: &Value) -> Datum {
        match value.as_u64() {
            Some(natural) => self.natural(natural),
            None => self.other(value.to_string()),
        }
    }

    /// Returns the number of interned values.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns the value as JSON.
    #[must_use]
    pub fn text(&self, datum: Datum) -> Cow<'_, str> {
        match &self.values[datum.index()] {
            InternedValue::Natural(natural) => Cow::Owned(natural.to_string()),
            InternedValue::Other(text) => Cow::Borrowed(text),
        }
    }

    fn natural(&mut self, natural: u64) -> Datum {
        let place = usize::try_from(natural).unwrap_or(usize::MAX);
        if let Some(&known) = self.dense.get(place).filter(|known| **known != Data::UNKNOWN) {
            return Datum(known);
        }

        // Bounding the table by the number of values keeps one large number from wasting memory.
        let dense_limit = 64 + 4 * self.values.len();
        if place >= dense_limit
            && let Some(known) = self.sparse.get(&natural)
        {
            return *known;
        }

        // A number that was interned while it was too large for the table stays among the hashed ones.
        if !self.sparse.is_empty()
            && let Some(known) = self.sparse.get(&natural)
        {
            return *known;
        }

        let next = self.add(InternedValue::Natural(natural));
        if place < dense_limit {
            if place >= self.dense.len() {
                self.dense.resize(place + 1, Data::UNKNOWN);
            }
            self.dense[place] = next.0;
        } else {
            self.sparse.insert(natural, next);
        }

        next
    }

    fn other(&mut self, text: String) -> Datum {
        if let Some(datum) = self.texts.get(text.as_str()) {
            return *datum;
        }

        let next = self.add(InternedValue::Other(text.as_str().into()));
        self.texts.insert(text.into(), next);
        next
    }

    fn add(&mut self, value: InternedValue) -> Datum {
        let next = u32::try_from(self.values.len()).ok().filter(|next| *next != Data::UNKNOWN);
        self.values.push(value);
        Datum(next.expect("a history has fewer than 2^32 values"))
    }
}
