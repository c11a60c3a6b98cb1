//! The parameters that several requests share, and the limit of all results.

use std::collections::BTreeMap;
use std::str::FromStr;

use grudge_nodes_core::replica::encoding::size;
use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use serde_json::{Map, Value};

use super::state::{InstanceAddress, ServiceName};

/// Maximum size of a name. Results and messages repeat it for each instance.
const MAX_NAME_BYTES: usize = 512;
/// Maximum size of the items in one result.
const MAX_RESULT_BYTES: usize = 32 << 20;

pub(super) const DEFAULT_NAMESPACE: &str = "public";
pub(super) const DEFAULT_GROUP: &str = "DEFAULT_GROUP";

fn missing(name: &str) -> HttpResponse {
    HttpResponse::bad_request(format!("the parameter `{name}` is missing"))
}

pub(super) fn required<'a>(request: &'a HttpRequest, name: &str) -> Result<&'a str, HttpResponse> {
    request.param(name).ok_or_else(|| missing(name))
}

pub(super) fn required_flag(request: &HttpRequest, name: &str) -> Result<bool, HttpResponse> {
    request.flag(name)?.ok_or_else(|| missing(name))
}

pub(super) fn required_number<T: FromStr>(request: &HttpRequest, name: &str) -> Result<T, HttpResponse> {
    request.parsed(name)?.ok_or_else(|| missing(name))
}

/// Refuses a request with one of these parameters or headers, which would have no effect.
pub(super) fn refuse(request: &HttpRequest, names: &[&str]) -> Result<(), HttpResponse> {
    let is_given = |name: &&&str| {
        let value = request.param(name).or_else(|| request.header(&name.to_ascii_lowercase()));
        value.is_some_and(|value| !matches!(value, "" | "false"))
    };

    names
        .iter()
        .find(is_given)
        .map_or(Ok(()), |name| Err(HttpResponse::bad_request(format!("`{name}` is not supported"))))
}

/// Parses a parameter that is a JSON object, and returns its members as texts.
pub(super) fn members(request: &HttpRequest, name: &str) -> Result<BTreeMap<String, String>, HttpResponse> {
    let object: Map<String, Value> = request.parsed(name)?.unwrap_or_default();
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Ok(object.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, text(value))).collect())
}

/// Parses the parameter `metadata`, which is a JSON object or has the form `a=b,c=d`.
pub(super) fn metadata(request: &HttpRequest) -> Result<BTreeMap<String, String>, HttpResponse> {
    members(request, "metadata").or_else(|refusal| {
        let text = request.param("metadata").filter(|text| !text.starts_with('{')).unwrap_or_default();
        let pair = |pair: &str| pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        text.split(',').map(pair).collect::<Option<_>>().ok_or(refusal)
    })
}

fn short(name: &str) -> Result<String, HttpResponse> {
    if name.len() > MAX_NAME_BYTES {
        return Err(HttpResponse::bad_request(format!("a name may have {MAX_NAME_BYTES} bytes")));
    }

    Ok(name.to_owned())
}

/// Completes a service's name with the request's namespace and group.
pub(super) fn in_group(request: &HttpRequest, name: &str) -> Result<ServiceName, HttpResponse> {
    let namespace = request.param("namespaceId").unwrap_or(DEFAULT_NAMESPACE);
    let group = request.param("groupName").unwrap_or(DEFAULT_GROUP);
    let grouped = if name.contains("@@") { name.to_owned() } else { format!("{group}@@{name}") };

    Ok(ServiceName { namespace: short(namespace)?, grouped: short(&grouped)? })
}

pub(super) fn service_name(request: &HttpRequest) -> Result<ServiceName, HttpResponse> {
    in_group(request, required(request, "serviceName")?)
}

pub(super) fn cluster_name(request: &HttpRequest) -> Result<String, HttpResponse> {
    short(request.param("clusterName").or(request.param("cluster")).unwrap_or("DEFAULT"))
}

pub(super) fn address(request: &HttpRequest) -> Result<InstanceAddress, HttpResponse> {
    let port = required_number(request, "port")?;
    Ok(InstanceAddress { ip: short(required(request, "ip")?)?, port, cluster: cluster_name(request)? })
}

/// Returns the items on the requested page. The first page has the number 1.
pub(super) fn page<I: Iterator>(
    request: &HttpRequest,
    items: I,
) -> Result<impl Iterator<Item = I::Item>, HttpResponse> {
    let number: usize = request.parsed("pageNo")?.unwrap_or(1);
    let size: usize = request.parsed("pageSize")?.unwrap_or(100);
    Ok(items.skip(number.saturating_sub(1).saturating_mul(size)).take(size))
}

/// Collects the items of a result, and gives up as soon as they are too large.
pub(super) fn within_limit(items: impl Iterator<Item = Value>) -> Result<Vec<Value>, HttpResponse> {
    let too_large =
        || HttpResponse::text(413, format!("the result has more than {MAX_RESULT_BYTES} bytes: ask for less"));
    let mut bytes = 0;

    items
        .map(|item| {
            bytes += size(&item);
            if bytes <= MAX_RESULT_BYTES { Ok(item) } else { Err(too_large()) }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_not_built_beyond_the_limit() {
        let endless = std::iter::repeat(Value::from("x".repeat(1 << 20)));
        assert_eq!(within_limit(endless).map(drop).map_err(|refusal| refusal.status), Err(413));
    }
}
