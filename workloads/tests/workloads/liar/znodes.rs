//! Znodes that are swept, and persistent watches, behind the interface of ZooKeeper's clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_workloads::client::coordinator::Watching;
use grudge_workloads::client::zookeeper::{
    self, CreateMode, ErrorCode, MultiPart, Resumed, Stat, WatchKind, WatchReach, ZnodeApi, ZooKeeperApi,
    ZooKeeperError,
};
use grudge_workloads::client::{ClientSession, Effect, Protocol};
use grudge_workloads::workload::WorkloadInfo;
use tokio::time::{Instant, sleep};

use super::lie::{INVENTED, Liar, Lie};
use super::replicas::{Refused, Replicas, State, ask};
use super::run::{self, Client, Place, RunResult};

const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
const NODE_EXISTS: ErrorCode = ErrorCode(-110);
const THROTTLED: ErrorCode = ErrorCode(-127);

pub async fn run(info: &WorkloadInfo, liar: Liar, seed: u64) -> RunResult {
    let server = Server { replicas: Replicas::new(Tree::default(), liar), zxid: 0, next_sweep: Instant::now() };
    let server = Arc::new(Mutex::new(server));

    let connect = |node| Client {
        session: Session {
            server: Arc::clone(&server),
            node,
            watches: Vec::new(),
            told: BTreeMap::new(),
            events: Vec::new(),
        },
        operations: zookeeper::operations(info.name, info.program).expect("ZooKeeper has it"),
    };
    run::run(run::workload(info.name, &[Protocol::ZooKeeper], seed), Vec::new(), &connect).await
}

#[derive(Clone, Default)]
struct Tree(BTreeMap<String, Znode>);

#[derive(Clone)]
struct Znode {
    life: Life,
    version: i32,
    changed: Instant,
    has_had_child: bool,
}

#[derive(Clone, Copy)]
enum Life {
    Persistent,
    Container,
    Limited(Duration),
}

#[derive(Clone)]
enum Change {
    Create(String, Life),
    Set(String),
    Delete(String),
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

impl Tree {
    /// Returns the error of a change that is not possible.
    fn obstacle(&self, change: &Change) -> Option<ErrorCode> {
        let needed = match change {
            Change::Create(path, _) if self.0.contains_key(path) => return Some(NODE_EXISTS),
            Change::Create(path, _) => parent(path),
            Change::Set(path) | Change::Delete(path) => path,
        };
        (!needed.is_empty() && !self.0.contains_key(needed)).then_some(ErrorCode::NO_NODE)
    }

    /// Returns the paths of the znodes that have to be swept.
    fn due(&self) -> Vec<String> {
        let is_over = |znode: &Znode| match znode.life {
            Life::Persistent => false,
            Life::Container => znode.has_had_child,
            Life::Limited(ttl) => znode.changed.elapsed() > ttl,
        };
        let has_child = |path: &str| self.0.keys().any(|other| parent(other) == path);
        self.0.iter().filter(|(path, znode)| is_over(znode) && !has_child(path)).map(|(path, _)| path.clone()).collect()
    }
}

impl State for Tree {
    type Write = Change;

    fn apply(&mut self, change: &Change) {
        match change {
            _ if self.obstacle(change).is_some() => {}
            Change::Create(path, life) => {
                self.0.insert(
                    path.clone(),
                    Znode { life: *life, version: 0, changed: Instant::now(), has_had_child: false },
                );
                self.0.entry(parent(path).to_owned()).and_modify(|parent| parent.has_had_child = true);
            }
            Change::Set(path) => {
                let znode = self.0.get_mut(path).expect("nothing is in the way");
                znode.version += 1;
                znode.changed = Instant::now();
            }
            Change::Delete(path) => drop(self.0.remove(path)),
        }
    }
}

struct Server {
    replicas: Replicas<Tree>,
    zxid: i64,
    next_sweep: Instant,
}

impl Server {
    fn tick(&mut self) {
        self.replicas.tick();
        if Instant::now() >= self.next_sweep {
            self.next_sweep = Instant::now() + SWEEP_INTERVAL;
            self.replicas.current.due().into_iter().for_each(|path| self.replicas.apply(Change::Delete(path)));
        }
    }

    fn change(&mut self, change: Change) -> Result<Stat, ErrorCode> {
        self.tick();
        if let Some(error) = self.replicas.current.obstacle(&change) {
            return Err(error);
        }

        // Clients are told the zxid only of a change of data.
        let is_reused = matches!(change, Change::Set(_)) && self.replicas.liar.tells(Lie::Reuse);
        self.zxid += i64::from(!is_reused);
        self.replicas.write(change).map_err(|Refused| THROTTLED)?;
        Ok(Stat { czxid: 0, mzxid: self.zxid, version: 0 })
    }

