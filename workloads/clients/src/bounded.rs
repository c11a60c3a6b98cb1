//! Limits the size of the answers that a client library reads, whatever a server sends.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream whose reads fail once more than `max_bytes` have arrived since the last request.
pub(super) struct Bounded<S> {
    stream: S,
    max_bytes: u64,
    received: Received,
}

/// Number of bytes received since the last request.
#[derive(Clone, Default)]
pub(super) struct Received(Arc<AtomicU64>);

impl Received {
    /// Starts the count for a new request.
    pub(super) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

impl<S> Bounded<S> {
    /// Limits the answers on `stream` to `max_bytes`. The caller resets the returned counter before each request.
    pub(super) fn new(stream: S, max_bytes: u64) -> (Bounded<S>, Received) {
        let received = Received::default();
        (Bounded { stream, max_bytes, received: received.clone() }, received)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Bounded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.received.0.load(Ordering::Relaxed) > self.max_bytes {
            return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
        }

        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.received.0.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Bounded<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn the_limit_applies_to_each_answer_separately() {
        let (mut stream, received) = Bounded::new(tokio::io::repeat(7), 1000);
        let mut buffer = [0; 600];
        for _ in 0..2 {
            stream.read_exact(&mut buffer).await.expect("an answer may be longer than one read");
        }

        let error = stream.read_exact(&mut buffer).await.expect_err("it is too long");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        received.reset();
        stream.read_exact(&mut buffer).await.expect("a new answer");
    }
}
