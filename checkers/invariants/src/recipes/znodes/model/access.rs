//! Access control lists.

use std::collections::BTreeSet;

use crate::recipes::znodes::{Code, Grant, Grantee, Permission, User};

/// The sender of a request.
#[derive(Clone, Default, PartialEq, Eq)]
pub(in crate::recipes::znodes) struct Caller {
    pub session: i64,
    /// The users as whom its connection has logged in.
    pub users: BTreeSet<User>,
}

impl Caller {
    pub fn new(session: i64) -> Caller {
        Caller { session, users: BTreeSet::new() }
    }

    pub(super) fn may(&self, permission: Permission, acl: &[Grant]) -> bool {
        let is_named = |grant: &Grant| match &grant.to {
            Grantee::Anyone => true,
            Grantee::User(user) => self.users.contains(user),
            Grantee::Elsewhere | Grantee::Sender | Grantee::Masked(_) | Grantee::Invalid(_) => false,
        };
        acl.iter().any(|grant| grant.perms & permission as i32 != 0 && is_named(grant))
    }

    pub(super) fn require(&self, permission: Permission, acl: &[Grant]) -> Result<(), Code> {
        if self.may(permission, acl) { Ok(()) } else { Err(Code::NoAuth) }
    }

    /// Returns the list that a znode gets if this caller sends that one.
    pub(super) fn resolve(&self, sent: &[Grant]) -> Result<Vec<Grant>, Code> {
        let mut acl = BTreeSet::new();
        for grant in sent {
            match grant.to {
                Grantee::Anyone | Grantee::Elsewhere | Grantee::User(_) => acl.extend([grant.clone()]),
                Grantee::Sender if !self.users.is_empty() => {
                    acl.extend(self.users.iter().map(|user| Grant { to: Grantee::User(*user), perms: grant.perms }));
                }
                Grantee::Sender | Grantee::Masked(_) | Grantee::Invalid(_) => return Err(Code::InvalidAcl),
            }
        }

        if acl.is_empty() { Err(Code::InvalidAcl) } else { Ok(acl.into_iter().collect()) }
    }

    /// Returns a list as this caller is shown it. Only an administrator gets the digests of passwords.
    pub(super) fn view(&self, acl: &[Grant]) -> Result<Vec<Grant>, Code> {
        if self.may(Permission::Admin, acl) {
            return Ok(acl.to_vec());
        }
        self.require(Permission::Read, acl)?;

        let mask = |grant: &Grant| match grant.to {
            Grantee::User(user) => Grant { to: Grantee::Masked(user), perms: grant.perms },
            _ => grant.clone(),
        };
        Ok(acl.iter().map(mask).collect())
    }
}
