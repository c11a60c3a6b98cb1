//! What reads and conditions find.

use std::cmp::Ordering;

use super::Keys;
use crate::etcd::{Compare, Field, Found, Operand, Order, Pair, Range, Relation, Revision};

/// Reads keys. The API does not say in which order equal fields come, so those keep the order that they have in `seen`.
pub(super) fn range(keys: &Keys, request: &Range, seen: &[Pair]) -> Found {
    let mut pairs: Vec<&Pair> = keys.within(&request.span).collect();
    let count = pairs.len() as i64;
    if request.count_only {
        return Found { count, ..Found::default() };
    }

    pairs.retain(|pair| is_within(pair.modified, request.min_mod, request.max_mod));
    pairs.retain(|pair| is_within(pair.created, request.min_create, request.max_create));

    let place = |pair: &Pair| seen.iter().position(|other| other.key == pair.key).unwrap_or(usize::MAX);
    pairs.sort_by(|one, other| order(request, one, other).then_with(|| place(one).cmp(&place(other))));

    let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let more = pairs.len() > limit;

    let mut pairs: Vec<Pair> = pairs.into_iter().take(limit).cloned().collect();
    if request.keys_only {
        pairs.iter_mut().for_each(|pair| pair.value.clear());
    }
    Found { pairs, more, count }
}

fn is_within(revision: Revision, min: Revision, max: Revision) -> bool {
    min <= revision && (max == 0 || revision <= max)
}

fn order(request: &Range, one: &Pair, other: &Pair) -> Ordering {
    let ascending = match request.sort_by {
        None => one.key.cmp(&other.key),
        Some(Field::Version) => one.puts.cmp(&other.puts),
        Some(Field::Create) => one.created.cmp(&other.created),
        Some(Field::Mod) => one.modified.cmp(&other.modified),
        Some(Field::Value) => one.value.cmp(&other.value),
    };
    if request.order == Some(Order::Descend) { ascending.reverse() } else { ascending }
}

/// Evaluates a condition.
pub(super) fn holds(keys: &Keys, condition: &Compare) -> bool {
    if keys.within(&condition.span).next().is_some() {
        return keys.within(&condition.span).all(|pair| holds_for(pair, condition));
    }

    // The numbers of a missing key are 0, but it has no value that could be compared.
    !matches!(condition.to, Operand::Value(_)) && holds_for(&Pair::default(), condition)
}

fn holds_for(pair: &Pair, condition: &Compare) -> bool {
    let ordering = match &condition.to {
        Operand::Version(puts) => pair.puts.cmp(puts),
        Operand::Create(revision) => pair.created.cmp(revision),
        Operand::Mod(revision) => pair.modified.cmp(revision),
        Operand::Value(value) => pair.value.cmp(value),
        Operand::Lease(lease) => pair.lease.cmp(lease),
    };

    match condition.is {
        Relation::Equal => ordering == Ordering::Equal,
        Relation::NotEqual => ordering != Ordering::Equal,
        Relation::Greater => ordering == Ordering::Greater,
        Relation::Less => ordering == Ordering::Less,
    }
}
