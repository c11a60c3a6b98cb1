//! Accepts the clients of every front end, up to a limit.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::tasks::spawn_in;

pub(crate) const MAX_CLIENTS: usize = 10_000;
/// The file descriptors that are left for the log and the peers. A replica that cannot open a segment has to stop.
const RESERVED_FILES: u64 = 192;
/// The pause after a failure to accept a client.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns the number of sockets that this process can open beside its log and its peers.
pub(crate) fn sockets() -> usize {
    let files = getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft);
    usize::try_from(files - RESERVED_FILES.min(files / 2)).unwrap_or(usize::MAX)
}

/// Returns the number of clients that this process serves at once.
pub fn limit() -> usize {
    sockets().min(MAX_CLIENTS)
}

/// Runs a task for each connection, until the future is dropped. Connections beyond the limit are closed at once.
pub async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    limit: usize,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) -> Infallible {
    let mut connections = JoinSet::new();
    let mut warned = false;
    loop {
        let accepted = tokio::select! {
            biased;
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };

        match accepted {
            Ok((stream, from)) if connections.len() < limit => {
                // Without it the connection is only slower.
                let _ = stream.set_nodelay(true);
                spawn_in(&mut connections, serve(stream, from));
                warned = false;
            }

            // Only the first refusal in a row is logged.
            Ok(_) if std::mem::replace(&mut warned, true) => {}
            Ok((_, from)) => tracing::warn!(%from, limit, "too many clients: new ones are refused until one leaves"),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a client");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_client_too_many_is_refused_until_one_leaves() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        tokio::spawn(accept(listener, 1, async |mut stream, _| {
            let _ = (stream.write_u8(7).await, stream.read_u8().await);
        }));

        let mut first = TcpStream::connect(address).await?;
        assert_eq!(first.read_u8().await?, 7);
        TcpStream::connect(address).await?.read_u8().await.expect_err("it is closed");
        first.write_u8(0).await?;
        first.read_u8().await.expect_err("its task has ended");
        assert_eq!(TcpStream::connect(address).await?.read_u8().await?, 7);
        Ok(())
    }
}
