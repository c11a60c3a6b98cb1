//! `/nacos/v1/ns`: instances of services.

use std::collections::BTreeSet;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};
use serde_json::{Value, json};

use super::Nacos;
use super::distro::{BEAT_INTERVAL, check_times};
use super::params::{address, in_group, members, metadata, page, refuse, required_flag, service_name, within_limit};
use super::state::{Instance, InstanceAddress, InstanceChange, InstanceKey, NacosCommand, ServiceName};

/// The codes in the answer to a heartbeat. After the second, a client registers again.
const BEAT_OK: u32 = 10_200;
const BEAT_UNKNOWN: u32 = 20_404;

/// An instance of either kind.
pub(super) struct Listed<'a> {
    pub address: &'a InstanceAddress,
    pub instance: &'a Instance,
    is_ephemeral: bool,
}

impl Listed<'_> {
    fn render(&self, ServiceName { grouped: service, .. }: &ServiceName) -> Value {
        let InstanceAddress { ip, port, cluster } = self.address;
        let Instance { weight, enabled, healthy, metadata } = self.instance;
        json!({
            "instanceId": format!("{ip}#{port}#{cluster}#{service}"), "ip": ip, "port": port, "clusterName": cluster,
            "serviceName": service, "weight": weight, "enabled": enabled, "healthy": healthy,
            "ephemeral": self.is_ephemeral, "metadata": metadata,
        })
    }
}

fn instance(request: &HttpRequest) -> Result<Instance, HttpResponse> {
    let weight = request.parsed("weight")?.unwrap_or(1.0);
    if !(0.0..=10_000.0).contains(&weight) {
        return Err(HttpResponse::bad_request("`weight` must be between 0 and 10000"));
    }

    let instance = Instance {
        weight,
        enabled: request.flag("enabled")?.or(request.flag("enable")?).unwrap_or(true),
        healthy: request.flag("healthy")?.unwrap_or(true),
        metadata: metadata(request)?,
    };

    check_times(&instance)?;
    Ok(instance)
}

impl Nacos {
    pub(super) fn naming_request(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        route: (&str, &[&str]),
        request: &HttpRequest,
    ) -> Handled {
        let found = match route {
            ("GET", ["service"]) => return self.raft.read(id, request).map(|()| None),
            ("PUT", ["cluster"]) => return self.update_cluster(id, request).map(|()| None),

            ("GET", ["service", "list"]) => self.list_services(request)?,
            ("GET", ["instance"]) => self.read_instance(request)?,
            ("GET", ["instance", "list"]) => self.list_instances(io, request)?,
            ("GET", _) => return Err(request.unknown()),

            _ => return self.change_instance(io, id, route, request),
        };

        Ok(Some(HttpResponse::json(found)))
    }

    fn change_instance(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        route: (&str, &[&str]),
        request: &HttpRequest,
    ) -> Handled {
        let (_, path) = route;
        let service = service_name(request)?;
        let ephemeral = path != ["health", "instance"] && request.flag("ephemeral")? != Some(false);
        let owner = self.distro.owner(&service);

        // The owner makes all changes of ephemeral instances. Views differ at times, so a request is forwarded only
        // once.
        if ephemeral && owner != io.me && id.node == io.me {
            io.forward(owner, id, request);
            return Ok(None);
        }

        let change = match route {
            ("PUT", ["instance", "beat"]) if ephemeral => return self.beat(io, service, request.clone()).map(Some),
            ("POST", ["instance"]) => InstanceChange::Register(instance(request)?),
            ("PUT", ["instance"]) => InstanceChange::Update(instance(request)?),
            ("DELETE", ["instance"]) => InstanceChange::Remove,
            ("PUT", ["health", "instance"]) => InstanceChange::SetHealthy(required_flag(request, "healthy")?),
            _ => return Err(request.unknown()),
        };

        let address = address(request)?;

        // A persistent instance needs a majority; an ephemeral one needs only this node.
        if !ephemeral {
            return self.raft.propose(id, &NacosCommand::Instance(service, address, change)).map(|()| None);
        }

        let key = InstanceKey { service, address };
        self.distro.note_beat(key.clone());
        Ok(Some(self.distro.change(io, key, change)))
    }

