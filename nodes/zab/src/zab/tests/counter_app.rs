//! A minimal state machine above the broadcast: it stores numbers in the order of their delivery.

use std::collections::BTreeMap;

use bytes::Bytes;
use grudge_nodes_core::replica::{ClientId, Input, NodeId, Output, Replica, ReplicaEvent, Time};
use grudge_nodes_core::storage::wal::Recovered;
use serde::{Deserialize, Serialize};

use crate::zab::{self, FollowerLink, Zab, ZabEffect, ZabMessage, ZabRecord, ZabStatus, Zxid};

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) zab: zab::ZabConfig,
    /// The number of this incarnation.
    pub(super) life: u64,
    /// The length of the log above which it takes a snapshot.
    pub(super) compact_above: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Broadcast a number.
    Add(u64),
    /// Reply after everything committed before has been delivered here.
    Sync,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The number was delivered here, at this zxid.
    Added { value: u64, zxid: Zxid },
    /// The last zxid delivered here, after a barrier.
    Synced(Zxid),
    /// No leader is known.
    Refused,
}

/// The origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Origin {
    node: NodeId,
    life: u64,
    client: ClientId,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Number {
    origin: Origin,
    value: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum App {
    Add(Number),
    Sync(ClientId),
    Synced(ClientId),
}

#[derive(Debug)]
enum SyncOrigin {
    Own(ClientId),
    Follower(FollowerLink, ClientId),
}

#[derive(Debug)]
pub(super) struct CounterApp {
    config: Config,
    zab: Zab,
    pub(super) values: Vec<u64>,
    tokens: u64,
    barriers: BTreeMap<u64, SyncOrigin>,
}

impl CounterApp {
    pub(super) fn delivered(&self) -> Zxid {
        self.zab.delivered()
    }

    /// Returns true if this peer is the given leader or in sync with it.
    pub(super) fn follows(&self, expected: NodeId) -> bool {
        match self.zab.status() {
            ZabStatus::Looking => false,
            ZabStatus::Following { leader, .. } => leader == expected,
            ZabStatus::Leading { .. } => self.config.zab.id == expected,
        }
    }

    fn request(&mut self, now: Time, client: ClientId, request: Request, effects: &mut Vec<ZabEffect>) -> bool {
        let leading = matches!(self.zab.status(), ZabStatus::Leading { .. });
        let origin = Origin { node: self.config.zab.id, life: self.config.life, client };
        match request {
            Request::Add(value) if leading => self.zab.propose(now, encode(&Number { origin, value }), effects).is_ok(),
            Request::Add(value) => {
                self.zab.tell_leader(now, encode(&App::Add(Number { origin, value })), effects).is_ok()
            }
            Request::Sync if leading => self.barrier(SyncOrigin::Own(client), effects),
            Request::Sync => self.zab.tell_leader(now, encode(&App::Sync(client)), effects).is_ok(),
        }
    }

    fn barrier(&mut self, origin: SyncOrigin, effects: &mut Vec<ZabEffect>) -> bool {
        self.tokens += 1;
        self.barriers.insert(self.tokens, origin);
        self.zab.barrier(self.tokens, effects).is_ok()
    }

    fn perform(&mut self, now: Time, effect: ZabEffect, more: &mut Vec<ZabEffect>, out: &mut Vec<Output<Self>>) {
        match effect {
            ZabEffect::Send { to, message } => out.push(Output::Send { to, message }),
            ZabEffect::Persist(records) => out.push(Output::Persist(records)),
            ZabEffect::Rewrite(records) => out.push(Output::Rewrite(records.into())),
            ZabEffect::Status(status) => out.push(Output::Event(status.into())),
            ZabEffect::Reached(point) => out.push(Output::Event(ReplicaEvent::Reached(point))),

            ZabEffect::Deliver { zxid, payload, .. } => {
                let digest = crc32fast::hash(&payload).into();
                out.push(Output::Event(ReplicaEvent::Applied { position: zxid.0, digest }));
                let Number { origin, value } = postcard::from_bytes(&payload).expect("only numbers are proposed");
                self.values.push(value);

                if (origin.node, origin.life) == (self.config.zab.id, self.config.life) {
                    out.push(Output::Reply { client: origin.client, reply: Reply::Added { value, zxid } });
                }
            }

            ZabEffect::Restore { zxid, state } => {
                self.values = postcard::from_bytes(&state).expect("states are lists of numbers");
                out.push(Output::Event(ReplicaEvent::Restored { position: zxid.0 }));
            }

            ZabEffect::FromFollower { link, app } => match postcard::from_bytes(&app).expect("an own message") {
                // A leader that has just stepped down refuses. The origin gets no reply, as in a real timeout.
                App::Add(number) => {
                    let _ = self.zab.propose(now, encode(&number), more);
                }
                App::Sync(client) => {
                    self.barrier(SyncOrigin::Follower(link, client), more);
                }
                App::Synced(_) => panic!("a follower sent a reply, which only a leader does"),
            },
            ZabEffect::FromLeader { app } => match postcard::from_bytes(&app).expect("an own message") {
                App::Synced(client) => {
                    out.push(Output::Reply { client, reply: Reply::Synced(self.zab.delivered()) });
                }
                App::Add(_) | App::Sync(_) => panic!("a leader sent a request, which only a follower does"),
            },
            ZabEffect::Confirmed { token } => match self.barriers.remove(&token).expect("a token is confirmed once") {
                SyncOrigin::Own(client) => {
                    out.push(Output::Reply { client, reply: Reply::Synced(self.zab.delivered()) })
                }
                SyncOrigin::Follower(link, client) => {
                    let _ = self.zab.tell_follower(now, link, encode(&App::Synced(client)), more);
                }
            },
        }
    }
}

fn encode(value: &impl Serialize) -> Bytes {
    postcard::to_vec(value).expect("plain values can be encoded").into()
}

impl Replica for CounterApp {
    type Config = Config;
    type Record = ZabRecord;
    type Message = ZabMessage;
    type Request = Request;
    type Reply = Reply;

    fn recover(config: Config, now: Time, Recovered { records, .. }: Recovered<ZabRecord>) -> Self {
        let zab = Zab::recover(config.zab.clone(), now, records);
        CounterApp { config, zab, values: Vec::new(), tokens: 0, barriers: BTreeMap::new() }
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>) {
        let mut effects = Vec::new();
        match input {
            Input::Tick => self.zab.step(now, zab::ZabInput::Tick, &mut effects),
            Input::Persisted(n) => self.zab.step(now, zab::ZabInput::Persisted(n), &mut effects),
            Input::Message { from, message } => {
                self.zab.step(now, zab::ZabInput::Message { from, message }, &mut effects);
            }

            Input::Request { client, request } => {
                if !self.request(now, client, request, &mut effects) {
                    out.push(Output::Reply { client, reply: Reply::Refused });
                }
            }
        }

        // An effect can call the broadcast again, and so cause further effects.
        while !effects.is_empty() {
            let mut more = Vec::new();
            for effect in effects {
                self.perform(now, effect, &mut more, out);
            }
            effects = more;
        }

        if self.zab.log_len() > self.config.compact_above {
            self.zab.compact(encode(&self.values), &mut effects);
            for effect in effects {
                self.perform(now, effect, &mut Vec::new(), out);
            }
        }
    }

    fn wake(&self) -> Time {
        self.zab.wake()
    }

    fn check(&self) -> Result<(), String> {
        self.zab.check()
    }
}
