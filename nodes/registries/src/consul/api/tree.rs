//! Lists of the keys with a prefix. A long one is made in pieces from a copy of the store, while the log goes on.

use std::collections::VecDeque;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use serde::Serialize;

use super::kv::Document;
use super::query::is_same_read;
use super::{Refusable, is_pretty};
use crate::consul::Consul;
use crate::consul::budget::Budget;
use crate::consul::kv::KvTable;
use crate::consul::state::Topic;

/// The bytes that count for a name in a list beside its text.
const NAME_BYTES: usize = 32;
/// A piece ends after so many keys, or bytes of text.
const PIECE_KEYS: usize = 500;
const PIECE_BYTES: usize = 512 << 10;
/// A long list that has not begun within this time times out.
const MAX_WAIT: Time = Time::from_secs(10);

/// A response that is being made.
#[derive(Debug)]
pub(super) struct TreeList {
    prefix: String,
    /// The first key that is not listed yet.
    next: String,
    /// The name that was listed last.
    last_name: String,
    budget: Budget,
    text: Vec<u8>,
}

impl TreeList {
    pub fn of(prefix: &str) -> TreeList {
        let prefix = prefix.to_owned();
        TreeList { next: prefix.clone(), prefix, last_name: String::new(), budget: Budget::FULL, text: Vec::new() }
    }

    /// Lists the next piece of the entries, or with `?keys` of their names. Returns the response after the last one.
    pub fn advance(&mut self, table: &KvTable, request: &HttpRequest) -> Refusable<Option<HttpResponse>> {
        let is_pretty = is_pretty(request);
        let lists_names = request.param("keys").is_some();
        let separator = request.param("separator").filter(|separator| !separator.is_empty());

        let enough = self.text.len() + PIECE_BYTES;
        let mut entries = table.entries.iter_from(&self.next);
        let mut visited = 0;

        while let Some((key, entry)) = entries.next()
            && let Some(rest) = key.strip_prefix(&self.prefix)
        {
            visited += 1;
            if visited > PIECE_KEYS || self.text.len() > enough {
                self.next.clone_from(key);
                return Ok(None);
            }

            if !lists_names {
                self.budget.spend(entry.weight(key))?;
                self.push(is_pretty, Document::of(key, entry));
                continue;
            }

            // A name is cut after the first separator behind the prefix, like a folder.
            let below = separator.and_then(|separator| rest.split_once(separator)).map_or("", |(_, below)| below);
            let name = &key[..key.len() - below.len()];

            // The keys of one folder are adjacent, so the rest of it can be skipped.
            if name != self.last_name {
                self.budget.spend(NAME_BYTES + name.len())?;
                self.push(is_pretty, name);
                name.clone_into(&mut self.last_name);
            } else if !below.starts_with(char::MAX) {
                entries = table.entries.iter_from(&format!("{name}{}", char::MAX));
            }
        }

        if self.text.is_empty() {
            return Err(HttpResponse::text(404, ""));
        }

        self.text.extend(if is_pretty { "\n]\n" } else { "]" }.bytes());
        Ok(Some(HttpResponse::ok(std::mem::take(&mut self.text)).with("content-type", "application/json")))
    }

    fn push(&mut self, is_pretty: bool, item: impl Serialize) {
        self.text.push(if self.text.is_empty() { b'[' } else { b',' });
        if is_pretty {
            let text = serde_json::to_string_pretty(&item).expect("it has no map");
            text.lines().for_each(|line| self.text.extend(["\n  ", line].concat().bytes()));
        } else {
            serde_json::to_writer(&mut self.text, &item).expect("a vector takes all bytes");
        }
    }
}

/// The lists that take more than one piece. They are made one after the other.
#[derive(Debug, Default)]
pub(in crate::consul) struct LongLists {
    waiting: VecDeque<WaitingList>,
    running: Option<RunningList>,
}

#[derive(Debug)]
struct WaitingList {
    /// The clients that have asked for the same one after another, as those do that one change wakes.
    clients: Vec<RequestId>,
    request: HttpRequest,
    prefix: String,
    /// The time at which the last of them has waited too long.
    deadline: Time,
}

#[derive(Debug)]
struct RunningList {
    clients: Vec<RequestId>,
    request: HttpRequest,
    list: TreeList,
    table: KvTable,
    /// The headers that describe this copy of the store.
    headers: Vec<(String, String)>,
}

impl LongLists {
    pub(super) fn add(&mut self, io: &mut Io<Consul>, id: RequestId, request: &HttpRequest, prefix: &str) {
        io.hold(id, MAX_WAIT);
        let deadline = io.now + MAX_WAIT;
        self.waiting.push_back(WaitingList {
            clients: vec![id],
            request: request.clone(),
            prefix: prefix.into(),
            deadline,
        });
    }

    /// Lets a client wait for the last list if that is the same, and has not begun. Returns true if it does.
    pub(super) fn join(&mut self, io: &mut Io<Consul>, id: RequestId, request: &HttpRequest) -> bool {
        let Some(last) = self.waiting.back_mut().filter(|last| is_same_read(&last.request, request)) else {
            return false;
        };
        last.clients.push(id);
        last.deadline = io.now + MAX_WAIT;
        io.hold(id, MAX_WAIT);
        true
    }

    pub fn wake(&self) -> Time {
        if self.running.is_none() && self.waiting.is_empty() { Time::MAX } else { Time::ZERO }
    }
}

impl Consul {
    /// Makes the next piece of the long lists.
    pub(in crate::consul) fn continue_lists(&mut self, io: &mut Io<Self>) {
        let Some(mut running) = self.long_lists.running.take().or_else(|| self.begin_list(io)) else { return };

        if let Ok(Some(mut response)) | Err(mut response) = running.list.advance(&running.table, &running.request) {
            response.headers.append(&mut running.headers);
            running.clients.iter().for_each(|id| io.reply(*id, response.clone()));
            io.discard(Box::new(running));
        } else {
            self.long_lists.running = Some(running);
        }
    }

    /// Begins the next list for which a client still waits. The state is at least as recent as when they asked.
    fn begin_list(&mut self, io: &mut Io<Self>) -> Option<RunningList> {
        let mut waiting = std::iter::from_fn(|| self.long_lists.waiting.pop_front());
        let WaitingList { clients, request, prefix, .. } = waiting.find(|list| io.now < list.deadline)?;

        let list = TreeList::of(&prefix);
        let index = self.index(io, &Topic::Prefix(prefix));
        let headers = self.with_headers(io, &request, index, HttpResponse::ok("")).headers;
        Some(RunningList { clients, request, list, table: self.raft.state.kv.clone(), headers })
    }
}
