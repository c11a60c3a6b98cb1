//! A scripted server that counts requests, to show that the client of each protocol sends a write only once.

pub mod guarantees;
pub mod observed;

use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_workloads::client::{Client, Target};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry::find;
use grudge_workloads::workload::{Options, Workload};
use observed::Observed;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

/// The timeout of a call that is answered, or whose connection is cut: more than any busy machine needs.
pub const LONG_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of a call that gets no answer: long enough for the requests before it.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The server's side of a protocol, as far as one key needs.
pub trait Wire: 'static {
    /// Returns the protocol of its clients.
    fn client_binding() -> ClientBinding;

    /// The request that carries a write.
    const WRITE: &'static str;
    /// The version that an answered write has.
    const VERSION: Option<i64>;
    /// The request with which a client begins. Without one, clients are counted by their connections.
    const HANDSHAKE: Option<&'static str>;
    /// The request with which a client ends, if there is one.
    const CLOSE: Option<&'static str>;
    /// The error token of a client whose connection is refused.
    const REFUSED: &'static str;

    /// An answer that a test specifies.
    type Reply: Copy + Send + 'static;

    /// Serves one connection until it ends; counts each request.
    fn serve(stream: TcpStream, observed: Observed, script: Script<Self::Reply>) -> impl Future<Output = ()> + Send;
}

/// The server's reaction to the request under test.
#[derive(Clone, Copy, Debug)]
pub enum Action<R> {
    /// Answers it.
    Answer,
    /// Reads it and says nothing.
    Withhold,
    /// Reads it and closes the connection.
    Cut,
    /// Sends this answer.
    Reply(R),
}

/// The server's current action, which a test can change while it runs.
#[derive(Clone, Debug)]
pub struct Script<R>(Arc<Mutex<Action<R>>>);

impl<R: Copy> Script<R> {
    fn set(&self, action: Action<R>) {
        *self.0.lock().expect("no test thread panics with the lock") = action;
    }

    /// Returns the current action.
    pub fn action(&self) -> Action<R> {
        *self.0.lock().expect("no test thread panics with the lock")
    }
}

/// A server that treats requests by script.
pub struct Server<W: Wire> {
    address: SocketAddr,
    /// The connections and requests so far.
    pub observed: Observed,
    script: Script<W::Reply>,
    /// Closes a connection.
    cut: Arc<Notify>,
}

impl<W: Wire> Server<W> {
    /// Starts a server on a free port.
    pub async fn start(action: Action<W::Reply>) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("loopback has a free port");
        let address = listener.local_addr().expect("a bound socket has an address");
        let script = Script(Arc::new(Mutex::new(action)));
        let server = Server { address, observed: Observed::new(), script, cut: Arc::new(Notify::new()) };

        let observed = server.observed.clone();
        let script = server.script.clone();
        let cut = server.cut.clone();

        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let observed = observed.clone();
                let script = script.clone();
                let cut = cut.clone();
                tokio::spawn(async move {
                    observed.note(|observed| observed.opened += 1);
                    tokio::select! {
                        () = W::serve(stream, observed.clone(), script) => {}
                        () = cut.notified() => {}
                    }
                    observed.note(|observed| observed.ended += 1);
                });
            }
        });
        server
    }

    /// Returns it as the first node.
    pub fn target(&self, timeout: Duration) -> Target {
        target(self.address, timeout)
    }

    /// Connects a client of the registers.
    pub async fn connect(&self, timeout: Duration) -> Box<dyn Client> {
        self.connect_for("register", timeout).await.expect("the scripted server accepts clients")
    }

    /// Tries to connect a client for this workload.
    pub async fn connect_for(&self, name: &str, timeout: Duration) -> Result<Box<dyn Client>, String> {
        workload::<W>(name).connect.connect(&self.target(timeout)).await
    }
}

fn target(address: SocketAddr, timeout: Duration) -> Target {
    Target { ttl: Duration::from_secs(60), ..Target::new("n1", address, timeout) }
}

fn workload<W: Wire>(name: &str) -> Workload {
    let options = Options { seed: 1, workers: 1, keys: Some(1), time: Duration::from_secs(1), ..Options::default() };
    find(name, W::client_binding(), &options).expect("it is in the list")
}
