//! What ZooKeeper 3.8 does with a request, by its Programmer's Guide and by trial.
//!
//! A model gets each request together with the reply that a server gave. From that it learns what it cannot know, such
//! as times, and which way the server has taken where ZooKeeper's releases differ.

mod access;
mod reads;
mod reserved;
mod tree;
mod watches;
mod writes;

use std::collections::BTreeSet;

pub(super) use access::Caller;
use reads::Reader;
pub(super) use tree::Stamp;
use tree::Tree;
pub(super) use watches::EventMismatch;
use watches::Watches;
use writes::{Edit, Writer};

use grudge_checkers_apis::znodes::{Answer, Reply, Request, Slot};

/// The znodes of one key, and the connections that use them.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Model {
    ended_sessions: BTreeSet<i64>,
    tree: Tree,
    connections: [Watches; 2],
}

/// The way in which a reply contradicts a model.
pub(super) enum Mismatch {
    /// It needs a session that has ended.
    Ended,
    /// The model has this answer.
    Answer(Box<Answer>),
    Events(EventMismatch),
}

impl Model {
    /// Replaces a connection by a new one, which has no watches.
    pub(super) fn connect(&mut self, slot: Slot, caller: &Caller) -> Result<(), Mismatch> {
        self.connections[slot as usize] = Watches::default();
        if self.ended_sessions.contains(&caller.session) { Err(Mismatch::Ended) } else { Ok(()) }
    }

    /// Executes a request at a zxid, and compares the result with its reply.
    pub(super) fn answer(
        &mut self,
        slot: Slot,
        caller: &Caller,
        request: &Request,
        reply: &Reply,
        zxid: i64,
    ) -> Result<(), Mismatch> {
        self.connections[slot as usize].log_in(caller);

        let expected = if let Some(answer) = reserved::answer(request, &reply.answer) {
            answer
        } else if request.is_write() {
            self.write(caller, request, Stamp::At(zxid), Some(&reply.answer)).ok_or(Mismatch::Ended)?
        } else {
            let watches = &mut self.connections[slot as usize];
            Reader { tree: &mut self.tree, watches, caller, zxid }.read(request, reply)
        };

        if expected != reply.answer {
            return Err(Mismatch::Answer(Box::new(expected)));
        }
        self.connections[slot as usize].deliver(&reply.events).map_err(Mismatch::Events)
    }

    /// Executes a write whose reply was lost.
    pub(super) fn write_unseen(&mut self, caller: &Caller, request: &Request, stamp: Stamp) {
        self.write(caller, request, stamp, None);
    }

    /// Returns the answer to a write, or none if its session has ended.
    fn write(&mut self, caller: &Caller, request: &Request, stamp: Stamp, shown: Option<&Answer>) -> Option<Answer> {
        if *request == Request::CloseSession {
            self.end_session(caller.session, stamp);
            return Some(Answer::Done);
        }
        if self.ended_sessions.contains(&caller.session) {
            return None;
        }

        let mut writer = Writer { tree: &mut self.tree, caller, stamp, edits: Vec::new() };
        let answer = writer.write(request, shown);
        for edit in writer.edits {
            self.notify(&[edit]);
        }
        Some(answer)
    }

    /// Ends a session, which deletes its ephemeral znodes in any order.
    pub(super) fn end_session(&mut self, session: i64, stamp: Stamp) {
        self.ended_sessions.insert(session);

        let paths = self.tree.ephemerals(session);
        let edits: Vec<Edit> = paths.iter().map(|path| Edit::removal(&mut self.tree, path, stamp)).collect();
        self.notify(&edits);
    }

    /// Deletes one of the [empty containers](Model::empty_containers).
    pub(super) fn sweep(&mut self, path: &str) {
        let emptied = self.tree.get(path).map_or(0, |container| container.children_changed.least());
        let edit = Edit::removal(&mut self.tree, path, Stamp::After(emptied));
        self.notify(&[edit]);
    }

    /// Returns the sessions that have ephemeral znodes.
    pub(super) fn owners(&self) -> BTreeSet<i64> {
        self.tree.owners()
    }

    /// Returns the containers that have lost their last child, and so may go at any time.
    pub(super) fn empty_containers(&self) -> Vec<&str> {
        self.tree.empty_containers()
    }

    fn notify(&mut self, edits: &[Edit]) {
        for connection in &mut self.connections {
            connection.fire(edits, &self.tree);
        }
    }
}
