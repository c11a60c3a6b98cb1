//! The requests of `etcd-api` for administrators as those of a replica, and their answers.
//!
//! These do not pass the front end, whose answers need what only a process has: its addresses, and threads for hashes.

use grudge_checkers::etcd::{AdminRequest, KvHash, Member, Reply};
use grudge_nodes::replica::address::HostPort;
use grudge_nodes::replica::roster::{MemberChange, MemberId, Suffrage};
use grudge_nodes::stores::kv::api::{self as replica, AdminResponse, Consistency, Error, KvMember};

pub(super) fn request(request: &AdminRequest) -> replica::AdminRequest {
    let change = replica::AdminRequest::Change;
    match *request {
        AdminRequest::MemberList => replica::AdminRequest::Members(Consistency::Linearizable),
        AdminRequest::MemberAdd(ref url) => {
            change(MemberChange::Add { addresses: Vec::from_iter(HostPort::from_url(url)), is_learner: true })
        }
        AdminRequest::MemberPromote(id) => change(MemberChange::Promote(MemberId(id))),
        AdminRequest::MemberRemove(id) => change(MemberChange::Remove(MemberId(id))),
        AdminRequest::MoveLeader(id) => replica::AdminRequest::MoveLeader(MemberId(id)),
        AdminRequest::Defragment => replica::AdminRequest::Defragment,
        AdminRequest::HashKv(_) => replica::AdminRequest::State,
    }
}

pub(super) fn reply(request: &AdminRequest, response: AdminResponse) -> Result<Reply, Error> {
    match (request, response) {
        (&AdminRequest::HashKv(revision), AdminResponse::State(state)) => match state.compacted() {
            _ if revision > state.revision() => Err(Error::FutureRevision),
            compacted if revision < compacted => Err(Error::Compacted),
            compacted => Ok(Reply::Hash(KvHash { hash: state.digest_of_keys(revision) as u32, compacted })),
        },
        (_, AdminResponse::Members(list)) => Ok(Reply::Members(list.members.iter().map(member).collect())),
        _ => Ok(Reply::Done),
    }
}

fn member(KvMember { id, seat, .. }: &KvMember) -> Member {
    let url = seat.addresses.first().map(HostPort::url).unwrap_or_default();
    Member { id: id.0, url, learner: seat.suffrage == Suffrage::Learner }
}
