//! Phase 1 of multi-Paxos: a candidate collects promises, and the votes that come with them.

use std::collections::BTreeMap;

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::{Index, LogEffect, Term};
use grudge_nodes_core::replica::{NodeId, Time};

use super::message::{MultiStep, SlotValue, SlotVote};
use super::{MultiPaxos, WINDOW};

/// A candidate's ballot, and what the acceptors have reported so far.
#[derive(Debug)]
pub(super) struct Campaign {
    ballot: Term,
    reports: BTreeMap<NodeId, Report>,
    /// The vote with the highest ballot in each slot.
    highest: BTreeMap<Index, SlotVote>,
}

/// The progress of an acceptor's report, which comes in parts of a bounded size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Report {
    /// The votes after this slot are asked for.
    After(Index),
    Complete,
}

impl Campaign {
    fn add_votes(&mut self, votes: impl IntoIterator<Item = (Index, SlotVote)>) {
        // This is the central rule of Paxos (§2.2, P2c): in each slot, propose the value of the highest ballot for
        // which any acceptor of the majority has voted. A chosen value has the votes of a majority, which overlaps this
        // one, and all later ballots have repeated it. So no other value can replace it.
        for (slot, vote) in votes {
            if self.highest.get(&slot).is_none_or(|other| other.ballot < vote.ballot) {
                self.highest.insert(slot, vote);
            }
        }
    }

    /// Returns the values that the new leader must propose in the slots after `applied`.
    fn into_values(mut self, applied: Index) -> Vec<SlotValue> {
        // Nothing was chosen in a slot without a vote. It gets a no-op, so that the slots after it can be applied (§3).
        let end = self.highest.last_key_value().map_or(applied, |(slot, _)| *slot);
        let inherited =
            (applied + 1..=end).map(|slot| self.highest.remove(&slot).map(|it| it.value).unwrap_or_default());

        // An empty value of its own follows. Once that is applied, no value of an older ballot can take effect any more.
        inherited.chain([SlotValue { origin: self.ballot, data: Bytes::new() }]).collect()
    }
}

impl MultiPaxos {
    /// Phase 1a: chooses a new ballot, and asks the other acceptors to promise it.
    pub(super) fn begin_campaign(&mut self, now: Time) {
        self.set_leader(None);
        self.postpone_campaign(now);

        // The candidate does not promise its own ballot yet. If it is cut off, it can still accept the values of the
        // present leader when it returns.
        let ballot = self.next_ballot();
        let after = self.applied.index;
        let reports = self.config.peers.iter().map(|peer| (*peer, Report::After(after))).collect();
        self.campaign = Some(Campaign { ballot, reports, highest: BTreeMap::new() });

        // One Prepare covers all slots that are not known to be chosen (§3).
        let message = (ballot, MultiStep::Prepare { after });
        self.effects.extend(self.config.peers.iter().map(|&to| LogEffect::Send { to, message: message.clone() }));

        // The only member of a cluster needs no other promise.
        self.lead_if_promised(now);
    }

    /// Returns a ballot of this member that is higher than all that it has seen.
    fn next_ballot(&self) -> Term {
        let members = self.config.peers.len() as u64 + 1;
        let highest = self.highest_ballot.max(self.promised);

        // Proposers must draw their ballots from disjoint sets (§2.5). Each has those that equal its rank modulo the
        // number of members.
        let rank = self.config.peers.iter().filter(|peer| **peer < self.config.id).count() as u64;
        (highest / members + 1) * members + rank
    }

    /// Handles phase 1b: takes a part of an acceptor's votes, which begins after the slot `after`.
    pub(super) fn on_promise(
        &mut self,
        now: Time,
        from: NodeId,
        ballot: Term,
        after: Index,
        votes: Vec<(Index, SlotVote)>,
        more: bool,
    ) {
        let Some(campaign) = self.campaign.as_mut().filter(|campaign| campaign.ballot == ballot) else { return };

        // Any other part is a repetition, or answers an earlier incarnation and would leave a gap.
        if campaign.reports.get(&from) != Some(&Report::After(after)) {
            return;
        }

        // Each hole will be filled with a no-op, so a vote that is far ahead must not be taken over.
        let plausible = after + 1..=after + WINDOW + votes.len() as u64;
        if votes.iter().any(|(slot, _)| !plausible.contains(slot)) {
            return;
        }

        let next = votes.last().map(|(slot, _)| *slot).filter(|_| more);
        campaign.reports.insert(from, next.map_or(Report::Complete, Report::After));
        campaign.add_votes(votes);

        // The acceptor's votes cannot change between two parts, unless it promises a higher ballot and refuses.
        if let Some(after) = next {
            self.effects.push(LogEffect::Send { to: from, message: (ballot, MultiStep::Prepare { after }) });
            self.postpone_campaign(now);
        }
        self.lead_if_promised(now);
    }

    /// Ends phase 1 and begins to lead, if a majority has promised the candidate's ballot.
    fn lead_if_promised(&mut self, now: Time) {
        // The candidate's own promise comes last, and completes the majority.
        let needed = self.config.peers.len().div_ceil(2);
        let complete = |campaign: &Campaign| campaign.reports.values().filter(|it| **it == Report::Complete).count();
        let Some(mut campaign) = self.campaign.take_if(|campaign| complete(campaign) >= needed) else { return };

        assert!(campaign.ballot > self.promised, "a promise of another ballot ends a campaign");

        campaign.add_votes(self.votes_after(self.applied.index));
        self.promise(campaign.ballot);
        self.lead(now, campaign.into_values(self.applied.index));
    }
}
