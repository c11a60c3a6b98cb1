//! The bank's HTTP API, and the voting phase with which both protocols begin.
//!
//! | request | response |
//! |---|---|
//! | `POST /transfers` with `{"id": 7, "from": 0, "to": 1, "amount": 5}` | 200 if committed; 409 or 503 if aborted |
//! | `GET /accounts` | the balances of all nodes at one moment; 409 if a transfer was under way |
//! | `GET /audit?after=N` | this node's decisions after its first N, and the transfers that are still open |
//!
//! Decisions are kept for audits, so the log is never compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, variant_name};
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Service};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ledger::{ACCOUNTS, Decision, InDoubt, Ledger, LedgerStep, Transfer};

/// Time after which a coordinator gives up.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(300);
/// Time after which a participant in doubt turns to others, and again. By then the coordinator has given up.
const PARTICIPANT_TIMEOUT: Duration = Duration::from_millis(400);
/// Interval at which a coordinator repeats a commit that is not acknowledged.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of decisions in one audit.
const AUDIT_PAGE_SIZE: usize = 1000;

/// A message about a transaction or a read, which is named after the request that began it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum CommitStep {
    /// The coordinator asks for a vote.
    Prepare(Transfer),
    /// The participant has logged the transfer, and can no longer abort by itself.
    Yes,
    /// The participant has aborted, for this reason.
    No(String),
    /// Only in three-phase commit: all have voted yes.
    PreCommit,
    /// The participant has logged PreCommit, or in two-phase commit the commit.
    Ack,
    Decided(Decision),
    /// A participant in doubt asks for the decision.
    Inquire,
    /// The answer to an inquiry from a participant that is in doubt, too.
    Undecided {
        precommitted: bool,
    },
    /// Asks for the balances, in pass 0 or 1 of a read.
    Collect(u8),
    /// The answer in that pass; `None` while a transfer is in doubt.
    Balances(u8, Option<LedgerView>),
}

/// One node's part of a read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LedgerView {
    /// The length of its journal, which grows whenever its balances change.
    version: usize,
    balances: BTreeMap<u32, u64>,
}

#[derive(Debug)]
pub(crate) enum CommitTimer {
    /// The votes of a transaction, or the answers to a read, are overdue.
    Coordinator(RequestId),
    /// The decision is overdue.
    Participant(RequestId),
    /// The acknowledgements of a commit are overdue.
    Repeat(RequestId),
}

/// The rules of a commit protocol, from the last yes on.
pub(crate) trait CommitRules: Debug + Default + Send + 'static {
    /// Continues a transaction at its coordinator, after all participants have voted yes.
    fn on_all_voted_yes(bank: &mut Bank<Self>, io: &mut Io<Bank<Self>>, txn: RequestId, participants: BTreeSet<NodeId>);

    /// Runs the termination protocol at a participant that has waited too long for the decision.
    fn on_decision_overdue(bank: &mut Bank<Self>, io: &mut Io<Bank<Self>>, txn: RequestId, doubt: InDoubt);

    /// Handles the messages in which the protocols differ. A decision has been taken over by then.
    fn receive(bank: &mut Bank<Self>, io: &mut Io<Bank<Self>>, from: NodeId, txn: RequestId, step: CommitStep);
}

/// A node: coordinator of its clients' transfers, and participant in those of its accounts.
#[derive(Debug)]
pub(crate) struct Bank<P> {
    pub(super) rules: P,
    pub(super) ledger: Ledger,
    /// The transactions that were in doubt when this node started.
    pub(super) recovered: BTreeSet<RequestId>,
    /// The transactions that this node coordinates, while votes are missing.
    voting: BTreeMap<RequestId, Tally>,
    reads: BTreeMap<RequestId, BalanceRead>,
    /// The commits that were forgotten since the last write.
    forgotten: Vec<RequestId>,
}

