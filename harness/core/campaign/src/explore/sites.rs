//! The sites that a search has reached, by which it tells whether its runs still bring anything new.
//!
//! A site is a function of a program, a cue in one state of its node, a short sequence of messages, a successful
//! operation or an error. A system has only so many, so their number flattens, unlike that of
//! [features](super::behaviour). They are not kept in the corpus, since the code changes from one night to the next.

use std::collections::{BTreeSet, HashSet};
use std::hash::Hash;

use serde::{Deserialize, Serialize};

use super::behaviour::Feature;

/// The most sites that are counted. A log whose lines all differ must not fill the memory.
const MAX_SITES: usize = 1_000_000;

/// The sites of one run.
#[derive(Default)]
pub(super) struct Sites(BTreeSet<Feature>);

/// The number of sites that a search had reached after so many runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CurvePoint {
    pub(super) runs: u64,
    pub(super) sites: usize,
}

/// The sites of all runs of a search.
#[derive(Default)]
pub(super) struct ReachedSites {
    runs: u64,
    sites: HashSet<Feature>,
    /// A point for each doubling of the runs.
    doublings: Vec<CurvePoint>,
}

impl Sites {
    pub(super) fn add(&mut self, parts: impl Hash) {
        self.0.insert(Feature::of(parts));
    }
}

impl ReachedSites {
    /// Adds the sites of a run, and returns true if one is new.
    pub(super) fn absorb(&mut self, sites: &Sites) -> bool {
        let known = self.sites.len();
        if known < MAX_SITES {
            self.sites.extend(&sites.0);
        }

        self.runs += 1;
        if self.runs.is_power_of_two() {
            self.doublings.push(self.latest_point());
        }
        self.sites.len() > known
    }

    /// Returns the number of sites after each doubling of the runs, and now.
    pub(super) fn curve(&self) -> Vec<CurvePoint> {
        let earlier = self.doublings.iter().copied().filter(|point| point.runs < self.runs);
        earlier.chain([self.latest_point()]).collect()
    }

    pub(super) fn latest_point(&self) -> CurvePoint {
        CurvePoint { runs: self.runs, sites: self.sites.len() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_has_a_point_for_each_doubling_and_for_the_last_run() {
        let mut reached = ReachedSites::default();
        for site in ["set", "lock", "set", "lock", "watch"] {
            let mut sites = Sites::default();
            sites.add(site);
            reached.absorb(&sites);
        }

        let expected = [(1, 1), (2, 2), (4, 2), (5, 3)].map(|(runs, sites)| CurvePoint { runs, sites });
        assert_eq!(reached.curve(), expected);
    }
}
