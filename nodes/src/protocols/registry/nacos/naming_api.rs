//! `/nacos/v1/ns`: instances of services.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::state::{Instance, InstanceAddress, InstanceChange, NacosCommand, ServiceName};
use super::{Nacos, page, required};
use crate::replica::request_id::RequestId;
use crate::service::{Handled, HttpCheck, HttpRequest, HttpResponse, Io, Probe};

const BEAT_INTERVAL_MS: u64 = 5000;
/// The codes in the answer to a heartbeat. After the second, a client registers again.
const BEAT_OK: u32 = 10_200;
const BEAT_UNKNOWN: u32 = 20_404;
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Completes a service's name with the request's namespace and group.
fn in_group(request: &HttpRequest, name: &str) -> ServiceName {
    let group = request.param("groupName").unwrap_or("DEFAULT_GROUP");
    let grouped = if name.contains("@@") { name.to_owned() } else { format!("{group}@@{name}") };
    ServiceName { namespace: request.param("namespaceId").unwrap_or("public").to_owned(), grouped }
}

fn address(request: &HttpRequest) -> Result<InstanceAddress, HttpResponse> {
    let port = required(request, "port").and_then(|_| request.parsed("port"))?.unwrap_or_default();
    let cluster = request.param("clusterName").or(request.param("cluster")).unwrap_or("DEFAULT");
    Ok(InstanceAddress { ip: required(request, "ip")?.to_owned(), port, cluster: cluster.to_owned() })
}

/// Parses a parameter that is a JSON object, and returns its members as texts.
fn members(request: &HttpRequest, name: &str) -> Result<BTreeMap<String, String>, HttpResponse> {
    let object: Map<String, Value> = request.parsed(name)?.unwrap_or_default();
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Ok(object.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, text(value))).collect())
}

fn instance(request: &HttpRequest) -> Result<Instance, HttpResponse> {
    let weight = request.parsed("weight")?.unwrap_or(1.0);
    if !(0.0..=10_000.0).contains(&weight) {
        return Err(HttpResponse::bad_request("`weight` must be between 0 and 10000"));
    }

    let enabled = request.flag("enabled")?.or(request.flag("enable")?).unwrap_or(true);
    Ok(Instance {
        weight,
        enabled,
        healthy: request.flag("healthy")?.unwrap_or(true),
        metadata: members(request, "metadata")?,
    })
}

fn render(
    ServiceName { grouped: service, .. }: &ServiceName,
    InstanceAddress { ip, port, cluster }: &InstanceAddress,
    instance: &Instance,
    ephemeral: bool,
) -> Value {
    json!({
        "instanceId": format!("{ip}#{port}#{cluster}#{service}"), "ip": ip, "port": port, "clusterName": cluster,
        "serviceName": service, "weight": instance.weight, "enabled": instance.enabled, "healthy": instance.healthy,
        "ephemeral": ephemeral, "metadata": instance.metadata,
    })
}

/// Returns the health check of a persistent instance.
pub(super) fn probe(
    ServiceName { namespace, grouped: service }: &ServiceName,
    InstanceAddress { ip, port, cluster }: &InstanceAddress,
    instance: &Instance,
) -> Probe {
    let names = [("namespaceId", namespace), ("serviceName", service), ("ip", ip), ("clusterName", cluster)];
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(names).finish();
    let report = |healthy| format!("/nacos/v1/ns/health/instance?{query}&port={port}&healthy={healthy}");
    Probe {
        target: format!("{ip}:{port}"),
        http: HttpCheck::default(),
        interval: PROBE_INTERVAL,
        timeout: PROBE_INTERVAL,
        healthy: Some(instance.healthy),
        on_success: report(true),
        on_failure: report(false),
    }
}

