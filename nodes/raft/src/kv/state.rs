//! The state machine: keys, leases and applied requests. It is deterministic.

mod footprint;
mod query;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::request_id::{AppliedRequests, RequestId};
use grudge_nodes_core::replica::roster::MemberId;

pub(crate) use self::query::Query;
pub use self::snapshot::StateBuilder;
use super::api::{
    AdminResponse, Alarm, AlarmKind, Error, KeySpan, KvDeleteRequest, KvDeleteResponse, KvPutRequest, KvPutResponse,
    KvRangeRequest, KvResponse, KvTxnResponse, MAX_LEASE_TTL, MemberProfile, OpResponse, Projection,
};
use super::command::Operation;
use super::config::BatchScale;
use super::cost::bounded_plan;
use super::lease::Leases;
use super::mvcc::{Mvcc, Survey, WriteTxn};
use super::txn::{self, TxnPlan, TxnStep};
use super::work::{Boxed, Meter, UNLIMITED, WRITE, at_once};

/// The most alarms that can be raised at once.
const MAX_ALARMS: usize = 256;
/// The most surveys in an entry.
const MAX_SURVEYS: usize = 8;
/// The most profiles that are kept.
const MAX_PROFILES: usize = 256;
/// The name in the profile of this member, which does not exist, is the id of the cluster. Peers of earlier releases
/// store it like any other profile.
const CLUSTER: MemberId = MemberId(0);

/// Tells whether the result of a command is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// A client waits for it at this replica.
    Client,
    /// The reads of a transaction are skipped, and deleted keys are not counted.
    Nobody,
}

/// An operation in progress, whose changes share one revision.
struct Execution<'a> {
    txn: WriteTxn,
    audience: Audience,
    meter: &'a Meter,
}

/// The replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct KvState {
    store: Mvcc,
    leases: Leases,
    applied: AppliedRequests,
    alarms: BTreeSet<Alarm>,
    profiles: BTreeMap<MemberId, MemberProfile>,
}

