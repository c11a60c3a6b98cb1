//! Writes to `/v1/catalog`, and the definitions of nodes and services.

use std::collections::BTreeMap;

use grudge_nodes_core::service::{HttpRequest, HttpResponse, Json};
use serde_json::{Value, json};

use super::Refusable;
use super::body::{Fields, document};
use super::check::parse_check;
use crate::consul::catalog::{CatalogItem, CatalogNode};
use crate::consul::state::ConsulCommand;

type Texts = BTreeMap<String, String>;

/// The fields of every write. `WriteRequest` has a token.
const REQUEST_FIELDS: &[&str] = &["Node", "Datacenter", "WriteRequest"];
/// The fields that [`parse_service`] reads.
pub(super) const SERVICE_FIELDS: &[&str] =
    &["ID", "Tags", "Meta", "Address", "Port", "TaggedAddresses", "Weights", "EnableTagOverride", "Connect"];

/// Creates a node without services and checks.
pub(super) fn bare_node(datacenter: &str, name: &str, address: &str) -> CatalogNode {
    let document =
        json!({ "Node": name, "Address": address, "Datacenter": datacenter, "TaggedAddresses": {}, "Meta": {} });
    CatalogNode::new(Json(document))
}

/// Parses a service, and returns its id and its document.
pub(super) fn parse_service(name: &str, body: Fields<'_>) -> Refusable<(String, Json)> {
    let id: String = body.optional("ID")?.unwrap_or_else(|| name.to_owned());

    let mut tagged: BTreeMap<String, Value> = body.or_default("TaggedAddresses")?;
    for value in tagged.values_mut() {
        let address = Fields(value);
        address.only(&[&["Address", "Port"]])?;
        *value =
            json!({ "Address": address.or_default::<String>("Address")?, "Port": address.or_default::<u16>("Port")? });
    }

    let weights = body.child("Weights").unwrap_or(Fields(&Value::Null));
    weights.only(&[&["Passing", "Warning"]])?;

    let weight = |name| weights.optional::<u16>(name).map(|weight| weight.unwrap_or(1));
    let mut document = json!({
        "ID": id,
        "Service": name,
        "Tags": body.or_default::<Vec<String>>("Tags")?,
        "Meta": body.or_default::<Texts>("Meta")?,
        "Address": body.or_default::<String>("Address")?,
        "Port": body.or_default::<u16>("Port")?,
        "TaggedAddresses": tagged,
        "Weights": { "Passing": weight("Passing")?, "Warning": weight("Warning")? },
        "EnableTagOverride": body.or_default::<bool>("EnableTagOverride")?,
    });

    // There are no proxies, so a service can only speak TLS itself. Even an empty sidecar asks for one.
    if let Some(connect) = body.child("Connect") {
        if connect.child("SidecarService").is_some() {
            return Err(HttpResponse::bad_request("the field SidecarService is not supported: there are no proxies"));
        }

        connect.only(&[&["Native"]])?;
        document["Connect"] = json!({ "Native": connect.or_default::<bool>("Native")? });
    }

    Ok((id, Json(document)))
}

fn register(datacenter: &str, node: String, body: Fields<'_>) -> Refusable<ConsulCommand> {
    let of_node = ["ID", "Address", "TaggedAddresses", "NodeMeta", "SkipNodeUpdate"];
    body.only(&[REQUEST_FIELDS, &of_node, &["Service", "Check", "Checks"]])?;

    let mut new = bare_node(datacenter, &node, &body.required::<String>("Address")?);
    new.document.0["TaggedAddresses"] = json!(body.or_default::<Texts>("TaggedAddresses")?);
    new.document.0["Meta"] = json!(body.or_default::<Texts>("NodeMeta")?);
    if let Some(id) = body.optional::<String>("ID")? {
        new.document.0["ID"] = id.into();
    }

    if let Some(service) = body.child("Service") {
        service.only(&[SERVICE_FIELDS, &["Service"]])?;
        new.services.extend([parse_service(&service.required::<String>("Service")?, service)?]);
    }

    for check in body.checks()? {
        check.expect("Node", &node)?;
        let id = check.required("CheckID").or_else(|_| check.required("Name"))?;
        new.checks.insert(id, parse_check(check, &["Node"])?);
    }

    Ok(ConsulCommand::Register { node, new, keep_node: body.or_default("SkipNodeUpdate")? })
}

fn deregister(node: String, body: Fields<'_>) -> Refusable<ConsulCommand> {
    body.only(&[REQUEST_FIELDS, &["ServiceID", "CheckID"]])?;

    let item = match (body.optional("ServiceID")?, body.optional("CheckID")?) {
        (None, None) => CatalogItem::Node,
        (Some(service), None) => CatalogItem::Service(service),
        (None, Some(check)) => CatalogItem::Check(check),
        (Some(_), Some(_)) => return Err(HttpResponse::bad_request("ServiceID and CheckID cannot be combined")),
    };
    Ok(ConsulCommand::Deregister { node, item, must_exist: false })
}

/// Parses a registration or deregistration in the catalogue of this datacentre.
pub(super) fn write(datacenter: &str, path: &[&str], request: &HttpRequest) -> Refusable<ConsulCommand> {
    let body = Fields(&document(request)?);
    match path {
        ["register"] => register(datacenter, body.required("Node")?, body),
        ["deregister"] => deregister(body.required("Node")?, body),
        _ => Err(request.unknown()),
    }
}
