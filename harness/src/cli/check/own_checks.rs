//! Checks the history of a run again, by the checks of its workload.

use std::path::Path;

use grudge_checkers::history::{Kind, Process};
use grudge_workloads::check::check_all;

use super::CheckArgs;
use super::checked::CheckedHistory;
use super::draw::Drawings;
use crate::console::exit::Failure;
use crate::report::Results;
use crate::run::runner::history_file;
use crate::store::RunFolder;

pub(super) fn check(folder: &Path, args: &CheckArgs) -> Result<CheckedHistory, Failure> {
    let name = folder.display().to_string();
    let unreadable = |error: anyhow::Error| Failure::BadArguments(format!("{name}: {error:#}"));
    if args.verify {
        return Err(Failure::BadArguments(format!("{name}: --verify needs one model; name it with --model")));
    }

    let run = RunFolder::open(folder).map_err(unreadable)?;
    let results = Results::read(&run).map_err(unreadable)?;
    let history = history_file::read(&run.history()).map_err(unreadable)?;

    let workload = results.spec.workload_over(results.spec.system.system()?.client_binding())?;
    let checks = check_all(workload.checks, &history);
    let calls = history.events.iter().filter(|event| event.kind == Kind::Invoke && event.process != Process::Nemesis);

    // Crashes, logs and the agreement of replicas are not in the history.
    let others = results.judgements.iter().filter(|record| checks.iter().all(|check| check.checker != record.checker));
    let others: Vec<String> = others.map(|record| format!("{} ({})", record.checker, record.verdict.name())).collect();
    let note =
        format!("these checks of the run need more than its history, and were not repeated: {}", others.join(", "));

    let checked = CheckedHistory::of_run(name, calls.count(), checks, Some(note).filter(|_| !others.is_empty()));
    if let Some(folder) = &args.draw {
        let drawings = Drawings::new(folder, "history.csv")?;
        drawings.plots(&history)?;
        drawings.counterexample(None, &history, &checked.verdict)?;
    }
    Ok(checked)
}
