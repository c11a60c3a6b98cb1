//! The state machine: keys, leases and applied requests. It is deterministic.

mod snapshot;

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::request_id::AppliedRequests;
use grudge_nodes_core::replica::roster::MemberId;

pub use self::snapshot::StateBuilder;
use super::api::{
    AdminResponse, Alarm, AlarmKind, Error, KeySpan, KvDeleteRequest, KvDeleteResponse, KvPutRequest, KvPutResponse,
    KvRangeRequest, KvRangeResponse, KvResponse, KvTxnRequest, KvTxnResponse, MAX_LEASE_TTL, MemberProfile, OpResponse,
};
use super::command::{Command, Operation};
use super::config::BatchScale;
use super::cost::bounded_plan;
use super::lease::Leases;
use super::mvcc::{Mvcc, Replaced, WriteTxn};
use super::txn::{self, TxnPlan, TxnStep};

/// The most alarms that can be raised at once.
const MAX_ALARMS: usize = 256;
/// The most profiles that are kept.
const MAX_PROFILES: usize = 256;

/// Tells whether the result of a command is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// A client waits for it at this replica.
    Client,
    /// The reads of a transaction are skipped, and return nothing.
    Nobody,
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
        if self.store.is_purging() {
            self.store.purge();
        }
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

    /// Applies a command; returns none if it was applied before.
    pub(crate) fn apply(&mut self, command: &Command, audience: Audience) -> Option<Result<KvResponse, Error>> {
        if !self.applied.first_time(command.id) {
            return None;
        }
        Some(self.execute(&command.operation, audience))
    }

    /// Executes an operation. One that fails changes nothing.
    pub(crate) fn execute(&mut self, operation: &Operation, audience: Audience) -> Result<KvResponse, Error> {
        if !matches!(operation, Operation::Raise(_) | Operation::Clear(_) | Operation::Publish(..)) {
            self.check_alarm(AlarmKind::Corrupt)?;
        }
        if operation.takes_space() {
            self.check_alarm(AlarmKind::NoSpace)?;
        }

        match operation {
            Operation::Put(put) => {
                self.check_put(put)?;
                Ok(KvResponse::Put(self.transact(|state, write_txn| state.put(write_txn, put))))
            }
            Operation::DeleteRange(delete) => {
                Ok(KvResponse::DeleteRange(self.transact(|state, write_txn| state.delete(write_txn, delete))))
            }
            Operation::Txn(request) => self.txn(bounded_plan(&self.store, request)?, audience),
            Operation::UnboundedTxn(request) => self.txn(txn::plan(&self.store, request), audience),
            Operation::Compact { revision } => self.store.compact(*revision).map(|()| KvResponse::Compact),
            Operation::LeaseGrant { id, ttl } => self.grant(*id, *ttl),
            Operation::LeaseRevoke { id } => self.revoke(*id),
            Operation::Raise(alarm) => self.raise(*alarm),
            Operation::Clear(alarm) => {
                Ok(KvResponse::Admin(AdminResponse::Alarms(Vec::from_iter(self.alarms.take(alarm)))))
            }
            Operation::Publish(member, profile) => Ok(self.publish(*member, profile)),
        }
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

    /// Runs a closure whose changes share one revision.
    fn transact<T>(&mut self, run: impl FnOnce(&mut Self, &mut WriteTxn) -> T) -> T {
        let mut write_txn = self.store.begin();
        let result = run(self, &mut write_txn);
        self.store.commit(write_txn);
        result
    }

    fn check_put(&self, put: &KvPutRequest) -> Result<(), Error> {
        if (put.ignore_value || put.ignore_lease) && !self.store.contains(&put.key) {
            return Err(Error::KeyNotFound);
        }
        if put.lease != 0 && self.leases.get(put.lease).is_none() {
            return Err(Error::LeaseNotFound);
        }

        Ok(())
    }

    fn put(&mut self, write_txn: &mut WriteTxn, put: &KvPutRequest) -> KvPutResponse {
        let Replaced { pair, old_lease, new_lease } = self.store.put(write_txn, put);
        self.leases.attach(&put.key, old_lease, new_lease);
        KvPutResponse { prev_kv: pair }
    }

    fn delete(&mut self, write_txn: &mut WriteTxn, delete: &KvDeleteRequest) -> KvDeleteResponse {
        let removed = self.store.delete(write_txn, &delete.span);
        for kv in &removed {
            self.leases.detach(&kv.key, kv.lease);
        }

        let deleted = i64::try_from(removed.len()).expect("a count of things in memory fits");
        KvDeleteResponse { deleted, prev_kvs: if delete.prev_kv { removed } else { Vec::new() } }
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
    fn revoke(&mut self, id: i64) -> Result<KvResponse, Error> {
        let lease = self.leases.remove(id).ok_or(Error::LeaseNotFound)?;
        self.transact(|state, write_txn| {
            for key in lease.keys {
                state.store.delete(write_txn, &KeySpan::Key(key));
            }
        });
        Ok(KvResponse::LeaseRevoke)
    }

    /// Reads keys.
    pub(crate) fn range(&self, request: &KvRangeRequest) -> Result<KvRangeResponse, Error> {
        self.check_alarm(AlarmKind::Corrupt)?;
        self.store.range(request)
    }

    fn txn(&mut self, plan: TxnPlan<'_>, audience: Audience) -> Result<KvResponse, Error> {
        // The store cannot roll back, so all that could fail is checked before the first write.
        self.check_plan(&plan)?;
        self.transact(|state, write_txn| state.execute_plan(write_txn, plan, audience)).map(KvResponse::Txn)
    }

    /// Runs a transaction without writes.
    pub(crate) fn read_txn(&self, request: &KvTxnRequest) -> Result<KvTxnResponse, Error> {
        self.check_alarm(AlarmKind::Corrupt)?;
        self.read_plan(&bounded_plan(&self.store, request)?)
    }

    fn read_plan(&self, plan: &TxnPlan<'_>) -> Result<KvTxnResponse, Error> {
        let answer = |step: &TxnStep<'_>| match step {
            TxnStep::Range(range) => Some(self.range(range).map(OpResponse::Range)),
            TxnStep::Txn(inner) => Some(self.read_plan(inner).map(OpResponse::Txn)),
            TxnStep::Put(_) | TxnStep::DeleteRange(_) => None,
        };

        let responses = plan.steps.iter().filter_map(answer).collect::<Result<_, _>>()?;
        Ok(KvTxnResponse { succeeded: plan.succeeded, responses })
    }

    /// Checks that all operations of a plan are possible, before the first is executed.
    fn check_plan(&self, plan: &TxnPlan<'_>) -> Result<(), Error> {
        plan.steps.iter().try_for_each(|step| match step {
            TxnStep::Range(range) => self.store.check_revision(range.revision),
            TxnStep::Put(put) => self.check_put(put),
            TxnStep::DeleteRange(_) => Ok(()),
            TxnStep::Txn(inner) => self.check_plan(inner),
        })
    }

    fn execute_plan(
        &mut self,
        write_txn: &mut WriteTxn,
        plan: TxnPlan<'_>,
        audience: Audience,
    ) -> Result<KvTxnResponse, Error> {
        let mut responses = Vec::with_capacity(plan.steps.len());
        for step in plan.steps {
            responses.push(match step {
                TxnStep::Range(_) if audience == Audience::Nobody => continue,
                TxnStep::Range(range) => OpResponse::Range(self.range(range)?),
                TxnStep::Put(put) => OpResponse::Put(self.put(write_txn, put)),
                TxnStep::DeleteRange(delete) => OpResponse::DeleteRange(self.delete(write_txn, delete)),
                TxnStep::Txn(inner) => OpResponse::Txn(self.execute_plan(write_txn, inner, audience)?),
            });
        }

        Ok(KvTxnResponse { succeeded: plan.succeeded, responses })
    }
}
