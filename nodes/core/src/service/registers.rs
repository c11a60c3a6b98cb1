//! The HTTP API of the protocols that replicate registers. A register holds a text, which is empty at first.
//!
//! | request | response |
//! |---|---|
//! | `GET /registers/KEY` | 200 with the value |
//! | `PUT /registers/KEY` with the value | 200 |
//! | `PUT /registers/KEY?expect=OLD` with the value | 200, or 409 if it holds another value |

use serde::{Deserialize, Serialize};

use super::{HttpRequest, HttpResponse};

/// An operation on one register.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RegisterOp {
    /// Returns the value.
    Read,
    /// Replaces the value.
    Write(String),
    /// Replaces the value if it is the expected one.
    Cas {
        /// The expected value.
        old: String,
        /// The value that replaces it.
        new: String,
    },
}

impl RegisterOp {
    /// Parses the key and the operation of a request.
    pub fn parse(request: &HttpRequest) -> Result<(String, RegisterOp), HttpResponse> {
        let (method, path) = request.route();
        let ["registers", key] = path[..] else { return Err(request.unknown()) };

        let value = || {
            String::from_utf8(request.body.to_vec()).map_err(|_| HttpResponse::bad_request("the value is not UTF-8"))
        };
        let operation = match (method, request.param("expect")) {
            ("GET", _) => RegisterOp::Read,
            ("PUT", None) => RegisterOp::Write(value()?),
            ("PUT", Some(old)) => RegisterOp::Cas { old: old.to_owned(), new: value()? },
            _ => return Err(request.unknown()),
        };
        Ok((key.to_owned(), operation))
    }

    /// Performs the operation, and returns its response.
    pub fn apply(&self, register: &mut String) -> HttpResponse {
        match self {
            RegisterOp::Read => HttpResponse::ok(register.clone()),
            RegisterOp::Cas { old, .. } if old != register => HttpResponse::text(409, "mismatch"),
            RegisterOp::Write(new) | RegisterOp::Cas { new, .. } => {
                register.clone_from(new);
                HttpResponse::ok("")
            }
        }
    }
}
