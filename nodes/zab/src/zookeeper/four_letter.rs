//! The four-letter commands: plain-text queries for the status of a server, in the formats of ZooKeeper 3.8.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::runtime::driver::Stopped;
use grudge_nodes_core::storage::wal::{self, DiskUse};
use nix::sys::resource::{Resource, getrlimit};

use super::server::{ServerContext, beside};
use super::traffic::{ConnectionRecord, Counts};
use crate::zab::MemberRole;
use crate::znode::{Details, ServerMode, ServerStatus, SessionId, Topic, ZkReply, ZkRequest};

/// The version of ZooKeeper whose protocol this is; clients choose features by it.
const VERSION: &str = concat!("3.8.0-grudge-", env!("CARGO_PKG_VERSION"));
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";
/// ZooKeeper's default. There is no trace log here, so it cannot be set.
const TRACE_MASK: &str = "306";

macro_rules! commands {
    ($($(#[$doc:meta])* $Command:ident = $word:literal,)*) => {
        /// A four-letter command.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FourLetterCommand {
            $($(#[$doc])* $Command,)*
        }

        impl FourLetterCommand {
            const ALL: &[FourLetterCommand] = &[$(FourLetterCommand::$Command,)*];

            fn word(self) -> &'static str {
                match self {
                    $(FourLetterCommand::$Command => $word,)*
                }
            }
        }
    };
}

commands! {
    /// Answered by `imok`.
    Ruok = "ruok",
    /// Version, counters and role of the server.
    Srvr = "srvr",
    /// As `srvr`, with a list of clients.
    Stat = "stat",
    /// Counters, one on each line.
    Mntr = "mntr",
    /// `rw` if the server accepts writes, `ro` in read-only mode, else `null`.
    Isro = "isro",
    /// Configuration.
    Conf = "conf",
    /// Version, host and user.
    Envi = "envi",
    /// The connections, with their sessions.
    Cons = "cons",
    /// Resets the counts of the connections.
    Crst = "crst",
    /// Resets the counts of the server.
    Srst = "srst",
    /// The bytes of the snapshots and of the log.
    Dirs = "dirs",
    /// The sessions and their ephemeral nodes.
    Dump = "dump",
    /// The numbers of watches.
    Wchs = "wchs",
    /// The watched paths of each session.
    Wchc = "wchc",
    /// The watching sessions of each path.
    Wchp = "wchp",
    /// A digest of the state.
    Hash = "hash",
    /// The mask of the trace log.
    Gtmk = "gtmk",
}

impl FourLetterCommand {
    /// Returns the command that these bytes spell.
    pub fn from_bytes(bytes: &[u8]) -> Option<FourLetterCommand> {
        FourLetterCommand::ALL.iter().copied().find(|command| command.word().as_bytes() == bytes)
    }
}

/// Returns the text that answers a command.
pub(super) async fn answer(command: FourLetterCommand, server: &ServerContext) -> Result<String, Stopped> {
    use FourLetterCommand as Command;

    if !server.options.commands.allow(command) {
        return Ok(format!("{} is not executed because it is not in the whitelist.\n", command.word()));
    }

    let ZkReply::Status(status) = server.handle.ask(ZkRequest::Status).await? else { return Err(Stopped) };
    let traffic = &server.traffic;

    Ok(match command {
        Command::Ruok => "imok".to_owned(),
        Command::Gtmk => TRACE_MASK.to_owned(),
        Command::Envi => environment(),
        Command::Conf => configuration(&status, server),
        Command::Isro => access(status.mode).to_owned(),
        _ if status.mode == ServerMode::Looking => NOT_SERVING.to_owned(),

        Command::Srvr => format!("Zookeeper version: {VERSION}\n{}", summary(&status, traffic.totals())),
        Command::Stat => {
            let clients: String = traffic.connections().iter().map(|it| client(it) + ")\n").collect();
            format!("Zookeeper version: {VERSION}\nClients:\n{clients}\n{}", summary(&status, traffic.totals()))
        }
        Command::Mntr => metrics(&status, traffic.totals()),
        Command::Cons => traffic.connections().iter().map(connection).collect::<String>() + "\n",

        Command::Crst => {
            traffic.reset_connections();
            "Connection stats reset.\n".to_owned()
        }
        Command::Srst => {
            traffic.reset_totals();
            "Server stats reset.\n".to_owned()
        }
        Command::Dirs => {
            let DiskUse { snapshots, segments } = disk_use(server);
            format!("datadir_size: {snapshots}\nlogdir_size: {segments}\n")
        }

        Command::Dump => {
            let ephemerals = paths(server, Topic::Sessions).await?;
            let connections = traffic.connections();
            beside(move || dump(&ephemerals, &connections)).await?
        }
        Command::Wchs => watch_summary(&paths(server, Topic::Watches).await?),
        Command::Wchc => indented(&paths(server, Topic::Watches).await?, "") + "\n",
        Command::Wchp => indented(&by_path(&paths(server, Topic::Watches).await?), "") + "\n",
        Command::Hash => match details(server, Topic::Digest).await? {
            Details::Digest { zxid, digest } => format!("{zxid:x}: {digest}\n"),
            Details::Paths(_) | Details::Unfinished(_) => String::new(),
        },
    })
}

type PathsBySession = BTreeMap<SessionId, Vec<String>>;

async fn details(server: &ServerContext, topic: Topic) -> Result<Details, Stopped> {
    let ZkReply::Details(details) = server.handle.ask(ZkRequest::Details(topic)).await? else { return Err(Stopped) };
    match *details {
        Details::Unfinished(state) => beside(move || state.details(topic)).await,
        finished => Ok(finished),
    }
}

async fn paths(server: &ServerContext, topic: Topic) -> Result<PathsBySession, Stopped> {
    let Details::Paths(paths) = details(server, topic).await? else { return Err(Stopped) };
    Ok(paths)
}

fn disk_use(server: &ServerContext) -> DiskUse {
    wal::disk_use(&server.options.data_dir, &server.options.data_log_dir)
}

fn access(mode: ServerMode) -> &'static str {
    match mode {
        ServerMode::Looking => "null",
        ServerMode::ReadOnly => "ro",
        _ => "rw",
    }
}

fn mode(mode: ServerMode) -> &'static str {
    match mode {
        ServerMode::Looking => "looking",
        ServerMode::Follower => "follower",
        ServerMode::Leader => "leader",
        ServerMode::Standalone => "standalone",
        ServerMode::Observer => "observer",
        ServerMode::ReadOnly => "read-only",
    }
}

