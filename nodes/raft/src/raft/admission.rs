//! The checks that a message passes, of its sender and of its term, and the choice of its handler.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::{Position, ReplicatedLog};
use grudge_nodes_core::replica::roster::MemberId;

use super::Raft;
use super::message::{AppendOutcome, MessageBody, RaftMessage};

/// The checks that apply to a kind of message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// None: its sender or its receiver may be no member.
    Anyone,
    /// Both are members, and their terms do not matter.
    Members,
    /// Both are members, and in the same term.
    Term,
}

impl Scope {
    fn of(body: &MessageBody) -> Scope {
        match body {
            MessageBody::Join { .. }
            | MessageBody::Vacancy { .. }
            | MessageBody::JoinReply { .. }
            | MessageBody::Removed(_)
            | MessageBody::ChangeMembersReply { .. } => Scope::Anyone,

            // Neither a pre-vote nor its approval means that the term has begun (dissertation §9.6).
            MessageBody::PreVote { .. } | MessageBody::PreVoteReply { granted: true } | MessageBody::Inquiry => {
                Scope::Members
            }

            _ => Scope::Term,
        }
    }
}

/// Returns true for the messages to which a member that was removed gets that news as the reply.
fn gets_news_of_removal(body: &MessageBody) -> bool {
    matches!(
        body,
        MessageBody::Inquiry | MessageBody::PreVote { .. } | MessageBody::Vote { .. } | MessageBody::AppendReply { .. }
    )
}

impl Raft {
    /// Returns true if a message is to be handled. Otherwise its sender is told the reason, if it can use that.
    pub(super) fn admit(&mut self, from: NodeId, message: &RaftMessage) -> bool {
        let RaftMessage { term, member, body } = message;
        let scope = Scope::of(body);
        if scope == Scope::Anyone {
            return true;
        }

        let Some(member) = member.filter(|member| self.takes_messages_of(from, *member)) else { return false };
        if gets_news_of_removal(body) && self.was_removed(member) {
            self.send(from, MessageBody::Removed(member));
            return false;
        }

        if scope == Scope::Members {
            return true;
        }

        // A request of an earlier term is rejected (§5.1).
        if *term < self.term {
            self.refuse_old_term(from, body);
            return false;
        }

        if *term > self.term {
            // An isolated member must not depose a leader that others hear (dissertation §4.2.3).
            if matches!(body, MessageBody::Vote { is_transfer: false, .. }) && self.hears_leader() {
                return false;
            }

            // Any other message of a later term makes this member a follower in that term (§5.1).
            self.adopt_term(*term);
        }
        true
    }

    /// Hands a message that was admitted to its handler.
    pub(super) fn dispatch(&mut self, from: NodeId, RaftMessage { term, member, body }: RaftMessage) {
        let sender = || member.expect("only a member's replies are admitted");

        match body {
            MessageBody::PreVote { last } => self.on_pre_vote(from, term, last),
            MessageBody::PreVoteReply { granted: true } => self.on_pre_vote_granted(sender(), term),
            MessageBody::Vote { last, .. } => self.on_vote(from, last),
            MessageBody::VoteReply { granted } => self.on_vote_reply(sender(), granted),
            MessageBody::TimeoutNow => self.on_timeout_now(),

            MessageBody::Append { prev, entries, commit, round } => self.on_append(from, prev, entries, commit, round),
            MessageBody::Install { snapshot, roster, round } => self.on_install(from, snapshot, roster, round),
            MessageBody::AppendReply { outcome, round } => self.on_append_reply(from, sender(), outcome, round),
            MessageBody::KeepAlive => self.on_keep_alive(from),

            MessageBody::Propose { data } => self.on_propose(data),
            MessageBody::ReadIndex { id } => self.on_read_index(id),
            MessageBody::ReadIndexReply { id, index } => self.on_read_index_reply(id, index),

            MessageBody::ChangeMembers { id, change } => self.on_change_members(id, change),
            MessageBody::ChangeMembersReply { id, result } => self.on_change_members_reply(id, result),
            MessageBody::Join { holder, address, offered } => self.on_join(from, holder, address, offered),
            MessageBody::Vacancy { token, member } => self.on_vacancy(from, token, member),
            MessageBody::JoinReply { token, result } => self.on_join_reply(token, result),
            MessageBody::Removed(id) => self.on_removed(id),

            // Their admission has done all that they are for: the news of a removal, or a later term.
            MessageBody::Inquiry | MessageBody::PreVoteReply { granted: false } => {}
        }
    }

    /// Returns true if this node is a member, and the sender may be one. It need not be among the known members, since
    /// this log may lack the entry that has added it (dissertation §4.1).
    fn takes_messages_of(&self, from: NodeId, member: MemberId) -> bool {
        let roster = self.log.rosters.latest();
        let knows_all_founders = roster.version == 0 && !roster.seats.is_empty();
        if from == self.id || (knows_all_founders && member.since() == 0 && roster.member_at(from) != Some(member)) {
            tracing::warn!(node = %self.id, %from, "dropped a message from somebody who is not a member");
            return false;
        }

        self.member().is_some()
    }

    /// Rejects a message of an earlier term, if the sender can use the reply.
    fn refuse_old_term(&mut self, from: NodeId, body: &MessageBody) {
        match body {
            // The reply carries this member's term, which makes the outdated candidate or leader step down (§5.1).
            MessageBody::Vote { .. } => self.send(from, MessageBody::VoteReply { granted: false }),

            MessageBody::Append { .. } | MessageBody::Install { .. } => {
                let outcome = AppendOutcome::Rejected { at: 0, hint: Position::default() };
                self.send(from, MessageBody::AppendReply { outcome, round: 0 });
            }

            _ => {}
        }
    }
}
