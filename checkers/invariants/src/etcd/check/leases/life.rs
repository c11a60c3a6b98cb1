//! The rules for the life of one lease.
//!
//! A lease exists from its grant to its revocation or expiry. It does not expire before its time has passed since the
//! call of its last renewal, and when it ends, its keys go with it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::etcd::check::Known;
use crate::etcd::check::call::{Call, Position};
use crate::etcd::check::findings::{Anomaly, Finding, Findings, named};
use crate::etcd::model::Keys;
use crate::etcd::{LeaseId, LeaseQuery, LeaseState, Reply, Request};
use crate::lease::ClockFault;

/// The time that a leader gets to notice an expiry, and again to commit it. A new leader of etcd adds an election
/// timeout to each lease, and looks for expired ones twice a second.
const GRACE: Duration = Duration::from_secs(2);

/// What the rules need beside the answers about one lease.
pub(super) struct Circumstances<'c> {
    pub known: Known<'c>,
    pub clock_faults: Vec<ClockFault>,
    /// The acknowledged writes, in the order of their calls.
    pub writes: Vec<&'c Call<'c>>,
}

/// A sign that a lease had ended, or had not begun.
#[derive(Clone, Copy)]
pub(super) enum Sighting<'c> {
    /// It did not exist at some moment of this call.
    Missing(&'c Call<'c>),
    /// The leader took it for expired. It lives on if that leader is deposed before it has revoked it.
    Expired(&'c Call<'c>),
    /// Its keys were deleted in a revision that this answer was the first to show, and that a watch has reported.
    KeysDeleted { first_showing: &'c Call<'c>, watch: &'c Call<'c> },
}

impl<'c> Sighting<'c> {
    fn call(self) -> &'c Call<'c> {
        match self {
            Sighting::Missing(call) | Sighting::Expired(call) | Sighting::KeysDeleted { first_showing: call, .. } => {
                call
            }
        }
    }

    /// Returns the position before which a grant must have returned to be concerned.
    fn begins(self) -> Position {
        match self {
            Sighting::Missing(call) | Sighting::Expired(call) => call.called(),
            Sighting::KeysDeleted { first_showing, .. } => first_showing.returned(),
        }
    }

    fn is_final(self) -> bool {
        !matches!(self, Sighting::Expired(_))
    }
}

/// All calls that concern one number of a lease.
pub(super) struct Life<'c> {
    lease: LeaseId,
    /// The calls that may have granted it.
    pub grants: Vec<&'c Call<'c>>,
    /// The calls that may have revoked it.
    pub revocations: Vec<&'c Call<'c>>,
    /// The calls that may have renewed it.
    pub renewals: Vec<&'c Call<'c>>,
    /// The calls that have found it.
    pub uses: Vec<&'c Call<'c>>,
    /// Those of them that have told its time to live.
    pub states: Vec<(&'c Call<'c>, &'c LeaseState)>,
    pub absences: Vec<Sighting<'c>>,
}

/// The time until which a lease has to live, and the grant or renewal that has promised it.
struct Promise<'c> {
    until: Duration,
    call: &'c Call<'c>,
}