    /// Returns the version of each znode that a node has.
    fn versions(&mut self, node: usize) -> BTreeMap<String, i32> {
        self.tick();
        self.replicas.view(node).0.iter().map(|(path, znode)| (path.clone(), znode.version)).collect()
    }
}

struct Session {
    server: Arc<Mutex<Server>>,
    node: usize,
    /// The paths below which it gets events.
    watches: Vec<String>,
    /// The version of each znode up to which it has got them.
    told: BTreeMap<String, i32>,
    events: Vec<String>,
}

impl Session {
    async fn change(&self, effect: Effect, change: Change) -> Result<Stat, ZooKeeperError> {
        ask(&self.server, |server| server.change(change)).await.map_err(|code| ZooKeeperError::Code(effect, code))
    }

    /// Takes an event for each version of a watched znode that is new to it.
    fn notify(&mut self, versions: &BTreeMap<String, i32>) {
        let watched = versions.iter().filter(|(path, _)| self.watches.iter().any(|watch| path.starts_with(watch)));
        for (path, version) in watched {
            let told = self.told.entry(path.clone()).or_insert(*version);
            self.events.extend((*told..*version).map(|_| path.clone()));
            *told = (*told).max(*version);
        }
    }
}

impl Place for Session {
    fn node(&self) -> usize {
        self.node
    }
}

impl ClientSession for Session {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }
}

impl ZnodeApi for Session {
    async fn create(
        &mut self,
        effect: Effect,
        path: &str,
        _: &[u8],
        _: CreateMode,
    ) -> Result<(String, Stat), ZooKeeperError> {
        Ok((path.to_owned(), self.change(effect, Change::Create(path.to_owned(), Life::Persistent)).await?))
    }

    async fn set_data(&mut self, path: &str, _: &[u8], _: Option<i32>) -> Result<Stat, ZooKeeperError> {
        self.change(Effect::Write, Change::Set(path.to_owned())).await
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        let node = self.node;
        let has_watches = !self.watches.is_empty();
        let (versions, invents, is_silent) = ask(&self.server, |server| {
            let is_silent = has_watches && server.replicas.liar.tells(Lie::Silent);
            (server.versions(node), server.replicas.liar.tells(Lie::Invent), is_silent)
        })
        .await;

        if !is_silent {
            self.notify(&versions);
        }
        let version = if invents { Some(INVENTED as i32) } else { versions.get(path).copied() };
        let version = version.ok_or(ZooKeeperError::Code(Effect::None, ErrorCode::NO_NODE))?;
        Ok((Vec::new(), Stat { czxid: 0, mzxid: 0, version }))
    }
}

/// The answer to the requests that these workloads do not make.
fn unimplemented<T>() -> Result<T, ZooKeeperError> {
    Err(ZooKeeperError::Code(Effect::None, ErrorCode(-6)))
}

impl ZooKeeperApi for Session {
    async fn create_swept(&mut self, path: &str, ttl: Option<Duration>) -> Result<(), ZooKeeperError> {
        let life = ttl.map_or(Life::Container, Life::Limited);
        self.change(Effect::Write, Change::Create(path.to_owned(), life)).await.map(drop)
    }

    async fn delete(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.change(Effect::Write, Change::Delete(path.to_owned())).await.map(drop)
    }

    async fn add_watch(&mut self, path: &str, _: WatchReach) -> Result<(), ZooKeeperError> {
        self.watches.push(path.to_owned());
        Ok(())
    }

    fn earlier_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.events)
    }

    async fn sync_with_quorum(&mut self, _: &str) -> Result<(), ZooKeeperError> {
        Ok(())
    }

    /// The session goes on, since none of its requests can be under way.
    fn abandon(&mut self) {}

    async fn multi(&mut self, _: &[MultiPart]) -> Result<Option<i64>, ZooKeeperError> {
        unimplemented()
    }

    async fn reconfigure(&mut self, _: &str, _: i64) -> Result<(), ZooKeeperError> {
        unimplemented()
    }

    async fn children(&mut self, _: &str, _: Watching) -> Result<Vec<String>, ZooKeeperError> {
        unimplemented()
    }

    async fn sync(&mut self, _: &str) -> Result<(), ZooKeeperError> {
        unimplemented()
    }

    async fn watch_data(&mut self, _: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        unimplemented()
    }

    async fn watch_node(&mut self, _: &str) -> Result<(), ZooKeeperError> {
        unimplemented()
    }

    async fn set_watches(&mut self, _: i64, _: WatchKind, _: &[String]) -> Result<(), ZooKeeperError> {
        unimplemented()
    }

    async fn event(&mut self, _: Duration) -> Result<Option<String>, ZooKeeperError> {
        unimplemented()
    }

    async fn resume(&mut self) -> Result<Resumed, ZooKeeperError> {
        unimplemented()
    }

    fn session_timeout(&mut self) -> Duration {
        Duration::MAX
    }

    fn keep_session(&mut self) -> i64 {
        0
    }
}