/// The participants of a transaction, and those that have not answered.
#[derive(Debug)]
pub(super) struct Tally {
    pub participants: BTreeSet<NodeId>,
    missing: BTreeSet<NodeId>,
}

impl Tally {
    pub fn new(participants: BTreeSet<NodeId>) -> Tally {
        Tally { missing: participants.clone(), participants }
    }

    /// Counts an answer. If it was the last, removes the tally and returns the participants.
    pub fn count(tallies: &mut BTreeMap<RequestId, Tally>, txn: RequestId, from: NodeId) -> Option<BTreeSet<NodeId>> {
        let missing = &mut tallies.get_mut(&txn)?.missing;
        missing.remove(&from);
        if !missing.is_empty() {
            return None;
        }

        tallies.remove(&txn).map(|tally| tally.participants)
    }
}

/// A read without locks. If two passes find every node unchanged and without a transfer in doubt, all balances held
/// between them (the double collect of Afek et al., "Atomic snapshots of shared memory", 1993).
#[derive(Debug, Default)]
struct BalanceRead {
    /// The version of each node that has answered in the first pass.
    first_pass: BTreeMap<NodeId, usize>,
    /// The same for the second pass.
    second_pass: BTreeMap<NodeId, usize>,
    balances: BTreeMap<u32, u64>,
}

impl<P: CommitRules> Bank<P> {
    /// Logs a step, and applies it.
    pub(super) fn log(&mut self, io: &mut Io<Self>, txn: RequestId, step: LedgerStep) {
        let forgotten = self.forgotten.drain(..).map(|txn| (txn, LedgerStep::Forgotten));
        io.persist(forgotten.chain([(txn, step.clone())]));
        self.ledger.apply(txn, step);
    }

    /// Sends a commit to the participants that have not acknowledged it, and forgets it if there are none.
    pub(super) fn announce_commit(&mut self, io: &mut Io<Self>, txn: RequestId) {
        self.forget_if_acknowledged(txn);

        if let Some(missing) = self.ledger.unacknowledged.get(&txn) {
            io.multicast(missing.iter().copied(), (txn, CommitStep::Decided(Decision::Commit)));
            io.after(REPEAT_INTERVAL, CommitTimer::Repeat(txn));
        }
    }

    pub(super) fn forget_if_acknowledged(&mut self, txn: RequestId) {
        // The record is not worth a write of its own: if a crash loses it, the commit is only announced once more.
        if self.ledger.unacknowledged.get(&txn).is_some_and(BTreeSet::is_empty) {
            self.ledger.apply(txn, LedgerStep::Forgotten);
            self.forgotten.push(txn);
        }
    }

    /// Decides, unless this node has done so before. Returns the decision that stands.
    pub(super) fn decide(&mut self, io: &mut Io<Self>, txn: RequestId, decision: Decision) -> Decision {
        if !self.ledger.decisions.contains_key(&txn) {
            self.log(io, txn, LedgerStep::Decided(decision));
        }
        self.ledger.decisions[&txn]
    }

    /// Aborts a transaction that this node coordinates, unless all its votes are in.
    fn abort(&mut self, io: &mut Io<Self>, txn: RequestId, response: HttpResponse) {
        // The coordinator need not log an abort: without a record, it answers every inquiry with abort.
        if let Some(tally) = self.voting.remove(&txn) {
            io.multicast(tally.participants, (txn, CommitStep::Decided(Decision::Abort)));
            io.reply(txn, response);
        }
    }

