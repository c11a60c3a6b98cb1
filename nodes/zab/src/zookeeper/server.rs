//! The TCP front end: accepts clients, and tells a four-letter command from the frame that begins a session.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use grudge_nodes_core::runtime::connections;
use grudge_nodes_core::runtime::driver::{Handle, Stopped};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::four_letter::{self, FourLetterCommand};
use super::jute::Malformed;
use super::options::FrontEndOptions;
use super::session;
use super::tls::Acceptor;
use super::traffic::{Entry, Traffic};
use crate::znode::ZkReplica;

/// The largest frame that is read, in bytes, as ZooKeeper's `jute.maxbuffer`.
const MAX_FRAME: usize = 1_048_575;
/// Time limit for the handshake of TLS, and for the first message of a connection.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The ports for clients.
pub struct Listeners {
    /// The port without TLS (`clientPort`), if there is one.
    pub plain: Option<TcpListener>,
    /// The port with TLS (`secureClientPort`), if there is one.
    pub secure: Option<SecureListener>,
}

/// A port with TLS.
pub struct SecureListener {
    /// The socket on which clients connect.
    pub listener: TcpListener,
    /// It makes the handshake of TLS on each connection.
    pub acceptor: Acceptor,
}

/// The data that all connections share.
#[derive(Debug)]
pub(super) struct ServerContext {
    pub(super) handle: Handle<ZkReplica>,
    pub(super) options: FrontEndOptions,
    pub(super) traffic: Traffic,
    pub(super) client_port: Option<u16>,
    pub(super) secure_port: Option<u16>,
}

pub(super) type Input = BufReader<Box<dyn AsyncRead + Send + Unpin>>;
pub(super) type Output = BufWriter<Box<dyn AsyncWrite + Send + Unpin>>;

/// A connection, encrypted or not.
pub(super) struct Stream {
    pub(super) input: Input,
    pub(super) output: Output,
    /// The subject of the client's certificate.
    pub(super) subject: Option<String>,
}

