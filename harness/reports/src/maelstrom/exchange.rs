//! Finds the messages of an operation: its client's requests, the replies with their `msg_id`, and the messages
//! between nodes that may have led from one to the other.

use std::collections::BTreeMap;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Kind, Operation};
use grudge_testbed::console::names::distinct;
use grudge_testbed::store::messages::{Fate, MessageRecord};
use serde_json::Value;

use super::{involves_client, is_client};
use crate::plot::seconds;

/// The seconds after an update in which it may still cause messages, as a broadcast does.
const AFTERMATH: f64 = 0.5;

/// The journal rounds its times down to microseconds.
const ROUNDING: f64 = 2e-6;

/// The most messages between servers that are kept of one operation's time, and the most of clients.
const MAX_KEPT: usize = 10_000;

/// The most messages that are followed from a request on, and back from its reply.
const MAX_FOLLOWED: usize = 6;

/// The keys of requests that have the argument of an operation, and those of replies that have its result.
const ARGUMENTS: [&str; 7] = ["value", "message", "element", "delta", "echo", "txn", "keys"];
const RESULTS: [&str; 4] = ["value", "messages", "id", "echo"];

/// An operation, with the messages of its time.
pub(super) struct Exchange<'h> {
    operation: Operation<'h>,
    /// The id by which the program knows the operation's node.
    node: String,
    begins: f64,
    ends: f64,
    of_clients: Vec<MessageRecord>,
    between_servers: Vec<MessageRecord>,
}

/// The messages that belong to an operation.
#[derive(Default)]
pub(super) struct Followed<'m> {
    /// Its requests and their replies.
    pub own: Vec<&'m MessageRecord>,
    /// Messages between servers that may have followed from its request.
    pub caused: Vec<&'m MessageRecord>,
}

impl<'h> Exchange<'h> {
    pub(super) fn new(operation: Operation<'h>, node: String) -> Exchange<'h> {
        let begins = seconds(operation.invoke.time) - ROUNDING;
        let ends = seconds(operation.completion.unwrap_or(operation.invoke).time);
        Exchange { operation, node, begins, ends, of_clients: Vec::new(), between_servers: Vec::new() }
    }

    /// Returns the time after which no message belongs to it.
    pub(super) fn horizon(&self) -> f64 {
        if self.operation.f() == "read" { self.ends } else { self.ends + AFTERMATH }
    }

    /// Keeps a message if it was sent in the operation's time.
    pub(super) fn offer(&mut self, message: &MessageRecord) {
        let is_in_time = (self.begins..=self.horizon()).contains(&message.sent);
        let kept = if involves_client(message) { &mut self.of_clients } else { &mut self.between_servers };
        if is_in_time && kept.len() < MAX_KEPT {
            kept.push(message.clone());
        }
    }

    /// Returns its messages. There are none if its client could not send its request.
    pub(super) fn follow(&self) -> Followed<'_> {
        let Some(first) = self.request() else { return Followed::default() };

        // A poll is followed by a commit.
        let requests = self.of_clients.iter().filter(|it| it.from == first.from);
        let requests = requests.filter(|it| (first.sent..=self.ends).contains(&it.sent));
        let own = requests.flat_map(|request| [request].into_iter().chain(self.reply_to(request))).collect();

        let reached = self.reached_from(first);
        let last_steps = self.reply_to(first).map(|reply| leading_to(reply, &reached)).unwrap_or_default();
        Followed { own, caused: reached.into_iter().take(MAX_FOLLOWED).chain(last_steps).collect() }
    }

    /// Finds its first request. The history does not name clients, so of several equal requests to its node it is the
    /// one whose reply agrees with its outcome, and whose times are closest.
    fn request(&self) -> Option<&MessageRecord> {
        let is_candidate = |it: &&MessageRecord| is_client(&it.from) && it.to == self.node && it.sent <= self.ends;
        let candidates = self.of_clients.iter().filter(is_candidate).filter(|it| self.could_send(it));

        candidates.min_by_key(|request| {
            let reply = self.reply_to(request).filter(|reply| reply.ended <= self.ends);
            let distance = request.sent - self.begins + reply.map_or(0.0, |reply| self.ends - reply.ended);
            (!self.could_get(reply), (distance * 1e9) as i64)
        })
    }

