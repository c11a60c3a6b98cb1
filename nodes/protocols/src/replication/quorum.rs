//! N/W/R quorums (Gifford, "Weighted voting for replicated data", 1979).
//!
//! # Promise
//!
//! A write is durable at W of the N nodes, and a read asks R. With R + W > N, each read meets each finished write. What
//! that is worth depends on two settings:
//!
//! | `versions` | `read-repair` | consistency |
//! |---|---|---|
//! | on | on | linearizable (Attiya, Bar-Noy and Dolev, 1995; for many writers, Lynch and Shvartsman, 1997) |
//! | on | off | finished writes are seen; one read may see an unfinished write, and the next one miss it |
//! | off | either | none: a read has the newest value among its answers, but cannot tell which it is |
//!
//! # How
//!
//! The node that a client asks runs two rounds. *Query* collects copies. *Store* hands one to all nodes and waits for
//! W: for a write the new value with a higher version, for a read the newest copy, unless W are known to have it.
//! Without versions the copy that arrives last wins, and a read returns the most frequent value.
//!
//! # Left out
//!
//! Compare-and-set, which needs consensus; sloppy quorums; repair in the background.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::audit::{Audit, ensure};
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::registers::RegisterOp;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io, Service};
use serde::{Deserialize, Serialize};

/// Interval at which a round is sent again to the nodes that have not answered.
const RESEND_INTERVAL: Duration = Duration::from_millis(100);
/// Number of such intervals after which a query fails.
const MAX_QUERIES: u32 = 4;

/// A counter, and the write that tells equal counters apart; none at first, and without versions.
type CopyVersion = Option<(u64, RequestId)>;

/// One node's copy of a register.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stamped {
    value: String,
    version: CopyVersion,
}

/// Keeps the lines of a transcript short.
impl fmt::Debug for Stamped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Stamped").field(&self.value).field(&self.version).finish()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum QuorumMessage {
    /// The first round: asks for the copy of a key.
    Query(RequestId, String),
    Found {
        id: RequestId,
        copy: Stamped,
        confirmed: bool,
    },
    /// The second round: hands over a copy of a key.
    Store(RequestId, String, Stamped),
    Stored(RequestId),
    /// W nodes have this version. Sent if R < W, where the answers of a read cannot show that.
    Confirm(String, CopyVersion),
    /// The answer to `Store` from a node that knows that W nodes have the copy, or a newer one.
    Settled(RequestId),
}

/// A copy, or the news that W nodes have it.
#[derive(Serialize, Deserialize)]
pub(crate) struct QuorumRecord {
    key: String,
    /// Empty in a confirmation.
    value: String,
    kind: RecordKind,
}

/// The first two are encoded as a [`CopyVersion`] is, with which a record ends in older logs.
#[derive(Serialize, Deserialize)]
enum RecordKind {
    Unversioned,
    Versioned(u64, RequestId),
    /// W nodes have the copy that the log has for the key.
    Confirmation,
}

impl QuorumRecord {
    fn copy(key: &str, Stamped { value, version }: &Stamped) -> QuorumRecord {
        let kind = version.map_or(RecordKind::Unversioned, |(counter, write)| RecordKind::Versioned(counter, write));
        QuorumRecord { key: key.to_owned(), value: value.clone(), kind }
    }

    fn confirmation(key: &str) -> QuorumRecord {
        QuorumRecord { key: key.to_owned(), value: String::new(), kind: RecordKind::Confirmation }
    }
}

#[derive(Debug)]
pub(crate) struct Quorum {
    w: usize,
    r: usize,
    versions: bool,
    read_repair: bool,
    copies: BTreeMap<String, Stamped>,
    /// The keys whose copy here is known to be at W nodes.
    confirmed: BTreeSet<String>,
    rounds: BTreeMap<RequestId, QuorumRound>,
}

/// An operation that this node coordinates.
#[derive(Debug)]
struct QuorumRound {
    key: String,
    /// The value of a write; none for a read.
    written: Option<String>,
    /// The number of answers that end the present round.
    needed: usize,
    answered: BTreeSet<NodeId>,
    resent: u32,
    /// The answers to the query.
    found: Vec<QueryAnswer>,
    /// The copy of the second round, once that has begun.
    storing: Option<Stamped>,
}

/// One node's answer to a query.
#[derive(Clone, Debug, Default)]
struct QueryAnswer {
    copy: Stamped,
    /// Set if that node knows the copy to be at W nodes.
    confirmed: bool,
}

