//! The identity of a data directory, and what a node remembers of the directories of its peers.
//!
//! A log counts in quorums only for the member and the cluster for which it was written. And a member that starts on
//! an empty directory has forgotten its votes and its entries, so its peers must not take it for the one they knew.
//! The file `identity` has both: it is checked at the start, and against the handshake of each peer.
//!
//! The file has the protocol, the cluster, the node, the founders (the first members), and a mark that identifies each
//! founder's directory. `zab` uses only the marks, and has the rest in its log. A directory that has no identity yet
//! takes that of its next start. The file `restored` beside it has the digest of the backup with which the directory
//! began, if any.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use crate::replica::NodeId;
use crate::replica::encoding::{digest, encode};
use crate::replica::owner::{Owner, listed};

const FILE: &str = "identity";
const NEW_FILE: &str = "identity.new";

/// The node for which a data directory is to be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Charter {
    /// The name of the protocol that writes the log.
    pub protocol: &'static str,
    /// The name of the cluster.
    pub cluster: String,
    /// The number of this node.
    pub node: NodeId,
    /// The members that were given at this start. A new directory records them as the founders.
    pub members: BTreeSet<NodeId>,
    /// Set if an empty directory joins a cluster that exists.
    pub is_joining: bool,
    /// Set if the directories of peers are checked, too.
    pub checks_peers: bool,
    /// The digest of the snapshot from which the directory was restored.
    pub restored: Option<u64>,
}

/// The state of a log at the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogState {
    Empty,
    Written,
    /// It has a change of members, so that the given ones may differ from the founders.
    Reconfigured,
}

/// The contents of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Identity {
    protocol: String,
    cluster: String,
    node: NodeId,
    founders: BTreeSet<NodeId>,
    credentials: Credentials,
    /// Set while a replica that has had another disk must not vote.
    #[serde(default)]
    is_rejoining: bool,
}

/// The part of an identity that a node shows to its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credentials {
    /// A random number that tells this directory from all others.
    pub(super) directory: u64,
    /// A digest of the founders and of the data with which they began. A node that joins takes it from its peers.
    origin: Option<u64>,
    /// Set unless the node is a founder. The replicated log then knows its directory.
    has_joined: bool,
    /// The first directory of each founder, as far as this node has heard of them. Peers pass them on, so they also
    /// tell apart two clusters that were started with the same options.
    marks: BTreeMap<NodeId, u64>,
}

impl Credentials {
    /// Checks the credentials that a peer shows against these.
    fn check(&self, peer: NodeId, shown: &Credentials) -> Result<(), Refusal> {
        if self.origin.zip(shown.origin).is_some_and(|(own, other)| own != other) {
            return Err(Refusal::OtherOrigin);
        }
        self.check_directory(peer, shown)?;

        // Two members may disagree about a third, which has lost its disk. Strangers agree about no founder.
        let common = shown.marks.iter().filter_map(|(node, mark)| Some(self.marks.get(node)? == mark));
        match common.reduce(|one, other| one || other) {
            Some(false) => Err(Refusal::OtherOrigin),
            Some(true) | None => Ok(()),
        }
    }

    fn check_directory(&self, peer: NodeId, shown: &Credentials) -> Result<(), Refusal> {
        let is_other = self.marks.get(&peer).is_some_and(|mark| *mark != shown.directory);
        if is_other && !shown.has_joined { Err(Refusal::OtherDirectory) } else { Ok(()) }
    }

    fn learn_from(&mut self, shown: Credentials) {
        self.origin = self.origin.or(shown.origin);
        for (node, mark) in shown.marks {
            self.marks.entry(node).or_insert(mark);
        }
    }
}

/// The reason for which a peer is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "has run with another data directory, and has forgotten the promises in that. Bring that directory back. \
         With raft, you can also remove the member, add it again, and start it on an empty directory with --join"
    )]
    OtherDirectory,
    #[error(
        "belongs to a cluster that began with other members or other data. Give all founders the same numbers in --peer and the same --restore; \
         a later member of raft needs an empty directory and --join"
    )]
    OtherOrigin,
}

