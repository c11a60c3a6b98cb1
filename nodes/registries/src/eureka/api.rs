//! Eureka's REST operations, below `/eureka` or `/eureka/v2`. Responses are XML unless the client accepts JSON.
//!
//! A registration is JSON, or XML if its `Content-Type` says so. A response is compressed if `Accept-Encoding` allows
//! gzip.
//!
//! - `POST /apps/APP` registers: 204.
//! - `PUT /apps/APP/ID` renews: 200, or 404 if the client has to register again.
//! - `DELETE /apps/APP/ID` cancels.
//! - `PUT` and `DELETE /apps/APP/ID/status` override the status, and `PUT /apps/APP/ID/metadata` edits the metadata.
//! - `GET /apps`, `/apps/APP`, `/apps/APP/ID`, `/instances/ID`, `/vips/NAME`, `/svips/NAME` fetch.
//! - `GET /apps/delta` fetches the changes of the last three to four minutes.
//!
//! The limits, each with the status of a request that breaks it:
//!
//! - 1 MiB per instance, both as JSON and as XML: 413.
//! - 128 MiB for all instances, including the removed ones that the delta lists: 503.
//! - ports and `countryId` must be integers, and other fields must have the types that clients expect: 400.
//! - XML has at most 16 levels, 64 attributes per element, and no document type: 400.
//! - there are no remote `regions`: 400.

use std::collections::BTreeMap;

use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use serde_json::{Value, json};

use super::body::Body;
use super::document::Document;
use super::registration::{self, Applicant, MAX_INSTANCE_BYTES, Summary, number};
use super::{Eureka, EurekaMessage, InstanceKey, InstanceLease, Registration, compression};

/// The size of all instances, with those that the delta lists as removed, beyond which a node lets no client add to
/// them. It bounds the cost of listing them.
const MAX_REGISTRY_BYTES: usize = 128 << 20;

const ADDED: &str = "ADDED";

type Answer = Result<HttpResponse, HttpResponse>;
/// An instance in a list, with its action.
type Listed<'a> = (&'a InstanceKey, &'a InstanceLease, &'static str);

fn not_found() -> HttpResponse {
    HttpResponse::text(404, "")
}

impl InstanceLease {
    /// Returns the instance's status. One that says it is down or starting is believed; otherwise the operator's status
    /// comes first.
    fn status(&self) -> &str {
        let own = self.summary.status.as_str();
        self.registration.overridden.as_deref().filter(|_| matches!(own, "UP" | "OUT_OF_SERVICE")).unwrap_or(own)
    }

    fn render(&self, action: &str) -> Value {
        let Registration { dirty, overridden, lease_seconds, document } = &self.registration;

        let mut instance = document.parse();
        let renewal_seconds = number(&instance["leaseInfo"]["renewalIntervalInSecs"]).unwrap_or(30);

        instance["status"] = self.status().into();
        instance["overriddenstatus"] = overridden.as_deref().unwrap_or("UNKNOWN").into();
        if let Some(other_spelling) = instance.get_mut("overriddenStatus") {
            *other_spelling = overridden.as_deref().unwrap_or("UNKNOWN").into();
        }

        instance["actionType"] = action.into();
        instance["lastDirtyTimestamp"] = dirty.last_dirty.to_string().into();
        instance["lastUpdatedTimestamp"] = dirty.updated.to_string().into();
        instance["leaseInfo"] = json!({
            "renewalIntervalInSecs": renewal_seconds,
            "durationInSecs": lease_seconds,
            "registrationTimestamp": dirty.updated,
            "lastRenewalTimestamp": self.renewed,
        });
        instance
    }
}

impl Eureka {
    pub(super) fn route(&mut self, io: &mut Io<Self>, request: &HttpRequest) -> Answer {
        let (method, mut path) = request.route();
        path.retain(|segment| !segment.is_empty());
        let (["eureka", "v2", path @ ..] | ["eureka", path @ ..]) = &path[..] else { return Err(request.unknown()) };

        match (method, path) {
            ("GET", _) if request.param("regions").is_some_and(|regions| !regions.is_empty()) => {
                Err(HttpResponse::bad_request("there are no remote regions"))
            }

            ("GET", _) => Ok(compression::encode(request, self.query(request, path).ok_or_else(not_found)?)),
            ("POST", ["apps", app]) => self.register(io, Applicant::parse(app.to_uppercase(), request)?),

            (_, ["apps", app, id, rest @ ..]) => {
                let key = InstanceKey { app: app.to_uppercase(), id: (*id).to_owned() };
                self.change(io, key, (method, rest), request)
            }

            _ => Err(request.unknown()),
        }
    }

    /// Returns the new document of an instance, unless there is no room for it.
    fn admit(&self, key: &InstanceKey, instance: &Value) -> Result<Document, HttpResponse> {
        let bytes = registration::size(instance);
        if bytes > MAX_INSTANCE_BYTES {
            return Err(HttpResponse::text(413, format!("an instance may have {MAX_INSTANCE_BYTES} bytes")));
        }

        let replaced = self.leases.get(key).map_or(0, |lease| lease.summary.bytes);
        if bytes > replaced && self.bytes + bytes - replaced > MAX_REGISTRY_BYTES {
            return Err(HttpResponse::unavailable("registry-full"));
        }

        Ok(Document::of(instance))
    }

    fn register(&mut self, io: &mut Io<Self>, applicant: Applicant) -> Answer {
        let Applicant { key, last_dirty, overridden, lease_seconds, instance } = applicant;
        let document = self.admit(&key, &instance)?;

        // A status that an operator has set comes before the one that the instance brings.
        let by_operator = self.leases.get(&key).and_then(|lease| lease.registration.overridden.clone());
        let registration = Registration {
            dirty: self.next_dirty(io, &key, last_dirty.unwrap_or_else(|| io.wall_ms())),
            overridden: by_operator.or(overridden),
            lease_seconds,
            document,
        };

        self.replicate(io, &key, registration.dirty, EurekaMessage::Register(key.clone(), registration));
        Ok(HttpResponse::text(204, ""))
    }