impl QuorumRound {
    /// Sends the request of the round to the nodes that have not answered.
    fn send(&self, io: &mut Io<Quorum>, id: RequestId) {
        let silent: Vec<NodeId> = io.nodes.iter().copied().filter(|node| !self.answered.contains(node)).collect();
        match &self.storing {
            // If one answer is enough, this node's own will do, and no message leaves it.
            None if self.needed == 1 => io.send(io.me, QuorumMessage::Query(id, self.key.clone())),
            None => io.multicast(silent, QuorumMessage::Query(id, self.key.clone())),
            Some(copy) => io.multicast(silent, QuorumMessage::Store(id, self.key.clone(), copy.clone())),
        }
    }
}

impl Quorum {
    /// Goes on with an operation if enough nodes have answered.
    fn advance(&mut self, io: &mut Io<Self>, id: RequestId) {
        let Some(round) = self.rounds.get_mut(&id).filter(|round| round.answered.len() >= round.needed) else { return };

        // After the second round the copy is durable at W nodes. With R + W > N, every later query meets one of them.
        if let Some(Stamped { value, version }) = round.storing.take() {
            if self.r < self.w && self.versions {
                io.broadcast(QuorumMessage::Confirm(round.key.clone(), version));
            }

            let value = if round.written.is_some() { String::new() } else { value };
            return self.finish(io, id, HttpResponse::ok(value));
        }

        // The highest version is the newest. Without versions all are equal, and the most frequent copy wins.
        let holders = |copy: &Stamped| round.found.iter().filter(|answer| answer.copy == *copy).count();
        let best =
            round.found.iter().max_by_key(|answer| (answer.copy.version, holders(&answer.copy), answer.confirmed));
        let QueryAnswer { copy: newest, confirmed } = best.cloned().unwrap_or_default();

        let copy = match &round.written {
            // A write takes a version above all that the quorum has, so it is ordered after every finished write. With
            // the planted bug it looks only at this node's copy.
            Some(value) => {
                let own = || self.copies.get(&round.key).and_then(|copy| copy.version);
                let version = if io.has_bug(Bug::QuorumLocalVersion) { own() } else { newest.version };
                let counter = version.map_or(1, |(counter, _)| counter.saturating_add(1));
                Stamped { value: value.clone(), version: self.versions.then_some((counter, id)) }
            }

            // The newest copy may be of an unfinished write. A read stores it at W nodes before it returns it, or a
            // later read could return an older one (Attiya, Bar-Noy and Dolev).
            None if self.read_repair && !confirmed && holders(&newest) < self.w => newest,
            None => return self.finish(io, id, HttpResponse::ok(newest.value)),
        };

        round.storing = Some(copy);
        round.needed = self.w;
        round.answered.clear();
        round.send(io, id);
    }

    fn finish(&mut self, io: &mut Io<Self>, id: RequestId, response: HttpResponse) {
        self.rounds.remove(&id);
        io.reply(id, response);
    }
}

impl Service for Quorum {
    type Message = QuorumMessage;
    type Record = QuorumRecord;
    type Timer = RequestId;

