//! The persistent state as records: a member that starts from them, and the records that replace its whole log.

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::replicated_log::LogConfig;
use grudge_nodes_core::replica::roster::MemberId;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::disk::{StepOutput, WriteTracker};
use super::joining::Standing;
use super::role::RoleState;
use super::{Raft, RaftLog, RaftRecord};

impl Raft {
    /// Starts a member as a follower, from the records of its earlier incarnations.
    pub(super) fn from_records(config: LogConfig, now: Time, records: Vec<RaftRecord>) -> Raft {
        // The term, the vote and the log are the persistent state (Fig. 2).
        let mut incarnation = 0;
        let mut term = 0;
        let mut vote = None;
        let mut log = RaftLog::default();
        let mut standing = match config.joining.filter(|_| records.is_empty()) {
            Some(token) => Standing::joining(token),
            None => Standing::Member(MemberId::founder(config.id)),
        };

        for record in records {
            match record {
                RaftRecord::Life(number) => incarnation = number,

                RaftRecord::HardState { term: stored_term, vote: stored_vote } => {
                    term = stored_term;
                    vote = stored_vote;
                }

                RaftRecord::Entry(entry) => log.replay(entry),
                RaftRecord::Snapshot(snapshot) => log.install(snapshot),
                RaftRecord::Roster(roster) => log.rosters.rebase(log.base().index, roster),
                RaftRecord::Joining(token) => standing = Standing::joining(token),
                RaftRecord::Joined(id) => standing = Standing::Member(id),
            }
        }

        // The founders are those of the first start, whatever is given now: a change that is in the log may yet be
        // removed. Only their addresses are taken anew. A node that has joined knows no members but those in its log.
        let base = log.rosters.base();
        let is_first_start = standing.record().is_none() && base.seats.is_empty();
        if is_first_start {
            log.rosters.rebase(0, config.founders());
        } else if base.version == 0 {
            log.rosters.rebase(0, base.clone().with_addresses(&config.addresses));
        }

        // Each member and each incarnation has its own random timeouts, or the same votes would split again and again
        // (§5.2).
        incarnation += 1;
        let mut rng = ChaCha8Rng::seed_from_u64(config.seed);
        rng.set_stream(config.id.0 << 32 | incarnation);

        // The commit index is volatile. Beyond the snapshot, a leader has to say again what is committed.
        let applied = log.snapshot().map_or(0, |snapshot| snapshot.last.index);
        let mut raft = Raft {
            id: config.id,
            standing,
            address: config.addresses.get(&config.id).cloned(),
            contacts: config.peers.into_iter().collect(),
            timeouts: config.timeouts,
            bugs: config.bugs,
            keep_entries: config.keep_entries,
            rng,
            now,
            incarnation,
            term,
            vote,
            disk: WriteTracker::with_durable(log.last().index),
            log,
            commit: applied,
            delivered: applied,
            leader: None,
            leader_heard: now,
            election_deadline: now,
            state: RoleState::Follower,
            reads: 0,
            output: StepOutput::default(),
            violation: None,
        };

        // This record comes first, so that no crash leaves a node that joins with the log of a founder.
        if let Standing::Joining(_) = raft.standing {
            raft.output.records.extend(raft.standing.record());
        }

        // The incarnation is written before any message is sent: the ids that contain it must be unique.
        raft.output.record(RaftRecord::Life(incarnation));
        if is_first_start {
            raft.output.record(RaftRecord::Roster(raft.log.rosters.base().clone()));
        }

        raft.reset_election_deadline();
        raft
    }

    /// Returns the records that replace the whole write-ahead log.
    pub(super) fn all_records(&self) -> Vec<RaftRecord> {
        let state = [RaftRecord::Life(self.incarnation), self.hard_state()];
        state.into_iter().chain(self.standing.record()).chain(self.log.records()).collect()
    }
}
