//! The requests by which a client proves who it is. They change its connection, and never reach the log.

use super::access::{Scheme, digest_id};
use super::connection::ZkConnection;
use super::error::ErrorCode;
use super::op::{Authentication, OpResult};
use super::options::ZkOptions;
use super::sasl::{Accepted, Challenge};

/// The user of SASL whom no list restricts.
const SASL_SUPER_USER: &str = "super";

impl ZkConnection {
    /// Handles a step of authentication. After an error the connection has to be closed.
    pub(super) fn authenticate(
        &mut self,
        step: Authentication,
        options: &ZkOptions,
        random: impl FnOnce() -> u128,
    ) -> Result<OpResult, ErrorCode> {
        match step {
            Authentication::Credential { scheme, credential } => {
                self.add_credential(&scheme, &credential, options).map(|()| OpResult::Done)
            }
            Authentication::Sasl(token) => self.continue_sasl(&token, options, random).map(OpResult::Token),
        }
    }

    fn add_credential(&mut self, scheme: &str, credential: &[u8], options: &ZkOptions) -> Result<(), ErrorCode> {
        match scheme {
            "digest" if options.allows_digest => {
                let id = digest_id(credential);
                self.caller.is_super |= options.super_digest.as_ref() == Some(&id);
                self.caller.identify(Scheme::Digest, id)
            }

            // These two were established with the connection.
            "ip" => Ok(()),
            "x509" if self.caller.has(Scheme::X509) => Ok(()),
            _ => Err(ErrorCode::AuthFailed),
        }
    }

    fn continue_sasl(
        &mut self,
        token: &[u8],
        options: &ZkOptions,
        random: impl FnOnce() -> u128,
    ) -> Result<Option<Vec<u8>>, ErrorCode> {
        // A ZooKeeper without SASL answers with no token, and leaves the decision to the client.
        let Some(users) = &options.sasl_users else { return Ok(None) };

        let Some(challenge) = self.challenge.take() else {
            return Ok(Some(self.challenge.insert(Challenge::new(random())).token()));
        };

        let Accepted { user, token } = challenge.verify(token, &users.0).ok_or(ErrorCode::AuthFailed)?;
        self.caller.is_super |= user == SASL_SUPER_USER;
        self.caller.identify(Scheme::Sasl, user)?;
        Ok(Some(token))
    }
}
