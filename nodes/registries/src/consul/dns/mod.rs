//! The catalogue as the DNS zone `consul`.
//!
//! A datacentre can precede `consul`, as in `web.service.west.consul`. A service without a healthy instance gets
//! NXDOMAIN, and a name outside the zone gets REFUSED. A CNAME to a name in the same datacentre comes with that name's
//! addresses. An answer over UDP has at most 512 bytes, or with EDNS up to 4,096; a longer one is truncated, and the
//! client asks over TCP. `/grudge/dns` answers with or without `dns-port`.

mod name;
mod records;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::dns::{DnsAnswer, DnsQuestion, DnsStatus, RecordData, RecordType};
use grudge_nodes_core::service::{Handled, Io};

use self::name::{Lookup, Subject};
use self::records::Zone;
use super::Consul;
use super::state::Topic;

/// Maximum number of aliases that one answer follows.
const MAX_ALIASES: usize = 3;

impl Consul {
    /// Answers a question, or passes it to the datacentre that it names.
    pub(super) fn begin_lookup(&mut self, io: &mut Io<Self>, id: RequestId, question: &DnsQuestion) -> Handled {
        if !name::is_in_zone(&question.name) {
            return Ok(Some(DnsAnswer::empty(DnsStatus::Refused).into()));
        }

        let lookup = Lookup::of(&question.name);
        let lookup = lookup.filter(|lookup| matches!(lookup.subject, Subject::Node(_) | Subject::Service(_)));
        let Some(Lookup { datacenter, .. }) = lookup else { return Ok(Some(self.look_up(io, question).into())) };

        match datacenter.and_then(|name| self.datacenters.named(&name)) {
            Some(other) if !other.nodes.contains(&io.me) => self.forward_to(io, other, id, &question.request()),
            _ if self.is_dns_stale => Ok(Some(self.look_up(io, question).into())),
            _ => {
                self.raft.expect(io, id);
                self.raft.read(id, &question.request()).map(|()| None)
            }
        }
    }

    /// Answers a question from this node's state. An alias of another name here comes with the addresses of that, since
    /// a stub resolver does not ask again (RFC 1034 §4.3.2).
    pub(super) fn look_up(&self, io: &mut Io<Self>, question: &DnsQuestion) -> DnsAnswer {
        let mut answer = self.look_up_once(io, question);
        let wants_addresses = matches!(question.kind, RecordType::A | RecordType::Aaaa);

        for step in 0..MAX_ALIASES {
            let Some(RecordData::Cname(target)) = answer.answers.get(step).map(|record| &record.data) else { break };
            let name = target.trim_end_matches('.').to_ascii_lowercase();
            if !wants_addresses || !self.has_name(&name) || answer.answers.iter().any(|record| record.name == name) {
                break;
            }

            answer.answers.extend(self.look_up_once(io, &DnsQuestion { name, kind: question.kind }).answers);
        }
        answer
    }

    /// Returns true if a name belongs to this datacentre's part of the zone.
    fn has_name(&self, name: &str) -> bool {
        let is_here = |lookup: Lookup| lookup.datacenter.is_none_or(|it| it == self.datacenters.own().name);
        name::is_in_zone(name) && Lookup::of(name).is_some_and(is_here)
    }

    fn look_up_once(&self, io: &mut Io<Self>, question: &DnsQuestion) -> DnsAnswer {
        let state = &self.raft.state;
        let zone = Zone {
            catalog: &state.catalog,
            datacenter: &self.datacenters.own().name,
            index: state.index(&Topic::Catalog),
            question,
        };

        let exists = |lookup: &Lookup| lookup.datacenter.as_ref().is_none_or(|it| self.datacenters.named(it).is_some());
        zone.answer(Lookup::of(&question.name).filter(exists).map(|lookup| lookup.subject), &mut io.rng)
    }
}
