//! A watch on each of a few znodes. A `watch` waits, reads all of them, and reports events and answers in the order in
//! which they came. A new connection resumes the watches by `setWatches`. A deletion is a write of `null`.

use async_trait::async_trait;
use serde_json::json;

use super::api::{Directories, MultiPart, WatchKind, ZooKeeperApi};
use super::outcome::ZooKeeperError;
use crate::Operations;
use crate::operation::{Invocation, Outcome};
use crate::watch::{ROOT, WAIT, WatchCall, path};

/// Operations of writers and watchers.
#[derive(Default)]
pub(super) struct ZooKeeperWatch {
    directories: Directories,
    /// The zxid after the highest one that was read; none before the first `watch`.
    next: Option<i64>,
}

impl ZooKeeperWatch {
    async fn watch<S: ZooKeeperApi>(
        &mut self,
        session: &mut S,
        from: i64,
        keys: u64,
    ) -> Result<Outcome, ZooKeeperError> {
        let paths = Vec::from_iter((0..keys).map(path));
        let mut trace = Vec::new();
        let mut last = from - 1;

        if self.next.is_none() {
            for path in &paths {
                self.directories.ensure(session, path).await?;
            }

            // A server must have reached the zxid that a client resumes from.
            session.sync_with_quorum(ROOT).await?;
            session.set_watches(last, WatchKind::Data, &paths).await?;
            trace.push(json!({ "resume": [keys, last] }));
        }

        session.sleep(WAIT).await;
        for (key, path) in paths.iter().enumerate() {
            let (_, stat) = session.watch_data(path).await?;

            // A client must see an event before it reads the changed data, so the trace keeps their order.
            let event = |fired: String| json!({ "event": paths.iter().position(|path| *path == fired) });
            trace.extend(session.earlier_events().into_iter().map(event));
            trace.push(json!({ "read": [key, stat.mzxid] }));
            last = last.max(stat.mzxid);
        }

        // If the workload does not continue where the last watch ended, it wants a new one. Only a new connection can
        // resume from another zxid.
        let expected = self.next.replace(last.saturating_add(1));
        if expected.is_some_and(|expected| expected != from) {
            session.abandon();
        }

        Ok(Outcome::ok(trace, Some(last)))
    }
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperWatch {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        match WatchCall::of(invocation) {
            // After an error a part of the trace is lost, and the rest could not be checked.
            Some(WatchCall::Watch { from, keys, .. }) => {
                self.watch(session, from, keys).await.inspect_err(|_| session.abandon())
            }

            Some(WatchCall::Write(changes)) => {
                let mut parts = Vec::new();
                for (key, value) in changes {
                    self.directories.ensure(session, &path(key)).await?;
                    parts.push(MultiPart::SetData(path(key), value.to_string().into()));
                }

                let zxid = session.multi(&parts).await?;
                Ok(Outcome::ok(invocation.value.clone(), zxid))
            }

            Some(WatchCall::Compact(_)) | None => Ok(Outcome::fail("unsupported")),
        }
    }
}
