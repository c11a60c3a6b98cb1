//! Formatting of messages, records and members as one line each.

use bytes::Bytes;
use grudge_nodes_core::replica::ReplicaEvent;
use grudge_nodes_core::replica::replicated_log::{Entry, Position, ReplicatedLog};
use grudge_nodes_core::replica::roster::{Roster, Seat, Suffrage};

use crate::raft::{AppendOutcome, MessageBody, Raft, RaftEffect, RaftMessage, RaftRecord};

pub(super) fn effect(effect: &RaftEffect) -> Option<String> {
    Some(match effect {
        RaftEffect::Event(ReplicaEvent::Leading { epoch }) => format!("leads term {epoch}"),
        RaftEffect::Event(ReplicaEvent::Following { epoch, leader }) => format!("follows {leader} in term {epoch}"),
        RaftEffect::Event(ReplicaEvent::Looking) => "knows no leader".to_owned(),
        RaftEffect::Event(event) => format!("reports {event:?}"),
        RaftEffect::Apply(entry) => format!("applies {}", self::entry(entry)),
        RaftEffect::Restore(snapshot) => format!("restores {}", position(snapshot.last)),
        RaftEffect::ReadReady { id, index } => format!("may serve read {} once {index} is applied", id.seq),
        RaftEffect::Persist(records) => format!("writes {}", list(records, record)),
        RaftEffect::Rewrite(records) => format!("rewrites {}", list(records, record)),
        RaftEffect::MembersChanged { result: Ok(changed), .. } => format!("answers: {}", roster(changed)),
        RaftEffect::MembersChanged { result: Err(refusal), .. } => format!("answers: {refusal}"),
        RaftEffect::Send { .. } | RaftEffect::LeaderChanged => return None,
    })
}

pub(super) fn message(message: &RaftMessage) -> String {
    let body = match &message.body {
        MessageBody::PreVote { last } => format!("pre-vote, log ends {}", position(*last)),
        MessageBody::PreVoteReply { granted } => format!("pre-vote {}", yes_or_no(*granted)),
        MessageBody::Vote { last, .. } => format!("vote, log ends {}", position(*last)),
        MessageBody::VoteReply { granted } => format!("vote {}", yes_or_no(*granted)),
        MessageBody::Append { prev, entries, commit, round } => {
            format!("append after {} {} commit {commit} round {round}", position(*prev), list(entries, entry))
        }
        MessageBody::KeepAlive => "keep-alive".to_owned(),
        MessageBody::Install { snapshot, round, .. } => format!("install {} round {round}", position(snapshot.last)),
        MessageBody::AppendReply { outcome: AppendOutcome::Accepted { matched }, round } => {
            format!("accepted {matched} round {round}")
        }
        MessageBody::AppendReply { outcome: AppendOutcome::Rejected { at, hint }, round } => {
            format!("rejected {at}, try {} round {round}", position(*hint))
        }
        MessageBody::Propose { data } => format!("propose {}", text(data)),
        MessageBody::ReadIndex { id } => format!("read {}", id.seq),
        MessageBody::ReadIndexReply { id, index } => format!("read {} at {index}", id.seq),
        MessageBody::TimeoutNow => "timeout now".to_owned(),
        MessageBody::ChangeMembers { change, .. } => format!("change {change:?}"),
        MessageBody::ChangeMembersReply { result, .. } => format!("change {}", yes_or_no(result.is_ok())),
        MessageBody::Join { holder, offered: None, .. } => format!("let {} join", holder.node),
        MessageBody::Join { holder, offered: Some(member), .. } => format!("let {} be member {member}", holder.node),
        MessageBody::Vacancy { member, .. } => format!("member {member} is vacant"),
        MessageBody::JoinReply { result, .. } => format!("join {result:x?}"),
        MessageBody::Inquiry => "still a member?".to_owned(),
        MessageBody::Removed(id) => format!("member {id} was removed"),
    };
    format!("t{} {body}", message.term)
}

/// Formats a member's state: role, term, vote, leader, and its log with the committed part before the bar.
pub(super) fn member(raft: &Raft) -> String {
    let entries = |from: u64, to: u64| -> String {
        (from..=to).filter_map(|index| raft.log().entry(index)).map(|e| format!(" {}", entry(e))).collect()
    };
    let base = raft.log().base().index;
    let last = raft.log().last().index;

    format!(
        "{} {} t{} vote {} leader {} log{}{} |{}",
        raft.id(),
        raft.role(),
        raft.term(),
        raft.vote.map_or_else(|| "-".to_owned(), |vote| vote.to_string()),
        raft.leader().map_or_else(|| "-".to_owned(), |leader| leader.to_string()),
        if base > 0 { format!(" [..{base}]") } else { String::new() },
        entries(base + 1, raft.commit()),
        entries(raft.commit() + 1, last),
    )
}

fn record(record: &RaftRecord) -> String {
    match record {
        RaftRecord::Life(life) => format!("life {life}"),
        RaftRecord::HardState { term, vote: None } => format!("t{term}"),
        RaftRecord::HardState { term, vote: Some(vote) } => format!("t{term} vote {vote}"),
        RaftRecord::Entry(entry) => self::entry(entry),
        RaftRecord::Snapshot(snapshot) => format!("snapshot {}", position(snapshot.last)),
        RaftRecord::Roster(members) => roster(members),
        RaftRecord::Joining(_) => "joining".to_owned(),
        RaftRecord::Joined(id) => format!("member {id}"),
    }
}

/// Formats members: a voter by its node, any other with its part, and one without a node by a question mark.
fn roster(roster: &Roster) -> String {
    let seat = |seat: &Seat| {
        let node = seat.holder.map_or_else(|| "?".to_owned(), |holder| holder.node.to_string());
        if seat.suffrage == Suffrage::Voter { node } else { format!("{node}/{:?}", seat.suffrage).to_lowercase() }
    };
    format!("{{{}}}", roster.seats.values().map(seat).collect::<Vec<_>>().join(" "))
}

fn entry(entry: &Entry) -> String {
    if let Some((&Entry::OWN, seats)) = entry.data.split_first() {
        let seats = postcard::from_bytes(seats).expect("a leader has encoded them");
        return format!("{}:{}", position(entry.at), roster(&Roster { version: 0, seats }));
    }

    if entry.data.is_empty() { position(entry.at) } else { format!("{}:{}", position(entry.at), text(&entry.data)) }
}

fn position(at: Position) -> String {
    format!("{}@{}", at.index, at.term)
}

fn text(data: &Bytes) -> String {
    String::from_utf8_lossy(data).into_owned()
}

fn list<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(", "))
}

fn yes_or_no(granted: bool) -> &'static str {
    if granted { "yes" } else { "no" }
}
