//! The section with the times in which participants of a commit protocol were blocked.

use anyhow::Result;
use grudge_checkers::history::History;
use grudge_checkers::jepsen::atomic_commit::blocking_windows;
use maud::{Markup, PreEscaped, html};

use crate::report::{Results, plot};

pub(super) fn section(results: &Results, history: &History) -> Result<Markup> {
    if !results.operations.contains_key("audit") {
        return Ok(Markup::default());
    }
    let windows = blocking_windows(&history.operations()?);
    let measured = windows.iter().filter(|window| window.length() > 0);
    let waits: Vec<_> =
        measured.map(|window| (window.last.invoke.time as f64 / 1e9, window.length() as f64 / 1e9)).collect();
    Ok(html! {
        section {
            h2 { "Transfers in doubt" }
            p.quiet {
                "Each ramp is a participant that has voted yes and waits for the decision, with an account locked. "
                (format!("The longest wait that audits show is {:.2} s.", waits.first().map_or(0.0, |wait| wait.1)))
            }
            figure { (PreEscaped(plot::waits(&waits, results.seconds, &results.faults)?)) }
        }
    })
}
