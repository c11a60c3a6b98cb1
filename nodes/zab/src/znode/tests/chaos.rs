//! Clusters under random faults, checked by their clients: servers with the same zxid have the same state, a session
//! never reads backwards, a sync is never stale, watches fire before the change can be read, and acknowledged writes
//! persist.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::runtime::sim::{Chaos, SimOptions, Violation, World, expect_violation, for_each_seed};
use grudge_testing::seeds;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::zab::tests::failpoint_faults::FailpointFaults;
use crate::znode::{ZkConfig, ZkReplica};

const STEP: Duration = Duration::from_millis(10);
const CHAOS_DURATION: Duration = Duration::from_secs(12);
/// Time without a reply after which a client connects to another server.
const REPLY_TIMEOUT: Duration = Duration::from_millis(1500);
const SESSION_TIMEOUT_MS: u32 = 2000;
const REGISTER: &str = "/register";
/// Probability, in each step, that an idle client connects to another server.
const HOP_PROBABILITY: f64 = 0.005;
/// Probability, in each step, that a failpoint is armed, in runs with faults at failpoints.
const FAILPOINT_PROBABILITY: f64 = 0.015;
/// The two nodes that one multi creates.
const LEFT: fn(usize) -> String = |pair| format!("/left-{pair}");
const RIGHT: fn(usize) -> String = |pair| format!("/right-{pair}");

fn world(seed: u64, nodes: u64, bugs: &[Bug]) -> World<ZkReplica> {
    let peers: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
    let bugs = bugs.to_vec();
    let has_bugs = !bugs.is_empty();
    let configure = move |id: NodeId, incarnation| {
        let zab = zab::ZabConfig { bugs: bugs.clone(), retain: 20, ..zab::ZabConfig::new(id, peers.clone()) };
        let snap_count = if seed.is_multiple_of(2) { 40 } else { 100_000 };
        let piece_bytes = if seed.is_multiple_of(4) { 200 } else { grudge_nodes_core::storage::snapshot::PIECE_BYTES };
        ZkConfig { snap_count, piece_bytes, ..ZkConfig::new(zab, 1_700_000_000_000, seed ^ (id.0 << 32) ^ incarnation) }
    };

    // The tests of planted bugs show what a loss leads to.
    let mut world = World::new(seed, configure, SimOptions::nodes(nodes));
    if has_bugs {
        world.tolerate_forgetting();
    }
    world
}

/// Returns the first two servers that have applied the same log and differ.
fn difference(world: &World<ZkReplica>) -> Option<(NodeId, NodeId)> {
    let mut digests: BTreeMap<i64, (NodeId, u64)> = BTreeMap::new();
    world.live().into_iter().find_map(|(id, replica)| {
        let digest = replica.digest();
        let (first, known) = *digests.entry(replica.zxid()).or_insert((id, digest));
        (known != digest).then_some((first, id))
    })
}

/// A request that waits for its answer.
#[derive(Debug)]
enum Pending {
    Set,
    Create,
    /// Two nodes by one multi.
    Pair,
    /// All sets of the register acknowledged before it must be visible after it.
    Sync {
        floor: i64,
    },
    /// The floor of the sync before it, if there is one.
    Get {
        floor: i64,
        watch: bool,
    },
    Other,
}

#[derive(Default)]
struct Session {
    connection: Option<ClientId>,
    connected: bool,
    identity: Option<(SessionId, Password)>,
    last_zxid: i64,
    pending: VecDeque<(i32, Pending)>,
    next_xid: i32,
    last_heard: Time,
    /// Time at which the last acknowledged write was sent: the leader has renewed the session later than that.
    written: Option<Time>,
    sent: BTreeMap<i32, Time>,
    /// The client has requested the end of the session, maybe without effect.
    closing: bool,
    /// The zxid of the version of the register for whose change a watch is armed.
    watching: Option<i64>,
}

struct Clients {
    rng: ChaCha8Rng,
    sessions: Vec<Session>,
    /// The highest zxid of an acknowledged set of the register.
    last_set: i64,
    created: BTreeSet<String>,
    answers: usize,
    /// Number of multis sent, each of which creates a pair of nodes.
    pairs: usize,
    /// The first broken guarantee.
    violation: Option<String>,
}

