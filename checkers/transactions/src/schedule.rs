//! Greedy scheduler: executes the transactions one after another, or each from its snapshot to its commit, as a store
//! could have. Finds an order that explains all reads without comparing all pairs.
//!
//! A version may be overwritten only when all its readers have begun. So the state depends only on the set of
//! transactions executed, and a state that led to a dead end is not tried again (Biswas and Enea, 2019, section 4). A
//! transaction that writes nothing, or nothing that is read, runs as soon as it can. Of the others, the one with the
//! most urgent version has priority: of two versions of a key, the one that must have been read before the last reader
//! of the other was invoked (the zones of Gibbons and Korach, 1997).

use std::time::Instant;

use rustc_hash::FxHashSet;
use smallvec::SmallVec;

use super::anomaly::Scope;
use super::facts::{Facts, INITIAL};
use super::links::{END, Links};
use super::sessions;
use super::solver::SolverLimits;
use super::txn_store::{Key, NEVER, Txn, number};

/// A step of the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    /// The transaction takes its snapshot.
    Begin(Txn),
    Commit(Txn),
}

/// A state with several possible moves, and the untried ones.
struct ChoicePoint {
    /// Number of moves that lead to this state.
    moves: usize,
    untried: Vec<Move>,
}

/// A partial schedule, with all that is needed to extend it and to undo its moves.
struct Schedule<'f> {
    facts: &'f Facts,
    /// True if snapshot and commit are separate steps.
    has_snapshots: bool,
    scope: Scope,
    /// Transactions that have not run, in the order of invocations.
    waiting: Links,
    /// Completed transactions that have not run, in the order of completions.
    returning: Links,
    returns: Vec<Txn>,
    /// Index of each transaction in `returns`.
    places: Vec<u32>,
    /// Without real-time order: the transactions of each [chain](sessions::chains), the number of them that have run,
    /// and the chain of each transaction.
    chains: Vec<Vec<Txn>>,
    ran: Vec<u32>,
    chain: Vec<u32>,
    /// Without real-time order: the transactions that have to run before each one.
    after: Vec<SmallVec<[Txn; 2]>>,
    has_begun: Vec<bool>,
    has_run: Vec<bool>,
    /// Writer of the current version of each key.
    current: Vec<Txn>,
    /// Transaction that has taken its snapshot and will write the key.
    writing: Vec<Txn>,
    /// Number of outstanding reads of each write, and of each key's initial state.
    readers: Vec<u32>,
    first_readers: Vec<u32>,
    /// Deadline of each transaction's most urgent write, as a position in the history.
    due: Vec<u32>,
    /// Moves made so far, and the writers of the versions that they replaced.
    moves: Vec<Move>,
    replaced: Vec<Txn>,
    /// Hash of the set of moves made.
    state: u128,
}

/// The real-time bounds of the transactions that wrote or read one version.
#[derive(Clone, Copy)]
struct Zone {
    first_return: u32,
    last_call: u32,
}

impl Zone {
    /// Adds a transaction with this invocation and completion.
    fn extend(&mut self, call: u32, ret: u32) {
        self.first_return = self.first_return.min(ret);
        self.last_call = self.last_call.max(call);
    }
}

/// Searches for an order of commits that agrees with process order or real-time order. Returns none if it was not found
/// with limited backtracking, which does not mean that there is none.
pub(super) fn run(facts: &Facts, scope: Scope, has_snapshots: bool, limits: SolverLimits) -> Option<Vec<Txn>> {
    let mut schedule = Schedule::new(facts, scope, has_snapshots);
    let mut choices: Vec<ChoicePoint> = Vec::new();
    let mut visited = FxHashSet::<u128>::default();
    let mut steps = 0_usize;
    let mut undos_left = UNDOS_PER_TXN * (facts.txns.len() + 10_000);

    while schedule.waiting.first() != END {
        steps += 1;
        if steps.is_multiple_of(CLOCK_INTERVAL)
            && (Instant::now() > limits.deadline || visited.len() * STATE_BYTES > limits.memory)
        {
            return None;
        }

        // A state that is reached again has led to a dead end before. Only states with a choice are worth storing.
        let mut moves = schedule.next_moves();
        if moves.len() > 1 && !visited.insert(schedule.state) {
            moves.clear();
        }

        if let Some(next) = moves.pop() {
            if !moves.is_empty() {
                choices.push(ChoicePoint { moves: schedule.moves.len(), untried: moves });
            }
            schedule.apply(next);
            continue;
        }

        // At a dead end, go back to the latest choice that has an untried move.
        loop {
            let choice = choices.last_mut()?;
            while schedule.moves.len() > choice.moves {
                schedule.undo();
                undos_left = undos_left.checked_sub(1)?;
            }

            match choice.untried.pop() {
                Some(next) => {
                    schedule.apply(next);
                    break;
                }
                None => {
                    choices.pop();
                }
            }
        }
    }

    Some(schedule.order())
}

/// Number of moves that may be undone per transaction, and for 10,000 more.
const UNDOS_PER_TXN: usize = 100;
/// Number of steps between two looks at the clock.
const CLOCK_INTERVAL: usize = 1 << 12;
/// Bytes per remembered state.
const STATE_BYTES: usize = 40;

