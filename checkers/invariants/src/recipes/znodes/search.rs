//! Follows a timeline with all states of the model that fit its replies so far.

use grudge_checkers_apis::znodes::Request;

use super::model::{Mismatch, Model, Stamp};
use super::timeline::{Action, Step, Timeline};
use super::{Stop, sentence};

/// The most states that are kept. The clients of the workload leave far fewer open.
const MAX_STATES: usize = 1_000;

/// One way in which things may have gone.
#[derive(Clone, Default, PartialEq, Eq)]
struct State {
    pending: Vec<Pending>,
    model: Model,
}

/// Requests without an answer that may still take effect, in their order.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Pending {
    /// The position of their step.
    step: usize,
    /// The position of the next one in their batch.
    next: usize,
}

/// Returns the number of replies, if a state fits all of them.
pub(super) fn follow(timeline: &Timeline<'_, '_>) -> Result<usize, Stop> {
    let mut states = vec![State::default()];
    let mut previous = 0;

    for (position, step) in timeline.steps.iter().enumerate() {
        // Something else can have happened only if there is a zxid left for it.
        let is_write = matches!(step.action, Action::Answered(request, _) if request.is_write());
        if step.zxid.saturating_sub(previous) > i64::from(is_write) {
            widen(&mut states, timeline, step)?;
        }
        previous = step.zxid;

        states = narrow(states, timeline, position)?;
    }

    Ok(timeline.steps.iter().filter(|step| matches!(step.action, Action::Answered(..))).count())
}

/// Adds all states that can have come about unseen before a step.
fn widen(states: &mut Vec<State>, timeline: &Timeline<'_, '_>, step: &Step<'_, '_>) -> Result<(), Stop> {
    let mut next = 0;
    while let Some(state) = states.get(next) {
        for successor in state.successors(timeline, step.zxid) {
            if !states.contains(&successor) {
                states.push(successor);
            }
        }

        if states.len() > MAX_STATES {
            return Err(Stop::Undecided(format!(
                "so many requests and sessions are in doubt at {} that the znodes have over {MAX_STATES} possible states",
                step.operation.events()
            )));
        }
        next += 1;
    }
    Ok(())
}

/// Takes a step in all states, and keeps those that it fits.
fn narrow(states: Vec<State>, timeline: &Timeline<'_, '_>, position: usize) -> Result<Vec<State>, Stop> {
    let count = states.len();
    let mut fitting = Vec::with_capacity(count);
    let mut mismatches = Vec::new();

    for mut state in states {
        match state.take(timeline, position) {
            Ok(()) if fitting.contains(&state) => {}
            Ok(()) => fitting.push(state),
            Err(mismatch) => mismatches.push(mismatch),
        }
    }

    // The first state is the one in which the least has happened unseen.
    match mismatches.first() {
        Some(mismatch) if fitting.is_empty() => Err(sentence::of_mismatch(timeline, position, mismatch, count)),
        _ => Ok(fitting),
    }
}

impl State {
    fn take(&mut self, timeline: &Timeline<'_, '_>, position: usize) -> Result<(), Mismatch> {
        let step = &timeline.steps[position];
        match step.action {
            Action::Connected => self.model.connect(step.slot, &step.caller),

            Action::Lost(_) => {
                self.pending.push(Pending { step: position, next: 0 });
                Ok(())
            }

            Action::Answered(request, reply) => {
                // The writes of a session take effect in their order, so an earlier one can no longer follow this one.
                if request.is_write() {
                    self.pending.retain(|pending| timeline.steps[pending.step].caller.session != step.caller.session);
                }
                self.model.answer(step.slot, &step.caller, request, reply, step.zxid)
            }
        }
    }

    /// Returns the states after one more transaction that no reply has shown, and whose zxid is at most this one.
    fn successors(&self, timeline: &Timeline<'_, '_>, zxid: i64) -> Vec<State> {
        let mut successors: Vec<State> =
            (0..self.pending.len()).filter_map(|index| self.after_pending(timeline, index)).collect();

        // The expiry of a session without ephemeral znodes changes no answer.
        for session in self.model.owners() {
            let after = timeline.alive_through.get(&session).copied().unwrap_or(0);
            if after < zxid {
                let mut expired = self.clone();
                expired.model.end_session(session, Stamp::After(after));
                successors.push(expired);
            }
        }

        for path in self.model.empty_containers() {
            let mut swept = self.clone();
            swept.model.sweep(path);
            successors.push(swept);
        }
        successors
    }

    /// Returns the state after the next of some pending requests, unless that is no more than their loss.
    fn after_pending(&self, timeline: &Timeline<'_, '_>, index: usize) -> Option<State> {
        let Pending { step, next } = self.pending[index];
        let step = &timeline.steps[step];
        let Action::Lost(requests) = step.action else { return None };
        let next = next + requests[next..].iter().position(Request::is_write)?;

        let mut state = self.clone();
        state.model.write_unseen(&step.caller, &requests[next], Stamp::After(step.zxid));

        if requests[next + 1..].iter().any(Request::is_write) {
            state.pending[index].next = next + 1;
            return Some(state);
        }

        state.pending.remove(index);
        (state.model != self.model).then_some(state)
    }
}
