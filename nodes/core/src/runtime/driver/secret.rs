//! A secret that the members of a cluster share. The acceptor of a connection sends a random challenge, and the other end
//! answers with the HMAC of that and its handshake. Messages are neither encrypted nor signed.

use std::io;
use std::path::Path;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::frame::Handshake;

/// The length of a challenge and of its answer.
const LENGTH: usize = 32;

/// The secret of a cluster.
#[derive(Clone, Debug)]
pub struct PeerSecret(Hmac<Sha256>);

impl PeerSecret {
    /// Reads it from a file. White space around it does not count.
    ///
    /// # Errors
    /// The file cannot be read, or is empty.
    pub fn read(path: &Path) -> io::Result<PeerSecret> {
        match std::fs::read(path)?.trim_ascii() {
            [] => Err(io::Error::other("the file is empty")),
            secret => Ok(PeerSecret(Hmac::new_from_slice(secret).expect("HMAC takes keys of any length"))),
        }
    }

    fn mac(&self, challenge: [u8; LENGTH], hello: &Handshake) -> Hmac<Sha256> {
        self.0.clone().chain_update(challenge).chain_update(crate::replica::encoding::encode(hello))
    }

    /// Answers the challenge of a peer.
    pub(super) async fn prove(&self, stream: &mut TcpStream, hello: &Handshake) -> io::Result<()> {
        let mut challenge = [0; LENGTH];
        stream.read_exact(&mut challenge).await?;
        stream.write_all(&self.mac(challenge, hello).finalize().into_bytes()).await
    }

    /// Challenges a peer, and fails unless it knows the secret.
    pub(super) async fn verify(&self, stream: &mut TcpStream, hello: &Handshake) -> io::Result<()> {
        let mut challenge = [0; LENGTH];
        let mut answer = [0; LENGTH];
        getrandom::fill(&mut challenge).map_err(io::Error::other)?;
        stream.write_all(&challenge).await?;
        stream.read_exact(&mut answer).await?;
        self.mac(challenge, hello).verify_slice(&answer).map_err(io::Error::other)
    }
}
