//! Draws the requests about keys.

use std::collections::BTreeMap;

use grudge_checkers::etcd::model::{MAX_STEPS, mistakes};
use grudge_checkers::etcd::{
    Compare, DeleteRange, Field, KvReply, KvRequest, LeaseId, Operand, Order, Pair, Put, Range, Relation, Revision,
    Span, Txn,
};

use super::dice::Dice;
use super::leases::Leases;
use super::revisions::Revisions;

/// The keys. Some are prefixes of others, one ends the prefix `~a/`, and one is too long to be stored in place. They
/// begin with the last printable character, so that a deletion without an end spares the keys of others.
const NAMES: [&str; 12] =
    ["~a", "~a/1", "~a0", "~b/a-key-with-a-much-longer-name", "~a/2", "~b", "~c", "~b/1", "~a/3", "~c/1", "~c/2", "~d"];
const USUAL_KEYS: usize = 7;
/// With fewer keys, ranges, limits and orders would have nothing to get wrong.
const MIN_KEYS: usize = 4;
const PREFIXES: [&str; 6] = ["~", "~a", "~a/", "~b", "~b/", "~c"];

/// The keys that one large transaction puts below [`BULK`], since a store may treat large revisions in another way.
const BULK_KEYS: usize = 36;
const BULK: &str = "~a/bulk/";
/// The most levels of transactions within a transaction.
const MAX_NESTING: u32 = 2;

/// One value in so many is large, up to two frames of HTTP/2. Each read of it makes the history longer.
const LARGE_ONE_IN: u32 = 200;
const MAX_PADDING: i64 = 32 << 10;

/// What the answers have shown of the keys.
pub(super) struct Keys {
    names: &'static [&'static str],
    /// The latest pair that was seen of each key. It may well be outdated.
    seen: BTreeMap<String, Pair>,
    values: u64,
}

impl Keys {
    pub(super) fn new(count: Option<usize>) -> Keys {
        let count = count.unwrap_or(USUAL_KEYS).clamp(MIN_KEYS, NAMES.len());
        Keys { names: &NAMES[..count], seen: BTreeMap::new(), values: 0 }
    }

    pub(super) fn note_pair(&mut self, pair: &Pair) {
        if self.seen.get(&pair.key).is_none_or(|seen| seen.modified < pair.modified) {
            self.seen.insert(pair.key.clone(), pair.clone());
        }
    }

    pub(super) fn note_reply(&mut self, request: &KvRequest, reply: &KvReply, revision: Revision) {
        match (request, reply) {
            (_, KvReply::Range(found)) => found.pairs.iter().for_each(|pair| self.note_pair(pair)),
            (KvRequest::Put(put), KvReply::Put(before)) => {
                before.iter().for_each(|pair| self.note_pair(pair));
                self.note_put(put, revision);
            }
            (KvRequest::DeleteRange(delete), _) => self.seen.retain(|key, _| !delete.span.contains(key)),
            (KvRequest::Txn(txn), KvReply::Txn(executed)) => {
                let steps = if executed.succeeded { &txn.success } else { &txn.failure };
                steps.iter().zip(&executed.replies).for_each(|(step, reply)| self.note_reply(step, reply, revision));
            }
            _ => {}
        }
    }

    fn note_put(&mut self, put: &Put, revision: Revision) {
        let new = Pair { key: put.key.clone(), created: revision, ..Pair::default() };
        let pair = self.seen.entry(put.key.clone()).or_insert(new);

        pair.modified = revision;
        pair.puts = pair.puts.saturating_add(1);
        pair.value.clone_from(&put.value);
        pair.lease = put.lease;
    }

    pub(super) fn draw_key(&self, dice: &mut Dice) -> String {
        dice.pick(self.names).to_owned()
    }

    pub(super) fn draw_span(&self, dice: &mut Dice) -> Span {
        match dice.within(1..=10) {
            1..=3 => Span::Key(self.draw_key(dice)),
            4..=6 => with_prefix(dice.pick(&PREFIXES)),
            7 => Span::From(self.draw_key(dice)),
            _ => {
                let mut ends = [self.draw_key(dice), self.draw_key(dice)];

                // The others may have their end before their start, and then have no keys.
                if !dice.one_in(8) {
                    ends.sort();
                }
                let [start, end] = ends;
                Span::Between(start, end)
            }
        }
    }
}

/// The means to draw one request.
pub(super) struct KvDraw<'d> {
    pub dice: &'d mut Dice,
    pub keys: &'d mut Keys,
    pub leases: &'d Leases,
    pub revisions: &'d Revisions,
    pub may_compact: bool,
}