impl Nacos {
    pub(super) fn naming_request(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        route: (&str, &[&str]),
        request: &HttpRequest,
    ) -> Handled {
        let (method, path) = route;
        if method == "GET" {
            return self.read_instances(io, path, request).map(|found| Some(HttpResponse::json(found)));
        }

        let service = in_group(request, required(request, "serviceName")?);
        let ephemeral = path != ["health", "instance"] && request.flag("ephemeral")? != Some(false);
        let owner = self.distro.owner(&service);

        // The owner makes all changes of ephemeral instances. Views differ at times, so a request is forwarded only
        // once.
        if ephemeral && owner != io.me && id.node == io.me {
            io.forward(owner, id, request);
            return Ok(None);
        }

        let change = match route {
            ("PUT", ["instance", "beat"]) if ephemeral => return self.beat(io, &service, request.clone()).map(Some),
            ("POST", ["instance"]) => InstanceChange::Register(instance(request)?),
            ("PUT", ["instance"]) => InstanceChange::Update(instance(request)?),
            ("DELETE", ["instance"]) => InstanceChange::Remove,
            ("PUT", ["health", "instance"]) => {
                InstanceChange::SetHealthy(required(request, "healthy").and_then(|_| instance(request))?.healthy)
            }
            _ => return Err(request.unknown()),
        };

        let address = address(request)?;

        // A persistent instance needs a majority; an ephemeral one needs only this node.
        if !ephemeral {
            return self.raft.propose(id, &NacosCommand::Instance(service, address, change)).map(|()| None);
        }

        self.distro.note_beat(io, &service, &address);
        Ok(Some(self.distro.change(io, &service, address, change)))
    }

    /// Handles a heartbeat. One that describes its instance registers it if it is unknown.
    fn beat(
        &mut self,
        io: &mut Io<Self>,
        service: &ServiceName,
        mut request: HttpRequest,
    ) -> Result<HttpResponse, HttpResponse> {
        request.query.extend(members(&request, "beat")?);
        let address = address(&request)?;
        let (code, change) = match self.distro.services.instance(service, &address) {
            Some(known) => (BEAT_OK, (!known.healthy).then_some(InstanceChange::SetHealthy(true))),
            None if request.param("beat").is_some() => (BEAT_OK, Some(InstanceChange::Register(instance(&request)?))),
            None => (BEAT_UNKNOWN, None),
        };

        self.distro.note_beat(io, service, &address);
        if let Some(change) = change {
            self.distro.change(io, service, address, change);
        }

        Ok(HttpResponse::json(
            json!({ "code": code, "clientBeatInterval": BEAT_INTERVAL_MS, "lightBeatEnabled": true }),
        ))
    }

    fn read_instances(&self, io: &Io<Self>, path: &[&str], request: &HttpRequest) -> Result<Value, HttpResponse> {
        let stores = [(&self.distro.services, true), (&self.raft.state.persistent, false)];
        let service = || required(request, "serviceName").map(|name| in_group(request, name));
        match path {
            ["service", "list"] => {
                let ServiceName { namespace, grouped: group } = in_group(request, "");
                let all = stores
                    .iter()
                    .flat_map(|(store, _)| store.0.keys())
                    .filter(|service| service.namespace == namespace);
                let names: BTreeSet<&str> = all.filter_map(|service| service.grouped.strip_prefix(&group)).collect();
                Ok(json!({ "count": names.len(), "doms": Vec::from_iter(page(request, names.iter())?) }))
            }

            ["instance"] => {
                let service = service()?;
                let address = address(request)?;
                let found = stores.iter().find_map(|(store, ephemeral)| {
                    Some(render(&service, &address, store.instance(&service, &address)?, *ephemeral))
                });
                found.ok_or_else(|| HttpResponse::text(404, "there is no such instance"))
            }

            ["instance", "list"] => {
                let service = service()?;
                let clusters = request.param("clusters").unwrap_or_default();
                let only_healthy = request.flag("healthyOnly")? == Some(true);
                let mut hosts = Vec::new();

                for (store, ephemeral) in stores {
                    for (address, instance) in store.0.get(&service).into_iter().flatten() {
                        let in_cluster =
                            clusters.is_empty() || clusters.split(',').any(|cluster| cluster == address.cluster);
                        if in_cluster && instance.enabled && (instance.healthy || !only_healthy) {
                            hosts.push(render(&service, address, instance, ephemeral));
                        }
                    }
                }

                Ok(json!({
                    "name": service.grouped, "clusters": clusters, "hosts": hosts, "cacheMillis": 3000,
                    "lastRefTime": io.wall_ms(),
                }))
            }

            _ => Err(request.unknown()),
        }
    }
}