/// A directory that cannot be used.
#[derive(Debug)]
pub(super) enum IdentityError {
    /// A sentence with the difference, and how to correct it.
    Differs(String),
    Io(io::Error),
}

impl From<io::Error> for IdentityError {
    fn from(error: io::Error) -> IdentityError {
        IdentityError::Io(error)
    }
}

/// The identity of a node that runs.
#[derive(Debug)]
pub(super) struct IdentityFile {
    data: PathBuf,
    checks_peers: bool,
    /// Set if the replica [can rejoin](crate::replica::Replica::CAN_REJOIN). Its log then has the rest of its identity.
    pub(super) can_rejoin: bool,
    /// Set if the node has started on an empty log.
    is_new: bool,
    identity: Mutex<Identity>,
    writing: Mutex<()>,
    /// The peers that have refused this node.
    refusers: Mutex<BTreeSet<NodeId>>,
    /// The number of the given members.
    members: usize,
}

/// Returns true if a directory has an identity. Its log was created before that.
pub fn exists(data: &Path) -> bool {
    data.join(FILE).exists()
}

impl IdentityFile {
    /// Checks the identity of a directory, or gives it one.
    pub(super) fn open(
        data: &Path,
        charter: &Charter,
        log: LogState,
        can_rejoin: bool,
    ) -> Result<IdentityFile, IdentityError> {
        let identity = match fs::read_to_string(data.join(FILE)) {
            Ok(text) => Identity::parse(&text).ok_or_else(damaged)?,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(damaged()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let mut identity = Identity::new(charter, log)?;
                if can_rejoin {
                    identity.credentials.marks.insert(charter.node, identity.credentials.directory);
                    identity.is_rejoining = identity.credentials.has_joined;
                }
                identity.write(data)?;
                identity
            }
            Err(error) => return Err(error.into()),
        };
        if !can_rejoin || identity.protocol != charter.protocol {
            identity.check(charter, log).map_err(IdentityError::Differs)?;
        }

        Ok(IdentityFile {
            data: data.to_owned(),
            checks_peers: charter.checks_peers,
            can_rejoin,
            is_new: log == LogState::Empty,
            identity: Mutex::new(identity),
            writing: Mutex::default(),
            refusers: Mutex::default(),
            members: charter.members.len(),
        })
    }

    pub(super) fn credentials(&self) -> Credentials {
        lock(&self.identity).credentials.clone()
    }

    /// Checks a peer that has connected, and remembers it. It may wait for the disk.
    pub(super) fn meet(&self, peer: NodeId, shown: Credentials) -> Result<(), Refusal> {
        if !self.checks_peers {
            return Ok(());
        }

        // The identity itself is not locked during the write, since the network's thread reads it.
        let _writing = lock(&self.writing);
        let mut identity = lock(&self.identity).clone();
        let check = if self.can_rejoin { Credentials::check_directory } else { Credentials::check };
        check(&identity.credentials, peer, &shown)?;

        let before = identity.credentials.clone();
        identity.credentials.learn_from(shown);
        lock(&self.identity).clone_from(&identity);

        // A full or broken disk is no reason to refuse the peer.
        if identity.credentials != before
            && let Err(error) = identity.write(&self.data)
        {
            tracing::warn!(%error, "cannot record the data directory of {peer}");
        }
        Ok(())
    }

    pub(super) fn is_rejoining(&self) -> bool {
        lock(&self.identity).is_rejoining
    }

    /// Records that the replica knows of its earlier disk, so that its peers accept it, and whether it still abstains.
    pub(super) fn note_rejoining(&self, is_rejoining: bool) {
        let _writing = lock(&self.writing);
        let mut identity = lock(&self.identity);
        if is_rejoining && !identity.is_rejoining {
            tracing::warn!(
                "this member has run with another data directory, so it does not vote until it has the data of a leader. \
                 If the others are no majority, and you accept the loss of writes, stop all and delete their files `{FILE}`"
            );
        }

        identity.credentials.has_joined = true;
        identity.is_rejoining = is_rejoining;

        // Without this write, it only abstains once more after a restart.
        if let Err(error) = identity.write(&self.data) {
            tracing::warn!(%error, "cannot record that this member rejoins");
        }
    }