    /// Handles a heartbeat. One that describes its instance registers it if it is unknown.
    fn beat(
        &mut self,
        io: &mut Io<Self>,
        service: ServiceName,
        mut request: HttpRequest,
    ) -> Result<HttpResponse, HttpResponse> {
        request.query.extend(members(&request, "beat")?);
        let key = InstanceKey { service, address: address(&request)? };

        let change = match self.distro.services.instance(&key.service, &key.address) {
            Some(known) => (!known.healthy).then_some(InstanceChange::SetHealthy(true)),
            None if request.param("beat").is_some() => Some(InstanceChange::Register(instance(&request)?)),
            None => None,
        };

        self.distro.note_beat(key.clone());
        if let Some(change) = change {
            self.distro.change(io, key.clone(), change);
        }

        let known = self.distro.services.instance(&key.service, &key.address);
        let code = if known.is_some() { BEAT_OK } else { BEAT_UNKNOWN };
        let interval = known.map_or(BEAT_INTERVAL.default, |known| BEAT_INTERVAL.of(known));
        Ok(HttpResponse::json(
            json!({ "code": code, "clientBeatInterval": interval.as_millis(), "lightBeatEnabled": true }),
        ))
    }

    /// Returns the services that have instances. One with both kinds comes twice.
    pub(super) fn service_names(&self) -> impl Iterator<Item = &ServiceName> {
        self.distro.services.0.keys().chain(self.raft.state.persistent.0.keys())
    }

    /// Returns the instances of a service, the ephemeral ones first.
    pub(super) fn instances<'a>(&'a self, service: &'a ServiceName) -> impl Iterator<Item = Listed<'a>> {
        let stores = [(&self.distro.services, true), (&self.raft.state.persistent, false)];
        stores.into_iter().flat_map(move |(store, is_ephemeral)| {
            let all = store.0.get(service).into_iter().flatten();
            all.map(move |(address, instance)| Listed { address, instance, is_ephemeral })
        })
    }

    fn list_services(&self, request: &HttpRequest) -> Result<Value, HttpResponse> {
        refuse(request, &["selector"])?;

        let ServiceName { namespace, grouped: group } = in_group(request, "")?;
        let all = self.service_names().filter(|service| service.namespace == namespace);
        let names: BTreeSet<&str> = all.filter_map(|service| service.grouped.strip_prefix(&group)).collect();

        let listed = page(request, names.iter())?.map(|name| json!(name));
        Ok(json!({ "count": names.len(), "doms": within_limit(listed)? }))
    }

    fn read_instance(&self, request: &HttpRequest) -> Result<Value, HttpResponse> {
        let service = service_name(request)?;
        let address = address(request)?;
        let is_ephemeral = request.flag("ephemeral")?;
        let only_healthy = request.flag("healthyOnly")? == Some(true);

        let found = self.instances(&service).find(|listed| {
            *listed.address == address
                && is_ephemeral.is_none_or(|wanted| wanted == listed.is_ephemeral)
                && (listed.instance.healthy || !only_healthy)
        });
        found.map(|listed| listed.render(&service)).ok_or_else(|| HttpResponse::text(404, "there is no such instance"))
    }

    fn list_instances(&self, io: &Io<Self>, request: &HttpRequest) -> Result<Value, HttpResponse> {
        let service = service_name(request)?;
        let clusters = request.param("clusters").unwrap_or_default();
        let wanted: BTreeSet<&str> = clusters.split_terminator(',').collect();
        let only_healthy = request.flag("healthyOnly")? == Some(true);

        let found = self.instances(&service).filter(|Listed { address, instance, .. }| {
            let in_cluster = wanted.is_empty() || wanted.contains(address.cluster.as_str());
            in_cluster && instance.enabled && (instance.healthy || !only_healthy)
        });
        let hosts = within_limit(found.map(|listed| listed.render(&service)))?;

        Ok(json!({
            "name": service.grouped, "clusters": clusters, "hosts": hosts, "cacheMillis": 3000,
            "lastRefTime": io.wall_ms(),
        }))
    }
}
