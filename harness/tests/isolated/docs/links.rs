//! Checks the links between pages.

use std::path::Path;

use super::page::Page;

/// Checks that each relative link of a page leads to a file, and to a heading of it where it names one.
pub fn check(page: &Page) -> Result<(), String> {
    let broken = page.links.iter().filter_map(|(line, link)| {
        let problem = problem(page, link)?;
        Some(format!("{}:{line}: {link}: {problem}", page.name))
    });
    let broken: Vec<String> = broken.collect();
    if broken.is_empty() { Ok(()) } else { Err(broken.join("\n")) }
}

fn problem(page: &Page, link: &str) -> Option<String> {
    // Rustdoc checks the links to items of Rust, such as `fn@test`.
    let is_item = link.contains('@') || link.contains("::");
    if is_item || link.contains("://") || link.starts_with("mailto:") {
        return None;
    }

    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    if file.is_empty() {
        return unknown(anchor, page);
    }

    let folder = page.path.parent().unwrap_or(Path::new(""));
    let target = folder.join(file);
    if !target.exists() {
        return Some("there is no such file".to_owned());
    }
    if anchor.is_empty() || target.extension().is_none_or(|extension| extension != "md") {
        return None;
    }

    Page::read(folder, &target).map_or_else(Some, |target| unknown(anchor, &target))
}

/// Returns an error message if the page has no such anchor.
fn unknown(anchor: &str, page: &Page) -> Option<String> {
    let known = || page.anchors.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    (!page.anchors.contains(anchor)).then(|| format!("that page has no such heading; it has {}", known()))
}
