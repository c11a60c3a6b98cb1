//! Reads: their modes of consistency, and blocking queries.

use std::time::Duration;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{Index, ReplicatedLog};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::dns::DnsQuestion;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};

use super::listing::Listing;
use super::{Refusable, body, connect, intentions, kv, respond, session};
use crate::consul::authority::Day;
use crate::consul::state::{ConsulChange, Topic};
use crate::consul::{Consul, node_name};
use crate::replicated::LogNews;

/// The wait of a blocking query that names none.
const DEFAULT_WAIT: Duration = Duration::from_secs(300);
const MAX_WAIT: Duration = Duration::from_secs(600);
/// The time for which a read waits for the authority that it has proposed.
const FOUNDING_WAIT: Duration = Duration::from_secs(1);

/// The last response to a blocking query. A change wakes all who wait for it at once, and they share its bytes.
#[derive(Debug)]
pub(in crate::consul) struct SharedAnswer {
    request: HttpRequest,
    index: Index,
    response: HttpResponse,
}

/// Returns the parameters on which the body of a response depends.
fn selection(request: &HttpRequest) -> impl Iterator<Item = &(String, String)> {
    request.query.iter().filter(|(name, _)| !matches!(name.as_str(), "index" | "wait" | "token"))
}

/// Returns true if two reads have the same response in any state.
fn is_same_read(one: &HttpRequest, other: &HttpRequest) -> bool {
    one.route() == other.route() && selection(one).eq(selection(other)) && one.body == other.body
}

/// Returns the part of the state that a read depends on.
fn topic(request: &HttpRequest) -> Topic {
    match &request.route().1[..] {
        [_, "kv", key @ ..] if request.param("recurse").or(request.param("keys")).is_some() => {
            Topic::Prefix(key.join("/"))
        }
        [_, "kv", key @ ..] => Topic::Key(key.join("/")),
        [_, "txn"] => Topic::Prefix(String::new()),
        [_, "session", ..] => Topic::Sessions,
        [_, "connect", "ca", "roots"] | [_, "agent", "connect", "ca", "roots"] => Topic::Authority,
        [_, "agent", "connect", "ca", "leaf", _] => Topic::Leaves,
        [_, "connect", ..] | [_, "agent", "connect", ..] => Topic::Intentions,
        [_, "catalog" | "health", "service" | "connect" | "checks", name] => Topic::Service(name.to_lowercase()),
        _ => Topic::Catalog,
    }
}

pub(super) fn is_stale(request: &HttpRequest) -> bool {
    request.param("stale").or(request.param("cached")).is_some()
}

/// Returns the longest time for which a read may block.
pub(super) fn wait(request: &HttpRequest) -> Refusable<Duration> {
    let wait = request.param("wait").map(body::duration).transpose()?;
    Ok(wait.filter(|wait| !wait.is_zero()).unwrap_or(DEFAULT_WAIT).min(MAX_WAIT))
}

/// Returns the longest prefix of `key` that another text has, too, but never the whole of that text.
fn shared_prefix<'a>(key: &'a str, other: &str) -> Option<&'a str> {
    let shared = key.bytes().zip(other.bytes()).take_while(|(ours, theirs)| ours == theirs).count();
    (0..=shared.min(other.len().checked_sub(1)?)).rev().find_map(|end| key.get(..end))
}

impl Consul {
    /// Returns the value of `X-Consul-Index` for a topic.
    pub(super) fn index(&self, io: &Io<Self>, topic: &Topic) -> Index {
        // The leaves change every day, without an entry in the log.
        let days = if *topic == Topic::Leaves { Day::at(io.wall_ms()).0 } else { 0 };
        self.raft.state.index(topic) + days
    }

    /// Begins a read. A blocking one waits at the first node of this datacentre that it has reached.
    pub(super) fn query(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let topic = topic(request);

        // The authority is created when it is first needed, so a cluster that does not use it holds no key.
        if matches!(topic, Topic::Authority | Topic::Leaves) && self.raft.state.mesh.authority.is_none() {
            self.raft.propose(io.next_id(), &connect::found_authority(io))?;
            return self.block(io, id, request, Topic::Authority, FOUNDING_WAIT);
        }

        // A read waits only if its client has seen the topic's last change.
        if request.parsed("index")? < Some(self.index(io, &topic)) {
            return self.read(io, id, request);
        }

        self.block(io, id, request, topic, wait(request)?)
    }

    fn block(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        request: &HttpRequest,
        topic: Topic,
        wait: Duration,
    ) -> Handled {
        self.watchers.add(io, id, request, vec![topic], wait).map(|()| None)
    }

