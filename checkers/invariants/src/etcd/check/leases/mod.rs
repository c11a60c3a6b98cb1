//! Collects what the answers say of each lease, and has each [`Life`] judged.

mod life;

use std::collections::BTreeMap;

use grudge_checkers_history::History;

use self::life::{Circumstances, Life, Sighting};
use super::Known;
use super::call::{Call, Ending, Position};
use super::findings::{Anomaly, Finding, Findings};
use crate::etcd::model::MAX_TTL;
use crate::etcd::{Grant, LeaseId, LeaseState, Refusal, Reply, Request};
use crate::lease::clock_faults;

/// A server lengthens a lease that is shorter than an election, but none of so many seconds.
const LONG_ENOUGH: i64 = 60;

#[derive(Default)]
pub(super) struct Leases<'c> {
    lives: BTreeMap<LeaseId, Life<'c>>,
    /// The grants without an answer that left the number to the server. Each may have made a lease that nobody knows.
    unnumbered: BTreeMap<Position, &'c Call<'c>>,
}

impl<'c> Leases<'c> {
    /// Notes an answer that needs the lease.
    pub(super) fn note_use(&mut self, lease: LeaseId, call: &'c Call<'c>) {
        self.life(lease).uses.push(call);
    }

    /// Notes an answer which says that the lease did not exist at some moment of its call.
    pub(super) fn note_absence(&mut self, lease: LeaseId, call: &'c Call<'c>) {
        self.life(lease).absences.push(Sighting::Missing(call));
    }

    /// Notes a revision that only the end of this lease can have made.
    pub(super) fn note_deletion(&mut self, lease: LeaseId, first_showing: &'c Call<'c>, watch: &'c Call<'c>) {
        self.life(lease).absences.push(Sighting::KeysDeleted { first_showing, watch });
    }

    pub(super) fn check(mut self, calls: &'c [Call<'c>], history: &History, known: Known<'c>, findings: &mut Findings) {
        for call in calls {
            self.note(call, findings);
        }
        self.note_lists(calls);

        let circumstances = Circumstances {
            known,
            clock_faults: clock_faults(&history.events),
            writes: calls.iter().filter(|call| call.has_written()).collect(),
        };

        for life in self.lives.values_mut() {
            life.claim_grant(&mut self.unnumbered);
            life.check(&circumstances, findings);
        }
    }

    fn life(&mut self, lease: LeaseId) -> &mut Life<'c> {
        self.lives.entry(lease).or_insert_with(|| Life::new(lease))
    }

    fn note(&mut self, call: &'c Call<'c>, findings: &mut Findings) {
        let state = call.answer().and_then(|it| if let Reply::Lease(state) = &it.reply { Some(state) } else { None });

        match (&call.request, &call.ending) {
            (Request::Kv(_) | Request::Compact(_), _) | (_, Ending::Failed) => {}
            (Request::Queue(request), _) => {
                request.lease().into_iter().for_each(|lease| self.life(lease).renewals.push(call))
            }
            (Request::LeaseGrant(grant), _) => self.note_grant(*grant, state, call, findings),

            (Request::LeaseRevoke(lease), Ending::Refused(Refusal::LeaseNotFound)) => self.note_absence(*lease, call),
            (_, Ending::Refused(_)) => {
                findings.add(Finding::new(Anomaly::WrongRefusal, call, "no such request is refused for that reason"));
            }

            (Request::LeaseRevoke(lease), Ending::Indeterminate) => self.life(*lease).revocations.push(call),
            (Request::LeaseRevoke(lease), Ending::Answered(_)) => {
                self.life(*lease).revocations.push(call);
                self.note_use(*lease, call);
                self.note_absence(*lease, call);
            }

            (Request::LeaseKeepAlive(lease), _) => {
                if state.is_none_or(|state| state.ttl > 0) {
                    self.life(*lease).renewals.push(call);
                }
                self.note_state(*lease, state, call, findings);
            }
            (Request::LeaseTimeToLive(query), _) => self.note_state(query.lease, state, call, findings),
            _ => {}
        }
    }

    fn note_grant(&mut self, grant: Grant, state: Option<&LeaseState>, call: &'c Call<'c>, findings: &mut Findings) {
        match (&call.ending, state) {
            (_, Some(state)) => {
                if let Some(expected) = mistake_of_grant(grant, state) {
                    findings.add(Finding::new(Anomaly::WrongAnswer, call, expected));
                }

                // The number was free until then.
                self.note_absence(state.lease, call);
                self.life(state.lease).grants.push(call);
            }

            (Ending::Refused(Refusal::LeaseExists), _) if grant.lease != 0 => self.note_use(grant.lease, call),
            (Ending::Refused(Refusal::TtlTooLarge), _) if grant.ttl > MAX_TTL => {}
            (Ending::Refused(_), _) => findings.add(Finding::new(Anomaly::WrongRefusal, call, "the model grants it")),

            _ if grant.lease == 0 => {
                self.unnumbered.insert(call.called(), call);
            }
            _ => self.life(grant.lease).grants.push(call),
        }
    }

    /// Takes the answer to a renewal, or to the question for a lease.
    fn note_state(
        &mut self,
        lease: LeaseId,
        state: Option<&'c LeaseState>,
        call: &'c Call<'c>,
        findings: &mut Findings,
    ) {
        let Some(state) = state else { return };
        if state.lease != lease {
            return findings.add(Finding::new(Anomaly::WrongAnswer, call, "that is another lease"));
        }

        if state.ttl <= 0 && state.left != -1 && matches!(call.request, Request::LeaseTimeToLive(_)) {
            return findings.add(Finding::new(Anomaly::WrongAnswer, call, "a lease that does not exist has -1 s left"));
        }

        let life = self.life(lease);
        if state.ttl > 0 {
            life.uses.push(call);
            life.states.push((call, state));
        } else {
            life.absences.push(Sighting::Expired(call));
        }
    }

    /// Takes the lists of leases. Of those that lack a lease only the first counts, which keeps the time linear.
    fn note_lists(&mut self, calls: &'c [Call<'c>]) {
        let mut granted: BTreeMap<Position, LeaseId> = BTreeMap::new();
        let mut expected = Vec::new();

        for call in calls {
            match call.answer().map(|answer| (&call.request, &answer.reply)) {
                Some((Request::LeaseGrant(_), Reply::Lease(state))) => {
                    granted.insert(call.returned(), state.lease);
                }
                Some((_, Reply::Leases(listed))) => {
                    while let Some(earlier) = granted.first_entry().filter(|grant| *grant.key() < call.called()) {
                        expected.push(earlier.remove());
                    }

                    for lease in expected.extract_if(.., |lease| !listed.contains(lease)) {
                        self.note_absence(lease, call);
                    }
                    for lease in listed {
                        self.note_use(*lease, call);
                    }
                }
                _ => {}
            }
        }
    }
}

fn mistake_of_grant(grant: Grant, state: &LeaseState) -> Option<&'static str> {
    if grant.ttl > MAX_TTL {
        Some("the model refuses so long a time to live")
    } else if state.lease == 0 || (grant.lease != 0 && state.lease != grant.lease) {
        Some("a lease gets the number that was asked for, and never 0")
    } else if state.ttl < grant.ttl.max(1) || (grant.ttl >= LONG_ENOUGH && state.ttl != grant.ttl) {
        Some("a lease gets the time that was asked for, or the server's minimum")
    } else {
        None
    }
}