impl KvDraw<'_> {
    pub(super) fn range(&mut self) -> Range {
        let span = if self.dice.one_in(4) { Span::default() } else { self.keys.draw_span(self.dice) };
        let mut range =
            Range { span, keys_only: self.dice.one_in(6), count_only: self.dice.one_in(10), ..Range::default() };

        if self.dice.one_in(3) {
            range.revision = self.revisions.draw(self.dice);
        }
        if self.dice.one_in(2) {
            let fields = [None, Some(Field::Version), Some(Field::Create), Some(Field::Mod), Some(Field::Value)];
            range.sort_by = self.dice.pick(&fields);
            range.order = self.dice.pick(&[None, Some(Order::Ascend), Some(Order::Descend), Some(Order::Descend)]);
        }

        // With a field but no direction, etcd applies the limit before it sorts, which its API does not say.
        if self.dice.one_in(2) && (range.sort_by.is_none() || range.order.is_some()) {
            range.limit = self.dice.within(1..=4);
        }

        while self.dice.one_in(3) {
            let pair = self.known_pair(&range.span);
            match self.dice.within(1..=4) {
                1 => range.min_mod = self.dice.near(pair.modified).max(0),
                2 => range.max_mod = self.dice.near(pair.modified).max(0),
                3 => range.min_create = self.dice.near(pair.created).max(0),
                _ => range.max_create = self.dice.near(pair.created).max(0),
            }
        }
        range
    }

    /// Draws a put that only a missing lease can make fail.
    pub(super) fn put_with(&mut self, lease: LeaseId) -> Put {
        let key = self.keys.draw_key(self.dice);
        Put { key, value: self.new_value(), lease, prev_kv: self.dice.one_in(2), ..Put::default() }
    }

    pub(super) fn put(&mut self) -> Put {
        let lease = if self.dice.one_in(3) { self.leases.draw_number(self.dice) } else { 0 };
        let mut put = self.put_with(lease);

        put.ignore_value = self.dice.one_in(8);
        put.ignore_lease = lease == 0 && self.dice.one_in(5);
        if put.ignore_value || self.dice.one_in(20) {
            put.value.clear();
        }
        put
    }

    pub(super) fn delete_range(&mut self) -> DeleteRange {
        let span = match self.dice.one_in(2) {
            true => Span::Key(self.keys.draw_key(self.dice)),
            false => self.keys.draw_span(self.dice),
        };
        DeleteRange { span, prev_kv: self.dice.one_in(2) }
    }

    pub(super) fn txn(&mut self) -> Txn {
        let may_write = !self.dice.one_in(5);
        self.nested_txn(may_write, MAX_NESTING)
    }

    /// Draws a transaction that puts many keys, and the deletion that keeps them from filling later answers.
    pub(super) fn bulk(&mut self) -> (Txn, DeleteRange) {
        let lease = if self.dice.one_in(2) { self.leases.draw_number(self.dice) } else { 0 };
        let put = |index| KvRequest::Put(Put { key: format!("{BULK}{index}"), lease, ..Put::default() });
        let mut success: Vec<KvRequest> = (0..BULK_KEYS).map(put).collect();

        // The keys that watches look at come at any place of the revision, and mostly late.
        for key in self.keys.names {
            let place = success.len() - self.dice.within(0..=6) as usize;
            success.insert(place, KvRequest::Put(Put { key: (*key).to_owned(), ..self.put_with(0) }));
        }

        let span = with_prefix(self.dice.pick(&[BULK, "~a"]));
        (Txn { success, ..Txn::default() }, DeleteRange { span, prev_kv: false })
    }

    /// Draws a request that is refused whatever the store has, or that is just at a limit.
    pub(super) fn mistake(&mut self) -> KvRequest {
        let put = self.put_with(0);
        let no_key = Span::Key(String::new());

        let request = match self.dice.within(1..=12) {
            1 => KvRequest::Range(Range { span: no_key, ..Range::default() }),
            2 => KvRequest::DeleteRange(DeleteRange { span: no_key, prev_kv: false }),
            3 => KvRequest::Put(Put { key: String::new(), ..put }),
            4 => KvRequest::Txn(Txn { compare: vec![Compare { span: no_key, ..self.compare() }], ..Txn::default() }),
            5 => KvRequest::Put(Put { ignore_value: true, ..put }),
            6 => KvRequest::Put(Put { ignore_lease: true, lease: 1, ..put }),
            7 => return KvRequest::Txn(self.longest_txn(put)),
            _ => return KvRequest::Txn(self.duplicate(put)),
        };

        if self.dice.one_in(3) { KvRequest::Txn(self.with_branch(vec![request])) } else { request }
    }

    fn longest_txn(&mut self, put: Put) -> Txn {
        let nested = Txn { success: vec![KvRequest::Put(put.clone())], ..Txn::default() };
        let step = if self.dice.one_in(2) { KvRequest::Put(put) } else { KvRequest::Txn(nested) };

        let conditions = self.dice.near(MAX_STEPS as i64) as usize;
        Txn { compare: vec![self.compare(); conditions], success: vec![step], failure: Vec::new() }
    }

    /// Draws a transaction that writes the key of a put once more. etcd notices only the kinds that are drawn here.
    fn duplicate(&mut self, put: Put) -> Txn {
        let again = KvRequest::Put(Put { value: self.new_value(), ..put.clone() });
        let delete = |span| KvRequest::DeleteRange(DeleteRange { span, prev_kv: false });

        let other = match self.dice.within(1..=4) {
            1 => again,
            2 => delete(Span::Key(put.key.clone())),
            3 => delete(with_prefix(&put.key[..2])),
            _ => KvRequest::Txn(self.with_branch(vec![again])),
        };

        let mut steps = vec![KvRequest::Put(put), other];
        if self.dice.one_in(2) {
            steps.reverse();
        }

        // A further deletion makes the server keep spans that overlap.
        if self.dice.one_in(2) {
            steps.insert(self.dice.within(0..=1) as usize, KvRequest::DeleteRange(self.delete_range()));
        }
        self.with_branch(steps)
    }

    fn with_branch(&mut self, steps: Vec<KvRequest>) -> Txn {
        match self.dice.one_in(2) {
            true => Txn { success: steps, ..Txn::default() },
            false => Txn { failure: steps, ..Txn::default() },
        }
    }

    fn nested_txn(&mut self, may_write: bool, levels: u32) -> Txn {
        let conditions = self.dice.pick(&[0, 1, 1, 1, 1, 2]);
        Txn {
            compare: (0..conditions).map(|_| self.compare()).collect(),
            success: self.branch(may_write, levels),
            failure: self.branch(may_write, levels),
        }
    }

    fn branch(&mut self, may_write: bool, levels: u32) -> Vec<KvRequest> {
        let mut steps = Vec::new();
        for _ in 0..self.dice.pick(&[0, 1, 1, 2, 2, 3]) {
            steps.push(match self.dice.within(1..=10) {
                1 | 2 if levels > 0 => KvRequest::Txn(self.nested_txn(may_write, levels - 1)),
                3..=6 if may_write => KvRequest::Put(self.put()),
                7 if may_write => KvRequest::DeleteRange(self.delete_range()),
                _ => KvRequest::Range(self.range_in_txn()),
            });

            // etcd overlooks some kinds of duplicate keys, so none may come about by chance.
            if !mistakes(&KvRequest::Txn(Txn { success: steps.clone(), ..Txn::default() })).is_empty() {
                steps.pop();
            }
        }
        steps
    }

    /// The members of etcd diverge if a read makes a writing transaction fail. A test without compactions spares them
    /// the other reason for such a failure, too, so that it can look for further defects.
    fn range_in_txn(&mut self) -> Range {
        let range = self.range();
        if self.may_compact { range } else { Range { revision: range.revision.min(self.revisions.latest), ..range } }
    }

    fn compare(&mut self) -> Compare {
        let span = match self.dice.one_in(3) {
            true => self.keys.draw_span(self.dice),
            false => Span::Key(self.keys.draw_key(self.dice)),
        };

        let pair = self.known_pair(&span);
        let to = match self.dice.within(1..=5) {
            1 => Operand::Version(self.dice.near(pair.puts)),
            2 => Operand::Create(self.dice.near(pair.created)),
            3 => Operand::Mod(self.dice.near(pair.modified)),
            4 => Operand::Lease(self.dice.near(pair.lease)),
            _ if self.dice.one_in(3) => Operand::Value(self.new_value()),
            _ => Operand::Value(pair.value),
        };

        let is = self.dice.pick(&[Relation::Equal, Relation::NotEqual, Relation::Greater, Relation::Less]);
        Compare { span, is, to }
    }

    /// Returns a pair that was seen in a span, or else the zeros of a missing key.
    fn known_pair(&mut self, span: &Span) -> Pair {
        let pairs: Vec<&Pair> = self.keys.seen.values().filter(|pair| span.contains(&pair.key)).collect();
        self.dice.position(pairs.len()).map(|index| pairs[index].clone()).unwrap_or_default()
    }

    /// Replaces the values of a request that is sent again, since the check relies on each being put only once.
    pub(super) fn renew_values(&mut self, request: &mut KvRequest) {
        match request {
            KvRequest::Put(put) if !put.value.is_empty() => put.value = self.new_value(),
            KvRequest::Txn(txn) => txn.success.iter_mut().chain(&mut txn.failure).for_each(|it| self.renew_values(it)),
            _ => {}
        }
    }

    /// The letter keeps the order of values from being that of their revisions.
    pub(super) fn new_value(&mut self) -> String {
        self.keys.values += 1;

        let padding = if self.dice.one_in(LARGE_ONE_IN) { self.dice.within(0..=MAX_PADDING) } else { 0 };
        format!("{}{}{}", self.dice.pick(b"pqrstuvw") as char, self.keys.values, ".".repeat(padding as usize))
    }
}

/// Returns the span of all keys with a prefix. That of `~` alone needs no end.
fn with_prefix(prefix: &str) -> Span {
    let mut end = prefix.to_owned();
    match end.pop() {
        Some(last) if !end.is_empty() => {
            end.push((last as u8 + 1) as char);
            Span::Between(prefix.to_owned(), end)
        }
        _ => Span::From(prefix.to_owned()),
    }
}
