//! Requests that a replica has not answered yet.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::replicated_log::{Index, ReadId, Term};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{ClientId, NodeId, Time};

use super::api::KvTxnRequest;
use super::message::LeaseRequest;
use super::state::Query;

/// A proposed change.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) client: ClientId,
    /// The term of the proposal: once an entry of a later term is applied, it never will be.
    pub(crate) term: Term,
    /// The request, if it is a transaction. The log lacks the filters of its reads.
    pub(crate) txn: Option<Box<KvTxnRequest>>,
    pub(crate) deadline: Time,
}

/// A read that waits until the state is recent enough.
#[derive(Debug)]
pub(crate) struct PendingRead {
    pub(crate) requester: Requester,
    pub(crate) request: ReadRequest,
    pub(crate) deadline: Time,
    /// The read index from the consensus: the read may be answered once this is applied.
    index: Option<Index>,
}

/// The origin of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Requester {
    Client(ClientId),
    /// Another replica, on behalf of its client.
    Peer(NodeId, RequestId),
}

/// A read that needs a recent state.
#[derive(Debug)]
pub(crate) enum ReadRequest {
    Query(Query),
    Members,
    Alarms,
    /// Answered by the leader only.
    Lease(LeaseRequest),
}

/// A request that was forwarded to the leader.
#[derive(Debug)]
pub(crate) struct ForwardedRequest {
    pub(crate) client: ClientId,
    /// Set if the client has asked for the keys of the lease.
    pub(crate) wants_keys: bool,
    pub(crate) deadline: Time,
}

/// All pending reads. Those with higher numbers have later deadlines.
#[derive(Debug, Default)]
pub(crate) struct PendingReads {
    reads: BTreeMap<u64, PendingRead>,
    /// The read index and the number of each read that has an index.
    ready: BTreeSet<(Index, u64)>,
}

impl PendingReads {
    pub(crate) fn add(&mut self, id: ReadId, requester: Requester, request: ReadRequest, deadline: Time) {
        self.reads.insert(id.seq, PendingRead { requester, request, deadline, index: None });
    }

    /// Sets the read index of a read.
    pub(crate) fn ready(&mut self, id: ReadId, index: Index) {
        if let Some(read) = self.reads.get_mut(&id.seq)
            && read.index.is_none()
        {
            read.index = Some(index);
            self.ready.insert((index, id.seq));
        }
    }

    /// Removes a read that may be answered when this index is applied.
    pub(crate) fn take_ready(&mut self, applied: Index) -> Option<PendingRead> {
        let &(index, seq) = self.ready.first()?;
        if index > applied { None } else { self.remove(seq) }
    }

    /// Removes all reads without a read index.
    pub(crate) fn take_unready(&mut self) -> Vec<PendingRead> {
        let (ready, unready): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.reads).into_iter().partition(|(_, read)| read.index.is_some());
        self.reads = ready;
        unready.into_values().collect()
    }

    /// Removes a read that has timed out.
    pub(crate) fn take_expired(&mut self, now: Time) -> Option<PendingRead> {
        let (&seq, read) = self.reads.first_key_value()?;
        if read.deadline > now { None } else { self.remove(seq) }
    }

    fn remove(&mut self, seq: u64) -> Option<PendingRead> {
        let read = self.reads.remove(&seq)?;
        if let Some(index) = read.index {
            self.ready.remove(&(index, seq));
        }
        Some(read)
    }

    /// Counts the reads for which clients of this replica wait.
    pub(crate) fn of_clients(&self) -> usize {
        self.reads.values().filter(|read| matches!(read.requester, Requester::Client(_))).count()
    }

    pub(crate) fn is_index_whole(&self) -> bool {
        self.ready == self.reads.iter().filter_map(|(seq, read)| Some((read.index?, *seq))).collect()
    }

    /// Returns the earliest deadline of any read.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.reads.first_key_value().map(|(_, read)| read.deadline)
    }
}
