//! The operations of `etcd-api`: each sends the request that its invocation spells out, and returns the whole answer.

use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers_apis::etcd::{AdminRequest, Answer, KvRequest, Notice, QueueRequest, Range, Reply, Request, Span};

use super::api::EtcdApi;
use crate::operation::{Invocation, Outcome};
use crate::watch::WAIT;
use crate::{Effect, Operations, RequestError};

/// The most notices that one operation takes.
const MAX_NOTICES: usize = 256;

/// Returns the effect that a request may have had if its answer is missing.
#[must_use]
pub fn effect_of(request: &Request) -> Effect {
    match request {
        Request::Kv(request) if request.may_write() => Effect::Write,
        Request::Compact(_) | Request::LeaseGrant(_) | Request::LeaseRevoke(_) | Request::LeaseKeepAlive(_) => {
            Effect::Write
        }
        Request::Queue(request) if !matches!(request, QueueRequest::Leader(_)) => Effect::Write,
        Request::Admin(request) if request.changes_cluster() => Effect::Write,
        _ => Effect::None,
    }
}

#[derive(Default)]
pub(super) struct WholeApi {
    /// Set while the history has all notices of the session's stream.
    has_stream: bool,
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for WholeApi {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let request = match Request::parse(invocation.f, &invocation.value) {
            Ok(Some(request)) => request,
            Ok(None) => return Ok(Outcome::fail("unsupported")),
            Err(_) => return Ok(Outcome::fail("bad-arguments")),
        };

        let answer = match request {
            _ if request.is_on_stream() => self.use_stream(session, &request).await?,
            Request::LeaseKeepAlive(_) => session.call(&request).await.map_err(RequestError::forwarded)?,

            // etcd answers these from the memory of one node, so that node has to catch up first.
            Request::LeaseList | Request::LeaseTimeToLive(_) | Request::Admin(AdminRequest::MemberList) => {
                session.call(&linearizable_read()).await?;
                session.call(&request).await?
            }
            _ => session.call(&request).await?,
        };

        Ok(Outcome::ok(answer.to_value(), Some(answer.revision).filter(|revision| *revision != 0)))
    }
}

impl WholeApi {
    async fn use_stream<S: EtcdApi>(&mut self, session: &mut S, request: &Request) -> Result<Answer, RequestError> {
        // The flag stays unset after an error, since the notices of this operation are then lost.
        let had_stream = std::mem::take(&mut self.has_stream);
        if !had_stream && !matches!(request, Request::WatchOpen(_)) {
            return Err(RequestError::Rejected("no-stream".to_owned()));
        }

        session.send_to_stream(request).await?;

        let mut notices = Vec::new();
        let mut unanswered = request.new_watches().len();
        while unanswered > 0 {
            let notice = session.next_notice(Duration::MAX).await?.ok_or(RequestError::Timeout(Effect::None))?;
            unanswered -= usize::from(matches!(notice, Notice::Created { .. } | Notice::Refused));
            notices.push(notice);
        }

        while notices.len() < MAX_NOTICES
            && let Some(notice) = session.next_notice(WAIT).await?
        {
            notices.push(notice);
        }

        self.has_stream = true;
        Ok(Answer { revision: 0, term: 0, reply: Reply::Notices(notices) })
    }
}

fn linearizable_read() -> Request {
    let span = Span::Key("any".to_owned());
    Request::Kv(KvRequest::Range(Range { span, count_only: true, ..Range::default() }))
}
