//! The document with which an instance registers, in JSON or XML.

use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use serde_json::{Value, json};

use super::{InstanceKey, xml};

const STATUSES: [&str; 5] = ["UP", "DOWN", "STARTING", "OUT_OF_SERVICE", "UNKNOWN"];
/// The optional fields of Eureka's `InstanceInfo` that are texts.
const TEXT_FIELDS: [&str; 12] = [
    "instanceId",
    "appGroupName",
    "sid",
    "status",
    "homePageUrl",
    "statusPageUrl",
    "healthCheckUrl",
    "secureHealthCheckUrl",
    "vipAddress",
    "secureVipAddress",
    "isCoordinatingDiscoveryServer",
    "asgName",
];
const DEFAULT_LEASE_SECONDS: u32 = 90;
/// Maximum size of an instance, both as JSON and as XML.
pub(super) const MAX_INSTANCE_BYTES: usize = 1 << 20;

/// A document that was validated and completed, and what the registry needs of it.
pub(super) struct Applicant {
    pub key: InstanceKey,
    pub last_dirty: Option<u64>,
    pub overridden: Option<String>,
    pub lease_seconds: u32,
    pub instance: Value,
}

/// The facts about an instance that are needed without parsing its document.
#[derive(Clone, Debug)]
pub(super) struct Summary {
    /// The size of its document; see [`size`].
    pub bytes: usize,
    /// The status that it has given itself.
    pub status: String,
    /// Its virtual addresses and its secure ones, with commas.
    pub vips: String,
    pub secure_vips: String,
}

impl Summary {
    pub fn of(instance: &Value) -> Summary {
        let text = |name: &str, default: &str| instance[name].as_str().unwrap_or(default).to_owned();
        Summary {
            bytes: size(instance),
            status: text("status", "UP"),
            vips: text("vipAddress", ""),
            secure_vips: text("secureVipAddress", ""),
        }
    }
}

/// Reads a number, which clients send as a number or as a text.
pub(super) fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.trim().parse().ok())
}

/// Reads a field that is a number unless it is missing.
fn number_at(instance: &Value, pointer: &str) -> Result<Option<u64>, HttpResponse> {
    let given = instance.pointer(pointer).filter(|value| !value.is_null() && *value != "");
    let invalid = || HttpResponse::bad_request(format!("{} must be a whole number from 0", &pointer[1..]));

    given.map(|value| number(value).ok_or_else(invalid)).transpose()
}

pub(super) fn status(text: &str) -> Result<String, HttpResponse> {
    let known = STATUSES.iter().find(|status| status.eq_ignore_ascii_case(text.trim()));
    let invalid = || HttpResponse::bad_request(format!("a status must be one of {}", STATUSES.join(", ")));

    known.map(|status| (*status).to_owned()).ok_or_else(invalid)
}

/// Returns the size of an instance in the longer of its two forms. Beyond the maximum it is not counted to the end.
pub(super) fn size(instance: &Value) -> usize {
    // XML repeats a name for each item of an array, so it can be far longer than the JSON.
    instance.to_string().len().max(xml::size_up_to(instance, MAX_INSTANCE_BYTES))
}

fn decode(request: &HttpRequest) -> Result<Value, HttpResponse> {
    if !request.header("content-type").is_some_and(|kind| kind.to_ascii_lowercase().contains("xml")) {
        return request.json();
    }

    let mut body = xml::parse(&request.body)
        .map_err(|error| HttpResponse::bad_request(format!("cannot decode the body: {error:#}")))?;

    // XML does not tell an empty map from an empty text. Clients that read JSON do.
    for pointer in ["/instance/metadata", "/instance/dataCenterInfo/metadata"] {
        if let Some(empty @ Value::String(_)) = body.pointer_mut(pointer) {
            *empty = json!({});
        }
    }

    Ok(body)
}

/// Reads a field that clients parse as an `int` of Java.
fn integer(value: &Value, name: &str) -> Result<Value, HttpResponse> {
    let digits = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let invalid = |_| HttpResponse::bad_request(format!("{name} must be a whole number"));
    digits.trim().parse::<i32>().map(Value::from).map_err(invalid)
}

