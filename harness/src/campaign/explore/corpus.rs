//! The corpus: all features seen so far, and the tests that showed them first. It is kept in the store, so that a
//! search goes on from the last one.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::SignedDuration;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::behaviour::{Feature, Sighting};
use super::space::SearchSpace;
use super::trial::Trial;
use crate::nemesis::{FaultSelector, Step, Trigger};
use crate::spec::TestSpec;
use crate::store;
use crate::system::ParameterValues;

/// The most tests that are kept. Those whose feature has become the most common go first.
const MAX_ENTRIES: usize = 1_000;
/// The most failing tests that are kept.
const MAX_FAILURES: usize = 20;
/// The number of tests of which the most promising is chosen.
const TOURNAMENT: usize = 4;

/// What a search has drawn of a test. The system is not a part of it: the next search tests that of its own day.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct DrawnTest {
    workload: String,
    nodes: usize,
    concurrency: usize,
    keys: Option<usize>,
    rate: Option<f64>,
    value_size: Option<usize>,
    resume: bool,
    burst: Option<SignedDuration>,
    lull: Option<SignedDuration>,
    timeout: SignedDuration,
    parameters: ParameterValues,
    time: SignedDuration,
    seed: u64,
    script: Vec<Step>,
}

/// A test that has shown a new feature.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Entry {
    pub(super) test: DrawnTest,
    feature: Feature,
    pub(super) sighting: Sighting,
    /// The number of steps that had begun, or were given up, by then.
    pub(super) steps_before: usize,
    /// The number of tests that were made of it.
    uses: u64,
}

/// The memory of all searches of a system.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Corpus {
    pub(super) runs: u64,
    /// The number of runs that took the next workload in turn.
    pub(super) turns: usize,
    /// The number of runs with each feature.
    features: BTreeMap<Feature, u64>,
    entries: Vec<Entry>,
    /// Tests that have failed, which the next search runs first.
    pub(super) failures: Vec<DrawnTest>,
}

impl DrawnTest {
    pub(super) fn of(spec: &TestSpec) -> DrawnTest {
        let TestSpec {
            workload,
            nodes,
            concurrency,
            keys,
            rate,
            value_size,
            resume,
            burst,
            lull,
            timeout,
            parameters,
            time,
            seed,
            script,
            ..
        } = spec.clone();
        DrawnTest {
            workload,
            nodes,
            concurrency,
            keys,
            rate,
            value_size,
            resume,
            burst,
            lull,
            timeout,
            parameters,
            time,
            seed,
            script,
        }
    }

    /// Returns the whole test, with all that the user has fixed for this search.
    pub(super) fn to_spec(&self, space: &SearchSpace) -> TestSpec {
        let DrawnTest {
            workload,
            nodes,
            concurrency,
            keys,
            rate,
            value_size,
            resume,
            burst,
            lull,
            timeout,
            mut parameters,
            time,
            seed,
            script,
        } = self.clone();
        let base = space.base().clone();
        if space.is_fixed() {
            return TestSpec { time, seed, script, ..base };
        }

        parameters.retain(|name, value| space.parameters.get(name).is_some_and(|values| values.contains(value)));
        parameters.extend(base.parameters.clone());
        let spec = TestSpec {
            workload,
            nodes,
            concurrency,
            keys,
            rate,
            value_size,
            resume,
            burst,
            lull,
            timeout,
            parameters,
            time,
            seed,
            script,
            ..base
        };
        space.with_overrides(spec)
    }

    /// Returns true if this search could have drawn it.
    pub(super) fn fits(&self, space: &SearchSpace) -> bool {
        let is_allowed = |step: &Step| {
            space.faults.iter().any(|selector| match selector {
                FaultSelector::On(fault) => {
                    fault.kind() == step.fault.kind() && fault.selection() == step.fault.selection()
                }
                _ => selector.kind() == step.fault.kind(),
            })
        };

        space.workloads.contains(&self.workload)
            && space.nodes.iter().any(|(nodes, _)| *nodes == self.nodes)
            && self.script.iter().all(is_allowed)
    }

    pub(super) fn script(&self) -> &[Step] {
        &self.script
    }
}

