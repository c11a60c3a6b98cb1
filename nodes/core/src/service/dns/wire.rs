//! DNS packets (RFC 1035), with the larger sizes of EDNS (RFC 6891).

use std::net::IpAddr;

use simple_dns::rdata::{CNAME, OPT, RData, SOA, SRV, TXT};
use simple_dns::{
    CLASS, CharacterString, Name, OPCODE, Packet, PacketFlag, QCLASS, QTYPE, RCODE, ResourceRecord, TYPE, header_buffer,
};

use super::{DnsAnswer, DnsQuestion, DnsRecord, DnsStatus, RecordData, RecordType};

/// The size of a datagram that every client takes.
const MIN_DATAGRAM_BYTES: u16 = 512;
/// Maximum size of a datagram, whatever the client offers, and of a query.
pub(super) const MAX_DATAGRAM_BYTES: u16 = 4096;
/// No record is shorter: a pointer to its name, and ten bytes of type, class, time and length.
const MIN_RECORD_BYTES: usize = 12;
const MAX_LABEL_BYTES: usize = 63;
const MAX_NAME_BYTES: usize = 253;
const MAX_STRING_BYTES: usize = 255;

#[derive(Clone, Copy)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

/// What a packet from a client calls for.
pub(super) enum Received {
    Query(Query),
    /// The service is not asked, and this is the reply.
    Invalid(Vec<u8>),
    Ignored,
}

/// A question, with what its reply has to repeat.
pub(super) struct Query {
    pub question: DnsQuestion,
    /// The reply without records.
    blank: Packet<'static>,
    /// Maximum size of the reply in bytes.
    limit: usize,
}

pub(super) fn receive(bytes: &[u8], transport: Transport) -> Received {
    // A reply gets no reply, or two servers could keep each other busy for ever.
    let Ok(id) = header_buffer::id(bytes) else { return Received::Ignored };
    if header_buffer::has_flags(bytes, PacketFlag::RESPONSE).unwrap_or(true) {
        return Received::Ignored;
    }

    let mut blank = Packet::new_reply(id);
    let Ok(packet) = Packet::parse(bytes) else { return invalid(blank, RCODE::FormatError) };
    let [question] = &packet.questions[..] else { return invalid(blank, RCODE::FormatError) };

    blank.questions.push(question.clone().into_owned());
    *blank.opcode_mut() = packet.opcode();
    *blank.opt_mut() =
        packet.opt().map(|_| OPT { opt_codes: Vec::new(), udp_packet_size: MAX_DATAGRAM_BYTES, version: 0, flags: 0 });
    if packet.has_flags(PacketFlag::RECURSION_DESIRED) {
        blank.set_flags(PacketFlag::RECURSION_DESIRED);
    }

    let is_transfer = matches!(question.qtype, QTYPE::AXFR | QTYPE::IXFR);
    let is_internet = matches!(question.qclass, QCLASS::CLASS(CLASS::IN) | QCLASS::ANY);
    if packet.opcode() != OPCODE::StandardQuery || is_transfer || !is_internet {
        return invalid(blank, RCODE::NotImplemented);
    }

    let offered = packet.opt().map_or(0, |opt| opt.udp_packet_size);
    let limit = match transport {
        Transport::Udp => offered.clamp(MIN_DATAGRAM_BYTES, MAX_DATAGRAM_BYTES),
        Transport::Tcp => u16::MAX,
    };

    let labels: Vec<_> = question.qname.as_bytes().map(String::from_utf8_lossy).collect();
    let question = DnsQuestion { name: labels.join(".").to_ascii_lowercase(), kind: record_type(question.qtype) };
    Received::Query(Query { question, blank, limit: limit.into() })
}

fn invalid(mut reply: Packet<'_>, code: RCODE) -> Received {
    *reply.rcode_mut() = code;
    reply.build_bytes_vec().map_or(Received::Ignored, Received::Invalid)
}

fn record_type(wanted: QTYPE) -> RecordType {
    match wanted {
        QTYPE::TYPE(TYPE::A) => RecordType::A,
        QTYPE::TYPE(TYPE::AAAA) => RecordType::Aaaa,
        QTYPE::TYPE(TYPE::CNAME) => RecordType::Cname,
        QTYPE::TYPE(TYPE::SRV) => RecordType::Srv,
        QTYPE::TYPE(TYPE::TXT) => RecordType::Txt,
        QTYPE::TYPE(TYPE::SOA) => RecordType::Soa,
        QTYPE::ANY => RecordType::Any,
        _ => RecordType::Other,
    }
}

impl Query {
    /// Encodes as much of an answer as fits.
    pub fn reply(&self, answer: &DnsAnswer) -> Option<Vec<u8>> {
        let mut packet: Packet<'_> = self.blank.clone();
        *packet.rcode_mut() = match answer.status {
            DnsStatus::Found => RCODE::NoError,
            DnsStatus::NoSuchName => RCODE::NameError,
            DnsStatus::Refused => RCODE::Refused,
            DnsStatus::Failed => RCODE::ServerFailure,
        };
        if matches!(answer.status, DnsStatus::Found | DnsStatus::NoSuchName) {
            packet.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
        }

        let most = self.limit / MIN_RECORD_BYTES;
        packet.answers = answer.answers.iter().filter_map(record).take(most).collect();
        packet.name_servers = answer.authority.iter().filter_map(record).take(most).collect();
        packet.additional_records = answer.additional.iter().filter_map(record).take(most).collect();

        // Without the additional records an answer is still whole (RFC 2181 §9).
        self.encode(&packet).or_else(|| {
            packet.additional_records.clear();
            self.encode(&packet).or_else(|| self.truncate(packet))
        })
    }

