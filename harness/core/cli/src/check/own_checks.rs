//! Checks the history of a run again, by the checks of its workload.

use std::path::Path;

use grudge_checkers::history::{Kind, Process};
use grudge_reports::Results;
use grudge_run::runner::history_file;
use grudge_testbed::client_binding;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store::RunFolder;
use grudge_workloads::check::check_all;

use super::CheckArgs;
use super::checked::CheckedHistory;
use super::draw::Drawings;

pub(super) fn check(folder: &Path, args: &CheckArgs) -> Result<CheckedHistory, Failure> {
    let name = folder.display().to_string();
    let unreadable = |error: anyhow::Error| Failure::BadArguments(format!("{name}: {error:#}"));
    if args.verify {
        tracing::warn!("{name}: --verify had no effect, since it needs one model; name one with --model");
    }
    if args.has_limits() {
        tracing::warn!("{name}: --budget and --memory had no effect on a run's own checks; name a model with --model");
    }

    let run = RunFolder::open(folder).map_err(unreadable)?;
    let results = Results::read(&run).map_err(unreadable)?;
    let history = history_file::read(&run.history()).map_err(unreadable)?;

    let workload = results.spec.workload_over(client_binding(&*results.spec.system.description()?))?;
    let checks = workload.checks.into_iter().map(|check| check.repeating(&results.judgements));
    let mut checks = check_all(checks.collect(), &history);
    let calls = history.events.iter().filter(|event| event.kind == Kind::Invoke && event.process != Process::Nemesis);

    // Crashes, logs, and the moment at which the last phase began are not in the history.
    let mut recorded = results.judgements;
    recorded.retain(|record| checks.iter().all(|check| check.checker != record.checker));
    let names: Vec<&str> = recorded.iter().map(|record| record.checker.as_str()).collect();
    let note = match names.is_empty() {
        true => None,
        false => {
            Some(format!("these need more than the history, and are as the run recorded them: {}", names.join(", ")))
        }
    };

    checks.extend(recorded);
    let checked = CheckedHistory::of_run(name, calls.count(), checks, note);
    if let Some(folder) = &args.draw {
        let drawings = Drawings::new(folder, "history.csv")?;
        drawings.plots(&history)?;
        drawings.counterexample(None, &history, &checked.verdict)?;
    }
    Ok(checked)
}
