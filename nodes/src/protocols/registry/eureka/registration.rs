//! The document with which an instance registers, in JSON or XML.

use serde_json::{Value, json};

use super::{InstanceKey, xml};
use crate::replica::encoding;
use crate::service::{HttpRequest, HttpResponse, Json};

const STATUSES: [&str; 5] = ["UP", "DOWN", "STARTING", "OUT_OF_SERVICE", "UNKNOWN"];
const DEFAULT_LEASE_SECONDS: u32 = 90;
/// Maximum size of an instance, both as JSON and as XML.
pub(super) const MAX_INSTANCE_BYTES: usize = 1 << 20;

/// A document that was validated and completed, and what the registry needs of it.
pub(super) struct Applicant {
    pub key: InstanceKey,
    pub last_dirty: Option<u64>,
    pub overridden: Option<String>,
    pub lease_seconds: u32,
    pub document: Json,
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
pub(super) fn size(document: &Json) -> usize {
    // XML repeats a name for each item of an array, so it can be far longer than the JSON.
    encoding::size(document).max(xml::size_up_to(&document.0, MAX_INSTANCE_BYTES))
}

fn decode(request: &HttpRequest) -> Result<Value, HttpResponse> {
    if !request.header("content-type").is_some_and(|kind| kind.to_ascii_lowercase().contains("xml")) {
        return request.json();
    }

    let mut body = xml::parse(&request.body)
        .map_err(|error| HttpResponse::bad_request(format!("cannot decode the body: {error}")))?;

    // XML does not tell an empty map from an empty text, nor a number from its digits. Clients that read JSON do.
    for pointer in ["/instance/metadata", "/instance/dataCenterInfo/metadata"] {
        if let Some(empty @ Value::String(_)) = body.pointer_mut(pointer) {
            *empty = json!({});
        }
    }

    for pointer in ["/instance/countryId", "/instance/port/$", "/instance/securePort/$"] {
        if let Some(digits) = body.pointer_mut(pointer)
            && let Some(number) = number(digits)
        {
            *digits = number.into();
        }
    }

    Ok(body)
}

/// Brings an instance into the form that clients expect to read.
fn complete(instance: &mut Value) -> Result<(), HttpResponse> {
    // A port may come as a plain number, but clients expect the form with an attribute.
    for (name, enabled) in [("port", "true"), ("securePort", "false")] {
        if let Some(port) = number(&instance[name]) {
            instance[name] = json!({ "$": port, "@enabled": enabled });
        }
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

        Ok(Applicant { key, last_dirty, overridden, lease_seconds, document: Json(instance) })
    }
}