/// The reason for the end of a connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectionError {
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error("the handshake of TLS failed: {0}")]
    Handshake(io::Error),
    #[error("invalid frame length: {0} bytes")]
    FrameLength(i32),
    #[error("malformed frame: {0}")]
    Malformed(#[from] Malformed),
    #[error("no request in time")]
    FirstMessageTimeout,
    #[error("its address has {0} connections already (maxClientCnxns)")]
    TooMany(usize),
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Serves clients until the future is dropped, which ends their connections.
///
/// # Errors
/// The listener has no address.
pub async fn serve(listener: TcpListener, handle: Handle<ZkReplica>) -> io::Result<()> {
    serve_with(Listeners { plain: Some(listener), secure: None }, handle, FrontEndOptions::default()).await
}

/// Serves clients as [`serve`] does, on these ports and with these options.
pub async fn serve_with(
    Listeners { plain, secure }: Listeners,
    handle: Handle<ZkReplica>,
    options: FrontEndOptions,
) -> io::Result<()> {
    let (secure, acceptor) = secure.map(|secure| (secure.listener, secure.acceptor)).unzip();
    let port = |listener: &Option<TcpListener>| listener.as_ref().map(|it| it.local_addr().map(|it| it.port()));
    let client_port = port(&plain).transpose()?;
    let secure_port = port(&secure).transpose()?;
    let shared = Arc::new(ServerContext { handle, options, traffic: Traffic::default(), client_port, secure_port });

    // Both ports draw on the same file descriptors.
    let limit = connections::limit() / if plain.is_some() && secure.is_some() { 2 } else { 1 };
    let accept = async |listener: Option<TcpListener>, acceptor: Option<Acceptor>| {
        let Some(listener) = listener else { return pending().await };
        let serve = |socket, from| connection(socket, from, acceptor.clone(), Arc::clone(&shared));
        connections::accept(listener, limit, serve).await
    };

    tokio::select! {
        never = accept(plain, None) => match never {},
        never = accept(secure, acceptor) => match never {},
    }
}

async fn connection(socket: TcpStream, from: SocketAddr, acceptor: Option<Acceptor>, shared: Arc<ServerContext>) {
    // A listener for both families shows an IPv4 client with an IPv6 address.
    let from = SocketAddr::new(from.ip().to_canonical(), from.port());
    let limit = shared.options.connections_per_address;

    let end = match shared.traffic.admit(from, limit) {
        Some(entry) => serve_connection(socket, acceptor, &entry, &shared).await,
        None => Err(ConnectionError::TooMany(limit)),
    };

    match end {
        Ok(()) => tracing::debug!(%from, "connection closed"),
        Err(ConnectionError::Socket(error)) => tracing::debug!(%from, %error, "connection lost"),
        Err(end) => tracing::info!(%from, reason = %end, "connection ended"),
    }
}

async fn serve_connection(
    socket: TcpStream,
    acceptor: Option<Acceptor>,
    entry: &Entry<'_>,
    shared: &ServerContext,
) -> Result<(), ConnectionError> {
    let opening = async {
        let mut stream = Stream::open(socket, acceptor).await?;
        let first = read_first(&mut stream.input).await?;
        Ok::<_, ConnectionError>((stream, first))
    };
    let opened = timeout(FIRST_MESSAGE_TIMEOUT, opening).await;
    let (mut stream, first) = opened.map_err(|_| ConnectionError::FirstMessageTimeout)??;
    entry.count(|counts| counts.received += 1);

    match first {
        FirstMessage::Frame(frame) => session::serve(&frame, stream, entry, shared).await,
        FirstMessage::Command(command) => {
            let answer = four_letter::answer(command, shared).await?;
            stream.output.write_all(answer.as_bytes()).await?;
            Ok(stream.output.shutdown().await?)
        }
    }
}

impl Stream {
    async fn open(socket: TcpStream, acceptor: Option<Acceptor>) -> Result<Stream, ConnectionError> {
        let Some(acceptor) = acceptor else {
            let (input, output) = socket.into_split();
            return Ok(Stream::of(Box::new(input), Box::new(output), None));
        };

        acceptor.accept(socket).await.map_err(ConnectionError::Handshake)
    }

    pub(super) fn of(
        input: Box<dyn AsyncRead + Send + Unpin>,
        output: Box<dyn AsyncWrite + Send + Unpin>,
        subject: Option<String>,
    ) -> Stream {
        Stream { input: BufReader::new(input), output: BufWriter::new(output), subject }
    }
}

/// The first message of a connection.
enum FirstMessage {
    Command(FourLetterCommand),
    Frame(Vec<u8>),
}

async fn read_first(input: &mut Input) -> Result<FirstMessage, ConnectionError> {
    let mut head = [0; 4];
    input.read_exact(&mut head).await?;

    // Read as a length, four letters are far beyond the largest frame, so the two cannot be confused.
    match FourLetterCommand::from_bytes(&head) {
        Some(command) => Ok(FirstMessage::Command(command)),
        None => read_body(input, i32::from_be_bytes(head)).await.map(FirstMessage::Frame),
    }
}

pub(super) async fn read_body(input: &mut Input, length: i32) -> Result<Vec<u8>, ConnectionError> {
    // The length comes from the client, so it is checked before anything is allocated.
    let size = usize::try_from(length).ok().filter(|size| *size <= MAX_FRAME);
    let size = size.ok_or(ConnectionError::FrameLength(length))?;

    let mut frame = vec![0; size];
    input.read_exact(&mut frame).await?;
    Ok(frame)
}

/// Does long work on another thread, so that the replica goes on meanwhile.
pub(super) async fn beside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Stopped> {
    // Each builds an answer in memory, so further ones wait.
    static TURNS: Semaphore = Semaphore::const_new(8);

    let turn = TURNS.acquire().await;
    let work = move || {
        let _turn = turn;
        work()
    };
    tokio::task::spawn_blocking(work).await.map_err(|_| Stopped)
}
