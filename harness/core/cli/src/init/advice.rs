//! What `grudge init` tells the author of a file whose system refuses requests.

use grudge_testbed::console::names::counted;
use grudge_testbed::store::exchanges::{self, ErrorSample};
use grudge_testbed::system::System;
use grudge_workloads::client::http::{HttpBinding, ResponseMatcher};
use grudge_workloads::operation::ErrorKind;
use serde_json::Value;

/// The most errors that are shown with their exchanges.
const MAX_SAMPLES: usize = 3;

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
        if ErrorKind::of_reserved_word(error) == Some(ErrorKind::Unreadable) {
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
