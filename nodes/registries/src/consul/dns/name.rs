//! The names of the zone `consul`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(super) const ZONE: &str = "consul";

/// The meaning of a name in the zone.
#[derive(Debug, PartialEq)]
pub(super) struct Lookup {
    pub subject: Subject,
    pub datacenter: Option<String>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Subject {
    /// A name that exists only because others are below it, such as `service.consul`.
    Branch,
    Node(String),
    Service(ServiceLookup),
    /// An address that is spelled out in the name, since the target of an SRV record has to be a name.
    Address(IpAddr),
}

#[derive(Debug, PartialEq)]
pub(super) struct ServiceLookup {
    pub name: String,
    pub tag: Option<String>,
    /// Set if only instances count that take connections with the authority's certificates.
    pub only_connect: bool,
}

pub(super) fn is_in_zone(name: &str) -> bool {
    name.rsplit('.').next() == Some(ZONE)
}

/// Returns the name that resolves to an address.
pub(super) fn of_address(address: IpAddr, datacenter: &str) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}.addr.{datacenter}.{ZONE}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}.addr.{datacenter}.{ZONE}", address.to_bits()),
    }
}

fn address(hex: &str) -> Option<IpAddr> {
    match hex.len() {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(hex, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(hex, 16).ok()?).into()),
        _ => None,
    }
}

/// Parses the labels before that of the datacentre.
fn subject(labels: &[&str]) -> Option<Subject> {
    let service = |name: &str, tag, only_connect| {
        Some(Subject::Service(ServiceLookup { name: name.to_owned(), tag, only_connect }))
    };

    match *labels {
        [] | ["node" | "service" | "connect" | "addr"] => Some(Subject::Branch),

        // In the form of RFC 2782 a tag takes the place of the protocol, and `_tcp` stands for any.
        [name, tag] | [name, tag, "service"] if name.starts_with('_') && tag.starts_with('_') => {
            service(&name[1..], (tag != "_tcp").then(|| tag[1..].to_owned()), false)
        }

        [ref tag @ .., name, "service"] => service(name, (!tag.is_empty()).then(|| tag.join(".")), false),
        [name, "connect"] => service(name, None, true),
        [ref name @ .., "node"] => Some(Subject::Node(name.join("."))),
        [hex, "addr"] => address(hex).map(Subject::Address),
        _ => None,
    }
}

impl Lookup {
    /// Parses a name of the zone. Returns `None` if it has none of the forms.
    pub fn of(name: &str) -> Option<Lookup> {
        let labels: Vec<&str> = name.split('.').collect();
        let (_zone, labels) = labels.split_last()?;
        if let Some(subject) = subject(labels) {
            return Some(Lookup { subject, datacenter: None });
        }

        let within = |rest: &[&str], datacenter: &str| {
            Some(Lookup { subject: subject(rest)?, datacenter: Some(datacenter.to_owned()) })
        };

        match labels {
            [rest @ .., datacenter, "dc"] => within(rest, datacenter).or_else(|| within(&labels[..=rest.len()], "dc")),
            [rest @ .., datacenter] => within(rest, datacenter),
            [] => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_name_has_its_meaning() {
        let web = |tag: Option<&str>| {
            Subject::Service(ServiceLookup { name: "web".into(), tag: tag.map(Into::into), only_connect: false })
        };

        for (name, subject, datacenter) in [
            ("consul", Subject::Branch, None),
            ("service.west.consul", Subject::Branch, Some("west")),
            ("a.b.node.consul", Subject::Node("a.b".into()), None),
            ("web.service.consul", web(None), None),
            ("v1.2.web.service.west.consul", web(Some("v1.2")), Some("west")),
            ("web.service.west.dc.consul", web(None), Some("west")),
            ("web.service.dc.consul", web(None), Some("dc")),
            ("_web._tcp.consul", web(None), None),
            ("_web._v1.service.west.consul", web(Some("v1")), Some("west")),
            ("0a000001.addr.west.consul", Subject::Address([10, 0, 0, 1].into()), Some("west")),
        ] {
            assert_eq!(Lookup::of(name), Some(Lookup { subject, datacenter: datacenter.map(Into::into) }), "{name}");
        }
    }
}
