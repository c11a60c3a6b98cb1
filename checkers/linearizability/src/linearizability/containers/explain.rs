//! Explains why the operations on a container have no linearization.

use super::super::explain::{self, Explanation};
use super::super::key_history::{KeyHistory, ModelCall};
use super::super::selected_events::SelectedEvents;
use super::super::told_calls::ToldCalls;
use super::contents::{Contents, ValueLifetime};
use super::{ContainerContradiction, ContradictionKind};
use crate::models::{Family, Model};

/// Explains a contradiction. The events of its calls are among the selected ones.
pub(in super::super) fn explain<'t, M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    contradiction: &ContainerContradiction,
    selected: &'t SelectedEvents,
) -> Explanation<'t> {
    let calls: Vec<ModelCall<M::Op>> =
        contradiction.calls().into_iter().map(|call| history.calls[call].clone()).collect();
    let explainer = ContainerExplainer { model, history, selected };
    let reason = match &contradiction.0 {
        ContradictionKind::Value(of_value) => match of_value[..] {
            [put, one, other, ..] => explainer.taken_twice(put, one, other),
            _ => return explain::explain(&ToldCalls::new(model, history, &calls), selected),
        },
        ContradictionKind::Element(of_element) => explainer.element(of_element),
        ContradictionKind::Contents(contents) => explainer.contents(contents),
    };
    Explanation { reason, mentioned: None }
}

struct ContainerExplainer<'a, 't, M: Model> {
    model: &'a M,
    history: &'a KeyHistory<M>,
    selected: &'t SelectedEvents,
}

impl<M: Model> ContainerExplainer<'_, '_, M> {
    fn taken_twice(&self, put: usize, one: usize, other: usize) -> String {
        format!("{}, although {}; {} only once", self.describe(other), self.describe(one), self.describe(put))
    }

    /// Explains a contradiction on one element of a set, starting from the call that returned last.
    fn element(&self, calls: &[usize]) -> String {
        let end = |call: &usize| Some(&self.history.calls[*call]).filter(|call| call.must).map(|call| call.end);
        let Some(last) = calls.iter().copied().max_by_key(end) else { return String::new() };
        let rest: Vec<String> = calls.iter().filter(|&&call| call != last).map(|&call| self.describe(call)).collect();
        match &rest[..] {
            [] => format!("{}, but no operation invoked before it returned can have added it", self.describe(last)),
            rest => {
                format!("{}, which is not legal at any point among these: {}", self.describe(last), rest.join("; "))
            }
        }
    }

    fn contents(&self, contents: &Contents) -> String {
        match (self.model.family(), &contents.values[..], &contents.empty_removals[..]) {
            (_, values, [empty, ..]) => {
                let there: Vec<String> = values.iter().map(|value| self.describe_stay(value)).collect();
                let all_the_time = "although it was never empty in that time";
                format!("{}, {all_the_time}: {}", self.describe(empty.call), there.join("; "))
            }
            (Family::Queue, [one, other], _) => self.overtaken(one, other),
            (Family::Stack, values, _) => self.no_bottom(values),
            (_, values, _) => self.not_the_smallest(values),
        }
    }

    /// Describes the time in which a value was certainly there.
    fn describe_stay(&self, value: &ValueLifetime) -> String {
        let put = self.describe(value.put_by);
        match value.taken_by {
            Some(taken_by) => format!("{put} before, and {} only after", self.describe(taken_by)),
            None => format!("{put}, and it was never taken"),
        }
    }

    /// Explains that a queue returned a value before one that was added earlier.
    fn overtaken(&self, one: &ValueLifetime, other: &ValueLifetime) -> String {
        let (before, after) = if one.put.end <= other.put.start { (one, other) } else { (other, one) };
        let overtaking = after.taken_by.map_or_else(String::new, |call| self.describe(call));
        let text = self.text(before);
        let overtaken = self.text(after);
        let left = match before.taken_by {
            Some(taken_by) => format!("{} only after that", self.describe(taken_by)),
            None => format!("{text} was never taken"),
        };

        let first = self.describe(before.put_by);
        let then = self.events(after.put_by);
        format!("{overtaking} before {text}, although {first} before {overtaken} was added ({then}); {left}")
    }

    /// Explains that none of the values can have been at the bottom of the stack.
    fn no_bottom(&self, values: &[ValueLifetime]) -> String {
        let begin = values.iter().min_by_key(|value| value.put.end);
        let end = values.iter().max_by_key(|value| value.taken.start);
        let Some(begin) = begin else { return String::new() };
        let Some(end) = end else { return String::new() };

        // Two values allow a simpler explanation: the lower one was popped while the other lay on top of it.
        if let [one, other] = values {
            let below = if one.put_by == begin.put_by { one } else { other };
            let above = if one.put_by == begin.put_by { other } else { one };
            if let Some(taken_by) = below.taken_by {
                let text = self.text(above);
                let left = above.taken_by.map_or_else(
                    || format!("{text} was never taken"),
                    |call| format!("{} only after that", self.describe(call)),
                );

                let pop = self.describe(taken_by);
                let push = self.describe(above.put_by);
                return format!(
                    "{pop}, although {text} lay on top of it: {push} after {} was there, and {left}",
                    self.text(below)
                );
            }
        }

        let why = |value: &ValueLifetime| {
            let text = self.text(value);
            if value.put.start >= begin.put.end {
                format!("{text} was added only after {}", self.text(begin))
            } else {
                format!("{text} was taken before {}", self.text(end))
            }
        };

        let why: Vec<String> = values.iter().map(why).collect();
        let whole: Vec<String> = values.iter().map(|value| self.describe_stay(value)).collect();
        format!(
            "from {} to {} the stack was never empty, so one value was at its bottom all that time, but none can \
             have been: {}. The operations: {}",
            self.events(begin.put_by),
            end.taken_by.map_or_else(|| "the end".to_owned(), |call| self.events(call)),
            why.join("; "),
            whole.join("; ")
        )
    }

    /// Explains that a priority queue returned a value while it held a smaller one.
    fn not_the_smallest(&self, values: &[ValueLifetime]) -> String {
        let Some(greatest) = values.iter().max_by_key(|value| value.item) else { return String::new() };
        let smaller = values.iter().filter(|value| value.item != greatest.item);
        let smaller: Vec<String> = smaller.map(|value| self.describe_stay(value)).collect();
        let what = greatest.taken_by.map_or_else(String::new, |call| self.describe(call));
        format!("{what}, although it always held a smaller value in that time: {}", smaller.join("; "))
    }

    fn text(&self, value: &ValueLifetime) -> String {
        self.history.data.text(value.item.value).into_owned()
    }

    fn describe(&self, call: usize) -> String {
        let call = &self.history.calls[call];
        let did = self.model.show_op(&call.op, &self.history.data);
        self.selected.operation(call).map_or_else(|| did.clone(), |operation| explain::describe(&operation, &did))
    }

    fn events(&self, call: usize) -> String {
        self.selected.operation(&self.history.calls[call]).map_or_else(String::new, |operation| operation.events())
    }
}
