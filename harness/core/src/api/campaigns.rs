//! Sweeps and searches from `cargo test`.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

use grudge_campaign::explore::LeftOut;
use grudge_campaign::series::SweepSummary;
use grudge_checkers::verdict::Verdict;
use grudge_reports::small_test;
use grudge_workloads::client::own::Error;
use serde::Deserialize;

use super::embedded::{Call, TestRun};

/// The result of a sweep or a search. It is displayed with the summary of one run for each failure.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Campaign {
    /// The worst verdict of its failures. A search that could check too little is `Unknown`.
    pub verdict: Verdict,
    /// The number of its runs, with those in which a search has measured the system.
    pub runs: u64,
    /// One for each way in which runs have failed.
    pub failures: Vec<CampaignFailure>,
    /// The faults and workloads that a search has not tried, in a sentence for each reason.
    pub left_out: Vec<String>,
}

/// The runs of a [`Campaign`] that have failed alike.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CampaignFailure {
    /// The first of them.
    pub run: TestRun,
    /// Their number.
    pub runs: u64,
    /// The file of a smaller test that fails in the same way, if one was found.
    pub small_test: Option<PathBuf>,
}

/// Simulates a test with each of these seeds, on all cores. The arguments are those of `grudge sim`, and the folders of
/// failing runs are kept as by [`test`](fn@crate::test).
///
/// # Errors
/// The arguments are invalid, or the harness has failed.
pub fn sweep<S: AsRef<str>>(seeds: Range<u64>, arguments: impl IntoIterator<Item = S>) -> Result<Campaign, Error> {
    if seeds.is_empty() {
        return Err(format!("the range {seeds:?} has no seed").into());
    }

    let mut call = Call::new("sim", arguments);
    call.refuse(&["--seed", "--seeds"], "a sweep, which has its seeds")?;
    call.add(format!("--seeds={}..{}", seeds.start, seeds.end));
    read_sweep(&call, seeds.end - seeds.start)
}

/// Searches a system for defects, with the arguments of `grudge explore`. Folders are kept as by
/// [`test`](fn@crate::test).
///
/// # Errors
/// The arguments are invalid, or the harness has failed.
pub fn explore<S: AsRef<str>>(arguments: impl IntoIterator<Item = S>) -> Result<Campaign, Error> {
    Search::read(&Call::new("explore", arguments))
}

impl Campaign {
    /// Gathers failures. Without any, the verdict is unknown if there is a doubt.
    fn of(runs: u64, failures: Vec<CampaignFailure>, doubt: Option<String>) -> Campaign {
        let unproven = doubt.map_or(Verdict::Valid, |reason| Verdict::Unknown { reason });
        let verdicts = failures.iter().map(|failure| failure.run.verdict.clone());
        Campaign { verdict: verdicts.fold(unproven, Verdict::worst), runs, failures, left_out: Vec::new() }
    }
}

impl fmt::Display for Campaign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for failure in &self.failures {
            writeln!(f, "{} of {} runs like this one:\n{}", failure.runs, self.runs, failure.run)?;
            if let Some(file) = &failure.small_test {
                writeln!(f, "small test: {}\n", file.display())?;
            }
        }

        for sentence in &self.left_out {
            writeln!(f, "left out: {sentence}")?;
        }

        write!(f, "verdict of all runs ({}): {}", self.runs, self.verdict.name())?;
        match &self.verdict {
            Verdict::Unknown { reason } => writeln!(f, ": {reason}"),
            _ => writeln!(f),
        }
    }
}

fn read_sweep(call: &Call, wanted: u64) -> Result<Campaign, Error> {
    let sweep: SweepSummary = serde_json::from_slice(&call.run()?)?;

    let mut failures = Vec::new();
    for failed in sweep.failures {
        let folder = failed.run.ok_or("the sweep has reported a failure without a run")?;
        let run = TestRun::read(folder.as_ref())?;
        let small_test = Some(run.folder.join(small_test::FILE_NAME)).filter(|file| file.exists());
        failures.push(CampaignFailure { run, runs: failed.seeds.len() as u64, small_test });
    }

    let doubt = format!("it was interrupted after {} of {wanted} seeds", sweep.seeds);
    Ok(Campaign::of(sweep.seeds, failures, (sweep.seeds < wanted).then_some(doubt)))
}

/// The few keys of `explore.json` that are needed here. Readers for all of its types would slow down the build.
#[derive(Deserialize)]
struct Search {
    coverage: Counted,
    defects: Vec<Defect>,
    outlook: Outlook,
    doubt: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Outlook {
    left_out: Vec<LeftOut>,
}

#[derive(Deserialize)]
struct Counted {
    runs: u64,
}

#[derive(Deserialize)]
struct Defect {
    signs: Vec<Sign>,
    small: Option<SmallTest>,
}

#[derive(Deserialize)]
struct Sign {
    runs: u64,
    run: PathBuf,
}

#[derive(Deserialize)]
struct SmallTest {
    file: PathBuf,
}

impl Search {
    fn read(call: &Call) -> Result<Campaign, Error> {
        let search: Search = serde_json::from_slice(&call.run()?)?;

        let mut failures = Vec::new();
        for Defect { signs, small } in search.defects {
            let first = signs.first().ok_or("the search has reported a defect without a run")?;
            failures.push(CampaignFailure {
                run: TestRun::read(&first.run)?,
                runs: signs.iter().map(|sign| sign.runs).sum(),
                small_test: small.map(|small| small.file.canonicalize()).transpose()?,
            });
        }

        let left_out = search.outlook.left_out.iter().map(LeftOut::sentence).collect();
        Ok(Campaign { left_out, ..Campaign::of(search.coverage.runs, failures, search.doubt) })
    }
}
