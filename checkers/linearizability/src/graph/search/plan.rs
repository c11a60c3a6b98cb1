//! A guess at the history of each register: the order of its writes, and the write that each read has found.
//!
//! A write and the compare-and-sets that follow from it form a *block*. Blocks are ordered by their zones, as in
//! [`linearizability`](crate::linearizability), but with estimated times.

use grudge_checkers_history::order::{HappenedBefore, OpId};

use super::estimate::EstimatedTimes;
use super::objects::{Objects, Role};
use crate::models::Datum;

/// Stands for no operation.
const NONE: OpId = OpId::MAX;

/// The place of an operation in the plan.
#[derive(Clone, Copy)]
struct Links {
    /// For a read the write that it has found, and for a write the one before it.
    previous: OpId,
    /// For a write the one after it, and for a read the next reader of the same write.
    next: OpId,
    /// For a write its first reader.
    reader: OpId,
}

/// The planned order. The numbers behind those of the operations stand for the initial value of each key.
pub(super) struct Plan<'a> {
    objects: &'a Objects,
    pub(super) times: EstimatedTimes<'a>,
    initial: Datum,
    op_count: OpId,
    links: Vec<Links>,
}

/// The operations of a block that bound it in time.
#[derive(Clone, Copy)]
pub(super) struct Zone {
    pub(super) first_to_end: OpId,
    pub(super) last_to_start: OpId,
}

/// An operation with a value that it produces or observes. They sort by value, producers first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Mention {
    key: u32,
    value: Datum,
    is_observer: bool,
    op: OpId,
}

impl<'a> Plan<'a> {
    /// Makes a plan, or returns the operations that do not fit into one.
    pub(super) fn new(order: &'a HappenedBefore, objects: &'a Objects, initial: Datum) -> Result<Plan<'a>, Vec<OpId>> {
        let mut mentions = Vec::with_capacity(order.ops().len());
        for op in order.ops() {
            let call = objects.call(op);
            mentions.extend(call.produces.map(|value| Mention { key: call.key, value, is_observer: false, op }));
            mentions.extend(call.observes.map(|value| Mention { key: call.key, value, is_observer: true, op }));
        }

        // Most comparisons are then those of one number.
        mentions.sort_unstable_by_key(|mention| mention.key);
        mentions.chunk_by_mut(|one, other| one.key == other.key).for_each(<[Mention]>::sort_unstable);

        let same_value = |one: &Mention, other: &Mention| (one.key, one.value) == (other.key, other.value);
        let written_once = mentions.chunk_by(same_value).filter(|group| {
            group[0].value != initial && !group[0].is_observer && group.get(1).is_some_and(|next| next.is_observer)
        });
        let pairs = written_once.flat_map(|group| group[1..].iter().map(|observer| (group[0].op, observer.op)));
        let times = EstimatedTimes::new(order, pairs);

        let op_count = order.ops().end;
        let links = vec![Links { previous: NONE, next: NONE, reader: NONE }; op_count as usize + objects.key_count()];
        let mut plan = Plan { objects, times, initial, op_count, links };
        mentions.chunk_by_mut(same_value).for_each(|group| plan.choose_sources(group));
        drop(mentions);

