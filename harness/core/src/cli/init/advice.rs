//! What `grudge init` tells the author of a file whose system does not start, or refuses requests.

use grudge_testbed::cluster::ASKED_FOR_ROLE;
use grudge_testbed::console::names::counted;
use grudge_testbed::store::exchanges::{self, ErrorSample};
use grudge_testbed::system::System;
use grudge_workloads::client::Leader;
use grudge_workloads::client::http::{HttpBinding, ResponseMatcher};
use serde_json::Value;

use crate::run::runner::caveats::is_unreadable;

/// The most errors that are shown with their exchanges.
const MAX_SAMPLES: usize = 3;

/// Explains why a system has not started.
pub(super) fn on_start(system: &System, error: &str) -> String {
    let error = error.trim_start_matches("`grudge test` failed: ");
    let mut advice = vec![format!("The system does not start: {error}")];

    // A command is run whether or not its node can be reached.
    let was_asked = error.contains(ASKED_FOR_ROLE);
    let was_reached = was_asked && system.leader.as_ref().is_none_or(|leader| leader.command.is_empty());
    advice.extend(system.leader.as_ref().filter(|_| was_asked).map(on_leader));

    let misses_file =
        ["No such file", "not found", "No module named", "Cannot find"].iter().any(|it| error.contains(it));
    if misses_file && !was_reached && system.fixed_size().is_none() && !system.has_images() {
        advice.push(
            "A node starts in a folder of its own. Begin the paths of your files with {here}, which is the folder of \
             the system's file, or let a script change to it first."
                .to_owned(),
        );
    }

    if error.contains("was not ready") {
        let port = system.client_port;
        if !was_reached {
            advice.push(format!(
                "Each node must accept connections on port {port} (`client-port`) of its address {{ip}}, or of \
                 0.0.0.0. Clients cannot reach one that listens on localhost."
            ));
        }
        advice.push("If it only starts slowly, set `patience = \"2m\"`.".to_owned());
    }
    advice.join("\n")
}

/// Says which answers the table `[leader]` waits for.
fn on_leader(leader: &Leader) -> String {
    let place = match leader.pointer.as_str() {
        _ if leader.by_status => " as its status".to_owned(),
        "" => " as its whole answer (`pointer = \"/role\"` selects a part of JSON)".to_owned(),
        pointer => format!(" at {pointer}"),
    };
    let others = leader.follows.as_ref().map(|follows| format!(", and the others {follows}")).unwrap_or_default();
    let keys = if leader.request.is_some() { " Its request can have `headers`, and a `body` or a `form`." } else { "" };

    format!("The table [leader] expects one node to answer {}{place}{others}.{keys}", leader.is)
}

/// Shows the first of these errors with their requests and answers, and what the file expects instead.
pub(super) fn on_errors(system: &System, samples: &[ErrorSample]) -> Vec<String> {
    let mut lines = Vec::new();
    for sample in samples.iter().take(MAX_SAMPLES) {
        let ErrorSample { f, error, count, exchanges, .. } = sample;
        lines.push(format!("{} of `{f}` ended with {error}, first this one:", counted(*count, "call")));
        lines.extend(exchanges::transcript(exchanges).lines().map(|line| format!("  {line}")));

        let Some(http) = &system.http else { continue };
        if let Some(entry) = follower_entry(sample) {
            lines.push(on_follower(http, &entry));
            continue;
        }
        if is_unreadable(error) {
            lines.push(
                "  That is no number. If the value is a part of it, say which in `read`: `value = \"/value\"`."
                    .to_owned(),
            );
            continue;
        }

        lines.extend(expected_answers(http, f));
        if is_refused_read(sample) && http.read.absent.is_empty() {
            lines.push(
                "  If this means that the key does not exist, list it in `read`, as in `absent = [{ status = 404 }]`. \
                 Otherwise a lost value is taken for a failed read."
                    .to_owned(),
            );
        }
    }
    lines
}

/// Returns an entry of `not-leader` for the answer with which a node has refused a call, if that speaks of a leader.
pub(super) fn follower_entry(sample: &ErrorSample) -> Option<ResponseMatcher> {
    let status = Some(sample.error.strip_prefix("http-")?.parse().ok()?);
    let answer = sample.exchanges.last()?.answer.as_deref()?;
    let speaks_of_leader = |text: &str| text.to_lowercase().contains("leader");
    if !speaks_of_leader(answer) {
        return None;
    }

    // Words with a number in them name the leader, and are not the same in the next answer.
    let is_telling = |text: &str| speaks_of_leader(text) && !text.contains(|c: char| c.is_ascii_digit());
    let body = answer.split_once("\n\n").map_or("", |(_, body)| body.trim_end());

    let words = match serde_json::from_slice::<Value>(body.as_bytes()) {
        Ok(Value::Object(members)) => {
            let telling = members.into_iter().find(|(_, value)| value.as_str().is_some_and(is_telling));
            telling.map(|(name, value)| (format!("/{name}"), value))
        }
        _ => is_telling(body).then(|| (String::new(), body.into())),
    };
    let (pointer, is) = words.unzip();
    Some(ResponseMatcher { status, pointer: pointer.unwrap_or_default(), is })
}

fn on_follower(http: &HttpBinding, entry: &ResponseMatcher) -> String {
    let lack = if http.not_leader.is_empty() { "" } else { "No entry of `not-leader` matches this. " };
    format!("  {lack}If a follower answers so, and has done nothing, add to [http]: not-leader = [{entry}]")
}

/// Returns true for a read that an HTTP server has refused. Without faults, it has most likely found no key.
pub(super) fn is_refused_read(sample: &ErrorSample) -> bool {
    sample.f == "read" && sample.error.starts_with("http-")
}

/// Names the answers that the file lists as a success of this operation, if it lists any.
fn expected_answers(http: &HttpBinding, f: &str) -> Option<String> {
    let call = match f {
        "read" => &http.read,
        "write" => &http.write,
        _ => http.cas.as_ref()?,
    };

    let list = |name: &str, matchers: &[ResponseMatcher]| {
        let entries: Vec<String> = matchers.iter().map(ToString::to_string).collect();
        (!entries.is_empty()).then(|| format!("{name} = [{}]", entries.join(", ")))
    };
    let lists: Vec<String> = list("ok", &call.ok).into_iter().chain(list("absent", &call.absent)).collect();
    (!lists.is_empty()).then(|| format!("  The file expects {}.", lists.join(" or ")))
}
