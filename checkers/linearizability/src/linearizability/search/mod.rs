//! The search for a linearization: just-in-time linearization (Lowe, "Testing for linearizability", 2017, section 4)
//! over a window.
//!
//! Returns are processed in the order of the history, and calls are linearized only as far as the next return requires:
//! in any linearization the calls up to the one that returns can be placed then, and the others later. The search holds
//! all configurations that are possible after a return, and none from before, so memory grows with the number of
//! pending calls and not with the history. The set becomes empty if and only if there is no linearization.
//!
//! # Configurations
//!
//! Calls with equal operations are of one *kind*. The future of a configuration only depends on *when* each kind is
//! used; which call is used is a matching problem. A call can be matched with a use while it is pending. A
//! configuration holds the state, the pending calls that are **owed** (each has to be matched with a later use) and
//! those that are **left** (each later use has to be matched with one of them). By the theorem of Mendelsohn and
//! Dulmage ("Some generalizations of the problem of distinct representatives", 1958) there is a matching that does both
//! as soon as there are one that covers the owed calls and another that covers the uses. So the two sets are kept
//! apart: a use takes from each the call of its kind that ends first, which is best by the usual exchange argument. A
//! call that may never have happened is left and never owed. So equal calls, crashed or not, are counted and not
//! enumerated.
//!
//! Two rules remove owed calls without a use:
//!
//! * A call that is legal in the current state and does not change it can be linearized here, or not: it is no longer
//!   owed, and stays left. A pure call is only ever linearized in this way, and is not even left.
//! * Right before an operation that overwrites any state ([`Model::overwrites`]), any other such call can be linearized
//!   without being observed, or not: none of them is owed any more.
//!
//! So a configuration stands for many orders at once, and continues all of them as if it were the best. Another
//! configuration with the same state which is owed at least as much and has at most as much left is superfluous.
//!
//! # Crashed calls
//!
//! A call that never returned stays pending, and the subsets of many such calls multiply the configurations. At first
//! these calls are not counted: each can be used again and again. If there is no linearization even so, there is none.
//! If there is one (of those found, one with few such uses), it is legal as long as no call is used too often.
//! Otherwise the kinds of the overused calls are counted from now on, and the search starts again:
//! counterexample-guided abstraction refinement (Clarke et al., 2000). When all kinds are counted, at the latest, the
//! result is exact.
//!
//! # Cost
//!
//! If there would be very many configurations, a search that holds only some of them comes first ([`mod@beam`]).
//!
//! The cost is, for each return, the number of configurations times the uses that are tried to let it pass. Registers
//! have a few configurations for each value. The number grows with the pending calls that neither overwrite nor are
//! equal, in the worst case exponentially: the problem is NP-complete (Gibbons and Korach, "Testing shared memories",
//! 1997).

mod beam;
mod bits;
mod frontier;
mod path;
mod plan;
mod rebuild;
mod states;
mod time_reserve;
mod window;

use beam::{BEAM_WIDTHS, keep_best};
use bits::Bits;
use frontier::{Configuration, Frontier};
use path::{BEGINNING, CallUse, PathTree};
use plan::Plan;
use rebuild::RebuiltOrder;
use states::{ModelObject, Object, StateCache, StateStore};
use time_reserve::TimeReserve;
use window::{PendingWindow, UncountedMode};

use super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::key_history::ModelCall;
use crate::models::Model;

/// Result of a search.
#[derive(Debug)]
pub(super) enum SearchResult {
    /// A linearization, by call numbers.
    Order(Vec<usize>),
    /// There is no linearization: no order passes this call's return, and some order passes all returns before it.
    Stuck {
        /// The call's number.
        blocker: usize,
    },
    /// The budget was exhausted.
    GaveUp {
        /// The limit that was reached.
        exhausted: BudgetExhausted,
        /// A linearization up to the last return that was passed.
        prefix: Vec<usize>,
    },
}

/// Searches for a linearization of calls, which are sorted by their start.
pub(super) fn search<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    shared: &SharedBudget,
) -> SearchResult {
    let mut budget = shared.budget();
    match Plan::new(model, calls, &mut budget) {
        Ok(plan) => search_planned(plan, &ModelObject { model, init, calls }, shared),
        Err(exhausted) => SearchResult::GaveUp { exhausted, prefix: Vec::new() },
    }
}

