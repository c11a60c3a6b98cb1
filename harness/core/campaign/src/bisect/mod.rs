//! Bisection: the release of a system in which the verdict of a test has changed.

mod search;

use std::path::{Path, PathBuf};
use std::str::FromStr;

use grudge_checkers::verdict::Verdict;
use grudge_lab::{Budget, Campaign, Job, Lab, Trial};
use grudge_reports::overall;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::finding::Finding;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::Version;
pub use search::Counts;
use search::{Search, Step};
use serde::Serialize;

const INTERRUPTED: &str = "the search was interrupted";

/// Two releases, and all between them.
#[derive(Clone, Debug)]
pub struct ReleaseRange {
    oldest: Version,
    newest: Version,
}

impl FromStr for ReleaseRange {
    type Err = String;

    fn from_str(text: &str) -> Result<ReleaseRange, String> {
        let (oldest, newest) = text.split_once("..").ok_or("expected two releases, as in 3.4.3..3.5.1")?;
        let range = ReleaseRange { oldest: oldest.parse()?, newest: newest.parse()? };
        if range.oldest < range.newest { Ok(range) } else { Err("the older release comes first".to_owned()) }
    }
}

/// The settings of a bisection.
pub struct Bisection<'a> {
    pub spec: &'a TestSpec,
    pub range: &'a ReleaseRange,
    /// The findings of which one makes a hit; any violation if there are none.
    pub findings: &'a [Finding],
    /// The chance that the answer may have of resting on luck.
    pub doubt: f64,
    /// The most runs of each end before one of them hits.
    pub tries: u32,
    /// The folder in which its lab keeps the runs.
    pub store: &'a Path,
}

/// The result of one run.
pub enum RunResult {
    Hit(String),
    Miss,
    Undecided(String),
}

/// The runs of one release.
#[derive(Debug, Serialize)]
pub struct ReleaseRuns {
    pub release: Version,
    #[serde(flatten)]
    pub counts: Counts,
    /// The folder below which they are.
    pub folder: PathBuf,
}

/// The answer of a bisection.
#[derive(Debug, Serialize)]
#[serde(tag = "answer", rename_all = "kebab-case")]
pub enum Answer {
    /// The newer of two neighbours has no hit. `doubt` is the chance that an affected release misses so often.
    Repaired {
        affected: Version,
        clean: Version,
        doubt: f64,
    },
    /// The older of two neighbours has none.
    Introduced {
        affected: Version,
        clean: Version,
        doubt: f64,
    },
    Unknown {
        reason: String,
    },
}

/// The outcome of a bisection.
#[derive(Debug, Serialize)]
pub struct BisectionReport {
    #[serde(flatten)]
    pub answer: Answer,
    /// All releases of the range, oldest first.
    pub releases: Vec<ReleaseRuns>,
}

/// A bisection that is under way.
struct Progress<'a> {
    bisection: &'a Bisection<'a>,
    releases: &'a [Version],
    search: Search,
    /// The number of runs that have begun.
    begun: u32,
    on_run: &'a dyn Fn(&Version, &RunResult),
}

/// Runs side by side all try the release that is wanted when they begin. None is cut short when the answer seems known:
/// hits may take longer than misses, and leaving them out would make a release look clean.
impl<'a> Campaign for Progress<'a> {
    type Essence = Trial;

    fn next(&mut self) -> Option<Job> {
        let Step::Run(index) = self.search.next() else { return None };
        let test = self.bisection.test_of(&self.releases[index], self.begun);

        self.begun += 1;
        Some(Job { label: index, ..Job::from(test) })
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Trial, Failure> + Send + use<'a> {
        Ok
    }

    fn absorb(&mut self, job: Job, outcome: Result<Trial, Failure>) -> Result<(), Failure> {
        if interrupt::requested() {
            return Ok(());
        }

        // A release that cannot be installed or started has no verdict, and does not end the search.
        let result = match outcome {
            Ok(trial) => self.bisection.judge(&trial),
            Err(failure) => RunResult::Undecided(failure.to_string()),
        };
        (self.on_run)(&self.releases[job.label], &result);

        let counts = &mut self.search.counts[job.label];
        match result {
            RunResult::Hit(_) => counts.hits += 1,
            RunResult::Miss => counts.misses += 1,
            RunResult::Undecided(_) => counts.undecided += 1,
        }
        Ok(())
    }
}

