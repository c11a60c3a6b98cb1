//! Operations with their requests and answers.

use std::time::Duration;

use grudge_checkers_history::{Kind, Operation};
use serde::Deserialize;

use crate::etcd::{Answer, KvReply, KvRequest, Notice, QueueRequest, Refusal, Reply, Request};

/// The position of an event in the history.
pub(super) type Position = usize;

/// An operation, decoded.
pub(super) struct Call<'h> {
    pub operation: Operation<'h>,
    pub request: Request,
    pub ending: Ending,
}

pub(super) enum Ending {
    Answered(Answer),
    Refused(Refusal),
    /// It had no effect, and tells nothing of the store.
    Failed,
    /// It may take effect at any time after its call, or never.
    Indeterminate,
}

impl<'h> Call<'h> {
    /// Decodes the operations of a history, in the order of their calls. The gate deals with those of other names.
    pub(super) fn all(operations: &[Operation<'h>]) -> Result<Vec<Call<'h>>, String> {
        let mut calls = Vec::new();
        for operation in operations {
            let misfit =
                |error| format!("{}: a value of `{}` does not fit: {error}", operation.events(), operation.f());
            let Some(request) = Request::parse(operation.f(), &operation.invoke.value).map_err(misfit)? else {
                continue;
            };

            let ending = Ending::of(operation).map_err(misfit)?;
            if let Ending::Answered(answer) = &ending
                && !fits(&request, &answer.reply)
            {
                return Err(format!("{}: `{}` has the reply to another request", operation.events(), operation.f()));
            }

            calls.push(Call { operation: *operation, request, ending });
        }
        Ok(calls)
    }

    pub(super) fn called(&self) -> Position {
        self.operation.call
    }

    /// Returns the position before which it has had its effect, if it has had any.
    pub(super) fn returned(&self) -> Position {
        self.operation.ret.filter(|_| !self.is_indeterminate()).unwrap_or(Position::MAX)
    }

    pub(super) fn precedes(&self, later: &Call<'_>) -> bool {
        self.returned() < later.called()
    }

    pub(super) fn call_time(&self) -> Duration {
        Duration::from_nanos(self.operation.invoke.time)
    }

    pub(super) fn return_time(&self) -> Duration {
        self.operation.completion.map_or(Duration::MAX, |completion| Duration::from_nanos(completion.time))
    }

    pub(super) fn is_indeterminate(&self) -> bool {
        matches!(self.ending, Ending::Indeterminate)
    }

    pub(super) fn answer(&self) -> Option<&Answer> {
        if let Ending::Answered(answer) = &self.ending { Some(answer) } else { None }
    }

    pub(super) fn kv_request(&self) -> Option<&KvRequest> {
        if let Request::Kv(request) = &self.request { Some(request) } else { None }
    }

    pub(super) fn kv_reply(&self) -> Option<&KvReply> {
        if let Reply::Kv(reply) = &self.answer()?.reply { Some(reply) } else { None }
    }

    pub(super) fn notices(&self) -> &[Notice] {
        self.answer().map_or(&[], Answer::notices)
    }

    /// Lists the writes that it may have made without naming their revisions.
    pub(super) fn unplaced_writes(&self) -> Vec<KvRequest> {
        match (&self.request, &self.ending) {
            (Request::Kv(request), Ending::Indeterminate) if request.may_write() => vec![request.clone()],
            (Request::Queue(request), Ending::Indeterminate) => request.writes(false),
            (Request::Queue(request), Ending::Answered(_)) => request.writes(true),
            _ => Vec::new(),
        }
    }

    /// Returns true if its answer says that it has made the revision in its header.
    pub(super) fn has_written(&self) -> bool {
        self.kv_reply().is_some_and(KvReply::has_written)
    }
}

impl Ending {
    fn of(operation: &Operation<'_>) -> Result<Ending, serde_json::Error> {
        let Some(completion) = operation.completion else { return Ok(Ending::Indeterminate) };
        Ok(match completion.kind {
            Kind::Ok => Ending::Answered(Answer::deserialize(&completion.value)?),
            Kind::Fail => completion.error.as_deref().and_then(Refusal::of).map_or(Ending::Failed, Ending::Refused),
            Kind::Info | Kind::Invoke => Ending::Indeterminate,
        })
    }
}

fn fits(request: &Request, reply: &Reply) -> bool {
    if let Request::Admin(request) = request {
        return request.is_answered_by(reply);
    }

    match reply {
        Reply::Kv(_) => matches!(request, Request::Kv(_)),
        Reply::Done => matches!(
            request,
            Request::Compact(_)
                | Request::LeaseRevoke(_)
                | Request::Queue(QueueRequest::Unlock(_) | QueueRequest::Proclaim(_) | QueueRequest::Resign(_))
        ),
        Reply::Turn(_) => matches!(request, Request::Queue(QueueRequest::Lock(_) | QueueRequest::Campaign(_))),
        Reply::Leader(_) => matches!(request, Request::Queue(QueueRequest::Leader(_))),
        Reply::Lease(_) => {
            matches!(request, Request::LeaseGrant(_) | Request::LeaseKeepAlive(_) | Request::LeaseTimeToLive(_))
        }
        Reply::Leases(_) => *request == Request::LeaseList,
        Reply::Notices(_) => request.is_on_stream(),
        Reply::Members(_) | Reply::Hash(_) => false,
    }
}