impl Clients {
    fn new(seed: u64) -> Clients {
        let sessions = (0..6).map(|_| Session::default()).collect();
        let rng = ChaCha8Rng::seed_from_u64(seed);
        Clients { rng, sessions, last_set: 0, created: BTreeSet::new(), answers: 0, pairs: 0, violation: None }
    }

    fn act(&mut self, world: &mut World<ZkReplica>) {
        for at in 0..self.sessions.len() {
            let session = &mut self.sessions[at];
            match session.connection {
                None => self.connect(at, world),
                Some(client) if world.now() > session.last_heard + REPLY_TIMEOUT => {
                    world.request_as(client, ZkRequest::Disconnected);
                    session.disconnect();
                }
                Some(client)
                    if session.connected && session.pending.is_empty() && self.rng.random_bool(HOP_PROBABILITY) =>
                {
                    world.request_as(client, ZkRequest::Disconnected);
                    session.disconnect();
                }
                Some(client) if session.connected && session.pending.len() < 4 && self.rng.random_bool(0.3) => {
                    self.ask(at, client, world);
                }
                Some(_) => {}
            }
        }
    }

    fn connect(&mut self, at: usize, world: &mut World<ZkReplica>) {
        let ids = world.ids();
        let node = ids[self.rng.random_range(0..ids.len())];
        let session = &mut self.sessions[at];
        let resume = session.identity;
        let connect = Connect { last_zxid_seen: session.last_zxid, timeout_ms: SESSION_TIMEOUT_MS as i32, resume };

        session.last_heard = world.now();
        session.connection = Some(world.request(node, ZkRequest::Connect(connect)));
    }

    fn ask(&mut self, at: usize, client: ClientId, world: &mut World<ZkReplica>) {
        let floor = self.last_set;
        let requests = match self.rng.random_range(0..11) {
            0..3 => vec![(Pending::Set, set(REGISTER, "v"))],
            3 => vec![(Pending::Create, create("/p-", CreateMode::PersistentSequential))],
            4 => vec![(Pending::Create, create("/e-", CreateMode::EphemeralSequential))],
            5..7 => vec![
                (Pending::Sync { floor }, ClientOp::Sync { path: REGISTER.into() }),
                (Pending::Get { floor, watch: false }, get(REGISTER, false)),
            ],
            7 => vec![(Pending::Get { floor: 0, watch: true }, get(REGISTER, true))],
            8 => vec![(Pending::Get { floor: 0, watch: false }, get(REGISTER, false)), (Pending::Other, ping())],
            9 => {
                self.pairs += 1;
                let pair = [LEFT, RIGHT].map(|side| create_op(&side(self.pairs), CreateMode::Persistent));
                vec![(Pending::Pair, ClientOp::Write(WriteOp::Multi(pair.into())))]
            }
            _ if self.rng.random_bool(0.1) => vec![(Pending::Other, ClientOp::Write(WriteOp::CloseSession))],
            _ => vec![(Pending::Other, create(REGISTER, CreateMode::Persistent))],
        };

        for (asked, op) in requests {
            self.sessions[at].ask(world, client, asked, op);
        }
    }

    fn listen(&mut self, world: &mut World<ZkReplica>) -> Result<(), Violation> {
        for replied in world.take_replies() {
            let Some(at) = self.sessions.iter().position(|session| session.connection == Some(replied.client)) else {
                continue;
            };
            let session = &mut self.sessions[at];
            session.last_heard = world.now();

            match replied.reply {
                ZkReply::Connected { session: id, password, .. } => {
                    if let Some(identity) = session.identity {
                        require(&mut self.violation, identity == (id, password), || {
                            "another session than the one that was asked for".to_owned()
                        });
                    }

                    session.identity = Some((id, password));
                    session.connected = true;

                    // Watches end with their connection, so the client sets them again.
                    if session.watching.is_some() {
                        let data = vec![REGISTER.to_owned()];
                        let watches = SetWatches { relative_zxid: session.last_zxid, data, ..SetWatches::default() };
                        session.ask(
                            world,
                            replied.client,
                            Pending::Other,
                            ClientOp::Local(LocalOp::SetWatches(watches)),
                        );
                    }
                }

                ZkReply::Expired => {
                    // A session lives for its timeout after the last acknowledged write, unless the client has closed
                    // it.
                    let alive = session
                        .written
                        .filter(|_| !session.closing)
                        .map(|sent| sent + Duration::from_millis(SESSION_TIMEOUT_MS.into()));

                    require(&mut self.violation, alive <= Some(world.now()), || {
                        format!("expired early: alive until {alive:?}, now {:?}", world.now())
                    });
                    *session = Session::default();
                }

                ZkReply::Close => session.disconnect(),

                ZkReply::Event { kind: EventKind::DataChanged, path } if path == REGISTER => {
                    require(&mut self.violation, session.watching.take().is_some(), || {
                        "an event that no watch waits for".to_owned()
                    });
                }

                ZkReply::Answer { xid, zxid, result } => {
                    self.answers += 1;
                    self.answered(at, xid, zxid, result);
                }

                ZkReply::Event { kind, path } => {
                    require(&mut self.violation, false, || {
                        format!("an event for a change that no client made: {kind:?} {path}")
                    });
                }

                ZkReply::Status(_) | ZkReply::Details(_) | ZkReply::ConnectedReadOnly { .. } => {
                    panic!("nobody asked for {:?}", replied.reply)
                }
            }
        }

        self.violation.as_ref().map_or(Ok(()), |what| Err(world.violation(what.clone())))
    }

