//! The faults and settings that a violation needs: a [smallest set](subsets) of its faults, the faults that can take
//! the place of one of those, and the unusual settings without which it does not come back.
//!
//! Only a failed run shows that something is not needed. The set that is named has itself failed, and is written as a test.

use std::path::Path;

use grudge_reports::explanation::{Need, Needs, Substitute, Tries};
use grudge_reports::test_text;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::program;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;

use super::Inquiry;
use super::experiments::Experiments;
use super::reproduction::Reproduction;
use super::subsets::{self, Oracle};
use crate::shrink::{self, Goal, omissions};

/// The name of the test with the smallest set of faults, in the folder of the run.
const TEST_FILE: &str = "explained.toml";

/// A test that fails rarely gets up to so many times as many tries without each fault, to tell need from luck.
const MORE_TRIES: u32 = 4;

/// Explains a recorded run. Returns none if its faults do not show the symptom again, or the time ends before any
/// was left out.
pub fn of_run(spec: &TestSpec, schedule: &Schedule, inquiry: Inquiry<'_>) -> Result<Option<Needs>, Failure> {
    let Inquiry { symptom, tries, lab, budget, folder, on_progress, .. } = inquiry;
    let goal = Goal::Symptom(symptom.clone());
    let command = lab.world().command();

    for reproduction in Reproduction::all(spec, schedule) {
        let mut experiments = Experiments::new(&reproduction, lab, &goal, budget, on_progress);
        if !experiments.fails(&reproduction.indices(), tries)? {
            continue;
        }

        let (needs, test) = find(&reproduction, &mut experiments, tries)?;
        if needs.is_untried() && !test.script.is_empty() {
            return Ok(None);
        }

        write(&test, &folder.join(TEST_FILE), command)?;
        return Ok(Some(needs));
    }
    Ok(None)
}

/// Returns what a reproduction that has failed needs, and its test with only those faults.
fn find(
    reproduction: &Reproduction,
    experiments: &mut Experiments<'_>,
    tries: u32,
) -> Result<(Needs, TestSpec), Failure> {
    let all = reproduction.indices();
    let mut smallest = subsets::smallest(&all, tries, experiments)?;

    // The rarer the failure is, the more runs have to pass before a fault counts as needed.
    let (whole, enough) = loop {
        let whole = rate(&smallest, experiments, tries)?;
        let enough = whole.runs_beyond_luck().clamp(tries, tries * MORE_TRIES);

        let fewer = subsets::reduced(&smallest, enough, experiments)?;
        if fewer == smallest {
            break (whole, enough);
        }
        smallest = fewer;
    };

    let test = experiments.test(&smallest);
    let settings = settings(&test, experiments, enough)?;

    let spare: Vec<usize> = all.into_iter().filter(|fault| !smallest.contains(fault)).collect();
    let mut parts = Vec::new();
    for &fault in &smallest {
        let instead = subsets::substitutes(&smallest, fault, &spare, tries, experiments)?;
        let substitute = |faults: Vec<usize>| Substitute {
            part: reproduction.describe(faults[0]),
            kind: reproduction.kind(faults[0]).to_owned(),
            with: faults[1..].iter().map(|other| reproduction.describe(*other)).collect(),
        };

        let rest = subsets::without(&smallest, fault);
        parts.push(Need {
            part: reproduction.describe(fault),
            kind: Some(reproduction.kind(fault).to_owned()),
            without: experiments.tries(&rest),
            others: experiments.others(&rest),
            instead: instead.into_iter().map(substitute).collect(),
        });
    }
    parts.extend(settings);

    let left_out = spare.into_iter().map(|fault| reproduction.describe(fault)).collect();
    Ok((Needs { whole, parts, left_out, test: Some(TEST_FILE.to_owned()), curves: Vec::new() }, test))
}

/// Measures how often a set of faults fails that has done so before.
fn rate(faults: &[usize], experiments: &mut Experiments<'_>, tries: u32) -> Result<Tries, Failure> {
    let measured = experiments.measure(&experiments.test(faults), tries)?.checked_tries();
    if measured.failed > 0 {
        return Ok(measured);
    }

    // The failure for which it was chosen is then the only one.
    let before = experiments.tries(faults);
    Ok(Tries { failed: before.failed, runs: before.runs + measured.runs })
}

/// Leaves out the unusual settings of a test one after another. One that is not needed stays out, as a fault does.
fn settings(test: &TestSpec, experiments: &mut Experiments<'_>, tries: u32) -> Result<Vec<Need>, Failure> {
    let mut plainest = test.clone();
    let mut needs: Vec<Need> = Vec::new();

    loop {
        let mut omissions = omissions::of_settings(&plainest).into_iter();
        let Some(next) = omissions.find(|it| needs.iter().all(|need| need.part != it.part)) else { return Ok(needs) };

        let outcome = experiments.measure(&next.test, tries)?;
        let without = outcome.checked_tries();
        if without.failed > 0 {
            plainest = next.test;
        }
        needs.push(Need { others: outcome.others, ..Need::new(next.part, without) });
    }
}

fn write(test: &TestSpec, file: &Path, command: &str) -> Result<(), Failure> {
    let header = format!(
        "# The test of this run, with only the faults that its violation needs.\n# Run it with: {} {command} FILE\n\n",
        program::name()
    );
    shrink::write_test(test, file, |test| Ok(header + &test_text(test)?)).map(drop)
}