    fn recover(io: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String> {
        let mut copies = BTreeMap::new();
        let mut confirmed = BTreeSet::new();

        for QuorumRecord { key, value, kind } in records {
            let version = match kind {
                RecordKind::Unversioned => None,
                RecordKind::Versioned(counter, write) => Some((counter, write)),
                RecordKind::Confirmation => {
                    confirmed.insert(key);
                    continue;
                }
            };

            confirmed.remove(&key);
            copies.insert(key, Stamped { value, version });
        }

        Ok(Quorum {
            w: io.config.node_count("w")?,
            r: io.config.node_count("r")?,
            versions: io.config.switch("versions")?,
            read_repair: io.config.switch("read-repair")?,
            copies,
            confirmed,
            rounds: BTreeMap::new(),
        })
    }

    fn request(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let (key, operation) = RegisterOp::parse(request)?;
        let (written, needed) = match operation {
            RegisterOp::Read => (None, self.r),
            // R answers have the newest version, and W show that the write can finish.
            RegisterOp::Write(value) => (Some(value), self.r.max(self.w)),
            RegisterOp::Cas { .. } => return Err(HttpResponse::bad_request("quorums cannot compare and set")),
        };

        let round = QuorumRound {
            key,
            written,
            needed,
            answered: BTreeSet::new(),
            resent: 0,
            found: Vec::new(),
            storing: None,
        };

        round.send(io, id);
        self.rounds.insert(id, round);
        io.after(RESEND_INTERVAL, id);
        Ok(None)
    }

    fn receive(&mut self, io: &mut Io<Self>, from: NodeId, message: QuorumMessage) {
        match message {
            QuorumMessage::Query(id, key) => {
                let copy = self.copies.get(&key).cloned();

                // The initial value needs no repair: every node has it, or a newer one.
                let confirmed = copy.is_none() || self.confirmed.contains(&key);
                io.send(from, QuorumMessage::Found { id, copy: copy.unwrap_or_default(), confirmed });
            }

            QuorumMessage::Store(id, key, copy) => {
                // A late Store must not replace a newer copy.
                if !self.versions || self.copies.get(&key).is_none_or(|own| own.version < copy.version) {
                    io.persist([QuorumRecord::copy(&key, &copy)]);
                    self.confirmed.remove(&key);
                    self.copies.insert(key.clone(), copy);
                }

                // The answer waits for the write. A node that has a newer copy answers, too.
                let is_settled = self.confirmed.contains(&key);
                io.send(from, if is_settled { QuorumMessage::Settled(id) } else { QuorumMessage::Stored(id) });
            }

            QuorumMessage::Confirm(key, version) => {
                // Without the record, a read after a restart would need W nodes again.
                if self.copies.get(&key).is_some_and(|own| own.version == version) && !self.confirmed.contains(&key) {
                    io.persist([QuorumRecord::confirmation(&key)]);
                    self.confirmed.insert(key);
                }
            }

            QuorumMessage::Found { id, copy, confirmed } => {
                // Each node counts once, and a late answer to the query does not count for the second round.
                if let Some(round) = self.rounds.get_mut(&id).filter(|round| round.storing.is_none())
                    && round.answered.insert(from)
                {
                    round.found.push(QueryAnswer { copy, confirmed });
                    self.advance(io, id);
                }
            }

            QuorumMessage::Stored(id) => {
                if let Some(round) = self.rounds.get_mut(&id).filter(|round| round.storing.is_some()) {
                    round.answered.insert(from);
                    self.advance(io, id);
                }
            }

            QuorumMessage::Settled(id) => {
                // This node may have missed the confirmation. One that has it spares the wait for the others.
                if let Some(round) = self.rounds.get_mut(&id).filter(|round| round.storing.is_some()) {
                    round.needed = 0;
                    self.advance(io, id);
                }
            }
        }
    }

    fn timer(&mut self, io: &mut Io<Self>, id: RequestId) {
        let Some(round) = self.rounds.get_mut(&id) else { return };
        round.resent += 1;

        if !io.is_waiting(id) {
            self.rounds.remove(&id);
        } else if round.storing.is_none() && round.resent >= MAX_QUERIES {
            // Only the query may fail. Once a copy is handed out, a read may find it, so the outcome is unknown.
            self.finish(io, id, HttpResponse::unavailable("no-quorum"));
        } else {
            round.send(io, id);
            io.after(RESEND_INTERVAL, id);

            // Planted bug: the operation goes on without the silent nodes, whose reads then miss it.
            if io.has_bug(Bug::WaroSkipSilent) {
                round.needed = round.answered.len();
                self.advance(io, id);
            }
        }
    }

    fn audit_step(&self, me: NodeId, _: &[(NodeId, &Self)]) -> Audit {
        for round in self.rounds.values() {
            let Some(copy) = &round.storing else { continue };
            ensure(me, round.found.len() >= self.r, "a query waits for a quorum")?;

            let is_newest = round.found.iter().all(|answer| answer.copy.version <= copy.version);
            ensure(me, is_newest, "no copy that a query has found is newer than the one that is stored")?;
        }
        Ok(())
    }

    fn checkpoint(&self) -> Option<Vec<Self::Record>> {
        let copies = self.copies.iter().map(|(key, copy)| QuorumRecord::copy(key, copy));
        let confirmations = self.confirmed.iter().map(|key| QuorumRecord::confirmation(key));
        Some(copies.chain(confirmations).collect())
    }
}

#[cfg(test)]
mod tests {
    use grudge_nodes_core::replica::encoding::encode;

    use super::*;

    #[test]
    fn a_copy_is_stored_as_in_older_logs() {
        for version in [None, Some((7, RequestId { node: NodeId(1), life: 2, seq: 3 }))] {
            let copy = Stamped { value: "a".to_owned(), version };
            assert_eq!(encode(&QuorumRecord::copy("x", &copy)), encode(&("x", copy)));
        }
    }
}
