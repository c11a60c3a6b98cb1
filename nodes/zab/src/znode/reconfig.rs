//! The request `reconfig` at the leader: from its lists of servers to a change of members.

use std::collections::BTreeSet;

use grudge_nodes_core::replica::NodeId;

use super::access::{Caller, Permission};
use super::error::ErrorCode;
use super::op::{MemberChange, Reconfig};
use super::options::ZkOptions;
use super::path;
use super::tree::Tree;
use crate::zab::{Member, Members, Zab, ZabError};

/// The highest number of a new member. A server's number is one byte of its sessions' numbers.
const MAX_ID: NodeId = NodeId(255);

/// Returns the members that a request asks for, if the change can begin. The checks are in ZooKeeper's order.
pub(super) fn plan(
    request: &Reconfig,
    caller: &Caller,
    zab: &Zab,
    tree: &Tree,
    options: &ZkOptions,
) -> Result<Members, ErrorCode> {
    if !options.allows_reconfig {
        return Err(ErrorCode::ReconfigDisabled);
    }

    let current = zab.configuration();

    // No peer could reach a server that was started without a line `server.N`.
    if current.members.0.values().any(|member| member.peer.host.is_empty()) {
        return Err(ErrorCode::Unimplemented);
    }
    if zab.check_change(&current.members) == Err(ZabError::ChangeInProgress) {
        return Err(ErrorCode::ReconfigInProgress);
    }
    if request.from_version != -1 && request.from_version != current.version.0 as i64 {
        return Err(ErrorCode::BadVersion);
    }

    let members = changed(&current.members, &request.change).ok_or(ErrorCode::BadArguments)?;
    let is_possible = members.voters().count() >= options.min_voters
        && has_distinct_addresses(&members)
        && !moves_a_port(&current.members, &members);
    if !is_possible {
        return Err(ErrorCode::BadArguments);
    }

    zab.check_change(&members).map_err(|_| ErrorCode::NewConfigNoQuorum)?;
    caller.require(Permission::Write, tree.list_of(path::CONFIG).ok_or(ErrorCode::NoNode)?)?;

    // ZooKeeper has no such check, so it comes last.
    let has_usable_ids = members.0.keys().all(|id| *id <= MAX_ID || current.members.0.contains_key(id));
    if has_usable_ids { Ok(members) } else { Err(ErrorCode::BadArguments) }
}

/// Applies a change to the members. Returns `None` if it is malformed.
fn changed(current: &Members, change: &MemberChange) -> Option<Members> {
    match change {
        MemberChange::Replace(list) => {
            // A client may send back what it has read, with the version.
            let servers = items(list).filter(|item| !item.starts_with("version="));
            Some(Members(servers.map(server).collect::<Option<_>>()?))
        }

        MemberChange::Amend { joining, leaving } => {
            let mut members = current.clone();
            for id in items(leaving) {
                members.0.remove(&NodeId(id.parse().ok()?));
            }

            for item in items(joining) {
                let (id, member) = server(item).filter(|(_, member)| member.client.is_some())?;
                members.0.insert(id, member);
            }
            Some(members)
        }
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}

/// Parses `server.N=DESCRIPTION`, or `N=DESCRIPTION`.
fn server(item: &str) -> Option<(NodeId, Member)> {
    let (name, description) = item.split_once('=')?;
    let id = name.trim().rsplit('.').next()?.parse().ok()?;
    Some((NodeId(id), description.parse().ok()?))
}

fn has_distinct_addresses(members: &Members) -> bool {
    let mut seen = BTreeSet::new();
    members.0.values().all(|member| seen.insert((&member.peer.host, member.peer.port)))
}

/// Returns true if a member would get another port for its peers. A running server does not move its listener, so it
/// could no longer be reached.
fn moves_a_port(current: &Members, next: &Members) -> bool {
    next.0.iter().any(|(id, new)| current.0.get(id).is_some_and(|old| old.peer.port != new.peer.port))
}
