//! The client side of the protocol: runs one of the built-in clients.

use std::io;
use std::sync::Arc;

use grudge_clients::operation::{Invocation, intern};
use grudge_clients::{Client, Connect, Target, transcript};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry;
use tokio::io::{AsyncBufRead, AsyncWrite, AsyncWriteExt};

use super::wire::{ClientAnswer, ClientRequest, ClientResponse, encode, read_message};

/// Answers requests with the clients of that binding until the input ends.
///
/// # Errors
/// A request is invalid, or the output is closed.
pub async fn serve(
    binding: ClientBinding,
    mut input: impl AsyncBufRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut server = ClientServer { binding, connector: None, client: None, answered_by: None };
    while let Some(request) = read_message(&mut input).await? {
        let (response, exchanges) = transcript::record(server.handle(request)).await;
        let answer = ClientAnswer { node: server.answered_by.take(), exchanges, ..response.into() };
        output.write_all(&encode(&answer)?).await?;
        output.flush().await?;
    }

    Ok(())
}

struct ClientServer {
    binding: ClientBinding,
    /// The connector and the target, once `start` has named them.
    connector: Option<(Arc<dyn Connect>, Target)>,
    client: Option<Box<dyn Client>>,
    /// The node that got the last call, if the client has named one.
    answered_by: Option<String>,
}

impl ClientServer {
    async fn handle(&mut self, request: ClientRequest) -> ClientResponse {
        match request {
            ClientRequest::Start(start) => match registry::connect(&start.workload, self.binding.clone()) {
                Ok(connect) => {
                    self.connector = Some((connect, start.into_target()));
                    ClientResponse::DONE
                }
                Err(error) => refused(error.to_string()),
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

#[cfg(test)]
mod tests {
    use grudge_workloads::registry::Protocol;

    use super::*;

    #[tokio::test]
    async fn a_client_without_an_address_refuses_work() {
        let input: &[u8] = b"{\"type\":\"open\"}\n{\"type\":\"invoke\",\"f\":\"read\",\"key\":null,\"value\":null}\n";
        let mut output = Vec::new();
        serve(Protocol::Etcd.into(), input, &mut output).await.expect("all requests are valid");

        let output = String::from_utf8(output).expect("it is text");
        let lines: Vec<&str> = output.lines().collect();
        assert_eq!(
            lines,
            [
                r#"{"type":"fail","error":"not-started","over":true}"#,
                r#"{"type":"fail","error":"not-open","over":true}"#,
            ]
        );
    }

    #[tokio::test]
    async fn an_unknown_workload_is_refused_with_a_message() {
        let input = br#"{"type":"start","worker":0,"workload":"heap","node":"n1","address":"10.42.0.1:2379","cluster":[],"timeout-ms":1,"ttl-ms":1}
"#;
        let mut output = Vec::new();
        serve(Protocol::Etcd.into(), &input[..], &mut output).await.expect("the request is valid");
        assert!(String::from_utf8_lossy(&output).contains("unknown workload `heap`"));
    }
}
