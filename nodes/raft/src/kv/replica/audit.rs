//! The invariants of a replica that the simulator audits.

use grudge_nodes_core::replica::audit::{Audit, StepOutputs, ensure};
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::{Input, ReplicaEvent};

use super::{KvOutput, KvReplica};
use crate::kv::KvMessage;
use crate::kv::api::{KvRequest, KvResponse, ResponseWithHeader};

/// Returns true for a request that gets exactly one answer.
pub(super) fn is_call<L: ReplicatedLog>(input: &Input<KvReplica<L>>) -> bool {
    matches!(input, Input::Request { request, .. } if !matches!(request, KvRequest::Watch(_)))
}

/// Returns true for the answer to such a request.
pub(super) fn is_answer<L: ReplicatedLog>(output: &KvOutput<L>) -> bool {
    let KvOutput::Reply { reply, .. } = output else { return false };
    !matches!(reply, Ok(ResponseWithHeader { response: KvResponse::Watch(_), .. }))
}

impl<L: ReplicatedLog> KvReplica<L> {
    pub(super) fn audit_alone(&self) -> Audit {
        let rule = |holds, rule| ensure(self.config.id, holds, rule);

        rule(self.answers + self.waiting_calls() == self.calls, "each request waits until it gets one answer")?;
        rule(self.reads.is_index_whole(), "just the reads with a read index are ready")?;
        rule(self.watchers.is_index_whole(), "each watch is either synced or in the backlog of its stream")?;

        // The clients are meant to show these planted bugs.
        let has_planted_bug = self.has_bug(Bug::LeaseNoExtend) || self.has_bug(Bug::LeaseOldLeader);
        let Some(countdown) = self.countdown.as_ref().filter(|_| !has_planted_bug) else { return Ok(()) };

        rule(self.is_leader(), "only a leader counts down the time of leases")?;
        rule(countdown.ids().all(|id| self.state.leases().ttl(id).is_some()), "only leases that exist can expire")
    }

    pub(super) fn audit_outputs(&self, outputs: &[KvOutput<L>]) -> Audit {
        let step = StepOutputs::of(outputs, |message| if let KvMessage::Log(it) = message { Some(it) } else { None });
        self.log.audit_step(&step)?;

        let has_lost_leader = step.events.contains(&&ReplicaEvent::Looking) && !self.is_leader();
        ensure(
            self.config.id,
            !has_lost_leader || self.countdown.is_none(),
            "the countdown of leases ends with its leader",
        )
    }

    /// Checks that it has caught up with the others, and has nothing left to do.
    pub(super) fn audit_idleness(&self, cluster: &[&KvReplica<L>]) -> Audit {
        let rule = |holds, rule| ensure(self.config.id, holds, rule);

        rule(self.log.leader().is_some(), "each member knows a leader")?;
        rule(cluster.iter().all(|other| other.log.commit() <= self.applied.index), "each member applies all entries")?;
        rule(self.waiting_calls() == 0, "each request is answered")?;
        rule(self.snapshots.wake().is_none(), "the download of a snapshot succeeds or is given up")?;
        rule(!self.state.store().is_purging(), "compacted revisions are freed")?;
        rule(!self.has_work(), "work that is done in pieces comes to an end")?;

        let counted = self.countdown.iter().flat_map(|countdown| countdown.ids());
        rule(
            !self.is_leader() || counted.eq(self.state.leases().ids()),
            "the leader counts down the time of each lease",
        )?;
        self.log.audit_at_rest()
    }

    fn waiting_calls(&self) -> usize {
        self.proposals.len()
            + self.reads.of_clients()
            + self.forwarded.len()
            + self.large_queries.len()
            + self.admin.waiting_calls()
    }
}
