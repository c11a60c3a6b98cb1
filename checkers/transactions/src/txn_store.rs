//! Compact storage of transactions: 20 bytes each, 24 for a micro-operation, and each list once, however often it was
//! read.
//!
//! Reads of a growing list are prefixes of one another. So a key has *branches*, lists none of which is known to be a
//! prefix of another, and a read is a branch and a length. If all reads of a key agree, it has one branch.

use grudge_checkers_history::{Outcome, Process};
use rustc_hash::FxHashMap;
use serde_json::Value;
use smallvec::SmallVec;

/// Number of a transaction, in the order of invocations.
pub(super) type Txn = u32;
/// Number of a key.
pub(super) type Key = u32;
/// Position of an event in the history; [`NEVER`] if there is none.
pub(super) type Position = u32;

/// Position of a missing completion.
pub(super) const NEVER: Position = u32::MAX;

/// Natural numbers below this are their own code; codes from here on refer to texts.
const FIRST_TEXT: u64 = 1 << 63;

/// A JSON value as a number for fast comparison and hashing. Equal values have equal codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Code(u64);

/// Table of the values that are no small natural numbers.
#[derive(Debug, Default)]
pub(super) struct Codes {
    texts: Vec<Box<str>>,
    by_text: FxHashMap<Box<str>, u64>,
}

impl Codes {
    pub(super) fn code(&mut self, value: &Value) -> Code {
        if let Some(natural) = value.as_u64().filter(|&natural| natural < FIRST_TEXT) {
            return Code(natural);
        }

        let text = value.to_string();
        if let Some(&code) = self.by_text.get(text.as_str()) {
            return Code(code);
        }

        let code = FIRST_TEXT | self.texts.len() as u64;
        self.texts.push(text.as_str().into());
        self.by_text.insert(text.into(), code);
        Code(code)
    }

    /// Formats the value as JSON.
    pub(super) fn show(&self, code: Code) -> String {
        if code.0 < FIRST_TEXT { code.0.to_string() } else { self.texts[(code.0 & !FIRST_TEXT) as usize].to_string() }
    }
}

/// Process, events and outcome of a transaction.
#[derive(Clone, Debug)]
pub(super) struct TxnRecord {
    /// The number of its [session](grudge_checkers_history::Event::session), whose transactions may overlap.
    pub(super) process: u32,
    pub(super) call: Position,
    /// Position of the completion, whatever its outcome.
    pub(super) ret: Position,
    pub(super) outcome: Outcome,
    /// Number of its first micro-operation.
    pub(super) first: u32,
}

/// A read or write within a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Micro {
    pub(super) txn: Txn,
    pub(super) key: Key,
    pub(super) act: MicroAction,
}

/// Effect of a micro-operation. Only writes are kept of transactions that are not known to have committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MicroAction {
    /// Append to a list, or write of a register.
    Write(Code),
    /// Read of a list: `base`, followed by the first `own` elements that the transaction itself had appended.
    List { base: ListPrefix, own: u32 },
    /// Read of a register; none if it had no value.
    Value(Option<Code>),
}

/// The first `len` elements of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ListPrefix {
    pub(super) branch: u32,
    pub(super) len: u32,
}

/// Number of branches compared before a read gets its own. This bounds the cost if all reads of a key differ.
const MAX_COMPARED: usize = 8;

/// A transaction's appends to one key so far.
#[derive(Debug)]
struct OwnAppends {
    txn: Txn,
    elements: SmallVec<[Code; 1]>,
}

/// All transactions of a history, with their micro-operations, keys, values and processes.
#[derive(Debug, Default)]
pub(super) struct TxnStore {
    pub(super) txns: Vec<TxnRecord>,
    pub(super) micros: Vec<Micro>,
    pub(super) codes: Codes,
    keys: Vec<Code>,
    numbers: FxHashMap<Code, Key>,
    /// Lists that were read; the first is the empty one, which all keys share.
    branches: Vec<Vec<Code>>,
    /// Non-empty branches of each key.
    of_key: Vec<SmallVec<[u32; 1]>>,
    /// For each key, the last committed transaction that appended to it, with its appends so far.
    appended: Vec<OwnAppends>,
    processes: FxHashMap<Process, u32>,
    names: Vec<Process>,
    /// True if the order of the events is not their order in real time.
    pub(super) lacks_times: bool,
}

impl TxnStore {
    /// Returns the number of a key, and assigns one if the key is new.
    pub(super) fn key(&mut self, value: &Value) -> Key {
        let code = self.codes.code(value);
        let next = number(self.keys.len());
        *self.numbers.entry(code).or_insert_with(|| {
            self.keys.push(code);
            self.of_key.push(SmallVec::new());
            self.appended.push(OwnAppends { txn: Txn::MAX, elements: SmallVec::new() });
            next
        })
    }

