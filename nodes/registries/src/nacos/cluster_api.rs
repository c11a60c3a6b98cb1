//! `/nacos/v1/ns/cluster` and `/nacos/v1/ns/service`: the settings of a service's clusters.

use std::collections::BTreeSet;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use serde_json::json;

use super::Nacos;
use super::health::{Cluster, HealthChecker};
use super::params::{cluster_name, metadata, required, required_flag, required_number, service_name, within_limit};
use super::state::NacosCommand;

impl Nacos {
    pub(super) fn update_cluster(&mut self, id: RequestId, request: &HttpRequest) -> Result<(), HttpResponse> {
        let checker = HealthChecker::parse(required(request, "healthChecker")?)
            .map_err(|error| HttpResponse::bad_request(format!("invalid value for `healthChecker`: {error}")))?;
        let cluster = Cluster {
            checker,
            check_port: required_number(request, "checkPort")?,
            uses_check_port: !required_flag(request, "useInstancePort4Check")?,
            metadata: metadata(request)?,
        };

        required(request, "clusterName")?;
        self.raft.propose(id, &NacosCommand::Cluster(service_name(request)?, cluster_name(request)?, cluster))
    }

    /// Describes a service, with each cluster that has settings or instances.
    pub(super) fn read_service(&self, request: &HttpRequest) -> Result<HttpResponse, HttpResponse> {
        let service = service_name(request)?;
        let configured = self.raft.state.clusters.get(&service);

        let mut names: BTreeSet<&String> = configured.into_iter().flat_map(|clusters| clusters.keys()).collect();
        names.extend(self.instances(&service).map(|listed| &listed.address.cluster));
        if names.is_empty() {
            return Err(HttpResponse::text(404, "there is no such service"));
        }

        let default = Cluster::default();
        let clusters = names.into_iter().map(|name| {
            let cluster = configured.and_then(|clusters| clusters.get(name)).unwrap_or(&default);
            json!({
                "name": name, "healthChecker": cluster.checker.render(), "metadata": cluster.metadata,
                "checkPort": cluster.check_port, "useInstancePort4Check": !cluster.uses_check_port,
            })
        });

        let (group, name) = service.group_and_name();
        Ok(HttpResponse::json(json!({
            "namespaceId": service.namespace, "groupName": group, "name": name, "clusters": within_limit(clusters)?,
        })))
    }
}
