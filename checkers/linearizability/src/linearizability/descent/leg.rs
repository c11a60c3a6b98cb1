//! A stretch of the history with the calls that are pending at each return, and the steps that lead through it.

use std::collections::VecDeque;
use std::iter::Peekable;

use super::call::Call;
use crate::models::Datum;

/// The most returns in a leg.
const MAX_RETURNS: usize = 1024;
/// The most calls of unknown outcome that can be used in a leg. The latest are kept.
const MAX_SPARE: usize = u128::BITS as usize;

/// A call that certainly happened, with a bit that is its own until it returns.
#[derive(Clone, Copy)]
pub(super) struct Pending {
    pub(super) call: Call,
    pub(super) bit: u64,
}

/// All that is needed to continue an order.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The number of the leg's returns that it has passed.
    pub(super) rank: usize,
    pub(super) held: Datum,
    /// The bits of the pending calls that are in the order.
    pub(super) placed: u64,
    /// A bit for each spare call that is in the order.
    pub(super) spent: u128,
    /// The time of the last write.
    pub(super) overwritten: u32,
}

/// A choice of the next call.
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// The pending call at this index takes effect.
    Pending(u8),
    /// The spare call at this index takes effect.
    Spare(u8),
    /// The write that returns next took effect right before the last write, where nothing has observed it.
    Unobserved,
}

pub(super) struct Leg<'c> {
    /// The calls that have not begun, by their starts.
    coming: Peekable<&'c mut dyn Iterator<Item = Call>>,
    /// The calls that are pending after its last return, by their ends.
    open: VecDeque<Pending>,
    free_bits: u64,
    /// The pending calls of all returns, and the index at which those of each begin.
    pending: Vec<Pending>,
    bounds: Vec<usize>,
    /// Unused calls of unknown outcome, by their starts.
    pub(super) spare: Vec<Call>,
}

impl<'c> Leg<'c> {
    pub(super) fn new(calls: &'c mut dyn Iterator<Item = Call>) -> Leg<'c> {
        Leg {
            coming: calls.peekable(),
            open: VecDeque::new(),
            free_bits: u64::MAX,
            pending: Vec::new(),
            bounds: vec![0],
            spare: Vec::new(),
        }
    }

    pub(super) fn returns(&self) -> usize {
        self.bounds.len() - 1
    }

    /// Returns the mean number of pending calls.
    pub(super) fn concurrency(&self) -> usize {
        self.pending.len().div_ceil(self.returns().max(1))
    }

    /// Returns the calls that are pending at a position, beginning with the one that returns next.
    pub(super) fn pending(&self, position: &Position) -> &[Pending] {
        &self.pending[self.bounds[position.rank]..self.bounds[position.rank + 1]]
    }

    pub(super) fn is_last(&mut self) -> bool {
        self.open.is_empty() && self.coming.peek().is_none()
    }

    /// Takes in further calls. Returns none if too many are pending at once.
    pub(super) fn extend(&mut self) -> Option<()> {
        let most_spare = self.spare.len() + MAX_SPARE / 2;
        while self.returns() < MAX_RETURNS && self.spare.len() < most_spare {
            let next_return = self.open.front().map_or(u32::MAX, |first| first.call.end);
            match self.coming.next_if(|call| call.start < next_return) {
                Some(call) if call.is_certain => {
                    let bit = 1u64.checked_shl(self.free_bits.trailing_zeros())?;
                    self.free_bits ^= bit;

                    let place = self.open.partition_point(|other| other.call.end < call.end);
                    self.open.insert(place, Pending { call, bit });
                }
                Some(call) => self.spare.extend(call.effect.leaves.map(|_| call)),
                None if self.open.is_empty() => break,
                None => {
                    self.pending.extend(&self.open);
                    self.bounds.push(self.pending.len());
                    self.free_bits |= self.open.pop_front()?.bit;
                }
            }
        }

        self.spare.drain(..self.spare.len().saturating_sub(MAX_SPARE));
        Some(())
    }

    /// Drops what lies before a position, which becomes its beginning.
    pub(super) fn begin_at(&mut self, position: &mut Position) {
        let passed = self.bounds[position.rank];
        self.pending.drain(..passed);
        self.bounds.drain(..position.rank);
        self.bounds.iter_mut().for_each(|bound| *bound -= passed);

        let mut are_spent = (0..).map(|index| position.spent >> index & 1 == 1);
        self.spare.retain(|call| are_spent.next() == Some(false) && call.end >= position.overwritten);
        *position = Position { rank: 0, spent: 0, ..*position };
    }

    /// Takes a step, and returns its call.
    pub(super) fn take(&self, position: &mut Position, step: Step) -> Call {
        let pending = self.pending(position);
        let call = match step {
            Step::Unobserved => {
                position.placed |= pending[0].bit;
                return pending[0].call;
            }
            Step::Pending(index) => {
                position.placed |= pending[usize::from(index)].bit;
                pending[usize::from(index)].call
            }
            Step::Spare(index) => {
                position.spent |= 1 << index;
                self.spare[usize::from(index)]
            }
        };

        position.held = call.effect.leaves.unwrap_or(position.held);
        if call.effect.overwrites() {
            position.overwritten = pending[0].call.end;
        }
        call
    }

    /// Goes on until there is a choice. A legal call that changes nothing is placed at once, which never does harm.
    pub(super) fn advance(&self, position: &mut Position, mut on_placed: impl FnMut(&Call)) {
        while position.rank < self.returns() {
            let pending = self.pending(position);
            for Pending { call, bit } in pending {
                if call.effect.leaves.is_none() & call.effect.is_legal(position.held) & (position.placed & bit == 0) {
                    position.placed |= bit;
                    on_placed(call);
                }
            }

            if position.placed & pending[0].bit == 0 {
                return;
            }
            position.placed ^= pending[0].bit;
            position.rank += 1;
        }
    }
}
