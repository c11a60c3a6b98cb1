//! HTTP requests and responses as values.

use std::fmt::{self, Display};
use std::str::FromStr;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request with its whole body.
#[derive(Clone, Serialize, Deserialize)]
pub struct HttpRequest {
    method: String,
    /// The parts of the path between slashes, decoded.
    segments: Vec<String>,
    /// The parameters of the query, decoded.
    pub query: Vec<(String, String)>,
    /// Its headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The whole body; empty if there is none.
    pub body: Bytes,
}

impl HttpRequest {
    /// Creates a request without headers. The target is a path with its query, percent-encoded.
    pub fn new(method: &str, target: &str, body: impl Into<Bytes>) -> HttpRequest {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let decode = |segment| percent_decode_str(segment).decode_utf8_lossy().into_owned();
        HttpRequest {
            method: method.to_owned(),
            segments: path.split('/').skip(1).map(decode).collect(),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            headers: Vec::new(),
            body: body.into(),
        }
    }

    /// Returns the method and the segments of the path, to be matched.
    pub fn route(&self) -> (&str, Vec<&str>) {
        (&self.method, self.segments.iter().map(String::as_str).collect())
    }

    /// Returns the approximate number of bytes that it takes in memory.
    pub fn size(&self) -> usize {
        let pairs = self.query.iter().chain(&self.headers).flat_map(|(name, value)| [name, value]);
        self.body.len() + pairs.chain(&self.segments).map(|text| size_of::<String>() + text.len()).sum::<usize>()
    }

    /// Returns all values of a parameter.
    pub fn params<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first value of a parameter of the query.
    pub fn param(&self, name: &str) -> Option<&str> {
        self.params(name).next()
    }

    /// Parses a parameter, if it is present.
    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<Option<T>, HttpResponse> {
        let invalid = |text| HttpResponse::bad_request(format!("invalid value for `{name}`: {text}"));
        self.param(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// Parses a parameter that is true or false, in any case.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, HttpResponse> {
        match self.param(name).map(str::to_ascii_lowercase).as_deref() {
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            // The parameter is missing or invalid, which `parsed` tells apart.
            _ => self.parsed(name),
        }
    }

    /// Returns the first value of a header, whose name must be given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Parses the body as JSON; an empty one is `null`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, HttpResponse> {
        let body: &[u8] = if self.body.is_empty() { b"null" } else { &self.body };
        serde_json::from_slice(body)
            .map_err(|error| HttpResponse::bad_request(format!("cannot decode the body: {error}")))
    }

    /// Returns the response to a request that matches no route.
    pub fn unknown(&self) -> HttpResponse {
        HttpResponse::text(404, format!("no such endpoint: {self:?}"))
    }
}

impl fmt::Debug for HttpRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} /{}", self.method, self.segments.join("/"))
    }
}

/// A response with its whole body.
#[derive(Clone, Serialize, Deserialize)]
pub struct HttpResponse {
    /// Its status code.
    pub status: u16,
    /// Its headers. Without a content type, the body is plain text.
    pub headers: Vec<(String, String)>,
    /// Its body.
    pub body: Bytes,
}

impl HttpResponse {
    /// Creates a response with this status and body, and without headers.
    pub fn text(status: u16, body: impl Into<Bytes>) -> HttpResponse {
        HttpResponse { status, headers: Vec::new(), body: body.into() }
    }

    /// Creates a response with status 200.
    pub fn ok(body: impl Into<Bytes>) -> HttpResponse {
        HttpResponse::text(200, body)
    }

    /// Creates a response with status 200 and a body of JSON.
    pub fn json(body: impl Into<Value>) -> HttpResponse {
        HttpResponse::ok(body.into().to_string()).with("content-type", "application/json")
    }

    /// Refuses a request as invalid, with status 400.
    pub fn bad_request(why: impl Into<Bytes>) -> HttpResponse {
        HttpResponse::text(400, why)
    }

    /// Reports that the request has had no effect and never will, for a reason that may pass.
    pub fn unavailable(token: &'static str) -> HttpResponse {
        HttpResponse::text(503, token)
    }

    /// Adds a header.
    pub fn with(mut self, header: &str, value: impl Display) -> HttpResponse {
        self.headers.push((header.to_owned(), value.to_string()));
        self
    }
}

impl fmt::Debug for HttpResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", self.status, String::from_utf8_lossy(&self.body)).trim_end())
    }
}
