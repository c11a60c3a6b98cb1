//! Puts a linearization together from the ways through all legs.

use super::super::budget::Budget;
use super::best_first::BestFirst;
use super::call::Call;
use super::leg::{Leg, Position, Step};
use crate::models::Datum;

/// For each pending call, the number of returns at the end of a leg that are searched again with the next one.
const OVERLAP: usize = 8;

/// Returns a linearization of calls that are sorted by their starts, if one is found within the budget.
pub(super) fn find(
    initial: Datum,
    calls: &mut dyn Iterator<Item = Call>,
    search: &mut BestFirst,
    budget: &mut Budget<'_>,
) -> Option<Vec<usize>> {
    let mut leg = Leg::new(calls);
    let mut position = Position { rank: 0, held: initial, placed: 0, spent: 0, overwritten: 0 };
    let mut order = Order::default();

    loop {
        leg.extend()?;
        budget.check_clock().ok()?;
        leg.advance(&mut position, |call| order.push(call));

        let is_last = leg.is_last();
        let overlap = if is_last { 0 } else { (OVERLAP * leg.concurrency()).min(leg.returns() / 2) };
        for step in search.way_through(&leg, position, budget)? {
            if position.rank + overlap >= leg.returns() {
                break;
            }

            let call = leg.take(&mut position, step);
            match step {
                Step::Unobserved => order.before_last_write.push(call.number as usize),
                Step::Pending(_) | Step::Spare(_) => order.push(&call),
            }
            leg.advance(&mut position, |call| order.push(call));
        }

        if is_last {
            order.before_last_write.append(&mut order.from_last_write);
            return Some(order.before_last_write);
        }
        leg.begin_at(&mut position);
    }
}

/// The numbers of the calls so far.
#[derive(Default)]
struct Order {
    before_last_write: Vec<usize>,
    from_last_write: Vec<usize>,
}

impl Order {
    fn push(&mut self, call: &Call) {
        if call.effect.overwrites() {
            self.before_last_write.append(&mut self.from_last_write);
        }
        self.from_last_write.push(call.number as usize);
    }
}