/// Writes a line for each name and its value.
fn lines(separator: &str, values: &[(&str, &dyn Display)]) -> String {
    values.iter().map(|(name, value)| format!("{name}{separator}{value}\n")).collect()
}

fn summary(status: &ServerStatus, Counts { received, sent, latency }: Counts) -> String {
    let times = format!("{}/{:.4}/{}", latency.min.as_millis(), latency.mean_ms(), latency.max.as_millis());
    lines(
        ": ",
        &[
            ("Latency min/avg/max", &times),
            ("Received", &received),
            ("Sent", &sent),
            ("Connections", &status.connections),
            ("Outstanding", &status.outstanding),
            ("Zxid", &format!("{:#x}", status.zxid)),
            ("Mode", &mode(status.mode)),
            ("Node count", &status.nodes),
        ],
    )
}

fn metrics(status: &ServerStatus, Counts { received, sent, latency }: Counts) -> String {
    let open_files = std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
    let max_files = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft);

    let of_all = lines(
        "\t",
        &[
            ("zk_version", &VERSION),
            ("zk_server_state", &mode(status.mode)),
            ("zk_avg_latency", &format!("{:.4}", latency.mean_ms())),
            ("zk_max_latency", &latency.max.as_millis()),
            ("zk_min_latency", &latency.min.as_millis()),
            ("zk_packets_received", &received),
            ("zk_packets_sent", &sent),
            ("zk_num_alive_connections", &status.connections),
            ("zk_outstanding_requests", &status.outstanding),
            ("zk_znode_count", &status.nodes),
            ("zk_watch_count", &status.watches),
            ("zk_ephemerals_count", &status.ephemerals),
            ("zk_approximate_data_size", &status.data_bytes),
            ("zk_global_sessions", &status.sessions),
            ("zk_quorum_size", &status.members.voters().count()),
            ("zk_open_file_descriptor_count", &open_files),
            ("zk_max_file_descriptor_count", &max_files),
        ],
    );
    if status.mode != ServerMode::Leader {
        return of_all;
    }

    let of_leader: [(&str, &dyn Display); 3] = [
        ("zk_learners", &(status.synced_followers + status.synced_observers)),
        ("zk_synced_followers", &status.synced_followers),
        ("zk_synced_observers", &status.synced_observers),
    ];
    of_all + &lines("\t", &of_leader)
}