    /// Encodes a packet, unless it is too long.
    fn encode(&self, packet: &Packet<'_>) -> Option<Vec<u8>> {
        packet.build_bytes_vec_compressed().ok().filter(|bytes| bytes.len() <= self.limit)
    }

    /// Encodes the first answers, with the flag that tells the client to ask again over TCP.
    fn truncate(&self, mut packet: Packet<'_>) -> Option<Vec<u8>> {
        packet.set_flags(PacketFlag::TRUNCATION);
        packet.name_servers.clear();

        let all = std::mem::take(&mut packet.answers);
        let mut with_first = |count: usize| {
            packet.answers = all[..count].to_vec();
            self.encode(&packet)
        };

        let counts: Vec<usize> = (1..=all.len()).collect();
        let fitting = counts.partition_point(|count| with_first(*count).is_some());
        with_first(fitting)
    }
}

/// Converts a name. Clients choose the names of their services, and not all fit into a packet.
fn name(text: &str) -> Option<Name<'_>> {
    let fits = text.len() <= MAX_NAME_BYTES && text.split('.').all(|label| label.len() <= MAX_LABEL_BYTES);
    fits.then(|| Name::new_unchecked(text))
}

fn record(record: &DnsRecord) -> Option<ResourceRecord<'_>> {
    let data = match &record.data {
        RecordData::Address(IpAddr::V4(address)) => RData::A((*address).into()),
        RecordData::Address(IpAddr::V6(address)) => RData::AAAA((*address).into()),
        RecordData::Cname(target) => RData::CNAME(CNAME(name(target)?)),

        RecordData::Srv { priority, weight, port, target } => {
            RData::SRV(SRV { priority: *priority, weight: *weight, port: *port, target: name(target)? })
        }

        RecordData::Txt(text) => {
            let mut strings = TXT::new();
            for part in text.as_bytes().chunks(MAX_STRING_BYTES) {
                strings.add_char_string(CharacterString::new(part).ok()?);
            }
            RData::TXT(strings)
        }

        // The three intervals are for secondary servers, which cannot exist without transfers.
        RecordData::Soa { server, mailbox, serial } => RData::SOA(SOA {
            mname: name(server)?,
            rname: name(mailbox)?,
            serial: *serial,
            refresh: 3600,
            retry: 600,
            expire: 86_400,
            minimum: record.ttl,
        }),
    };

    Some(ResourceRecord::new(name(&record.name)?, CLASS::IN, record.ttl, data))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use simple_dns::Question;

    use super::*;

    const HEADER_BYTES: usize = 12;

    fn query(offered: Option<u16>) -> Vec<u8> {
        let mut packet = Packet::new_query(7);
        packet.questions.push(Question::new(Name::new_unchecked("Web.test"), TYPE::A.into(), CLASS::IN.into(), false));
        *packet.opt_mut() =
            offered.map(|size| OPT { opt_codes: Vec::new(), udp_packet_size: size, version: 0, flags: 0 });
        packet.build_bytes_vec().unwrap()
    }

    fn addresses(count: u8) -> Vec<DnsRecord> {
        let record =
            |last| DnsRecord { name: "web.test".into(), ttl: 0, data: RecordData::Address([10, 0, 0, last].into()) };
        (0..count).map(record).collect()
    }

    fn reply(query: &[u8], transport: Transport, answer: &DnsAnswer) -> Vec<u8> {
        let Received::Query(query) = receive(query, transport) else { panic!("the query is valid") };
        query.reply(answer).unwrap()
    }

    #[test]
    fn an_answer_is_cut_to_the_size_that_the_client_takes() {
        let answer = DnsAnswer { answers: addresses(200), ..DnsAnswer::default() };
        for (offered, limit) in [(None, 512), (Some(1), 512), (Some(1232), 1232)] {
            let bytes = reply(&query(offered), Transport::Udp, &answer);

            assert!((limit - 16..=limit).contains(&bytes.len()), "{} bytes for {offered:?}", bytes.len());
            assert!(Packet::parse(&bytes).unwrap().has_flags(PacketFlag::TRUNCATION));
        }

        assert_eq!(Packet::parse(&reply(&query(None), Transport::Tcp, &answer)).unwrap().answers.len(), 200);
    }

    #[test]
    fn leaving_out_additional_records_is_no_truncation() {
        let answer = DnsAnswer { answers: addresses(2), additional: addresses(200), ..DnsAnswer::default() };
        let bytes = reply(&query(None), Transport::Udp, &answer);
        let packet = Packet::parse(&bytes).unwrap();

        assert_eq!(packet.answers.len(), 2);
        assert!(!packet.has_flags(PacketFlag::TRUNCATION));
    }

    #[test]
    fn a_question_of_an_unknown_type_is_answered() {
        let mut bytes = query(None);
        let end = bytes.len();
        bytes[end - 4..end - 2].copy_from_slice(&999_u16.to_be_bytes());

        assert_eq!(reply(&bytes, Transport::Udp, &DnsAnswer::default())[HEADER_BYTES..], bytes[HEADER_BYTES..]);
    }

    #[test]
    fn a_reply_gets_no_reply() {
        let bytes = reply(&query(None), Transport::Udp, &DnsAnswer::default());
        assert!(matches!(receive(&bytes, Transport::Udp), Received::Ignored));
    }

    proptest! {
        #[test]
        fn a_damaged_query_causes_no_panic(
            damage in prop::collection::vec((0..37_usize, any::<u8>()), 0..6),
            length in 0..60_usize,
        ) {
            let mut bytes = query(Some(1232));
            for (place, byte) in damage {
                bytes[place] = byte;
            }
            bytes.truncate(length);

            if let Received::Query(query) = receive(&bytes, Transport::Udp) {
                query.reply(&DnsAnswer::default());
            }
        }
    }
}
