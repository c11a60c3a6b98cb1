//! A node of single-decree Paxos: proposer, learner and, unless it only learns, the owner of the acceptors.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::time::Duration;

use grudge_nodes_core::replica::audit::{Audit, ensure};
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, variant_name};
use grudge_nodes_core::service::registers::RegisterOp;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Service};
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};

use super::acceptor::{Acceptor, Ballot, Chosen, Decree, PaxosMessage, PaxosStep, Vote};
use super::roles::Roles;
use super::survey::{SURVEY_INTERVAL, Survey, SurveyStep};

/// Time limit of the first ballot in an instance. Like the pause, it doubles with each ballot.
const BALLOT_TIMEOUT: Duration = Duration::from_millis(40);
/// Longest pause after the first ballot that was refused.
const BACKOFF: Duration = Duration::from_millis(10);
/// Maximum number of times that the time limit and the pause are doubled.
const MAX_DOUBLINGS: u32 = 4;

/// Registers whose states are chosen one by one. With `FAST`, each instance begins with a fast round.
#[derive(Debug)]
pub(crate) struct SingleDecree<const FAST: bool> {
    /// Set if a proposer pauses for a random time after a refusal.
    backoff: bool,
    roles: Roles,
    survey: Survey,
    /// The state of each register. At a learner it has only what was chosen.
    acceptors: BTreeMap<String, Acceptor>,
    /// The operations of this node's clients, by key. Only the first is proposed.
    queues: BTreeMap<String, VecDeque<(RequestId, RegisterOp)>>,
    attempts: BTreeMap<String, Attempt>,
    /// The number of ballots begun so far.
    ballots_begun: u64,
}

#[derive(Clone, Serialize, Deserialize, derive_more::From)]
pub(crate) enum NodeMessage {
    Register(PaxosMessage),
    Survey(SurveyStep),
}

/// Keeps the lines of a transcript short.
impl fmt::Debug for NodeMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeMessage::Register(message) => message.fmt(f),
            NodeMessage::Survey(step) => step.fmt(f),
        }
    }
}

#[derive(Debug)]
pub(crate) enum PaxosTimer {
    /// The end of the attempt with this key and number.
    Attempt(String, u64),
    Survey,
}

/// One ballot for the first operation of a queue.
#[derive(Debug)]
struct Attempt {
    /// Identifies its timers.
    number: u64,
    /// The number of earlier ballots for this operation in this instance.
    retries: u32,
    ballot: Ballot,
    /// The highest round that was used or met.
    round: u64,
    request: RequestId,
    /// The state after the operation.
    decree: Decree,
    /// The client's response if that state is chosen.
    response: HttpResponse,
    phase: ProposerPhase,
    /// The acceptors that have refused this ballot.
    refused: BTreeSet<NodeId>,
}

#[derive(Debug)]
enum ProposerPhase {
    /// Phase 1: the acceptors that have promised, each with its last vote.
    Preparing(BTreeMap<NodeId, Option<Vote>>),
    /// Phase 2: the proposed decree, and the acceptors that have voted for it.
    Accepting(Decree, BTreeSet<NodeId>),
    /// The ballot has failed, and a timer will begin the next one.
    BackingOff,
}

impl Attempt {
    /// Checks it against those of `count` acceptors that are up and in its instance.
    fn audit(&self, me: NodeId, acceptors: &BTreeMap<NodeId, &Acceptor>, count: usize) -> Audit {
        match &self.phase {
            // An acceptor casts no further vote until it gets a proposal of this ballot or a higher one.
            ProposerPhase::Preparing(promises) => {
                let mut bound = acceptors.iter().filter(|(_, acceptor)| acceptor.promised == self.ballot);
                let knows_votes = bound.all(|(node, it)| promises.get(node).is_none_or(|vote| *vote == it.vote));
                ensure(me, knows_votes, "a proposer counts each vote of a lower ballot that a promise reports")
            }

            // This is P2b (§2.2).
            ProposerPhase::Accepting(decree, _) => {
                let votes = acceptors.values().filter_map(|acceptor| acceptor.vote.as_ref());
                let mut rivals = votes.filter(|vote| vote.ballot < self.ballot && vote.decree != *decree);

                let supporters = |rival| acceptors.values().filter(|acceptor| acceptor.supports(rival)).count();
                let are_lost = rivals.all(|rival| supporters(rival) < quorum(rival.ballot, count));
                ensure(me, are_lost, "a proposal has the value that a lower ballot may have chosen")
            }

            ProposerPhase::BackingOff => Ok(()),
        }
    }
}

