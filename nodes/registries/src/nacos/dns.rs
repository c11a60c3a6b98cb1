//! Services by DNS. A name stands for the instances that can take requests.
//!
//! | name | service |
//! |---|---|
//! | `SERVICE` | in the default group and namespace |
//! | `SERVICE.GROUP.NAMESPACE.nacos` | in any; `-` may stand for `_` in the group |
//! | `HEX.addr.nacos` | none: it is the target of an SRV record, and has this address |
//!
//! An answer lists the instances that are healthy, enabled and have a weight above 0:
//!
//! - `A`, `AAAA`: their addresses, in random order; a CNAME if all have host names.
//! - `SRV`: their ports, and their weights times 100, scaled down if the greatest would exceed 65,535.
//! - `TXT`: their metadata, as `key=value`.
//!
//! Names are case-insensitive. A service without instances gets `NXDOMAIN`.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use grudge_nodes_core::service::Io;
use grudge_nodes_core::service::dns::{DnsAnswer, DnsQuestion, DnsRecord, DnsStatus, RecordData, RecordType};
use grudge_nodes_protocols::parts;
use rand::seq::SliceRandom;

use super::Nacos;
use super::naming_api::Listed;
use super::params::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use super::state::ServiceName;

const ZONE: &str = ".nacos";
const ADDRESS_ZONE: &str = ".addr.nacos";
const TTL_SECONDS: u32 = 1;
/// Maximum number of instances in one answer.
const MAX_INSTANCES: usize = 256;
/// The weight of an SRV record is a whole number, so that of an instance is multiplied by this, or by less if
/// the greatest would not fit.
const WEIGHT_SCALE: f64 = 100.0;

/// A service as a query names it, without regard to case.
struct Sought<'a> {
    name: &'a str,
    group: &'a str,
    namespace: &'a str,
}

impl Sought<'_> {
    fn parse(domain: &str) -> Sought<'_> {
        let labels = domain.strip_suffix(ZONE).map(|rest| Vec::from_iter(rest.rsplitn(3, '.')));
        match labels.as_deref() {
            Some(&[namespace, group, name]) => Sought { name, group, namespace },
            _ => Sought { name: domain, group: DEFAULT_GROUP, namespace: DEFAULT_NAMESPACE },
        }
    }

    fn is(&self, service: &ServiceName) -> bool {
        let (group, name) = service.group_and_name();
        name.eq_ignore_ascii_case(self.name)
            && service.namespace.eq_ignore_ascii_case(self.namespace)
            && group.replace('_', "-").eq_ignore_ascii_case(&self.group.replace('_', "-"))
    }
}

fn address_name(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => format!("{:08x}{ADDRESS_ZONE}", ip.to_bits()),
        IpAddr::V6(ip) => format!("{:032x}{ADDRESS_ZONE}", ip.to_bits()),
    }
}

fn named_address(name: &str) -> Option<IpAddr> {
    let digits = name.strip_suffix(ADDRESS_ZONE)?;
    match digits.len() {
        8 => u32::from_str_radix(digits, 16).ok().map(|bits| Ipv4Addr::from_bits(bits).into()),
        32 => u128::from_str_radix(digits, 16).ok().map(|bits| Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}

fn record(name: &str, data: RecordData) -> DnsRecord {
    DnsRecord { name: name.to_owned(), ttl: TTL_SECONDS, data }
}

/// Answers with each of these addresses once, if it is of the family that is asked for.
fn addresses(question: &DnsQuestion, ips: impl Iterator<Item = IpAddr>) -> DnsAnswer {
    let mut seen = BTreeSet::new();
    let wanted = ips.filter(|ip| {
        let kind = if ip.is_ipv4() { RecordType::A } else { RecordType::Aaaa };
        [kind, RecordType::Any].contains(&question.kind) && seen.insert(*ip)
    });

    let answers = wanted.take(MAX_INSTANCES).map(|ip| record(&question.name, RecordData::Address(ip))).collect();
    DnsAnswer { answers, ..DnsAnswer::default() }
}

/// Answers with the addresses of the instances. An alias must be the only record of its name, so the name of a host is
/// used only if none has an IP address.
fn hosts(question: &DnsQuestion, instances: &[Listed<'_>]) -> DnsAnswer {
    let mut ips = instances.iter().filter_map(|listed| listed.address.ip.parse().ok()).peekable();
    let Some(first) = instances.first().filter(|_| ips.peek().is_none()) else { return addresses(question, ips) };

    let alias = record(&question.name, RecordData::Cname(first.address.ip.clone()));
    DnsAnswer { answers: vec![alias], ..DnsAnswer::default() }
}

/// Answers with the port and the weight of each instance.
fn locations(question: &DnsQuestion, instances: &[Listed<'_>]) -> DnsAnswer {
    let mut answer = DnsAnswer::default();
    let mut seen = BTreeSet::new();

    let heaviest = instances.iter().map(|listed| listed.instance.weight).fold(0.0, f64::max);
    let scale = WEIGHT_SCALE.min((f64::from(u16::MAX) / heaviest).floor());

    for Listed { address, instance, .. } in instances.iter().take(MAX_INSTANCES) {
        // An instance may have registered the name of a host, which other servers resolve.
        let ip = address.ip.parse().ok();
        let target = ip.map_or_else(|| address.ip.clone(), address_name);
        let new_ip = ip.filter(|ip| seen.insert(*ip));
        answer.additional.extend(new_ip.map(|ip| record(&target, RecordData::Address(ip))));

        let weight = (instance.weight * scale).ceil() as u16;
        answer
            .answers
            .push(record(&question.name, RecordData::Srv { priority: 1, weight, port: address.port, target }));
    }

    answer
}

/// Answers with the metadata of the instances, as `key=value`.
fn metadata(question: &DnsQuestion, instances: &[Listed<'_>]) -> DnsAnswer {
    let pairs = instances.iter().take(MAX_INSTANCES).flat_map(|listed| &listed.instance.metadata);
    let texts = BTreeSet::from_iter(parts::take(pairs.map(|(key, value)| format!("{key}={value}"))));

    let answers = texts.into_iter().map(|text| record(&question.name, RecordData::Txt(text))).collect();
    DnsAnswer { answers, ..DnsAnswer::default() }
}

impl Nacos {
    pub(super) fn answer_dns(&self, io: &mut Io<Self>, question: &DnsQuestion) -> DnsAnswer {
        if let Some(ip) = named_address(&question.name) {
            return addresses(question, [ip].into_iter());
        }

        let sought = Sought::parse(&question.name);
        let services: BTreeSet<&ServiceName> = self.service_names().filter(|service| sought.is(service)).collect();
        if services.is_empty() {
            return DnsAnswer::empty(DnsStatus::NoSuchName);
        }

        // Many clients take the first record, so a random order spreads them.
        let mut instances = Vec::from_iter(services.into_iter().flat_map(|service| self.instances(service)));
        instances.retain(|Listed { instance, .. }| instance.enabled && instance.healthy && instance.weight > 0.0);
        instances.shuffle(&mut io.rng);

        match question.kind {
            RecordType::Srv => locations(question, &instances),
            RecordType::Txt => metadata(question, &instances),
            _ => hosts(question, &instances),
        }
    }
}
