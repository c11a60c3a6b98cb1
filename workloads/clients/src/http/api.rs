//! The description of a register over HTTP.

use std::collections::BTreeMap;

use http::Request;
use http::header::{CONTENT_TYPE, HOST, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

use super::line::{Placeholders, RequestLine, fill, fill_encoded, percent_encode, placeholders};
use super::matcher::{ResponseMatcher, check_pointer};

/// Requests that read and write registers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct HttpBinding {
    /// `"local"` if nodes may answer reads from stale data. `register` then checks only the updates (default
    /// `"linearizable"`).
    ///
    /// With `"local"`, the workloads `register-local` and `register-unsynced` become available.
    #[serde(default, skip_serializing_if = "ReadGuarantee::is_default")]
    pub reads: ReadGuarantee,
    /// `true` follows a 307 or 308 to another node.
    ///
    /// The node may be named by its address or its host name. By default, such an answer is a failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow_redirects: bool,
    /// The answers by which a node says that it does not lead and has done nothing. The client then tries the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_leader: Vec<ResponseMatcher>,
    /// The request that reads `{key}`. Required.
    pub read: Call,
    /// The request that sets `{key}` to `{value}`. Required.
    pub write: Call,
    /// The request that sets `{key}` to `{new}` if it holds `{old}` (compare-and-set).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cas: Option<Call>,
}

/// Consistency of a register's reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ReadGuarantee {
    /// It sees every write that was acknowledged before it began.
    #[default]
    Linearizable,
    /// The node that is asked answers from what it has, which may be old.
    Local,
}

impl ReadGuarantee {
    fn is_default(&self) -> bool {
        *self == ReadGuarantee::default()
    }
}

/// A request with placeholders, and the rules that classify its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, expecting = r#"a table such as { request = "GET /{key}" }"#)]
pub struct Call {
    /// The method and path. The values of placeholders are percent-encoded.
    ///
    /// `{key}` must stand somewhere in each request, `{value}` in a write, and `{old}` and `{new}` in a
    /// compare-and-set.
    pub request: RequestLine,
    /// Further headers: `{ Content-Type = "application/json" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Form fields, instead of `body`: `{ content = "{value}" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub form: BTreeMap<String, String>,
    /// The body as text: `'{"value": {value}}'`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// The answers that mean success. Any other 2xx is then indeterminate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ok: Vec<ResponseMatcher>,
    /// The answers that mean that the request was not executed, and never will be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<ResponseMatcher>,
    /// The indeterminate answers. List any 4xx after which a write can still take effect, or Grudge reports false
    /// violations.
    ///
    /// Such an answer is recorded as `info`, or as `fail` for a read. In all lists of answers, newlines at the end of a
    /// body are ignored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<ResponseMatcher>,
    /// For a read: the answers that mean that the register was never written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<ResponseMatcher>,
    /// For a read: a JSON pointer to the value (default: the whole body).
    ///
    /// If nothing is there, the register is empty, unless there is a field `error` or `errors` along the pointer.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub value: String,
}

/// A mistake in the description of one call.
#[derive(Debug)]
pub struct CallMistake {
    /// The key of the call, such as `write`.
    pub call: &'static str,
    /// What is wrong.
    pub sentence: String,
}

impl HttpBinding {
    /// Checks that the description makes sense.
    ///
    /// # Errors
    /// One sentence that names the first mistake.
    pub fn check(&self) -> Result<(), String> {
        self.first_mistake().map_or(Ok(()), |mistake| Err(mistake.sentence))
    }

    /// Returns the first mistake of the description.
    #[must_use]
    pub fn first_mistake(&self) -> Option<CallMistake> {
        let calls = [("read", Some(&self.read)), ("write", Some(&self.write)), ("cas", self.cas.as_ref())];
        for (name, call) in calls {
            if let Some(Err(error)) = call.map(|call| call.check(name)) {
                return Some(CallMistake { call: name, sentence: format!("http.{name}: {error}") });
            }
        }

        let error = self.not_leader.iter().try_for_each(ResponseMatcher::check).err()?;
        Some(CallMistake { call: "not-leader", sentence: format!("http.not-leader: {error}") })
    }
}

impl Call {
    /// Creates a call without headers, a body or rules for its answer.
    pub(crate) fn new(request: RequestLine) -> Call {
        Call {
            request,
            headers: BTreeMap::new(),
            form: BTreeMap::new(),
            body: String::new(),
            ok: Vec::new(),
            failed: Vec::new(),
            unknown: Vec::new(),
            absent: Vec::new(),
            value: String::new(),
        }
    }

