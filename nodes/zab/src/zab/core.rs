//! State of a peer that is independent of its role.

use std::sync::Arc;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};

use super::address_book::AddressBook;
use super::configuration::Configuration;
use super::freshness::{self, Freshness};
use super::identity::Origin;
use super::log::ZabLog;
use super::member::HostPort;
use super::message::{Nonce, Notification, PeerState, Txn, Vote, ZabMessage};
use super::{ZabConfig, ZabEffect, ZabRecord, ZabStatus, Zxid};

/// The reason for which a peer leaves its role and starts an election.
#[derive(Debug)]
pub(super) struct StepDown(pub(super) String);

pub(super) fn step_down<T>(reason: impl Into<String>) -> Result<T, StepDown> {
    Err(StepDown(reason.into()))
}

#[derive(Debug)]
pub(super) struct PeerCore {
    pub(super) config: ZabConfig,
    pub(super) log: ZabLog,
    /// The election round (FLE's logical clock).
    pub(super) round: u64,
    /// Set from the news that it has lost a disk until it is in sync with a leader.
    pub(super) is_rejoining: bool,
    /// The highest epoch in any message. Only a hint: safety depends on the epochs that a quorum has accepted.
    pub(super) highest_epoch: u32,
    nonces: u64,
    /// The number of writes that this incarnation has issued.
    writes: u64,
    /// The number of those that are durable.
    pub(super) durable: u64,
    delivered: Zxid,
    status: ZabStatus,
    /// The number of writes at the last half tick.
    writes_before: u64,
    notified: Freshness,
    pub(super) addresses: AddressBook,
    own_address: HostPort,
    unsaved_origin: Option<Origin>,
    first_violation: Option<String>,
}

impl PeerCore {
    pub(super) fn new(config: ZabConfig, log: ZabLog) -> Self {
        let given = config.founders();
        let own = given.0.get(&config.id).expect("a peer is among its own peers");

        let mut addresses = AddressBook::new(&given);
        log.configurations().for_each(|configuration| addresses.learn(configuration));

        PeerCore {
            own_address: own.peer.clone(),
            addresses,
            config,
            log,
            round: 0,
            is_rejoining: false,
            highest_epoch: 0,
            nonces: 0,
            writes: 0,
            durable: 0,
            delivered: Zxid::ZERO,
            status: ZabStatus::Looking,
            writes_before: 0,
            notified: Freshness::default(),
            unsaved_origin: None,
            first_violation: None,
        }
    }