impl Corpus {
    /// Reads the corpus in a file; an empty one if there is none, or if another release has written it.
    pub(super) fn read(path: &Path) -> Result<Corpus> {
        match fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Corpus::default()),
            Err(error) => Err(error).with_context(|| format!("cannot read {}: {}", path.display(), store::ADVICE)),
            Ok(bytes) => serde_json::from_slice(&bytes).or_else(|error| {
                let aside = path.with_extension("unreadable");
                tracing::warn!(
                    "{}: {error}; it is now {}, and the search begins anew",
                    path.display(),
                    aside.display()
                );
                fs::rename(path, aside).with_context(|| format!("cannot rename {}", path.display()))?;
                Ok(Corpus::default())
            }),
        }
    }

    /// Replaces the file at once, so that a search that is killed leaves the old one.
    pub(super) fn save(&self, path: &Path) -> Result<()> {
        let temporary = path.with_extension(format!("{}.tmp", std::process::id()));
        store::write(&temporary, &serde_json::to_vec(self).context("cannot write the corpus as JSON")?)?;
        fs::rename(&temporary, path).with_context(|| format!("cannot write {}: {}", path.display(), store::ADVICE))
    }

    /// Counts the features of a run, and keeps its test if one is new. Returns true in that case.
    pub(super) fn absorb(&mut self, trial: &Trial) -> bool {
        self.runs += 1;
        let known = self.features.len();
        let mut last_new: Option<(Feature, Sighting)> = None;
        for (feature, sighting) in &trial.behaviour.0 {
            let runs = self.features.entry(*feature).or_default();
            *runs += 1;

            // Faults end with the main phase.
            let is_in_reach = sighting.at < trial.spec.time.unsigned_abs();
            if *runs == 1 && is_in_reach && last_new.is_none_or(|(_, last)| last.at < sighting.at) {
                last_new = Some((*feature, *sighting));
            }
        }

        // Only scripts of episodes can be varied, and each of them opens after a calm.
        let is_drawn = trial.spec.script.first().is_some_and(|step| matches!(step.when, Trigger::Calm(_)));
        if let Some((feature, sighting)) = last_new.filter(|_| is_drawn) {
            self.add_entry(trial, feature, sighting);
        }
        self.features.len() > known
    }

    fn add_entry(&mut self, trial: &Trial, feature: Feature, sighting: Sighting) {
        let is_before = |start: f64| Duration::from_secs_f64(start) <= sighting.at;
        let steps_before = trial.schedule.faults.iter().take_while(|fault| is_before(fault.start)).count();
        if steps_before > 0 {
            let steps_before = steps_before.min(trial.spec.script.len());
            self.entries.push(Entry { test: DrawnTest::of(&trial.spec), feature, sighting, steps_before, uses: 0 });
        }

        if self.entries.len() > MAX_ENTRIES {
            let most_worn = (0..self.entries.len()).max_by_key(|index| self.wear(*index));
            most_worn.map(|index| self.entries.swap_remove(index));
        }
    }

    /// Keeps a test that has failed.
    pub(super) fn add_failure(&mut self, spec: &TestSpec) {
        let test = DrawnTest::of(spec);
        self.failures.retain(|other| *other != test);
        self.failures.insert(0, test);
        self.failures.truncate(MAX_FAILURES);
    }

    /// Chooses a test whose feature is still rare, and that was seldom used.
    pub(super) fn choose(&mut self, space: &SearchSpace, rng: &mut ChaCha8Rng) -> Option<Entry> {
        if self.entries.is_empty() {
            return None;
        }

        let drawn = (0..TOURNAMENT).map(|_| rng.random_range(0..self.entries.len()));
        let index = drawn.filter(|index| self.entries[*index].fits(space)).min_by_key(|index| self.wear(*index))?;
        self.entries[index].uses += 1;
        Some(self.entries[index].clone())
    }

    fn wear(&self, index: usize) -> u64 {
        let entry = &self.entries[index];
        entry.uses + self.features.get(&entry.feature).copied().unwrap_or_default()
    }

    pub(super) fn features(&self) -> usize {
        self.features.len()
    }

    pub(super) fn tests(&self) -> usize {
        self.entries.len()
    }

    /// Estimates the number of features that further runs could show, from those that one run and two runs had.
    ///
    /// This is the estimator Chao2 with its correction of bias, as Böhme applies it to fuzzing in "STADS: Software
    /// Testing as Species Discovery", 2018. It is a lower bound.
    pub(super) fn unseen_features(&self) -> u64 {
        let with_runs = |count: u64| self.features.values().filter(|runs| **runs == count).count() as u64;
        let once = with_runs(1);
        once * once.saturating_sub(1) / (2 * (with_runs(2) + 1))
    }
}

impl Entry {
    fn fits(&self, space: &SearchSpace) -> bool {
        (1..=self.test.script.len()).contains(&self.steps_before) && self.test.fits(space)
    }
}