    /// Answers a read from this node's state. A long list gets its response later.
    pub(in crate::consul) fn answer(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        request: &HttpRequest,
    ) -> Option<HttpResponse> {
        if request.route().1 == ["grudge", "dns"] {
            let question = DnsQuestion::of(request);
            return Some(question.map_or_else(|refusal| refusal, |question| self.look_up(io, &question).into()));
        }

        let topic = topic(request);
        let index = self.index(io, &topic);
        let shared = self
            .shared_answer
            .as_ref()
            .filter(|shared| shared.index == index && is_same_read(&shared.request, request));

        let response = match (shared, &topic) {
            (Some(shared), _) => shared.response.clone(),
            (None, Topic::Prefix(prefix)) if request.route().1[1] == "kv" => self.list(io, id, request, prefix)?,
            (None, _) => self.render(io, id, request, &topic).unwrap_or_else(|refusal| refusal),
        };

        // A leaf depends on the agent that asks.
        if request.param("index").is_some() && topic != Topic::Leaves {
            self.shared_answer = Some(SharedAnswer { request: request.clone(), index, response: response.clone() });
        }

        Some(self.with_headers(io, is_stale(request), index, response))
    }

    pub(super) fn with_headers(
        &self,
        io: &Io<Self>,
        is_stale: bool,
        index: Index,
        response: HttpResponse,
    ) -> HttpResponse {
        // Clients bound the age of stale data by this. Any other read is as recent as the leader.
        let age = if is_stale { self.raft.log.since_leader(io.now) } else { Duration::ZERO };
        response
            .with("x-consul-index", index)
            .with("x-consul-knownleader", self.raft.log.leader().is_some())
            .with("x-consul-lastcontact", age.as_millis())
    }

    fn render(&self, io: &Io<Self>, id: RequestId, request: &HttpRequest, topic: &Topic) -> Refusable<HttpResponse> {
        let state = &self.raft.state;
        let (_, path) = request.route();

        let body = match (topic, &path[1..]) {
            (_, ["txn"]) => return kv::read_transaction(&state.kv, request),
            (Topic::Key(key), _) => return kv::read_key(&state.kv, key, request),
            (Topic::Sessions, _) => session::read(state, request)?,
            (Topic::Catalog | Topic::Service(_), path) => {
                Listing::new(&state.catalog, &node_name(io.me), request)?.read(path)?
            }
            (Topic::Authority, _) => return self.roots(request),
            (Topic::Leaves, [.., service]) => self.leaf(io, id.node, service)?,
            (_, ["connect", "intentions", rest @ ..]) => intentions::read(&state.mesh.intentions, rest, request)?,
            (_, ["agent", "connect", "authorize"]) => intentions::authorize(&state.mesh.intentions, request)?,
            _ => return Err(request.unknown()),
        };

        Ok(respond(request, &body))
    }

    /// Serves a read in the mode that it asks for.
    pub(super) fn read(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let falls_back = io.has_bug(Bug::ConsulStaleFallback) && self.raft.log.leader().is_none();
        let stale = is_stale(request);
        let consistent = request.param("consistent").is_some();

        // In the default mode the leader trusts that it still leads, which saves a round trip and may be wrong for a
        // short time.
        if stale || falls_back || (!consistent && self.raft.is_established()) {
            return Ok(self.answer(io, id, request));
        }

        // Only a single key is read at the leader: a list would make a message that grows with the state, and one
        // write would make a message for each blocking query that it wakes.
        let is_single = matches!(topic(request), Topic::Key(_)) && request.param("index").is_none();
        let is_for_leader = is_single && self.datacenters.is_local(id.node);

        // A consistent read waits for a read index. So does one at a new leader, which may not have applied all
        // committed writes yet.
        if consistent || !is_for_leader || (self.raft.log.is_leader() && id.node == io.me) {
            self.raft.expect(io, id);
            self.raft.read(id, request).map(|()| None)
        } else {
            self.forward(io, id, request)
        }
    }

    /// Serves blocking queries whose waits have ended.
    pub(in crate::consul) fn end_queries(&mut self, io: &mut Io<Self>) {
        for (id, request) in self.watchers.take_ended(io.now) {
            io.hold(id, Duration::ZERO);
            if let Ok(Some(response)) | Err(response) = self.read(io, id, &request) {
                io.reply(id, response);
            }
        }
    }

    /// Ends the waits of the blocking queries whose part of the state may have changed.
    pub(in crate::consul) fn wake_watchers(&mut self, now: Time, news: &LogNews<ConsulChange>) {
        // After a snapshot, anything may have changed. As in Consul, a query may return although nothing has.
        if news.restored || news.changes.iter().any(|change| matches!(change, ConsulChange::ManyDeleted(_))) {
            self.watchers.notify_all(now);
        }

        for change in &news.changes {
            let ConsulChange::Changed(topic) = change else { continue };

            self.watchers.notify(now, topic);
            if let Topic::Key(key) = topic {
                self.notify_prefixes(now, key);
            }
        }
    }

    /// Ends the waits for the prefixes of a key. It skips from one watched prefix to the next, so that the deletion of
    /// many long keys does not cost a search for each of their bytes.
    fn notify_prefixes(&mut self, now: Time, key: &str) {
        let mut bound = Some(key);
        while let Some(longest) = bound
            && let Some(topic) = self.watchers.last_topic_up_to(&Topic::Prefix(longest.to_owned()))
            && let Topic::Prefix(prefix) = &topic
        {
            if key.starts_with(prefix) {
                self.watchers.notify(now, &topic);
            }
            bound = shared_prefix(longest, prefix);
        }
    }
}