    fn answered(&mut self, at: usize, xid: i32, zxid: i64, result: Result<OpResult, ErrorCode>) {
        let session = &mut self.sessions[at];
        let (expected, asked) = session.pending.pop_front().expect("an answer without a question");
        assert_eq!(xid, expected, "answers come in order");

        let seen = session.last_zxid;
        require(&mut self.violation, zxid >= seen, || format!("backwards: {zxid:#x} is answered after {seen:#x}"));
        session.last_zxid = zxid;

        let sent = session.sent.remove(&xid);
        match (asked, result) {
            (Pending::Set, Ok(OpResult::Stat(stat))) => {
                assert_eq!(stat.mzxid, zxid);
                self.last_set = self.last_set.max(zxid);
                session.written = sent;
            }

            (Pending::Create, Ok(OpResult::Path(path))) => {
                if path.starts_with("/p-") {
                    self.created.insert(path);
                }
                session.written = sent;
            }

            (Pending::Pair, Ok(OpResult::Multi(_) | OpResult::MultiFailed(_))) => session.written = sent,

            (Pending::Sync { floor }, Ok(OpResult::Path(_))) => {
                require(&mut self.violation, zxid >= floor, || "a sync in the past".to_owned());
            }

            (Pending::Get { floor, watch }, Ok(OpResult::Data(_, stat))) => {
                require(&mut self.violation, stat.mzxid >= floor, || {
                    format!("read {:#x} behind a sync, but {floor:#x} was answered", stat.mzxid)
                });

                let unchanged = session.watching.is_none_or(|seen| stat.mzxid == seen);
                require(&mut self.violation, unchanged, || "a change was read before its event arrived".to_owned());

                if watch {
                    session.watching = Some(stat.mzxid);
                }
            }

            (Pending::Get { floor, .. }, Err(ErrorCode::NoNode)) => {
                require(&mut self.violation, floor == 0, || "the register is gone".to_owned());
            }

            (Pending::Set, Err(ErrorCode::NoNode)) | (Pending::Other, _) => {}

            (_, Err(ErrorCode::SessionExpired)) => {}

            (asked, result) => panic!("{asked:?} is answered by {result:?}"),
        }
    }
}

/// Records the first guarantee that does not hold.
fn require(violation: &mut Option<String>, holds: bool, what: impl FnOnce() -> String) {
    if !holds && violation.is_none() {
        *violation = Some(what());
    }
}

impl Session {
    fn ask(&mut self, world: &mut World<ZkReplica>, client: ClientId, asked: Pending, op: ClientOp) {
        self.next_xid += 1;
        if self.pending.is_empty() {
            self.last_heard = world.now();
        }

        self.pending.push_back((self.next_xid, asked));
        self.sent.insert(self.next_xid, world.now());
        self.closing |= op == ClientOp::Write(WriteOp::CloseSession);
        world.request_as(client, ZkRequest::Op { xid: self.next_xid, op });
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.connected = false;
        self.pending.clear();
        self.sent.clear();
    }
}

