//! Tells whether the numbers that a lock returns are fencing tokens.

use std::cmp::Ordering;

use grudge_checkers_history::{Event, Kind};

/// What the numbers that `acquire` returns may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NumberMeaning {
    Tokens,
    /// They only say that the lock was taken.
    NoTokens,
    /// Tokens, or anything else, such as the id of the holder.
    Open,
    /// 1 and 0, of which one may say that the lock was taken.
    Flags,
}

/// The numbers so far.
#[derive(Clone, Debug, Default)]
pub(super) struct LockNumbers {
    last: Option<i64>,
    has_grown: bool,
    has_repeated: bool,
    has_fallen: bool,
    has_release: bool,
    is_handed_back: bool,
    has_more_than_bits: bool,
    /// True if a number was recorded as a `version`, too, which says that it orders the holders.
    is_version: bool,
}

impl LockNumbers {
    /// Takes an event; true if that changes their [meaning](LockNumbers::meaning).
    pub(super) fn push(&mut self, event: &Event) -> bool {
        let before = self.meaning();
        match (event.f.as_str(), event.kind, event.value.as_i64()) {
            ("acquire", Kind::Ok, Some(number)) => {
                self.is_version |= event.version == Some(number);
                self.acquire(number);
            }
            ("release", _, Some(_)) => self.is_handed_back = true,
            ("release", Kind::Ok, None) => self.has_release = true,
            _ => return false,
        }
        before != self.meaning()
    }

    fn acquire(&mut self, number: i64) {
        self.has_more_than_bits |= !matches!(number, 0 | 1);
        let Some(last) = self.last.replace(number) else { return };

        match number.cmp(&last) {
            Ordering::Greater => self.has_grown = true,
            Ordering::Equal => self.has_repeated = true,
            Ordering::Less => self.has_fallen = true,
        }
    }

    pub(super) fn meaning(&self) -> NumberMeaning {
        let is_constant = self.has_repeated && !self.has_grown && !self.has_fallen;
        let is_never_handed_back = self.has_release && !self.is_handed_back;

        if self.is_version {
            NumberMeaning::Tokens
        } else if self.has_fallen && !self.has_more_than_bits {
            NumberMeaning::Flags
        } else if is_constant && (is_never_handed_back || !self.has_more_than_bits) {
            // A status, such as 1 or 200.
            NumberMeaning::NoTokens
        } else {
            NumberMeaning::Open
        }
    }
}
