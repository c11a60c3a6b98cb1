//! Invariants over all members of a cluster: four of Raft's five properties (Fig. 3 of the paper).
//!
//! The fifth, leader append-only, follows from log matching and leader completeness, since both are checked after each
//! step, over all members, and against every entry that was ever committed.

use std::collections::BTreeMap;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::{Index, ReplicatedLog, Term};

use super::{Raft, RaftRole};

/// The observed history of a cluster. A simulator passes in all running members after each step.
#[derive(Debug, Default)]
pub struct RaftInvariants {
    leaders: BTreeMap<Term, NodeId>,
    /// The digest of the committed log up to each index.
    committed: BTreeMap<Index, u64>,
}

impl RaftInvariants {
    /// Checks the running members.
    ///
    /// # Errors
    /// A sentence that names the broken property and the member that broke it.
    pub fn observe<'a>(&mut self, members: impl Iterator<Item = &'a Raft>) -> Result<(), String> {
        let members: Vec<&Raft> = members.collect();
        for member in &members {
            member.check()?;
            self.election_safety(member)?;
            self.state_machine_safety(member)?;
        }

        for (i, one) in members.iter().enumerate() {
            self.leader_completeness(one)?;
            for other in &members[i + 1..] {
                log_matching(one, other)?;
            }
        }

        Ok(())
    }

    /// Checks that a term has at most one leader.
    fn election_safety(&mut self, member: &Raft) -> Result<(), String> {
        if member.role() != RaftRole::Leader {
            return Ok(());
        }

        match self.leaders.insert(member.term(), member.id()) {
            Some(other) if other != member.id() => {
                Err(format!("election safety: {other} and {} both lead term {}", member.id(), member.term()))
            }
            _ => Ok(()),
        }
    }

    /// Checks that all members commit the same entries.
    fn state_machine_safety(&mut self, member: &Raft) -> Result<(), String> {
        let known = self.committed.last_key_value().map_or(0, |(index, _)| *index);
        // Lower indexes were compared when a member committed them. Comparing the last one is enough, because its
        // digest covers all entries before it.
        let start = (known + 1).min(member.commit()).max(1);
        for index in start..=member.commit() {
            let Some(chain) = member.log().chain_at(index) else { continue };
            if let Some(other) = self.committed.insert(index, chain)
                && other != chain
            {
                return Err(format!("state machine safety: {} committed another log up to {index}", member.id()));
            }
        }

        Ok(())
    }

    /// Checks that the leader of the newest term has all committed entries.
    fn leader_completeness(&self, member: &Raft) -> Result<(), String> {
        // The leader of an older term may have been deposed without knowing it, and need not have later entries.
        let newest = self.leaders.last_key_value().map(|(term, _)| *term);
        let Some((&index, &chain)) = self.committed.last_key_value() else { return Ok(()) };
        if member.role() != RaftRole::Leader || newest != Some(member.term()) {
            return Ok(());
        }

        match member.log().chain_at(index) {
            Some(own) if own == chain => Ok(()),
            Some(_) => Err(format!("leader completeness: {} leads with another log up to {index}", member.id())),
            None => Err(format!("leader completeness: {} leads without the committed entry {index}", member.id())),
        }
    }
}

/// Checks that two logs with the same term at an index are equal up to that index.
fn log_matching(one: &Raft, other: &Raft) -> Result<(), String> {
    // The last index with equal terms is enough, because its digest covers all entries before it.
    let mut index = one.log().last().index.min(other.log().last().index);
    while let (Some(a), Some(b)) = (one.log().term_at(index), other.log().term_at(index)) {
        if a == b {
            let same = one.log().chain_at(index) == other.log().chain_at(index);
            return if same {
                Ok(())
            } else {
                Err(format!("log matching: {} and {} differ before entry {index} of term {a}", one.id(), other.id()))
            };
        }

        let Some(before) = index.checked_sub(1) else { break };
        index = before;
    }

    Ok(())
}
