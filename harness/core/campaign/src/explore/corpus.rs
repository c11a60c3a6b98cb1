//! The corpus: all features seen so far, and the tests that showed them first. It is kept in the store, so that a
//! search goes on from the last one with the same options.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_testbed::nemesis::episodes::Approach;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use grudge_testbed::store::json;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::Mechanism;
use super::behaviour::{Feature, Moment};
use super::drawn_test::DrawnTest;
use super::measurements::Measurements;
use super::occasions::has_short_episodes;
use super::recording::Essence;
use super::sources::checklist::AttemptCounts;
use super::space::SearchSpace;

/// The most tests that are kept, since the whole file is written every minute. Those whose feature has become the most
/// common go first.
const MAX_ENTRIES: usize = 3_000;
/// The most failing tests that are kept. The next search runs them all before it draws any.
const MAX_FAILURES: usize = 20;
/// A way that costs so much more than another is as unattractive as one that was used once more.
const COST_OF_A_USE: u64 = 20;
/// A way replaces an unused one only if it is so many times cheaper, since costs are rough estimates.
const CHEAPER_BY: u64 = 2;
/// The number of tests of which the most promising is chosen. With only a few, the others get their turn, too.
const TOURNAMENT: usize = 4;

/// The way to a moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Entry {
    feature: Feature,
    /// The test, without its script.
    pub(super) test: DrawnTest,
    pub(super) approach: Approach,
    /// An estimate of the work that it takes to get there.
    cost: u64,
    /// The number of tests that were made of the moment.
    uses: u64,
    /// The number of those that took this way.
    uses_of_way: u64,
}

/// The memory of all searches of a system with the same options.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Corpus {
    pub(super) runs: u64,
    /// The number of runs that took the next workload in turn.
    pub(super) turns: usize,
    /// The number of runs with each feature.
    features: BTreeMap<Feature, u64>,
    /// In the order of their features.
    #[expect(clippy::vec_box, reason = "they are large, and are inserted in the middle")]
    entries: Vec<Box<Entry>>,
    /// Tests that have failed, which the next search runs first.
    pub(super) failures: Vec<DrawnTest>,
    #[serde(default, rename = "crash-points", skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) attempts: AttemptCounts,
    /// What the last search has measured, by the command that runs a test in its world.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    measured: BTreeMap<String, KeptMeasurements>,
}

#[derive(Clone, Serialize, Deserialize)]
struct KeptMeasurements {
    /// A hash of the system's description and release.
    system: u32,
    values: Measurements,
}

impl Corpus {
    /// Returns the file of a search's corpus in the folder of its system.
    ///
    /// The options that shape its tests are part of the name. Otherwise a search with `--timeout 1ms` would leave
    /// failing tests for all later ones.
    pub(super) fn path(folder: &Path, space: &SearchSpace, without: &[Mechanism]) -> Result<PathBuf> {
        let base = space.base();
        let given = DrawnTest::without_script(&TestSpec { seed: 0, rate: space.requested_rate, ..base.clone() });
        let times = (base.ttl, base.recovery, base.fault_gap, base.fault_hold);
        let options =
            json::compact(&(given, times, space.is_fixed(), without)).context("cannot name the corpus")?.into_bytes();
        Ok(folder.join(format!("corpus-{:08x}.json", crc32fast::hash(&options))))
    }

    /// Counts the failing tests in the corpora beside this one, which searches with other options have left.
    pub(super) fn failures_beside(own: &Path) -> usize {
        let is_other_corpus = |path: &PathBuf| path != own && path.extension().is_some_and(|it| it == "json");
        let read = |path: PathBuf| serde_json::from_slice::<Corpus>(&fs::read(path).ok()?).ok();

        let files = fs::read_dir(own.with_file_name("")).into_iter().flatten().flatten().map(|file| file.path());
        files.filter(is_other_corpus).filter_map(read).map(|corpus| corpus.failures.len()).sum()
    }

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

    /// Writes it, together with what other searches have saved meanwhile. A search that is killed leaves the old file.
    pub(super) fn save(&self, path: &Path) -> Result<()> {
        let advice = || format!("cannot write {}: {}", path.display(), store::ADVICE);
        let folder = File::open(path.with_file_name(".")).with_context(advice)?;
        folder.lock().with_context(advice)?;

        let mut merged = self.clone();
        merged.merge(Corpus::read(path)?);

        let temporary = path.with_extension("tmp");
        store::write(&temporary, json::compact(&merged).context("cannot write the corpus as JSON")?.as_bytes())?;
        fs::rename(&temporary, path).with_context(advice)
    }

