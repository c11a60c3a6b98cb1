//! Watches: the changes of keys, in the order of their revisions.
//!
//! A watch is a position in the store's history, and no event is queued for it. As in etcd, it is *synced* if it has
//! had all events: then it waits in an index by key. A change moves it to the backlog of its stream, from which it
//! reads on as far as the stream's window allows. So a client that does not read costs no more than its window.

mod reading;
mod synced;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use grudge_nodes_core::replica::ClientId;
use grudge_nodes_core::replica::bugs::Bug;

use self::reading::Reading;
use self::synced::SyncedWatches;
use super::api::{KeySpan, StreamRequest, StreamResponse, WatchSpec};
use super::config::BatchScale;
use super::mvcc::{Mvcc, Revision};
use super::work::COPY;

/// The maximum number of responses with events that a stream may have unacknowledged.
const WINDOW: usize = 8;
/// The ticks, of a millisecond or more, in which streams may catch up after a sweep before a compaction ends their watches.
const GRACE_TICKS: u32 = 2_000;

/// Identifies a watch among those of all streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WatchKey {
    client: ClientId,
    id: i64,
}

/// All watches at one replica.
#[derive(Debug, Default)]
pub(super) struct Watchers {
    streams: BTreeMap<ClientId, WatchStream>,
    synced: SyncedWatches,
    /// The revision up to which the synced watches have had all events.
    revision: i64,
    /// The number of changes of the next revision that have woken their watches.
    noticed: i64,
    /// The streams that may have something to send. They take turns.
    ready: BTreeSet<ClientId>,
    last_served: Option<ClientId>,
    /// The streams that have asked for their progress while `revision` was behind the store's.
    awaiting_progress: BTreeSet<ClientId>,
    /// The watches that wait for the sweep of a large deletion, by its revision.
    parked: BTreeSet<(i64, WatchKey)>,
    /// The streams that are catching up after a sweep, and the ticks that they have left.
    excused: BTreeSet<ClientId>,
    grace: u32,
    /// Set if a piece of work was not enough. The next one waits for [`Watchers::resume`].
    is_busy: bool,
    responses: Vec<(ClientId, StreamResponse)>,
    batches: BatchScale,
    bugs: Vec<Bug>,
}

#[derive(Debug, Default)]
struct WatchStream {
    /// The `start_revision` of each moves on with the events that it has had.
    watches: BTreeMap<i64, WatchSpec>,
    /// The watches that are not synced; they take turns.
    backlog: VecDeque<i64>,
    /// The responses that are being read, by the ids of their watches.
    readings: BTreeMap<i64, Reading>,
    /// The watches that are neither synced nor in the backlog, since they wait for a sweep.
    parked: BTreeSet<i64>,
    next_id: i64,
    /// The number of responses with events that the client has not taken yet.
    unacknowledged: usize,
    progress_requested: bool,
}

impl Watchers {
    pub(super) fn new(batches: BatchScale, bugs: Vec<Bug>) -> Watchers {
        Watchers { batches, bugs, ..Watchers::default() }
    }

    /// Returns the number of watches.
    pub(super) fn count(&self) -> usize {
        self.streams.values().map(|stream| stream.watches.len()).sum()
    }

    pub(super) fn is_index_whole(&self) -> bool {
        let behind: usize = self.streams.values().map(|stream| stream.backlog.len() + stream.parked.len()).sum();
        self.synced.all().len() + behind == self.count()
    }

    /// Returns true if work is left for the next tick.
    pub(super) fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Returns true while watches are late for no fault of their clients.
    pub(super) fn needs_history(&self) -> bool {
        self.is_busy || (self.grace > 0 && !self.excused.is_empty())
    }

    /// Allows another piece of work.
    pub(super) fn resume(&mut self) {
        self.grace = self.grace.saturating_sub(1);
        self.is_busy = false;
    }

