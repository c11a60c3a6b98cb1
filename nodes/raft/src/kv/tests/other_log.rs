//! The service on a log that is not Raft: one member, which commits each entry once it is durable.

use std::collections::VecDeque;

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::{
    Entry, Index, LogConfig, LogEffect, NoLeader, Position, ReadId, ReplicatedLog, Snapshot, Term,
};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time};
use grudge_nodes_core::runtime::sim::{Crash, SimOptions, World};
use serde::{Deserialize, Serialize};

use super::cluster::{ask, get, put, value};
use crate::kv::{Compaction, KvConfig, KvReplica};

#[derive(Clone, Debug, Serialize, Deserialize)]
enum LocalRecord {
    Incarnation(u64),
    Entry(Entry),
    Snapshot(Snapshot),
}

type Effect = LogEffect<(), LocalRecord>;

#[derive(Debug)]
struct LocalLog {
    id: NodeId,
    incarnation: u64,
    last: Index,
    commit: Index,
    snapshot: Option<Snapshot>,
    /// Entries after the snapshot.
    entries: VecDeque<Entry>,
    /// Each write of this incarnation with the last index that it contains.
    writes: Vec<Index>,
    proposed: Vec<LocalRecord>,
    effects: Vec<Effect>,
    reads: u64,
}

impl LocalLog {
    fn append(&mut self, data: Bytes) {
        self.last += 1;
        let entry = Entry { at: Position { index: self.last, term: self.incarnation }, data };
        self.entries.push_back(entry.clone());
        self.proposed.push(LocalRecord::Entry(entry));
    }

    fn commit_up_to(&mut self, index: Index) {
        let committed = self.entries.iter().filter(|entry| (self.commit + 1..=index).contains(&entry.at.index));
        self.effects.extend(committed.cloned().map(LogEffect::Apply));
        self.commit = self.commit.max(index);
    }
}

impl ReplicatedLog for LocalLog {
    type Record = LocalRecord;
    type Message = ();

    fn recover(config: LogConfig, _: Time, records: Vec<LocalRecord>) -> Self {
        let mut incarnation = 1;
        let mut snapshot = None;
        let mut entries = VecDeque::new();
        for record in records {
            match record {
                LocalRecord::Incarnation(number) => incarnation = number + 1,
                LocalRecord::Entry(entry) => entries.push_back(entry),
                LocalRecord::Snapshot(newest) => snapshot = Some(newest),
            }
        }

        let commit = snapshot.as_ref().map_or(0, |snapshot: &Snapshot| snapshot.last.index);
        let last = entries.back().map_or(commit, |entry: &Entry| entry.at.index);
        let leading = LogEffect::Event(ReplicaEvent::Leading { epoch: incarnation });
        let mut log = LocalLog {
            id: config.id,
            incarnation,
            last,
            commit,
            snapshot,
            entries,
            writes: Vec::new(),
            proposed: vec![LocalRecord::Incarnation(incarnation)],
            effects: vec![leading],
            reads: 0,
        };

        log.commit_up_to(last);
        log.append(Bytes::new());
        log
    }

    fn life(&self) -> u64 {
        self.incarnation
    }

    fn term(&self) -> Term {
        self.incarnation
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.id)
    }

    fn is_leader(&self) -> bool {
        true
    }

    fn last_index(&self) -> Index {
        self.last
    }

    fn commit(&self) -> Index {
        self.commit
    }

    fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    fn propose(&mut self, data: Bytes) -> Result<Term, NoLeader> {
        self.append(data);
        Ok(self.incarnation)
    }

    fn read(&mut self) -> Result<ReadId, NoLeader> {
        self.reads += 1;
        let id = ReadId { node: self.id, life: self.incarnation, seq: self.reads };
        self.effects.push(LogEffect::ReadReady { id, index: self.commit });
        Ok(id)
    }

    fn compact(&mut self, applied: Index, state: impl FnOnce() -> Bytes) -> bool {
        let last = Position { index: applied, term: self.incarnation };
        self.snapshot = Some(Snapshot { last, chain: 0, data: state() });
        self.entries.retain(|entry| entry.at.index > applied);

        let entries = self.entries.iter().cloned().map(LocalRecord::Entry);
        let snapshot = self.snapshot.clone().map(LocalRecord::Snapshot);
        self.effects.push(LogEffect::Rewrite(
            [LocalRecord::Incarnation(self.incarnation)].into_iter().chain(snapshot).chain(entries).collect(),
        ));
        self.proposed.clear();
        self.writes.push(self.last);
        true
    }

    fn snapshot_in((): &()) -> Option<&Snapshot> {
        None
    }

    fn receive(&mut self, _: Time, _: NodeId, (): ()) {}

    fn tick(&mut self, _: Time) {}

    fn wake(&self) -> Time {
        Time::MAX
    }

    fn persisted(&mut self, n: u64) {
        let write = usize::try_from(n).expect("few writes") - 1;
        self.commit_up_to(self.writes[write]);
    }

    fn drain(&mut self, out: &mut Vec<Effect>) {
        out.append(&mut self.effects);
        if !self.proposed.is_empty() {
            out.push(LogEffect::Persist(std::mem::take(&mut self.proposed)));
            self.writes.push(self.last);
        }
    }

    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn the_store_runs_on_another_log() {
    let configure = |id, _| KvConfig { compaction: Compaction::every(5), ..KvConfig::new(id, vec![id], 1) };
    let mut world: World<KvReplica<LocalLog>> = World::new(1, configure, SimOptions::calm(1));
    let node = NodeId(1);
    for number in 1..=12 {
        ask(&mut world, node, put("a", &number.to_string())).expect("calm").expect("it is written");
    }

    assert!(world.replica(node).is_some_and(|replica| replica.log().snapshot().is_some()), "the log was compacted");
    world.crash(node, Crash::PowerLoss);
    world.restart(node);
    let answer = ask(&mut world, node, get("a")).expect("calm").expect("it is read");
    assert_eq!(value(&answer), Some("12".into()), "an acknowledged write survives");
}
