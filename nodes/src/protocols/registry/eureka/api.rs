//! Eureka's REST operations, below `/eureka` or `/eureka/v2`. Responses are XML unless the client accepts JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::registration::{self, Applicant, MAX_INSTANCE_BYTES, number};
use super::{Eureka, EurekaMessage, InstanceKey, InstanceLease, Registration, compression, xml};
use crate::service::{HttpRequest, HttpResponse, Io, Json};

/// The size of all instances beyond which a node lets no client add to them. It bounds the cost of listing them.
const MAX_REGISTRY_BYTES: usize = 128 << 20;

type Answer = Result<HttpResponse, HttpResponse>;

fn not_found() -> HttpResponse {
    HttpResponse::text(404, "")
}

impl InstanceLease {
    /// Returns the instance's status. One that says it is down or starting is believed; otherwise the operator's status
    /// comes first.
    fn status(&self) -> &str {
        let own = self.registration.document.0["status"].as_str().unwrap_or("UP");
        self.registration.overridden.as_deref().filter(|_| matches!(own, "UP" | "OUT_OF_SERVICE")).unwrap_or(own)
    }

    fn render(&self, action: &str) -> Value {
        let Registration { dirty, overridden, lease_seconds, document: Json(document) } = &self.registration;

        let mut instance = document.clone();
        instance["status"] = self.status().into();
        instance["overriddenstatus"] = overridden.as_deref().unwrap_or("UNKNOWN").into();
        if let Some(other_spelling) = instance.get_mut("overriddenStatus") {
            *other_spelling = overridden.as_deref().unwrap_or("UNKNOWN").into();
        }

        instance["actionType"] = action.into();
        instance["lastDirtyTimestamp"] = dirty.last_dirty.to_string().into();
        instance["lastUpdatedTimestamp"] = dirty.updated.to_string().into();
        instance["leaseInfo"] = json!({
            "renewalIntervalInSecs": number(&document["leaseInfo"]["renewalIntervalInSecs"]).unwrap_or(30),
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

            // Instances that are gone count here, too. Upon this status a client fetches the whole registry instead.
            ("GET", ["apps", "delta"])
                if self.changes().map(|(_, lease, _)| lease.bytes).sum::<usize>() > MAX_REGISTRY_BYTES =>
            {
                Err(HttpResponse::text(403, "the delta is too large"))
            }

            ("GET", _) => {
                let (root, value) = self.query(path).ok_or_else(not_found)?;
                let response = match request.header("accept").is_some_and(|accept| accept.contains("json")) {
                    true => HttpResponse::json(Value::from_iter([(root, value)])),
                    false => HttpResponse::ok(xml::document(root, &value)).with("content-type", "application/xml"),
                };

                Ok(compression::encode(request, response))
            }

            ("POST", ["apps", app]) => self.register(io, Applicant::parse(app.to_uppercase(), request)?),

            (_, ["apps", app, id, rest @ ..]) => {
                let key = InstanceKey { app: app.to_uppercase(), id: (*id).to_owned() };
                self.change(io, key, (method, rest), request)
            }

            _ => Err(request.unknown()),
        }
    }

    /// Refuses a new document of an instance if there is no room for it.
    fn admit(&self, key: &InstanceKey, document: &Json) -> Result<(), HttpResponse> {
        let bytes = registration::size(document);
        if bytes > MAX_INSTANCE_BYTES {
            return Err(HttpResponse::text(413, format!("an instance may have {MAX_INSTANCE_BYTES} bytes")));
        }

        let replaced = self.leases.get(key).map_or(0, |lease| lease.bytes);
        if bytes > replaced && self.bytes + bytes - replaced > MAX_REGISTRY_BYTES {
            return Err(HttpResponse::unavailable("registry-full"));
        }

        Ok(())
    }

    fn register(&mut self, io: &mut Io<Self>, applicant: Applicant) -> Answer {
        let Applicant { key, last_dirty, overridden, lease_seconds, document } = applicant;

        self.admit(&key, &document)?;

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
        match route {
            ("PUT", ["status"]) => {
                new.overridden = Some(registration::status(request.param("value").unwrap_or_default())?)
            }

            ("DELETE", ["status"]) => {
                new.overridden = None;
                if let Some(status) = request.param("value") {
                    new.document.0["status"] = registration::status(status)?.into();
                }
            }

            ("PUT", ["metadata"]) => {
                let mut metadata = new.document.0["metadata"].as_object().cloned().unwrap_or_default();
                metadata.extend(request.query.iter().map(|(name, value)| (name.clone(), json!(value))));
                new.document.0["metadata"] = metadata.into();
                self.admit(key, &new.document)?;
            }

            _ => return Err(request.unknown()),
        }

        Ok(new)
    }

    /// Returns the instances that have changed recently, each with its action.
    fn changes(&self) -> impl Iterator<Item = (&InstanceKey, &InstanceLease, &str)> {
        self.recent.iter().filter_map(|(key, change)| match &change.removed {
            Some(lease) => Some((key, lease, "DELETED")),
            None => Some((key, self.leases.get(key)?, "ADDED")),
        })
    }

    /// Returns the name and the content of the answer to a query, or `None` if there is no such thing.
    fn query(&self, path: &[&str]) -> Option<(&'static str, Value)> {
        let all = self.leases.iter().map(|(key, lease)| (key, lease, "ADDED"));
        Some(match *path {
            ["apps"] => ("applications", self.applications(all)),
            ["apps", "delta"] => ("applications", self.applications(self.changes())),

            [kind @ ("vips" | "svips"), address] => {
                let field = if kind == "vips" { "vipAddress" } else { "secureVipAddress" };
                let has_address =
                    |addresses: &Value| addresses.as_str().is_some_and(|all| all.split(',').any(|one| one == address));
                let found = all.filter(|(_, lease, _)| has_address(&lease.registration.document.0[field]));
                ("applications", self.applications(found))
            }

            ["apps", app] => {
                let name = app.to_uppercase();
                let first = InstanceKey { app: name.clone(), id: String::new() };
                let own = self.leases.range(first..).take_while(|(key, _)| key.app == name);
                let instances: Vec<Value> = own.map(|(_, lease)| lease.render("ADDED")).collect();
                ("application", (!instances.is_empty()).then(|| json!({ "name": name, "instance": instances }))?)
            }

            ["apps", app, id] => {
                let key = InstanceKey { app: app.to_uppercase(), id: id.to_owned() };
                ("instance", self.leases.get(&key)?.render("ADDED"))
            }

            ["instances", id] => {
                let (_, lease) = self.leases.iter().find(|(key, _)| key.id == id)?;
                ("instance", lease.render("ADDED"))
            }

            _ => return None,
        })
    }

    /// Renders instances, each with its action, by application.
    fn applications<'a>(&self, listed: impl Iterator<Item = (&'a InstanceKey, &'a InstanceLease, &'a str)>) -> Value {
        let mut apps: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        for (key, lease, action) in listed {
            apps.entry(&key.app).or_default().push(lease.render(action));
        }

        // The hash code counts the whole registry by status. A client compares it with its own after applying a delta.
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for lease in self.leases.values() {
            *counts.entry(lease.status()).or_default() += 1;
        }

        // Some clients skip a delta whose version they know.
        let version = self.recent.values().map(|change| change.at.as_micros()).max().unwrap_or(1);
        json!({
            "versions__delta": version.to_string(),
            "apps__hashcode": String::from_iter(counts.iter().map(|(status, count)| format!("{status}_{count}_"))),
            "application": Vec::from_iter(apps.iter().map(|(name, all)| json!({ "name": name, "instance": all }))),
        })
    }
}