/// Runs clients with random faults, then without. In the end all servers must have the same state, with every
/// acknowledged write. Returns the number of answers.
fn scenario(seed: u64, nodes: u64, failpoint_probability: f64, bugs: &[Bug]) -> Result<usize, Violation> {
    let mut world = world(seed, nodes, bugs);
    let mut clients = Clients::new(seed);
    let mut rounds = 0;
    let mut failpoints = FailpointFaults::new(seed, failpoint_probability, CHAOS_DURATION);
    world.chaos(Chaos::until(CHAOS_DURATION));

    while world.now() < CHAOS_DURATION {
        failpoints.act(&mut world);
        clients.act(&mut world);
        world.run_for(STEP)?;
        clients.listen(&mut world)?;
        rounds += 1;

        // A digest costs more than a step. Checking it now and then is enough, since a difference persists.
        if rounds % 20 == 0
            && let Some((one, other)) = difference(&world)
        {
            return Err(world.violation(format!("{one} and {other} have applied the same and differ")));
        }
    }

    // Once the faults have ended, the cluster must acknowledge a write again.
    world.calm();
    let end = world.now() + Duration::from_secs(20);
    let set_before = clients.last_set;
    while clients.last_set == set_before && world.now() < end {
        clients.act(&mut world);
        world.run_for(STEP)?;
        clients.listen(&mut world)?;
    }

    if clients.last_set == set_before {
        return Err(world.violation("liveness: no set was answered in the calm".to_owned()));
    }

    // Without requests the sessions expire, and their ephemeral nodes with them.
    world.run_for(Duration::from_secs(20))?;
    if let Some((one, other)) = difference(&world) {
        return Err(world.violation(format!("{one} and {other} differ in the end")));
    }

    for (id, replica) in world.live() {
        let tree = &replica.service().state().tree;
        if tree.ephemeral_count() > 0 || !replica.service().state().sessions.is_empty() {
            return Err(world.violation(format!("{id} keeps sessions of clients that fell silent")));
        }
        if let Some(lost) = clients.created.iter().find(|path| tree.stat(path).is_none()) {
            return Err(world.violation(format!("{id} lost {lost}")));
        }

        let half = |pair: &usize| tree.stat(&LEFT(*pair)).is_some() != tree.stat(&RIGHT(*pair)).is_some();
        if let Some(pair) = (1..=clients.pairs).find(half) {
            return Err(world.violation(format!("{id} has half of the multi that created pair {pair}")));
        }
    }

    Ok(clients.answers)
}

#[test]
fn three_servers_keep_their_promises_under_all_faults() {
    for_each_seed(seeds(0..60), |seed| scenario(seed, 3, 0.0, &[]).map(drop));
}

#[test]
fn five_servers_keep_their_promises_under_all_faults() {
    for_each_seed(seeds(1_000..1_030), |seed| scenario(seed, 5, 0.0, &[]).map(drop));
}

#[test]
fn servers_keep_their_promises_under_faults_at_points() {
    for_each_seed(seeds(2_000..2_030), |seed| scenario(seed, 3, FAILPOINT_PROBABILITY, &[]).map(drop));
    for_each_seed(seeds(3_000..3_020), |seed| scenario(seed, 5, FAILPOINT_PROBABILITY, &[]).map(drop));
}

#[test]
fn chaos_leaves_enough_time_for_work() {
    let answers = scenario(1, 3, 0.0, &[]).expect("seed 1 is one of the seeds above");
    assert!(answers > 300, "only {answers} answers");
}

/// Checks that a seeded bug is found. With the same seeds, correct servers pass.
fn assert_found(bug: Bug, seen_as: &[&str]) {
    let violation = expect_violation(0..60, |seed| scenario(seed, 3, 0.0, &[bug]).map(drop));
    assert!(seen_as.iter().any(|words| violation.what.contains(words)), "{violation}");
}

#[test]
fn ephemerals_kept_by_a_replayed_close_are_found() {
    assert_found(Bug::ZabEphemeralReplay, &["has a state", "differ", "keeps sessions"]);
}

#[test]
fn a_snapshot_in_the_middle_of_a_multi_is_found() {
    assert_found(Bug::ZabMultiZxid, &["has a state", "differ", "half of the multi"]);
}

#[test]
fn a_session_that_reads_backwards_is_found() {
    assert_found(Bug::ZabStaleConnect, &["backwards"]);
}

#[test]
fn two_leaders_of_one_epoch_are_found_above_the_broadcast() {
    assert_found(Bug::ZabForgetAccepted, &["leader uniqueness", "agreement"]);
}
