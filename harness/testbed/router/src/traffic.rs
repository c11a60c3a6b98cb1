//! Tells the leader of nodes that cannot be asked, by their messages to each other.
//!
//! Followers talk to their leader, and hardly to each other. So the leader is the node that takes part in nearly all of
//! the latest messages. Nodes that gossip have no such node, and so no leader.

use std::collections::VecDeque;

/// So many of the latest messages count for each node of the cluster: those of a few rounds of heartbeats.
const MESSAGES_PER_NODE: usize = 6;
/// The share of the delivered messages in which a leader takes part, in percent. Of three nodes that all talk to each
/// other, each takes part in two thirds.
const LEADERS_PERCENT: usize = 85;

/// A message between two nodes, which are given by their indices.
#[derive(Clone, Copy)]
pub struct Passage {
    pub from: usize,
    pub to: usize,
    pub was_delivered: bool,
}

/// The latest messages between the nodes of a cluster.
pub struct Traffic {
    latest: VecDeque<Passage>,
    shares: Vec<Share>,
    /// The number of the latest messages that were delivered.
    delivered: usize,
    leader: Option<usize>,
}

/// The part that one node has in the latest messages. The greater one is the likelier leader.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Share {
    /// The delivered messages from it and to it.
    exchanged: usize,
    /// All that it has sent. Where only two nodes reach each other, their leader still tries to reach the others.
    sent: usize,
}

impl Traffic {
    pub fn new(nodes: usize) -> Traffic {
        Traffic { latest: VecDeque::new(), shares: vec![Share::default(); nodes], delivered: 0, leader: None }
    }

    /// Returns the node that has last been seen to lead.
    pub fn leader(&self) -> Option<usize> {
        self.leader
    }

    /// Takes the next message. Returns the new leader if it shows one.
    pub fn add(&mut self, passage: Passage) -> Option<usize> {
        if passage.from == passage.to || passage.from.max(passage.to) >= self.shares.len() {
            return None;
        }

        self.count(passage, |count| *count += 1);
        self.latest.push_back(passage);
        if self.latest.len() <= MESSAGES_PER_NODE * self.shares.len() {
            return None;
        }

        let oldest = self.latest.pop_front().expect("a message was just added");
        self.count(oldest, |count| *count -= 1);

        let new = self.hub().filter(|hub| Some(*hub) != self.leader);
        self.leader = new.or(self.leader);
        new
    }

    fn count(&mut self, Passage { from, to, was_delivered }: Passage, change: fn(&mut usize)) {
        change(&mut self.shares[from].sent);
        if was_delivered {
            change(&mut self.shares[from].exchanged);
            change(&mut self.shares[to].exchanged);
            change(&mut self.delivered);
        }
    }

    /// Returns the node that takes part in nearly all delivered messages, and stands out by what it sends.
    fn hub(&self) -> Option<usize> {
        let (hub, share) = self.shares.iter().enumerate().max_by_key(|(_, share)| **share)?;
        let is_central = 100 * share.exchanged >= LEADERS_PERCENT * self.delivered;

        // A follower answers each message, so a lead of one or two may be the edge of the window.
        let mut rivals = self.shares.iter().enumerate().filter(|(node, it)| *node != hub && it.exchanged > 0);
        let stands_out = rivals.all(|(_, rival)| 2 * share.sent > 3 * rival.sent);

        (self.delivered >= self.shares.len() && is_central && stands_out).then_some(hub)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the leaders that twenty rounds of these messages show, one after the other.
    fn leaders(traffic: &mut Traffic, delivered: &[(usize, usize)], lost: &[(usize, usize)]) -> Vec<usize> {
        let passage = |was_delivered| move |&(from, to): &(usize, usize)| Passage { from, to, was_delivered };
        let round: Vec<Passage> = delivered.iter().map(passage(true)).chain(lost.iter().map(passage(false))).collect();

        round.repeat(20).into_iter().filter_map(|passage| traffic.add(passage)).collect()
    }

    #[test]
    fn a_leader_that_is_cut_off_is_replaced_although_it_goes_on_sending() {
        let mut traffic = Traffic::new(3);
        assert_eq!(leaders(&mut traffic, &[(0, 1), (0, 2), (1, 0), (2, 0)], &[]), [0]);
        assert_eq!(leaders(&mut traffic, &[(2, 1), (1, 2)], &[(0, 1), (0, 2), (2, 0)]), [2]);
    }

    #[test]
    fn nodes_that_gossip_have_no_leader() {
        let all = [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)];
        let mut traffic = Traffic::new(3);

        assert_eq!(leaders(&mut traffic, &all, &[]), [0; 0]);
        assert_eq!(leaders(&mut traffic, &[(1, 2), (2, 1)], &[(0, 1), (0, 2), (1, 0), (2, 0)]), [0; 0]);
    }
}
