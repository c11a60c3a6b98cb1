//! A cluster controlled by a script, which delivers and loses messages, flushes disks and crashes members.
//!
//! Commands, with members as `n1`:
//!
//! - `cluster 3` starts that many members, `bug raft-stale-read` before it plants a bug in all of them
//! - `elect n1` is `timeout n1` and `deliver`, without output
//! - `timeout n1` advances the time until that member's next tick; `wait 500` advances it by milliseconds for all
//! - `deliver` delivers messages until none is left; `deliver n1` only those to or from that member; `deliver n1 n2`
//!   only those in flight from one to the other, and no replies
//! - `lose n1`, `lose n1 n2` drop the same messages
//! - `cut n1` drops all messages to and from a member until `heal`
//! - `slow n1` delays a member's writes until `flush n1`, which also makes it fast again
//! - `crash n1` is a power loss, `restart n1` restarts the member from its durable records
//! - `propose n1 x y z`, `read n1`, `compact n1`
//! - `voters n1 n1 n2` asks the first to make the others the voters, `add n1 n4` and `remove n1 n3` to add and to remove
//!   a member; `join n4` starts that node on an empty disk; `transfer n1 n2` hands the lead over
//! - `founders 2` changes the members that are given at later starts
//! - `quiet COMMAND` runs a command without output
//! - `show` prints all members, `show n1` one

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{LogConfig, ReplicatedLog};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::{MemberChange, MemberId};
use grudge_nodes_core::replica::{NodeId, Time};

use super::show;
use crate::raft::{Raft, RaftEffect, RaftInvariants, RaftMessage, RaftRecord};

#[derive(Debug, Default)]
pub(super) struct Cluster {
    now: Time,
    members: BTreeMap<NodeId, Member>,
    bugs: Vec<Bug>,
    founders: u64,
    /// The number of changes and of empty disks so far.
    requests: u64,
    /// The messages in flight, oldest first.
    network: VecDeque<Envelope>,
    /// The members whose messages are dropped.
    cut: BTreeSet<NodeId>,
    invariants: RaftInvariants,
    output: Vec<String>,
}

#[derive(Debug)]
struct Envelope {
    from: NodeId,
    to: NodeId,
    message: RaftMessage,
}

#[derive(Debug, Default)]
struct Member {
    /// `None` while it is down.
    raft: Option<Raft>,
    durable: Vec<RaftRecord>,
    outputs: VecDeque<RaftEffect>,
    slow: bool,
    /// Its token, if it is no founder.
    joining: Option<u64>,
    writes: u64,
    applied: u64,
}

type StepResult = Result<(), String>;

