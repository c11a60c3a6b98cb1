//! SWIM by itself, with an HTTP API.
//!
//! | request | response |
//! |---|---|
//! | `GET /members` | the node's view: `{"n1": "alive", "n2": "suspect", "n3": "dead", "n4": "left"}` |
//! | `POST /join`, `POST /leave` | 200 once another member knows it |

use std::collections::BTreeMap;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::{NodeId, Time};
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Service};
use serde_json::{Value, json};

use super::{Gossip, Health, MemberState, Swim, SwimTimer};

#[derive(Debug)]
pub(crate) struct SwimService {
    me: NodeId,
    swim: Swim,
    /// The requests for the last join or leave, until another member knows of it.
    waiting: Vec<RequestId>,
    /// The other nodes that the log has as left. Nobody else would know that after all members have restarted.
    departed: BTreeMap<NodeId, MemberState>,
}

fn note_state(departed: &mut BTreeMap<NodeId, MemberState>, node: NodeId, state: MemberState) {
    match state.health {
        Health::Left => departed.insert(node, state),
        _ => departed.remove(&node),
    };
}

impl SwimService {
    /// Joins the group with [`Health::Alive`], or leaves it with [`Health::Left`].
    fn announce(&mut self, io: &mut Io<Self>, id: RequestId, health: Health) {
        if self.swim.members[&io.me].health != health {
            // These requests have had their effect here, but others may never learn of it.
            for overtaken in self.waiting.drain(..) {
                io.reply(overtaken, HttpResponse::text(504, "overtaken"));
            }

            // A node that has left must not be back after a restart, so the news waits for the record.
            self.swim.change_own_state(io, health);
            io.persist([(io.me, self.swim.members[&io.me])]);
        }

        self.swim.announce(io);
        self.waiting.retain(|id| io.is_waiting(*id));
        self.waiting.push(id);
    }

    /// Logs that another node has left, or has come back.
    fn record_departures(&mut self, io: &mut Io<Self>) {
        for (&node, &state) in self.swim.members.iter().filter(|(node, _)| **node != self.me) {
            let logged = self.departed.get(&node);
            let is_news = state > *logged.unwrap_or(&MemberState::STRANGER);

            if is_news && (state.health == Health::Left || logged.is_some()) {
                note_state(&mut self.departed, node, state);
                io.persist([(node, state)]);
            }
        }
    }

    fn view(&self) -> Value {
        // A node outside the group gets no news, so it speaks only for itself.
        if self.swim.has_left(self.me) {
            return json!({ self.me.to_string(): Health::Left });
        }

        self.swim.view().map(|(node, health)| (node.to_string(), json!(health))).collect()
    }
}

impl Service for SwimService {
    type Message = Gossip;
    /// The state of a node after it has joined or left.
    type Record = (NodeId, MemberState);
    type Timer = SwimTimer;

    fn recover(io: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String> {
        let founders = io.config.node_count("founders")?;
        let mut swim = Swim::with_founders(io, founders);

        let mut departed = BTreeMap::new();
        for (node, state) in records {
            if node == io.me {
                swim.spread(io, node, state);
            } else if io.nodes.contains(&node) {
                note_state(&mut departed, node, state);
            }
        }
        swim.members.extend(&departed);

        Ok(SwimService { me: io.me, swim, waiting: Vec::new(), departed })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        if let Some((name, _)) = request.query.first() {
            return Err(HttpResponse::bad_request(format!("there is no parameter `{name}`")));
        }

        let (method, path) = request.route();
        match (method, &path[..]) {
            ("GET", ["members"]) => return Ok(Some(HttpResponse::json(self.view()))),
            ("POST", ["join"]) => self.announce(io, id, Health::Alive),
            ("POST", ["leave"]) => self.announce(io, id, Health::Left),
            _ => return Err(request.unknown()),
        }

        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, gossip: Gossip) {
        self.swim.receive(io, from, gossip);
    }

    fn timer(&mut self, io: &mut Io<Self>, timer: SwimTimer) {
        if matches!(timer, SwimTimer::Period) {
            // An announcement may be lost, or go to nodes that are no members. It is repeated while a client waits.
            self.waiting.retain(|id| io.is_waiting(*id));
            if !self.waiting.is_empty() {
                self.swim.announce(io);
            }
        }

        self.swim.timer(io, timer);
    }

    fn settle(&mut self, io: &mut Io<Self>) -> Time {
        self.record_departures(io);

        if self.swim.is_announced {
            for id in self.waiting.drain(..) {
                io.reply(id, HttpResponse::ok(""));
            }
        }

        Time::MAX
    }

    fn checkpoint(&self) -> Option<Vec<Self::Record>> {
        Some(self.departed.clone().into_iter().chain([(self.me, self.swim.members[&self.me])]).collect())
    }
}