impl<'f> Schedule<'f> {
    fn new(facts: &'f Facts, scope: Scope, has_snapshots: bool) -> Self {
        let count = facts.txns.len();
        let returns: Vec<Txn> = sessions::by_return(&facts.txns).into_iter().map(|(_, txn)| txn).collect();
        let mut places = vec![END; count];
        (0..).zip(&returns).for_each(|(place, &txn)| places[txn as usize] = place);

        let mut schedule = Schedule {
            facts,
            has_snapshots,
            scope,
            waiting: Links::new(count),
            returning: Links::new(returns.len()),
            returns,
            places,
            chains: Vec::new(),
            ran: Vec::new(),
            chain: vec![0; count],
            after: Vec::new(),
            has_begun: vec![false; count],
            has_run: vec![false; count],
            current: vec![INITIAL; facts.keys.len()],
            writing: vec![END; facts.keys.len()],
            readers: vec![0; facts.writes()],
            first_readers: vec![0; facts.keys.len()],
            due: vec![NEVER; count],
            moves: Vec::new(),
            replaced: Vec::new(),
            state: 0,
        };

        schedule.count_readers();
        if scope != Scope::RealTime {
            schedule.find_chains();
        }
        schedule
    }

    /// Groups the transactions by process order.
    fn find_chains(&mut self) {
        let txns = &self.facts.txns;
        self.after = vec![SmallVec::new(); txns.len()];
        sessions::direct_pairs((0..).zip(txns), Scope::Process, |before, txn| self.after[txn as usize].push(before));

        self.chain = sessions::chains(txns, Scope::Process);
        for (txn, &chain) in (0..).zip(&self.chain) {
            self.chains.resize(self.chains.len().max(chain as usize + 1), Vec::new());
            self.chains[chain as usize].push(txn);
        }

        self.ran = vec![0; self.chains.len()];
    }

    /// Counts the readers of each version, and derives how urgent each transaction is.
    fn count_readers(&mut self) {
        let facts = self.facts;
        let mut zones = vec![Zone { first_return: NEVER, last_call: 0 }; facts.writes()];
        for txn in 0..number(facts.txns.len()) {
            let record = &facts.txns[txn as usize];
            let ret = if facts.committed(txn) { record.ret } else { NEVER };
            for write in facts.writes_of(txn) {
                zones[write].extend(record.call, ret);
            }

            for read in facts.reads(txn) {
                let count = match facts.write(read.source, read.key) {
                    None => &mut self.first_readers[read.key as usize],
                    Some(write) => {
                        zones[write].extend(record.call, ret);
                        &mut self.readers[write]
                    }
                };
                *count += 1;
            }
        }

        // A version is due at the earlier end of its zone.
        for txn in 0..number(facts.txns.len()) {
            let dues = facts.writes_of(txn).map(|write| zones[write].first_return.min(zones[write].last_call));
            self.due[txn as usize] = dues.min().unwrap_or_default();
        }
    }

    /// Returns the transactions that the clients' order allows to run next.
    fn candidates(&self) -> impl Iterator<Item = Txn> + '_ {
        // In real time, nothing may run that was invoked after the completion of a transaction that has not run.
        let next_return = self.returning.first();
        let limit = match self.scope {
            Scope::RealTime if next_return == END => NEVER,
            Scope::RealTime => self.facts.txns[self.returns[next_return as usize] as usize].ret,
            Scope::Data | Scope::Process => 0,
        };

