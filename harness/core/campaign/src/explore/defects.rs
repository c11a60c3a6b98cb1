//! Turns the discoveries of a search into distinct defects, each with a small test and an explanation.
//!
//! One defect shows in many ways: each workload has its own checks. A discovery is counted to an earlier defect if its
//! run also has that defect's symptom, or if that defect's faults alone cause it. Every discovery keeps its own run all
//! the same, so a second defect that the same faults expose is not lost.
//!
//! In simulation, the small test is at worst the original one up to its violation. That of real processes repeats the
//! needed faults of the failing episode.

use std::path::Path;
use std::time::Duration;

use grudge_lab::{Budget, Lab};
use grudge_reports::explanation::{Explanation, Tries};
use grudge_run::FinishedRun;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use serde::Serialize;

use super::circumstances::Circumstances;
use super::discovery::Discovery;
use super::effort::Effort;
use super::{Exploration, Progress, real_runs, summary};
use crate::explain::odds;
use crate::shrink::attempts::{Attempts, Seeds};
use crate::shrink::{Goal, Origin, Original, Reliability, Shrinker};
use crate::symptom::Symptom;

/// Work that may take all the time leaves one in so many parts of it to the work that follows.
const PART_LEFT_OVER: u32 = 3;

/// A defect, as the report has it.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Defect {
    /// The ways in which it has shown. The small test is that of the first.
    pub(super) signs: Vec<Sign>,
    /// The smallest test that shows it, if one was found in time.
    pub(super) small: Option<SmallTest>,
    /// The runs on real processes of its small test, or else of its first one, if it is one of simulated programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) real_tries: Option<Tries>,
    #[serde(skip)]
    pub(super) has_real_counterpart: bool,
}

/// One way in which a defect has shown.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Sign {
    pub(super) symptoms: Vec<Symptom>,
    pub(super) workload: String,
    /// The source that has drawn the first test with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) source: Option<String>,
    /// The number of the first run with it.
    pub(super) first_run: u64,
    /// The seconds from the beginning of the search to the end of that run.
    pub(super) seconds: f64,
    /// The number of runs with it.
    pub(super) runs: u64,
    /// The folder of the first.
    pub(super) run: String,
    #[serde(skip)]
    pub(super) circumstances: Circumstances,
}

/// A shrunk test.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct SmallTest {
    pub(super) file: String,
    /// The folder of a run in which it has failed.
    pub(super) run: String,
    /// Its runs, or those with other seeds if its own repeats exactly.
    pub(super) tries: Tries,
    /// The first difference between two simulations of it, which should have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) difference: Option<String>,
    /// A copy of [`Defect::real_tries`], for programs that read the report.
    #[serde(skip_serializing_if = "Option::is_none")]
    real_tries: Option<Tries>,
    /// Set if the shrinking has ended before it had tried all its candidates.
    pub(super) is_out_of_time: bool,
    pub(super) explanation: Option<Explanation>,
    #[serde(skip)]
    pub(super) spec: TestSpec,
    /// Its size and how reliably it fails, and then its steps, in lines for people.
    pub(super) outline: Vec<String>,
    /// The command that runs it.
    pub(super) command: &'static str,
}

/// Groups and shrinks the discoveries, within the budget. Files are written to `folder`.
pub(super) fn of(
    mut discoveries: Vec<Discovery>,
    settings: &Exploration<'_>,
    effort: &Effort,
    lab: &mut Lab,
    folder: &Path,
    budget: Budget,
) -> Result<Vec<Defect>, Failure> {
    // The first sign of a defect gets the small test, which says more if it needs no loss of writes.
    discoveries.sort_by_key(|discovery| discovery.circumstances.weight());

    let mut defects: Vec<Defect> = Vec::new();
    let count = discoveries.len();

    for (index, discovery) in discoveries.into_iter().enumerate() {
        let sign = Sign::of(&discovery);
        if let Some(same) = find_same(&discovery, &defects, effort.grouping_seeds, lab, budget)? {
            defects[same].signs.push(sign);
            continue;
        }

        // Most later discoveries are signs of the same defect, so the first gets the larger part of the time.
        let share = if index + 1 == count { budget.left() } else { larger_part(budget.left()) };
        (settings.on_progress)(Progress::Shrinking { symptom: discovery.symptom() });

        let file = folder.join(format!("defect-{}.toml", defects.len() + 1));
        let own_budget = Budget::of(share);
        let small =
            if share.is_zero() { None } else { SmallTest::find(&discovery, lab, effort, share, &file, folder)? };

        let spec = small.as_ref().map_or(&discovery.spec, |small| &small.spec);
        let real_lab = real_runs::lab_for(spec, lab);
        let has_real_counterpart = real_lab.is_some();

        // A user who has granted no time for the findings wants the report at once.
        let real_lab = real_lab.filter(|_| settings.shrink != Some(Duration::ZERO));
        let real_tries = real_lab.and_then(|mut it| real_runs::of(spec, discovery.symptom(), &mut it, own_budget));

        let small = small.map(|small| SmallTest { real_tries, ..small });
        defects.push(Defect { signs: vec![sign], small, real_tries, has_real_counterpart });
    }

    Ok(defects)
}

