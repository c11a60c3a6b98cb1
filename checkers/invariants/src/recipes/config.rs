//! A configuration that subscribers keep a copy of.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `publish` | a number | |
//! | `cached` | | the copy, and the client's watches so far: `{"value": 7, "version": 3, "registrations": 2, "events": 1}` |
//! | `compare` | | the same, and as `"stored"` the version in the system |
//!
//! A copy was published, never goes back, and is behind a version that any client has seen for at most [`MAX_LAG`] of
//! [calm](super::calm) time. A registration has at most one event. The check takes O(n log n).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, Outcome, Process};
use serde::Deserialize;

use super::calm::Calm;
use super::outcome::{RecipeResult, answer, argument, named};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile =
    Profile::of(&["publish", "cached", "compare"]).using(OrderUse::Durations).without_keys();

/// The longest calm time for which a copy may be out of date.
const MAX_LAG: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct CachedConfig {
    value: Option<u64>,
    version: i64,
    registrations: u64,
    events: u64,
    stored: Option<i64>,
}

pub(super) fn check<'h>(history: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut published = BTreeSet::<u64>::new();
    let mut copies: Vec<(CachedConfig, Operation<'h>)> = Vec::new();
    for operation in operations {
        match operation.f() {
            "publish" if operation.outcome() == Outcome::Fail => {}
            "publish" => {
                published.insert(argument(operation)?);
            }
            "cached" | "compare" => copies.extend(answer::<CachedConfig>(operation)?.map(|copy| (copy, *operation))),
            _ => return Err(unexpected(operation, "`publish`, `cached` or `compare`")),
        }
    }

    let mut subscribers = Subscribers {
        published,
        calm: Calm::of(history, operations),
        last_versions: BTreeMap::new(),
        values: BTreeMap::new(),
        first_sightings: Vec::new(),
    };
    let violation = copies.iter().find_map(|(copy, read)| subscribers.add(copy, *read));

    Ok(RecipeResult { checked: copies.len(), violation, ..RecipeResult::default() })
}

/// A version, and a read that saw it.
#[derive(Clone, Copy)]
struct Sighting<'h> {
    version: i64,
    read: Operation<'h>,
}

/// The copies that subscribers have shown so far.
struct Subscribers<'h> {
    /// The values that were or may have been published.
    published: BTreeSet<u64>,
    calm: Calm,
    /// The last copy of each process.
    last_versions: BTreeMap<Process, Sighting<'h>>,
    /// The value of each version, and the last read that showed it.
    values: BTreeMap<i64, (Option<u64>, Operation<'h>)>,
    /// The reads that have seen a higher version than all before them.
    first_sightings: Vec<Sighting<'h>>,
}

impl<'h> Subscribers<'h> {
    /// Adds the next copy, and returns the first rule that it breaks, if any.
    fn add(&mut self, copy: &CachedConfig, read: Operation<'h>) -> Option<Diagnosis> {
        let CachedConfig { value, version, registrations, events, stored } = *copy;
        let violation = |detail: &str, words: String, other: Operation<'h>| {
            Some(Diagnosis::detailed(detail, Witness::of(None, format!("{} {words}", named(&read)), [read, other])))
        };

        // A `compare` also sees the version in the system, which may be ahead of every copy.
        let seen = version.max(stored.unwrap_or(version));
        if self.first_sightings.last().is_none_or(|highest| highest.version < seen) {
            self.first_sightings.push(Sighting { version: seen, read });
        }

        if let Some(value) = value.filter(|value| !self.published.contains(value)) {
            return violation("phantom value", format!("has the value {value}, which was not published"), read);
        }

        // A watch fires at most once for each registration.
        if events > registrations {
            return violation(
                "extra event",
                format!("got {events} events for {registrations} registrations of a watch"),
                read,
            );
        }

        // A version stands for one write, so all its copies are equal.
        if let Some((other_value, other)) = self.values.insert(version, (value, read))
            && other_value != value
        {
            return violation(
                "two values of one version",
                format!("has another value of version {version} than {}", named(&other)),
                other,
            );
        }

        if let Some(last) = self.last_versions.insert(read.session(), Sighting { version, read })
            && last.version > version
        {
            return violation(
                "version that went back",
                format!("went back from version {} to {version}", last.version),
                last.read,
            );
        }

        // The copy has been out of date at least since a newer version was first seen.
        let first_newer = self.first_sightings.partition_point(|sighting| sighting.version <= version);
        let newer = self.first_sightings.get(first_newer)?;
        if self.calm.between(&newer.read, &read) <= MAX_LAG {
            return None;
        }

        let words = format!(
            "still has version {version} after more than {MAX_LAG:?} without faults, though {} saw {}",
            named(&newer.read),
            newer.version
        );
        violation("stale copy", words, newer.read)
    }
}
