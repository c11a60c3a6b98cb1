//! The folder `messages/` of a run, whose pages draw one message after the other.

use std::collections::VecDeque;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use grudge_testbed::store::{self, messages};
use maud::html;

use super::Diagram;
use crate::Results;
use crate::html::layout;

/// The path of the first page in a run's folder.
pub(crate) const FIRST_PAGE: &str = "messages/1.html";

const MESSAGES_PER_PAGE: usize = 2_000;

/// The most messages of all pages.
const MAX_MESSAGES: usize = 25 * MESSAGES_PER_PAGE;

/// Writes the pages of a run that has messages. Of too many it draws the last ones up to the violation, or else the
/// first ones.
pub(crate) fn write(results: &Results, run: &Path) -> Result<()> {
    let moment = results.first_moment().unwrap_or(f64::MIN);
    let mut drawn = VecDeque::new();
    let mut is_complete = true;

    for message in messages::read(run) {
        if drawn.len() == MAX_MESSAGES {
            is_complete = false;
            if message.ended > moment {
                break;
            }
            drawn.pop_front();
        }
        drawn.push_back(message);
    }

    let pages: Vec<_> = drawn.make_contiguous().chunks(MESSAGES_PER_PAGE).collect();
    for (number, page) in (1..).zip(&pages) {
        let links = html! {
            p {
                a href="../report.html" { "report" }
                @for (other, page) in (1..).zip(&pages) {
                    @let begins = format!("from {:.1} s", page[0].sent.max(0.0));
                    " · "
                    @if other == number { strong { (begins) } } @else { a href={ (other) ".html" } { (begins) } }
                }
            }
        };

        let title = format!("{}: messages, page {number} of {}", results.test, pages.len());
        let header = html! {
            h1 { (title) }
            (links)
            @if !is_complete {
                p.quiet { "These pages draw " (MAX_MESSAGES) " messages; " code { (messages::FILE_NAME) } " has more." }
            }
        };
        let main = html! { section { .wide tabindex="0" { (Diagram::of(results, page.to_vec())) } (links) } };

        let file = run.join(FIRST_PAGE).with_file_name(format!("{number}.html"));
        let folder = file.parent().unwrap_or(run);
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}: {}", folder.display(), store::ADVICE))?;
        store::write(&file, layout::document(&title, header, main).as_bytes())?;
    }
    Ok(())
}