/// Returns the number of votes that choose a value in a ballot.
fn quorum(ballot: Ballot, nodes: usize) -> usize {
    let majority = nodes / 2 + 1;

    // Two fast quorums and a majority must have an acceptor in common ("Fast Paxos", §3.4.1). This is the smallest size
    // for which 2 * fast + majority > 2 * nodes.
    if ballot == Ballot::FAST { (2 * nodes - majority) / 2 + 1 } else { majority }
}

/// Returns the only value that may have been chosen, given the last votes of a majority.
fn maybe_chosen<'a>(votes: &[&'a Vote]) -> Option<&'a Decree> {
    // The highest ballot wins (§2.2, P2c). Only in the fast ballot can votes differ, and there a value that a fast
    // quorum has chosen is the most frequent one in any majority.
    let frequency = |vote: &Vote| votes.iter().filter(|other| **other == vote).count();
    let highest = votes.iter().max_by_key(|vote| (vote.ballot, frequency(vote)))?;

    Some(&highest.decree)
}

/// Returns the factor by which the time limit and the pause have grown after so many retries.
fn growth(retries: u32) -> u32 {
    1 << retries.min(MAX_DOUBLINGS)
}

impl<const FAST: bool> SingleDecree<FAST> {
    /// Wraps a step in a message. Each carries the last chosen state, so that a node that is behind catches up.
    fn message(&self, key: &str, step: PaxosStep) -> PaxosMessage {
        PaxosMessage { key: key.to_owned(), chosen: self.acceptors[key].chosen.clone(), step }
    }

    /// Begins a ballot for the first operation of a key whose client still waits.
    fn propose(&mut self, io: &mut Io<Self>, key: &str) {
        let previous = self.attempts.remove(key);
        let Some(queue) = self.queues.get_mut(key) else { return };

        // Operations whose clients have their response, or have timed out, are not proposed again.
        while queue.front().is_some_and(|(request, _)| !io.is_waiting(*request)) {
            queue.pop_front();
        }

        let Some(&(request, ref operation)) = queue.front() else {
            self.queues.remove(key);
            return;
        };

        // The proposal is the state after the operation. It names the request, by which this node recognises it even if
        // another proposer gets it chosen.
        let acceptor = self.acceptors.entry(key.to_owned()).or_default();
        let mut decree = acceptor.chosen.decree.clone();
        decree.last.insert(io.me, request);
        let response = operation.apply(&mut decree.value);

        let retries = previous.as_ref().map_or(0, |previous| previous.retries.saturating_add(1));
        let highest_round = previous.map_or(0, |previous| previous.round).max(acceptor.promised.round);

        let (ballot, step, phase) = if FAST && retries == 0 {
            // No ballot is lower than the fast one, so there are no earlier votes that phase 1 could find.
            let phase = ProposerPhase::Accepting(decree.clone(), BTreeSet::new());
            (Ballot::FAST, PaxosStep::Accept(Ballot::FAST, decree.clone()), phase)
        } else {
            // A ballot must never be used twice (§2.5). The node and its incarnation make it unique without a write.
            let ballot = Ballot { round: highest_round.saturating_add(1), node: io.me.0, life: io.life };
            (ballot, PaxosStep::Prepare(ballot), ProposerPhase::Preparing(BTreeMap::new()))
        };

        self.ballots_begun += 1;
        let number = self.ballots_begun;
        let attempt = Attempt {
            number,
            retries,
            ballot,
            round: ballot.round,
            request,
            decree,
            response,
            phase,
            refused: BTreeSet::new(),
        };
        self.attempts.insert(key.to_owned(), attempt);

        io.multicast(self.roles.acceptors().iter().copied(), self.message(key, step));
        io.after(BALLOT_TIMEOUT * growth(retries), PaxosTimer::Attempt(key.to_owned(), number));
    }

    /// Closes an instance. At an acceptor that need not be durable: after a crash, the next ballot finds the same value
    /// in the votes.
    fn learn(&mut self, io: &mut Io<Self>, key: &str, chosen: Chosen) {
        let known = self.acceptors.get(key).map_or(0, |acceptor| acceptor.chosen.instance);
        assert!(chosen.instance > known, "a decision is replaced only by a later one");

        if let Some(attempt) = self.attempts.remove(key)
            && chosen.decree.last.get(&io.me) == Some(&attempt.request)
        {
            io.reply(attempt.request, attempt.response);
        }

        // A learner has no votes, so without this record it would start empty.
        let state = Acceptor::after(chosen);
        if !self.roles.is_acceptor(io.me) {
            io.persist([(key.to_owned(), state.clone())]);
        }

        // An operation that has lost this instance is still first in its queue, and competes for the next one.
        self.acceptors.insert(key.to_owned(), state);
        self.propose(io, key);
    }

