//! The requests and answers of one operation, in the terms of the system under test.
//!
//! A client notes them where it sends and receives, and the caller of the client collects them with [`record`]. They
//! belong to the task and not to the client, so they outlive a connection that fails and a call that is given up.
//! Outside of [`record`], nothing is formatted or kept.

use std::cell::RefCell;
use std::fmt::{self, Display, Write as _};

use serde::{Deserialize, Serialize};

/// The size at which a request or an answer is cut off.
const MAX_TEXT_BYTES: usize = 2_000;
/// The most exchanges that are kept of one operation: its first ones, and its last.
const MAX_EXCHANGES: usize = 100;
/// What stands in the place of the others.
const LEFT_OUT: &str = "(some are left out)";
/// A run of at least these spaces is the padding of a value, and is written as its length.
const PADDING: &str = "                                        ";

tokio::task_local! {
    static EXCHANGES: RefCell<Vec<Exchange>>;
}

/// A request with its answer. A text that was cut off ends with `…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    /// What the client sent.
    pub request: String,
    /// What the system answered; none if no answer came.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}

/// Runs `call`, and returns its result with the exchanges that it has noted. Those of tasks that it spawns are not
/// among them.
pub async fn record<F: Future>(call: F) -> (F::Output, Vec<Exchange>) {
    let recorded = async {
        let output = call.await;
        (output, EXCHANGES.with(RefCell::take))
    };
    EXCHANGES.scope(RefCell::default(), recorded).await
}

/// Notes a request that is about to be sent.
pub fn request(text: impl Display) {
    change(|exchanges| {
        if exchanges.len() == MAX_EXCHANGES {
            exchanges.truncate(MAX_EXCHANGES - 2);
            exchanges.push(Exchange { request: LEFT_OUT.to_owned(), answer: Some(LEFT_OUT.to_owned()) });
        }
        exchanges.push(Exchange { request: bounded(&text), answer: None });
    });
}

/// Notes the answer to the last request, unless that has one.
pub fn answer(text: impl Display) {
    change(|exchanges| {
        if let Some(Exchange { answer: open @ None, .. }) = exchanges.last_mut() {
            *open = Some(bounded(&text));
        }
    });
}

/// Notes a message that the system has sent of its own accord, such as the event of a watch.
pub fn event(text: impl Display) {
    request("(waits for an event)");
    answer(text);
}

/// Notes the exchanges that another process has reported.
pub fn extend(exchanges: impl IntoIterator<Item = Exchange>) {
    for exchange in exchanges {
        request(exchange.request);
        exchange.answer.into_iter().for_each(answer);
    }
}

/// Forgets what was noted so far.
pub(super) fn clear() {
    change(Vec::clear);
}

fn change(change: impl FnOnce(&mut Vec<Exchange>)) {
    // An error means that nobody records.
    let _ = EXCHANGES.try_with(|exchanges| change(&mut exchanges.borrow_mut()));
}

/// Formats only as much of a text as is kept.
fn bounded(text: &dyn Display) -> String {
    let mut kept = BoundedText(String::with_capacity(128));
    if write!(kept, "{text}").is_err() {
        kept.0.push('…');
    }
    kept.0
}

/// A text that refuses to grow beyond [`MAX_TEXT_BYTES`].
struct BoundedText(String);

impl BoundedText {
    fn push(&mut self, text: &str) -> fmt::Result {
        let room = MAX_TEXT_BYTES - self.0.len();
        if text.len() <= room {
            self.0.push_str(text);
            return Ok(());
        }

        let end = (0..=room).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
        self.0.push_str(&text[..end]);
        Err(fmt::Error)
    }
}

impl fmt::Write for BoundedText {
    fn write_str(&mut self, mut text: &str) -> fmt::Result {
        while text.len() >= PADDING.len()
            && let Some(start) = text.find(PADDING)
        {
            let rest = text[start..].trim_start_matches(' ');
            self.push(&text[..start])?;
            self.push(&format!("<{} spaces>", text.len() - start - rest.len()))?;
            text = rest;
        }
        self.push(text)
    }
}

/// Shows bytes as a string in double quotes.
pub(super) struct Quoted<'b>(pub &'b [u8]);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(self.0))
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use super::*;

    async fn noted(call: impl FnOnce()) -> Vec<Exchange> {
        record(async { call() }).await.1
    }

    #[tokio::test]
    async fn a_call_that_is_given_up_leaves_its_request_without_an_answer() {
        let call = async {
            request("GET k");
            pending::<()>().await;
        };

        let (_, exchanges) = record(tokio::time::timeout(Duration::ZERO, call)).await;
        assert_eq!(exchanges, [Exchange { request: "GET k".to_owned(), answer: None }]);
    }

    #[tokio::test]
    async fn a_long_text_is_cut_between_characters() {
        let exchanges = noted(|| request(format_args!("a{}", "ä".repeat(5_000)))).await;
        assert_eq!(exchanges[0].request, format!("a{}…", "ä".repeat(999)));
    }

    #[tokio::test]
    async fn padding_does_not_hide_what_follows_it() {
        let value = format!("7{}", " ".repeat(9_000));
        let exchanges = noted(|| request(format_args!("SET k {} NX", Quoted(value.as_bytes())))).await;
        assert_eq!(exchanges[0].request, "SET k \"7<9000 spaces>\" NX");
    }

    #[tokio::test]
    async fn the_last_of_very_many_requests_is_kept() {
        let exchanges = noted(|| (0..1_000).for_each(request)).await;
        let last: Vec<&str> = exchanges[97..].iter().map(|exchange| exchange.request.as_str()).collect();
        assert_eq!(last, ["97", LEFT_OUT, "999"]);
    }
}
