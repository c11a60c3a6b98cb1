//! The durable state of a participant: its balances, the transfers in doubt, and its decisions.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::request_id::RequestId;
use serde::{Deserialize, Serialize};

/// The accounts are numbered from 0 to one less than this.
pub(super) const ACCOUNTS: u32 = 32;
const OPENING_BALANCE: u64 = 100;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Transfer {
    /// The client's name for it, by which audits list it.
    #[serde(default)]
    pub id: u64,
    pub from: u32,
    pub to: u32,
    pub amount: u32,
}

impl Transfer {
    /// Returns the owners of its accounts.
    pub fn participants(&self, nodes: &[NodeId]) -> BTreeSet<NodeId> {
        [owner(self.from, nodes), owner(self.to, nodes)].into()
    }
}

fn owner(account: u32, nodes: &[NodeId]) -> NodeId {
    nodes[account as usize % nodes.len()]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Decision {
    Commit,
    Abort,
}

/// A step of a transaction at one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum LedgerStep {
    Prepared(Transfer),
    Precommitted,
    Decided(Decision),
    /// The coordinator has decided to commit, and these participants have to acknowledge that.
    Committed(BTreeSet<NodeId>),
    /// All have acknowledged it, so none needs the coordinator's decision any more.
    Forgotten,
}

/// A transfer for which this node has voted yes, and whose decision it does not know. It locks its accounts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InDoubt {
    pub transfer: Transfer,
    pub precommitted: bool,
}

/// The decision on a transfer for which this node had voted yes.
#[derive(Debug)]
pub(super) struct JournalEntry {
    pub transfer_id: u64,
    pub decision: Decision,
}

#[derive(Debug)]
pub(super) struct Ledger {
    pub balances: BTreeMap<u32, u64>,
    pub in_doubt: BTreeMap<RequestId, InDoubt>,
    /// The decisions that it knows, as participant or coordinator.
    pub decisions: BTreeMap<RequestId, Decision>,
    /// The commits that it coordinates, each with the participants that have not acknowledged it.
    pub unacknowledged: BTreeMap<RequestId, BTreeSet<NodeId>>,
    /// The transfers that were in doubt, in the order of their decisions.
    pub journal: Vec<JournalEntry>,
}

impl Ledger {
    pub fn new(me: NodeId, nodes: &[NodeId]) -> Ledger {
        let own = (0..ACCOUNTS).filter(|account| owner(*account, nodes) == me);
        let balances = own.map(|account| (account, OPENING_BALANCE)).collect();
        Ledger {
            balances,
            in_doubt: BTreeMap::new(),
            decisions: BTreeMap::new(),
            unacknowledged: BTreeMap::new(),
            journal: Vec::new(),
        }
    }

    /// Returns the reason to vote no, if there is one.
    pub fn objection(&self, transfer: &Transfer) -> Option<&'static str> {
        // Nothing waits for a lock, so there are no deadlocks.
        let is_needed =
            |account| self.balances.contains_key(&account) && [transfer.from, transfer.to].contains(&account);
        let mut locked = self.in_doubt.values().flat_map(|other| [other.transfer.from, other.transfer.to]);
        if locked.any(is_needed) {
            return Some("locked");
        }

        // Only the owner of the paying account knows its balance. The lock keeps it unchanged until the decision.
        let balance = *self.balances.get(&transfer.from)?;
        (balance < u64::from(transfer.amount)).then_some("insufficient-funds")
    }

    /// Applies a step that was just logged, or is replayed after a restart.
    pub fn apply(&mut self, txn: RequestId, step: LedgerStep) {
        match step {
            LedgerStep::Prepared(transfer) => {
                self.in_doubt.insert(txn, InDoubt { transfer, precommitted: false });
            }
            LedgerStep::Precommitted => {
                self.in_doubt.entry(txn).and_modify(|doubt| doubt.precommitted = true);
            }

            LedgerStep::Committed(participants) => {
                self.unacknowledged.insert(txn, participants);
                self.apply(txn, LedgerStep::Decided(Decision::Commit));
            }

            LedgerStep::Forgotten => {
                self.unacknowledged.remove(&txn);
                self.decisions.remove(&txn);
            }

            LedgerStep::Decided(decision) => {
                self.decisions.insert(txn, decision);

                // The decision releases the locks. A node that has not voted yes has none, and nothing to book.
                let Some(InDoubt { transfer, .. }) = self.in_doubt.remove(&txn) else { return };
                self.journal.push(JournalEntry { transfer_id: transfer.id, decision });

                // Each participant books the side whose account it owns.
                if decision == Decision::Commit {
                    self.balances.entry(transfer.from).and_modify(|balance| *balance -= u64::from(transfer.amount));
                    self.balances.entry(transfer.to).and_modify(|balance| *balance += u64::from(transfer.amount));
                }
            }
        }
    }
}
