//! The parts that reports and the pages of `grudge serve` share.

use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use sha2::{Digest, Sha256};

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

pub(super) fn script() -> Markup {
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
pub(crate) fn left_out(shown: usize, all: usize, file: &str) -> Markup {
    html! { @if shown < all { p.quiet { (shown) " of " (all) " are shown; " code { (file) } " has all." } } }
}
