//! The records of nodes and services.

use std::collections::BTreeSet;
use std::net::IpAddr;

use grudge_nodes_core::replica::replicated_log::Index;
use grudge_nodes_core::service::Json;
use grudge_nodes_core::service::dns::{DnsAnswer, DnsQuestion, DnsRecord, DnsStatus, RecordData, RecordType};
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::name::{self, ServiceLookup, Subject, ZONE};
use crate::consul::catalog::{Catalog, CatalogNode, CheckStatus, is_connect_native, tags};

/// Maximum number of instances in an answer. They are drawn at random.
const MAX_INSTANCES: usize = 1024;
/// No longer text is a name in DNS.
const MAX_NAME_BYTES: usize = 253;

/// The part of the zone that one datacentre has, as one question sees it.
pub(super) struct Zone<'a> {
    pub catalog: &'a Catalog,
    pub datacenter: &'a str,
    /// The index of the catalogue's last change.
    pub index: Index,
    pub question: &'a DnsQuestion,
}

/// An instance of a service that none of its checks has failed.
struct Instance<'a> {
    node: &'a str,
    node_address: &'a str,
    /// An IP address or the name of a host.
    address: &'a str,
    port: u16,
    weight: u16,
}

/// Creates a record that no resolver keeps, since an instance may fail at any time.
fn record(name: &str, data: RecordData) -> DnsRecord {
    DnsRecord { name: name.to_owned(), ttl: 0, data }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn number(value: &Value) -> u16 {
    value.as_u64().and_then(|number| number.try_into().ok()).unwrap_or_default()
}

impl ServiceLookup {
    fn matches(&self, service: &Value) -> bool {
        self.tag.as_ref().is_none_or(|wanted| tags(service).any(|tag| tag.eq_ignore_ascii_case(wanted)))
            && (!self.only_connect || is_connect_native(service))
    }

    /// Returns the healthy instances at a node. One with a warning counts, with its weight for that case.
    fn instances<'a>(&self, name: &'a str, node: &'a CatalogNode) -> Vec<Instance<'a>> {
        let node_address = text(&node.document.0["Address"]);
        let instance = |(id, service): (&'a String, &'a Value)| {
            // The checks of the whole node have no service id.
            let weight = match node.checks_of("").chain(node.checks_of(id)).map(|(_, check)| check.status).max() {
                None | Some(CheckStatus::Passing) => number(&service["Weights"]["Passing"]),
                Some(CheckStatus::Warning) => number(&service["Weights"]["Warning"]),
                Some(CheckStatus::Critical) => return None,
            };

            let address = Some(text(&service["Address"])).filter(|own| !own.is_empty()).unwrap_or(node_address);
            let instance = Instance { node: name, node_address, address, port: number(&service["Port"]), weight };
            (address.len().max(name.len()) <= MAX_NAME_BYTES).then_some(instance)
        };

        node.instances(&self.name).filter(|(_, service)| self.matches(service)).filter_map(instance).collect()
    }
}

impl Zone<'_> {
    /// Answers for the subject of the question's name, if the name has one.
    pub fn answer(&self, subject: Option<Subject>, rng: &mut ChaCha8Rng) -> DnsAnswer {
        let found = subject.and_then(|subject| match subject {
            Subject::Branch => Some(self.branch()),
            Subject::Node(name) => self.node(&name),
            Subject::Service(lookup) => self.service(&lookup, rng),
            Subject::Address(address) => Some(self.addresses(&[&address.to_string()])),
        });

        let mut answer = found.unwrap_or(DnsAnswer::empty(DnsStatus::NoSuchName));
        if answer.answers.is_empty() {
            answer.authority.push(self.start_of_authority());
        }
        answer
    }

    fn wants(&self, kind: RecordType) -> bool {
        self.question.kind == kind || self.question.kind == RecordType::Any
    }

    fn start_of_authority(&self) -> DnsRecord {
        // Serial numbers wrap around (RFC 1982).
        let serial = self.index as u32;
        record(ZONE, RecordData::Soa { server: format!("ns.{ZONE}"), mailbox: format!("hostmaster.{ZONE}"), serial })
    }

    fn branch(&self) -> DnsAnswer {
        let has_record = self.question.name == ZONE && self.wants(RecordType::Soa);
        let answers = if has_record { vec![self.start_of_authority()] } else { Vec::new() };
        DnsAnswer { answers, ..DnsAnswer::default() }
    }

    /// Answers with the addresses of the wanted family, each once.
    fn addresses(&self, addresses: &[&str]) -> DnsAnswer {
        let ips: Vec<IpAddr> = addresses.iter().filter_map(|address| address.parse().ok()).collect();

        // An alias must be the only record of its name, so the name of a host is used only if there is no IP address.
        let data: Vec<RecordData> = if ips.is_empty() {
            addresses.first().map(|host| RecordData::Cname((*host).to_owned())).into_iter().collect()
        } else {
            let mut seen = BTreeSet::new();
            let is_wanted = |ip: &IpAddr| self.wants(if ip.is_ipv4() { RecordType::A } else { RecordType::Aaaa });
            ips.into_iter().filter(|ip| is_wanted(ip) && seen.insert(*ip)).map(RecordData::Address).collect()
        };

        let answers = data.into_iter().map(|data| record(&self.question.name, data)).collect();
        DnsAnswer { answers, ..DnsAnswer::default() }
    }

    fn node(&self, name: &str) -> Option<DnsAnswer> {
        let Json(document) = &self.catalog.node(name)?.document;

        let meta = document["Meta"].as_object().filter(|_| self.wants(RecordType::Txt)).into_iter().flatten();
        let texts =
            meta.map(|(key, value)| record(&self.question.name, RecordData::Txt(format!("{key}={}", text(value)))));
        let texts: Vec<DnsRecord> = texts.collect();

        // A client that asks for the metadata wants it from here, and not from the host that the node is an alias of.
        let only_texts = self.question.kind == RecordType::Txt;
        let mut answer = if only_texts { DnsAnswer::default() } else { self.addresses(&[text(&document["Address"])]) };
        answer.answers.extend(texts);
        Some(answer)
    }

    fn service(&self, lookup: &ServiceLookup, rng: &mut ChaCha8Rng) -> Option<DnsAnswer> {
        let nodes = self.catalog.nodes_with(Some(&lookup.name));
        let mut instances: Vec<Instance<'_>> = nodes.flat_map(|(name, node)| lookup.instances(name, node)).collect();
        if instances.is_empty() {
            return None;
        }

        // Most clients take the first record, so the order spreads them over the instances.
        instances.shuffle(rng);
        instances.truncate(MAX_INSTANCES);

        Some(if self.question.kind == RecordType::Srv {
            self.locations(&instances)
        } else {
            self.addresses(&Vec::from_iter(instances.iter().map(|instance| instance.address)))
        })
    }

    /// Answers with SRV records, and adds the addresses of their targets.
    fn locations(&self, instances: &[Instance<'_>]) -> DnsAnswer {
        let mut answer = DnsAnswer::default();
        let mut resolved = BTreeSet::new();
        for &Instance { node, node_address, address, port, weight } in instances {
            let ip = address.parse::<IpAddr>().ok();
            let target = match ip {
                Some(_) if address == node_address => format!("{node}.node.{}.{ZONE}", self.datacenter),
                Some(ip) => name::of_address(ip, self.datacenter),
                None => address.to_owned(),
            };

            if let Some(ip) = ip.filter(|_| resolved.insert(target.clone())) {
                answer.additional.push(record(&target, RecordData::Address(ip)));
            }
            answer.answers.push(record(&self.question.name, RecordData::Srv { priority: 1, weight, port, target }));
        }

        answer
    }
}
