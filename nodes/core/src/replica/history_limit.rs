//! How many old revisions a store keeps.

use std::str::FromStr;
use std::time::Duration;

/// The history that is kept at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryLimit {
    /// This many revisions before the newest.
    Revisions(u32),
    /// The revisions of this time.
    Age(Duration),
}

impl FromStr for HistoryLimit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(count) = text.parse() {
            return Ok(HistoryLimit::Revisions(count));
        }

        let age = text.parse::<jiff::SignedDuration>().ok().and_then(|age| age.try_into().ok());
        age.map(HistoryLimit::Age).ok_or("expected a number of revisions, or a time such as 5m")
    }
}