    /// Votes on a transfer, as a participant.
    fn vote(&mut self, io: &mut Io<Self>, txn: RequestId, transfer: Transfer) {
        // A participant votes once. It may also have aborted already, in answer to an inquiry that overtook the
        // request.
        if self.ledger.in_doubt.contains_key(&txn) || self.ledger.decisions.contains_key(&txn) {
            return;
        }

        if let Some(objection) = self.ledger.objection(&transfer) {
            // One no aborts the transaction, so this participant need not wait for the decision. The record keeps a
            // second copy of the request from getting another vote.
            self.decide(io, txn, Decision::Abort);
            return io.send(txn.node, (txn, CommitStep::No(objection.to_owned())));
        }

        // A yes is a promise to commit if told so, even after a crash. So the transfer is logged before the vote is
        // sent, and its accounts stay locked until the decision.
        self.log(io, txn, LedgerStep::Prepared(transfer));
        io.send(txn.node, (txn, CommitStep::Yes));
        io.after(PARTICIPANT_TIMEOUT, CommitTimer::Participant(txn));
    }

    /// Tells a participant in doubt what this node knows about a transaction.
    fn answer_inquiry(&mut self, io: &mut Io<Self>, from: NodeId, txn: RequestId) {
        // A coordinator that still waits for votes gives up first, so that a late yes cannot contradict its answer.
        self.abort(io, txn, HttpResponse::unavailable("no-vote"));

        let answer = match self.ledger.in_doubt.get(&txn) {
            Some(doubt) => CommitStep::Undecided { precommitted: doubt.precommitted },

            // An earlier decision stands. Without one, this node has neither voted yes nor committed, so it is free to
            // abort.
            None => CommitStep::Decided(self.decide(io, txn, Decision::Abort)),
        };

        io.send(from, (txn, answer));
    }

    /// Begins a transaction as its coordinator: asks the owners of both accounts for their votes.
    fn begin_transfer(&mut self, io: &mut Io<Self>, txn: RequestId, transfer: Transfer) -> Result<(), HttpResponse> {
        if transfer.from.max(transfer.to) >= ACCOUNTS {
            return Err(HttpResponse::bad_request(format!("the accounts are 0 to {}", ACCOUNTS - 1)));
        }

        let participants = transfer.participants(&io.nodes);
        io.multicast(participants.clone(), (txn, CommitStep::Prepare(transfer)));
        self.voting.insert(txn, Tally::new(participants));

        Ok(())
    }

    /// Handles a node's answer in one pass of a read.
    fn on_balances(&mut self, io: &mut Io<Self>, from: NodeId, id: RequestId, pass: u8, view: Option<LedgerView>) {
        let Some(read) = self.reads.get_mut(&id) else { return };
        let versions = match pass {
            0 => &mut read.first_pass,
            1 => &mut read.second_pass,
            _ => return,
        };
        if versions.contains_key(&from) {
            return;
        }

        // A transfer that is in doubt there may be committed at its other participant already.
        let Some(view) = view else { return io.reply(id, HttpResponse::text(409, "locked")) };

        versions.insert(from, view.version);
        read.balances.extend(view.balances);
        if versions.len() != io.nodes.len() {
            return;
        }

        // The second pass begins only when the first has ended. If no node has changed between its two answers, all had
        // these balances at that moment.
        if pass == 0 {
            io.broadcast((id, CommitStep::Collect(1)));
        } else if read.first_pass == read.second_pass {
            io.reply(id, HttpResponse::json(Vec::from_iter(read.balances.values().copied())));
        } else {
            io.reply(id, HttpResponse::text(409, "changed"));
        }
    }

    /// Lists a page of this node's decisions after its first `after`, its transfers in doubt, and the number of its
    /// commits that are not acknowledged.
    fn audit(&self, after: usize) -> HttpResponse {
        let journal = &self.ledger.journal;
        let next = journal.len().min(after.saturating_add(AUDIT_PAGE_SIZE));
        let page = &journal[after.min(next)..next];
        let decided = |decision| {
            let entries = page.iter().filter(|entry| entry.decision == decision);
            Vec::from_iter(entries.map(|entry| entry.transfer_id))
        };

        HttpResponse::json(json!({
            "accounts": Vec::from_iter(self.ledger.balances.keys()),
            "committed": decided(Decision::Commit),
            "aborted": decided(Decision::Abort),
            "in-doubt": Vec::from_iter(self.ledger.in_doubt.values().map(|doubt| doubt.transfer.id)),
            "unacknowledged": self.ledger.unacknowledged.len(),
            "next": next,
            "complete": next == journal.len(),
        }))
    }
}

