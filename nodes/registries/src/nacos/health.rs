//! The health checks of persistent instances. Each cluster of a service chooses its own.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use grudge_nodes_core::service::{HttpCheck, MysqlCheck, Probe};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::state::{Instance, InstanceAddress, ServiceName};

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum size of a checker as JSON. The probe of each instance has a copy.
const MAX_CHECKER_BYTES: usize = 4096;
/// The query that asks MySQL whether it is a replica, which Nacos takes for unhealthy.
const READ_ONLY_QUERY: &str = "show global variables where variable_name='read_only'";

/// The settings that the instances of one cluster of a service share.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Cluster {
    pub checker: HealthChecker,
    pub check_port: u16,
    /// Set if that port is checked, and not the instance's own.
    pub uses_check_port: bool,
    pub metadata: BTreeMap<String, String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) enum HealthChecker {
    #[default]
    Tcp,
    /// Only clients set the health.
    None,
    Http(HttpChecker),
    Mysql(MysqlChecker),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct HttpChecker {
    path: String,
    /// As in `Name:value|Other:value`.
    headers: String,
    expected_response_code: u16,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MysqlChecker {
    user: String,
    #[serde(default)]
    pwd: String,
    cmd: String,
}

impl Default for HttpChecker {
    fn default() -> HttpChecker {
        HttpChecker { path: String::new(), headers: String::new(), expected_response_code: 200 }
    }
}

impl HttpChecker {
    fn url(&self, address: &str) -> String {
        format!("http://{address}/{}", self.path.trim_start_matches('/'))
    }

    fn check(&self) -> HttpCheck {
        let mut check = HttpCheck { status: Some(self.expected_response_code), ..HttpCheck::default() };
        for (name, value) in self.headers.split('|').filter_map(|header| header.split_once(':')) {
            check.headers.entry(name.trim().to_owned()).or_default().push(value.trim().to_owned());
        }

        check
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!((200..600).contains(&self.expected_response_code), "`expectedResponseCode` must be from 200 to 599");
        ensure!(self.headers.split_terminator('|').all(|header| header.contains(':')), "a header is `Name:value`");

        let url = self.url("instance").parse().context("`path` is no part of a URL")?;
        self.check().request(&url).map(drop)
    }
}

impl MysqlChecker {
    fn check(&self) -> MysqlCheck {
        MysqlCheck {
            user: self.user.clone(),
            password: self.pwd.clone(),
            query: self.cmd.clone(),
            must_be_off: self.cmd.eq_ignore_ascii_case(READ_ONLY_QUERY),
        }
    }
}

impl HealthChecker {
    /// Parses the JSON of the parameter `healthChecker`.
    pub fn parse(text: &str) -> anyhow::Result<HealthChecker> {
        ensure!(text.len() <= MAX_CHECKER_BYTES, "it has more than {MAX_CHECKER_BYTES} bytes");
        let mut fields: Map<String, Value> = serde_json::from_str(text)?;
        let kind = fields.remove("type").unwrap_or_default();

        // Clients send the fields of other types, too, and leave them empty.
        fields.retain(|_, value| !value.is_null() && value != "");

        match kind.as_str().unwrap_or_default().to_ascii_uppercase().as_str() {
            "TCP" | "NONE" if !fields.is_empty() => bail!("the type {kind} has no other fields"),
            "TCP" => Ok(HealthChecker::Tcp),
            "NONE" => Ok(HealthChecker::None),

            "HTTP" => {
                let checker: HttpChecker = serde_json::from_value(fields.into())?;
                checker.validate()?;
                Ok(HealthChecker::Http(checker))
            }

            "MYSQL" => {
                MysqlCheck::ensure_supported()?;
                Ok(HealthChecker::Mysql(serde_json::from_value(fields.into())?))
            }

            _ => bail!("`type` must be TCP, HTTP, MYSQL or NONE"),
        }
    }

    pub fn render(&self) -> Value {
        let (kind, mut fields) = match self {
            HealthChecker::Tcp => ("TCP", json!({})),
            HealthChecker::None => ("NONE", json!({})),
            HealthChecker::Http(checker) => ("HTTP", json!(checker)),
            HealthChecker::Mysql(MysqlChecker { user, cmd, .. }) => ("MYSQL", json!({ "user": user, "cmd": cmd })),
        };

        fields["type"] = kind.into();
        fields
    }
}

impl Cluster {
    /// Returns the health check of one of its persistent instances, if it makes any.
    pub fn probe(&self, service: &ServiceName, address: &InstanceAddress, instance: &Instance) -> Option<Probe> {
        let InstanceAddress { ip, port, cluster } = address;
        let names = [
            ("namespaceId", &service.namespace),
            ("serviceName", &service.grouped),
            ("ip", ip),
            ("clusterName", cluster),
        ];
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(names).finish();
        let report = |healthy| format!("/nacos/v1/ns/health/instance?{query}&port={port}&healthy={healthy}");

        let port = if self.uses_check_port { self.check_port } else { *port };
        let by_tcp = Probe {
            target: if ip.contains(':') && !ip.starts_with('[') {
                format!("[{ip}]:{port}")
            } else {
                format!("{ip}:{port}")
            },
            http: HttpCheck::default(),
            mysql: None,
            interval: PROBE_INTERVAL,
            timeout: PROBE_INTERVAL,
            healthy: Some(instance.healthy),
            on_success: report(true),
            on_failure: report(false),
        };

        match &self.checker {
            HealthChecker::None => None,
            HealthChecker::Tcp => Some(by_tcp),
            HealthChecker::Http(http) => Some(Probe { target: http.url(&by_tcp.target), http: http.check(), ..by_tcp }),
            HealthChecker::Mysql(mysql) => Some(Probe { mysql: Some(mysql.check()), ..by_tcp }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_that_could_not_do_what_it_says_is_refused() {
        for checker in [
            r#"{"type": "ICMP"}"#,
            r#"{"type": "TCP", "path": "/up"}"#,
            r#"{"type": "HTTP", "method": "POST"}"#,
            r#"{"type": "HTTP", "path": "/a b"}"#,
            r#"{"type": "HTTP", "headers": "Token"}"#,
            r#"{"type": "HTTP", "headers": "No name:1"}"#,
            r#"{"type": "HTTP", "expectedResponseCode": 7}"#,
            r#"{"type": "MYSQL", "user": "monitor"}"#,
        ] {
            assert!(HealthChecker::parse(checker).is_err(), "{checker}");
        }
    }
}