impl Cluster {
    /// Runs a line of a script and returns its output.
    pub(super) fn command(&mut self, line: &str) -> Result<Vec<String>, String> {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["cluster", count] => self.start(number(count)?),

            ["bug", name] => {
                let bug = <Bug as clap::ValueEnum>::from_str(name, false)?;
                self.bugs.push(bug);
            }

            ["timeout", id] => self.timeout(node(id)?)?,
            ["wait", milliseconds] => self.wait(Duration::from_millis(number(milliseconds)?))?,

            ["elect", id] => {
                let id = node(id)?;
                self.timeout(id)?;
                self.deliver(&[])?;
                self.output.clear();
                if self.raft(id)?.leader() != Some(id) {
                    return Err(format!("{id} was not elected"));
                }
            }

            ["deliver", between @ ..] => self.deliver(&nodes(between)?)?,

            ["lose", between @ ..] => {
                let between = nodes(between)?;
                self.network.retain(|envelope| !concerns(&between, envelope));
            }

            ["cut", id] => drop(self.cut.insert(node(id)?)),
            ["heal"] => self.cut.clear(),
            ["slow", id] => self.member(node(id)?)?.slow = true,

            ["flush", id] => {
                self.member(node(id)?)?.slow = false;
                self.flush(node(id)?)?;
            }

            ["crash", id] => {
                let member = self.member(node(id)?)?;
                member.raft = None;
                member.outputs.clear();
            }

            ["restart", id] => self.restart(node(id)?)?,

            ["propose", id, data @ ..] => {
                let id = node(id)?;
                for data in data {
                    if self.raft(id)?.propose(Bytes::copy_from_slice(data.as_bytes())).is_err() {
                        self.output.push(format!("{id} knows no leader"));
                    }
                }

                self.drain(id)?;
            }

            ["read", id] => {
                let id = node(id)?;
                if self.raft(id)?.read().is_err() {
                    self.output.push(format!("{id} knows no leader"));
                }
                self.drain(id)?;
            }

            ["compact", id] => {
                let id = node(id)?;
                let applied = self.member(id)?.applied;
                self.raft(id)?.compact(applied, || Bytes::from_static(b"state"));
                self.drain(id)?;
            }

            ["voters", id, voters @ ..] => {
                let nodes = nodes(voters)?.into_iter().collect();
                self.change(node(id)?, MemberChange::SetVoters { nodes, version: None })?;
            }

            ["add", id, new] => {
                self.change(node(id)?, MemberChange::Add { addresses: vec![address(node(new)?)], is_learner: false })?;
            }

            ["remove", id, other] => {
                let member = self.member_at(node(id)?, node(other)?)?;
                self.change(node(id)?, MemberChange::Remove(member))?;
            }

            ["join", id] => {
                self.requests += 1;
                self.members.insert(node(id)?, Member { joining: Some(self.requests), ..Member::default() });
                self.restart(node(id)?)?;
            }

            ["transfer", id, other] => {
                let member = self.member_at(node(id)?, node(other)?)?;
                let now = self.now;
                if let Err(refusal) = self.raft(node(id)?)?.transfer_lead(now, member) {
                    self.output.push(format!("{id} refuses: {refusal}"));
                }
                self.drain(node(id)?)?;
            }

            ["founders", count] => self.founders = number(count)?,
            ["quiet", ..] => drop(self.command(&words[1..].join(" "))?),

            ["show"] => {
                let lines: Vec<String> =
                    self.members.values().filter_map(|m| m.raft.as_ref()).map(show::member).collect();
                self.output.extend(lines);
            }

            ["show", id] => {
                let line = show::member(self.raft(node(id)?)?);
                self.output.push(line);
            }

            _ => return Err(format!("{line:?} is no command")),
        }

