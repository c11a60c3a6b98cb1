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
        get_short(stream).await
    }

    /// Checks that the connection is meant for this replica.
    pub fn check(&self, cluster: &str, id: NodeId) -> Result<(), String> {
        if self.magic != MAGIC {
            return Err("its protocol version differs from that of this node".to_owned());
        }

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
    get_at_most(stream, MAX_HANDSHAKE_BYTES, || {}).await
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

    get_at_most(stream, MAX_FRAME_BYTES, on_part).await
}

async fn get_at_most<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
    mut on_part: impl FnMut(),
) -> io::Result<Option<T>> {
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

    decode(&body).map(Some)
}

pub(super) fn bad(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    postcard::from_bytes(body).map_err(|error| bad(format!("cannot decode a frame: {error}")))
}
