//! Checks a file of events in the order of time, while it is read.

use grudge_checkers::gate::{self, Judged, Refusal};
use grudge_checkers::history::Recording;
use grudge_checkers::history::log::written_rows;
use grudge_checkers::log_check::LogRequest;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::console::exit::Failure;

use super::checked::CheckedHistory;
use super::progress::ShownRead;
use super::{Task, draw, logs, own_checks};

pub(super) fn check(task: &Task<'_>) -> Result<CheckedHistory, Failure> {
    let Task { args, readings, inputs, .. } = task;
    let input = &inputs[0];
    let open = || input.open().map(|read| ShownRead::new(read, task));
    let recording = Recording::with(open, input.format(), readings.of_events.clone())
        .map_err(|error| task.misfit(0, &format!("{}: {error}", input.name())))?;

    let run = input.run_folder().filter(|_| args.is_plain());
    let request = args.request(recording.is_jepsen())?;
    let mut judged = match (task.timed(|| gate::judge(&recording, &request)), &run) {
        (Ok(judged), Some(run)) if is_undecided_log(&judged) => return own_checks::check(run, args),
        (Ok(judged), _) if judged.criterion.needs_log(&request.assumptions) => return logs::check(task),
        (Ok(judged), _) => judged,
        (Err(Refusal::NoModel(_)), Some(run)) => return own_checks::check(run, args),
        (Err(refusal), _) => return Err(task.refused(&refusal)),
    };

    let mut of_log = LogRequest::default();
    of_log.request = request.clone();
    task.demand_agreement(&mut judged, &of_log, recording.is_keyed());

    let judgement = &mut judged.judgement;
    judgement.notes.extend(task.unsplit_note(recording.is_keyed()));
    if let Some(run) = run.filter(|_| judgement.verdict != Verdict::Valid) {
        let command = format!("grudge check {}", run.display());
        judgement
            .notes
            .push(format!("its run may have asked for less than this model; `{command}` applies the run's own checks"));
    }

    let reading = &readings.of_log;
    let jump = judged.time_jump.map(|jump| written_rows(input, reading, 1, &|position, _| position == jump.position));
    if let (Some([row]), Verdict::Unknown { reason }) = (jump.as_deref(), &mut judgement.verdict) {
        *reason = format!("{} {}: {reason}", row.unit, row.line);
    }

    if let Some(folder) = &args.draw {
        let drawings = draw::Drawings::new(folder, input.name())?;
        drawings.plots(&recording)?;
        drawings.counterexample(judged.criterion.checker(), &recording, &judged.judgement.verdict)?;
    }

    let proof = args.verify.then(|| judged.verify(&recording, &request.assumptions));
    if let Verdict::Invalid { witness } = &mut judged.judgement.verdict {
        witness.reason = witness.reason_with_names();
    }
    Ok(CheckedHistory::new(task.name(), judged, proof).keyed(recording.is_keyed()))
}

/// The workload `log` has the operations of `kafka`, but does not poll its last messages.
fn is_undecided_log(judged: &Judged) -> bool {
    let is_kafka = judged.criterion.checker().is_some_and(|checker| checker.name() == "kafka");
    is_kafka && matches!(judged.judgement.verdict, Verdict::Unknown { .. })
}
