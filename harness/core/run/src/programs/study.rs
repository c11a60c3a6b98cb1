//! The runs of a campaign. They take two shortcuts, breakpoints and snapshots, on neither of which a finding may rest.

use std::fs;
use std::path::Path;

use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, EarlyEnd};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::spec::exhibit::ExhibitFiles;
use grudge_testbed::store::{self, SYSTEM_CALLS};

use super::order::Order;
use super::trunks::Trunks;
use super::{
    CHECK, Repetition, environment, first_difference, note_repetition, run_in_folder, run_order, supervise, world_file,
};
use crate::FinishedRun;
use crate::sim::Study;

/// One test of a study, with the means to run it.
#[derive(Clone, Copy)]
struct Subject<'a> {
    stop: &'a Stop,
    spec: &'a TestSpec,
    study: Study,
    store: &'a Path,
}

/// The first run of a test.
struct FirstRun<'a> {
    run: FinishedRun,
    /// Present if it has gone on from a snapshot of these.
    trunks: Option<&'a Trunks>,
}

/// Simulates a test with the additions of a study, and ends early on request.
///
/// A list of functions takes breakpoints, which a program may notice, and a snapshot may be restored wrongly. So a run
/// that fails is made again from its beginning and without breakpoints, and only that run counts. If the first has shown
/// a violation, only Ctrl-C ends the second early. A branch without a verdict is made again, too, until one with its start
/// has turned out right.
pub fn study(
    stop: &Stop,
    spec: &TestSpec,
    study: Study,
    store: &Path,
    trunks: Option<&Trunks>,
) -> Result<FinishedRun, Failure> {
    let subject = Subject { stop, spec, study, store };
    let first = match subject.run_first(trunks) {
        Err(_) if study.records_functions => return subject.run_plainly(None),
        first => first?,
    };

    if first.trunks.is_some() && study.audits_branch && !has_ended_early(&first.run, stop) {
        subject.audit(&first.run)?;
    }

    if subject.is_doubtful_branch(&first) || may_have_noticed_breakpoints(&first.run) {
        return subject.confirm(&first);
    }
    Ok(first.run)
}

impl Subject<'_> {
    fn run_first<'t>(self, trunks: Option<&'t Trunks>) -> Result<FirstRun<'t>, Failure> {
        let Subject { stop, spec, study, store } = self;
        let mut is_branch = false;

        let run = run_in_folder(spec, ExhibitFiles::with_test(spec), store, |folder, system| {
            if let Some(trunks) = trunks
                && let Some(run) = trunks.run(stop, spec, system, study, folder)?
            {
                is_branch = run.is_branch;
                return Ok(run.report);
            }
            supervise(&Order::of(folder, spec, system).with(study), &environment::of(system), stop)
        })?;
        Ok(FirstRun { run, trunks: trunks.filter(|_| is_branch) })
    }

    /// Runs the test without any shortcut, and lists its calls at the violation of an earlier run, if that has one.
    fn run_plainly(self, earlier: Option<&FinishedRun>) -> Result<FinishedRun, Failure> {
        let traced = earlier.filter(|run| violation_of(run).is_some()).map(|run| run.results.telling_times());
        let change = |order| Order { traced, ..Order::with(order, Study { records_functions: false, ..self.study }) };
        run_order(self.stop, self.spec, ExhibitFiles::with_test(self.spec), self.store, None, change)
    }

    fn is_doubtful_branch(self, FirstRun { run, trunks }: &FirstRun<'_>) -> bool {
        trunks.is_some_and(|trunks| match run.results.verdict {
            Verdict::Valid => false,
            Verdict::Invalid { .. } => !self.study.trusts_branch,
            Verdict::Unknown { .. } => !trunks.is_faithful(self.spec) && !has_ended_early(run, self.stop),
        })
    }

    /// Returns the plain run that replaces the first.
    fn confirm(self, FirstRun { run: first, trunks }: &FirstRun<'_>) -> Result<FinishedRun, Failure> {
        let reason = violation_of(first);
        let stop = if reason.is_some() { &Stop::never() } else { self.stop };
        let second = Subject { stop, ..self }.run_plainly(Some(first));

        if let (Some(trunks), Ok(second)) = (trunks, &second)
            && !has_ended_early(second, stop)
        {
            trunks.note_comparison(self.spec, digest_of(second) == digest_of(first));
        }

        let Some(reason) = reason else { return second };
        if second.as_ref().ok().and_then(violation_of).is_none() {
            let reason = grudge_reports::first_line(reason);
            let repetition = if interrupt::requested() { "was cut short" } else { "has not failed" };
            tracing::warn!(
                "a failure with breakpoints or from a snapshot does not count, since its plain run {repetition}: {reason}"
            );
        }
        count_as_repetition(second?, first)
    }

    /// Compares a branch with the run of its test from the beginning.
    fn audit(self, branch: &FinishedRun) -> Result<(), Failure> {
        let again = Repetition::in_temporary_folder(&branch.folder, self.spec)?;
        let report = again.run(|order| order.with(self.study))?;
        if interrupt::requested() {
            return Ok(());
        }

        match first_difference(branch.results.environment.world.as_ref(), &report) {
            Some(point) => tracing::warn!("a branch differs from its plain run: {point}\n{}", self.spec.to_toml()?),
            None => tracing::info!("a branch has the digest of its plain run, {}", report.record.digest),
        }
        Ok(())
    }
}

/// Returns true if a run has taken place in a trunk, so that its own folder lacks the data of its nodes.
pub fn lacks_data(run: &FinishedRun) -> bool {
    run.results.environment.world.as_ref().is_some_and(|world| world.lacks_data)
}

/// Runs the test of such a run from its beginning, with a whole folder below `store`.
pub fn run_without_snapshots(branch: &FinishedRun, store: &Path) -> Result<FinishedRun, Failure> {
    let subject = Subject { stop: &Stop::never(), spec: &branch.results.spec, study: Study::default(), store };
    count_as_repetition(subject.run_plainly(Some(branch))?, branch)
}

/// Spares a plain run its repetition in [`conclude`](super::conclude), if it has the digest of the one with shortcuts.
fn count_as_repetition(mut second: FinishedRun, first: &FinishedRun) -> Result<FinishedRun, Failure> {
    if digest_of(&second) == digest_of(first) {
        note_repetition(&mut second.results, None);
        second.results.write_json(&second.folder)?;
    } else {
        // These are the calls of the times at which the other run has failed.
        drop(fs::remove_file(world_file(&second.folder, SYSTEM_CALLS)));
    }
    Ok(second)
}

fn may_have_noticed_breakpoints(run: &FinishedRun) -> bool {
    let has_failed = |record: &CheckRecord| {
        matches!(record.verdict, Verdict::Invalid { .. }) || record.checker == CHECK && !is_given_up(run)
    };
    run.results.judgements.iter().any(has_failed) && store::functions::path(run.folder.path()).exists()
}

/// Returns true if real time has ended a run, so that no other has its digest.
fn has_ended_early(run: &FinishedRun, stop: &Stop) -> bool {
    is_given_up(run) || stop.requested() || interrupt::requested()
}

fn is_given_up(run: &FinishedRun) -> bool {
    run.results.environment.world.as_ref().and_then(|world| world.early_end) == Some(EarlyEnd::GivenUp)
}

fn digest_of(run: &FinishedRun) -> Option<&str> {
    run.results.environment.world.as_ref().map(|world| world.digest.as_str())
}

fn violation_of(run: &FinishedRun) -> Option<&str> {
    let Verdict::Invalid { witness } = &run.results.verdict else { return None };
    Some(&witness.reason)
}
