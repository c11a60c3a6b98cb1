//! The requests that have timed out. The liveness phase repeats them, since a fault is not the only possible reason: a
//! server may be unable to answer a certain request at any time.

use std::collections::BTreeMap;

use grudge_checkers::etcd::{AdminRequest, Request};
use grudge_checkers::history::Event;

use crate::generator::Worker;

/// The last such request of each worker and kind.
#[derive(Default)]
pub(super) struct TimedOut(BTreeMap<Worker, BTreeMap<&'static str, Request>>);

impl TimedOut {
    /// Takes the completion of a request.
    pub(super) fn note(&mut self, worker: Worker, request: &Request, completion: &Event) {
        if matches!(completion.error.as_deref(), Some("timeout" | "request-timed-out")) && can_be_repeated(request) {
            self.0.entry(worker).or_default().insert(request.name(), request.clone());
        }
    }

    /// Removes one of a worker's. It comes back if it times out again.
    pub(super) fn take(&mut self, worker: Worker) -> Option<Request> {
        self.0.get_mut(&worker)?.pop_first().map(|(_, request)| request)
    }
}

/// Locks and elections wait on purpose, streams have ended with their timeout, and the check needs each change of
/// members to be unique.
fn can_be_repeated(request: &Request) -> bool {
    match request {
        Request::Admin(request) => !request.changes_cluster() || matches!(request, AdminRequest::MoveLeader(_)),
        Request::Queue(_) => false,
        other => !other.is_on_stream(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(request: &Request, error: &'static str) -> TimedOut {
        let mut completion = Event::empty();
        completion.error = Some(error.into());

        let mut timed_out = TimedOut::default();
        timed_out.note(Worker(0), request, &completion);
        timed_out
    }

    #[test]
    fn a_request_that_timed_out_is_repeated_once_by_its_worker() {
        let mut timed_out = after(&Request::LeaseList, "timeout");
        let taken = [1, 0, 0].map(|worker| timed_out.take(Worker(worker)));
        assert_eq!(taken, [None, Some(Request::LeaseList), None]);
    }

    #[test]
    fn a_refused_request_is_not_repeated() {
        assert_eq!(after(&Request::LeaseList, "no-leader").take(Worker(0)), None);
    }

    #[test]
    fn a_change_of_members_is_not_repeated() {
        let request = Request::Admin(AdminRequest::MemberAdd("http://learner".to_owned()));
        assert_eq!(after(&request, "timeout").take(Worker(0)), None);
    }
}
