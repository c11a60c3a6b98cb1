//! The replicated state: the sessions that tie the key-value store to the catalogue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::replicated_log::Index;
use serde::{Deserialize, Serialize};

use super::authority::Authority;
use super::budget::Budget;
use super::catalog::{Catalog, CatalogItem, CatalogNode, CheckStatus};
use super::intentions::{IntentionChange, IntentionRefusal, Intentions};
use super::kv::{KvEntry, KvFailure, KvOp, KvResults, KvTable, Undo, Verb};

/// A part of the state for whose change a query can wait.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    Key(String),
    Prefix(String),
    Sessions,
    Catalog,
    /// The instances of the service with this name in lower case, with their nodes and checks.
    Service(String),
    Authority,
    /// The certificates of services.
    Leaves,
    Intentions,
}

/// An effect of a command on which the agent acts.
pub(super) enum ConsulChange {
    Changed(Topic),
    /// Too many keys to name were deleted. This is the table before, which takes long to free.
    ManyDeleted(KvTable),
    /// The session that held this key has ended, and the key cannot be locked for so long.
    LockDelay(String, Duration),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ConsulSession {
    pub name: String,
    pub node: String,
    /// It ends when one of these checks of its node fails.
    pub checks: Vec<String>,
    pub ttl: Option<Duration>,
    pub lock_delay: Duration,
    /// Set if its keys are deleted when it ends, and not only unlocked.
    pub deletes_keys: bool,
    pub created: Index,
    /// The keys that it holds.
    pub locks: BTreeSet<String>,
}

/// A command in the log. New variants go at the end, so that the logs of earlier releases keep their meaning.
#[derive(Serialize, Deserialize)]
pub(super) enum ConsulCommand {
    Kv(KvOp),
    /// A transaction of an earlier release, which was committed whatever the size of its result.
    UnboundedTxn(Vec<KvOp>),
    CreateSession(String, ConsulSession),
    EndSession(String),
    Register {
        node: String,
        new: CatalogNode,
        keep_node: bool,
    },
    Deregister {
        node: String,
        item: CatalogItem,
        must_exist: bool,
    },
    SetStatus {
        node: String,
        check: String,
        status: CheckStatus,
        output: String,
    },
    Txn(Vec<KvOp>),
    /// Registers an agent's own services and checks. A check that exists keeps its result.
    RegisterAtAgent {
        node: String,
        new: CatalogNode,
        /// Set if the other checks of these services are removed.
        replaces_checks: bool,
    },
    FoundAuthority(Authority),
    Intention(IntentionChange),
    /// A client's report, which only a check with a time to live takes.
    Report {
        node: String,
        check: String,
        status: CheckStatus,
        output: String,
    },
}

pub(super) enum Outcome {
    /// False if the condition of a single write does not hold.
    Done(bool),
    Entries(KvResults),
    /// A session or an intention was created with this id.
    Created(String),
    Refused(Refusal),
}

pub(super) enum Refusal {
    Operation {
        op_index: usize,
        key: String,
        failure: KvFailure,
    },
    Intention(IntentionRefusal),
    UnknownSession(String),
    UnknownService(String),
    /// The same mistake in a write to the catalogue, where Consul has another status for it.
    UnregisteredService(String),
    Unhealthy,
    NotFound,
    NoTimeToLive,
}

/// The state of secured communication between services.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Mesh {
    pub authority: Option<Authority>,
    pub intentions: Intentions,
    /// The index of the last change of each of the two.
    authority_index: Index,
    intention_index: Index,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ConsulState {
    pub kv: KvTable,
    pub sessions: BTreeMap<String, ConsulSession>,
    pub catalog: Catalog,
    /// The index of the last change of each of the three.
    kv_index: Index,
    session_index: Index,
    catalog_index: Index,
    /// The snapshots of earlier releases lack it, so it is stored among the additions.
    #[serde(skip)]
    pub mesh: Mesh,
}

impl ConsulState {
    /// Returns the value of `X-Consul-Index`: the index of a topic's last change.
    pub fn index(&self, topic: &Topic) -> Index {
        let index = match topic {
            // A deleted key has no index of its own. That of the whole store is at least as high as its deletion's.
            Topic::Key(key) => self.kv.entries.get(key).map_or(self.kv_index, |entry| entry.modified),
            Topic::Prefix(_) => self.kv_index,
            Topic::Sessions => self.session_index,
            Topic::Catalog | Topic::Service(_) => self.catalog_index,
            Topic::Authority | Topic::Leaves => self.mesh.authority_index,
            Topic::Intentions => self.mesh.intention_index,
        };

        // The index is never 0, because a blocking query with 0 would not wait.
        index.max(1)
    }

    /// Encodes the state. The keys are encoded only when their parts are taken.
    pub fn encode_lazily(&self) -> impl Iterator<Item = Bytes> + use<> {
        let ConsulState { kv, sessions, catalog, kv_index, session_index, catalog_index, mesh: _ } = self;
        let rest = encode(&(sessions, catalog, kv_index, session_index, catalog_index));
        kv.entries.clone().into_encoded_parts().chain([rest])
    }

