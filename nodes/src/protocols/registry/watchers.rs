//! Requests that wait for a change: blocking queries and long polls.

use std::collections::{BTreeMap, BTreeSet};

use crate::replica::request_id::RequestId;
use crate::service::HttpRequest;

/// Waiting requests by their topics, so that a change costs only as much as the requests that it wakes.
#[derive(Debug)]
pub(super) struct Watchers<T> {
    requests: BTreeMap<RequestId, Watcher<T>>,
    topics: BTreeMap<T, BTreeSet<RequestId>>,
}

#[derive(Debug)]
struct Watcher<T> {
    topics: Vec<T>,
    request: HttpRequest,
}

impl<T: Clone + Ord> Watchers<T> {
    pub fn new() -> Watchers<T> {
        Watchers { requests: BTreeMap::new(), topics: BTreeMap::new() }
    }

    pub fn add(&mut self, id: RequestId, topics: Vec<T>, request: &HttpRequest) {
        for topic in &topics {
            self.topics.entry(topic.clone()).or_default().insert(id);
        }
        self.requests.insert(id, Watcher { topics, request: request.clone() });
    }

    /// Returns the requests that wait for a topic.
    pub fn of(&self, topic: &T) -> Vec<RequestId> {
        self.topics.get(topic).into_iter().flatten().copied().collect()
    }

    /// Returns the requests that wait for a topic, and lets no further change of it find them.
    pub fn take(&mut self, topic: &T) -> BTreeSet<RequestId> {
        self.topics.remove(topic).unwrap_or_default()
    }

    /// Returns the greatest topic up to this one for which a request waits.
    pub fn last_topic_up_to(&self, topic: &T) -> Option<T> {
        self.topics.range(..=topic).next_back().map(|(topic, _)| topic.clone())
    }

    pub fn all(&self) -> Vec<RequestId> {
        self.requests.keys().copied().collect()
    }

    /// Ends the wait of a request, and returns it. Returns `None` if the wait has ended before.
    pub fn remove(&mut self, id: RequestId) -> Option<HttpRequest> {
        let Watcher { topics, request } = self.requests.remove(&id)?;
        for topic in topics {
            if self.topics.get_mut(&topic).is_some_and(|waiting| waiting.remove(&id) && waiting.is_empty()) {
                self.topics.remove(&topic);
            }
        }

        Some(request)
    }
}
