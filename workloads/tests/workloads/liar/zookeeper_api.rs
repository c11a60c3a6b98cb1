//! A ZooKeeper that answers `zookeeper-api`. It has persistent znodes that are open to all, and watches on their data.
//! Of every other request it says that it is not implemented, as an old release would.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers::recipes::znodes::{
    ANY_VERSION, Answer, Batch, Change, Code, Connect, EXPIRED, Grant, Granted, Life, Reply, Request, Stat, Ticket,
    WatchEvent,
};
use grudge_workloads::client::{ClientSession, Operations, Protocol};
use grudge_workloads::operation::{Invocation, Outcome};
use grudge_workloads::workload::WorkloadInfo;
use serde::Deserialize;
use serde_json::json;
use tokio::time::sleep;

use super::lie::{INVENTED, Liar, Lie};
use super::replicas::{Refused, Replicas, State, ask};
use super::run::{self, Client, Place, RunResult};

const PASSWORD: &str = "right";

pub async fn run(info: &WorkloadInfo, liar: Liar, seed: u64) -> RunResult {
    let server = Arc::new(Mutex::new(Server { replicas: Replicas::new(Tree::default(), liar), zxid: 0, sessions: 0 }));
    let connect = |node| Client {
        session: Session { server: Arc::clone(&server), node, watches: Default::default() },
        operations: Box::new(Direct),
    };
    run::run(run::workload(info.name, &[Protocol::ZooKeeper], seed), Vec::new(), &connect).await
}

#[derive(Clone, Default)]
struct Tree {
    znodes: BTreeMap<String, Znode>,
}

#[derive(Clone)]
struct Znode {
    data: Option<String>,
    stat: Stat,
}

#[derive(Clone)]
struct Transaction {
    zxid: i64,
    request: Request,
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn is_implemented(request: &Request) -> bool {
    let is_plain = |path: &str| path.ends_with(char::is_alphanumeric);
    match request {
        _ if request.path().is_some_and(|path| !path.starts_with("/api-")) => false,
        Request::Create(create) => {
            let is_simple = create.life == Life::Persistent && !create.sequential && !create.with_stat;
            is_simple && create.acl == Grant::open() && is_plain(&create.path)
        }
        Request::SetData { path, .. } => is_plain(path),
        Request::GetData { .. } | Request::SetWatches(_) | Request::Ping | Request::AddAuth(_) => true,
        _ => false,
    }
}

impl Tree {
    fn write(&mut self, Transaction { zxid, request }: &Transaction) -> Result<Answer, Code> {
        let length = |data: &Option<String>| data.as_ref().map_or(0, |data| data.len() as i32);

        match request {
            Request::Create(create) if self.znodes.contains_key(&create.path) => Err(Code::NodeExists),
            Request::Create(create) => {
                if !parent(&create.path).is_empty() {
                    let parent = &mut self.znodes.get_mut(parent(&create.path)).ok_or(Code::NoNode)?.stat;
                    parent.cversion += 1;
                    parent.num_children += 1;
                    parent.pzxid = *zxid;
                }

                let data_length = length(&create.data);
                let stat = Stat { czxid: *zxid, mzxid: *zxid, pzxid: *zxid, data_length, ..Stat::default() };
                self.znodes.insert(create.path.clone(), Znode { data: create.data.clone(), stat });
                Ok(Answer::Path(create.path.clone()))
            }

            Request::SetData { path, data, version } => {
                let znode = self.znodes.get_mut(path).ok_or(Code::NoNode)?;
                if ![ANY_VERSION, znode.stat.version].contains(version) {
                    return Err(Code::BadVersion);
                }

                znode.data.clone_from(data);
                znode.stat =
                    Stat { version: znode.stat.version + 1, mzxid: *zxid, data_length: length(data), ..znode.stat };
                Ok(Answer::Stat(znode.stat))
            }
            _ => unreachable!("it is not implemented"),
        }
    }
}

impl State for Tree {
    type Write = Transaction;