    /// Handles a request.
    pub(super) fn request(&mut self, store: &Mvcc, client: ClientId, request: StreamRequest) {
        if self.streams.is_empty() {
            self.skip_history(store);
        }
        self.ready.insert(client);

        let stream = self.streams.entry(client).or_default();
        match request {
            StreamRequest::Create(watch) => {
                let is_compacted = watch.start_revision != 0 && watch.start_revision < store.compacted();
                let response = stream.create(watch, store.revision());
                self.responses.push((client, response.clone()));

                // Revisions that are only retained for earlier watches are gone for this one.
                if let StreamResponse::Created(id) = response
                    && is_compacted
                    && !self.bugs.contains(&Bug::WatchSkipCompacted)
                {
                    stream.backlog.pop_back();
                    self.responses.push((client, stream.end_compacted(id, store)));
                }
            }

            StreamRequest::Cancel(id) => {
                let Some(watch) = stream.watches.remove(&id) else { return };
                if !self.synced.remove(WatchKey { client, id }, &watch.span) {
                    stream.backlog.retain(|other| *other != id);
                    stream.readings.remove(&id);
                    stream.parked.remove(&id);
                }
                self.responses.push((client, StreamResponse::Canceled(id)));
            }

            // The answer has to wait until every watch of the stream has caught up.
            StreamRequest::Progress => stream.progress_requested = true,

            StreamRequest::Notify if self.revision < store.revision() => {}
            StreamRequest::Notify => {
                let is_due =
                    |watch: &&WatchSpec| watch.options.progress_notify && stream.has_reached(watch, self.revision);
                let due = stream.watches.values().filter(is_due);
                self.responses.extend(due.map(|watch| (client, StreamResponse::Progress(Some(watch.id)))));
            }

            StreamRequest::Acknowledge => stream.unacknowledged = stream.unacknowledged.saturating_sub(1),

            StreamRequest::Close => {
                self.excused.remove(&client);
                for watch in self.streams.remove(&client).unwrap_or_default().watches.into_values() {
                    self.synced.remove(WatchKey { client, id: watch.id }, &watch.span);
                }
            }
        }
    }

    /// Notes that a snapshot has replaced the store. The changes in between may be compacted, so every watch reads on.
    pub(super) fn restored(&mut self, store: &Mvcc) {
        // Watch-snapshot: the watches stay synced, and miss the changes that came with the snapshot.
        if !self.bugs.contains(&Bug::WatchSnapshot) {
            self.fall_behind(self.synced.all());
        }
        self.skip_history(store);
    }

    fn skip_history(&mut self, store: &Mvcc) {
        self.revision = store.revision();
        self.noticed = 0;
    }

    /// Takes the responses that are due. Call it after each command, so that no compaction overtakes a synced watch.
    pub(super) fn responses(&mut self, store: &Mvcc) -> Vec<(ClientId, StreamResponse)> {
        if self.streams.is_empty() {
            self.ready.clear();
            self.is_busy = false;
            return Vec::new();
        }

        if !self.is_busy {
            self.wake_watches(store);

            let mut allowance = self.batches.piece();
            while allowance > 0
                && let Some(client) = self.next_ready()
            {
                self.serve(store, client, &mut allowance);
            }
            self.is_busy = !self.ready.is_empty() || self.revision < store.revision();
        }
        std::mem::take(&mut self.responses)
    }

    /// Wakes the watches of the keys that the next changes concern. They read their events from the history themselves.
    fn wake_watches(&mut self, store: &Mvcc) {
        self.unpark(store);

        // The changes of a large deletion are not listed yet, so each watch has to see whether it is concerned.
        if store.unswept_revisions().next_back() > Some(self.revision) {
            self.fall_behind(self.synced.all());
            self.skip_history(store);
        }

        let first = Revision { main: self.revision + 1, sub: self.noticed };
        let mut changes = store.changes_from(first);

        let keys = changes.by_ref().take(self.batches.piece() / COPY).map(|(_, key)| &key[..]);
        self.fall_behind(self.synced.watching(keys.collect()));

        let next = changes.next().map_or(Revision::first_of(store.revision() + 1), |(at, _)| at);
        self.revision = next.main - 1;
        self.noticed = next.sub;

        if self.revision == store.revision() {
            self.ready.append(&mut self.awaiting_progress);
        }
    }

    fn unpark(&mut self, store: &Mvcc) {
        let oldest = store.unswept_revisions().next().unwrap_or(i64::MAX);
        while let Some(&(_, WatchKey { client, id })) = self.parked.first().filter(|(revision, _)| *revision < oldest) {
            self.parked.pop_first();
            if let Some(stream) = self.streams.get_mut(&client) {
                stream.backlog.extend(stream.parked.take(&id));
                self.excused.insert(client);
                self.grace = GRACE_TICKS;
                self.ready.insert(client);
            }
        }
    }

