//! The port of one life of a node: its pipes, and the connections of its clients.

use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::pin::pin;
use std::time::Duration;

use grudge_console::names::shortened;
use grudge_linux::kernel::sched::{CloneFlags, setns};
use grudge_linux::tasks;
use serde_json::Value;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe;
use tokio::net::{TcpSocket, TcpStream};
use tokio::process::Command;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::message::Message;
use super::router::{Parcel, Router, Sender};

/// The longest message.
const MAX_LINE_BYTES: u64 = 64 << 20;

/// The number of characters of a wrong line that are quoted.
const QUOTED_CHARS: usize = 200;

/// The time for which the requests of peers wait for the first life of a node to answer `init`. The nodes may need each
/// other's answers for that. In a later life they wait until it is ready.
const FIRST_HOLD: Duration = Duration::from_secs(1);

/// The harness's ends of the pipes of a node that is about to start, and a socket in its network.
pub struct NodePipes {
    input: PipeWriter,
    output: PipeReader,
    socket: TcpSocket,
}

impl NodePipes {
    /// Connects the standard input and output of a command.
    pub fn connect(command: &mut Command, network: Option<BorrowedFd<'_>>) -> io::Result<NodePipes> {
        let (stdin, input) = io::pipe()?;
        let (output, stdout) = io::pipe()?;
        command.stdin(stdin).stdout(stdout);

        // A socket stays in the namespace in which it was made.
        let create = || {
            network.map_or(Ok(()), |network| setns(network, CloneFlags::CLONE_NEWNET))?;
            TcpSocket::new_v4()
        };
        let socket = std::thread::scope(|scope| scope.spawn(create).join()).expect("making a socket does not panic")?;
        socket.set_reuseaddr(true)?;
        Ok(NodePipes { input, output, socket })
    }

    /// Serves the node until its output ends. What the harness has to say about it goes to its log.
    pub fn serve(self, router: &Router, index: usize, name: String, address: SocketAddr, log: File) -> io::Result<()> {
        let input = pipe::Sender::from_owned_fd(self.input.into())?;
        let output = pipe::Receiver::from_owned_fd(self.output.into())?;
        let hold = if router.has_started(index) { Duration::MAX } else { FIRST_HOLD };
        let parcels = router.open_node(index);
        let port = Port { router: router.clone(), index, name, address, log };

        tasks::spawn(async move {
            let (ready, is_ready) = watch::channel(false);
            let serve = async {
                let served = futures::future::join(
                    write_messages(input, parcels, is_ready, hold),
                    port.listen(self.socket, ready),
                );
                served.await;

                // A node that has closed its input may still send.
                std::future::pending().await
            };
            tokio::select! {
                () = port.read_messages(output) => {}
                () = serve => {}
            }
        });
        Ok(())
    }
}

struct Port {
    router: Router,
    index: usize,
    name: String,
    address: SocketAddr,
    log: File,
}

impl Port {
    fn log(&self, sentence: &str) {
        // A failure of the log is noticed where the run is stored.
        let _ = (&self.log).write_all(format!("grudge: {sentence}\n").as_bytes());
    }

    async fn read_messages(&self, output: pipe::Receiver) {
        let mut output = BufReader::with_capacity(1 << 16, output);
        while let Some(line) = read_line(&mut output).await {
            let why = match Message::parse(&line) {
                Ok(message) => {
                    self.router.send(Sender::Node(self.index), message);
                    continue;
                }
                Err(_) if line.trim_ascii().is_empty() => continue,
                Err(_) if !line.ends_with(b"\n") => format!("it has more than {} MiB", MAX_LINE_BYTES >> 20),
                Err(why) => why,
            };

            let quoted = shortened(String::from_utf8_lossy(&line).trim(), QUOTED_CHARS);
            let sentence = format!(
                "{} wrote `{quoted}` to its standard output, which is no message ({why}); other output belongs on \
                 standard error",
                self.name
            );
            if self.router.note_violation(sentence.clone()) {
                self.log(&sentence);
            }
        }
    }

