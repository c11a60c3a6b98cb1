//! Tells whether the numbers that a lock returns are fencing tokens.

use crate::history::{Event, Kind};

/// So many numbers in a row do not grow by chance.
const CONVINCING_RUN: usize = 10;

/// What the numbers that `acquire` returns may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NumberMeaning {
    Tokens,
    /// They never change, or no `release` hands one back.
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
    /// How often the number has grown since it last did not.
    run: usize,
    shown: Shown,
    has_release: bool,
    is_handed_back: bool,
    has_more_than_bits: bool,
    /// True if a number was recorded as a `version`, too, which says that it orders the holders.
    is_version: bool,
}

/// The most that the numbers have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Shown {
    #[default]
    Nothing,
    Repeated,
    Grown,
    Fallen,
    GrownSteadily,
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

        self.run = if number > last { self.run + 1 } else { 0 };
        self.shown = self.shown.max(match number.cmp(&last) {
            _ if self.run + 1 >= CONVINCING_RUN => Shown::GrownSteadily,
            std::cmp::Ordering::Greater => Shown::Grown,
            std::cmp::Ordering::Equal => Shown::Repeated,
            std::cmp::Ordering::Less => Shown::Fallen,
        });
    }

    pub(super) fn meaning(&self) -> NumberMeaning {
        match self.shown {
            _ if self.is_version => NumberMeaning::Tokens,
            Shown::Fallen if !self.has_more_than_bits => NumberMeaning::Flags,
            _ if self.has_release && !self.is_handed_back => NumberMeaning::NoTokens,
            Shown::Repeated => NumberMeaning::NoTokens,
            Shown::GrownSteadily => NumberMeaning::Tokens,
            Shown::Nothing | Shown::Grown | Shown::Fallen => NumberMeaning::Open,
        }
    }
}