impl<P: CommitRules> Service for Bank<P> {
    type Message = (RequestId, CommitStep);
    type Record = (RequestId, LedgerStep);
    type Timer = CommitTimer;

    fn message_name((_, step): &Self::Message) -> String {
        variant_name(step)
    }

    fn recover(io: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String> {
        let mut ledger = Ledger::new(io.me, &io.nodes);
        for (txn, step) in records {
            ledger.apply(txn, step);
        }

        // A yes vote binds across a crash. Its accounts are locked again, and the participant has to find out the
        // decision.
        let recovered: BTreeSet<RequestId> = ledger.in_doubt.keys().copied().collect();
        for txn in &recovered {
            io.after(PARTICIPANT_TIMEOUT, CommitTimer::Participant(*txn));
        }

        for txn in ledger.unacknowledged.keys() {
            io.after(Duration::ZERO, CommitTimer::Repeat(*txn));
        }

        Ok(Bank {
            rules: P::default(),
            ledger,
            recovered,
            voting: BTreeMap::new(),
            reads: BTreeMap::new(),
            forgotten: Vec::new(),
        })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let (method, path) = request.route();
        match (method, &path[..]) {
            ("POST", ["transfers"]) => self.begin_transfer(io, id, request.json()?)?,

            ("GET", ["accounts"]) => {
                self.reads.insert(id, BalanceRead::default());
                io.broadcast((id, CommitStep::Collect(0)));
            }

            ("GET", ["audit"]) => return Ok(Some(self.audit(request.parsed("after")?.unwrap_or(0)))),
            _ => return Err(request.unknown()),
        }

        io.after(COORDINATOR_TIMEOUT, CommitTimer::Coordinator(id));
        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, (txn, step): Self::Message) {
        match step {
            CommitStep::Prepare(transfer) => self.vote(io, txn, transfer),

            // One no aborts the transaction; a commit needs the yes of every participant.
            CommitStep::No(objection) => self.abort(io, txn, HttpResponse::text(409, objection)),

            CommitStep::Yes => {
                if let Some(participants) = Tally::count(&mut self.voting, txn, from) {
                    P::on_all_voted_yes(self, io, txn, participants);
                }
            }

            CommitStep::Decided(decision) => {
                self.decide(io, txn, decision);
                P::receive(self, io, from, txn, step);
            }

            CommitStep::Inquire => self.answer_inquiry(io, from, txn),

            CommitStep::Collect(pass) => {
                let Ledger { in_doubt, journal, balances, .. } = &self.ledger;
                let view =
                    in_doubt.is_empty().then(|| LedgerView { version: journal.len(), balances: balances.clone() });
                io.send(from, (txn, CommitStep::Balances(pass, view)));
            }

            CommitStep::Balances(pass, view) => self.on_balances(io, from, txn, pass, view),
            CommitStep::PreCommit | CommitStep::Ack | CommitStep::Undecided { .. } => {
                P::receive(self, io, from, txn, step)
            }
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: CommitTimer) {
        match timer {
            CommitTimer::Coordinator(id) if self.reads.remove(&id).is_some() => {
                io.reply(id, HttpResponse::unavailable("node-silent"))
            }

            // A vote that is late counts as a no.
            CommitTimer::Coordinator(txn) => self.abort(io, txn, HttpResponse::unavailable("no-vote")),

            CommitTimer::Repeat(txn) => self.announce_commit(io, txn),

            // A participant keeps trying for as long as it is in doubt.
            CommitTimer::Participant(txn) => {
                if let Some(&doubt) = self.ledger.in_doubt.get(&txn) {
                    io.after(PARTICIPANT_TIMEOUT, timer);
                    P::on_decision_overdue(self, io, txn, doubt);
                }
            }
        }
    }
}
