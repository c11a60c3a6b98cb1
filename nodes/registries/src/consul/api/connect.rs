//! `/v1/connect/ca` and `/v1/agent/connect/ca`: the authority's root, and the certificates of services.
//!
//! - `GET /connect/ca/roots`, `/agent/connect/ca/roots` returns the root certificate, which is created on first use.
//! - `GET /agent/connect/ca/leaf/SERVICE` returns a key and a certificate for
//!   `spiffe://DOMAIN/ns/default/dc/DC/svc/SERVICE`.
//! - `PUT`, `GET`, `DELETE /connect/intentions/exact` sets, reads or removes the intention from `source` to
//!   `destination`.
//! - `POST /connect/intentions`; `PUT`, `GET`, `DELETE /connect/intentions/ID` do the same by ids.
//! - `GET /connect/intentions`, `…/match`, `…/check` lists all, lists those that cover a name, decides about one
//!   connection.
//! - `POST /agent/connect/authorize` decides about the holder of a certificate that the service has verified.
//!
//! An intention allows or denies, and either name can be `*`. An exact destination takes precedence over an exact
//! source. A connection that no intention covers is allowed.

use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use jiff::Timestamp;
use rand::RngExt;
use serde_json::{Value, json};

use super::{Refusable, respond, uuid};
use crate::consul::Consul;
use crate::consul::authority::{Authority, Day, KeySeed, Leaf, ROOT_NAME, Subject};
use crate::consul::state::{ConsulCommand, Topic};

/// Maximum length of a service's name in a certificate, which is X.509's for a common name.
const MAX_SERVICE_BYTES: usize = 64;

/// Returns the command that creates the authority. Of several, the first in the log counts.
pub(super) fn found_authority(io: &mut Io<Consul>) -> ConsulCommand {
    let trust_domain = format!("{}.consul", uuid(io.secrets.random()));
    let key = KeySeed(io.secrets.random());
    ConsulCommand::FoundAuthority(Authority { trust_domain, key, founded: Day::at(io.wall_ms()) })
}

fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(":")
}

fn timestamp(since_1970: Duration) -> Option<String> {
    Timestamp::UNIX_EPOCH.checked_add(since_1970).ok().map(|time| time.to_string())
}

fn cannot_sign(error: rcgen::Error) -> HttpResponse {
    HttpResponse::text(500, format!("cannot make the certificate: {error}"))
}

impl Consul {
    fn authority(&self) -> Refusable<&Authority> {
        self.raft.state.mesh.authority.as_ref().ok_or_else(|| HttpResponse::unavailable("no-authority"))
    }

    pub(super) fn roots(&self, request: &HttpRequest) -> Refusable<HttpResponse> {
        let authority = self.authority()?;
        let root = authority.root().map_err(cannot_sign)?;
        if super::parameters::switch(request, "pem")? {
            return Ok(HttpResponse::ok(root.pem).with("content-type", "application/pem-certificate-chain"));
        }

        let id = hex(&root.key_id);
        let index = self.raft.state.index(&Topic::Authority);
        let root = json!({
            "ID": id, "Name": ROOT_NAME, "SerialNumber": root.serial, "SigningKeyID": id,
            "ExternalTrustDomain": authority.trust_domain.trim_end_matches(".consul"),
            "NotBefore": timestamp(root.valid.start), "NotAfter": timestamp(root.valid.end),
            "RootCert": root.pem, "IntermediateCerts": null, "Active": true,
            "PrivateKeyType": "ed25519", "PrivateKeyBits": 256, "CreateIndex": index, "ModifyIndex": index,
        });

        Ok(respond(request, &json!({ "ActiveRootID": id, "TrustDomain": authority.trust_domain, "Roots": [root] })))
    }

    /// Returns today's certificate and key of a service, for the clients of one agent.
    pub(super) fn leaf(&self, io: &Io<Self>, agent: NodeId, service: &str) -> Refusable<Value> {
        // With other characters, a name could end its segment of the SPIFFE name and pose as another service.
        let is_plain = service.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        if !is_plain || service.trim_matches('.').is_empty() || service.len() > MAX_SERVICE_BYTES {
            return Err(HttpResponse::bad_request(format!(
                "a service's name must have 1 to {MAX_SERVICE_BYTES} letters, digits, dots, dashes or underscores"
            )));
        }

        let subject = Subject { service, datacenter: &self.datacenters.of_node(agent).name, agent };
        let leaf = self.authority()?.leaf(&subject, Day::at(io.wall_ms()));
        let Leaf { certificate, key_pem } = leaf.map_err(cannot_sign)?;

        let index = self.index(io, &Topic::Leaves);
        Ok(json!({
            "SerialNumber": hex(&certificate.serial.to_be_bytes()),
            "CertPEM": certificate.pem, "PrivateKeyPEM": key_pem,
            "Service": service, "ServiceURI": certificate.uri,
            "ValidAfter": timestamp(certificate.valid.start), "ValidBefore": timestamp(certificate.valid.end),
            "CreateIndex": index, "ModifyIndex": index,
        }))
    }
}
