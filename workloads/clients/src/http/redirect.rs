//! The target of a redirection.

use std::net::SocketAddr;

use http::header::HOST;
use http::{HeaderValue, Request, Uri};

use crate::Peer;

/// Rewrites a request for its new `location`, and returns it with the address to send it to. Returns none if the
/// location is malformed or not a node of the cluster.
pub(super) fn follow(
    mut request: Request<String>,
    location: &str,
    from: SocketAddr,
    cluster: &[Peer],
) -> Option<(SocketAddr, Request<String>)> {
    let location: Uri = location.parse().ok()?;
    let to = match location.authority() {
        None => from,
        Some(authority) => {
            // The request goes out with the client's credentials, so it must not leave the cluster.
            let is_named =
                |peer: &&Peer| peer.node == authority.host() || peer.address.ip().to_string() == authority.host();
            let node = cluster.iter().find(is_named)?;
            SocketAddr::new(node.address.ip(), authority.port_u16().unwrap_or(80))
        }
    };

    *request.uri_mut() = location.path_and_query()?.as_str().parse().ok()?;
    request.headers_mut().insert(HOST, HeaderValue::from_str(&to.to_string()).ok()?);
    Some((to, request))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirections_stay_within_the_cluster() {
        let peer = |node: &str, address: &str| Peer { node: node.to_owned(), address: address.parse().expect("one") };
        let cluster = [peer("n1", "10.42.0.1:80"), peer("n2", "10.42.0.2:80")];
        let request = Request::put("/kv/1").body("7".to_owned()).expect("a request");
        let table = [
            ("http://10.42.0.2:4001/kv/1?x=1", Some(("10.42.0.2:4001", "/kv/1?x=1"))),
            ("http://n2/kv/1", Some(("10.42.0.2:80", "/kv/1"))),
            ("/leader/kv/1", Some(("10.42.0.1:80", "/leader/kv/1"))),
            ("http://192.0.2.1/kv/1", None),
            ("no where", None),
        ];

        for (location, expected) in table {
            let followed = follow(request.clone(), location, cluster[0].address, &cluster);
            let followed = followed.map(|(to, request)| (to.to_string(), request.uri().to_string()));
            assert_eq!(followed, expected.map(|(to, path)| (to.to_owned(), path.to_owned())), "{location}");
        }
    }
}
