//! The heart of a bug report as plain text, for the terminal and for the page of a search.

use std::path::Path;

use grudge_testbed::store::{LANES, lanes};
use pulldown_cmark::{Event, Parser};

use super::story::{Detail, Story};
use super::{FailedRun, observation};
use crate::Results;
use crate::html::RunView;
use crate::service_names::ServiceNames;

/// What was expected of a system, what it did instead, and the steps that led there.
pub struct Account {
    /// Absent if the check is the user's own, whose name says all.
    pub expected: Option<String>,
    /// It refers to the steps by their numbers, from 1.
    pub observed: String,
    pub steps: Vec<String>,
    /// Says what the steps leave out; empty if nothing.
    pub notes: String,
}

impl Account {
    /// Tells the violation of the run in a folder, in the most detail that `fits`, and otherwise in the least. Returns none
    /// unless the run is invalid.
    pub fn of(results: &Results, folder: &Path, fits: impl Fn(&Account) -> bool) -> Option<Account> {
        let lanes = lanes::read(&folder.join(LANES));
        let view = RunView { results, calls: &[], lanes: &lanes, folder };
        let run = FailedRun::of(&view)?;

        let [more @ .., least] = Detail::BRIEF;
        let fitting = more.into_iter().map(|detail| Account::with(&run, detail)).find(fits);
        Some(fitting.unwrap_or_else(|| Account::with(&run, least)))
    }

    fn with(run: &FailedRun<'_>, detail: Detail) -> Account {
        let story = Story::of(run, detail);

        let names = ServiceNames::of(run.results);
        let plain = |markdown: &str| without_markup(markdown, &names);

        // The words of a user's own check may have a value that only looks like the name of a node.
        let observed = observation::of(run, &story);
        let observed = if run.promise.is_built_in {
            plain(&observed)
        } else {
            without_markup(&observed, &ServiceNames::default())
        };

        Account {
            expected: run.promise.is_built_in.then(|| plain(&run.promise.sentence)),
            observed,
            steps: story.steps().map(|step| plain(&step)).collect(),
            notes: plain(&story.notes()),
        }
    }
}

/// Returns the text of a line of Markdown. What is code there has come from a user or a node, and stays as it is.
fn without_markup(markdown: &str, names: &ServiceNames) -> String {
    // A line that begins with a number and a full stop would be a list otherwise.
    const BEGINNING: &str = "It: ";

    let line = format!("{BEGINNING}{markdown}");
    let mut text = String::new();
    for event in Parser::new(&line) {
        match event {
            Event::Text(words) => text += &names.apply(&words),
            Event::Code(words) => text += &words,
            _ => {}
        }
    }
    text.split_off(BEGINNING.len().min(text.len()))
}