        Ok(std::mem::take(&mut self.output))
    }

    fn start(&mut self, count: u64) {
        self.founders = count;
        self.members = (1..=count).map(|id| (NodeId(id), Member::default())).collect();

        for id in (1..=count).map(NodeId) {
            self.restart(id).expect("it was just made");
        }

        // The output of the first start is the same in all scripts.
        self.output.clear();
    }

    fn change(&mut self, asked: NodeId, change: MemberChange) -> StepResult {
        self.requests += 1;
        let id = RequestId { node: asked, life: 1, seq: self.requests };
        self.raft(asked)?.change_members(id, change).map_err(|refusal| refusal.to_string())?;
        self.drain(asked)
    }

    /// Returns the member that `other` is, as `asked` knows it.
    fn member_at(&mut self, asked: NodeId, other: NodeId) -> Result<MemberId, String> {
        let member = self.raft(asked)?.roster().and_then(|roster| roster.member_at(other));
        member.ok_or_else(|| format!("{asked} knows no member {other}"))
    }

    fn member(&mut self, id: NodeId) -> Result<&mut Member, String> {
        self.members.get_mut(&id).ok_or_else(|| format!("there is no {id}"))
    }

    fn raft(&mut self, id: NodeId) -> Result<&mut Raft, String> {
        self.member(id)?.raft.as_mut().ok_or_else(|| format!("{id} is down"))
    }

    fn restart(&mut self, id: NodeId) -> StepResult {
        let peers: Vec<NodeId> = (1..=self.founders).map(NodeId).collect();
        let config = LogConfig {
            addresses: peers.iter().chain([&id]).map(|peer| (*peer, address(*peer))).collect(),
            joining: self.member(id)?.joining,
            bugs: self.bugs.clone(),
            ..LogConfig::new(id, peers, 7)
        };

        let now = self.now;
        let member = self.member(id)?;
        let raft = Raft::recover(config, now, member.durable.clone());
        member.writes = 0;
        member.applied = raft.snapshot().map_or(0, |snapshot| snapshot.last.index);
        member.raft = Some(raft);
        self.drain(id)
    }

    fn timeout(&mut self, id: NodeId) -> StepResult {
        let wake = self.raft(id)?.wake();
        self.now = self.now.max(wake);
        let now = self.now;
        self.raft(id)?.tick(now);
        self.drain(id)
    }

    fn wait(&mut self, duration: Duration) -> StepResult {
        self.now += duration;
        let now = self.now;
        let ids: Vec<NodeId> = self.members.keys().copied().collect();
        for id in ids {
            if let Ok(raft) = self.raft(id) {
                raft.tick(now);
                self.drain(id)?;
            }
        }

        Ok(())
    }

    /// Delivers messages, and the replies to them unless a direction is given.
    fn deliver(&mut self, between: &[NodeId]) -> StepResult {
        let mut rounds = 0;
        loop {
            let (due, later): (Vec<_>, Vec<_>) =
                self.network.drain(..).partition(|envelope| concerns(between, envelope));
            self.network = later.into();
            if due.is_empty() {
                return Ok(());
            }

            for Envelope { from, to, message } in due {
                self.output.push(format!("{from} -> {to}  {}", show::message(&message)));
                let at = self.now;
                if let Ok(raft) = self.raft(to) {
                    raft.receive(at, from, message);
                    self.drain(to)?;
                }
            }

            rounds += 1;
            if between.len() == 2 {
                return Ok(());
            }
            if rounds > 100 {
                return Err("it never becomes quiet".to_owned());
            }
        }
    }

    /// Takes the effects of a member, and carries out those that wait for no write.
    fn drain(&mut self, id: NodeId) -> StepResult {
        let member = self.member(id)?;
        let mut effects = Vec::new();
        if let Some(raft) = &mut member.raft {
            raft.drain(&mut effects);
        }

        member.outputs.extend(effects);
        self.flush(id)?;
        let members = self.members.values().filter_map(|member| member.raft.as_ref());
        self.invariants.observe(members)
    }

    /// Carries out a member's effects in order, up to the first write if its disk is slow.
    fn flush(&mut self, id: NodeId) -> StepResult {
        let member = self.member(id)?;
        let mut output = Vec::new();
        let mut sent = Vec::new();
        let mut written = false;

        while let Some(effect) = member.outputs.pop_front() {
            let write = matches!(effect, RaftEffect::Persist(_) | RaftEffect::Rewrite(_));
            if write && member.slow {
                member.outputs.push_front(effect);
                break;
            }

            output.extend(show::effect(&effect).map(|line| format!("{id} {line}")));
            written |= write;
            member.writes += u64::from(write);

            match effect {
                RaftEffect::Persist(records) => member.durable.extend(records),
                RaftEffect::Rewrite(records) => member.durable = records,
                RaftEffect::Send { to, message } => sent.push(Envelope { from: id, to, message }),
                RaftEffect::Apply(entry) => member.applied = entry.at.index,
                RaftEffect::Restore(snapshot) => member.applied = snapshot.last.index,
                _ => {}
            }
        }

        let writes = member.writes;
        self.output.extend(output);

        let cut = &self.cut;
        self.network
            .extend(sent.into_iter().filter(|Envelope { from, to, .. }| !cut.contains(from) && !cut.contains(to)));

        if !written {
            return Ok(());
        }

        self.raft(id)?.persisted(writes);
        self.drain(id)
    }
}

/// Returns true if a message matches: with no names all do, with one those of that member, with two those of one
/// direction.
fn concerns(between: &[NodeId], &Envelope { from, to, .. }: &Envelope) -> bool {
    match between {
        [] => true,
        [one] => from == *one || to == *one,
        [one, other, ..] => from == *one && to == *other,
    }
}

fn address(node: NodeId) -> HostPort {
    HostPort { host: node.to_string(), port: 2380 }
}

fn number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("{word:?} is no number"))
}

fn node(word: &str) -> Result<NodeId, String> {
    let digits = word.strip_prefix('n').ok_or_else(|| format!("{word:?} is no member"))?;
    number(digits).map(NodeId)
}

fn nodes(words: &[&str]) -> Result<Vec<NodeId>, String> {
    words.iter().map(|word| node(word)).collect()
}
