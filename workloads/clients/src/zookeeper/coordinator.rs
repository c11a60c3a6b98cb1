//! ZooKeeper as a [`Coordinator`].
//!
//! A `multi` cannot check that a znode is missing, so a persistent znode is created empty before its first use.
//!
//! With the option `resume`, a client that loses its connection does as ZooKeeper's own: it takes its session to the
//! next server and sets its watch there. It repeats a request only if that is certain to have changed nothing. An
//! ephemeral znode whose `create` got no answer is looked for by a unique part of its name ("Recipes and Solutions",
//! "Recoverable Errors and the GUID").

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use super::api::{CreateMode, Directories, MultiPart, Resumed, WatchKind, ZooKeeperApi, event_of, watch_if_any};
use super::outcome::{ErrorCode, ZooKeeperError};
use crate::coordinator::{Child, Coordinator, Life, Versioned, Watching};
use crate::operation::{Attempt, BAD_REPLY, Outcome};
use crate::program::Coordination;
use crate::{ClientOptions, Effect, decode};

/// A znode that is written to find out whether the session lives: the leader checks that before every write.
const HEARTBEAT: &str = "/grudge/heartbeat";

/// The state of a client between its operations.
#[derive(Default)]
pub(super) struct ZooKeeperCoordination {
    directories: Directories,
    /// The path of the last watch. Earlier ones stay armed at the server, and their events are dropped.
    watched: String,
    watch: WatchState,
    events: u64,
    /// The number of children that it has created, which makes their names unique.
    created: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum WatchState {
    /// There is no watch, or its event was taken.
    #[default]
    Over,
    Armed(WatchKind),
    /// Its event came over a connection that is gone, and was not taken.
    Fired,
}

impl<S: ZooKeeperApi> Coordination<S> for ZooKeeperCoordination {
    const RESUMES: bool = true;

    fn over<'a>(&'a mut self, session: &'a mut S, options: ClientOptions) -> impl Coordinator {
        let kept = options.resume.then(|| session.keep_session());
        ZooKeeperCoordinator { state: self, session, options, kept }
    }
}

struct ZooKeeperCoordinator<'a, S> {
    state: &'a mut ZooKeeperCoordination,
    session: &'a mut S,
    options: ClientOptions,
    /// The number of the session, if that outlives its connections.
    kept: Option<i64>,
}

/// Makes a request, and repeats it in the resumed session as long as it is certain to have changed nothing.
macro_rules! resuming {
    ($coordinator:ident, $request:expr) => {
        loop {
            match $request {
                Err(ZooKeeperError::NotSent | ZooKeeperError::ConnectionLost(Effect::None))
                    if $coordinator.kept.is_some() =>
                {
                    $coordinator.resume().await?
                }
                result => break result,
            }
        }
    };
}

impl<S: ZooKeeperApi> ZooKeeperCoordinator<'_, S> {
    async fn ensure(&mut self, path: &str) -> Attempt<()> {
        Ok(resuming!(self, self.state.directories.ensure(self.session, path).await)?)
    }

    /// Notes a read that has armed a watch. It has shown the changes of all events that came before its answer.
    fn note_watch(&mut self, path: &str, kind: WatchKind) {
        let earlier = self.session.earlier_events();
        self.state.events += earlier.iter().filter(|fired| *fired == path).count() as u64;

        path.clone_into(&mut self.state.watched);
        self.state.watch = WatchState::Armed(kind);
    }

    /// Takes the session to another server, and sets its watch there.
    async fn resume(&mut self) -> Result<(), ZooKeeperError> {
        loop {
            let Resumed { zxid, events } = self.session.resume().await?;
            let WatchState::Armed(kind) = self.state.watch else { return Ok(()) };
            if events.contains(&self.state.watched) {
                self.state.watch = WatchState::Fired;
                return Ok(());
            }

            match self.session.set_watches(zxid, kind, std::slice::from_ref(&self.state.watched)).await {
                Err(error) if error.is_disconnection() => {}
                result => return result,
            }
        }
    }

    /// Looks for the child whose `create` got no answer.
    async fn find(&mut self, directory: &str, prefix: &str) -> Attempt<Option<Child>> {
        self.resume().await?;

        // The leader refuses what still comes from the old server, so after this the list is final.
        self.sync().await?;
        let children = self.children(directory, Watching::No).await?;
        Ok(children.into_iter().find(|child| child.path.starts_with(prefix)))
    }

    /// Takes the event of the watch, waiting for it if necessary.
    async fn take_event(&mut self, max_wait: Duration) -> Result<bool, ZooKeeperError> {
        let fired =
            self.state.watch == WatchState::Fired || event_of(self.session, &self.state.watched, max_wait).await?;
        if fired {
            self.state.watch = WatchState::Over;
            self.state.events += 1;
        }
        Ok(fired)
    }

    /// Writes the heartbeat. That is no part of the history, so it counts as having no effect.
    async fn beat(&mut self) -> Result<(), ZooKeeperError> {
        match self.session.set_data(HEARTBEAT, b"", None).await {
            Err(ZooKeeperError::ConnectionLost(_)) => Err(ZooKeeperError::ConnectionLost(Effect::None)),
            result => result.map(drop),
        }
    }
}

