//! Lets a checker that reads a sequence of events see all that is known to come before and after an operation.
//!
//! No sequence can express a partial order as a whole. But it can express all that concerns one *chain*: operations of
//! which each certainly precedes the next, such as those of a client. The *view* from a chain puts each other operation
//! between the last member that certainly precedes it and the first that certainly follows it. So a view claims nothing
//! that is not known, and lacks nothing about its members.
//!
//! Each operation is a member of one chain. So if a read lacks what certainly preceded it, or has what certainly
//! followed it, one view shows that, whatever else is in doubt.

use std::collections::BTreeSet;

use grudge_checkers_history::by_number;
use grudge_checkers_history::log::{OperationLog, Timeline};
use grudge_checkers_history::order::{HappenedBefore, NEVER, OpId};
use grudge_checkers_linearizability::graph::Bounds;
use rustc_hash::FxHashMap;

use super::outcome::Outcome;
use super::trial::Trial;

/// Returns a violation that a view shows. Those from the chains of the `suspects` are tried first.
pub(super) fn refute(trial: &Trial<'_>, order: &HappenedBefore, suspects: &[OpId], bounds: Bounds) -> Option<Outcome> {
    let reversed = order.reversed();
    let (suspect, others): (Vec<_>, Vec<_>) =
        chains(trial.log, order).into_iter().partition(|chain| suspects.iter().any(|op| chain.contains(op)));

    let chains = suspect.into_iter().chain(others).take_while(|_| !bounds.is_over());
    chains.map(|chain| trial.on_timeline(&view(trial.log, order, &reversed, &chain), bounds)).find(Outcome::is_invalid)
}

/// Divides the operations that have an answer into few chains. A client stays in its chain if it can.
fn chains(log: &OperationLog, order: &HappenedBefore) -> Vec<Vec<OpId>> {
    let end = |op: OpId| order.interval(op).end;
    let mut ops = Vec::from_iter(log.ops().filter(|op| end(*op) != NEVER));
    by_number::sort(&mut ops, |op| end(*op));
    by_number::sort(&mut ops, |op| order.interval(*op).start);

    let mut chains: Vec<Vec<OpId>> = Vec::new();
    let mut of_client: FxHashMap<u32, usize> = FxHashMap::default();
    let mut by_end: BTreeSet<(i64, usize)> = BTreeSet::new();

    for op in ops {
        let own = of_client.get(&log.op(op).client).copied();
        let oldest = by_end.first().map(|(_, chain)| *chain);
        let can_go_on = |chain: &usize| chains[*chain].last().is_some_and(|last| order.relation(*last, op).is_some());

        let chain = own.into_iter().chain(oldest).find(can_go_on).unwrap_or(chains.len());
        match chains.get(chain).and_then(|members| members.last()) {
            Some(last) => _ = by_end.remove(&(end(*last), chain)),
            None => chains.push(Vec::new()),
        }

        chains[chain].push(op);
        by_end.insert((end(op), chain));
        of_client.insert(log.op(op).client, chain);
    }
    chains
}

/// Returns the view from a chain, given the known order in both directions.
fn view<'l>(log: &'l OperationLog, order: &HappenedBefore, reversed: &HappenedBefore, chain: &[OpId]) -> Timeline<'l> {
    let backwards = Vec::from_iter(chain.iter().rev().copied());
    let first_followers = order.first_followers(chain);
    let last_predecessors = reversed.first_followers(&backwards);

    // Before each member there is a moment for calls, and then one for returns.
    let times = |op: OpId| {
        let members_before = chain.len() - last_predecessors[op as usize];
        let first_follower = first_followers[op as usize];

        let is_member = chain.get(members_before) == Some(&op);
        let moments =
            if is_member { [3 * members_before + 2; 2] } else { [3 * members_before, 3 * first_follower + 1] };
        moments.map(|moment| moment as i64)
    };
    Timeline::widened(log, log.ops(), times)
}
