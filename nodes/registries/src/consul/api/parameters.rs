//! The parameters that each endpoint takes. Any other is refused, since it would have no effect.

use grudge_nodes_core::service::{HttpRequest, HttpResponse};

use super::Refusable;

/// Maximum number of parameters in a request. Each may be compared with every item of a list.
const MAX_PARAMETERS: usize = 64;

/// Clients add these to every request once they are configured with them. There are no ACLs, so every token may do
/// everything, and a request that does not block keeps to any `wait`.
const EVERYWHERE: &[&str] = &["dc", "ns", "partition", "token", "wait", "pretty"];
/// The parameters of reads of the replicated state.
const OF_QUERIES: &[&str] = &["index", "consistent", "stale", "cached"];
/// There is no central configuration, so merging it changes no service.
const OF_INSTANCES: &[&str] = &["filter", "node-meta", "near", "tag", "peer", "merge-central-config"];

/// Returns the parameters of a `GET` of a path below `/v1`.
fn of_read(path: &[&str], request: &HttpRequest) -> Vec<&'static str> {
    let query = |own: &[&'static str]| [OF_QUERIES, own].concat();

    match path {
        ["kv", ..] if request.param("keys").is_some() => query(&["keys", "recurse", "separator"]),
        ["kv", ..] if request.param("recurse").is_some() => query(&["recurse"]),
        ["kv", ..] => query(&["raw"]),

        ["catalog", "node", _] | ["health", "node", _] | ["connect", "intentions"] => query(&["filter"]),
        ["catalog", "services"] => query(&["filter", "node-meta"]),
        ["catalog", "nodes"] | ["health", "checks" | "state", _] => query(&["filter", "node-meta", "near"]),
        ["catalog", "service" | "connect", _] => query(OF_INSTANCES),
        ["health", ..] => query(&[OF_INSTANCES, &["passing"]].concat()),

        ["connect", "ca", "roots"] => query(&["pem"]),
        ["connect", "intentions", "exact"] => query(&["source", "destination"]),
        ["connect", "intentions", "check"] => query(&["source", "destination", "source-type"]),
        ["connect", "intentions", "match"] => query(&["by", "name"]),

        ["agent", "connect", ..] => query(&[]),
        ["agent", "services" | "checks"] => vec!["stale", "filter"],
        ["agent", "members"] => vec!["stale", "filter", "wan", "segment"],
        ["agent" | "status", ..] | ["catalog", "datacenters"] => vec!["stale"],
        _ => query(&[]),
    }
}

/// Returns the parameters of any other request for a path below `/v1`.
fn of_write(method: &str, path: &[&str]) -> &'static [&'static str] {
    match (method, path) {
        ("PUT", ["kv", ..]) => &["flags", "cas", "acquire", "release"],
        ("DELETE", ["kv", ..]) => &["cas", "recurse"],
        (_, ["txn"] | ["agent", "connect", "authorize"]) => &["consistent", "stale"],
        // py-consul sends it, and Consul ignores it.
        (_, ["catalog", "register"]) => &["node-meta"],
        (_, ["agent", "service", "register"]) => &["replace-existing-checks"],
        (_, ["agent", "check", "pass" | "warn" | "fail", ..]) => &["note"],
        (_, ["agent", "maintenance"] | ["agent", "service", "maintenance", ..]) => &["enable", "reason"],
        (_, ["connect", "intentions", "exact"]) => &["source", "destination"],
        _ => &[],
    }
}

/// Checks the parameters of a request for a path below `/v1`.
pub(super) fn check(method: &str, path: &[&str], request: &HttpRequest) -> Refusable<()> {
    if request.query.len() > MAX_PARAMETERS {
        return Err(HttpResponse::bad_request(format!("a request has at most {MAX_PARAMETERS} parameters")));
    }

    let known = if method == "GET" { of_read(path, request) } else { of_write(method, path).to_vec() };
    for (name, value) in &request.query {
        let is_supported = match name.as_str() {
            "ns" | "partition" => matches!(value.as_str(), "" | "default"),
            "segment" if !matches!(value.as_str(), "" | "_all") => false,
            "source-type" if value != "consul" => false,
            name => EVERYWHERE.contains(&name) || known.contains(&name),
        };

        if !is_supported {
            return Err(HttpResponse::bad_request(format!("the parameter {name}={value} is not supported here")));
        }
    }

    if request.param("consistent").and(request.param("stale").or(request.param("cached"))).is_some() {
        return Err(HttpResponse::bad_request("?consistent cannot be combined with ?stale or ?cached"));
    }
    Ok(())
}

/// Parses a parameter that is on if it has no value.
pub(super) fn switch(request: &HttpRequest, name: &str) -> Refusable<bool> {
    match request.param(name) {
        Some("" | "1") => Ok(true),
        Some("0") => Ok(false),
        _ => Ok(request.flag(name)?.unwrap_or(false)),
    }
}