impl Bisection<'_> {
    /// Runs the test until the answer is known or Ctrl-C is pressed, and calls `on_run` after each run.
    pub fn run(&self, lab: &mut Lab, on_run: &dyn Fn(&Version, &RunResult)) -> Result<BisectionReport, Failure> {
        let releases = self.releases(lab)?;
        let search = Search { counts: vec![Counts::default(); releases.len()], doubt: self.doubt, tries: self.tries };

        let mut progress = Progress { bisection: self, releases: &releases, search, begun: 0, on_run };
        lab.run(&mut progress, Budget::UNLIMITED)?;
        let Progress { search, begun, .. } = progress;

        // The runs that Ctrl-C has cut short might have been hits.
        let has_lost_runs = begun > search.counts.iter().map(Counts::runs).sum();
        let answer = match has_lost_runs {
            true => Answer::Unknown { reason: INTERRUPTED.to_owned() },
            false => self.answer(search.next(), &releases),
        };

        let runs = |(release, counts)| ReleaseRuns { folder: self.folder(&release), release, counts };
        Ok(BisectionReport { answer, releases: releases.into_iter().zip(search.counts).map(runs).collect() })
    }

    /// Returns the two ends, and the releases that the system file lists between them.
    fn releases(&self, lab: &Lab) -> Result<Vec<Version>, Failure> {
        let ReleaseRange { oldest, newest } = self.range.clone();
        for end in [&oldest, &newest] {
            let test = self.test_of(end, 0);
            let workload = lab.world().workload(&test)?;
            for finding in self.findings {
                test.check_finding(finding, &workload)
                    .map_err(|why| Failure::BadArguments(format!("--finding {why}")))?;
            }
        }

        let mut releases = self.spec.system.description()?.releases().listed();
        releases.retain(|release| oldest < *release && *release < newest);
        releases.extend([oldest, newest]);
        Ok(releases.into_iter().collect())
    }

    /// Returns the test of a release. Each run has another seed, so that their misses are independent.
    fn test_of(&self, release: &Version, number: u32) -> TestSpec {
        let seed = (self.spec.seed + u64::from(number)) & i64::MAX.unsigned_abs();
        TestSpec { system: self.spec.system.at_release(release), seed, ..self.spec.clone() }
    }

    fn folder(&self, release: &Version) -> PathBuf {
        self.store.join(self.test_of(release, 0).name())
    }

    fn judge(&self, trial: &Trial) -> RunResult {
        let shape = trial.triage().map(|triage| triage.shape).unwrap_or_default();
        let is_found = |finding: &&Finding| trial.judgements().iter().any(|record| finding.is_in(record));
        if let Some(finding) = self.findings.iter().find(is_found) {
            return RunResult::Hit(finding.to_string());
        }

        // Another violation may have ended the run, or its check, before the wanted one could show.
        match overall(trial.judgements()) {
            Verdict::Valid => RunResult::Miss,
            Verdict::Invalid { .. } if self.findings.is_empty() => RunResult::Hit(shape),
            Verdict::Invalid { .. } => {
                RunResult::Undecided(format!("another finding, which --known sets aside: {shape}"))
            }
            Verdict::Unknown { reason } => RunResult::Undecided(reason),
        }
    }

    fn answer(&self, step: Step, releases: &[Version]) -> Answer {
        let ReleaseRange { oldest, newest } = self.range;
        let reason = match step {
            Step::Found { affected, clean, doubt } => {
                let is_repaired = affected < clean;
                let affected = releases[affected].clone();
                let clean = releases[clean].clone();
                return match is_repaired {
                    true => Answer::Repaired { affected, clean, doubt },
                    false => Answer::Introduced { affected, clean, doubt },
                };
            }
            Step::Run(_) => INTERRUPTED.to_owned(),
            Step::BothEnds => format!("both {oldest} and {newest} are affected; --finding tells two defects apart"),
            Step::NeitherEnd => {
                format!("neither {oldest} nor {newest} was affected in {} runs; more --tries may help", self.tries)
            }
            Step::UndecidedEnd(end) => format!("the runs of {} have no verdict", releases[end]),
        };
        Answer::Unknown { reason }
    }
}