        let heads = plan.link_observers()?;
        plan.link_blocks(heads);
        Ok(plan)
    }

    /// Lets each observer of a value find the last write of it that had begun.
    fn choose_sources(&mut self, group: &mut [Mention]) {
        let Mention { key, value, .. } = group[0];
        let (producers, observers) = group.split_at_mut(group.partition_point(|mention| !mention.is_observer));
        producers.sort_by_key(|producer| self.times.start(producer.op));

        let before_all = match producers.first() {
            _ if value == self.initial => self.op_count + key,
            Some(first) => first.op,
            None => NONE,
        };

        for observer in observers {
            let begun = producers.partition_point(|it| self.times.start(it.op) <= self.times.end(observer.op));
            let source = producers[..begun].iter().rfind(|producer| producer.op != observer.op);
            self.links[observer.op as usize].previous = source.map_or(before_all, |source| source.op);
        }
    }

    /// Links the observers that have happened to their sources, which have then happened, too. Returns the first write
    /// of each block.
    fn link_observers(&mut self) -> Result<Vec<OpId>, Vec<OpId>> {
        let mut has_happened = vec![false; self.op_count as usize];
        let mut heads = Vec::new();

        for certain in (0..self.op_count).filter(|op| self.objects.call(*op).role == Role::Must) {
            let mut op = certain;
            while self.is_operation(op) && !std::mem::replace(&mut has_happened[op as usize], true) {
                let call = self.objects.call(op);
                if call.observes.is_none() {
                    heads.push(op);
                    break;
                }

                let source = self.previous(op).ok_or_else(|| vec![op])?;
                match (call.produces, self.next(source)) {
                    (None, _) => self.add_reader(op, source),
                    (Some(_), None) => self.link(source, op),
                    (Some(_), Some(rival)) => return Err(vec![op, rival]),
                }
                op = source;
            }
        }

        Ok(heads)
    }

    fn link_blocks(&mut self, mut heads: Vec<OpId>) {
        heads.sort_by_cached_key(|head| {
            let Zone { first_to_end, last_to_start } = self.zone(*head);
            let last_start = self.times.start(last_to_start);
            (self.times.end(first_to_end).min(last_start), last_start)
        });

        let mut tails: Vec<OpId> =
            (self.op_count..self.links.len() as OpId).map(|initial| self.tail(initial)).collect();
        for head in heads {
            let tail = std::mem::replace(&mut tails[self.objects.call(head).key as usize], self.tail(head));
            self.link(tail, head);
        }
    }

    fn link(&mut self, write: OpId, next: OpId) {
        self.links[write as usize].next = next;
        if next != NONE {
            self.links[next as usize].previous = write;
        }
    }

    fn add_reader(&mut self, read: OpId, write: OpId) {
        let next = std::mem::replace(&mut self.links[write as usize].reader, read);
        self.links[read as usize] = Links { previous: write, next, reader: NONE };
    }

    /// Returns false for the numbers that stand for initial values.
    pub(super) fn is_operation(&self, op: OpId) -> bool {
        op < self.op_count
    }

    pub(super) fn previous(&self, op: OpId) -> Option<OpId> {
        Some(self.links[op as usize].previous).filter(|previous| *previous != NONE)
    }

    pub(super) fn next(&self, op: OpId) -> Option<OpId> {
        Some(self.links[op as usize].next).filter(|next| *next != NONE)
    }

    pub(super) fn first_reader(&self, write: OpId) -> Option<OpId> {
        Some(self.links[write as usize].reader).filter(|reader| *reader != NONE)
    }

    fn readers(&self, write: OpId) -> impl Iterator<Item = OpId> {
        std::iter::successors(self.first_reader(write), |reader| self.next(*reader))
    }

    /// Returns the value that a write leaves.
    pub(super) fn value(&self, write: OpId) -> Option<Datum> {
        if self.is_operation(write) { self.objects.call(write).produces } else { Some(self.initial) }
    }

    /// Returns true if a write begins a block, which it does unless it is a compare-and-set.
    pub(super) fn is_head(&self, write: OpId) -> bool {
        !self.is_operation(write) || self.objects.call(write).observes.is_none()
    }

    /// Returns the first write of the block of this one; none if compare-and-sets follow from each other in a circle.
    pub(super) fn head(&self, write: OpId) -> Option<OpId> {
        let earlier = std::iter::successors(Some(write), |it| self.previous(*it).filter(|it| *it != write));
        earlier.into_iter().find(|write| self.is_head(*write))
    }

    fn writes(&self, head: OpId) -> impl Iterator<Item = OpId> {
        std::iter::successors(Some(head), |write| self.next(*write).filter(|next| !self.is_head(*next)))
    }

    fn tail(&self, head: OpId) -> OpId {
        self.writes(head).last().unwrap_or(head)
    }

    pub(super) fn zone(&self, head: OpId) -> Zone {
        let ops = self.writes(head).flat_map(|write| self.readers(write).chain([write]));
        ops.fold(Zone { first_to_end: head, last_to_start: head }, |zone, op| Zone {
            first_to_end: std::cmp::min_by_key(zone.first_to_end, op, |op| self.times.end(*op)),
            last_to_start: std::cmp::max_by_key(zone.last_to_start, op, |op| self.times.start(*op)),
        })
    }

    /// Exchanges the block of this head with the one that follows it.
    pub(super) fn swap(&mut self, head: OpId) {
        let tail = self.tail(head);
        let (Some(before), Some(other_head)) = (self.previous(head), self.next(tail)) else { return };
        let other_tail = self.tail(other_head);
        let after = self.links[other_tail as usize].next;

        self.link(before, other_head);
        self.link(other_tail, head);
        self.link(tail, after);
    }

    /// Lets a read find another write of the same value.
    pub(super) fn move_read(&mut self, read: OpId, write: OpId) {
        let Links { previous: source, next, .. } = self.links[read as usize];
        let before = self.readers(source).find(|reader| self.next(*reader) == Some(read));
        match before {
            Some(before) => self.links[before as usize].next = next,
            None => self.links[source as usize].reader = next,
        }
        self.add_reader(read, write);
    }
}
