//! Requests and responses as text for a transcript.

use std::fmt::{Display, Formatter, Result};

use http::header::HOST;
use http::{Request, StatusCode};

/// Shows a request with the headers that its description gives it.
pub(super) struct RequestText<'r>(pub &'r Request<String>);

/// Shows a response. Its other headers are left out, since they may hold secrets that no description names.
pub(super) struct ResponseText<'r> {
    pub status: StatusCode,
    pub location: Option<&'r str>,
    pub body: &'r [u8],
    /// The client's own header of basic authentication, which a server may quote.
    pub authorization: Option<&'r str>,
}

impl Display for RequestText<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{} {}", self.0.method(), self.0.uri())?;
        for (name, value) in self.0.headers().iter().filter(|(name, _)| **name != HOST) {
            write!(f, "\n{name}: {}", String::from_utf8_lossy(value.as_bytes()))?;
        }
        write_body(f, self.0.body())
    }
}

impl Display for ResponseText<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{}", self.status.as_u16())?;
        self.status.canonical_reason().into_iter().try_for_each(|reason| write!(f, " {reason}"))?;
        self.location.into_iter().try_for_each(|location| write!(f, "\nlocation: {location}"))?;

        let body = String::from_utf8_lossy(self.body);
        match self.authorization.and_then(|header| header.strip_prefix("Basic ")) {
            Some(credentials) => write_body(f, &body.replace(credentials, "{login}")),
            None => write_body(f, &body),
        }
    }
}

fn write_body(f: &mut Formatter<'_>, body: &str) -> Result {
    if body.is_empty() { Ok(()) } else { write!(f, "\n\n{body}") }
}