    /// Returns the last value that this node has learned, without waiting for another.
    fn read_learned(&self, io: &mut Io<Self>, key: String) -> HttpResponse {
        let chosen = self.acceptors.get(&key).map(|state| state.chosen.clone()).unwrap_or_default();
        let response = HttpResponse::ok(chosen.decree.value.clone());

        // A decision is announced only once. In case that was lost, an acceptor is asked for the sake of later reads.
        if let Some(acceptor) = self.roles.acceptors().choose(&mut io.rng) {
            io.send(*acceptor, PaxosMessage { key, chosen, step: PaxosStep::Inquire });
        }

        response
    }

    /// Handles a message about one register.
    fn on_message(&mut self, io: &mut Io<Self>, from: NodeId, PaxosMessage { key, chosen, step }: PaxosMessage) {
        // If the sender knows of a later decision, this node catches up before it handles the step.
        let instance = chosen.instance;
        if instance > self.acceptors.get(&key).map_or(0, |acceptor| acceptor.chosen.instance) {
            self.learn(io, &key, chosen);
        }

        let acceptor = self.acceptors.entry(key.clone()).or_default();
        let closed = instance < acceptor.chosen.instance;
        let answer = match step {
            // The votes of a decided instance are forgotten, so the proposer gets the result instead.
            PaxosStep::Prepare(_) | PaxosStep::Accept(..) | PaxosStep::Inquire if closed => PaxosStep::Learn,
            PaxosStep::Prepare(_) | PaxosStep::Accept(..) if !self.roles.is_acceptor(io.me) => return,
            PaxosStep::Prepare(ballot) => acceptor.prepare(ballot),
            PaxosStep::Accept(ballot, decree) => acceptor.accept(ballot, decree),
            _ if closed => return,
            answer => return self.on_answer(io, &key, from, answer),
        };

        // A promise or a vote must be durable before it is sent (§2.5).
        if matches!(answer, PaxosStep::Promise(..) | PaxosStep::Accepted(..)) {
            io.persist([(key.clone(), acceptor.clone())]);
        }
        io.send(from, self.message(&key, answer));
    }

    /// Handles an acceptor's answer about the open instance.
    fn on_answer(&mut self, io: &mut Io<Self>, key: &str, from: NodeId, step: PaxosStep) {
        let Some(attempt) = self.attempts.get_mut(key).filter(|_| self.roles.is_acceptor(from)) else { return };
        let acceptors = self.roles.acceptors().len();
        let needed = quorum(attempt.ballot, acceptors);
        assert!(2 * needed > acceptors, "any two quorums have an acceptor in common");

        match (step, &mut attempt.phase) {
            (_, ProposerPhase::BackingOff) => {}

            (PaxosStep::Promise(ballot, vote), ProposerPhase::Preparing(promises)) if ballot == attempt.ballot => {
                // With the planted bugs, the proposer overlooks the votes that a promise reports.
                let ignored = |ballot| {
                    io.has_bug(if ballot == Ballot::FAST { Bug::FastPaxosIgnoreVotes } else { Bug::PaxosOwnValue })
                };
                promises.insert(from, vote.filter(|vote| !ignored(vote.ballot)));

                // Phase 2a (§2.2): the proposer is free to propose its own value only if no acceptor of the majority
                // has voted.
                if promises.len() >= needed {
                    let votes: Vec<_> = promises.values().flatten().collect();
                    let decree = maybe_chosen(&votes).unwrap_or(&attempt.decree).clone();

                    attempt.phase = ProposerPhase::Accepting(decree.clone(), BTreeSet::new());
                    io.multicast(
                        self.roles.acceptors().iter().copied(),
                        self.message(key, PaxosStep::Accept(ballot, decree)),
                    );
                }
            }

            (PaxosStep::Accepted(ballot, decree), ProposerPhase::Accepting(proposed, voters))
                if ballot == attempt.ballot && decree == *proposed =>
            {
                voters.insert(from);

                // A quorum of votes in one ballot chooses the value. The proposer tells all learners, itself included
                // (§2.3).
                if voters.len() >= needed {
                    let chosen = Chosen { instance: self.acceptors[key].chosen.instance.saturating_add(1), decree };
                    io.broadcast(PaxosMessage { key: key.to_owned(), chosen, step: PaxosStep::Learn });
                }
            }

            (PaxosStep::Refused { ballot, promised }, _) if ballot == attempt.ballot => {
                // The next ballot has to outbid the one that the acceptor has promised.
                attempt.round = attempt.round.max(promised.round);
                attempt.refused.insert(from);

                // A fast ballot can bear a few other votes; a classic one has met a higher ballot.
                if ballot == Ballot::FAST && attempt.refused.len() + needed <= acceptors {
                    return;
                }

                // Proposers that retry at once can outbid each other for ever (§2.4). A random pause lets one of them
                // finish.
                attempt.phase = ProposerPhase::BackingOff;
                let max_pause = BACKOFF * growth(attempt.retries);
                let pause = if self.backoff { io.rng.random_range(Duration::ZERO..max_pause) } else { Duration::ZERO };
                io.after(pause, PaxosTimer::Attempt(key.to_owned(), attempt.number));
            }

            // The answer belongs to an earlier ballot or phase.
            _ => {}
        }
    }
}