impl<'c> Life<'c> {
    pub(super) fn new(lease: LeaseId) -> Life<'c> {
        Life {
            lease,
            grants: Vec::new(),
            revocations: Vec::new(),
            renewals: Vec::new(),
            uses: Vec::new(),
            states: Vec::new(),
            absences: Vec::new(),
        }
    }

    /// Takes one of the grants that may have made any lease, if its own do not explain all its uses.
    pub(super) fn claim_grant(&mut self, unnumbered: &mut BTreeMap<Position, &'c Call<'c>>) {
        if unnumbered.is_empty() {
            return;
        }

        let unexplained = self.uses.iter().filter(|call| self.phantom(call).is_some());
        let Some(first_use) = unexplained.map(|call| call.returned()).min() else { return };

        // The latest one that will do leaves the most choice to other leases.
        let latest = unnumbered.range(..first_use).next_back().map(|(called, _)| *called);
        self.grants.extend(latest.and_then(|called| unnumbered.remove(&called)));
    }

    pub(super) fn check(&self, circumstances: &Circumstances<'c>, findings: &mut Findings) {
        let known = circumstances.known;
        let mut found = Vec::new();

        for call in &self.uses {
            found.extend(self.phantom(call));
            found.extend(self.late_expiry(call, circumstances));
        }
        for sighting in &self.absences {
            found.extend(self.early_expiry(*sighting, circumstances));
            found.extend(self.orphaned_key(*sighting, known));
        }
        for (call, state) in &self.states {
            found.extend(self.wrong_time(call, state, circumstances));
            found.extend(self.wrong_keys(call, state, known));
        }

        found.into_iter().for_each(|finding| findings.add(finding));
    }

    /// Finds the use of a lease that was never granted, or has ended since each of its grants.
    fn phantom(&self, call: &'c Call<'c>) -> Option<Finding<'c>> {
        let mut last_end = None;
        for grant in self.grants.iter().filter(|grant| grant.called() < call.returned()) {
            let lies_between = |end: &&Sighting<'_>| grant.returned() < end.begins() && end.call().precedes(call);
            last_end = Some(self.absences.iter().filter(|end| end.is_final()).find(lies_between)?.call());
        }

        let expected = match last_end {
            Some(end) => format!("lease {} had ended by the earlier answer to {}", self.lease, named(end)),
            None => format!("nobody had asked for lease {}", self.lease),
        };
        Some(Finding::new(Anomaly::PhantomLease, call, expected).beside(last_end))
    }

    fn early_expiry(&self, sighting: Sighting<'c>, circumstances: &Circumstances<'c>) -> Option<Finding<'c>> {
        let call = sighting.call();
        let grant = self.only_grant(call).filter(|grant| grant.returned() < sighting.begins())?;
        if self.revocations.iter().any(|revocation| revocation.called() < call.returned()) {
            return None;
        }

        // No renewal succeeds after the end, so one that only overlaps the sighting has come before it, too. That does
        // not hold if it also overlaps a new grant of the number, which it may be about.
        let counts = |renewal: &Call<'_>| match sighting.is_final() {
            true => renewal.called() < call.returned() && self.only_grant(renewal).is_some(),
            false => renewal.precedes(call),
        };
        let promise = self.promise(grant, &counts)?;

        let early = promise.until.checked_sub(call.return_time()).filter(|early| !early.is_zero())?;
        if circumstances.has_wrong_clock(grant, call) {
            return None;
        }

        let expected = format!(
            "nobody had revoked lease {}, and {} had given it {:.3} s more",
            self.lease,
            named(promise.call),
            early.as_secs_f64()
        );
        let finding = Finding::new(Anomaly::EarlyExpiry, call, expected).beside([grant, promise.call]);

        Some(match sighting {
            Sighting::KeysDeleted { watch, .. } => finding
                .got(format!("a revision without the keys of a lease, as {} shows", named(watch)))
                .beside([watch]),
            Sighting::Missing(_) | Sighting::Expired(_) => finding,
        })
    }

    /// Finds a lease that has outlived its time by far under one leader. A new leader gives each lease its time anew.
    fn late_expiry(&self, call: &'c Call<'c>, circumstances: &Circumstances<'c>) -> Option<Finding<'c>> {
        let grant = self.only_grant(call).filter(|_| call.request.is_linearizable())?;
        let renewals = self.renewals.iter().copied().filter(|renewal| renewal.called() < call.returned());
        let last =
            renewals.chain([grant]).max_by_key(|renewal| renewal.returned()).filter(|last| last.precedes(call))?;
        let ttl = ttl_in(grant)?;

        // Writes show that the leader was in office, was running after the expiry, and could commit after that.
        let elected = circumstances.write_after(last, Duration::ZERO)?;
        let counting = circumstances.write_after(elected, Duration::ZERO)?;
        let running = circumstances.write_after(counting, ttl.saturating_add(GRACE))?;
        let committing = circumstances.write_after(running, GRACE).filter(|write| write.precedes(call))?;

        let is_one_term = elected.answer()?.term == committing.answer()?.term;
        if !is_one_term || circumstances.has_wrong_clock(grant, call) {
            return None;
        }

        let expected = format!(
            "lease {} had only {} s from {}, and one leader has committed writes for {:.1} s since then",
            self.lease,
            ttl.as_secs(),
            named(last),
            committing.call_time().saturating_sub(elected.return_time()).as_secs_f64()
        );
        Some(Finding::new(Anomaly::LateExpiry, call, expected).beside([last, elected, committing]))
    }

    /// Finds a key that is still attached to a lease which does not exist.
    fn orphaned_key(&self, sighting: Sighting<'c>, known: Known<'c>) -> Option<Finding<'c>> {
        let Sighting::Missing(call) = sighting else { return None };
        let window = match (&call.request, call.answer()) {
            (Request::LeaseRevoke(_), Some(answer)) => answer.revision..=answer.revision,
            _ => known.real_time.window(call)?,
        };

        let mut orphan = None;
        for keys in known.timeline.throughout(window)? {
            orphan = Some(keys.attached_to(self.lease).next()?);
        }

        let orphan = orphan?;
        let expected = format!("{:?} is still attached to lease {}, and has to end with it", orphan.key, self.lease);
        Some(Finding::new(Anomaly::OrphanedKey, call, expected).beside(known.timeline.source(orphan.modified)))
    }

    fn wrong_time(
        &self,
        call: &'c Call<'c>,
        state: &LeaseState,
        circumstances: &Circumstances<'c>,
    ) -> Option<Finding<'c>> {
        let grant = self.only_grant(call)?;
        let granted = ttl_in(grant)?;
        if ttl_in(call) != Some(granted) {
            let expected = format!("{} has given the lease {} s", named(grant), granted.as_secs());
            return Some(Finding::new(Anomaly::WrongAnswer, call, expected).beside([grant]));
        }

        if !matches!(call.request, Request::LeaseTimeToLive(_)) || circumstances.has_wrong_clock(grant, call) {
            return None;
        }

        let promise = self.promise(grant, &|renewal| renewal.precedes(call))?;
        let least = promise.until.checked_sub(call.return_time())?.as_secs();

        // etcd counts in floating point, which is a second off for the longest leases.
        let expected = format!("{} has left it at least {least} s", named(promise.call));
        let is_too_little = state.left.saturating_add(1) < i64::try_from(least).ok()?;
        is_too_little.then(|| Finding::new(Anomaly::WrongAnswer, call, expected).beside([promise.call]))
    }

    /// Compares the keys one by one, since etcd collects them while writes go on.
    fn wrong_keys(&self, call: &'c Call<'c>, state: &LeaseState, known: Known<'c>) -> Option<Finding<'c>> {
        if !matches!(call.request, Request::LeaseTimeToLive(LeaseQuery { keys: true, .. })) {
            return state.keys.first().map(|_| Finding::new(Anomaly::WrongAnswer, call, "it has not asked for keys"));
        }

        let during = known.timeline.throughout(known.real_time.window(call)?)?;
        let has = |keys: &Keys, key: &str| keys.get(key).is_some_and(|pair| pair.lease == self.lease);

        let mut listed = BTreeSet::new();
        let extra = state.keys.iter().find(|key| !listed.insert(*key) || !during.iter().any(|keys| has(keys, key)));

        let at_first = during.first()?.attached_to(self.lease).map(|pair| &pair.key);
        let mut throughout = at_first.filter(|key| during.iter().all(|keys| has(keys, key)));
        let missing = throughout.find(|key| !state.keys.contains(key));

        let expected = match (extra, missing) {
            (Some(key), _) => format!("in the model {key:?} is not attached to it during the call, or only once"),
            (None, Some(key)) => format!("in the model {key:?} is attached to it throughout the call"),
            (None, None) => return None,
        };
        Some(Finding::new(Anomaly::WrongAnswer, call, expected))
    }

    /// Returns the grant that another call has to be about. If a number is granted twice, the expiry of the first lease
    /// may hit the second, so the rules of time do not apply.
    fn only_grant(&self, call: &Call<'_>) -> Option<&'c Call<'c>> {
        let mut earlier = self.grants.iter().filter(|it| it.called() < call.returned() && it.called() != call.called());
        earlier.next().copied().filter(|_| earlier.next().is_none())
    }

    /// Returns the latest end that the grant or one of the acknowledged renewals that count has promised.
    fn promise(&self, grant: &'c Call<'c>, counts: &dyn Fn(&Call<'_>) -> bool) -> Option<Promise<'c>> {
        let calls = self.renewals.iter().copied().filter(|renewal| counts(renewal)).chain([grant]);
        let promises = calls.filter_map(|call| Some(Promise { until: call.call_time() + ttl_in(call)?, call }));
        promises.max_by_key(|promise| promise.until)
    }
}

impl<'c> Circumstances<'c> {
    fn has_wrong_clock(&self, from: &Call<'_>, to: &Call<'_>) -> bool {
        self.clock_faults.iter().any(|fault| {
            Duration::from_nanos(fault.from) <= to.return_time() && from.call_time() <= Duration::from_nanos(fault.to)
        })
    }

    /// Returns the first acknowledged write that began more than a pause after the answer to a call.
    fn write_after(&self, call: &Call<'_>, pause: Duration) -> Option<&'c Call<'c>> {
        let time = call.return_time().saturating_add(pause);
        self.writes.get(self.writes.partition_point(|write| write.call_time() <= time)).copied()
    }
}

/// Returns the time to live that an answer tells.
fn ttl_in(call: &Call<'_>) -> Option<Duration> {
    let Reply::Lease(state) = &call.answer()?.reply else { return None };
    u64::try_from(state.ttl).ok().map(Duration::from_secs)
}