    /// Notes that a peer has refused this node. Returns a sentence if the node has to rejoin, or to stop
    /// unless it has found a leader.
    pub(super) fn refused(&self, peer: NodeId, refusal: Refusal) -> Option<String> {
        let sentence = format!("{peer} refuses this node, since it {refusal}");
        if self.can_rejoin {
            return Some(sentence);
        }

        let mut refusers = lock(&self.refusers);
        if refusers.insert(peer) {
            tracing::warn!("{sentence}");
        }

        // One peer alone may itself be in the wrong cluster, and must not end a node that has data.
        let has_lost_disk = refusal == Refusal::OtherDirectory && self.is_new;
        let is_outvoted = refusers.len() > (self.members / 2).max(1);
        if has_lost_disk || is_outvoted { Some(sentence) } else { None }
    }
}

impl Identity {
    fn new(charter: &Charter, log: LogState) -> io::Result<Identity> {
        // A log without an identity was written by an earlier release, as were those of the other members.
        let is_inherited = log != LogState::Empty && charter.restored.is_none();
        let has_joined = charter.is_joining && log == LogState::Empty;
        let origin = digest(&encode(&(&charter.members, is_inherited, charter.restored)));
        let directory = getrandom::u64().map_err(io::Error::other)?;

        let mut credentials = Credentials { directory, origin: None, has_joined, marks: BTreeMap::new() };
        if !has_joined {
            credentials.origin = Some(origin);
            credentials.marks.insert(charter.node, directory);
        }

        Ok(Identity {
            protocol: charter.protocol.to_owned(),
            cluster: charter.cluster.clone(),
            node: charter.node,
            founders: charter.members.clone(),
            credentials,
            is_rejoining: false,
        })
    }

    fn check(&self, charter: &Charter, log: LogState) -> Result<(), String> {
        let Identity { protocol, cluster, node, founders, .. } = self;
        if protocol != charter.protocol {
            return Err(format!("it was made for {protocol}, not for {}: use another --data", charter.protocol));
        }
        Owner { node: *node, cluster }.check(Owner { node: charter.node, cluster: &charter.cluster })?;

        if *founders != charter.members && log != LogState::Reconfigured && !self.credentials.has_joined {
            return Err(format!(
                "it was made for the members {}, not for {}: start it with those. The members of raft are changed with \
                 `etcdctl member`, and a node learns of the changes that it has missed",
                listed(founders),
                listed(&charter.members)
            ));
        }

        match self.credentials.has_joined && log == LogState::Empty && !charter.is_joining {
            true => Err("it was made for a node that joins: add --join".to_owned()),
            false => Ok(()),
        }
    }

    /// Parses a line of JSON, and its checksum in a second line.
    fn parse(text: &str) -> Option<Identity> {
        let (json, checksum) = text.split_once('\n')?;
        if checksum != checksum_line(json) {
            return None;
        }
        serde_json::from_str(json).ok()
    }

    /// Replaces the file, atomically and durably.
    fn write(&self, data: &Path) -> io::Result<()> {
        let json = serde_json::to_string(self)?;
        let mut file = File::create(data.join(NEW_FILE))?;
        file.write_all(format!("{json}\n{}", checksum_line(&json)).as_bytes())?;
        file.sync_all()?;

        fs::rename(data.join(NEW_FILE), data.join(FILE))?;
        File::open(data)?.sync_all()
    }
}

fn checksum_line(json: &str) -> String {
    format!("{:08x}\n", crc32fast::hash(json.as_bytes()))
}

fn damaged() -> IdentityError {
    IdentityError::Differs(format!("its file `{FILE}` is damaged: restore that, or replace the member"))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
