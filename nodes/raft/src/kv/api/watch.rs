//! Requests and responses of a stream of watches. A client's session with the replica is one stream.

use super::{KeySpan, KvPair};

/// A request on a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamRequest {
    /// Adds a watch.
    Create(WatchSpec),
    /// Ends the watch with that id.
    Cancel(i64),
    /// Asks for a [`StreamResponse::Progress`] of the whole stream.
    Progress,
    /// Asks for a [`StreamResponse::Progress`] of each watch with `progress_notify` that is up to date.
    Notify,
    /// Confirms that one [`StreamResponse::Events`] was passed on, so that another may follow.
    Acknowledge,
    /// Ends all watches.
    Close,
}

/// The changes that a watch reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchSpec {
    /// Its id on the stream; 0 for the next free one.
    pub id: i64,
    /// The keys.
    pub span: KeySpan,
    /// The first revision; 0 for the one after the present.
    pub start_revision: i64,
    /// Its options.
    pub options: WatchOptions,
}

/// The options of a watch, named as in etcd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchOptions {
    /// Leave out puts.
    pub no_put: bool,
    /// Leave out deletions.
    pub no_delete: bool,
    /// Add the former value to each event.
    pub prev_kv: bool,
    /// Report progress from time to time.
    pub progress_notify: bool,
    /// The client accepts a large response in several messages.
    pub fragment: bool,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KvEvent {
    /// The key afterwards. Of a deleted one, only `key` and `mod_revision` are set.
    pub kv: KvPair,
    /// The key before, unless it did not exist or that version is compacted.
    pub prev_kv: Option<KvPair>,
}

impl KvEvent {
    /// Returns true if the key was deleted.
    #[must_use]
    pub fn is_deletion(&self) -> bool {
        self.kv.version == 0
    }
}

/// A response on a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamResponse {
    /// The watch with that id was added.
    Created(i64),
    /// A watch was not added, for this reason.
    Refused(&'static str),
    /// The watch with that id was ended on request.
    Canceled(i64),
    /// A watch has ended because its next revision is compacted.
    Compacted {
        /// Its id.
        id: i64,
        /// The oldest revision that can be watched.
        revision: i64,
    },
    /// The next changes, in whole revisions.
    Events {
        /// The id of the watch.
        id: i64,
        /// The changes; none if a long part of the history had none for this watch.
        events: Vec<KvEvent>,
        /// The option of the watch.
        fragment: bool,
    },
    /// The watch with that id, or every watch, has had all events up to the revision in the header.
    Progress(Option<i64>),
}
