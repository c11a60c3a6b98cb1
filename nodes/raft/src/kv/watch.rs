//! Watches: the changes of keys, in the order of their revisions.
//!
//! A watch is a position in the store's history, and no event is queued for it. As in etcd, it is *synced* if it has
//! had all events: then it waits in an index by key. A change moves it to the backlog of its stream, from which it
//! reads on as far as the stream's window allows. So a client that does not read costs no more than its window.

mod synced;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use byteview::ByteView;
use grudge_nodes_core::replica::ClientId;
use grudge_nodes_core::replica::bugs::Bug;

use self::synced::SyncedWatches;
use super::api::{KeySpan, KvEvent, StreamRequest, StreamResponse, WatchSpec};
use super::config::BatchScale;
use super::mvcc::{Mvcc, Revision};

/// The maximum number of responses with events that a stream may have unacknowledged.
const WINDOW: usize = 8;
/// A response ends with the revision in which it reaches this size, or has looked at this number of changes.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_CHANGES: usize = 10_000;
/// If a revision has more changes, a watch of few keys looks at those instead.
const MANY_CHANGES: i64 = 32;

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
    /// The streams that may have something to send.
    ready: BTreeSet<ClientId>,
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
        let behind: usize = self.streams.values().map(|stream| stream.backlog.len()).sum();
        self.synced.all().len() + behind == self.count()
    }

    /// Handles a request. [`Watchers::responses`] must have been called since the store last changed.
    pub(super) fn request(&mut self, store: &Mvcc, client: ClientId, request: StreamRequest) {
        self.revision = store.revision();
        self.ready.insert(client);

        let stream = self.streams.entry(client).or_default();
        match request {
            StreamRequest::Create(watch) => self.responses.push((client, stream.create(watch, self.revision))),

            StreamRequest::Cancel(id) => {
                let Some(watch) = stream.watches.remove(&id) else { return };
                if !self.synced.remove(WatchKey { client, id }, &watch.span) {
                    stream.backlog.retain(|other| *other != id);
                }
                self.responses.push((client, StreamResponse::Canceled(id)));
            }

            // The answer has to wait until every watch of the stream has caught up.
            StreamRequest::Progress => stream.progress_requested = true,

            StreamRequest::Notify => {
                let is_due =
                    |watch: &&WatchSpec| watch.options.progress_notify && stream.has_reached(watch, self.revision);
                let due = stream.watches.values().filter(is_due);
                self.responses.extend(due.map(|watch| (client, StreamResponse::Progress(Some(watch.id)))));
            }

            StreamRequest::Acknowledge => stream.unacknowledged = stream.unacknowledged.saturating_sub(1),

            StreamRequest::Close => {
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
        self.revision = store.revision();
    }

    /// Takes the responses that are due. Call it after each command, so that no compaction overtakes a synced watch.
    pub(super) fn responses(&mut self, store: &Mvcc) -> Vec<(ClientId, StreamResponse)> {
        if self.streams.is_empty() {
            self.ready.clear();
            return Vec::new();
        }

        // A change only wakes the watches of its key. They read their events from the history themselves.
        let changed = store.changes_from(self.revision + 1).map(|(_, key)| &key[..]);
        self.fall_behind(self.synced.watching(changed.collect()));
        self.revision = store.revision();

        while let Some(client) = self.ready.pop_first() {
            self.serve(store, client);
        }
        std::mem::take(&mut self.responses)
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
    fn serve(&mut self, store: &Mvcc, client: ClientId) {
        let Some(stream) = self.streams.get_mut(&client) else { return };

        while stream.unacknowledged < WINDOW
            && let Some(id) = stream.backlog.pop_front()
        {
            let watch = stream.watches.get_mut(&id).expect("the backlog has only watches of its stream");

            // Events that the watch has not had may be gone, so it must end rather than skip them.
            if watch.start_revision < store.compacted() && !self.bugs.contains(&Bug::WatchSkipCompacted) {
                stream.watches.remove(&id);
                self.responses.push((client, StreamResponse::Compacted { id, revision: store.compacted() }));
                continue;
            }

            let events = read_batch(store, watch, self.batches);
            let behind = watch.start_revision <= store.revision();
            if behind {
                stream.backlog.push_back(id);
            } else {
                self.synced.insert(WatchKey { client, id }, &watch.span);
            }

            // An empty response takes its place in the window, too: that bounds the work of one step.
            if behind || !events.is_empty() {
                stream.unacknowledged += 1;
                self.responses.push((client, StreamResponse::Events { id, events, fragment: watch.options.fragment }));
            }
        }

        if stream.progress_requested && stream.watches.values().all(|watch| stream.has_reached(watch, self.revision)) {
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

    /// Returns true if a progress notification at this revision is neither ahead of the watch (etcd issue 15220), nor
    /// before its start (issue 20221).
    fn has_reached(&self, watch: &WatchSpec, revision: i64) -> bool {
        self.backlog.is_empty() && watch.start_revision <= revision + 1
    }
}

/// Iterates over the changes from a revision on. Of a large revision, it may leave out those beyond the span.
fn candidates<'a>(store: &'a Mvcc, span: &'a KeySpan, from: i64) -> impl Iterator<Item = (Revision, &'a ByteView)> {
    let mut changes = store.changes_from(from);
    let mut found = Vec::new().into_iter();

    std::iter::from_fn(move || {
        if let Some(change) = found.next() {
            return Some(change);
        }

        let (at, key) = changes.next()?;
        if at.sub == MANY_CHANGES
            && let Some(rest) = store.changes_within(span, Revision { sub: at.sub + 1, ..at })
        {
            found = rest.into_iter();
            changes = store.changes_from(at.main + 1);
        }
        Some((at, key))
    })
}

/// Reads the events of one response, and moves the watch past them.
fn read_batch(store: &Mvcc, watch: &mut WatchSpec, batches: BatchScale) -> Vec<KvEvent> {
    let mut events = Vec::new();
    let mut bytes = 0;
    let mut last_revision = 0;

    for (count, (at, key)) in candidates(store, &watch.span, watch.start_revision).enumerate() {
        // A response ends only between revisions, so that a client sees a transaction as a whole.
        if at.main != last_revision && (bytes >= batches.of(BATCH_BYTES) || count >= batches.of(BATCH_CHANGES)) {
            watch.start_revision = at.main;
            return events;
        }
        last_revision = at.main;

        if !watch.span.contains(key) {
            continue;
        }
        let Some(mut event) = store.change(at, key) else { continue };
        if !watch.options.prev_kv {
            event.prev_kv = None;
        }

        let filtered = if event.is_deletion() { watch.options.no_delete } else { watch.options.no_put };
        if !filtered {
            bytes += event.prev_kv.iter().chain([&event.kv]).map(|kv| kv.key.len() + kv.value.len()).sum::<usize>();
            events.push(event);
        }
    }

    // The history is read to its end. A watch that starts in the future keeps its start.
    watch.start_revision = watch.start_revision.max(store.revision() + 1);
    events
}