    /// Tells the node its id, and then takes its clients.
    async fn listen(&self, socket: TcpSocket, ready: watch::Sender<bool>) {
        self.greet().await;
        ready.send_replace(true);

        let listener = match socket.bind(self.address).and_then(|()| socket.listen(1024)) {
            Ok(listener) => listener,
            Err(error) => return self.log(&format!("cannot listen on {}: {error}", self.address)),
        };

        // The connections end with the set, and so with the node.
        let mut clients = JoinSet::new();
        let id = self.router.id(self.index);
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    clients.spawn(serve_client(self.router.clone(), id.clone(), stream));
                }
                // There may be no descriptor left, until some connections have ended.
                Err(_) => sleep(Duration::from_millis(10)).await,
            }
            while clients.try_join_next().is_some() {}
        }
    }

    async fn greet(&self) {
        let mut client = Client::open(&self.router);
        let id = self.router.id(self.index);

        for request in self.router.greetings(self.index) {
            self.router.send(Sender::Client, Message::new(&client.id, &id, &request));
            let kind = request["type"].as_str().unwrap_or_default();

            while let Some(Parcel { message, .. }) = client.parcels.recv().await {
                let reply: Value = serde_json::from_slice(message.body.get().as_bytes()).unwrap_or_default();
                if reply["in_reply_to"] == request["msg_id"] && reply["type"] == format!("{kind}_ok") {
                    break;
                }

                let reply = shortened(message.body.get(), QUOTED_CHARS);
                self.log(&format!("expected `{kind}_ok` with \"in_reply_to\": {}, but got {reply}", request["msg_id"]));
            }
        }
    }
}

/// Reads a line, or the beginning of one that is too long. A line that the end of the stream has cut is none.
async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    stream.take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await.ok()?;
    (line.ends_with(b"\n") || line.len() as u64 == MAX_LINE_BYTES).then_some(line)
}

/// Writes a node's messages to its input. Those of peers wait until it is ready, since a program expects `init` first.
async fn write_messages(
    mut input: pipe::Sender,
    mut parcels: mpsc::UnboundedReceiver<Parcel>,
    mut is_ready: watch::Receiver<bool>,
    hold: Duration,
) -> Option<()> {
    let mut held = Vec::new();
    let mut is_released = pin!(async { timeout(hold, is_ready.wait_for(|ready| *ready)).await.is_ok() });
    let mut is_greeted = false;
    loop {
        tokio::select! {
            parcel = parcels.recv() => match parcel? {
                parcel @ Parcel { sender: Sender::Node(_), is_reply, .. } if !(is_reply && is_greeted) => held.push(parcel),
                parcel => {
                    is_greeted = true;
                    write_all(&mut input, &mut vec![parcel]).await?;
                }
            },
            _ = &mut is_released, if is_greeted => break,
        }
    }

    loop {
        write_all(&mut input, &mut held).await?;
        if parcels.recv_many(&mut held, 256).await == 0 {
            return None;
        }
    }
}

async fn write_all(input: &mut pipe::Sender, parcels: &mut Vec<Parcel>) -> Option<()> {
    let mut lines = Vec::new();
    for parcel in &*parcels {
        serde_json::to_writer(&mut lines, &parcel.message).ok()?;
        lines.push(b'\n');
    }

    input.write_all(&lines).await.ok()?;
    parcels.clear();
    Some(())
}

/// A client of the network, which leaves it when dropped.
struct Client {
    router: Router,
    id: String,
    parcels: mpsc::UnboundedReceiver<Parcel>,
}

impl Client {
    fn open(router: &Router) -> Client {
        let (id, parcels) = router.open_client();
        Client { router: router.clone(), id, parcels }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.router.close_client(&self.id);
    }
}

/// Takes the lines of a connection as the bodies of a client's requests to a node, and writes those of its replies.
async fn serve_client(router: Router, node: String, mut stream: TcpStream) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let (requests, mut replies) = stream.split();
    let mut requests = BufReader::new(requests);

    // A connection that only asks whether the port is open is no client.
    requests.fill_buf().await.ok()?.first()?;
    let mut client = Client::open(&router);

    let read = async {
        loop {
            let body = serde_json::from_slice(&read_line(&mut requests).await?).ok()?;
            router.send(Sender::Client, Message { id: 0, src: client.id.clone(), dest: node.clone(), body });
        }
    };
    let write = async {
        loop {
            let line = format!("{}\n", client.parcels.recv().await?.message.body.get());
            replies.write_all(line.as_bytes()).await.ok()?;
        }
    };
    tokio::select! {
        ended = read => ended,
        ended = write => ended,
    }
}
