//! Persistent watches on a few znodes, `/grudge/persistent-watch/<key>`. A `count-events` reads each of them, and counts
//! the events that have arrived before each answer.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;

use super::api::{Directories, WatchReach, ZooKeeperApi};
use super::outcome::ZooKeeperError;
use crate::Operations;
use crate::operation::{Invocation, Outcome};

const ROOT: &str = "/grudge/persistent-watch";

/// The argument of `count-events`. It is the same in all calls of a client.
#[derive(Deserialize)]
struct Watched {
    keys: u64,
    recursive: bool,
}

#[derive(Default)]
pub(super) struct ZooKeeperPersistentWatch {
    directories: Directories,
    /// The events of each path since it was last read. A path is missing before its first read.
    events: BTreeMap<String, u64>,
}

fn path(key: u64) -> String {
    format!("{ROOT}/{key}")
}

impl ZooKeeperPersistentWatch {
    async fn count<S: ZooKeeperApi>(&mut self, session: &mut S, watched: Watched) -> Result<Outcome, ZooKeeperError> {
        if self.events.is_empty() {
            self.arm(session, &watched).await?;
        }

        let mut readings = Vec::new();
        for key in 0..watched.keys {
            let (_, stat) = session.data(&path(key)).await?;
            for fired in session.earlier_events() {
                self.events.entry(fired).and_modify(|count| *count += 1);
            }

            let events = self.events.insert(path(key), 0);
            readings.push(json!({ "key": key, "version": stat.version, "events": events }));
        }
        Ok(Outcome::ok(readings, None))
    }

    async fn arm<S: ZooKeeperApi>(&mut self, session: &mut S, watched: &Watched) -> Result<(), ZooKeeperError> {
        for key in 0..watched.keys {
            self.directories.ensure(session, &path(key)).await?;
            if !watched.recursive {
                session.add_watch(&path(key), WatchReach::Node).await?;
            }
        }

        if watched.recursive { session.add_watch(ROOT, WatchReach::Subtree).await } else { Ok(()) }
    }
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperPersistentWatch {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        match (invocation.f, invocation.value.as_u64(), Watched::deserialize(&invocation.value)) {
            // After an error some readings are lost, and the next counts would not fit those of the history.
            ("count-events", _, Ok(watched)) => self.count(session, watched).await.inspect_err(|_| session.abandon()),

            ("write", Some(key), _) => {
                self.directories.ensure(session, &path(key)).await?;
                let stat = session.set_data(&path(key), b"", None).await?;
                Ok(Outcome::ok(key, Some(stat.mzxid)))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
