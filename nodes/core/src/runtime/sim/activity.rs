//! A record of what each node does, for triggers on messages and for the study of a run.

use crate::replica::{NodeId, ReplicaEvent, Time};

/// Something that a node has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    /// The virtual time.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// The deed.
    pub kind: ActivityKind,
}

/// The kinds of [`Activity`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ActivityKind {
    /// It has handled a message.
    Received {
        /// The name of its kind.
        name: String,
        /// The sender.
        from: NodeId,
    },
    /// A message has left it.
    Sent {
        /// The name of its kind.
        name: String,
        /// The receiver.
        to: NodeId,
    },
    /// It has handled a client's request.
    Requested,
    /// It has answered a remote client.
    Replied {
        /// The time after which the answer arrives.
        delay: Time,
    },
    /// Its timer has fired.
    TimedOut,
    /// An fsync has begun.
    SyncBegan,
    /// An fsync has returned.
    SyncReturned,
    /// It has reported an event.
    Reported(ReplicaEvent),
    /// A process has started.
    Started,
    /// Its process has ended.
    Died,
}

/// The activities of a world. The default records none, at no cost.
#[derive(Default)]
pub(super) struct ActivityLog {
    pub(super) is_on: bool,
    pub(super) activities: Vec<Activity>,
    /// The names of the messages that are news.
    pub(super) awaited: Vec<String>,
    /// Set if one of these is among the activities.
    pub(super) has_news: bool,
}

impl ActivityLog {
    /// Records an activity. `kind` is called only if the log is on.
    pub(super) fn note(&mut self, at: Time, node: NodeId, kind: impl FnOnce() -> ActivityKind) {
        if !self.is_on {
            return;
        }

        let kind = kind();
        if let ActivityKind::Received { name, .. } | ActivityKind::Sent { name, .. } = &kind {
            self.has_news |= self.awaited.contains(name);
        }
        self.activities.push(Activity { at, node, kind });
    }
}
