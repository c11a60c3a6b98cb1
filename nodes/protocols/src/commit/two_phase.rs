//! Two-phase commit (Gray, "Notes on data base operating systems", 1978), with presumed abort.
//!
//! # Promise
//!
//! A transfer happens at both participants or at neither, under any fault. The price is that it *blocks*: if the
//! coordinator dies after the votes, the participants keep their accounts locked until it is back.
//!
//! # How
//!
//! Each participant logs the transfer and votes. One no, or a vote that is late, aborts. Otherwise the coordinator
//! logs its decision to commit, and then announces it. A participant that does not hear it asks the coordinator and
//! the other participant. A coordinator without a record has not committed, and says abort.
//!
//! Each participant *acknowledges* a commit when it has logged it. The coordinator repeats the commit until all have,
//! also after a restart, and then forgets it: nobody is left in doubt who could be told abort. An abort needs no
//! acknowledgement, since forgetting it changes no answer.
//!
//! # Left out
//!
//! Participants do not forget, because the other one may ask them, and audits list their decisions.

use std::collections::BTreeSet;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, ReplicaEvent};
use grudge_nodes_core::service::{HttpResponse, Io};

use super::bank::{Bank, CommitRules, CommitStep};
use super::ledger::{Decision, InDoubt, LedgerStep};

pub(crate) type TwoPhase = Bank<TwoPhaseRules>;

#[derive(Debug, Default)]
pub(crate) struct TwoPhaseRules;

impl CommitRules for TwoPhaseRules {
    fn on_all_voted_yes(
        bank: &mut TwoPhase,
        io: &mut Io<TwoPhase>,
        txn: RequestId,
        mut participants: BTreeSet<NodeId>,
    ) {
        io.report(ReplicaEvent::Reached(Failpoint::TwoPhaseVoted));

        // If this node has logged an abort meanwhile, that stands.
        if bank.ledger.decisions.get(&txn) == Some(&Decision::Abort) {
            io.multicast(participants, (txn, CommitStep::Decided(Decision::Abort)));
            return io.reply(txn, HttpResponse::unavailable("no-vote"));
        }

        // This is the commit point: the transaction is committed once the record is durable, and the messages wait for
        // it. The same record books this node's own side.
        participants.remove(&io.me);
        bank.log(io, txn, LedgerStep::Committed(participants));
        io.report(ReplicaEvent::Reached(Failpoint::TwoPhaseDecided));

        bank.announce_commit(io, txn);
        io.reply(txn, HttpResponse::ok(""));
    }

    fn receive(bank: &mut TwoPhase, io: &mut Io<TwoPhase>, from: NodeId, txn: RequestId, step: CommitStep) {
        match step {
            // The acknowledgement waits for the record. A repeated commit gets one, too, since the first may be lost.
            CommitStep::Decided(Decision::Commit) => io.send(txn.node, (txn, CommitStep::Ack)),

            CommitStep::Ack => {
                if let Some(missing) = bank.ledger.unacknowledged.get_mut(&txn) {
                    missing.remove(&from);
                    bank.forget_if_acknowledged(txn);
                }
            }

            _ => {}
        }
    }

    fn on_decision_overdue(bank: &mut TwoPhase, io: &mut Io<TwoPhase>, txn: RequestId, doubt: InDoubt) {
        // A participant that is the coordinator, too, would not be in doubt if it had committed.
        if txn.node == io.me || io.has_bug(Bug::TwoPhaseHeuristicAbort) {
            bank.decide(io, txn, Decision::Abort);
        } else {
            // After its yes a participant must not decide alone, since the coordinator may have decided either way. It
            // blocks until the coordinator or the other participant knows the outcome.
            let mut asked = doubt.transfer.participants(&io.nodes);
            asked.insert(txn.node);
            io.multicast(asked, (txn, CommitStep::Inquire));
        }
    }
}