    fn next_ready(&mut self) -> Option<ClientId> {
        let later = self.last_served.and_then(|last| self.ready.range(last..).find(|client| **client != last));
        let client = *later.or(self.ready.first())?;

        self.last_served = Some(client);
        self.ready.take(&client)
    }

    /// Moves synced watches to the backlogs of their streams.
    fn fall_behind(&mut self, watches: Vec<WatchKey>) {
        for WatchKey { client, id } in watches {
            let stream = self.streams.get_mut(&client).expect("a synced watch has a stream");
            let watch = stream.watches.get_mut(&id).expect("a synced watch is on its stream");
            self.synced.remove(WatchKey { client, id }, &watch.span);

            // While it was synced, no change concerned it, so it need not read those revisions.
            watch.start_revision = watch.start_revision.max(self.revision + 1);
            stream.backlog.push_back(id);
            self.ready.insert(client);
        }
    }

    /// Lets the watches in the backlog of a stream take turns, until they are synced or the window is full.
    fn serve(&mut self, store: &Mvcc, client: ClientId, allowance: &mut usize) {
        let Some(stream) = self.streams.get_mut(&client) else { return };

        while stream.unacknowledged < WINDOW
            && let Some(id) = stream.backlog.pop_front()
        {
            let watch = stream.watches.get_mut(&id).expect("the backlog has only watches of its stream");

            // Events that the watch has not had may be gone, so it must end rather than skip them.
            if watch.start_revision < store.retained() && !self.bugs.contains(&Bug::WatchSkipCompacted) {
                self.responses.push((client, stream.end_compacted(id, store)));
                continue;
            }

            let mut reading = stream.readings.remove(&id).unwrap_or_else(|| Reading::new(watch));
            let Some(events) = reading.advance(store, watch, allowance) else {
                stream.readings.insert(id, reading);
                stream.backlog.push_back(id);
                self.ready.insert(client);
                return;
            };

            let swept = store.swept_revision(&watch.span);
            let behind = watch.start_revision <= swept;
            if behind {
                stream.backlog.push_back(id);
            } else if swept < store.revision() {
                stream.parked.insert(id);
                self.parked.insert((swept + 1, WatchKey { client, id }));
            } else {
                self.synced.insert(WatchKey { client, id }, &watch.span);
            }

            // An empty response takes its place in the window, too: that bounds the work of one step.
            if behind || !events.is_empty() {
                stream.unacknowledged += 1;
                self.responses.push((client, StreamResponse::Events { id, events, fragment: watch.options.fragment }));
            }
        }

        if stream.backlog.is_empty() {
            self.excused.remove(&client);
        }

        if stream.progress_requested && self.revision < store.revision() {
            self.awaiting_progress.insert(client);
        } else if stream.progress_requested
            && stream.watches.values().all(|watch| stream.has_reached(watch, self.revision))
        {
            stream.progress_requested = false;
            self.responses.push((client, StreamResponse::Progress(None)));
        }
    }
}

impl WatchStream {
    fn create(&mut self, mut watch: WatchSpec, revision: i64) -> StreamResponse {
        if matches!(&watch.span, KeySpan::Range(start, end) if start >= end) {
            return StreamResponse::Refused("mvcc: watcher range is empty");
        }

        // A client may choose ids itself, so the next free one has to be searched for.
        if watch.id == 0 {
            watch.id =
                (self.next_id..).find(|id| !self.watches.contains_key(id)).expect("there are more ids than watches");
            self.next_id = watch.id + 1;
        } else if self.watches.contains_key(&watch.id) {
            return StreamResponse::Refused("mvcc: duplicate watch ID provided on the WatchStream");
        }

        if watch.start_revision == 0 {
            watch.start_revision = revision + 1;
        }

        let id = watch.id;
        self.backlog.push_back(id);
        self.watches.insert(id, watch);
        StreamResponse::Created(id)
    }

    /// Ends a watch that is neither synced nor in the backlog, since its next revision is compacted.
    fn end_compacted(&mut self, id: i64, store: &Mvcc) -> StreamResponse {
        self.watches.remove(&id);
        self.readings.remove(&id);
        StreamResponse::Compacted { id, revision: store.compacted() }
    }

    /// Returns true if a progress notification at this revision is neither ahead of the watch (etcd issue 15220), nor
    /// before its start (issue 20221).
    fn has_reached(&self, watch: &WatchSpec, revision: i64) -> bool {
        self.backlog.is_empty() && self.parked.is_empty() && watch.start_revision <= revision + 1
    }
}