    /// Returns the number of keys.
    pub(super) fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Returns the number of a process, and assigns one if the process is new.
    pub(super) fn process(&mut self, process: Process) -> u32 {
        let next = number(self.names.len());
        *self.processes.entry(process).or_insert_with(|| {
            self.names.push(process);
            next
        })
    }

    pub(super) fn process_name(&self, txn: Txn) -> Process {
        self.names[self.txns[txn as usize].process as usize]
    }

    /// Stores an append, so that the transaction's later reads can be told from it.
    pub(super) fn append(&mut self, txn: Txn, key: Key, element: Code) {
        let appended = &mut self.appended[key as usize];
        if appended.txn != txn {
            appended.txn = txn;
            appended.elements.clear();
        }
        appended.elements.push(element);
    }

    /// Stores a list that was read. The reader's own appends at its end are left out: their final place in the list was
    /// not yet decided.
    pub(super) fn read(&mut self, txn: Txn, key: Key, elements: &[Value]) -> MicroAction {
        let TxnStore { codes, appended, .. } = self;
        let OwnAppends { txn: writer, elements: own } = &appended[key as usize];
        let mut count = 0;
        if let Some(first) = own.first().filter(|_| *writer == txn) {
            // From the reader's first element on, all elements must be its own; if some are missing, the transaction
            // contradicts itself.
            let end = &elements[elements.len().saturating_sub(own.len())..];
            let codes: SmallVec<[Code; 4]> = end.iter().map(|element| codes.code(element)).collect();
            let shown = codes.iter().position(|code| code == first).map(|at| &codes[at..]);
            count = shown.filter(|shown| own.starts_with(shown)).map_or(0, <[Code]>::len);
        }

        let base = self.base(key, &elements[..elements.len() - count]);
        MicroAction::List { base, own: number(count) }
    }

    /// Stores a list as a prefix of one of the key's branches.
    fn base(&mut self, key: Key, elements: &[Value]) -> ListPrefix {
        let len = number(elements.len());
        if self.branches.is_empty() {
            self.branches.push(Vec::new());
        }

        if len == 0 {
            return ListPrefix { branch: 0, len };
        }

        // A read that agrees with a branch shares it, and extends it if the read is longer.
        let TxnStore { codes, branches, of_key, .. } = self;
        let of_key = &mut of_key[key as usize];
        for &branch in of_key.iter().take(MAX_COMPARED) {
            let list = &mut branches[branch as usize];
            let common = list.len().min(elements.len());
            if (0..common).all(|at| codes.code(&elements[at]) == list[at]) {
                list.extend(elements[common..].iter().map(|element| codes.code(element)));
                return ListPrefix { branch, len };
            }
        }

        // The read agrees with none of the branches compared, so it begins a new one.
        let branch = number(branches.len());
        branches.push(elements.iter().map(|element| codes.code(element)).collect());
        of_key.push(branch);
        ListPrefix { branch, len }
    }

    pub(super) fn list(&self, slice: ListPrefix) -> &[Code] {
        &self.branches[slice.branch as usize][..slice.len as usize]
    }

    pub(super) fn branch(&self, branch: u32) -> &[Code] {
        &self.branches[branch as usize]
    }

    /// Returns the branches of a key, without the empty one.
    pub(super) fn branches_of(&self, key: Key) -> &[u32] {
        &self.of_key[key as usize]
    }

    pub(super) fn committed(&self, txn: Txn) -> bool {
        self.txns[txn as usize].outcome == Outcome::Ok
    }

    pub(super) fn micros_of(&self, txn: Txn) -> &[Micro] {
        let first = self.txns[txn as usize].first as usize;
        let rest = &self.micros[first.min(self.micros.len())..];
        let len = rest.iter().take_while(|micro| micro.txn == txn).count();
        &rest[..len]
    }

    /// Returns the complete list of a read: its base, and the reader's own appends.
    pub(super) fn full_list(&self, base: ListPrefix, own: &[Code]) -> Vec<Code> {
        [self.list(base), own].concat()
    }

    /// Formats the key for an explanation: text without quotes.
    pub(super) fn show_key(&self, key: Key) -> String {
        let text = self.codes.show(self.keys[key as usize]);
        serde_json::from_str::<String>(&text).unwrap_or(text)
    }
}

/// Converts a count to 32 bits.
pub(super) fn number(count: usize) -> u32 {
    u32::try_from(count).expect("a history that fits into memory has fewer than 2^32 parts")
}
