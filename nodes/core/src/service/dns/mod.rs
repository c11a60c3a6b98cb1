//! DNS in front of a service. The process turns a query into `GET /grudge/dns?name=NAME&type=TYPE`, and the JSON of
//! the response into a packet. The simulator and the workloads thus reach the same code as a resolver does.

mod server;
mod wire;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub(super) use self::server::DnsServer;
use super::{HttpRequest, HttpResponse};

/// A name, and the type of the records that a client wants of it.
#[derive(Debug)]
pub struct DnsQuestion {
    /// In lower case, without the final dot.
    pub name: String,
    /// The type of the records that are asked for.
    pub kind: RecordType,
}

/// The type of record that a question asks for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RecordType {
    /// An IPv4 address.
    A,
    /// An IPv6 address.
    Aaaa,
    /// The name of which this one is an alias.
    Cname,
    /// The host and the port of a service.
    Srv,
    /// A text.
    Txt,
    /// The start of authority of a zone.
    Soa,
    /// Records of any type.
    Any,
    /// A type of which no service has records.
    Other,
}

/// The reply to a question.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DnsAnswer {
    /// The outcome of the question.
    pub status: DnsStatus,
    /// The records that answer it.
    pub answers: Vec<DnsRecord>,
    /// The zone's SOA, if there is no answer. It tells a resolver how long to remember that.
    pub authority: Vec<DnsRecord>,
    /// Records that spare the client another query. They are the first to be left out of a packet that is too long.
    pub additional: Vec<DnsRecord>,
}

/// The outcome of a question, which becomes the response code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DnsStatus {
    /// The name exists, though perhaps without a record of the type.
    #[default]
    Found,
    /// The name has no record of any type.
    NoSuchName,
    /// The name is outside the service's zone.
    Refused,
    /// The service cannot tell at present.
    Failed,
}

/// A resource record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DnsRecord {
    /// The name to which it belongs.
    pub name: String,
    /// The seconds for which a resolver may keep it.
    pub ttl: u32,
    /// Its type and its contents.
    pub data: RecordData,
}

/// The contents of a record, by its type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RecordData {
    /// A or AAAA, by the family of the address.
    Address(IpAddr),
    /// The name of which this one is an alias.
    Cname(String),
    /// The place of one instance of a service (RFC 2782).
    Srv {
        /// Clients try the instances with the lowest priority first.
        priority: u16,
        /// Its share of the clients among the instances of the same priority.
        weight: u16,
        /// The port on which it listens.
        port: u16,
        /// The name of its host.
        target: String,
    },
    /// A text.
    Txt(String),
    /// The start of authority of a zone.
    Soa {
        /// The name of the zone's primary server.
        server: String,
        /// The mail address of its administrator, with a dot in place of the `@`.
        mailbox: String,
        /// The version of the zone.
        serial: u32,
    },
}

impl RecordType {
    const ALL: [RecordType; 8] =
        [Self::A, Self::Aaaa, Self::Cname, Self::Srv, Self::Txt, Self::Soa, Self::Any, Self::Other];

    fn name(self) -> String {
        format!("{self:?}").to_ascii_uppercase()
    }
}

impl DnsQuestion {
    /// Reads a question from the parameters `name` and `type` of a request. The type is `A` unless it is given.
    pub fn of(request: &HttpRequest) -> Result<DnsQuestion, HttpResponse> {
        let name = request.param("name").ok_or_else(|| HttpResponse::bad_request("`name` is missing"))?;
        let wanted = request.param("type").unwrap_or("A");
        let kind = RecordType::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(wanted));
        let kind = kind.ok_or_else(|| HttpResponse::bad_request(format!("invalid value for `type`: {wanted}")))?;

        Ok(DnsQuestion { name: name.trim_end_matches('.').to_ascii_lowercase(), kind })
    }

    /// Returns the request that asks this question, of this node or by [`Io::forward`](super::Io::forward).
    pub fn request(&self) -> HttpRequest {
        let mut request = HttpRequest::new("GET", "/grudge/dns", "");
        request.query = vec![("name".to_owned(), self.name.clone()), ("type".to_owned(), self.kind.name())];
        request
    }
}

impl DnsAnswer {
    /// Returns an answer without records.
    pub fn empty(status: DnsStatus) -> DnsAnswer {
        DnsAnswer { status, ..DnsAnswer::default() }
    }
}

impl From<DnsAnswer> for HttpResponse {
    fn from(answer: DnsAnswer) -> HttpResponse {
        HttpResponse::json(serde_json::json!(answer))
    }
}
