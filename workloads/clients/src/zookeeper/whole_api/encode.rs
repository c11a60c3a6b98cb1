//! Requests as frames.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut, BytesMut};
use grudge_checkers_apis::znodes::{Connect, Create, Grant, Grantee, Life, Request, User};

use crate::zookeeper::wire::{self, SessionTicket, op, put_buffer};

/// The password of all users.
const PASSWORD: &str = "secret";
/// A time to live of more than three years. ZooKeeper has 40 bits for it.
const LONG_TTL_MS: i64 = 100_000_000_000;

/// Encodes the first frame of a connection.
pub(super) fn connect(request: &Connect) -> BytesMut {
    let ticket = request.ticket.as_ref().map(|ticket| SessionTicket {
        session: ticket.session,
        password: STANDARD.decode(&ticket.password).unwrap_or_default().into(),
        ttl: Default::default(),
    });
    wire::connect(request.zxid, request.timeout_ms, ticket.as_ref())
}

/// Encodes a later frame.
pub(super) fn frame(xid: i32, request: &Request) -> BytesMut {
    let mut frame = wire::request(xid, opcode(request), &[]);
    put_request(&mut frame, request);
    frame
}

pub(super) fn opcode(request: &Request) -> i32 {
    match request {
        Request::Create(Create { life: Life::Container, .. }) => op::CREATE_CONTAINER,
        Request::Create(Create { life: Life::LongTtl, .. }) => op::CREATE_TTL,
        Request::Create(Create { with_stat: true, .. }) => op::CREATE,
        Request::Create(_) => op::CREATE_WITHOUT_STAT,
        Request::Delete { .. } => op::DELETE,
        Request::SetData { .. } => op::SET_DATA,
        Request::SetAcl { .. } => op::SET_ACL,
        Request::Check { .. } => op::CHECK,
        Request::Multi(_) => op::MULTI,
        Request::CloseSession => op::CLOSE,
        Request::Exists { .. } => op::EXISTS,
        Request::GetData { .. } => op::GET_DATA,
        Request::GetChildren { .. } => op::GET_CHILDREN,
        Request::GetChildren2 { .. } => op::GET_CHILDREN2,
        Request::GetAcl { .. } => op::GET_ACL,
        Request::GetAllChildrenNumber { .. } => op::GET_ALL_CHILDREN_NUMBER,
        Request::GetEphemerals { .. } => op::GET_EPHEMERALS,
        Request::MultiRead(_) => op::MULTI_READ,
        Request::Sync { .. } => op::SYNC,
        Request::AddWatch { .. } => op::ADD_WATCH,
        Request::CheckWatches { .. } => op::CHECK_WATCHES,
        Request::RemoveWatches { .. } => op::REMOVE_WATCHES,
        Request::SetWatches(lists) if lists.has_persistent_ones() => op::SET_WATCHES2,
        Request::SetWatches(_) => op::SET_WATCHES,
        Request::Ping => op::PING,
        Request::AddAuth(_) => op::AUTH,
        Request::WhoAmI => op::WHO_AM_I,
    }
}

fn put_request(body: &mut BytesMut, request: &Request) {
    // Every request with a path begins with it.
    if let Some(path) = request.path() {
        put_buffer(body, path.as_bytes());
    }

    match request {
        Request::Create(create) => put_create(body, create),
        Request::Delete { version, .. } | Request::Check { version, .. } => body.put_i32(*version),
        Request::SetData { data, version, .. } => {
            put_data(body, data.as_deref());
            body.put_i32(*version);
        }
        Request::SetAcl { acl, version, .. } => {
            put_acl(body, acl);
            body.put_i32(*version);
        }

        Request::Multi(parts) | Request::MultiRead(parts) => {
            for part in parts {
                wire::put_part_header(body, opcode(part));
                put_request(body, part);
            }
            wire::put_end_header(body);
        }

        Request::Exists { watch, .. }
        | Request::GetData { watch, .. }
        | Request::GetChildren { watch, .. }
        | Request::GetChildren2 { watch, .. } => body.put_u8(u8::from(*watch)),
        Request::GetEphemerals { prefix } => put_buffer(body, prefix.as_bytes()),

        Request::AddWatch { reach, .. } => body.put_i32(*reach as i32),
        Request::CheckWatches { of, .. } | Request::RemoveWatches { of, .. } => body.put_i32(*of as i32),
        Request::SetWatches(watches) => {
            body.put_i64(watches.zxid);

            let lists = if watches.has_persistent_ones() { 5 } else { 3 };
            for paths in &watches.lists()[..lists] {
                put_count(body, paths.len());
                paths.iter().for_each(|path| put_buffer(body, path.as_bytes()));
            }
        }

        Request::AddAuth(user) => body.put_slice(&wire::authenticate(&format!("{}:{PASSWORD}", user.name()))),

        Request::GetAcl { .. }
        | Request::GetAllChildrenNumber { .. }
        | Request::Sync { .. }
        | Request::CloseSession
        | Request::Ping
        | Request::WhoAmI => {}
    }
}

fn put_create(body: &mut BytesMut, create: &Create) {
    put_data(body, create.data.as_deref());
    put_acl(body, &create.acl);

    body.put_i32(match (create.life, create.sequential) {
        (Life::Persistent, false) => 0,
        (Life::Ephemeral, false) => 1,
        (Life::Persistent, true) => 2,
        (Life::Ephemeral, true) => 3,
        (Life::Container, _) => 4,
        (Life::LongTtl, false) => 5,
        (Life::LongTtl, true) => 6,
    });
    if create.life == Life::LongTtl {
        body.put_i64(LONG_TTL_MS);
    }
}

fn put_data(body: &mut BytesMut, data: Option<&str>) {
    match data {
        Some(data) => put_buffer(body, data.as_bytes()),
        None => body.put_i32(-1),
    }
}

fn put_acl(body: &mut BytesMut, acl: &[Grant]) {
    put_count(body, acl.len());
    for Grant { to, perms } in acl {
        let identity = identity(to);
        let (scheme, id) = identity.split_once(':').unwrap_or((&identity, ""));

        body.put_i32(*perms);
        put_buffer(body, scheme.as_bytes());
        put_buffer(body, id.as_bytes());
    }
}

/// Returns the scheme and the id that name a grantee, with a colon between them.
pub(super) fn identity(grantee: &Grantee) -> String {
    match grantee {
        Grantee::Anyone => "world:anyone".to_owned(),

        // No packet comes from a multicast address.
        Grantee::Elsewhere => "ip:224.0.0.0/4".to_owned(),

        // These are the hashes of `ann:secret` and `bob:secret` by SHA-1.
        Grantee::User(User::Ann) => "digest:ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=".to_owned(),
        Grantee::User(User::Bob) => "digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=".to_owned(),

        Grantee::Sender => "auth:".to_owned(),
        Grantee::Masked(user) => format!("digest:{}:x", user.name()),
        Grantee::Invalid(identity) => identity.clone(),
    }
}

fn put_count(body: &mut BytesMut, count: usize) {
    body.put_i32(i32::try_from(count).expect("the lists of a workload are short"));
}