/// Gives a port the form with an attribute. It may have come as a plain number.
fn complete_port(port: &Value, name: &str, is_enabled: bool) -> Result<Value, HttpResponse> {
    let is_enabled = match &port["@enabled"] {
        Value::Null => is_enabled,
        given => *given == true || given.as_str().is_some_and(|text| text.trim().eq_ignore_ascii_case("true")),
    };
    Ok(json!({ "$": integer(port.get("$").unwrap_or(port), name)?, "@enabled": is_enabled.to_string() }))
}

/// Refuses a field whose kind no client expects.
fn check_kinds(instance: &Value) -> Result<(), HttpResponse> {
    let wrong = |name: &str, kind| Err(HttpResponse::bad_request(format!("{name} must be {kind}")));

    for name in ["metadata", "leaseInfo"] {
        if !instance[name].is_null() && !instance[name].is_object() && instance[name] != "" {
            return wrong(name, "a map");
        }
    }

    match TEXT_FIELDS.iter().find(|name| instance[**name].is_object() || instance[**name].is_array()) {
        Some(name) => wrong(name, "a text"),
        None => Ok(()),
    }
}

/// Brings an instance into the form that clients expect to read. They fetch all instances at once, so one that they
/// cannot parse would hide all others.
fn complete(instance: &mut Value) -> Result<(), HttpResponse> {
    check_kinds(instance)?;

    for (name, is_enabled) in [("port", true), ("securePort", false)] {
        if let Some(port) = instance.get_mut(name).filter(|port| !port.is_null()) {
            *port = complete_port(port, name, is_enabled)?;
        }
    }

    if let Some(country) = instance.get_mut("countryId").filter(|country| !country.is_null()) {
        *country = integer(country, "countryId")?;
    }

    if let class @ Value::Null = &mut instance["dataCenterInfo"]["@class"] {
        *class = "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo".into();
    }

    if let Some(own) = instance["status"].as_str() {
        instance["status"] = status(own)?.into();
    }

    Ok(())
}

impl Applicant {
    /// Parses the registration of an instance of an application.
    pub fn parse(app: String, request: &HttpRequest) -> Result<Applicant, HttpResponse> {
        let mut instance = decode(request)?.get_mut("instance").map(Value::take).unwrap_or_default();
        let text = |pointer: &str| {
            let text = instance.pointer(pointer).and_then(Value::as_str).filter(|text| !text.is_empty());
            text.ok_or_else(|| HttpResponse::bad_request(format!("the instance has no {}", &pointer[1..])))
        };

        // These fields are required, although only the host name is used here.
        let host = text("/hostName")?;
        text("/ipAddr")?;
        text("/dataCenterInfo/name")?;

        if text("/app")?.to_uppercase() != app {
            return Err(HttpResponse::bad_request(format!("the instance is not of the application {app}")));
        }

        let id = text("/instanceId").or_else(|_| text("/dataCenterInfo/metadata/instance-id")).unwrap_or(host);
        let key = InstanceKey { app, id: id.to_owned() };

        // Clients spell this field in two ways, and send `UNKNOWN` for no status.
        let overridden = text("/overriddenstatus").or_else(|_| text("/overriddenStatus")).ok();
        let overridden = overridden.map(status).transpose()?.filter(|status| status != "UNKNOWN");

        let seconds = number_at(&instance, "/leaseInfo/durationInSecs")?.filter(|seconds| *seconds > 0);
        let lease_seconds = seconds.map_or(DEFAULT_LEASE_SECONDS, |seconds| seconds.try_into().unwrap_or(u32::MAX));
        let last_dirty = number_at(&instance, "/lastDirtyTimestamp")?;

        instance["app"] = key.app.clone().into();
        complete(&mut instance)?;

        Ok(Applicant { key, last_dirty, overridden, lease_seconds, instance })
    }
}
