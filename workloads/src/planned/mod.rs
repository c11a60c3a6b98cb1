//! The workload that a client program plans itself, in any language.
//!
//! One more process of that program, the planner, describes a [`Plan`]. What is code in it stays there: the harness asks
//! for the next operations, the steps of a model and the verdict of an invariant. `docs/plans.md` specifies the lines.

mod checks;
mod description;
mod generators;
pub mod step;

use std::sync::{Arc, OnceLock};

use description::PlanDescription;
use grudge_checkers::diagnosis::Diagnosis;
pub use grudge_clients::planner::{Planner, Refusals};
pub use grudge_workloads_catalog::PLAN as NAME;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::check::{Check, FailedAssertion};
use crate::operation::Declarations;
use crate::plan::Plan;
use crate::workload::{Behaviour, Setup};

/// What the generators and checks of one run share.
struct Session {
    planner: Arc<dyn Planner>,
    /// The first failure of a generator. The history is then not the one that the checks were written for.
    failure: OnceLock<String>,
    /// The first assertion of a script that has failed.
    violation: OnceLock<FailedAssertion>,
}

impl Session {
    fn ask<T: DeserializeOwned>(&self, request: &Value) -> Result<T, String> {
        parse(&self.planner.ask(request)?)
    }
}

fn parse<T: DeserializeOwned>(answer: &str) -> Result<T, String> {
    serde_json::from_slice(answer.as_bytes()).map_err(|error| {
        format!("`{}` is no valid answer of a planner: {error}", String::from_iter(answer.chars().take(200)))
    })
}

/// The workload that a planner has described.
pub(crate) struct PlannedWorkload {
    pub(crate) behaviour: Behaviour,
    pub(crate) declarations: Declarations,
}

/// Builds the generators and checks of one run.
pub(crate) fn build(planner: Arc<dyn Planner>, setup: &Setup<'_>) -> Result<PlannedWorkload, String> {
    let description: PlanDescription = parse(&planner.description()?)?;
    let declarations = description.declarations();
    let PlanDescription { main, last, checks, integrity, passed_over, .. } = description;

    let refusals = planner.refusals().clone();
    let session = Arc::new(Session { planner, failure: OnceLock::new(), violation: OnceLock::new() });

    let mut plan = Plan::new(main.build(&session));
    if let Some(last) = last {
        plan = plan.finally(last.build(&session));
    }
    if let Some(objects) = integrity {
        plan = plan.with_integrity(objects);
    }
    for name in passed_over {
        plan = plan.passing_over(crate::operation::intern(&name));
    }
    for (number, check) in checks.into_iter().enumerate() {
        plan = plan.check(check.build(number, &session)?);
    }

    let mut behaviour = plan.build_with(&Setup { declarations: &declarations, ..*setup }, Some(refusals));
    let of_scripts = Arc::clone(&session);
    behaviour.checks.insert(0, Check::optional("workload", move |_| session.failure.get().map(Diagnosis::unknown)));
    behaviour.checks.push(Check::optional(FailedAssertion::CHECK, move |_| {
        of_scripts.violation.get().map(|assertion| assertion.diagnosis("a script", Vec::new()))
    }));

    Ok(PlannedWorkload { behaviour, declarations })
}
