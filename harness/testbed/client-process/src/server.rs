//! The client side of the protocol: runs one of the built-in clients.

use std::io;
use std::sync::Arc;

use grudge_clients::operation::{Invocation, intern};
use grudge_clients::{Client, Connect, Target, transcript};
use tokio::io::{AsyncBufRead, AsyncWrite, AsyncWriteExt};

use super::wire::{ClientAnswer, ClientRequest, ClientResponse, encode, read_message};

/// Returns the clients of the workload with a name, or the reason why there are none.
pub type FindClients = Box<dyn Fn(&str) -> Result<Arc<dyn Connect>, String> + Send + Sync>;

/// Answers requests until the input ends, with the clients of the workload that the first of them names.
///
/// # Errors
/// A request is invalid, or the output is closed.
pub async fn serve_with(
    find_clients: FindClients,
    mut input: impl AsyncBufRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut server = ClientServer { find_clients, connector: None, client: None, answered_by: None };
    while let Some(request) = read_message(&mut input).await? {
        let (response, exchanges) = transcript::record(server.handle(request)).await;
        let answer = ClientAnswer { node: server.answered_by.take(), exchanges, ..response.into() };
        output.write_all(&encode(&answer)?).await?;
        output.flush().await?;
    }

    Ok(())
}

struct ClientServer {
    find_clients: FindClients,
    /// The connector and the target, once `start` has named them.
    connector: Option<(Arc<dyn Connect>, Target)>,
    client: Option<Box<dyn Client>>,
    /// The node that got the last call, if the client has named one.
    answered_by: Option<String>,
}

impl ClientServer {
    async fn handle(&mut self, request: ClientRequest) -> ClientResponse {
        match request {
            ClientRequest::Start(start) => match (self.find_clients)(&start.workload) {
                Ok(connect) => {
                    self.connector = Some((connect, start.into_target()));
                    ClientResponse::DONE
                }
                Err(error) => refused(error),
            },

            ClientRequest::Open => {
                self.client = None;
                let Some((connect, target)) = &self.connector else { return refused("not-started") };

                match connect.connect(target).await {
                    Ok(client) => {
                        self.client = Some(client);
                        ClientResponse::DONE
                    }
                    Err(token) => refused(token),
                }
            }

            ClientRequest::Invoke { f, key, value } => {
                let f = intern(&f);
                self.call(&Invocation { f, key, value }).await
            }

            ClientRequest::Close => {
                if let Some(mut client) = self.client.take() {
                    client.close().await;
                }
                ClientResponse::DONE
            }
        }
    }

    async fn call(&mut self, invocation: &Invocation) -> ClientResponse {
        let Some(client) = &mut self.client else { return refused("not-open") };
        let outcome = client.invoke(invocation).await;
        self.answered_by = client.answered_by();
        let answer = ClientResponse::new(outcome, !client.alive());

        // After a call with an unknown outcome, the connection may still deliver its answer, so it is not used again.
        if matches!(
            answer,
            ClientResponse::Info { .. }
                | ClientResponse::Ok { over: true, .. }
                | ClientResponse::Fail { over: true, .. }
        ) {
            self.client = None;
        }

        answer
    }
}

/// Returns the response to a request that had no effect and cannot succeed on this connection.
fn refused(error: impl Into<String>) -> ClientResponse {
    ClientResponse::Fail { error: error.into(), over: true }
}