/// Returns true for a success and false for the error `refusal`. Any other error is passed on.
fn succeeded_unless<T>(refusal: ErrorCode, result: Result<T, ZooKeeperError>) -> Attempt<bool> {
    match result {
        Ok(_) => Ok(true),
        Err(ZooKeeperError::Code(_, code)) if code == refusal => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Parses the sequence number that the server has appended to a path.
fn parse_child(path: String) -> Option<Child> {
    let (_, suffix) = path.rsplit_once(['-', '_'])?;
    let number = suffix.parse().ok()?;
    Some(Child { number, path })
}

#[async_trait]
impl<S: ZooKeeperApi> Coordinator for ZooKeeperCoordinator<'_, S> {
    async fn sync(&mut self) -> Attempt<()> {
        Ok(resuming!(self, self.session.sync_with_quorum("/").await)?)
    }

    async fn read(&mut self, path: &str, watch: Watching) -> Attempt<Versioned> {
        self.ensure(path).await?;
        let (data, stat) = match watch {
            Watching::Yes => resuming!(self, self.session.watch_data(path).await)?,
            Watching::No => resuming!(self, self.session.data(path).await)?,
        };

        if watch == Watching::Yes {
            self.note_watch(path, WatchKind::Data);
        }
        Ok(Versioned { value: decode(&data), version: stat.version.into() })
    }

    async fn commit(&mut self, unchanged: &[(String, i64)], writes: &[(String, Value)]) -> Attempt<bool> {
        let version = |read: i64| i32::try_from(read).expect("it was read as 32 bits");
        let mut parts: Vec<_> =
            unchanged.iter().map(|(path, read)| MultiPart::Check(path.clone(), version(*read))).collect();

        for (path, value) in writes {
            self.ensure(path).await?;
            parts.push(MultiPart::SetData(path.clone(), self.options.encode(value).into()));
        }

        // A multi is atomic, so one failed check cancels all writes.
        succeeded_unless(ErrorCode::BAD_VERSION, resuming!(self, self.session.multi(&parts).await))
    }

    async fn create(&mut self, directory: &str, label: &str, life: Life) -> Attempt<Child> {
        self.ensure(directory).await?;
        let mode = match life {
            Life::Ephemeral => CreateMode::EphemeralSequential,
            Life::Persistent => CreateMode::PersistentSequential,
        };

        self.state.created += 1;
        let unique = self.kept.map(|session| format!("{session:x}.{}_", self.state.created)).unwrap_or_default();
        let prefix = format!("{directory}/{label}-{unique}");
        let data = self.options.padding();

        // Another client may have taken a persistent child since, so only an ephemeral one can be looked for.
        let can_find = self.kept.is_some() && life == Life::Ephemeral;
        loop {
            match resuming!(self, self.session.create(Effect::Write, &prefix, &data, mode).await) {
                // The znode exists even if its name cannot be parsed, so the outcome is unknown.
                Ok((path, _)) => return parse_child(path).ok_or_else(|| Outcome::info(BAD_REPLY)),
                Err(error) if can_find && error.is_disconnection() => {
                    if let Some(child) = self.find(directory, &prefix).await.map_err(|_| error)? {
                        return Ok(child);
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn claim(&mut self, path: &str) -> Attempt<bool> {
        let parent = path.rsplit_once('/').map_or(path, |(parent, _)| parent);
        self.ensure(parent).await?;

        let data = self.options.padding();
        let created = resuming!(self, self.session.create(Effect::Write, path, &data, CreateMode::Ephemeral).await);
        succeeded_unless(ErrorCode::NODE_EXISTS, created)
    }

    async fn delete(&mut self, path: &str) -> Attempt<bool> {
        succeeded_unless(ErrorCode::NO_NODE, resuming!(self, self.session.delete(path).await))
    }

    async fn children(&mut self, directory: &str, watch: Watching) -> Attempt<Vec<Child>> {
        self.ensure(directory).await?;
        let names = resuming!(self, self.session.children(directory, watch).await)?;
        if watch == Watching::Yes {
            self.note_watch(directory, WatchKind::Children);
        }

        // The server lists children in no particular order.
        let mut children: Vec<_> = names.iter().filter_map(|name| parse_child(format!("{directory}/{name}"))).collect();
        children.sort();
        Ok(children)
    }

    async fn watch(&mut self, path: &str) -> Attempt<bool> {
        let exists = resuming!(self, watch_if_any(self.session, path).await)?;
        self.note_watch(path, if exists { WatchKind::Data } else { WatchKind::Missing });
        Ok(exists)
    }

    async fn notified(&mut self, max_wait: Duration) -> Attempt<bool> {
        Ok(resuming!(self, self.take_event(max_wait).await)?)
    }

    fn events(&self) -> u64 {
        self.state.events
    }

    async fn confirm(&mut self) -> Attempt<Duration> {
        self.ensure(HEARTBEAT).await?;

        resuming!(self, self.beat().await).map_err(|error| Outcome::from(error).without_effect())?;
        Ok(self.session.session_timeout())
    }

    fn abandon(&mut self) {
        self.session.abandon();
    }
}
