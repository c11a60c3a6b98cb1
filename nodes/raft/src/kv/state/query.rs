//! The requests that only read the state.

use std::ops::Bound;

use super::KvState;
use crate::kv::api::{AdminResponse, AlarmKind, Error, KvRangeRequest, KvResponse, KvTxnRequest};
use crate::kv::command::Operation;
use crate::kv::message::LeaseResponse;
use crate::kv::work::{COPY, LOOK, Meter, reserve_rest};

/// A request whose work may grow with the state.
#[derive(Debug)]
pub(crate) enum Query {
    Range(KvRangeRequest),
    /// A transaction without writes, or an operation that is executed again on a copy of the state for its response.
    Execute(Operation),
    Leases,
    /// The leader's answer about the time of a lease, to which its keys are added.
    LeaseKeys(LeaseResponse),
    /// A copy of the state that has all its tombstones.
    Copy,
}

impl Query {
    pub(crate) fn txn(request: KvTxnRequest) -> Query {
        Query::Execute(Operation::Txn(request))
    }
}

impl KvState {
    /// Answers a query.
    pub(crate) async fn answer(&mut self, query: Query, meter: &Meter) -> Result<KvResponse, Error> {
        match query {
            Query::Range(request) => {
                self.check_alarm(AlarmKind::Corrupt)?;
                self.store.range(&request, meter).await.map(KvResponse::Range)
            }
            // The box keeps the future of an ordinary read small.
            Query::Execute(operation) => {
                Box::pin(self.execute_metered(&operation, super::Audience::Client, meter)).await
            }
            Query::Leases => Ok(self.lease_list(meter).await),
            Query::LeaseKeys(response) => Ok(self.with_lease_keys(response, meter).await.into()),
            Query::Copy => {
                while self.store.is_deleting() {
                    meter.charge(self.store.batches.piece()).await;
                    self.sweep(self.store.batches.piece());
                }
                Ok(KvResponse::Admin(AdminResponse::State(Box::new(self.clone()))))
            }
        }
    }

    /// Lists the leases. Negative numbers come last, as in etcd's database.
    async fn lease_list(&self, meter: &Meter) -> KvResponse {
        let mut ids = Vec::with_capacity(self.leases.len());
        let wrapping = self.leases.ttls_from(Bound::Included(0)).chain(self.leases.ttls_from(Bound::Unbounded));

        for (id, _) in wrapping.take(self.leases.len()) {
            meter.charge(LOOK).await;
            ids.push(id);
        }
        KvResponse::Leases(ids)
    }

    async fn with_lease_keys(&self, mut response: LeaseResponse, meter: &Meter) -> LeaseResponse {
        if let LeaseResponse::TimeToLive { id, ttl: 0.., keys, .. } = &mut response {
            for key in self.store.keys_of(*id) {
                meter.charge(COPY * self.store.cost_of_look()).await;
                reserve_rest(keys, self.store.key_count());
                keys.extend(key);
            }
        }
        response
    }
}