    fn reply_to(&self, request: &MessageRecord) -> Option<&MessageRecord> {
        let id = request.msg_id()?;
        self.of_clients.iter().find(|reply| reply.to == request.from && reply.in_reply_to() == Some(id))
    }

    /// Returns true if a request has the operation's name and arguments, as far as the journal has its body.
    fn could_send(&self, request: &MessageRecord) -> bool {
        let call = self.operation.invoke;
        let kind = if call.f == "assign" { "list_committed_offsets" } else { &call.f };
        let Some(body) = request.whole_body() else { return request.kind == kind };

        let has_arguments = match kind {
            "cas" => body["from"] == call.value[0] && body["to"] == call.value[1],
            "send" => body["key"] == call.value[0][1] && body["msg"] == call.value[0][2],
            _ => ARGUMENTS.iter().filter_map(|key| body.get(key)).all(|argument| *argument == call.value),
        };
        let has_key = call.key.as_ref().is_none_or(|key| key.parse::<u64>().ok() == body["key"].as_u64());
        request.kind == kind && has_key && has_arguments
    }

    /// Returns true if the operation would have ended as it has after this reply, or without one.
    fn could_get(&self, reply: Option<&MessageRecord>) -> bool {
        let Some(end) = self.operation.completion else { return true };
        let Some(reply) = reply else { return end.kind != Kind::Ok };
        let body = reply.whole_body().unwrap_or_default();

        match end.kind {
            // A register that does not exist is read as `null`.
            Kind::Ok if reply.kind == "error" => end.f == "read" && end.value.is_null(),
            Kind::Ok => {
                let result = RESULTS.iter().find_map(|key| body.get(key));
                result.is_none_or(|result| *result == end.value || *result == Value::Null)
            }
            // The error of a malformed reply quotes it.
            _ => match end.error.as_deref().filter(|error| error.contains("in_reply_to")) {
                Some(error) => error.contains(&body.to_string()),
                None => reply.kind == "error",
            },
        }
    }

    /// Returns the messages that were sent by servers which had heard of a request, in their order.
    fn reached_from(&self, request: &MessageRecord) -> Vec<&MessageRecord> {
        // Nodes pass requests on under their own type, and those of other operations did not follow from this one.
        let requests = self.of_clients.iter().filter(|it| is_client(&it.from));
        let kinds = distinct(requests.map(|it| it.kind.as_str()).collect());
        let is_foreign =
            |it: &MessageRecord| !is_service(&it.to) && kinds.contains(&it.kind.as_str()) && !self.could_send(it);

        let mut messages: Vec<&MessageRecord> = self.between_servers.iter().filter(|it| !is_foreign(it)).collect();
        messages.shared_sort_by_key(|message| message.id);

        let mut heard = BTreeMap::from([(request.to.as_str(), request.ended)]);
        let mut reached = Vec::new();
        for message in messages {
            if heard.get(message.from.as_str()).is_none_or(|since| *since > message.sent) {
                continue;
            }

            if message.fate == Fate::Delivered {
                let since = heard.entry(message.to.as_str()).or_insert(message.ended);
                *since = since.min(message.ended);
            }
            reached.push(message);
        }
        reached
    }
}

/// Returns true for the name of a service, such as `lin-kv`.
fn is_service(party: &str) -> bool {
    !party.starts_with('n') && !is_client(party)
}

/// Follows a reply back: to the last message that its sender had got, and so on.
fn leading_to<'m>(reply: &'m MessageRecord, messages: &[&'m MessageRecord]) -> Vec<&'m MessageRecord> {
    let before = |later: &&'m MessageRecord| {
        let received = messages.iter().copied().filter(|it| it.fate == Fate::Delivered && it.to == later.from);
        let in_time = received.filter(|it| it.ended <= later.sent && it.id < later.id);
        in_time.max_by(|one, other| one.ended.total_cmp(&other.ended))
    };
    std::iter::successors(Some(reply), before).skip(1).take(MAX_FOLLOWED).collect()
}