    /// Renews, cancels or edits a registration.
    fn change(&mut self, io: &mut Io<Self>, key: InstanceKey, route: (&str, &[&str]), request: &HttpRequest) -> Answer {
        // An unknown instance gets 404, upon which a client that renews registers again.
        let old = &self.leases.get(&key).ok_or_else(not_found)?.registration;
        let dirty = self.next_dirty(io, &key, old.dirty.last_dirty);

        let change = match route {
            // The client has changed since, and shall register again.
            ("PUT", []) if request.parsed("lastDirtyTimestamp")? > Some(old.dirty.last_dirty) => {
                return Err(not_found());
            }

            ("PUT", []) => {
                io.broadcast(EurekaMessage::Renew(key, old.dirty));
                return Ok(HttpResponse::ok(""));
            }

            ("DELETE", []) => EurekaMessage::Cancel(key.clone(), dirty),
            _ => EurekaMessage::Register(
                key.clone(),
                self.edit(&key, Registration { dirty, ..old.clone() }, route, request)?,
            ),
        };

        self.replicate(io, &key, dirty, change);
        Ok(HttpResponse::ok(""))
    }

    /// Returns a registration with another status or more metadata.
    fn edit(
        &self,
        key: &InstanceKey,
        mut new: Registration,
        route: (&str, &[&str]),
        request: &HttpRequest,
    ) -> Result<Registration, HttpResponse> {
        let mut instance = new.document.parse();
        match route {
            ("PUT", ["status"]) => {
                new.overridden = Some(registration::status(request.param("value").unwrap_or_default())?)
            }

            ("DELETE", ["status"]) => {
                new.overridden = None;
                if let Some(status) = request.param("value") {
                    instance["status"] = registration::status(status)?.into();
                }
            }

            ("PUT", ["metadata"]) => {
                let mut metadata = instance["metadata"].as_object().cloned().unwrap_or_default();
                metadata.extend(request.query.iter().map(|(name, value)| (name.clone(), json!(value))));
                instance["metadata"] = metadata.into();
            }

            _ => return Err(request.unknown()),
        }

        Ok(Registration { document: self.admit(key, &instance)?, ..new })
    }

    /// Returns the instances that have changed recently, each with its action.
    fn changes(&self) -> impl Iterator<Item = Listed<'_>> {
        self.recent.iter().filter_map(|(key, change)| match &change.removed {
            Some(lease) => Some((key, lease, "DELETED")),
            None => Some((key, self.leases.get(key)?, ADDED)),
        })
    }

    /// Answers a query, unless there is no such thing.
    fn query(&self, request: &HttpRequest, path: &[&str]) -> Option<HttpResponse> {
        let all = self.leases.iter().map(|(key, lease)| (key, lease, ADDED));
        let instance = |lease: &InstanceLease| {
            Body::respond(request, "instance", |body| body.element("instance", &lease.render(ADDED)))
        };

        Some(match *path {
            ["apps"] => self.applications(request, all),
            ["apps", "delta"] => self.applications(request, self.changes()),

            [kind @ ("vips" | "svips"), address] => {
                let has_address = |Summary { vips, secure_vips, .. }: &Summary| {
                    (if kind == "vips" { vips } else { secure_vips }).split(',').any(|one| one == address)
                };
                self.applications(request, all.filter(|(_, lease, _)| has_address(&lease.summary)))
            }

            ["apps", app] => {
                let name = app.to_uppercase();
                let first = InstanceKey { app: name.clone(), id: String::new() };
                let own = self.leases.range(first..).take_while(|(key, _)| key.app == name);
                let own: Vec<Listed<'_>> = own.map(|(key, lease)| (key, lease, ADDED)).collect();

                own.first()?;
                Body::respond(request, "application", |body| write_application(body, &own))
            }

            ["apps", app, id] => {
                instance(self.leases.get(&InstanceKey { app: app.to_uppercase(), id: id.to_owned() })?)
            }
            ["instances", id] => instance(self.leases.iter().find(|(key, _)| key.id == id)?.1),
            _ => return None,
        })
    }

    /// Lists instances by application. They come in the order of their keys.
    fn applications<'a>(&self, request: &HttpRequest, listed: impl Iterator<Item = Listed<'a>>) -> HttpResponse {
        let listed: Vec<Listed<'_>> = listed.collect();
        let apps = listed.chunk_by(|(one, ..), (other, ..)| one.app == other.app);

        // The hash code counts the whole registry by status. A client compares it with its own after applying a delta.
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for lease in self.leases.values() {
            *counts.entry(lease.status()).or_default() += 1;
        }
        let hash_code = String::from_iter(counts.iter().map(|(status, count)| format!("{status}_{count}_")));

        // Some clients skip a delta whose version they know.
        let version = self.recent.values().map(|change| change.at.as_micros()).max().unwrap_or(1).to_string();

        let texts = [("apps__hashcode", hash_code.as_str()), ("versions__delta", version.as_str())];
        Body::respond(request, "applications", |body| {
            body.parent("applications", "application", apps, write_application, &texts);
        })
    }
}

/// Writes the instances of one application.
fn write_application(body: &mut Body, instances: &[Listed<'_>]) {
    let name = instances.first().map_or("", |(key, ..)| &key.app);
    let write = |body: &mut Body, (_, lease, action): &Listed<'_>| body.element("instance", &lease.render(action));
    body.parent("application", "instance", instances, write, &[("name", name)]);
}
