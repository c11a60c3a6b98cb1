//! One watch of a directory. It stays open from operation to operation, as long as each wants the revision after the
//! last event of the one before.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::api::{Change, Condition, EtcdApi, KeyValue, Put, Span, WatchUpdate};
use crate::operation::{Invocation, Outcome};
use crate::watch::{COMPACTED, ROOT, WAIT, WatchCall, path};
use crate::{Operations, RequestError, decode};

/// The most responses that one operation takes.
const MAX_RESPONSES: usize = 256;

/// Operations of writers and watchers.
#[derive(Default)]
pub(super) struct EtcdWatch {
    /// The revision at which the open watch began.
    start: i64,
    /// The revision after the last event of the open watch, if there is one.
    next: Option<i64>,
}

impl EtcdWatch {
    async fn watch<S: EtcdApi>(
        &mut self,
        session: &mut S,
        from: i64,
        wants_progress: bool,
    ) -> Result<Outcome, RequestError> {
        // `next` stays unset until this operation succeeds, so an error makes the following one open a new watch.
        let is_new = self.next.take() != Some(from);
        if is_new {
            session.watch(Span::Directory(ROOT), from).await?;
            self.start = from;
        }

        if wants_progress {
            session.request_progress();
        }

        let mut responses = Vec::new();
        let mut progress = None;
        let mut last = from - 1;
        let mut open = true;

        while open && progress.is_none() && responses.len() < MAX_RESPONSES {
            match session.watched(WAIT).await? {
                None => break,
                // Events that came before a compaction are still reported. The next operation runs into it again.
                Some(WatchUpdate::Compacted) if responses.is_empty() => return Ok(Outcome::fail(COMPACTED)),
                Some(WatchUpdate::Compacted) => open = false,
                Some(WatchUpdate::Progress(revision)) => progress = Some(revision),
                Some(WatchUpdate::Events(events)) => {
                    last = events.iter().map(|event| event.mod_revision).fold(last, i64::max);
                    let event = |pair: &KeyValue| {
                        json!([pair.mod_revision, decode(pair.name().as_bytes()), decode(&pair.value)])
                    };
                    responses.push(events.iter().map(event).collect::<Value>());
                }
            }
        }

        self.next = last.checked_add(1).filter(|_| open);

        let mut part = json!({ "start": self.start, "responses": responses, "progress": progress });
        if is_new {
            part["new"] = Value::Bool(true);
        }
        Ok(Outcome::ok(part, Some(last)))
    }
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdWatch {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        match WatchCall::of(invocation) {
            Some(WatchCall::Watch { from, progress, .. }) => self.watch(session, from, progress).await,
            Some(WatchCall::Compact(revision)) => session.compact(revision).await.map(|()| Outcome::ok(revision, None)),

            Some(WatchCall::Write(changes)) => {
                // Deleting a missing key would make no event.
                let deleted = changes.iter().filter(|(_, value)| value.is_null());
                let conditions: Vec<_> = deleted.map(|(key, _)| Condition::Exists(path(*key))).collect();
                let changes = changes.into_iter().map(|(key, value)| match value {
                    Value::Null => Change::Delete(path(key)),
                    value => Change::Put(Put { key: path(key), value: value.to_string().into(), lease: 0 }),
                });

                let done = session.transact(conditions, changes.collect()).await?;
                Ok(if done.succeeded {
                    Outcome::ok(invocation.value.clone(), done.revision)
                } else {
                    Outcome::fail("no-such-key")
                })
            }
            None => Ok(Outcome::fail("unsupported")),
        }
    }
}
