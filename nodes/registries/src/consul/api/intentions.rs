//! `/v1/connect/intentions` and `/v1/agent/connect/authorize`.

use std::cmp::Reverse;

use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use serde_json::{Map, Value, json};

use super::body::{Fields, document};
use super::filter::Filter;
use super::{Refusable, uuid};
use crate::consul::Consul;
use crate::consul::budget::Budget;
use crate::consul::intentions::{Action, Intention, IntentionChange, Intentions, ServicePair, WILDCARD};

/// The only namespace.
const NAMESPACE: &str = "default";
const MAX_NAME_BYTES: usize = 256;

/// Parses the name of a service, or the wildcard. It may follow its namespace.
fn service_name(text: &str) -> Refusable<String> {
    let name = text.strip_prefix("default/").unwrap_or(text);
    if name != WILDCARD && (name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(['*', '/'])) {
        return Err(HttpResponse::bad_request(format!(
            "a service's name must be {WILDCARD}, or have 1 to {MAX_NAME_BYTES} bytes without * and /"
        )));
    }
    Ok(name.to_owned())
}

fn pair_in_query(request: &HttpRequest) -> Refusable<ServicePair> {
    let name = |side| {
        service_name(request.param(side).ok_or_else(|| HttpResponse::bad_request(format!("`{side}` is missing")))?)
    };
    Ok(ServicePair { source: name("source")?, destination: name("destination")? })
}

/// Parses the names in a body. Those of the query fill in for them, and must not contradict them.
fn pair_in_body(body: Fields<'_>, query: Option<ServicePair>) -> Refusable<ServicePair> {
    let name = |field, in_query: Option<String>| match in_query {
        Some(name) => body.expect(field, &name).map(|()| name),
        None => service_name(&body.required::<String>(field)?),
    };

    let source = name("SourceName", query.as_ref().map(|pair| pair.source.clone()))?;
    Ok(ServicePair { source, destination: name("DestinationName", query.map(|pair| pair.destination))? })
}

fn parse(body: Fields<'_>, id: Option<String>) -> Refusable<Intention> {
    // A client may send back what it has read, with the fields that the server derives.
    let derived = ["ID", "Precedence", "CreateIndex", "ModifyIndex", "CreatedAt", "UpdatedAt"];
    let names = ["SourceName", "DestinationName", "SourceNS", "DestinationNS", "SourceType"];
    body.only(&[&["Action", "Description", "Meta"], &names, &derived])?;

    body.expect("SourceNS", NAMESPACE)?;
    body.expect("DestinationNS", NAMESPACE)?;
    body.expect("SourceType", "consul")?;

    Ok(Intention {
        id,
        action: body.required("Action")?,
        description: body.or_default("Description")?,
        meta: body.or_default("Meta")?,
        created: 0,
        modified: 0,
    })
}

/// Parses a write to the path below `/v1/connect/intentions`.
pub(super) fn write(io: &mut Io<Consul>, path: &[&str], request: &HttpRequest) -> Refusable<IntentionChange> {
    let body = Fields(&document(request)?);
    let (method, _) = request.route();

    Ok(match (method, path) {
        ("PUT", ["exact"]) => {
            IntentionChange::Set(pair_in_body(body, Some(pair_in_query(request)?))?, parse(body, None)?)
        }
        ("DELETE", ["exact"]) => IntentionChange::Delete(pair_in_query(request)?),
        ("POST", []) => IntentionChange::Create(pair_in_body(body, None)?, parse(body, Some(uuid(io.random_id())))?),
        ("PUT", [id]) => IntentionChange::Update(pair_in_body(body, None)?, parse(body, Some((*id).to_owned()))?),
        ("DELETE", [id]) => IntentionChange::DeleteById((*id).to_owned()),
        _ => return Err(request.unknown()),
    })
}

