//! Puts a contradiction into words.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::order::{ANY_SKEW, OpId, Relation};
use grudge_checkers_history::{Operation, by_number};

use super::GraphSearch;

impl GraphSearch<'_> {
    /// Explains a contradiction, given the numbers of its operations and then of its relays, and those operations.
    pub fn witness(&self, ops: &[OpId], operations: &[Operation<'_>]) -> Witness {
        let first_key = operations.first().and_then(Operation::key);
        let key = first_key.filter(|_| operations.iter().all(|operation| operation.key() == first_key));

        let mut by_start: Vec<usize> = (0..operations.len()).collect();
        by_number::sort(&mut by_start, |at| operations[*at].call);

        let deeds = by_start.iter().map(|at| {
            let operation = &operations[*at];
            let did = self.objects.describe(ops[*at]).unwrap_or_else(|| format!("called `{}`", operation.f()));
            let of_key = operation.key().filter(|_| key.is_none()).map(|key| format!(" on key `{key}`"));
            format!("process {} {did}{} ({})", operation.process(), of_key.unwrap_or_default(), operation.events())
        });
        let deeds = deeds.collect::<Vec<_>>().join("; ");

        let reason = match self.is_shown_whole {
            true => format!("{deeds}. No order of these is legal{}", self.known_order(ops, operations, &by_start)),
            false => format!("no legal order that keeps what happened before what gets beyond these: {deeds}"),
        };
        Witness::of(key, reason, operations.iter().copied())
    }

    /// Lists what happened before what, without what follows from the rest.
    fn known_order(&self, ops: &[OpId], operations: &[Operation<'_>], by_start: &[usize]) -> String {
        let among = self.order.restricted_to(ops);
        let by_relays = |first, second| {
            let relays = among.sources(second).iter().filter(|source| **source as usize >= operations.len());
            let last_step =
                relays.filter(|relay| among.precedes(first, **relay)).find_map(|it| among.relation(*it, second));
            let is_in_client = last_step == Some(Relation::Process) && among.has_one_clock([first, second]);

            let relation = if is_in_client { Relation::Process } else { Relation::Cause };
            (ops.len() > operations.len() && among.precedes(first, second)).then_some(relation)
        };

        let nodes = || 0..operations.len() as OpId;
        let after =
            |first| nodes().map(|second| among.relation(first, second).or_else(|| by_relays(first, second))).collect();
        let relations: Vec<Vec<Option<Relation>>> = nodes().map(after).collect();

        let relation = |first: usize, second: usize| relations[first][second];
        let pairs = by_start.iter().flat_map(|first| by_start.iter().map(move |second| (*first, *second)));

        let facts = pairs.filter_map(|(first, second)| {
            let follows =
                (0..operations.len()).any(|by| relation(first, by).is_some() && relation(by, second).is_some());
            let why = match relation(first, second).filter(|_| !follows)? {
                Relation::Cause => "as its cause",
                Relation::RealTime if self.order.has_one_clock([ops[first], ops[second]]) => "by the same clock",
                Relation::RealTime if (1..ANY_SKEW).contains(&self.order.skew) => "by more than the clocks may differ",
                Relation::RealTime => "in real time",
                Relation::Process | Relation::ReadsFrom => "in its client",
            };
            Some(format!("{} came before {}, {why}", operations[first].events(), operations[second].events()))
        });

        let facts: Vec<String> = facts.collect();
        if facts.is_empty() { String::new() } else { format!(" in which {}", facts.join(", and ")) }
    }
}
