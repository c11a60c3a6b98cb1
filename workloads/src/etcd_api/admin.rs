//! Draws the requests of an administrator. They leave the voters as they are.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use grudge_checkers::etcd::{AdminRequest, Member, Reply};

use super::dice::Dice;
use super::revisions::Revisions;

/// The learners have the addresses from this one on, so that a node which dials one stays on its own machine.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 128, 0, 1);
/// Their port, which is reserved for a service that discards all that it gets.
const PORT: u16 = 9;

#[derive(Default)]
pub(super) struct Admin {
    /// The members of the last answer, unless a learner may have been added since.
    members: Vec<Member>,
    additions: u32,
    /// The requests of each kind that have had no definite answer since its last success.
    unanswered: BTreeMap<&'static str, u32>,
}

impl Admin {
    pub(super) fn note_reply(&mut self, request: &AdminRequest, reply: &Reply) {
        self.unanswered.remove(request.name());
        if let Reply::Members(members) = reply {
            self.members.clone_from(members);
        }
    }

    pub(super) fn note_unanswered(&mut self, request: &AdminRequest) {
        *self.unanswered.entry(request.name()).or_default() += 1;
    }

    pub(super) fn draw(&mut self, revisions: &Revisions, dice: &mut Dice) -> AdminRequest {
        let Some(any) = dice.position(self.members.len()).map(|index| self.members[index].id) else {
            return if dice.one_in(4) { AdminRequest::HashKv(revisions.draw(dice)) } else { AdminRequest::MemberList };
        };
        let learner = self.members.iter().find(|it| self.has_added(it)).map(|member| member.id);

        let request = match (dice.within(1..=16), learner) {
            (1, _) => AdminRequest::Defragment,
            (2 | 3, _) => AdminRequest::MoveLeader(any),
            (4..=7, _) => AdminRequest::HashKv(revisions.draw(dice)),
            (8..=10, _) => AdminRequest::MemberList,
            (11 | 12, Some(learner)) => AdminRequest::MemberPromote(learner),
            (_, Some(learner)) => AdminRequest::MemberRemove(learner),
            (_, None) => self.addition(),
        };

        // The system may lack a kind of requests, and each that fails so costs its client the connection.
        let unanswered = self.unanswered.get(request.name()).copied().unwrap_or_default();
        if dice.one_in(2_u32.saturating_pow(unanswered)) { request } else { AdminRequest::MemberList }
    }

    fn addition(&mut self) -> AdminRequest {
        let address = Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + self.additions % (1 << 22));
        self.additions += 1;
        self.members.clear();
        AdminRequest::MemberAdd(format!("http://{address}:{PORT}"))
    }

    fn has_added(&self, member: &Member) -> bool {
        self.additions > 0 && member.url.ends_with(&format!(":{PORT}"))
    }
}
