//! A [quick attempt](mod@super::attempt) to linearize a queue whose values repeat.
//!
//! An addition is placed only when a removal takes its value: the n-th removal is matched with the n-th addition. A
//! configuration is then only the set of the calls that are placed, and a wrong choice shows within a few calls.
//!
//! Each call takes effect as early as possible: an addition not before the additions and the empty removals that are
//! placed, and a removal not before any call that is placed. A call is placed only if that leaves time for all others.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use grudge_checkers_history::by_number;
use rustc_hash::FxHashSet;

use super::super::budget::{Budget, BudgetExhausted};
use super::super::key_history::NEVER;
use super::attempt::Call;
use crate::models::{Access, Datum};

/// The most steps without getting further than before, after which the complete search takes over.
const MAX_STALLED_STEPS: usize = 200_000;
/// The bytes that a visited configuration takes, while its set grows.
const VISITED_BYTES: usize = 24;

/// Returns a linearization, if one is found soon.
pub(super) fn search(calls: &[Call], budget: &mut Budget<'_>) -> Result<Option<Vec<usize>>, BudgetExhausted> {
    Matching::new(calls, budget)?.search(budget)
}

/// A removal, with the addition whose value it takes unless it finds the queue empty.
#[derive(Clone, Copy)]
struct Step {
    removal: usize,
    put: Option<usize>,
}

/// A configuration on the way, with the steps that have not been tried in it.
struct Choice {
    /// The step that has led here.
    step: Option<Step>,
    /// The latest start of a call that is placed.
    latest: u32,
    /// The number of placed removals that certainly happened.
    progress: usize,
    /// The most promising is the last.
    untried: Vec<Step>,
}

/// Calls that certainly happened and are not placed.
#[derive(Default)]
struct Waiting {
    by_start: BTreeSet<usize>,
    ends: BTreeSet<u32>,
}

impl Waiting {
    fn first_end(&self) -> u32 {
        self.ends.first().copied().unwrap_or(NEVER)
    }
}

struct Matching<'c> {
    calls: &'c [Call],
    puts: Waiting,
    removals: Waiting,
    /// The calls of unknown outcome that are not placed.
    lost_puts: BTreeSet<(Datum, usize)>,
    lost_removals: BTreeSet<usize>,
    /// A hash of the placed calls (Zobrist, 1970). A collision can only make the attempt fail.
    fingerprint: u64,
}

impl<'c> Matching<'c> {
    fn new(calls: &'c [Call], budget: &mut Budget<'_>) -> Result<Matching<'c>, BudgetExhausted> {
        let mut matching = Matching {
            calls,
            puts: Waiting::default(),
            removals: Waiting::default(),
            lost_puts: BTreeSet::new(),
            lost_removals: BTreeSet::new(),
            fingerprint: 0,
        };

