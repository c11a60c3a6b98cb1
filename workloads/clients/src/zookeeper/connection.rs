//! The state of one connection, without I/O. A [link](super::transport::Link) feeds it with what arrives.

use std::collections::VecDeque;

use super::outcome::{ErrorCode, ZooKeeperError};
use crate::Effect;

/// The reply to a request.
#[derive(Debug, PartialEq, Eq)]
pub struct Reply<B> {
    /// The last zxid that the server had applied.
    pub zxid: i64,
    /// The body, or the server's error.
    pub result: Result<B, ErrorCode>,
}

/// The reason why a request has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoReply {
    /// The connection ended before the request was sent.
    Unsent,
    /// The connection ended afterwards.
    Lost,
    /// The server sent something that is not a valid reply.
    Malformed,
    /// The deadline has passed.
    Late,
}

/// Matches replies with bodies of type `B` to requests, of which there is one at a time, and keeps the order between
/// replies and events.
pub struct ConnectionState<B> {
    last_xid: i32,
    /// Set while the request with that xid awaits its reply.
    is_waiting: bool,
    reply: Option<Result<Reply<B>, NoReply>>,
    /// The paths of watches that have fired.
    events: VecDeque<String>,
    /// The number of those that arrived before the last reply.
    earlier_events: usize,
    is_lost: bool,
}

impl<B> Default for ConnectionState<B> {
    fn default() -> Self {
        Self { last_xid: 0, is_waiting: false, reply: None, events: VecDeque::new(), earlier_events: 0, is_lost: false }
    }
}

impl<B> ConnectionState<B> {
    /// Returns the xid of a request that is about to be sent. It counts as sent from now on, since a write that fails
    /// may still reach the server.
    pub fn begin_request(&mut self) -> i32 {
        assert!(!self.is_waiting, "a connection whose request was given up is closed");
        self.is_waiting = true;

        // Negative xids are reserved, so the count starts again at 1.
        self.last_xid = self.last_xid.checked_add(1).unwrap_or(1);
        self.last_xid
    }

    /// Takes in a reply. One to anything but the present request ends the connection.
    pub fn receive_reply(&mut self, xid: i32, reply: Reply<B>) {
        if !self.is_waiting || xid != self.last_xid {
            return self.lose(NoReply::Malformed);
        }

        self.is_waiting = false;
        self.reply = Some(Ok(reply));
        self.earlier_events = self.events.len();
    }

    /// Takes in the event of a watch.
    pub fn receive_event(&mut self, path: String) {
        self.events.push_back(path);
    }

    /// Ends the connection. The reason stands in place of the reply to a request that is under way.
    pub fn lose(&mut self, reason: NoReply) {
        self.is_lost = true;
        if std::mem::take(&mut self.is_waiting) {
            self.reply = Some(Err(reason));
        }
    }

    /// Returns true if the connection has ended.
    pub fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Takes the result of the present request, once it has one.
    pub fn take_reply(&mut self) -> Option<Result<Reply<B>, NoReply>> {
        match self.reply.take() {
            None if self.is_lost => Some(Err(NoReply::Unsent)),
            reply => reply,
        }
    }

    /// Takes the next event, or an error if none can come any more.
    pub fn take_event(&mut self) -> Option<Result<String, ZooKeeperError>> {
        self.earlier_events = self.earlier_events.saturating_sub(1);
        match self.events.pop_front() {
            Some(path) => Some(Ok(path)),
            None if self.is_lost => Some(Err(ZooKeeperError::ConnectionLost(Effect::None))),
            None => None,
        }
    }

    /// Takes the events that have arrived before the last reply.
    pub(super) fn take_earlier_events(&mut self) -> Vec<String> {
        self.events.drain(..std::mem::take(&mut self.earlier_events)).collect()
    }

    pub(super) fn take_all_events(&mut self) -> Vec<String> {
        self.earlier_events = 0;
        self.events.drain(..).collect()
    }

    pub(super) fn queued_events(&self) -> usize {
        self.events.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLY: Reply<()> = Reply { zxid: 7, result: Ok(()) };

    #[test]
    fn only_a_request_that_was_begun_is_lost_with_its_connection() {
        let mut idle = ConnectionState::<()>::default();
        idle.lose(NoReply::Lost);
        assert_eq!(idle.take_reply(), Some(Err(NoReply::Unsent)));

        let mut busy = ConnectionState::<()>::default();
        busy.begin_request();
        busy.lose(NoReply::Lost);
        assert_eq!(busy.take_reply(), Some(Err(NoReply::Lost)));
    }

    #[test]
    fn the_reply_to_another_request_ends_the_connection() {
        let mut state = ConnectionState::default();
        let xid = state.begin_request();
        state.receive_reply(xid + 1, REPLY);
        assert!(state.is_lost());
        assert_eq!(state.take_reply(), Some(Err(NoReply::Malformed)));
    }

    #[test]
    fn what_has_arrived_keeps_its_order_and_outlives_the_connection() {
        let mut state = ConnectionState::default();
        let xid = state.begin_request();
        state.receive_event("/before".to_owned());
        state.receive_reply(xid, REPLY);
        state.receive_event("/after".to_owned());
        state.lose(NoReply::Lost);

        assert_eq!(state.take_reply(), Some(Ok(REPLY)));
        assert_eq!(state.take_earlier_events(), ["/before"]);
        assert_eq!(state.take_event(), Some(Ok("/after".to_owned())));
        assert_eq!(state.take_event(), Some(Err(ZooKeeperError::ConnectionLost(Effect::None))));
    }
}
