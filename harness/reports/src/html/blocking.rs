//! The section with the times in which participants of a commit protocol were blocked.

use grudge_checkers::jepsen::atomic_commit::blocking_windows;
use maud::{Markup, html};

use super::layout::figure;
use super::view::RunView;
use crate::plot::{self, Wait};

pub(super) fn section(run: &RunView<'_>) -> Markup {
    if !run.results.operations.contains_key("audit") {
        return Markup::default();
    }

    let windows = blocking_windows(run.calls);
    let measured = windows.iter().filter(|window| window.length() > 0);
    let waits: Vec<Wait> = measured
        .map(|window| Wait { end: plot::seconds(window.last.invoke.time), length: plot::seconds(window.length()) })
        .collect();
    let longest = waits.first().map_or(0.0, |wait| wait.length);

    html! {
        section {
            h2 { "Transfers in doubt" }
            p.quiet {
                "Each ramp is a participant that has voted yes and waits for the decision, with an account locked. "
                (format!("The longest wait that audits show is {longest:.2} s."))
            }
            (figure(&plot::waits(&run.axis(), &waits)))
        }
    }
}