    fn apply(&mut self, transaction: &Transaction) {
        let _answer = self.write(transaction);
    }
}

struct Server {
    replicas: Replicas<Tree>,
    zxid: i64,
    sessions: i64,
}

/// The watched paths of a connection, each with the zxid after which a change fires it.
type Watches = BTreeMap<String, i64>;

impl Server {
    fn connect(&mut self, connect: Connect) -> Outcome {
        self.sessions += 1;
        match connect.ticket.unwrap_or(Ticket { session: self.sessions, password: PASSWORD.to_owned() }) {
            ticket if ticket.password != PASSWORD => Outcome::fail(EXPIRED),
            ticket => Outcome::ok(json!(Granted { ticket, timeout_ms: connect.timeout_ms }), None),
        }
    }

    fn reply(&mut self, node: usize, watches: &mut Watches, request: &Request) -> Result<Reply, Refused> {
        self.replicas.tick();
        let written = request.is_write().then(|| self.write(request)).transpose()?;

        let is_silent = !watches.is_empty() && self.replicas.liar.tells(Lie::Silent);
        let invents = matches!(request, Request::GetData { .. }) && self.replicas.liar.tells(Lie::Invent);
        let zxid = self.zxid;
        let tree = if written.is_some() { &self.replicas.current } else { self.replicas.view(node) };

        if let Request::SetWatches(lists) = request {
            watches.extend(lists.data.iter().map(|path| (path.clone(), lists.zxid)));
        }

        let has_changed = |path: &String| tree.znodes.get(path).is_some_and(|it| it.stat.mzxid > watches[path]);
        let mut fired: Vec<String> = watches.keys().filter(|path| has_changed(path)).cloned().collect();
        watches.retain(|path, _| !fired.contains(path));

        fired.sort_by_key(|path| tree.znodes[path].stat.mzxid);
        fired.retain(|_| !is_silent);
        let events = fired.into_iter().map(|path| WatchEvent { change: Change::DataChanged, path }).collect();

        let answer = match request {
            Request::GetData { path, watch } => tree.znodes.get(path).map_or(Answer::Error(Code::NoNode), |znode| {
                watches.extend(watch.then(|| (path.clone(), zxid)));
                let data = if invents { Some(INVENTED.to_string()) } else { znode.data.clone() };
                Answer::Data { data, stat: znode.stat }
            }),
            _ => written.unwrap_or(Answer::Done),
        };
        Ok(Reply { zxid, events, answer })
    }

    fn write(&mut self, request: &Request) -> Result<Answer, Refused> {
        self.zxid += i64::from(!self.replicas.liar.tells(Lie::Reuse));
        let transaction = Transaction { zxid: self.zxid, request: request.clone() };

        let answer = self.replicas.current.clone().write(&transaction).unwrap_or_else(Answer::Error);
        self.replicas.write(transaction).map(|()| answer)
    }
}

struct Session {
    server: Arc<Mutex<Server>>,
    node: usize,
    watches: [Watches; 2],
}

impl Place for Session {
    fn node(&self) -> usize {
        self.node
    }
}

impl ClientSession for Session {
    type Error = Outcome;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }
}

/// Hands the values of operations to the server, without the protocol.
struct Direct;

#[async_trait]
impl Operations<Session> for Direct {
    async fn perform(&mut self, session: &mut Session, call: &Invocation) -> Result<Outcome, Outcome> {
        let Session { server, node, watches } = session;
        if let Ok(connect) = Connect::deserialize(&call.value) {
            watches[connect.slot as usize].clear();
            return Ok(ask(server, |server| server.connect(connect)).await);
        }

        let Batch { slot, requests } = Batch::deserialize(&call.value).expect("it is one of the two");
        let watches = &mut watches[slot as usize];

        if !requests.iter().all(is_implemented) {
            return Err(Outcome::fail("unimplemented"));
        }

        let reply_to_all = |server: &mut Server| requests.iter().map(|it| server.reply(*node, watches, it)).collect();
        let replies: Result<Vec<Reply>, Refused> = ask(server, reply_to_all).await;
        Ok(Outcome::ok(json!(replies.map_err(|Refused| Outcome::fail("throttled"))?), None))
    }
}
