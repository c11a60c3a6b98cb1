//! Feedback from what the code has reached.
//!
//! A site is a function of a program, a cue in one state of its node, a successful operation or an error. A system has only
//! so many, so their number flattens, unlike that of [features](super::behaviour). The settings and the episode that have
//! first reached a site are a lead. Leads to sites that stay rare get further runs, as rare branches do in Lemieux and
//! Sen, "FairFuzz", 2018.
//!
//! None of this is kept in the corpus, since the code changes from one night to the next.
//!
//! Leads get up to a quarter of all runs.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::ops::Range;
use std::time::Duration;

use grudge_testbed::nemesis::episodes::episode_at;
use grudge_testbed::nemesis::{Schedule, Step};
use grudge_testbed::spec::TestSpec;
use serde::{Deserialize, Serialize};

use super::behaviour::Feature;
use super::drawn_test::DrawnTest;

/// A site is rare while at most one in so many runs has reached it, or has tried to.
const RARE_PART: u64 = 16;
/// The most leads that are kept. The most worn one makes room for a new one.
const MAX_LEADS: usize = 500;
/// The most sites by which a lead is weighed. Those that one episode reaches first mostly come together.
const MAX_SITES_OF_LEAD: usize = 32;
/// The most sites that are counted. A log whose lines all differ must not fill the memory.
const MAX_SITES: usize = 1_000_000;

/// The sites of one run, each with the time at which it was first reached.
#[derive(Default)]
pub(super) struct Sites(BTreeMap<Feature, Duration>);

/// A way to sites that no run had reached before.
#[derive(Clone)]
pub(super) struct Lead {
    pub(super) settings: DrawnTest,
    /// The episode that was under way, if any was.
    pub(super) episode: Vec<Step>,
    sites: Vec<Feature>,
    /// The number of tests that have followed it.
    uses: u64,
}

/// The number of sites that a search had reached after so many runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CurvePoint {
    pub(super) runs: u64,
    pub(super) sites: usize,
}

/// What all runs of a search have reached.
#[derive(Default)]
pub(super) struct Feedback {
    runs: u64,
    /// The number of runs that have reached each site.
    counts: HashMap<Feature, u64>,
    leads: Vec<Lead>,
    /// A point for each doubling of the runs.
    doublings: Vec<CurvePoint>,
}

impl Sites {
    pub(super) fn add(&mut self, parts: impl Hash, at: Duration) {
        self.0.entry(Feature::of(parts)).or_insert(at);
    }
}

impl Feedback {
    /// Counts the sites of a run, and keeps the leads to those that are new.
    pub(super) fn absorb(&mut self, sites: &Sites, spec: &TestSpec, schedule: &Schedule) {
        let mut leads: BTreeMap<usize, Lead> = BTreeMap::new();
        for (site, at) in &sites.0 {
            if let Some(count) = self.counts.get_mut(site) {
                *count += 1;
            } else if self.counts.len() < MAX_SITES {
                self.counts.insert(*site, 1);

                let steps = episode_at(*at, &spec.script, schedule).unwrap_or_default();
                leads.entry(steps.end).or_insert_with(|| Lead::new(spec, steps)).sites.push(*site);
            }
        }

        for mut lead in leads.into_values() {
            lead.sites.truncate(MAX_SITES_OF_LEAD);
            self.leads.push(lead);
        }
        if self.leads.len() > MAX_LEADS {
            self.leads.sort_by_cached_key(|lead| lead.wear(&self.counts));
            self.leads.truncate(MAX_LEADS);
        }

        self.runs += 1;
        if self.runs.is_power_of_two() {
            self.doublings.push(self.latest_point());
        }
    }

    /// Chooses the least worn of the leads that fit, if its site is rare.
    pub(super) fn choose(&mut self, fits: impl Fn(&Lead) -> bool) -> Option<Lead> {
        let is_rare = |lead: &Lead| RARE_PART * lead.wear(&self.counts) <= self.runs;
        let leads = self.leads.iter_mut().filter(|lead| is_rare(lead) && fits(lead));

        let lead = leads.min_by_key(|lead| lead.wear(&self.counts))?;
        lead.uses += 1;
        Some(lead.clone())
    }

    /// Returns the number of sites after each doubling of the runs, and now.
    pub(super) fn curve(&self) -> Vec<CurvePoint> {
        let earlier = self.doublings.iter().copied().filter(|point| point.runs < self.runs);
        earlier.chain([self.latest_point()]).collect()
    }

    pub(super) fn latest_point(&self) -> CurvePoint {
        CurvePoint { runs: self.runs, sites: self.counts.len() }
    }
}

impl Lead {
    fn new(spec: &TestSpec, steps: Range<usize>) -> Lead {
        Lead {
            settings: DrawnTest::settings_of(spec),
            episode: spec.script[steps].to_vec(),
            sites: Vec::new(),
            uses: 0,
        }
    }

    /// Returns how little it promises: the runs that have reached its rarest site, and those that have followed it.
    fn wear(&self, counts: &HashMap<Feature, u64>) -> u64 {
        self.uses + self.sites.iter().map(|site| counts[site]).min().expect("a lead has a site")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(workload: &str) -> TestSpec {
        toml::from_str(&format!("system = 'raft'\nworkload = '{workload}'")).expect("a test")
    }

    /// Returns the feedback of runs that each reach one site, which only their workload has.
    fn after(workloads: &[&str]) -> Feedback {
        let mut feedback = Feedback::default();
        for workload in workloads {
            let mut sites = Sites::default();
            sites.add(workload, Duration::ZERO);
            feedback.absorb(&sites, &test(workload), &Schedule::default());
        }
        feedback
    }

    #[test]
    fn a_lead_is_followed_until_its_site_has_had_its_share_of_the_runs() {
        let mut feedback = after(&[&["set"; 2 * RARE_PART as usize][..], &["lock"]].concat());
        let followed: Vec<DrawnTest> = std::iter::from_fn(|| Some(feedback.choose(|_| true)?.settings)).collect();

        assert_eq!(followed, vec![DrawnTest::settings_of(&test("lock")); 2]);
    }

    #[test]
    fn the_curve_has_a_point_for_each_doubling_and_for_the_last_run() {
        let curve = after(&["set", "lock", "set", "lock", "watch"]).curve();
        assert_eq!(curve, [(1, 1), (2, 2), (4, 2), (5, 3)].map(|(runs, sites)| CurvePoint { runs, sites }));
    }
}