    /// Returns true if the peers that agree are a quorum of the latest configuration.
    pub(super) fn is_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.log.latest().is_quorum(agrees)
    }

    /// Returns true if this peer may be elected. One that is leaving may be the only one with the transaction that
    /// removes it, so it stays a candidate until it knows that to be committed (Ongaro 2014, section 4.2.2).
    pub(super) fn is_candidate(&self) -> bool {
        !self.abstains() && self.log.configurations().any(|configuration| configuration.is_voter(self.config.id))
    }

    /// Returns true while a peer that joins has no leader's history. An earlier member with its number may have
    /// acknowledged transactions, and its vote could elect a peer that lacks them.
    pub(super) fn abstains(&self) -> bool {
        self.is_rejoining || (self.config.is_joining && self.log.current_epoch == 0)
    }

    /// Appends a transaction to the log in memory.
    pub(super) fn append(&mut self, txn: Txn) {
        if let Some(configuration) = &txn.configuration {
            self.addresses.learn(configuration);
        }
        self.log.append(txn);
    }

    /// Records durably that a configuration is committed.
    pub(super) fn settle(&mut self, configuration: Arc<Configuration>, out: &mut Vec<ZabEffect>) {
        self.addresses.learn(&configuration);
        self.log.settle(Arc::clone(&configuration));
        self.persist(vec![ZabRecord::Settled(configuration)], out);
    }

    /// Adopts the origin of the leader's history, unless this peer's history has another.
    pub(super) fn adopt_origin(&mut self, origin: Option<Origin>) -> Result<(), StepDown> {
        if self.log.origin.is_some_and(|own| Some(own) != origin) {
            return Err(self.violation(
                "its data directory and the leader's belong to different ensembles, since their histories have begun \
                 differently: start the server whose data are unwanted with an empty directory and --join"
                    .to_owned(),
            ));
        }

        self.log.origin = origin;
        self.unsaved_origin = origin;
        Ok(())
    }

    /// Returns true if a write has taken since before the last call, which is made every half tick.
    pub(super) fn poll_stall(&mut self) -> bool {
        self.durable < std::mem::replace(&mut self.writes_before, self.writes)
    }

    /// Returns a number that is unique over all incarnations of this peer. The incarnation number is durable before
    /// anything is sent.
    pub(super) fn nonce(&mut self) -> Nonce {
        self.nonces += 1;
        Nonce { life: self.log.incarnation, count: self.nonces }
    }

    /// Adds a write and returns its number, for comparison with [`PeerCore::durable`].
    pub(super) fn persist(&mut self, mut records: Vec<ZabRecord>, out: &mut Vec<ZabEffect>) -> u64 {
        // No promise depends on the origin, so it is not worth a write of its own.
        records.extend(self.unsaved_origin.take().map(ZabRecord::Origin));

        out.push(ZabEffect::Persist(records));
        self.writes += 1;
        self.writes
    }

    /// Adds a write that replaces the whole log.
    pub(super) fn rewrite(&mut self, out: &mut Vec<ZabEffect>) {
        out.push(ZabEffect::Rewrite(self.log.records()));
        self.writes += 1;
    }

    pub(super) fn writes(&self) -> u64 {
        self.writes
    }

    pub(super) fn status(&self) -> ZabStatus {
        self.status
    }

    pub(super) fn set_status(&mut self, status: ZabStatus, out: &mut Vec<ZabEffect>) {
        if self.status != status {
            self.status = status;
            out.push(ZabEffect::Status(status));
        }
    }

    pub(super) fn delivered(&self) -> Zxid {
        self.delivered
    }

    /// Delivers the log up to `through`, which is committed; first the snapshot, if it is newer than the last delivered
    /// transaction.
    pub(super) fn deliver(&mut self, through: Zxid, out: &mut Vec<ZabEffect>) {
        // A snapshot contains only committed transactions, and the log may no longer have them singly.
        if let Some((zxid, state)) = self.log.snapshot()
            && *zxid > self.delivered
        {
            self.delivered = *zxid;
            out.push(ZabEffect::Restore { zxid: *zxid, state: state.clone() });
        }

        if self.delivered == Zxid::ZERO && self.log.origin.is_none() {
            let first = self.log.after(Zxid::ZERO).next().filter(|txn| txn.zxid <= through);
            self.log.origin = first.map(Origin::of);
            self.unsaved_origin = self.log.origin;
        }

        for txn in self.log.after(self.delivered).take_while(|txn| txn.zxid <= through) {
            let replayed = self.log.is_recovered(txn.zxid);
            out.push(ZabEffect::Deliver { zxid: txn.zxid, payload: txn.payload.clone(), replayed });
            self.delivered = txn.zxid;
        }

        let committed = self.log.configurations().rfind(|configuration| configuration.version <= self.delivered);
        if let Some(committed) = committed.filter(|committed| committed.version > self.log.settled().version) {
            self.settle(Arc::clone(committed), out);
        }
    }

    /// Returns this peer's vote for itself. If it is no candidate, that loses against the vote of every candidate.
    pub(super) fn own_vote(&self) -> Vote {
        let leader = self.config.id;
        if !self.is_candidate() {
            return Vote { epoch: 0, zxid: Zxid::ZERO, is_voter: false, leader };
        }

        let is_voter = self.log.latest().is_voter(leader);
        Vote { epoch: self.log.current_epoch, zxid: self.log.last(), is_voter, leader }
    }

    /// Sends a notification of the leader election.
    pub(super) fn notify(
        &mut self,
        to: NodeId,
        standing: PeerState,
        vote: Vote,
        configuration: Arc<Configuration>,
        out: &mut Vec<ZabEffect>,
    ) {
        // All rounds are later than 0, so such a notification is answered but never counted.
        let round = if self.abstains() { 0 } else { self.round };

        let address = self.own_address.clone();
        let notification = Notification { nonce: self.nonce(), round, standing, vote, configuration, address };
        out.push(ZabEffect::Send { to, message: ZabMessage::Notification(notification) });
    }

    /// Notes the addresses in a notification. Returns false if it has been overtaken, or names a peer whose address is
    /// unknown.
    pub(super) fn accept(&mut self, now: Time, from: NodeId, notification: &Notification) -> bool {
        self.addresses.learn(&notification.configuration);

        // A server that joins may have the number of a former member, on another machine.
        if self.log.latest().everyone().all(|(member, _)| member != from) {
            self.addresses.announce(from, &notification.address);
        }

        self.addresses.knows(from)
            && self.notified.accept(now, from, notification.nonce, freshness::MEMORY)
            && self.addresses.knows(notification.vote.leader)
    }

    /// Records a violation of the protocol. The first one is kept for `check`.
    pub(super) fn violation(&mut self, message: String) -> StepDown {
        self.first_violation.get_or_insert(message.clone());
        StepDown(message)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if let Some(message) = &self.first_violation {
            return Err(message.clone());
        }

        // A peer adopts a leader's history only after it has accepted that leader's epoch.
        let ZabLog { accepted_epoch, current_epoch, .. } = self.log;
        if current_epoch > accepted_epoch && !self.config.has(Bug::ZabForgetAccepted) {
            return Err(format!("current epoch {current_epoch} is above the accepted epoch {accepted_epoch}"));
        }

        if self.delivered > self.log.last() {
            return Err(format!("delivered {} but the log ends at {}", self.delivered, self.log.last()));
        }

        Ok(())
    }
}
