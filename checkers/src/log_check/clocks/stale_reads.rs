//! The plainest lessons of registers, which one pass finds many at a time, and far sooner than the checker would.
//!
//! A read is stale if another value was there before it began, and no write of its own value fits between the two.

use grudge_checkers_history::Kind;
use grudge_checkers_history::order::OpId;
use grudge_checkers_invariants::integrity::Shape;
use grudge_checkers_linearizability::model::{Data, Datum};

use super::constraint::Constraint;
use super::flow::Flow;
use super::offsets::Offsets;
use super::times::Times;
use crate::log_check::trial::Trial;

/// The most lessons of one pass.
const MAX_LESSONS: usize = 24;
/// The most operations on either side of a read that are looked at.
const MAX_NEIGHBOURS: usize = 64;
/// The most lessons from one read. They are wrong if a write of unknown outcome has taken effect late.
const MAX_USES: u8 = 8;

/// What an operation does to its register.
#[derive(Clone, Copy)]
pub(super) struct Access {
    pub(super) key: Datum,
    pub(super) written: Option<Datum>,
    pub(super) found: Option<Datum>,
    pub(super) has_succeeded: bool,
    uses: u8,
}

/// The access of each operation; none unless the objects are linearizable registers.
pub(super) struct Accesses(pub(super) Vec<Access>);

/// An operation with its corrected times.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Placed {
    key: Datum,
    start: i64,
    end: i64,
    op: OpId,
}

impl Accesses {
    pub(super) fn of(trial: &Trial<'_>) -> Accesses {
        let flow = Flow::Of(Shape::Registers);
        let mut data = Data::default();

        let accesses = trial.log.ops().filter(|_| trial.has_registers_on_graph()).map(|op| {
            let events = trial.events(op);
            Access {
                key: data.intern(&events[0].key.as_deref().into()),
                written: flow.written(&events).pop().map(|(_, value)| data.intern(value)),
                found: flow
                    .found(&events)
                    .pop()
                    .filter(|(_, value)| !value.is_null())
                    .map(|(_, value)| data.intern(value)),
                has_succeeded: events[1].kind == Kind::Ok,
                uses: 0,
            }
        });
        Accesses(accesses.collect())
    }

    /// Returns lessons from the reads among some operations that have ended by a corrected time.
    pub(super) fn lessons(
        &mut self,
        times: &Times<'_>,
        offsets: &Offsets,
        ops: &[OpId],
        until: i64,
    ) -> Vec<Constraint> {
        let place = |op: &OpId| {
            let key = self.0.get(*op as usize)?.key;
            let [start, end] = times.corrected(*op, offsets);
            Some(Placed { key, start, end, op: *op })
        };
        let mut placed: Vec<Placed> = ops.iter().map_while(place).collect();
        placed.sort_unstable();

        let mut stale = Vec::new();
        for of_key in placed.chunk_by(|one, other| one.key == other.key) {
            let ended = (0..of_key.len()).filter(|at| of_key[*at].end <= until);
            stale.extend(ended.filter_map(|at| Some((of_key[at].op, self.replacement(of_key, at)?))));
        }

        let spread = stale.iter().step_by(stale.len().div_ceil(MAX_LESSONS).max(1));
        spread.filter_map(|(read, replacement)| self.lesson(times, offsets, *read, *replacement)).collect()
    }

    /// Returns the operation that has left another value, if that at this place has found a stale one.
    fn replacement(&self, of_key: &[Placed], at: usize) -> Option<OpId> {
        let access = |placed: &Placed| &self.0[placed.op as usize];
        let read = &of_key[at];
        let found = access(read).found.filter(|_| access(read).uses < MAX_USES)?;

        let earlier = of_key[..at].iter().rev().take(MAX_NEIGHBOURS);
        let replacement = earlier.clone().find(|other| {
            let left = access(other).written.or(access(other).found);
            other.end < read.start && access(other).has_succeeded && left.is_some_and(|left| left != found)
        })?;

        let later = of_key[at + 1..].iter().take(MAX_NEIGHBOURS).take_while(|other| other.start <= read.end);
        let fits = |write: &Placed| {
            access(write).written == Some(found) && (write.end >= replacement.start || !access(write).has_succeeded)
        };
        (!later.chain(earlier).any(fits)).then_some(replacement.op)
    }

    fn lesson(&mut self, times: &Times<'_>, offsets: &Offsets, read: OpId, replacement: OpId) -> Option<Constraint> {
        self.0[read as usize].uses += 1;
        let Access { key, found, .. } = self.0[read as usize];
        let is_source =
            |op: &&OpId| self.0[**op as usize].key == key && self.0[**op as usize].written == found && **op != read;

        let mut claims = Vec::from_iter(times.not_before(replacement, read));
        for write in times.around(replacement).iter().chain(times.around(read)).filter(is_source) {
            let in_the_way = [(*write, replacement), (read, *write)]
                .into_iter()
                .find(|(first, second)| times.precedes(*first, *second, offsets));
            let (first, second) = in_the_way?;
            claims.extend(times.not_before(first, second));
        }
        Constraint::one_of(claims)
    }
}