    /// Adds the corpora with the name of `own` in these stores, which stay as they are. Returns their number.
    pub(super) fn merge_stores(&mut self, own: &Path, stores: &[PathBuf]) -> usize {
        let store = own.ancestors().nth(2).expect("a corpus lies in a folder of its store");
        let name = own.strip_prefix(store).expect("it is an ancestor");

        let mut merged = 0;
        for path in stores.iter().map(|store| store.join(name)) {
            // A shard that has failed must not cost the next night's search.
            match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
                Ok(other) => {
                    self.merge(other);
                    merged += 1;
                }
                Err(error) => tracing::warn!(
                    "{} is not merged: {error}; only a search with the same options writes it",
                    path.display()
                ),
            }
        }
        merged
    }

    /// Returns what the last search of the same system in the same world has measured.
    pub(super) fn measurements(&self, space: &SearchSpace) -> Option<Measurements> {
        self.measured
            .get(space.world.command())
            .filter(|kept| kept.system == space.system_hash())
            .map(|kept| kept.values)
    }

    pub(super) fn keep_measurements(&mut self, space: &SearchSpace, values: Measurements) {
        self.measured
            .insert(space.world.command().to_owned(), KeptMeasurements { system: space.system_hash(), values });
    }

    /// Adds what only another corpus has. Both may stem from the same one, so of two counts the higher holds.
    fn merge(&mut self, other: Corpus) {
        self.runs = self.runs.max(other.runs);
        self.turns = self.turns.max(other.turns);
        keep_higher_counts(&mut self.features, other.features);
        keep_higher_counts(&mut self.attempts, other.attempts);

        for (world, kept) in other.measured {
            self.measured.entry(world).or_insert(kept);
        }

        for entry in other.entries {
            if self.entries.len() < MAX_ENTRIES
                && let Err(index) = self.entries.binary_search_by_key(&entry.feature, |own| own.feature)
            {
                self.entries.insert(index, entry);
            }
        }

        for test in other.failures {
            if self.failures.len() < MAX_FAILURES && !self.failures.contains(&test) {
                self.failures.push(test);
            }
        }
    }

    /// Counts the features of a run, and keeps the ways to its moments. Returns true if a feature is new.
    pub(super) fn absorb(&mut self, essence: &Essence) -> bool {
        self.runs += 1;
        let known = self.features.len();
        for feature in &essence.behaviour.features {
            *self.features.entry(*feature).or_default() += 1;
        }

        // Only scripts of episodes can be varied. Each of them opens after a calm, and ends with the main phase.
        let opens_in_calm = essence.spec.script.first().is_some_and(|step| step.calm().is_some());
        let is_drawn = opens_in_calm && has_short_episodes(&essence.spec);
        let is_in_reach = |moment: &&Moment| is_drawn && moment.at < essence.spec.time.unsigned_abs();
        for moment in essence.behaviour.moments.iter().filter(is_in_reach) {
            self.offer(essence, moment);
        }

        self.drop_most_worn();
        self.features.len() > known
    }

    /// Drops the entries beyond the limit. Their wear takes long to find out, so a tenth more go at once.
    fn drop_most_worn(&mut self) {
        if self.entries.len() <= MAX_ENTRIES {
            return;
        }

        self.entries.sort_by_cached_key(|entry| entry.wear(&self.features));
        self.entries.truncate(MAX_ENTRIES - MAX_ENTRIES / 10);
        self.entries.sort_by_cached_key(|entry| entry.feature);
    }

    /// Keeps the way to a moment if it is the first, or cheaper than the known one.
    fn offer(&mut self, essence: &Essence, moment: &Moment) {
        let cost = essence.cost_until(moment.at);
        let place = self.entries.binary_search_by_key(&moment.feature, |entry| entry.feature);

        // Two ways to a moment differ in what no feature tells, so one that was often taken yields to a dearer one.
        let is_wanted = match place.map(|index| &self.entries[index]) {
            Ok(known) => CHEAPER_BY * cost < known.cost.saturating_mul(1 + known.uses_of_way),
            Err(_) => self.entries.len() < MAX_ENTRIES || self.features[&moment.feature] == 1,
        };
        if !is_wanted {
            return;
        }

        let Some(entry) = Entry::new(essence, moment, cost) else { return };
        match place {
            Ok(index) => *self.entries[index] = Entry { uses: self.entries[index].uses, ..entry },
            Err(index) => self.entries.insert(index, Box::new(entry)),
        }
    }

    /// Keeps a test that has failed.
    pub(super) fn add_failure(&mut self, spec: &TestSpec) {
        let test = DrawnTest::of(spec);
        self.failures.retain(|other| *other != test);
        self.failures.insert(0, test);
        self.failures.truncate(MAX_FAILURES);
    }

    /// Chooses a moment that is still rare and was seldom used, among those that fit.
    pub(super) fn choose(&mut self, fits: impl Fn(&Entry) -> bool, rng: &mut ChaCha8Rng) -> Option<Entry> {
        if self.entries.is_empty() {
            return None;
        }

        let drawn = (0..TOURNAMENT).map(|_| rng.random_range(0..self.entries.len()));
        let fitting = drawn.filter(|index| fits(&self.entries[*index]));
        let index = fitting.min_by_key(|index| self.entries[*index].wear(&self.features))?;

        let entry = &mut self.entries[index];
        entry.uses += 1;
        entry.uses_of_way += 1;
        Some(Entry::clone(entry))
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

fn keep_higher_counts<K: Ord, Count: Copy + Ord>(own: &mut BTreeMap<K, Count>, other: BTreeMap<K, Count>) {
    for (key, count) in other {
        let kept = own.entry(key).or_insert(count);
        *kept = count.max(*kept);
    }
}

impl Entry {
    fn new(essence: &Essence, moment: &Moment, cost: u64) -> Option<Entry> {
        let times = &essence.behaviour.times[&moment.cue][..=moment.earlier];
        Some(Entry {
            feature: moment.feature,
            test: DrawnTest::without_script(&essence.spec),
            approach: Approach::to(&moment.cue, times, &essence.spec.script, &essence.schedule)?,
            cost,
            uses: 0,
            uses_of_way: 0,
        })
    }

    /// Returns how little it promises, given the number of runs with each feature.
    fn wear(&self, features: &BTreeMap<Feature, u64>) -> u64 {
        self.uses + features.get(&self.feature).map_or(0, |runs| runs.isqrt()) + self.cost / COST_OF_A_USE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_searches_that_share_a_file_keep_each_others_failures() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("corpus.json");
        let test: TestSpec = toml::from_str("system = 'raft'").expect("a test");

        for seed in [1, 2] {
            let mut corpus = Corpus::default();
            corpus.add_failure(&TestSpec { seed, ..test.clone() });
            corpus.save(&path).expect("it is written");
        }
        assert_eq!(Corpus::read(&path).expect("it is read").failures.len(), 2);
    }
}