impl<const FAST: bool> Service for SingleDecree<FAST> {
    type Message = NodeMessage;
    type Record = (String, Acceptor);
    type Timer = PaxosTimer;

    // With other acceptors, a quorum need not meet the quorums that have voted before.
    const FIXED_SETTINGS: &[(&str, &str)] = &[("learners", "0")];

    fn message_name(message: &NodeMessage) -> String {
        match message {
            NodeMessage::Register(message) => variant_name(&message.step),
            NodeMessage::Survey(step) => variant_name(step),
        }
    }

    fn recover(io: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String> {
        let backoff = io.config.switch("backoff")?;
        let roles = Roles::new(&io.config)?;
        if !roles.is_acceptor(io.me) {
            io.after(SURVEY_INTERVAL, PaxosTimer::Survey);
        }

        // Each record is the whole state of an acceptor, so the last one for a key counts.
        let mut acceptors = BTreeMap::new();
        acceptors.extend(records);

        Ok(SingleDecree {
            backoff,
            roles,
            survey: Survey::default(),
            acceptors,
            queues: BTreeMap::new(),
            attempts: BTreeMap::new(),
            ballots_begun: 0,
        })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let (key, operation) = RegisterOp::parse(request)?;
        if request.flag("stale")? == Some(true) {
            return match operation {
                RegisterOp::Read => Ok(Some(self.read_learned(io, key))),
                _ => Err(HttpResponse::bad_request("only a read can be `stale`")),
            };
        }

        self.queues.entry(key.clone()).or_default().push_back((id, operation));

        // A node runs one ballot for a key at a time, so that its clients do not compete with each other.
        if !self.attempts.contains_key(&key) {
            self.propose(io, &key);
        }

        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: NodeMessage) {
        match message {
            NodeMessage::Register(message) => self.on_message(io, from, message),
            NodeMessage::Survey(step) => self.survey.receive(io, from, step, &self.acceptors),
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: PaxosTimer) {
        match timer {
            PaxosTimer::Attempt(key, number) => {
                if self.attempts.get(&key).is_some_and(|attempt| attempt.number == number) {
                    self.propose(io, &key);
                }
            }

            PaxosTimer::Survey => {
                self.survey.ask(io, self.roles.acceptors());
                io.after(SURVEY_INTERVAL, timer);
            }
        }
    }

    fn audit_step(&self, me: NodeId, cluster: &[(NodeId, &Self)]) -> Audit {
        for (key, attempt) in &self.attempts {
            let instance = self.acceptors[key].chosen.instance;
            let nodes = cluster.iter().filter(|(node, _)| self.roles.is_acceptor(*node));
            let states = nodes.filter_map(|(node, it)| Some((*node, it.acceptors.get(key)?)));

            let acceptors = states.filter(|(_, it)| it.chosen.instance == instance).collect();
            attempt.audit(me, &acceptors, self.roles.acceptors().len())?;
        }
        Ok(())
    }

    fn checkpoint(&self) -> Option<Vec<Self::Record>> {
        Some(self.acceptors.clone().into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_fast_quorums_meet_in_every_majority() {
        for nodes in 1..=64 {
            let fast = quorum(Ballot::FAST, nodes);
            let classic = quorum(Ballot { round: 1, ..Ballot::FAST }, nodes);
            assert!(fast <= nodes && 2 * fast + classic > 2 * nodes, "{fast} of {nodes}");
            assert!(2 * (fast - 1) + classic <= 2 * nodes, "{fast} of {nodes} are more than needed");
        }
    }
}