    /// Returns true if the session's node exists, and none of its checks is missing or critical.
    fn is_healthy(&self, session: &ConsulSession) -> bool {
        let passes = |id: &String| {
            self.catalog.check(&session.node, id).is_some_and(|check| check.status != CheckStatus::Critical)
        };
        self.catalog.nodes.contains_key(&session.node) && session.checks.iter().all(passes)
    }

    /// Returns true if the operation takes a lock for a session that does not exist.
    fn lacks_session(&self, op: &KvOp) -> bool {
        op.verb == Verb::Lock && !self.sessions.contains_key(&op.session)
    }
}

/// The application of one command.
pub(super) struct Applying<'a> {
    pub state: &'a mut ConsulState,
    pub index: Index,
    pub changes: &'a mut Vec<ConsulChange>,
}

impl Applying<'_> {
    /// Records that this command has changed a topic.
    fn changed(&mut self, topic: Topic) {
        let last_change = match topic {
            Topic::Key(_) | Topic::Prefix(_) => &mut self.state.kv_index,
            Topic::Sessions => &mut self.state.session_index,
            Topic::Catalog | Topic::Service(_) => &mut self.state.catalog_index,
            Topic::Authority | Topic::Leaves => &mut self.state.mesh.authority_index,
            Topic::Intentions => &mut self.state.mesh.intention_index,
        };

        *last_change = self.index;
        self.changes.push(ConsulChange::Changed(topic));
    }

    /// Performs all operations or none.
    fn transact(&mut self, ops: &[KvOp], budget: Budget) -> Result<KvResults, Refusal> {
        let mut results = KvResults::within(budget);
        let mut undo = Vec::new();
        for (op_index, op) in ops.iter().enumerate() {
            let performed = if self.state.lacks_session(op) {
                Err("cannot be locked by an invalid session".into())
            } else {
                self.state.kv.perform(self.index, op, &mut undo, &mut results)
            };

            if let Err(failure) = performed {
                self.state.kv.roll_back(undo);
                return Err(Refusal::Operation { op_index, key: op.key.clone(), failure });
            }
        }

        // Sessions and watchers learn of the changes only now, when none can be undone any more. Each session lists its
        // locks, so that its end needs no scan of the store.
        for change in undo {
            match change {
                Undo::Key(key, old) => self.key_changed(key, old),
                Undo::Pages(old) => self.many_deleted(old),
            }
        }

        Ok(results)
    }

    fn key_changed(&mut self, key: String, old: Option<KvEntry>) {
        let ConsulState { kv, sessions, .. } = &mut *self.state;
        if let Some(old_holder) = old.and_then(|old| sessions.get_mut(&old.session?)) {
            old_holder.locks.remove(&key);
        }

        if let Some(holder) = kv.entries.get(&key).and_then(|entry| sessions.get_mut(entry.session.as_ref()?)) {
            holder.locks.insert(key.clone());
        }

        self.changed(Topic::Key(key));
    }

    fn many_deleted(&mut self, old: KvTable) {
        let ConsulState { kv, sessions, kv_index, .. } = &mut *self.state;
        for (id, session) in sessions {
            session.locks.retain(|key| kv.entries.get(key).is_some_and(|entry| entry.session.as_ref() == Some(id)));
        }

        *kv_index = self.index;
        self.changes.push(ConsulChange::ManyDeleted(old));
    }

    /// Ends a session, and releases or deletes the keys that it holds.
    fn end_session(&mut self, id: &str) {
        let Some(session) = self.state.sessions.remove(id) else { return };
        self.changed(Topic::Sessions);

        for key in session.locks {
            let entries = &mut self.state.kv.entries;
            if let Some(entry) = entries.remove(&key).filter(|_| !session.deletes_keys) {
                entries.insert(key.clone(), KvEntry { session: None, modified: self.index, ..entry });
            }

            // The holder may still be running. The delay gives it time to notice the loss before another takes over.
            self.changes.push(ConsulChange::LockDelay(key.clone(), session.lock_delay));
            self.changed(Topic::Key(key));
        }
    }

    /// Makes a change at a node of the catalogue. `ids` are those of the services that it concerns, and the empty one
    /// stands for all.
    fn change_catalog(
        &mut self,
        node: &str,
        ids: &BTreeSet<String>,
        change: impl FnOnce(&mut Catalog) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        // An id may name another service afterwards.
        let mut names = self.state.catalog.service_names(node, ids);
        change(&mut self.state.catalog)?;
        names.extend(self.state.catalog.service_names(node, ids));

        self.changed(Topic::Catalog);
        names.into_iter().for_each(|name| self.changed(Topic::Service(name)));
        self.end_unhealthy_sessions(node);
        Ok(())
    }

    fn register(
        &mut self,
        node: &str,
        new: CatalogNode,
        keep_node: bool,
        unknown: fn(String) -> Refusal,
    ) -> Result<(), Refusal> {
        let ids = self.state.catalog.concerned_by(node, &new, keep_node);
        self.change_catalog(node, &ids, |catalog| catalog.register(node, new, keep_node).map_err(unknown))
    }

    fn register_at_agent(&mut self, node: &str, mut new: CatalogNode, replaces_checks: bool) -> Result<(), Refusal> {
        if let Some(old) = self.state.catalog.nodes.get_mut(node) {
            // Otherwise a healthy service that registers again would be critical until its next result.
            for (id, check) in &mut new.checks {
                if let Some(known) = old.checks.get(id) {
                    check.status = known.status;
                    check.output.clone_from(&known.output);
                }
            }

            if replaces_checks {
                new.services.keys().for_each(|service| old.remove_checks_of(service));
            }
        }

        self.register(node, new, true, Refusal::UnknownService)
    }

    fn deregister(&mut self, node: &str, item: &CatalogItem) -> Result<(), Refusal> {
        let id = match item {
            CatalogItem::Node => String::new(),
            CatalogItem::Service(id) => id.clone(),
            CatalogItem::Check(id) => self.state.catalog.check(node, id).ok_or(Refusal::NotFound)?.service.clone(),
        };

        let remove =
            |catalog: &mut Catalog| if catalog.deregister(node, item) { Ok(()) } else { Err(Refusal::NotFound) };
        self.change_catalog(node, &[id].into(), remove)
    }

    fn set_status(&mut self, node: &str, id: &str, status: CheckStatus, output: String) -> Result<(), Refusal> {
        let check = self.state.catalog.check(node, id).ok_or(Refusal::NotFound)?;

        // A report that says nothing new must not wake the blocking queries.
        if check.status == status && check.output == output {
            return Ok(());
        }

        self.change_catalog(node, &[check.service.clone()].into(), |catalog| {
            let check =
                catalog.nodes.get_mut(node).and_then(|node| node.checks.get_mut(id)).ok_or(Refusal::NotFound)?;
            check.status = status;
            check.output = output;
            Ok(())
        })
    }

    /// Ends the sessions of a node if it is gone, or their checks have failed.
    fn end_unhealthy_sessions(&mut self, node: &str) {
        let unhealthy =
            self.state.sessions.iter().filter(|(_, session)| session.node == node && !self.state.is_healthy(session));
        let ids: Vec<String> = unhealthy.map(|(id, _)| id.clone()).collect();
        for id in &ids {
            self.end_session(id);
        }
    }

    /// Applies a command. The result depends only on the state and the command, so all nodes agree on it.
    pub fn command(&mut self, command: ConsulCommand) -> Result<Outcome, Refusal> {
        let state = &mut *self.state;
        match command {
            ConsulCommand::Kv(op) if state.lacks_session(&op) => return Err(Refusal::UnknownSession(op.session)),

            // A single write whose condition fails is no error: its answer is `false`.
            ConsulCommand::Kv(op) => return Ok(Outcome::Done(self.transact(&[op], Budget::FULL).is_ok())),
            ConsulCommand::Txn(ops) => return self.transact(&ops, Budget::FULL).map(Outcome::Entries),

            // Its client is long gone, and reading a tree neither fails nor changes anything.
            ConsulCommand::UnboundedTxn(mut ops) => {
                ops.retain(|op| op.verb != Verb::GetTree);
                return self.transact(&ops, Budget::UNLIMITED).map(Outcome::Entries);
            }

            ConsulCommand::CreateSession(_, session) if !state.is_healthy(&session) => return Err(Refusal::Unhealthy),

            ConsulCommand::CreateSession(id, session) => {
                state.sessions.insert(id.clone(), ConsulSession { created: self.index, ..session });
                self.changed(Topic::Sessions);
                return Ok(Outcome::Created(id));
            }

            ConsulCommand::EndSession(id) => self.end_session(&id),

            ConsulCommand::Register { node, new, keep_node } => {
                self.register(&node, new, keep_node, Refusal::UnregisteredService)?
            }

            ConsulCommand::RegisterAtAgent { node, new, replaces_checks } => {
                self.register_at_agent(&node, new, replaces_checks)?;
            }

            ConsulCommand::FoundAuthority(_) if state.mesh.authority.is_some() => {}

            ConsulCommand::FoundAuthority(authority) => {
                state.mesh.authority = Some(authority);
                self.changed(Topic::Authority);
            }

            ConsulCommand::Intention(change) => {
                let id = if let IntentionChange::Create(_, new) = &change { new.id.clone() } else { None };
                state.mesh.intentions.change(self.index, change).map_err(Refusal::Intention)?;
                self.changed(Topic::Intentions);
                return Ok(id.map_or(Outcome::Done(true), Outcome::Created));
            }

            ConsulCommand::Deregister { node, item, must_exist } => {
                self.deregister(&node, &item).or_else(|refusal| if must_exist { Err(refusal) } else { Ok(()) })?;
            }

            ConsulCommand::Report { node, check, .. }
                if state.catalog.check(&node, &check).is_some_and(|check| check.ttl.is_none()) =>
            {
                return Err(Refusal::NoTimeToLive);
            }

            ConsulCommand::SetStatus { node, check, status, output }
            | ConsulCommand::Report { node, check, status, output } => {
                self.set_status(&node, &check, status, output)?
            }
        }

        Ok(Outcome::Done(true))
    }
}
