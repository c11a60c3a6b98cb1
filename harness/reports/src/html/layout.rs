//! The parts that the reports of runs and searches and the pages of `grudge serve` share.

use std::path::Path;
use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};

use crate::plot::Plot;

/// The script of a report.
const SCRIPT: &str = include_str!("page.js");

/// Returns the policy by which a page loads nothing and runs nothing but that script, whatever text gets into it.
pub fn policy() -> &'static str {
    static POLICY: LazyLock<String> = LazyLock::new(|| {
        let hash = BASE64_STANDARD.encode(Sha256::digest(SCRIPT));
        format!(
            "default-src 'none'; script-src 'sha256-{hash}'; style-src 'unsafe-inline'; form-action 'self'; base-uri 'none'"
        )
    });
    &POLICY
}

pub fn script() -> Markup {
    html! { script { (PreEscaped(SCRIPT)) } }
}

pub fn document(title: &str, header: Markup, main: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(policy());
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (PreEscaped(include_str!("style.css"))) }
            }
            body { header { (header) } main { (main) } }
        }
    };
    page.into_string()
}

/// A part of a page, with its name in the navigation.
pub struct LinkedPart {
    pub label: &'static str,
    pub content: Markup,
}

/// Renders the parts that are not empty, below a bar with a link to each.
pub fn with_navigation(parts: &[LinkedPart]) -> Markup {
    let shown = parts.iter().filter(|part| !part.content.0.is_empty());
    let id = |part: &LinkedPart| format!("part-{}", part.label.to_lowercase().replace(' ', "-"));

    html! {
        nav.parts aria-label="The parts of this page" {
            @for part in shown.clone() { a href={ "#" (id(part)) } { (part.label) } }
        }
        @for part in shown { div.part id=(id(part)) { (part.content) } }
    }
}

/// Renders a section that a reader can fold. One that is secondary shows only its title at first.
pub fn folding(title: &str, is_secondary: bool, content: Markup) -> Markup {
    html! { section { details.folding open[!is_secondary] { summary { h2 { (title) } } (content) } } }
}

/// Renders a plot with its caption.
pub fn figure(plot: &Plot) -> Markup {
    html! {
        figure {
            figcaption.legend { b { (plot.title) } @for (name, colour) in &plot.legend { span { (swatch(colour)) " " (name) } } }
            (plot.svg())
        }
    }
}

/// Returns the address of a file below the folder of a page.
pub fn relative_link(path: &Path) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.');
    utf8_percent_encode(&path.to_string_lossy(), ESCAPED).to_string()
}

/// Renders a verdict in its colour.
pub fn badge(verdict: &str) -> Markup {
    html! { span.badge.(verdict) { (verdict) } }
}

pub(crate) fn swatch(colour: &str) -> Markup {
    html! { i.swatch style={ "background:" (colour) } {} }
}

/// Renders a table that scrolls sideways on a narrow screen, also by keyboard.
pub fn table(titles: &[impl AsRef<str>], rows: Markup) -> Markup {
    html! {
        div.wide tabindex="0" {
            table { thead { tr { @for title in titles { th scope="col" { (title.as_ref()) } } } } tbody { (rows) } }
        }
    }
}

/// Renders a note if only some of the rows are shown.
pub fn left_out(shown: usize, all: usize, file: &str) -> Markup {
    html! { @if shown < all { p.quiet { (shown) " of " (all) " are shown; " code { (file) } " has all." } } }
}
