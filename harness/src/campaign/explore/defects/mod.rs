//! Turns the discoveries of a search into distinct defects, each with a small test and an explanation.
//!
//! One defect shows in many ways: each workload has its own checks. A discovery is counted to an earlier defect if its
//! run also has that defect's symptom, or if that defect's faults alone cause it. Every discovery keeps its own run all
//! the same, so a second defect that the same faults expose is not lost.

mod episodic;
mod exact;

use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::discovery::Discovery;
use super::{Exploration, Progress};
use crate::campaign::shrink::{Reliability, ShrunkTest};
use crate::campaign::symptom::Symptom;
use crate::console::exit::Failure;
use crate::lab::{Budget, Lab};
use crate::report::Results;
use crate::report::explanation::{Explanation, Tries};
use crate::spec::TestSpec;
use crate::spec::require::Require;
use crate::store::{self, RunFolder};

/// A defect, as the report has it.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Defect {
    /// The ways in which it has shown, the first one first.
    pub(super) signs: Vec<Sign>,
    /// The smallest test that shows it, if one was found in time.
    pub(super) small: Option<SmallTest>,
}

/// One way in which a defect has shown.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Sign {
    pub(super) symptoms: Vec<Symptom>,
    pub(super) workload: String,
    /// The number of the first run with it.
    pub(super) first_run: u64,
    /// The seconds from the beginning of the search to the end of that run.
    pub(super) seconds: f64,
    /// The number of runs with it.
    pub(super) runs: u64,
    /// The folder of the first.
    pub(super) run: String,
}

/// A shrunk test.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct SmallTest {
    pub(super) file: String,
    /// The folder of a run in which it has failed.
    pub(super) run: String,
    /// Its runs with other seeds.
    pub(super) tries: Tries,
    pub(super) explanation: Option<Explanation>,
    #[serde(skip)]
    pub(super) spec: TestSpec,
}

/// The result of shrinking a discovery.
struct Reduction {
    spec: TestSpec,
    folder: RunFolder,
    tries: Tries,
    explanation: Option<Explanation>,
}

/// Groups and shrinks the discoveries, within the budget. Files are written to `folder`.
pub(super) fn of(
    discoveries: Vec<Discovery>,
    settings: &Exploration<'_>,
    lab: &mut Lab,
    folder: &Path,
    budget: Budget,
) -> Result<Vec<Defect>, Failure> {
    let mut defects: Vec<Defect> = Vec::new();
    let count = discoveries.len();

    for (index, discovery) in discoveries.into_iter().enumerate() {
        let sign = Sign::of(&discovery);
        if let Some(same) = find_same(&discovery, &defects, lab, budget)? {
            defects[same].signs.push(sign);
            continue;
        }

        // Most later discoveries are signs of the same defect, so the first gets the larger part of the time.
        let share = if index + 1 == count { budget.left() } else { budget.left() / 3 * 2 };
        (settings.on_progress)(Progress::Shrinking { symptom: discovery.symptom() });
        let reduction = if share.is_zero() {
            None
        } else if lab.abilities().repeats_exactly {
            exact::reduce(&discovery, lab, share, folder)?
        } else {
            episodic::reduce(&discovery, lab, Budget::of(share), folder)?
        };

        let file = folder.join(format!("defect-{}.toml", defects.len() + 1));
        let small = reduction.map(|reduction| SmallTest::write(reduction, &file, lab)).transpose()?;
        defects.push(Defect { signs: vec![sign], small });
    }

    Ok(defects)
}

/// Returns the index of the defect of which a discovery is a sign.
fn find_same(
    discovery: &Discovery,
    defects: &[Defect],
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
            && lab.abilities().is_cheap
            && budget.fits(Duration::ZERO)
            && exact::is_caused_by(discovery, &small.spec, lab)?
        {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

impl Sign {
    fn of(discovery: &Discovery) -> Sign {
        Sign {
            symptoms: discovery.symptoms.clone(),
            workload: discovery.spec.workload.clone(),
            first_run: discovery.number,
            seconds: discovery.after.as_secs_f64(),
            runs: discovery.runs,
            run: store::relative(discovery.folder.path()),
        }
    }
}

impl SmallTest {
    fn write(
        Reduction { mut spec, folder, tries, explanation }: Reduction,
        file: &Path,
        lab: &Lab,
    ) -> Result<SmallTest, Failure> {
        let reliability = match lab.abilities().repeats_exactly {
            true => Reliability::Simulated { other_seeds: tries },
            false => Reliability::WhileChosen(tries),
        };

        // It has few operations, and should be valid once the defect is mended. A number that the user has set stays.
        if spec.require.ok == Require::default().ok {
            spec.require.ok = 1;
        }

        let judgements = Results::read(&folder)?.judgements;
        ShrunkTest { spec: spec.clone(), judgements, reliability }.write(file)?;

        if let Some(explanation) = &explanation {
            explanation.attach_to(&folder)?;
        }
        Ok(SmallTest { file: store::relative(file), run: store::relative(folder.path()), tries, explanation, spec })
    }
}
