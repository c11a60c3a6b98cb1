//! The framing of messages between peers: a length, then that many bytes of postcard.

use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt};

use super::identity::Credentials;
use crate::replica::{NodeId, encoding};

/// Maximum length of a frame in bytes.
const MAX_FRAME_BYTES: usize = 64 << 20;
/// Maximum length of the first frame, whose sender is not known yet.
const MAX_HANDSHAKE_BYTES: usize = 4 << 10;
const MAGIC: [u8; 8] = *b"grudge/5";
const FAMILY: &[u8] = b"grudge/";

/// The first frame of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handshake {
    pub(super) magic: [u8; 8],
    pub(super) cluster: String,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// A random number that identifies this life of the sender.
    pub(super) boot: u64,
    /// The sender's address, for a receiver that has not learnt of this member yet.
    pub(super) address: Option<String>,
    pub(super) credentials: Option<Credentials>,
}

impl Handshake {
    /// Creates a handshake without an address or credentials. `boot` identifies this life of the sender.
    pub fn new(cluster: String, from: NodeId, to: NodeId, boot: u64) -> Self {
        Handshake { magic: MAGIC, cluster, from, to, boot, address: None, credentials: None }
    }

    /// Reads the first frame; `None` at the end of the stream.
    pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        // All versions begin with the magic, the cluster and the sender. The rest differs.
        let Some(body) = get_at_most(stream, MAX_HANDSHAKE_BYTES, || {}).await? else { return Ok(None) };
        let named = |problem| match decode::<([u8; 8], String, NodeId)>(&body) {
            Ok((magic, _, from)) if magic.starts_with(FAMILY) => bad(format!("node {from} is refused: {problem}")),
            _ => bad(problem),
        };
        check_version(body.get(..MAGIC.len()).unwrap_or_default()).map_err(named)?;
        decode(&body).map(Some)
    }

    /// Checks that the connection is meant for this replica.
    pub fn check(&self, cluster: &str, id: NodeId) -> Result<(), String> {
        check_version(&self.magic)?;

        if self.cluster != cluster {
            return Err(format!("it belongs to cluster {:?}, and this node to cluster {cluster:?}", self.cluster));
        }

        if self.to != id {
            return Err(format!(
                "it expects node {} at this address, but this is node {id}: check each --peer or server.N",
                self.to
            ));
        }

        if self.from == id {
            return Err(format!("it has the number of this node, {id}, too: give each node its own --id"));
        }
        Ok(())
    }
}

fn check_version(magic: &[u8]) -> Result<(), String> {
    match magic {
        _ if magic == MAGIC => Ok(()),
        _ if magic.starts_with(FAMILY) => Err(format!(
            "its protocol version is {}, and that of this node {} (release {}): stop all members, and start them with \
             the newer release",
            magic.escape_ascii(),
            MAGIC.escape_ascii(),
            env!("CARGO_PKG_VERSION")
        )),
        _ => Err("it is no node of Grudge: does a client use the address for peers?".to_owned()),
    }
}

/// Appends a frame.
pub fn put<T: Serialize>(bytes: &mut Vec<u8>, value: &T) -> Result<(), String> {
    let length = encoding::size(value);
    if length > MAX_FRAME_BYTES {
        return Err(format!("{length} bytes are too long for a frame: at most {MAX_FRAME_BYTES} are allowed"));
    }

    bytes.extend((length as u32).to_le_bytes());
    encoding::append(bytes, value);
    Ok(())
}

/// Reads a frame that is as short as a handshake; `None` at the end of the stream.
pub(super) async fn get_short<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<T>> {
    get_at_most(stream, MAX_HANDSHAKE_BYTES, || {}).await?.as_deref().map(decode).transpose()
}

/// Reads a frame; `None` at the end of the stream. Calls `on_part` whenever bytes have come that do not complete it.
pub async fn get<T: DeserializeOwned>(
    stream: &mut (impl AsyncBufRead + Unpin),
    on_part: impl FnMut(),
) -> io::Result<Option<T>> {
    // Most frames are in the buffer as a whole, and need no copy.
    if let Some((length, rest)) = stream.fill_buf().await?.split_first_chunk()
        && let Some(body) = rest.get(..u32::from_le_bytes(*length) as usize)
    {
        let value = decode(body);
        let used = length.len() + body.len();
        stream.consume(used);
        return value.map(Some);
    }

    get_at_most(stream, MAX_FRAME_BYTES, on_part).await?.as_deref().map(decode).transpose()
}

async fn get_at_most(
    stream: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
    mut on_part: impl FnMut(),
) -> io::Result<Option<Vec<u8>>> {
    let length = match stream.read_u32_le().await {
        Ok(length) => length as usize,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    };

    if length > max_bytes {
        return Err(bad(format!("a frame of {length} bytes is too long: at most {max_bytes} are allowed")));
    }

    // Beyond the usual sizes, memory is allocated for received bytes, not for the announced length.
    let mut body = Vec::with_capacity(length.min(2 << 20));
    let mut rest = stream.take(length as u64);
    while body.len() < length {
        if rest.read_buf(&mut body).await? == 0 {
            return Ok(None);
        }
        if body.len() < length {
            on_part();
        }
    }

    Ok(Some(body))
}

pub(super) fn bad(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    postcard::from_bytes(body).map_err(|error| bad(format!("cannot decode a frame: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_handshake_of_an_earlier_release_is_refused_with_both_versions() {
        let mut frame = Vec::new();
        put(&mut frame, &(*b"grudge/3", "grudge", NodeId(2))).expect("it is short");

        let error = Handshake::read(&mut &frame[..]).await.expect_err("it is refused").to_string();
        assert!(
            error.contains("n2 is refused: its protocol version is grudge/3, and that of this node grudge/5"),
            "{error}"
        );
    }
}