        for call in 0..calls.len() {
            budget.count_steps(1)?;
            matching.toggle(call);
        }
        Ok(matching)
    }

    /// Searches depth first, and enters no configuration twice.
    fn search(mut self, budget: &mut Budget<'_>) -> Result<Option<Vec<usize>>, BudgetExhausted> {
        let mut path = vec![Choice { step: None, latest: 0, progress: 0, untried: self.steps(0) }];
        let mut visited: FxHashSet<u64> = FxHashSet::default();
        let mut furthest = 0;
        let mut stalled = 0;

        while !self.removals.by_start.is_empty() {
            let Some(choice) = path.last_mut().filter(|_| stalled < MAX_STALLED_STEPS) else { return Ok(None) };
            budget.count_steps(1 + choice.untried.len())?;
            stalled += 1;

            let Some(step) = choice.untried.pop() else {
                path.pop().and_then(|choice| choice.step).into_iter().for_each(|step| self.toggle_step(step));
                continue;
            };

            self.toggle_step(step);
            if !visited.insert(self.fingerprint) {
                self.toggle_step(step);
                continue;
            }
            budget.reserve_bytes(VISITED_BYTES)?;

            let removal = self.calls[step.removal];
            let latest = choice.latest.max(removal.start).max(step.put.map_or(0, |put| self.calls[put].start));
            let progress = choice.progress + usize::from(removal.end != NEVER);
            if progress > furthest {
                furthest = progress;
                stalled = 0;
            }
            path.push(Choice { step: Some(step), latest, progress, untried: self.steps(latest) });
        }

        Ok(Some(self.order(path.iter().filter_map(|choice| choice.step))))
    }

    /// Returns the steps that can be next, the most promising last.
    fn steps(&self, latest: u32) -> Vec<Step> {
        let calls = self.calls;
        let removals_due = self.removals.first_end();
        let all_due = self.puts.first_end().min(removals_due);

        let removals = self.removals.by_start.iter().copied().take_while(|call| calls[*call].start < removals_due);
        let puts = self.puts.by_start.iter().copied().take_while(|call| calls[*call].start < all_due);
        let mut steps = Vec::new();

        // Of calls of unknown outcome that are alike, the one that began first can do all that the others can.
        let lost_removal = self.lost_removals.first().filter(|call| calls[**call].start < removals_due);
        if let Some(&removal) = lost_removal {
            steps.extend(puts.clone().map(|put| Step { removal, put: Some(put) }));
        }

        for removal in removals {
            match calls[removal].access {
                Access::Took(item) => {
                    let lost = self.lost_puts.range((item.value, 0)..=(item.value, usize::MAX)).next();
                    let lost = lost.map(|(_, put)| *put).filter(|put| calls[*put].start < all_due);
                    let certain = puts.clone().filter(|put| calls[*put].access == Access::Put(item));
                    steps.extend(certain.chain(lost).map(|put| Step { removal, put: Some(put) }));
                }

                // All additions that are left have to follow it. If they can, no order is the worse for having it now.
                Access::Empty if latest.max(calls[removal].start) < all_due => {
                    return vec![Step { removal, put: None }];
                }
                _ => {}
            }
        }

        // Calls of unknown outcome are saved for when nothing else helps. Of the others, the most urgent go first.
        let ends = |step: &Step| (calls[step.removal].end, step.put.map_or(0, |put| calls[put].end));
        steps.sort_by_key(|step| {
            let (removal, put) = ends(step);
            std::cmp::Reverse((removal.max(put) == NEVER, removal, put))
        });
        steps
    }

    /// Places the calls of a step, or takes them back.
    fn toggle_step(&mut self, step: Step) {
        step.put.into_iter().chain([step.removal]).for_each(|call| self.toggle(call));
    }

    fn toggle(&mut self, number: usize) {
        let Call { access, end, .. } = self.calls[number];
        let waiting = match (access, end) {
            (Access::Put(item), NEVER) => {
                toggle(&mut self.lost_puts, (item.value, number));
                None
            }
            (Access::TookSomething, NEVER) => {
                toggle(&mut self.lost_removals, number);
                None
            }
            (_, NEVER) => None,
            (Access::Put(_), _) => Some(&mut self.puts),
            _ => Some(&mut self.removals),
        };

        if let Some(waiting) = waiting {
            toggle(&mut waiting.by_start, number);
            toggle(&mut waiting.ends, end);
        }

        let mut hasher = DefaultHasher::new();
        number.hash(&mut hasher);
        self.fingerprint ^= hasher.finish();
    }

    /// Merges the additions and the removals by the moments at which they take effect.
    fn order(&self, steps: impl Iterator<Item = Step>) -> Vec<usize> {
        let mut moments: Vec<(u32, usize)> = Vec::with_capacity(self.calls.len());
        let mut put_at = 0;
        let mut taken_at = 0;

        for Step { removal, put } in steps {
            taken_at = taken_at.max(self.calls[removal].start);
            put_at = put.map_or(taken_at, |put| put_at.max(self.calls[put].start));
            taken_at = taken_at.max(put_at);

            moments.extend(put.map(|put| (put_at, put)));
            moments.push((taken_at, removal));
        }

        // The values that nobody has taken stand behind all others.
        moments.extend(self.puts.by_start.iter().map(|put| (put_at.max(self.calls[*put].start), *put)));
        by_number::sort(&mut moments, |(moment, _)| *moment);
        moments.into_iter().map(|(_, call)| call).collect()
    }
}

fn toggle<T: Ord>(set: &mut BTreeSet<T>, member: T) {
    if !set.remove(&member) {
        set.insert(member);
    }
}