fn render((pair, intention): (&ServicePair, &Intention)) -> Value {
    let mut document = json!({
        "SourceNS": NAMESPACE, "SourceName": pair.source, "SourceType": "consul",
        "DestinationNS": NAMESPACE, "DestinationName": pair.destination,
        "Action": intention.action, "Description": intention.description, "Meta": intention.meta,
        "Precedence": pair.precedence(), "CreateIndex": intention.created, "ModifyIndex": intention.modified,
    });

    if let Some(id) = &intention.id {
        document["ID"] = json!(id);
    }
    document
}

/// Lists intentions in the order in which they are tried.
fn list(intentions: &Intentions, budget: &mut Budget, wanted: impl Fn(&ServicePair) -> bool) -> Refusable<Vec<Value>> {
    let mut found: Vec<_> = intentions.all.iter().filter(|(pair, _)| wanted(pair)).collect();
    found.sort_by_key(|(pair, _)| Reverse(pair.precedence()));

    found.into_iter().map(|intention| Ok(budget.pay(render(intention))?)).collect()
}

/// Lists for each `name` the intentions that cover it as a source, or as a destination.
fn matching(intentions: &Intentions, request: &HttpRequest) -> Refusable<Value> {
    let side: fn(&ServicePair) -> &str = match request.param("by").filter(|_| request.param("name").is_some()) {
        Some("source") => |pair| &pair.source,
        Some("destination") => |pair| &pair.destination,
        _ => return Err(HttpResponse::bad_request("`name` is needed, and `by` with source or destination")),
    };

    let mut budget = Budget::FULL;
    let mut lists = Map::new();
    for given in request.params("name") {
        let name = service_name(given)?;
        let found = list(intentions, &mut budget, |pair| [&name, WILDCARD].contains(&side(pair)))?;
        lists.insert(given.to_owned(), found.into());
    }

    Ok(lists.into())
}

/// Returns true unless an intention denies a connection. There are no ACLs, whose policy could deny the others.
fn allows(intentions: &Intentions, connection: &ServicePair) -> bool {
    intentions.deciding(connection).is_none_or(|(_, intention)| intention.action == Action::Allow)
}

/// Answers a read of the path below `/v1/connect/intentions`.
pub(super) fn read(intentions: &Intentions, path: &[&str], request: &HttpRequest) -> Refusable<Value> {
    let not_found = || HttpResponse::text(404, "there is no such intention");

    match path {
        [] => {
            let filter = Filter::of(request)?;
            let mut budget = Budget::FULL;
            Ok(list(intentions, &mut budget, |_| true)?.into_iter().filter(|item| filter.matches(item)).collect())
        }

        ["match"] => matching(intentions, request),
        ["check"] => Ok(json!({ "Allowed": allows(intentions, &pair_in_query(request)?) })),
        ["exact"] => intentions.all.get_key_value(&pair_in_query(request)?).map(render).ok_or_else(not_found),
        [id] => intentions.with_id(id).map(render).ok_or_else(not_found),
        _ => Err(request.unknown()),
    }
}

/// Decides whether a service shall take a connection from the holder of a certificate that it has verified.
pub(super) fn authorize(intentions: &Intentions, request: &HttpRequest) -> Refusable<Value> {
    let body = Fields(&request.json()?);

    // The serial number would be looked up among the revoked ones, of which there are none.
    body.only(&[&["Target", "ClientCertURI", "ClientCertSerial"]])?;

    let uri: String = body.required("ClientCertURI")?;
    let ["spiffe:", "", _, "ns", NAMESPACE, "dc", _, "svc", source] = Vec::from_iter(uri.split('/'))[..] else {
        return Err(HttpResponse::bad_request("ClientCertURI is not the SPIFFE name of a service"));
    };

    let destination = service_name(&body.required::<String>("Target")?)?;
    let connection = ServicePair { source: service_name(source)?, destination };
    let reason = match intentions.deciding(&connection) {
        Some((pair, _)) => format!("the intention {} => {} decides", pair.source, pair.destination),
        None => "no intention covers the connection".to_owned(),
    };

    Ok(json!({ "Authorized": allows(intentions, &connection), "Reason": reason }))
}