/// Does the rest of the search, which is compiled once for all models.
fn search_planned(plan: Plan, object: &dyn Object, shared: &SharedBudget) -> SearchResult {
    // Sets of slots are arrays where the window allows it, so that copying a configuration allocates nothing.
    match plan.width {
        0..=64 => refine::<[u64; 1]>(plan, object, shared),
        65..=128 => refine::<[u64; 2]>(plan, object, shared),
        129..=256 => refine::<[u64; 4]>(plan, object, shared),
        _ => refine::<Box<[u64]>>(plan, object, shared),
    }
}

/// Searches with more and more kinds of crashed calls counted, until the result is certain.
fn refine<B: Bits>(mut plan: Plan, object: &dyn Object, shared: &SharedBudget) -> SearchResult {
    let mut widths = BEAM_WIDTHS.into_iter();
    let mut width = widths.next().unwrap_or(usize::MAX);
    loop {
        let ran = {
            let mut budget = shared.budget();
            let store = object.states(&plan, &mut budget);
            store.and_then(|mut store| {
                let ran = run::<B>(&plan, &mut *store, width, &mut budget);
                if let Ok(RunResult::Exhausted { exhausted: BudgetExhausted::Time, .. }) = ran {
                    free_in_background(store.into_states());
                }
                ran
            })
        };

        // The order is rebuilt even after a limit was reached, so that a prefix can be reported.
        let grace = shared.with_grace_and_memory();
        let rebuild = |uses: &[CallUse], ranks| rebuild::rebuild::<B>(object, &plan, uses, ranks, &grace);
        match ran {
            Ok(RunResult::Through { uses }) => match rebuild(&uses, plan.returns.len()) {
                RebuiltOrder { order, cut_short: Some(exhausted), .. } => {
                    return SearchResult::GaveUp { exhausted, prefix: order };
                }
                RebuiltOrder { order, overused, .. } if overused.is_empty() => return SearchResult::Order(order),
                // The order reused a crashed call: the search is repeated with these kinds counted (Clarke et al.,
                // 2000).
                RebuiltOrder { overused, .. } => plan.count(&overused),
            },
            // A beam search that fails proves nothing, so a wider one follows.
            Ok(RunResult::Incomplete) => width = widths.next().unwrap_or(usize::MAX),
            Ok(RunResult::Stuck { rank }) => return SearchResult::Stuck { blocker: plan.returns[rank] as usize },
            Ok(RunResult::Exhausted { exhausted, uses, rank }) => {
                return SearchResult::GaveUp { exhausted, prefix: rebuild(&uses, rank).order };
            }
            Err(exhausted) => return SearchResult::GaveUp { exhausted, prefix: Vec::new() },
        }
    }
}

/// Result of one run of the search, with the uses that led there.
enum RunResult {
    Through {
        uses: Vec<CallUse>,
    },
    Stuck {
        rank: usize,
    },
    /// No held configuration continues, but others were discarded.
    Incomplete,
    Exhausted {
        exhausted: BudgetExhausted,
        uses: Vec<CallUse>,
        rank: usize,
    },
}

/// Passes all returns once, holding at most `width` configurations.
fn run<B: Bits>(
    plan: &Plan,
    store: &mut dyn StateStore,
    width: usize,
    budget: &mut Budget<'_>,
) -> Result<RunResult, BudgetExhausted> {
    let mut search = WindowSearch::<B> {
        plan,
        window: PendingWindow::new(plan, UncountedMode::Reusable, budget)?,
        states: StateCache::new(store, plan),
        paths: PathTree::default(),
        frontier: Frontier::new(),
        between: Frontier::new(),
        next: Frontier::new(),
        state_threshold: 0,
        width,
        is_exact: true,
    };

    let none = search.window.none();
    search.frontier.all.push(Configuration { owed: none.clone(), left: none, state: 0, cost: 0, path: BEGINNING });
    let mut reserve = TimeReserve::new(budget);
    for rank in 0..plan.returns.len() {
        reserve.update(rank, budget);
        if let Err(exhausted) = search.pass(rank, budget) {
            let uses = search.paths.to(search.frontier.all[0].path);
            if exhausted == BudgetExhausted::Time {
                free_in_background(Box::new([search.frontier, search.between, search.next]));
            }
            return Ok(RunResult::Exhausted { exhausted, uses, rank });
        }

        if search.frontier.all.is_empty() {
            // An empty frontier proves a violation only if the beam has discarded nothing.
            return Ok(if search.is_exact { RunResult::Stuck { rank } } else { RunResult::Incomplete });
        }
    }

    // The fewer uncounted calls a path uses, the more likely it is to be legal.
    let cheapest = search.frontier.all.iter().min_by_key(|one| one.cost);
    Ok(RunResult::Through { uses: search.paths.to(cheapest.map_or(BEGINNING, |one| one.path)) })
}

