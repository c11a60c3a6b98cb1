//! Lets a client name any `:authority`.
//!
//! etcd's Go client sends its whole endpoint there, such as `http://10.0.0.1:2379` or `#initially=[…]`. etcd ignores
//! it, but the HTTP/2 library resets each stream whose authority is no host and port. So the first request of a
//! connection is inspected. If the library would refuse it, the authority is removed from all requests of that
//! connection; otherwise its bytes pass untouched.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, BytesMut};
use loona_hpack::Decoder;
use loona_hpack::encoder::encode_integer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The lengths of the client's preface, and of the header of a frame (RFC 9113, §3.4 and §4.1).
const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
/// The largest frame, and the largest table of headers, unless the server allows more. It does not.
const MAX_FRAME_BYTES: usize = 16_384;
const MAX_TABLE_BYTES: usize = 4_096;
/// The largest list of headers, encoded or decoded.
const MAX_HEADER_BYTES: usize = 64 << 10;

const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

/// A client's connection, of which some bytes have been read already.
pub(super) struct ClientStream {
    stream: TcpStream,
    /// The bytes that are read next.
    ready: BytesMut,
    /// None if the bytes pass untouched.
    filter: Option<Box<AuthorityFilter>>,
}

impl ClientStream {
    pub(super) fn http1(stream: TcpStream, first: &[u8]) -> ClientStream {
        ClientStream { stream, ready: first.into(), filter: None }
    }

    pub(super) fn http2(stream: TcpStream, first: &[u8]) -> ClientStream {
        let mut decoder = Decoder::new();
        decoder.set_max_allowed_table_size(MAX_TABLE_BYTES);

        let filter = AuthorityFilter { input: first.into(), phase: Phase::Preface, block: None, decoder };
        ClientStream { stream, ready: BytesMut::new(), filter: Some(Box::new(filter)) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Preface,
    BeforeFirstRequest,
    Rewriting,
    Passing,
}

struct AuthorityFilter {
    input: BytesMut,
    phase: Phase,
    block: Option<HeaderBlock>,
    decoder: Decoder<'static>,
}

/// The headers of a request, which may take several frames.
struct HeaderBlock {
    /// The frames as they have come.
    frames: BytesMut,
    fields: Vec<u8>,
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "malformed HTTP/2")
}

impl AuthorityFilter {
    /// Moves all whole frames from the input to `out`.
    fn process(&mut self, out: &mut BytesMut) -> io::Result<()> {
        if self.phase == Phase::Preface && self.input.len() >= PREFACE_BYTES {
            out.unsplit(self.input.split_to(PREFACE_BYTES));
            self.phase = Phase::BeforeFirstRequest;
        }

        while matches!(self.phase, Phase::BeforeFirstRequest | Phase::Rewriting)
            && let Some(frame) = self.next_frame()?
        {
            self.on_frame(&frame, out)?;
        }

        if self.phase == Phase::Passing {
            out.unsplit(self.input.split());
        }
        Ok(())
    }

    fn next_frame(&mut self) -> io::Result<Option<BytesMut>> {
        let Some(&[high, middle, low]) = self.input.first_chunk() else { return Ok(None) };
        let payload = u32::from_be_bytes([0, high, middle, low]) as usize;
        if payload > MAX_FRAME_BYTES {
            return Err(malformed());
        }

        let length = FRAME_HEADER_BYTES + payload;
        Ok((self.input.len() >= length).then(|| self.input.split_to(length)))
    }

    fn on_frame(&mut self, frame: &[u8], out: &mut BytesMut) -> io::Result<()> {
        let (kind, flags) = (frame[3], frame[4]);
        let payload = &frame[FRAME_HEADER_BYTES..];

        let mut block = match (kind, self.block.take()) {
            (HEADERS, None) => HeaderBlock { frames: BytesMut::new(), fields: fields_of(flags, payload)?.to_vec() },
            (CONTINUATION, Some(mut block)) if block.frames.len() < MAX_HEADER_BYTES => {
                block.fields.extend(payload);
                block
            }
            (_, Some(_)) => return Err(malformed()),
            (_, None) => {
                out.extend_from_slice(frame);
                return Ok(());
            }
        };

        block.frames.extend_from_slice(frame);
        if flags & END_HEADERS == 0 {
            self.block = Some(block);
            return Ok(());
        }
        self.on_block(&block, out)
    }

    fn on_block(&mut self, block: &HeaderBlock, out: &mut BytesMut) -> io::Result<()> {
        let mut fields = Vec::new();
        let mut is_refused = false;

        let decoded = self.decoder.decode_with_cb(&block.fields, |name, value| {
            if *name == *b":authority" {
                is_refused |= http::uri::Authority::try_from(&*value).is_err();
            } else if fields.len() <= MAX_HEADER_BYTES {
                // A literal without indexing leaves the library's table empty (RFC 7541, §6.2.2).
                fields.push(0);
                [name, value]
                    .iter()
                    .for_each(|text| fields.extend([&encode_integer(text.len(), 7), &text[..]].concat()));
            }
        });
        if decoded.is_err() || fields.len() > MAX_HEADER_BYTES {
            return Err(malformed());
        }

        if self.phase == Phase::BeforeFirstRequest && !is_refused {
            self.phase = Phase::Passing;
            out.extend_from_slice(&block.frames);
        } else {
            self.phase = Phase::Rewriting;
            put_frames(&block.frames, &fields, out);
        }
        Ok(())
    }
}

/// Returns the part of a HEADERS frame that has the fields (RFC 9113, §6.2).
fn fields_of(flags: u8, payload: &[u8]) -> io::Result<&[u8]> {
    let is_padded = flags & PADDED != 0;
    let padding = payload.first().filter(|_| is_padded).map_or(0, |length| usize::from(*length));
    let start = usize::from(is_padded) + if flags & PRIORITY == 0 { 0 } else { PRIORITY_BYTES };
    payload.len().checked_sub(padding).and_then(|end| payload.get(start..end)).ok_or_else(malformed)
}

/// Writes fields as the headers of the same stream as `original`.
fn put_frames(original: &[u8], fields: &[u8], out: &mut BytesMut) {
    let count = fields.len().div_ceil(MAX_FRAME_BYTES).max(1);

    for nth in 0..count {
        let part = &fields[nth * MAX_FRAME_BYTES..fields.len().min((nth + 1) * MAX_FRAME_BYTES)];
        let (kind, flags) = if nth == 0 { (HEADERS, original[4] & END_STREAM) } else { (CONTINUATION, 0) };

        out.put_uint(part.len() as u64, 3);
        out.put_slice(&[kind, flags | if nth + 1 == count { END_HEADERS } else { 0 }]);
        out.put_slice(&original[5..FRAME_HEADER_BYTES]);
        out.put_slice(part);
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let ClientStream { stream, ready, filter } = self.get_mut();

        while ready.is_empty() {
            let Some(active) = filter else { return Pin::new(stream).poll_read(context, out) };

            let mut bytes = [0; 4096];
            let mut read = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut *stream).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }

            active.input.extend_from_slice(read.filled());
            active.process(ready)?;
            filter.take_if(|filter| filter.phase == Phase::Passing);
        }

        let length = ready.len().min(out.remaining());
        out.put_slice(&ready[..length]);
        ready.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
