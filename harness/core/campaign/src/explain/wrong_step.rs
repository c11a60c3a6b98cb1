//! Finds the step of a state machine that has gone wrong.

use std::time::Duration;

use grudge_checkers::verdict::Verdict;
use grudge_lab::{Branching, Trial};
use grudge_nodes::replica::NodeId;
use grudge_nodes::runtime::sim::{Activity, ActivityKind};
use grudge_reports::explanation::{Ground, WrongStep};
use grudge_reports::{FailureClass, first_line, wrong_answer};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::Finding;
use grudge_testbed::spec::TestSpec;

use super::event::{self, Course};
use crate::symptom::Symptom;

/// Repeats a run with all invariants and rules checked after each step, and returns the first step that breaks one.
pub(super) fn by_invariant(spec: &TestSpec, branching: &mut Branching) -> Result<Option<WrongStep>, Failure> {
    if !branching.world().checks_replicas() {
        return Ok(None);
    }

    let mut trial = branching.audit(spec)?;
    let Some((first, start)) = trial.first_broken_invariant() else { return Ok(None) };
    let run = &Course::of(&mut trial, start)?;

    let at = first.node.and_then(|node| time_of_sending(run, node, first.at)).unwrap_or(first.at);
    Ok(Some(WrongStep {
        seconds: at.as_secs_f64() - start.as_secs_f64(),
        event: event::describe_step(run, at, first.node),
        violation: first_line(&first.what).to_owned(),
        ground: Ground::Invariant,
    }))
}

/// Returns the time at which a node has last sent the kind of message that another one handles at this time, if one does.
fn time_of_sending(run: &Course, sender: NodeId, at: Duration) -> Option<Duration> {
    let past = run.until(at).iter().rev();
    let sent = past.clone().take_while(|it| it.at == at).find_map(|it| match &it.kind {
        ActivityKind::Received { name, from } if *from == sender => {
            Some(ActivityKind::Sent { name: name.clone(), to: it.node })
        }
        _ => None,
    })?;

    past.filter(|it| it.node == sender).find(|it| it.kind == sent).map(|it| it.at)
}

/// Returns the step that has sent the last answer of a symptom's counterexample.
pub(super) fn by_answer(trial: &Trial, symptom: &Symptom, run: &Course) -> Option<WrongStep> {
    let mut violations = trial.judgements().iter().filter(|record| record.class == Some(FailureClass::Violation));
    let record = violations.find(|record| Finding::of(record).is_same_defect(&symptom.finding))?;
    let Verdict::Invalid { witness } = &record.verdict else { return None };

    let declarations = grudge_workloads::registry::declarations(&trial.spec.workload);
    let answer = wrong_answer(&witness.events, Finding::of(record).anomaly(), &declarations)?;
    let arrival = Duration::from_nanos(answer.time);
    let is_answer = |it: &&Activity| it.kind == ActivityKind::Replied { delay: arrival - it.at };
    let &Activity { at, node, .. } = run.until(arrival).iter().rfind(is_answer)?;

    Some(WrongStep {
        seconds: at.as_secs_f64(),
        event: event::describe_step(run, at, Some(node)),
        violation: first_line(&witness.reason).to_owned(),
        ground: Ground::Answer,
    })
}
