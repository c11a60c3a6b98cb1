//! Lists of the keys with a prefix. A long one is made in pieces from a copy of the store, while the log goes on.

use std::collections::{BTreeMap, VecDeque};

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use serde::Serialize;

use super::kv::Document;
use super::query::is_stale;
use super::{Refusable, is_pretty};
use crate::consul::Consul;
use crate::consul::budget::Budget;
use crate::consul::kv::KvTable;
use crate::consul::state::Topic;

/// The bytes that count for a name in a list beside its text.
const NAME_BYTES: usize = 32;
/// A piece ends after so many keys, or bytes of text.
const PIECE_KEYS: usize = 4_000;
const PIECE_BYTES: usize = 128 << 10;
/// The time for which a request waits for its long list.
const MAX_WAIT: Time = Time::from_secs(600);

/// The parts of a request on which its response depends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TreeQuery {
    prefix: String,
    lists_names: bool,
    separator: Option<String>,
    is_pretty: bool,
    is_stale: bool,
}

impl TreeQuery {
    fn of(request: &HttpRequest, prefix: &str) -> TreeQuery {
        TreeQuery {
            prefix: prefix.to_owned(),
            lists_names: request.param("keys").is_some(),
            separator: request.param("separator").filter(|separator| !separator.is_empty()).map(str::to_owned),
            is_pretty: is_pretty(request),
            is_stale: is_stale(request),
        }
    }
}

/// A response that is being made.
#[derive(Debug)]
struct TreeList {
    /// The first key that is not listed yet.
    next: String,
    /// The name that was listed last.
    last_name: String,
    budget: Budget,
    text: Vec<u8>,
}

impl TreeList {
    fn of(query: &TreeQuery) -> TreeList {
        TreeList { next: query.prefix.clone(), last_name: String::new(), budget: Budget::FULL, text: Vec::new() }
    }

    /// Lists the next piece of the entries, or of their names. Returns the response after the last one.
    fn advance(&mut self, table: &KvTable, query: &TreeQuery) -> Refusable<Option<HttpResponse>> {
        let TreeQuery { lists_names, is_pretty, .. } = *query;
        let separator = query.separator.as_deref();

        let enough = self.text.len() + PIECE_BYTES;
        let mut entries = table.entries.iter_from(&self.next);
        let mut visited = 0;

        while let Some((key, entry)) = entries.next()
            && let Some(rest) = key.strip_prefix(&query.prefix)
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
    /// The lists that have not begun, the oldest first.
    queue: VecDeque<TreeQuery>,
    /// The requests for each of them. One change may wake many that ask for the same.
    waiting: BTreeMap<TreeQuery, Vec<RequestId>>,
    running: Option<RunningList>,
}

#[derive(Debug)]
struct RunningList {
    requests: Vec<RequestId>,
    query: TreeQuery,
    list: TreeList,
    table: KvTable,
    /// The headers that describe this copy of the store.
    headers: Vec<(String, String)>,
}

impl LongLists {
    pub fn wake(&self) -> Time {
        if self.running.is_none() && self.queue.is_empty() { Time::MAX } else { Time::ZERO }
    }
}

impl Consul {
    /// Returns the list of a prefix if it is short, and otherwise queues the request.
    pub(super) fn list(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        request: &HttpRequest,
        prefix: &str,
    ) -> Option<HttpResponse> {
        let query = TreeQuery::of(request, prefix);
        if !self.long_lists.waiting.contains_key(&query) {
            if let Ok(Some(response)) | Err(response) = TreeList::of(&query).advance(&self.raft.state.kv, &query) {
                return Some(response);
            }
            self.long_lists.queue.push_back(query.clone());
        }

        self.long_lists.waiting.entry(query).or_default().push(id);
        io.hold(id, MAX_WAIT);
        None
    }

    /// Makes the next piece of the long lists.
    pub(in crate::consul) fn continue_lists(&mut self, io: &mut Io<Self>) {
        let Some(mut running) = self.long_lists.running.take().or_else(|| self.begin_list(io)) else { return };

        if let Ok(Some(mut response)) | Err(mut response) = running.list.advance(&running.table, &running.query) {
            response.headers.append(&mut running.headers);
            running.requests.iter().for_each(|id| io.reply(*id, response.clone()));
            io.discard(Box::new(running));
        } else {
            self.long_lists.running = Some(running);
        }
    }

    /// Begins the next list, unless its clients have left. The state is at least as recent as when they asked.
    fn begin_list(&mut self, io: &Io<Self>) -> Option<RunningList> {
        let query = self.long_lists.queue.pop_front()?;
        let may_wait = |id: &RequestId| id.node != io.me || io.is_waiting(*id);
        let requests = self.long_lists.waiting.remove(&query).filter(|requests| requests.iter().any(may_wait))?;

        let index = self.index(io, &Topic::Prefix(query.prefix.clone()));
        let headers = self.with_headers(io, query.is_stale, index, HttpResponse::ok("")).headers;
        Some(RunningList { requests, list: TreeList::of(&query), query, table: self.raft.state.kv.clone(), headers })
    }
}