        // At most one of the two sources yields anything: in real time there are no chains, and otherwise the limit
        // is 0.
        let in_time = self.waiting.iter().take_while(move |&txn| self.facts.txns[txn as usize].call < limit);
        let next = self.chains.iter().zip(&self.ran).filter_map(|(txns, &ran)| txns.get(ran as usize).copied());
        let is_next = |txn: &Txn| self.after[*txn as usize].iter().all(|before| self.has_run[*before as usize]);
        in_time.chain(next.filter(is_next))
    }

    /// Returns the possible moves, the best last. A move that can do no harm is returned alone.
    fn next_moves(&self) -> Vec<Move> {
        let mut moves: Vec<(u32, Move)> = Vec::new();
        for txn in self.candidates() {
            let has_begun = self.has_begun[txn as usize];
            if !has_begun && !self.can_begin(txn) {
                continue;
            }

            let can_commit = self.can_commit(txn);
            // Once begun, it blocks other writers of its keys, so committing later is no better.
            if can_commit && (has_begun || self.facts.writes_of(txn).all(|write| self.readers[write] == 0)) {
                return vec![if has_begun { Move::Commit(txn) } else { Move::Begin(txn) }];
            }

            if !has_begun && (can_commit || self.has_snapshots) {
                // A transaction that can begin but not commit waits for others, so these should go first.
                let penalty = if can_commit { 0 } else { NEVER / 2 };
                moves.push((self.due[txn as usize].saturating_add(penalty), Move::Begin(txn)));
            }
        }

        moves.sort_unstable_by_key(|&(due, _)| std::cmp::Reverse(due));
        moves.into_iter().map(|(_, next)| next).collect()
    }

    /// Tells whether the versions that it read have been written. (Since they still have an outstanding reader, they
    /// are current.)
    fn can_begin(&self, txn: Txn) -> bool {
        let is_written = |source: Txn| source == INITIAL || self.has_run[source as usize];
        self.facts.reads(txn).iter().all(|read| is_written(read.source))
            && self.facts.written(txn).iter().all(|written| self.writing[written.key as usize] == END)
    }

    /// Tells whether the versions that it overwrites have no outstanding reader but itself.
    fn can_commit(&self, txn: Txn) -> bool {
        let reads = self.facts.reads(txn);
        self.facts.written(txn).iter().all(|written| {
            let key = written.key;

            // Its own reads are still counted as outstanding until it begins.
            let own =
                if self.has_begun[txn as usize] { 0 } else { reads.iter().filter(|read| read.key == key).count() };
            let waiting = match self.facts.write(self.current[key as usize], key) {
                None => self.first_readers[key as usize],
                Some(write) => self.readers[write],
            };

            let is_free = self.writing[key as usize] == END || self.writing[key as usize] == txn;

            // For lists the order is known in part.
            let known = self.facts.known(key);
            let previous = match written.place {
                _ if known == 0 => INITIAL,
                place if place < known => {
                    place.checked_sub(1).map_or(INITIAL, |at| self.facts.writers(key)[at as usize])
                }
                _ => self.facts.writers(key)[known as usize - 1],
            };

            waiting == number(own) && is_free && (previous == INITIAL || self.has_run[previous as usize])
        })
    }

    /// Returns the count of outstanding reads of a version.
    fn readers_of(&mut self, source: Txn, key: Key) -> &mut u32 {
        match self.facts.write(source, key) {
            None => &mut self.first_readers[key as usize],
            Some(write) => &mut self.readers[write],
        }
    }

    /// Makes a move, and commits at once if possible.
    fn apply(&mut self, next: Move) {
        let facts = self.facts;
        self.moves.push(next);

        match next {
            Move::Begin(txn) => {
                let can_commit = self.can_commit(txn);

                // The snapshot serves all reads, and locks the keys that will be written against other writers.
                facts.reads(txn).iter().for_each(|read| *self.readers_of(read.source, read.key) -= 1);
                facts.written(txn).iter().for_each(|written| self.writing[written.key as usize] = txn);
                self.has_begun[txn as usize] = true;
                self.state ^= mix(2 * u64::from(txn));

                if can_commit {
                    self.apply(Move::Commit(txn));
                }
            }

            Move::Commit(txn) => {
                for written in facts.written(txn) {
                    self.replaced.push(std::mem::replace(&mut self.current[written.key as usize], txn));
                    self.writing[written.key as usize] = END;
                }

                self.has_run[txn as usize] = true;
                self.waiting.remove(txn);

                if let Some(ran) = self.ran.get_mut(self.chain[txn as usize] as usize) {
                    *ran += 1;
                }

                if self.places[txn as usize] != END {
                    self.returning.remove(self.places[txn as usize]);
                }

                self.state ^= mix(2 * u64::from(txn) + 1);
            }
        }
    }

    /// Takes back the last move, by the steps of [`Schedule::apply`] in reverse.
    fn undo(&mut self) {
        let facts = self.facts;
        match self.moves.pop() {
            Some(Move::Begin(txn)) => {
                self.state ^= mix(2 * u64::from(txn));
                self.has_begun[txn as usize] = false;
                facts.written(txn).iter().for_each(|written| self.writing[written.key as usize] = END);
                facts.reads(txn).iter().for_each(|read| *self.readers_of(read.source, read.key) += 1);
            }

            Some(Move::Commit(txn)) => {
                self.state ^= mix(2 * u64::from(txn) + 1);
                if self.places[txn as usize] != END {
                    self.returning.restore(self.places[txn as usize]);
                }

                self.waiting.restore(txn);
                if let Some(ran) = self.ran.get_mut(self.chain[txn as usize] as usize) {
                    *ran -= 1;
                }

                self.has_run[txn as usize] = false;
                for written in facts.written(txn).iter().rev() {
                    self.writing[written.key as usize] = txn;
                    self.current[written.key as usize] = self.replaced.pop().expect("each write replaced a version");
                }
            }
            None => {}
        }
    }

    /// Returns the transactions in the order of their commits.
    fn order(&self) -> Vec<Txn> {
        let commits = self.moves.iter().filter_map(|next| match next {
            Move::Commit(txn) => Some(*txn),
            Move::Begin(_) => None,
        });
        commits.collect()
    }
}

/// Hashes a step; the XOR of these hashes identifies a set of steps.
fn mix(number: u64) -> u128 {
    // Each half is the output function of SplitMix64.
    let half = |seed: u64| {
        let mut mixed = (number ^ seed).wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    };
    u128::from(half(0)) << 64 | u128::from(half(0x5851_f42d_4c95_7f2d))
}
