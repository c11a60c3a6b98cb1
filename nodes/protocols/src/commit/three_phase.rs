//! Three-phase commit (Skeen, "Nonblocking commit protocols", 1981).
//!
//! # Promise
//!
//! A transfer happens at both participants or at neither, and one that stays up never waits for a dead node. This holds
//! only if a node that is silent is dead. Under a partition, a pause or lost packets, one participant can commit while
//! the other aborts, and tests are expected to find that.
//!
//! # How
//!
//! Between the votes and the decision comes *PreCommit*, so that none commits while another does not know the votes.
//! The coordinator logs nothing. If it falls silent, each participant asks the other:
//!
//! | its own state | the other's | it |
//! |---|---|---|
//! | any | decided | decides the same |
//! | uncertain | uncertain, or silent | aborts |
//! | uncertain | precommitted | precommits |
//! | precommitted | uncertain | waits for the other to precommit |
//! | precommitted | precommitted, or silent | commits |
//!
//! A participant that has restarted waits for a silent one, which may have decided without it.
//!
//! # Left out
//!
//! The election of a new coordinator, which two participants do not need; quorums against partitions (Skeen, 1982).

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, ReplicaEvent};
use grudge_nodes_core::service::{HttpResponse, Io};

use super::bank::{Bank, CommitRules, CommitStep, Tally};
use super::ledger::{Decision, InDoubt, LedgerStep};

pub(crate) type ThreePhase = Bank<ThreePhaseRules>;

#[derive(Debug, Default)]
pub(crate) struct ThreePhaseRules {
    /// At the coordinator: the acknowledgements of PreCommit.
    precommitting: BTreeMap<RequestId, Tally>,
    /// At a participant that runs the termination protocol: its last inquiry to the other participant.
    terminating: BTreeMap<RequestId, Inquiry>,
}

#[derive(Debug, PartialEq)]
enum Inquiry {
    Unanswered,
    Answered,
}

/// Returns the decision that is safe if the other participant is dead, or in the same state.
fn decision_by_own_state(doubt: InDoubt) -> Decision {
    // The coordinator commits only after all have precommitted, so an uncertain participant can abort. A precommitted
    // one knows that all have voted yes.
    if doubt.precommitted { Decision::Commit } else { Decision::Abort }
}

impl CommitRules for ThreePhaseRules {
    fn on_all_voted_yes(
        bank: &mut ThreePhase,
        io: &mut Io<ThreePhase>,
        txn: RequestId,
        participants: BTreeSet<NodeId>,
    ) {
        io.report(ReplicaEvent::Reached(Failpoint::ThreePhaseVoted));

        // Unlike in two-phase commit, the votes do not decide yet. First all participants have to learn them.
        io.multicast(participants.clone(), (txn, CommitStep::PreCommit));

        bank.rules.precommitting.retain(|txn, _| io.is_waiting(*txn));
        bank.rules.precommitting.insert(txn, Tally::new(participants));
    }

    fn on_decision_overdue(bank: &mut ThreePhase, io: &mut Io<ThreePhase>, txn: RequestId, doubt: InDoubt) {
        let mut others = doubt.transfer.participants(&io.nodes);
        others.remove(&io.me);
        bank.rules.terminating.retain(|txn, _| bank.ledger.in_doubt.contains_key(txn));

        // A participant that has not answered for a whole timeout is taken for dead. Under a partition that is wrong,
        // and the two can decide differently.
        let silent = bank.rules.terminating.insert(txn, Inquiry::Unanswered) == Some(Inquiry::Unanswered);

        // After a restart this node must wait: the other may have taken it for dead, and decided without it.
        let alone = if bank.recovered.contains(&txn) { io.has_bug(Bug::ThreePhaseRecoverAlone) } else { silent };
        if alone || others.is_empty() {
            bank.decide(io, txn, decision_by_own_state(doubt));
        } else {
            io.multicast(others, (txn, CommitStep::Inquire));
        }
    }

    fn receive(bank: &mut ThreePhase, io: &mut Io<ThreePhase>, from: NodeId, txn: RequestId, step: CommitStep) {
        let terminating = bank.rules.terminating.contains_key(&txn) || bank.recovered.contains(&txn);

        match (step, bank.ledger.in_doubt.get(&txn).copied()) {
            // Once the participants settle the transaction between them, a late PreCommit must not change the state on
            // which they decide.
            (CommitStep::PreCommit, Some(_)) if !terminating => {
                bank.log(io, txn, LedgerStep::Precommitted);
                io.send(from, (txn, CommitStep::Ack));
            }

            // When all have precommitted, none is left that would abort on a timeout, and the coordinator commits.
            (CommitStep::Ack, _) => {
                if let Some(participants) = Tally::count(&mut bank.rules.precommitting, txn, from) {
                    io.report(ReplicaEvent::Reached(Failpoint::ThreePhasePrecommitted));
                    io.multicast(participants, (txn, CommitStep::Decided(Decision::Commit)));
                    io.reply(txn, HttpResponse::ok(""));
                }
            }

            (CommitStep::Undecided { precommitted }, Some(doubt)) => {
                bank.rules.terminating.insert(txn, Inquiry::Answered);

                // The two decide only from equal states. Otherwise the uncertain one precommits first, so that none
                // commits while the other could still abort.
                if precommitted == doubt.precommitted {
                    bank.decide(io, txn, decision_by_own_state(doubt));
                } else if precommitted {
                    bank.log(io, txn, LedgerStep::Precommitted);
                }
            }

            _ => {}
        }
    }
}
