//! Requests that wait for a change: blocking queries and long polls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io, Service};

use super::READS_PER_STEP;

/// The size of the waiting requests beyond which further ones get 503.
const MAX_BYTES: usize = 256 << 20;
/// The bytes that count for a request, and for each of its topics, beside its text.
const ENTRY_BYTES: usize = 256;

/// Waiting requests by their topics, so that a change costs only as much as the requests that it wakes.
#[derive(Debug)]
pub(super) struct Watchers<T> {
    requests: BTreeMap<RequestId, Watcher<T>>,
    topics: BTreeMap<T, BTreeSet<RequestId>>,
    /// The end of each wait, the earliest first.
    ends: BTreeSet<(Time, RequestId)>,
    bytes: usize,
}

#[derive(Debug)]
struct Watcher<T> {
    topics: Vec<T>,
    request: HttpRequest,
    end: Time,
}

impl<T> Watcher<T> {
    fn size(&self) -> usize {
        self.request.size() + (1 + self.topics.len()) * ENTRY_BYTES
    }
}

impl<T: Clone + Ord> Watchers<T> {
    pub fn new() -> Watchers<T> {
        Watchers { requests: BTreeMap::new(), topics: BTreeMap::new(), ends: BTreeSet::new(), bytes: 0 }
    }

    /// Lets a request wait until one of its topics changes, and at most for so long.
    pub fn add(
        &mut self,
        io: &mut Io<impl Service>,
        id: RequestId,
        request: &HttpRequest,
        topics: Vec<T>,
        wait: Duration,
    ) -> Result<(), HttpResponse> {
        self.remove(id);
        let watcher = Watcher { topics, request: request.clone(), end: io.now + wait };
        if self.bytes + watcher.size() > MAX_BYTES {
            return Err(HttpResponse::unavailable("overloaded"));
        }

        for topic in &watcher.topics {
            self.topics.entry(topic.clone()).or_default().insert(id);
        }
        self.bytes += watcher.size();
        self.ends.insert((watcher.end, id));
        self.requests.insert(id, watcher);

        io.hold(id, wait);
        Ok(())
    }

    /// Ends the waits for a topic.
    pub fn notify(&mut self, now: Time, topic: &T) {
        for id in self.topics.remove(topic).unwrap_or_default() {
            let Some(watcher) = self.requests.get_mut(&id) else { continue };

            self.ends.remove(&(watcher.end, id));
            watcher.end = watcher.end.min(now);
            self.ends.insert((watcher.end, id));
        }
    }

    pub fn notify_all(&mut self, now: Time) {
        while let Some(topic) = self.topics.keys().next().cloned() {
            self.notify(now, &topic);
        }
    }

    /// Returns the greatest topic up to this one for which a request waits.
    pub fn last_topic_up_to(&self, topic: &T) -> Option<T> {
        self.topics.range(..=topic).next_back().map(|(topic, _)| topic.clone())
    }

    /// Takes the requests whose waits have ended, as many as one step may answer.
    pub fn take_ended(&mut self, now: Time) -> Vec<(RequestId, HttpRequest)> {
        let ended = self.ends.iter().take_while(|(end, _)| *end <= now).take(READS_PER_STEP);
        let ended: Vec<RequestId> = ended.map(|(_, id)| *id).collect();
        ended.into_iter().filter_map(|id| Some((id, self.remove(id)?))).collect()
    }

    /// Returns the time at which the next wait ends.
    pub fn wake(&self) -> Time {
        self.ends.first().map_or(Time::MAX, |(end, _)| *end)
    }

    /// Forgets a request, and returns it if it has waited.
    pub fn remove(&mut self, id: RequestId) -> Option<HttpRequest> {
        let watcher = self.requests.remove(&id)?;
        self.bytes -= watcher.size();
        self.ends.remove(&(watcher.end, id));

        for topic in watcher.topics {
            if self.topics.get_mut(&topic).is_some_and(|waiting| waiting.remove(&id) && waiting.is_empty()) {
                self.topics.remove(&topic);
            }
        }

        Some(watcher.request)
    }
}
