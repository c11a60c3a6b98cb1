//! The acceptor of one register, and the messages of a single decree.

use std::collections::BTreeMap;
use std::fmt;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::request_id::RequestId;
use serde::{Deserialize, Serialize};

/// The number of a proposal. No two proposers have the same, and no two incarnations of one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Ballot {
    pub round: u64,
    pub node: u64,
    pub life: u64,
}

impl Ballot {
    /// The lowest ballot, in which any node may propose without preparing.
    pub const FAST: Ballot = Ballot { round: 0, node: 0, life: 0 };
}

/// A state of a register: the value that an instance chooses.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Decree {
    pub value: String,
    /// The last operation of each node that it includes. A proposer that has missed instances learns from it whether
    /// its own was chosen.
    pub last: BTreeMap<NodeId, RequestId>,
}

/// An acceptor's vote for a decree in a ballot.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Vote {
    pub ballot: Ballot,
    pub decree: Decree,
}

/// The newest instance that is known to be decided, and its result.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Chosen {
    pub instance: u64,
    pub decree: Decree,
}

/// A message about the instance after `chosen`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct PaxosMessage {
    pub(super) key: String,
    pub(super) chosen: Chosen,
    pub(super) step: PaxosStep,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum PaxosStep {
    /// Phase 1a.
    Prepare(Ballot),
    /// Phase 1b, with the acceptor's last vote.
    Promise(Ballot, Option<Vote>),
    /// Phase 2a.
    Accept(Ballot, Decree),
    /// Phase 2b.
    Accepted(Ballot, Decree),
    /// The acceptor has promised a higher ballot, or has voted for another decree in this one.
    Refused { ballot: Ballot, promised: Ballot },
    /// Nothing but the news in `chosen`.
    Learn,
    /// A learner asks whether it has missed a decision.
    Inquire,
}

/// The durable state of a register. Only the instance after `chosen` is open: a request for an earlier one is answered
/// with the result, so their votes can be forgotten.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Acceptor {
    pub(super) chosen: Chosen,
    pub(super) promised: Ballot,
    pub(super) vote: Option<Vote>,
}

impl Acceptor {
    /// Returns the acceptor of the instance after `chosen`.
    pub(super) fn after(chosen: Chosen) -> Acceptor {
        Acceptor { chosen, ..Acceptor::default() }
    }

    /// Returns true if it has cast this vote, or would if it were asked.
    pub(super) fn supports(&self, vote: &Vote) -> bool {
        self.vote.as_ref() == Some(vote)
            || matches!(self.clone().accept(vote.ballot, vote.decree.clone()), PaxosStep::Accepted(..))
    }

    /// Phase 1b: promises to vote in no ballot below this one.
    pub(super) fn prepare(&mut self, ballot: Ballot) -> PaxosStep {
        // An equal ballot is promised again, because its request may be repeated.
        if ballot < self.promised {
            return PaxosStep::Refused { ballot, promised: self.promised };
        }

        // The last vote goes with the promise, because its value may have been chosen (§2.2).
        self.promised = ballot;
        PaxosStep::Promise(ballot, self.vote.clone())
    }

    /// Phase 2b: votes for a decree, unless that would break a promise.
    pub(super) fn accept(&mut self, ballot: Ballot, decree: Decree) -> PaxosStep {
        // An acceptor may vote unless it has promised a higher ballot (§2.2, P1a). It has one vote in a ballot, which
        // matters in the fast one, where proposers send different decrees.
        let voted_otherwise = self.vote.as_ref().is_some_and(|vote| vote.ballot == ballot && vote.decree != decree);
        if ballot < self.promised || voted_otherwise {
            return PaxosStep::Refused { ballot, promised: self.promised };
        }

        // A vote is a promise, too: this acceptor may have missed the Prepare, and a lower ballot must not replace the
        // vote.
        self.promised = ballot;
        self.vote = Some(Vote { ballot, decree: decree.clone() });

        PaxosStep::Accepted(ballot, decree)
    }
}

impl fmt::Debug for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Ballot::FAST { f.write_str("fast") } else { write!(f, "{}.n{}", self.round, self.node) }
    }
}

impl fmt::Debug for Decree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl fmt::Debug for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.ballot, &self.decree).fmt(f)
    }
}

impl fmt::Debug for PaxosMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PaxosMessage { key, chosen: Chosen { instance, decree }, step } = self;
        match step {
            PaxosStep::Learn => write!(f, "{key}#{instance} Learn({decree:?})"),
            step => write!(f, "{key}#{} {step:?}", instance.saturating_add(1)),
        }
    }
}