/// Returns the index of the defect of which a discovery is a sign.
fn find_same(
    discovery: &Discovery,
    defects: &[Defect],
    seeds: u32,
    lab: &mut Lab,
    budget: Budget,
) -> Result<Option<usize>, Failure> {
    let shares_symptom = |defect: &Defect| {
        defect.signs.iter().flat_map(|sign| &sign.symptoms).any(|symptom| symptom.is_among(&discovery.all_symptoms))
    };
    if let Some(index) = defects.iter().position(shares_symptom) {
        return Ok(Some(index));
    }

    for (index, defect) in defects.iter().enumerate() {
        if let Some(small) = &defect.small
            && budget.fits(Duration::ZERO)
            && is_caused_by(discovery, &small.spec, seeds, lab)?
        {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

/// Returns true if the faults of a small test cause the symptom of a discovery, under its load and with one of so
/// many seeds.
fn is_caused_by(discovery: &Discovery, small: &TestSpec, seeds: u32, lab: &mut Lab) -> Result<bool, Failure> {
    let TestSpec { nodes, script, parameters, time, .. } = small.clone();
    let spec = TestSpec { nodes, script, parameters, time, faults: Vec::new(), ..discovery.spec.clone() };

    let goal = Goal::Symptom(discovery.symptom().clone());
    let mut attempts = Attempts::new(lab, &goal, Seeds::Measuring { count: seeds }, Budget::UNLIMITED);
    Ok(attempts.run_one(&spec)?.tries.failed > 0)
}

fn larger_part(time: Duration) -> Duration {
    time - time / PART_LEFT_OVER
}

impl Sign {
    fn of(discovery: &Discovery) -> Sign {
        Sign {
            symptoms: discovery.symptoms.clone(),
            workload: discovery.spec.workload.clone(),
            source: discovery.source.map(|source| source.to_string()),
            first_run: discovery.number,
            seconds: discovery.after.as_secs_f64(),
            runs: discovery.runs,
            run: store::relative(discovery.folder.path()),
            circumstances: discovery.circumstances.clone(),
        }
    }
}

impl SmallTest {
    /// Shrinks and explains a discovery in this time. Writes the test to `file`, and keeps its run below `store`.
    fn find(
        discovery: &Discovery,
        lab: &Lab,
        effort: &Effort,
        time: Duration,
        file: &Path,
        store: &Path,
    ) -> Result<Option<SmallTest>, Failure> {
        let budget = Budget::of(time);
        let symptom = discovery.symptom();

        // Branches and tries on real processes need some of the time.
        let mut branching = lab.branching().filter(|_| effort.measures_odds);
        let has_later_runs = branching.is_some() || lab.real_counterpart().is_some();
        let time = if has_later_runs { larger_part(time) } else { time };
        let mut shrinker = Shrinker::new(lab.another(), Goal::Symptom(symptom.clone()), Origin::Search, time);

        // The defect is reported with or without a small test.
        let original = Original { spec: &discovery.spec, schedule: &discovery.schedule, moment: discovery.moment };
        let end = shrinker.search(&original, &|_| {});
        let end = end.inspect_err(|failure| tracing::warn!("{symptom} could not be shrunk: {failure}"));
        let is_out_of_time = end.is_ok_and(|end| end.is_out_of_time);

        let needs = shrinker.needs();
        let Some(small) = shrinker.confirm(&|_| {})? else { return Ok(None) };
        small.write(file)?;

        let spec = small.spec().clone();
        let command = small.command;
        let reliability = small.reliability;
        let tries = match reliability {
            Reliability::Exact { other_seeds } => other_seeds,
            _ => reliability.tries(),
        };

        let FinishedRun { folder, results, .. } = small.keep_run(store)?;
        let difference = results.environment.world.and_then(|world| world.difference);

        // Without branches, the runs of the shrinking give the explanation.
        let explanation = match &mut branching {
            Some(branching) => odds::of_test(&spec, symptom, None, branching, budget)?.map(|odds| odds.explain(None)),
            None => needs,
        };
        if let Some(explanation) = &explanation {
            explanation.attach_to(&folder)?;
        }

        let outline = summary::outline(&spec, reliability, tries, difference.is_none());
        let run = store::relative(folder.path());
        Ok(Some(SmallTest {
            file: store::relative(file),
            run,
            tries,
            difference,
            real_tries: None,
            is_out_of_time,
            explanation,
            spec,
            outline,
            command,
        }))
    }
}