fn configuration(status: &ServerStatus, server: &ServerContext) -> String {
    let port = |port: Option<u16>| port.map_or(-1, i32::from);
    let DiskUse { snapshots, segments } = disk_use(server);

    let of_server = lines(
        "=",
        &[
            ("clientPort", &port(server.client_port)),
            ("secureClientPort", &port(server.secure_port)),
            ("dataDir", &server.options.data_dir.display()),
            ("dataDirSize", &snapshots),
            ("dataLogDir", &server.options.data_log_dir.display()),
            ("dataLogSize", &segments),
            ("tickTime", &status.tick_ms),
            ("maxClientCnxns", &server.options.connections_per_address),
            ("minSessionTimeout", &status.min_session_timeout_ms),
            ("maxSessionTimeout", &status.max_session_timeout_ms),
            ("clientPortListenBacklog", &-1),
            ("serverId", &status.server),
        ],
    );

    // A server that stands alone has no address for peers.
    let own = status.members.0.get(&NodeId(status.server)).filter(|own| !own.peer.host.is_empty());
    let Some(own) = own else { return of_server };

    let of_ensemble = lines(
        "=",
        &[
            ("initLimit", &status.init_limit),
            ("syncLimit", &status.sync_limit),
            // This is ZooKeeper's number for fast leader election.
            ("electionAlg", &3),
            ("electionPort", &own.election_port),
            ("quorumPort", &own.peer.port),
            ("peerType", &u8::from(own.role == MemberRole::Observer)),
        ],
    );
    format!("{of_server}{of_ensemble}membership: \n{}", status.members.listing(status.members_version))
}

fn environment() -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let user = std::env::var("USER").unwrap_or_default();
    let directory = std::env::current_dir().unwrap_or_default();

    let values: [(&str, &dyn Display); 6] = [
        ("zookeeper.version", &VERSION),
        ("host.name", &Path::new(&host).display()),
        ("os.name", &std::env::consts::OS),
        ("os.arch", &std::env::consts::ARCH),
        ("user.name", &user),
        ("user.dir", &directory.display()),
    ];
    format!("Environment:\n{}", lines("=", &values))
}

/// Describes a connection briefly, up to the closing parenthesis.
fn client(ConnectionRecord { from, counts, queued, session, .. }: &ConnectionRecord) -> String {
    // ZooKeeper shows in brackets whether it reads from the connection.
    let is_read = u8::from(session.is_some());
    format!(" /{from}[{is_read}](queued={queued},recved={},sent={}", counts.received, counts.sent)
}

fn connection(record: &ConnectionRecord) -> String {
    let Some(session) = record.session else { return client(record) + ")\n" };
    let latency = record.counts.latency;
    let millis = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();

    format!(
        "{},sid={},lop={},est={},to={},lcxid={:#x},lzxid={:#x},lresp={},llat={},minlat={},avglat={:.0},maxlat={})\n",
        client(record),
        session.id,
        session.last_operation,
        millis(record.established),
        session.timeout_ms,
        session.last_xid,
        session.last_zxid,
        millis(session.last_answer),
        latency.last.as_millis(),
        latency.min.as_millis(),
        latency.mean_ms(),
        latency.max.as_millis(),
    )
}

fn dump(ephemerals: &PathsBySession, connections: &[ConnectionRecord]) -> String {
    let sessions: String = ephemerals.keys().map(|session| format!("\t{session}\n")).collect();
    let mut owners = ephemerals.clone();
    owners.retain(|_, paths| !paths.is_empty());

    let describe = |it: &ConnectionRecord| {
        format!("\tip: /{} sessionId: {}\n", it.from, it.session.map_or(SessionId(0), |session| session.id))
    };
    [
        format!("SessionTracker dump:\nGlobal Sessions({}):\n{sessions}", ephemerals.len()),
        format!("ephemeral nodes dump:\nSessions with Ephemerals ({}):\n{}", owners.len(), indented(&owners, ":")),
        format!("Connections dump:\n{}", connections.iter().map(describe).collect::<String>()),
    ]
    .concat()
}

fn watch_summary(watches: &PathsBySession) -> String {
    let total: usize = watches.values().map(Vec::len).sum();
    format!("{} connections watching {} paths\nTotal watches:{total}\n", watches.len(), by_path(watches).len())
}

fn by_path(watches: &PathsBySession) -> BTreeMap<&str, Vec<SessionId>> {
    let mut sessions: BTreeMap<&str, Vec<SessionId>> = BTreeMap::new();
    for (session, paths) in watches {
        paths.iter().for_each(|path| sessions.entry(path).or_default().push(*session));
    }
    sessions
}

/// Writes each heading with its items below it.
fn indented(groups: &BTreeMap<impl Display, Vec<impl Display>>, after_heading: &str) -> String {
    let mut text = String::new();
    for (heading, items) in groups {
        text += &format!("{heading}{after_heading}\n");
        text.extend(items.iter().map(|item| format!("\t{item}\n")));
    }
    text
}