/// Frees memory on another thread: millions of small allocations take long to free, and the time is over.
fn free_in_background(garbage: Box<dyn Send>) {
    // If no thread can be started, the memory is freed at once.
    drop(std::thread::Builder::new().spawn(move || drop(garbage)));
}

struct WindowSearch<'a, B> {
    plan: &'a Plan,
    window: PendingWindow<'a, B>,
    states: StateCache<'a>,
    paths: PathTree,
    /// Configurations after the last return that was passed.
    frontier: Frontier<B>,
    /// Configurations on the way to the next return.
    between: Frontier<B>,
    /// Configurations after the next return.
    next: Frontier<B>,
    /// Number of states above which unused ones are collected.
    state_threshold: usize,
    /// Maximum number of configurations.
    width: usize,
    /// True if no configuration was discarded.
    is_exact: bool,
}

impl<B: Bits> WindowSearch<'_, B> {
    /// Passes the return with this rank in all configurations that allow it.
    fn pass(&mut self, rank: usize, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        budget.count_steps(1)?;

        // New calls enter every configuration. Those that are legal and change nothing are no longer owed.
        let change = self.window.advance(rank);
        for configuration in &mut self.frontier.all {
            budget.count_steps(1)?;
            configuration.owed.subtract(&change.gone);
            configuration.left.subtract(&change.gone);
            configuration.owed.add(&change.owed);
            configuration.left.add(&change.left);
            configuration.owed.subtract(self.window.no_ops(configuration.state, &mut self.states, budget)?);
        }

        // Calls are linearized just in time (Lowe, 2017, section 4): only if this return requires or allows it.
        let slot = self.window.slot(self.plan.returns[rank]);
        let pending = |one: &Configuration<B>| one.owed.has(slot) || one.left.has(slot);
        if self.frontier.all.iter().any(pending) {
            self.branch(rank, slot, budget)?;
            self.collect_garbage(budget)?;
        }

        self.window.leave(slot);
        Ok(())
    }

    /// Replaces each configuration by those that can follow it after the return of the call in this slot.
    fn branch(&mut self, rank: usize, slot: u32, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        self.next.clear(budget);
        self.between.clear(budget);

        for at in 0..self.frontier.all.len() {
            budget.count_steps(1)?;
            let from = &self.frontier.all[at];

            // A configuration that does not owe the call can pass its return as it is.
            if !from.owed.has(slot) {
                self.passed(from.clone(), slot, budget)?;
            }

            // If the call is owed or can still be used, this is the last chance to linearize it.
            let from = &self.frontier.all[at];
            if from.owed.has(slot) || from.left.has(slot) {
                self.between.insert(from.clone(), self.window.hard(), budget)?;
            }
        }

        // `between` grows while it is traversed, which makes this a breadth-first search by the number of uses.
        let kind = self.plan.kind(self.plan.returns[rank]);
        let mut at = 0;
        while at < self.between.all.len() {
            // The configurations behind it need more uses.
            if at / 4 > self.width && !self.next.all.is_empty() {
                self.is_exact = false;
                break;
            }

            if !self.between.all[at].is_dead() {
                self.expand(at, rank, slot, kind, budget)?;
            }
            at += 1;
        }

        std::mem::swap(&mut self.frontier, &mut self.next);
        self.frontier.all.retain(|configuration| !configuration.is_dead());

        if self.frontier.all.len() > self.width {
            budget.count_steps(self.frontier.all.len())?;
            keep_best(&mut self.frontier.all, self.width);
            self.is_exact = false;
        }

        Ok(())
    }

    /// Uses one more call of each kind that changes the state.
    fn expand(
        &mut self,
        at: usize,
        rank: usize,
        slot: u32,
        blocking: u32,
        budget: &mut Budget<'_>,
    ) -> Result<(), BudgetExhausted> {
        for place in 0..self.window.kinds().len() {
            let kind = self.window.kinds()[place];
            let from = &self.between.all[at];
            if !self.window.of_kind(kind).any(|slot| from.left.has(slot)) {
                continue;
            }

            let state = from.state;
            let before = from.path;

            // A use that is illegal or leaves the state alone leads to nothing new.
            let Some(to) = self.states.step(state, kind, budget)?.filter(|&to| to != state) else { continue };
            let mut after = used(&self.window, self.plan, from, kind, to);
            after.owed.subtract(self.window.no_ops(to, &mut self.states, budget)?);

            // Either this was the call, or it can be linearized here without changing anything.
            let passes = kind == blocking || self.states.stays(to, blocking, budget)?;
            let ends = kind == blocking || passes && self.plan.kinds[blocking as usize].pure;

            let mut node = BEGINNING;
            let next = if passes { self.passed(after.clone(), slot, budget)? } else { None };
            if let Some(place) = next {
                node = self.paths.push(before, rank, kind, budget)?;
                self.next.all[place].path = node;
            }

            // Once the returning call is placed for good, further uses can wait for a later return.
            let between = if ends { None } else { self.between.insert(after, self.window.hard(), budget)? };
            if let Some(place) = between {
                if node == BEGINNING {
                    node = self.paths.push(before, rank, kind, budget)?;
                }
                self.between.all[place].path = node;
            }
        }

        Ok(())
    }

    /// Adds a configuration that has passed the return of the call in this slot. Returns its index, unless it is
    /// covered.
    fn passed(
        &mut self,
        mut one: Configuration<B>,
        slot: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<usize>, BudgetExhausted> {
        one.owed.remove(slot);
        one.left.remove(slot);
        self.next.insert(one, self.window.hard(), budget)
    }

    /// Collects unused paths and states now and then.
    fn collect_garbage(&mut self, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        if self.frontier.all.is_empty() {
            return Ok(());
        }

        if self.paths.is_long() {
            self.paths.collect(self.frontier.all.iter_mut().map(|one| &mut one.path), budget)?;
        }

        const MIN_STATES: usize = 256;
        if self.states.count() > self.state_threshold.max(MIN_STATES) {
            let mut numbers: Vec<u32> = self.frontier.all.iter().map(|one| one.state).collect();
            numbers.sort_unstable();
            numbers.dedup();
            self.states.keep(&numbers, budget);
            self.window.forget_states();

            for one in &mut self.frontier.all {
                one.state = numbers.binary_search(&one.state).expect("it was kept") as u32;
            }

            // Doubling the threshold amortises the cost of collecting.
            self.state_threshold = 2 * numbers.len();
        }

        Ok(())
    }
}

/// Returns the configuration after the use of a call of this kind. Calls that are legal in the new state and do not
/// change it are still owed.
fn used<B: Bits>(
    window: &PendingWindow<'_, B>,
    plan: &Plan,
    from: &Configuration<B>,
    kind: u32,
    to: u32,
) -> Configuration<B> {
    let mut after = Configuration { state: to, ..from.clone() };

    // The use takes the call that ends first. An uncounted call stays available, and raises the cost instead.
    match window.of_kind(kind).find(|&slot| from.left.has(slot)) {
        Some(slot) if window.uncounted().has(slot) => after.cost += 1,
        Some(slot) => after.left.remove(slot),
        None => {}
    }

    // All other overwriting calls can be linearized unobserved just before this one, so none is owed any more.
    if plan.kinds[kind as usize].overwrites {
        after.owed.subtract(window.overwriting());
    } else if let Some(slot) = window.of_kind(kind).find(|&slot| from.owed.has(slot)) {
        after.owed.remove(slot);
    }

    after
}