    /// Checks the call of the operation `name`.
    fn check(&self, name: &str) -> Result<(), String> {
        let required: &[&str] = match name {
            "read" => &["{key}"],
            "write" => &["{key}", "{value}"],
            _ => &["{key}", "{old}", "{new}"],
        };

        let texts =
            || [&self.request.path, &self.body].into_iter().chain(self.form.values()).chain(self.headers.values());
        if let Some(missing) = required.iter().find(|required| !texts().any(|text| text.contains(**required))) {
            return Err(format!("the request has no placeholder `{missing}`"));
        }

        // The body is not searched for unknown placeholders, since its language may have braces of its own.
        let exact = [&self.request.path].into_iter().chain(self.form.values()).chain(self.headers.values());
        if let Some(unknown) = exact.flat_map(|text| placeholders(text)).find(|name| !required.contains(name)) {
            return Err(format!("`{unknown}` is not a placeholder here; those are {}", required.join(", ")));
        }

        self.check_request()?;
        if name != "read" && !(self.absent.is_empty() && self.value.is_empty()) {
            return Err("`absent` and `value` can only be used with `read`".to_owned());
        }

        check_pointer(&self.value)?;
        [&self.ok, &self.failed, &self.unknown, &self.absent].into_iter().flatten().try_for_each(ResponseMatcher::check)
    }

    /// Checks that its headers and its body can be sent.
    pub(crate) fn check_request(&self) -> Result<(), String> {
        if !self.form.is_empty() && !self.body.is_empty() {
            return Err("`form` and `body` cannot be combined".to_owned());
        }

        match self.headers.keys().find(|name| HeaderName::from_bytes(name.as_bytes()).is_err()) {
            Some(name) => Err(format!("`{name}` is not a valid header name")),
            None => Ok(()),
        }
    }

    /// Builds the request with its placeholders substituted. Returns none if the result is not a valid request.
    pub(crate) fn filled(&self, host: &str, values: &Placeholders<'_>) -> Option<Request<String>> {
        let body = if self.form.is_empty() { fill(&self.body, values) } else { form(&self.form, values) };
        let mut request = Request::new(body);
        *request.method_mut() = self.request.method.clone();
        *request.uri_mut() = fill_encoded(&self.request.path, values).parse().ok()?;

        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::from_str(host).ok()?);
        if !self.form.is_empty() {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        }

        // The described headers come last, so that they can replace those above.
        for (name, value) in &self.headers {
            let value = HeaderValue::from_str(&fill(value, values)).ok()?;
            headers.insert(HeaderName::from_bytes(name.as_bytes()).ok()?, value);
        }

        Some(request)
    }
}

/// Encodes the fields of a form as a body.
fn form(fields: &BTreeMap<String, String>, values: &Placeholders<'_>) -> String {
    let field = |(name, value): (&String, &String)| {
        format!("{}={}", percent_encode(name), percent_encode(&fill(value, values)))
    };
    fields.iter().map(field).collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn api(change: impl FnOnce(&mut serde_json::Value)) -> Result<(), String> {
        let mut described = json!({
            "read": { "request": "GET /kv/{key}", "absent": [{ "status": 404 }] },
            "write": { "request": "PUT /kv/{key}", "body": "{value}" },
            "cas": { "request": "POST /kv/{key}?was={old}", "form": { "to": "{new}" } },
        });

        change(&mut described);
        let api: HttpBinding = serde_json::from_value(described).map_err(|error| error.to_string())?;
        api.check()
    }

    #[test]
    fn invalid_descriptions_are_rejected_with_a_reason() {
        assert_eq!(api(|_| {}), Ok(()));
        assert_eq!(api(|api| api["cas"] = json!(null)), Ok(()));

        type Change = fn(&mut serde_json::Value);
        let table: [(Change, &str); 9] = [
            (|api| api["read"]["request"] = json!("GET /kv"), "http.read: the request has no placeholder `{key}`"),
            (|api| api["write"]["body"] = json!("1"), "http.write: the request has no placeholder `{value}`"),
            (
                |api| api["read"]["request"] = json!("GET /kv/{key}?at={ip}"),
                "http.read: `{ip}` is not a placeholder here; those are {key}",
            ),
            (|api| api["write"]["form"] = json!({ "a": "b" }), "http.write: `form` and `body` cannot be combined"),
            (
                |api| api["write"]["value"] = json!("/v"),
                "http.write: `absent` and `value` can only be used with `read`",
            ),
            (|api| api["write"]["headers"] = json!({ "a b": "c" }), "http.write: `a b` is not a valid header name"),
            (|api| api["cas"]["failed"] = json!([{}]), "http.cas: a condition needs"),
            (|api| api["not-leader"] = json!([{}]), "http.not-leader: a condition needs"),
            (|api| api["cas"]["request"] = json!("now"), "`now` is not a request"),
        ];

        for (change, sentence) in table {
            let error = api(change).expect_err(sentence);
            assert!(error.contains(sentence), "{error}");
        }
    }

    #[test]
    fn placeholders_are_substituted_and_forms_are_encoded() {
        let call: Call = serde_json::from_value(json!({
            "request": "POST /kv/{key}",
            "headers": { "x-of": "{key}" },
            "form": { "content": "{value}&{key}", "group": "a b" },
        }))
        .expect("a call");

        let values = [("{key}", "k1".to_owned()), ("{value}", "7".to_owned())];
        let request = call.filled("10.42.0.1:80", &values).expect("a request");
        assert_eq!((request.method().as_str(), request.uri().to_string().as_str()), ("POST", "/kv/k1"));
        assert_eq!(request.body(), "content=7%26k1&group=a%20b");
        assert_eq!(request.headers()["x-of"], "k1");
        assert_eq!(request.headers()["host"], "10.42.0.1:80");
        assert_eq!(request.headers()["content-type"], "application/x-www-form-urlencoded");
    }
}
