//! The definitions of health checks.

use std::time::Duration;

use grudge_nodes_core::service::{HttpCheck, HttpResponse, Probe};
use http::Uri;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::Refusable;
use super::body::Fields;
use crate::consul::catalog::{CheckProbe, CheckRequest, CheckRules, CheckStatus, HealthCheck};
use crate::consul::state::ConsulCommand;

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Consul's agent makes no check more often.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// A new check is critical until its first result, so a shorter time could remove a service that has just begun.
const MIN_DEREGISTER_AFTER: Duration = Duration::from_secs(60);

/// The fields that every check may have.
const COMMON_FIELDS: &[&str] = &["CheckID", "Name", "Status", "Notes", "Output", "ServiceID"];

fn http_check(request: Option<CheckRequest>) -> HttpCheck {
    request.map_or_else(HttpCheck::default, |CheckRequest { method, headers, body }| HttpCheck {
        method,
        headers,
        body,
        ..HttpCheck::default()
    })
}

/// Returns the probe of a check that has one.
pub(in crate::consul) fn probe(id: &str, check: &HealthCheck) -> Option<Probe> {
    let CheckProbe { target, interval, timeout } = check.rules.probe.clone()?;
    let report = |result| format!("/grudge/probes/{result}/{}", utf8_percent_encode(id, NON_ALPHANUMERIC));
    let healthy = (check.status != CheckStatus::Warning).then_some(check.status == CheckStatus::Passing);
    let http = http_check(check.rules.request.clone());
    Some(Probe {
        target,
        http,
        mysql: None,
        interval: interval.max(MIN_INTERVAL),
        timeout,
        healthy,
        on_success: report("pass"),
        on_failure: report("fail"),
    })
}

/// Returns the command for the result that a probe has reported.
pub(super) fn probe_result(node: String, id: &str, is_passing: bool) -> ConsulCommand {
    let status = if is_passing { CheckStatus::Passing } else { CheckStatus::Critical };
    ConsulCommand::SetStatus { node, check: id.to_owned(), status, output: String::new() }
}

/// Parses what all checks have. `further` are the other fields that this one may have.
pub(super) fn parse_check(body: Fields<'_>, further: &[&str]) -> Refusable<HealthCheck> {
    body.only(&[COMMON_FIELDS, further])?;

    Ok(HealthCheck {
        name: body.or_default("Name")?,
        status: body.or_default("Status")?,
        notes: body.or_default("Notes")?,
        output: body.or_default("Output")?,
        service: body.or_default("ServiceID")?,
        ..HealthCheck::default()
    })
}

fn parse_probe(body: Fields<'_>, target: String) -> Refusable<CheckProbe> {
    let interval = body.positive_duration("Interval")?;
    let interval = interval.ok_or_else(|| HttpResponse::bad_request("a check by HTTP or TCP needs an Interval"))?;
    Ok(CheckProbe { target, interval, timeout: body.positive_duration("Timeout")?.unwrap_or(PROBE_TIMEOUT) })
}

/// Parses the request of a check by HTTP, and refuses one that could never be made.
fn parse_request(body: Fields<'_>, url: &str) -> Refusable<CheckRequest> {
    let url = url.parse::<Uri>().ok().filter(|_| url.starts_with("http://"));
    let url = url.ok_or_else(|| HttpResponse::bad_request("HTTP must be an http:// URL"))?;

    let request = CheckRequest {
        method: body.optional("Method")?.unwrap_or_else(|| "GET".to_owned()),
        headers: body.or_default("Header")?,
        body: body.or_default("Body")?,
    };

    match http_check(Some(request.clone())).request(&url) {
        Ok(_) => Ok(request),
        Err(error) => Err(HttpResponse::bad_request(format!("invalid Method or Header: {error}"))),
    }
}

/// Parses a check that this agent makes. Either the service reports or the agent probes, but not both.
pub(super) fn agent_check(body: Fields<'_>) -> Refusable<HealthCheck> {
    let after = body.positive_duration("DeregisterCriticalServiceAfter")?;
    let mut rules =
        CheckRules { deregister_after: after.map(|after| after.max(MIN_DEREGISTER_AFTER)), ..CheckRules::default() };
    let ttl = body.positive_duration("TTL")?;

    let own_fields: &[&str] = if let Some(url) = body.optional::<String>("HTTP")? {
        rules.request = Some(parse_request(body, &url)?);
        rules.probe = Some(parse_probe(body, url)?);

        // A probe never follows a redirection.
        &["HTTP", "Interval", "Timeout", "Method", "Header", "Body", "DisableRedirects"]
    } else if let Some(address) = body.optional::<String>("TCP")? {
        if address.contains('/') {
            return Err(HttpResponse::bad_request("TCP must be a host and a port"));
        }

        rules.probe = Some(parse_probe(body, address)?);
        &["TCP", "Interval", "Timeout"]
    } else if ttl.is_some() {
        &["TTL"]
    } else {
        return Err(HttpResponse::bad_request(
            "a check needs TTL, or Interval with TCP or with an http:// URL in HTTP",
        ));
    };

    let check = parse_check(body, &[own_fields, &["ID", "DeregisterCriticalServiceAfter"]].concat())?;
    Ok(HealthCheck { ttl, rules, ..check })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_made_at_most_once_a_second() {
        let body = serde_json::json!({ "TCP": "127.0.0.1:1", "Interval": 10 });
        let check = agent_check(Fields(&body)).expect("it is a check");
        assert_eq!(probe("web", &check).map(|probe| probe.interval), Some(Duration::from_secs(1)));
    }
}
