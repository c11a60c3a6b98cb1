//! A sweep: one test in simulation with every seed of a range, and its failures grouped by their fingerprints.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use grudge_checkers::verdict::Verdict;
use jiff::Timestamp;

use super::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::report::{CheckRecord, Triage};
use crate::run::sim;
use crate::spec::TestSpec;
use crate::store::RunFolder;

/// The number of failing seeds whose run folders are kept. After them, only the first of each fingerprint is.
const MAX_KEPT: usize = 20;

/// The settings of a sweep.
pub(crate) struct Sweep<'a> {
    /// The test; its own seed is not used.
    pub(crate) spec: &'a TestSpec,
    /// Number of seeds that run in parallel.
    pub(crate) jobs: usize,
    /// The folder below which failing runs are kept.
    pub(crate) store: &'a Path,
    /// Called after each seed with the number of seeds so far, and the number of those that were not valid.
    pub(crate) on_progress: &'a (dyn Fn(u64, usize) + Sync),
    /// Called at once for each seed that is not valid, with the results of its checks.
    pub(crate) on_failure: &'a (dyn Fn(&SeedResult, &[CheckRecord]) + Sync),
}

/// The result of one seed.
pub(crate) struct SeedResult {
    pub(crate) seed: u64,
    pub(crate) verdict: Verdict,
    /// The checks that failed.
    pub(crate) kind: Findings,
    pub(crate) triage: Option<Triage>,
    /// The run folder, if it was kept.
    pub(crate) folder: Option<RunFolder>,
    pub(crate) operations: u64,
    /// Duration in simulated time.
    pub(crate) simulated: Duration,
    /// The digest of its history and its schedule.
    pub(crate) digest: u32,
}

/// The seeds that fail alike.
pub(crate) struct FailureGroup<'a> {
    pub(crate) triage: &'a Triage,
    /// Never empty, and in the order of the seeds.
    pub(crate) seeds: Vec<&'a SeedResult>,
}

/// The counts that the threads of a sweep share.
#[derive(Default)]
struct Tally {
    done: u64,
    /// The number of failing seeds, by fingerprint.
    failed: BTreeMap<String, usize>,
}

impl Sweep<'_> {
    /// Runs the seeds, and returns their results in order. Ctrl-C ends the sweep early.
    pub(crate) fn run(&self, seeds: Range<u64>) -> Result<Vec<SeedResult>, Failure> {
        let tally = Mutex::default();
        trials::run(seeds, self.jobs, Budget::UNLIMITED, |seed| self.run_seed(seed, &tally).map(ControlFlow::Continue))
    }

    fn run_seed(&self, seed: u64, tally: &Mutex<Tally>) -> Result<SeedResult, Failure> {
        let spec = TestSpec { seed, ..self.spec.clone() };
        let run = sim::run(&spec)?;
        let mut result = SeedResult {
            seed,
            verdict: run.verdict(),
            kind: Findings::of(&run.judgements),
            triage: Triage::of(&spec.name(), &run.judgements, 0.0),
            folder: None,
            operations: run.operations(),
            simulated: run.simulated,
            digest: run.digest()?,
        };

        let keep = self.count(result.triage.as_ref(), tally);
        if result.verdict != Verdict::Valid {
            if keep {
                result.folder = Some(run.save(&spec, Timestamp::now(), self.store)?.folder);
            }
            (self.on_failure)(&result, &run.judgements);
        }

        Ok(result)
    }

    /// Counts a seed. Returns true to keep its run: it is one of the first that fail, or the first of its kind.
    fn count(&self, triage: Option<&Triage>, tally: &Mutex<Tally>) -> bool {
        let mut tally = tally.lock().expect("no holder panics");
        tally.done += 1;
        let alike = triage.map(|triage| {
            let count = tally.failed.entry(triage.fingerprint.clone()).or_default();
            *count += 1;
            *count
        });

        // The lock is still held, so that the numbers shown never go backwards.
        let failed = tally.failed.values().sum();
        (self.on_progress)(tally.done, failed);

        alike.is_some_and(|alike| alike == 1 || failed <= MAX_KEPT)
    }
}

/// Groups the seeds that are not valid by their fingerprints.
pub(crate) fn groups(results: &[SeedResult]) -> Vec<FailureGroup<'_>> {
    let mut groups = BTreeMap::new();
    for result in results {
        let Some(triage) = &result.triage else { continue };
        let group = groups.entry((triage.class, &triage.shape)).or_insert(FailureGroup { triage, seeds: Vec::new() });
        group.seeds.push(result);
    }

    groups.into_values().collect()
}

/// Returns a checksum of all histories, by which two sweeps can be compared.
pub(crate) fn checksum(results: &[SeedResult]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    for result in results {
        hasher.update(&result.digest.to_be_bytes());
    }
    hasher.finalize()
}