impl KvState {
    /// Returns the number of the last transaction that changed a key; 1 at first.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    pub(crate) fn with_batches(mut self, batches: BatchScale) -> KvState {
        self.store.batches = batches;
        self
    }

    pub(crate) fn store(&self) -> &Mvcc {
        &self.store
    }

    pub(crate) fn leases(&self) -> &Leases {
        &self.leases
    }

    /// Frees some of the compacted versions, if there are any.
    pub(crate) fn purge(&mut self) {
        self.store.purge();
    }

    /// Writes some tombstones of a large deletion, if there is one.
    pub(crate) fn sweep(&mut self, work: usize) {
        self.store.sweep(work);
    }

    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        self.alarms.iter().copied().collect()
    }

    /// Fails while an alarm of this kind is raised.
    pub(crate) fn check_alarm(&self, kind: AlarmKind) -> Result<(), Error> {
        match kind {
            _ if self.alarms.iter().all(|alarm| alarm.kind != kind) => Ok(()),
            AlarmKind::NoSpace => Err(Error::NoSpace),
            AlarmKind::Corrupt => Err(Error::Corrupt),
        }
    }

    pub(crate) fn profile(&self, member: MemberId) -> Option<&MemberProfile> {
        self.profiles.get(&member)
    }

    /// Returns the random id of the cluster, unless an earlier release has founded that.
    pub(crate) fn cluster_id(&self) -> Option<u64> {
        self.profile(CLUSTER)?.name.parse().ok()
    }

    /// Returns the operation that gives a new or restored cluster this id; none for any other cluster.
    pub(crate) fn founding(&self, id: u64) -> Option<Operation> {
        let profile = MemberProfile { name: id.to_string(), client_urls: Vec::new() };
        self.profiles.is_empty().then_some(Operation::Publish(CLUSTER, profile))
    }

    /// Notes that a request is applied. Fails if the network has duplicated it, or too many later ones have overtaken it.
    pub(crate) fn admit(&mut self, id: RequestId) -> Result<(), Error> {
        if self.applied.first_time(id) { Ok(()) } else { Err(Error::Timeout) }
    }

    /// Executes an operation in one step.
    pub(crate) fn execute(&mut self, operation: &Operation, audience: Audience) -> Result<KvResponse, Error> {
        at_once(self.execute_metered(operation, audience, UNLIMITED))
    }

    /// Makes those searches of an operation that may take long.
    pub(crate) async fn survey(&self, operation: &Operation, meter: &Meter) -> Vec<Survey> {
        let few = self.store.batches.few_keys();
        let mut surveys = Vec::new();

        for search in operation.searches() {
            if surveys.len() < MAX_SURVEYS && !matches!(search.span(), KeySpan::Key(_)) {
                match self.store.count_up_to(search.span(), few) {
                    Some(count) => meter.charge(WRITE + count).await,
                    None => surveys.push(self.store.survey(search, meter).await),
                }
            }
        }
        surveys
    }

    /// Makes the changes of a large operation.
    pub(crate) async fn decide(
        &mut self,
        operation: &Operation,
        surveys: Vec<Survey>,
        meter: &Meter,
    ) -> Result<KvResponse, Error> {
        self.store.surveys = surveys;
        let result = self.execute_metered(operation, Audience::Nobody, meter).await;
        self.store.surveys.clear();
        result
    }

    /// Executes an operation. One that fails changes nothing.
    pub(crate) async fn execute_metered(
        &mut self,
        operation: &Operation,
        audience: Audience,
        meter: &Meter,
    ) -> Result<KvResponse, Error> {
        if !matches!(operation, Operation::Raise(_) | Operation::Clear(_) | Operation::Publish(..)) {
            self.check_alarm(AlarmKind::Corrupt)?;
        }
        if operation.takes_space() {
            self.check_alarm(AlarmKind::NoSpace)?;
        }

        let mut execution = Execution { txn: self.store.begin(), audience, meter };
        let result = match operation {
            Operation::Put(put) => {
                // As in etcd, the lease is checked first here, and last in a transaction.
                self.check_lease(put).and_then(|()| self.check_key(put))?;
                Ok(KvResponse::Put(self.put(&mut execution, put)))
            }
            Operation::DeleteRange(delete) => self.delete(&mut execution, delete).await.map(KvResponse::DeleteRange),
            Operation::Txn(request) => {
                let plan = bounded_plan(&self.store, request, meter).await?;
                self.txn(&mut execution, plan).await
            }
            Operation::UnboundedTxn(request) => {
                let plan = txn::plan(&self.store, request, meter).await;
                self.txn(&mut execution, plan).await
            }
            Operation::Compact { revision } => self.store.compact(*revision).map(|()| KvResponse::Compact),
            Operation::LeaseGrant { id, ttl } => self.grant(*id, *ttl),
            Operation::LeaseRevoke { id } => self.revoke(&mut execution, *id).await,
            Operation::Raise(alarm) => self.raise(*alarm),
            Operation::Clear(alarm) => {
                Ok(KvResponse::Admin(AdminResponse::Alarms(Vec::from_iter(self.alarms.take(alarm)))))
            }
            Operation::Publish(member, profile) => Ok(self.publish(*member, profile)),
        };

        self.store.commit(execution.txn);
        result
    }

    fn raise(&mut self, alarm: Alarm) -> Result<KvResponse, Error> {
        if self.alarms.len() >= MAX_ALARMS && !self.alarms.contains(&alarm) {
            return Err(Error::TooManyAlarms);
        }

        self.alarms.insert(alarm);
        Ok(KvResponse::Admin(AdminResponse::Alarms(vec![alarm])))
    }

    fn publish(&mut self, member: MemberId, profile: &MemberProfile) -> KvResponse {
        // Most belong to members that were removed. The others publish theirs again.
        if self.profiles.len() >= MAX_PROFILES {
            self.profiles.retain(|other, _| other.since() == 0);
        }

        self.profiles.insert(member, profile.clone());
        KvResponse::Admin(AdminResponse::Done)
    }

    fn check_key(&self, put: &KvPutRequest) -> Result<(), Error> {
        if (put.ignore_value || put.ignore_lease) && !self.store.contains(&put.key) {
            return Err(Error::KeyNotFound);
        }
        Ok(())
    }

    fn check_lease(&self, put: &KvPutRequest) -> Result<(), Error> {
        if put.lease != 0 && self.leases.ttl(put.lease).is_none() {
            return Err(Error::LeaseNotFound);
        }

        Ok(())
    }

    fn put(&mut self, execution: &mut Execution<'_>, put: &KvPutRequest) -> KvPutResponse {
        KvPutResponse { prev_kv: self.store.put(&mut execution.txn, put) }
    }

    async fn delete(
        &mut self,
        execution: &mut Execution<'_>,
        delete: &KvDeleteRequest,
    ) -> Result<KvDeleteResponse, Error> {
        let mut response = KvDeleteResponse::default();
        if execution.audience == Audience::Client {
            let projection = if delete.prev_kv { Projection::Full } else { Projection::CountOnly };
            let read = KvRangeRequest { projection, ..KvRangeRequest::new(delete.span.clone()) };
            let found = self.store.range(&read, execution.meter).await?;
            response = KvDeleteResponse { deleted: found.count, prev_kvs: found.kvs };
        }

        self.store.delete(&mut execution.txn, &delete.span, execution.meter).await;
        Ok(response)
    }

    fn grant(&mut self, id: i64, ttl: i64) -> Result<KvResponse, Error> {
        if ttl > MAX_LEASE_TTL {
            Err(Error::LeaseTtlTooLarge)
        } else if self.leases.grant(id, ttl) {
            Ok(KvResponse::LeaseGrant { id, ttl })
        } else {
            Err(Error::LeaseExists)
        }
    }

    /// Ends a lease and deletes its keys at one revision.
    async fn revoke(&mut self, execution: &mut Execution<'_>, id: i64) -> Result<KvResponse, Error> {
        if !self.leases.remove(id) {
            return Err(Error::LeaseNotFound);
        }

        self.store.delete_attached(&mut execution.txn, id, execution.meter).await;
        Ok(KvResponse::LeaseRevoke)
    }

    async fn txn(&mut self, execution: &mut Execution<'_>, plan: TxnPlan<'_>) -> Result<KvResponse, Error> {
        // The store cannot roll back, so all that could fail is checked before the first write.
        self.check_plan(&plan)?;
        self.execute_plan(execution, plan).await.map(KvResponse::Txn)
    }

    /// Checks that all operations of a plan are possible, before the first is executed.
    fn check_plan(&self, plan: &TxnPlan<'_>) -> Result<(), Error> {
        // As in etcd, the mistake of a put is reported before that of a read.
        plan.check(&|step| {
            if let TxnStep::Put(put) = step { self.check_key(put).and_then(|()| self.check_lease(put)) } else { Ok(()) }
        })?;
        plan.check(&|step| {
            if let TxnStep::Range(range) = step { self.store.check_revision(range.revision) } else { Ok(()) }
        })
    }

    fn execute_plan<'a>(
        &'a mut self,
        execution: &'a mut Execution<'_>,
        plan: TxnPlan<'a>,
    ) -> Boxed<'a, Result<KvTxnResponse, Error>> {
        Box::pin(async move {
            let mut responses = Vec::with_capacity(plan.steps.len());
            for step in plan.steps {
                execution.meter.charge(WRITE).await;
                responses.push(match step {
                    TxnStep::Range(_) if execution.audience == Audience::Nobody => continue,
                    TxnStep::Range(range) => OpResponse::Range(self.store.range(range, execution.meter).await?),
                    TxnStep::Put(put) => OpResponse::Put(self.put(execution, put)),
                    TxnStep::DeleteRange(delete) => OpResponse::DeleteRange(self.delete(execution, delete).await?),
                    TxnStep::Txn(inner) => OpResponse::Txn(self.execute_plan(execution, inner).await?),
                });
            }

            Ok(KvTxnResponse { succeeded: plan.succeeded, responses })
        })
    }
}
