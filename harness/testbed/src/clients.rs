//! Joins the clients that a system file describes to the workloads that they can run.

use std::io;
use std::sync::Arc;

use grudge_cluster::cluster::client::serve_with;
use grudge_system::{ClientKind, System};
use grudge_workloads::client::Asks;
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry;
use tokio::io::{AsyncBufRead, AsyncWrite};

/// Returns the way in which clients reach a system.
#[must_use]
pub fn client_binding(system: &System) -> ClientBinding {
    let clients = system.clients();

    match clients.kind() {
        ClientKind::Protocol(protocol) => ClientBinding::Protocol(protocol),
        ClientKind::Http => {
            let api = clients.http_api().expect("it has the table");
            ClientBinding::Http(Arc::new(api), Asks { leader: clients.leader_query() })
        }
        // A client program that lists no workloads may be given any.
        ClientKind::Program if system.workloads.is_empty() => {
            ClientBinding::External(registry::list().iter().map(|info| info.name.to_owned()).collect(), clients.asks())
        }
        ClientKind::Program => ClientBinding::External(system.workloads.clone(), clients.asks()),
    }
}

/// Acts as a client process, with the clients of that binding, until the input ends.
///
/// # Errors
/// A request is invalid, or the output is closed.
pub async fn serve(
    binding: ClientBinding,
    input: impl AsyncBufRead + Unpin,
    output: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let find_clients = move |name: &str| registry::connect(name, binding.clone()).map_err(|error| error.to_string());
    serve_with(Box::new(find_clients), input, output).await
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use grudge_system::LeaderDiscovery;
    use grudge_workloads::registry::Protocol;

    use super::*;

    const HTTP: &str = "http.read.request = 'GET /{key}'\nhttp.write.request = 'PUT /{key}?to={value}'\n";

    #[test]
    fn the_client_settings_determine_workloads_and_leader_discovery() {
        let all = registry::list()
            .iter()
            .filter(|workload| workload.protocols().any(|protocol| protocol == Protocol::Etcd))
            .count();

        let table = [
            ("protocol = 'etcd'", true, all),
            (HTTP, false, 1),
            (&format!("{HTTP}http.reads = 'local'"), false, 4),
            (&format!("{HTTP}leader = {{ request = 'GET /', is = 'yes' }}"), true, 1),
            ("client = ['./c']\nworkloads = ['lock', 'set']", false, 3),
            ("client = ['./c']\nworkloads = ['lock']\nleader = { request = 'GET /', is = 'yes' }", true, 1),
            ("client = ['./c']", false, registry::list().len()),
            ("client = ['./c']\nprotocol = 'etcd'", true, registry::list().len()),
            ("client = ['./c']\nprotocol = 'etcd'\nworkloads = ['lock-unfenced']", true, 1),
        ];

        for (lines, leaders, workloads) in table {
            let text = format!("name = 'x'\nabout = 'x'\nclient-port = 1\ncommand = ['x']\n{lines}");
            let system =
                System::parse(Path::new("/my/x.toml"), &text).unwrap_or_else(|error| panic!("{lines}: {error}"));

            assert_eq!(system.clients().leaders() == LeaderDiscovery::Known, leaders, "{lines}");
            assert_eq!(client_binding(&system).workloads().len(), workloads, "{lines}");
        }
    }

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
