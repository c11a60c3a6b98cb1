//! The atlas as text, as Markdown and as SVG, all from the same cells.

use comfy_table::{Table, presets};
use maud::html;

use super::Atlas;
use super::levels::{Counterexample, Finding, LEVELS};
use super::measure::{AtlasRow, ReadsAndWrites, ServingNodes};

// The backgrounds of cells in the picture.
const TITLE: &str = "#dfe3e8";
const GOOD: &str = "#c9ebd7";
const PARTLY: &str = "#fbe9bf";
const BAD: &str = "#f6cdd2";
const BROKEN: &str = "#f08a96";
const PLAIN: &str = "#f3f5f7";

/// The legend of the picture.
const LEGEND: [(&str, &str); 4] = [
    (
        GOOD,
        "yes / held: promised, and no run broke it. Under a fault: the clients of all living nodes could read / write",
    ),
    (PARTLY, "no / held: not promised, though no run broke it. Under a fault: those of so many nodes could"),
    (BAD, "no / refuted: not promised, and a run broke it. Under a fault: none could"),
    (BROKEN, "yes / refuted: promised, and a run broke it"),
];

/// The height of a row in the picture, in pixels.
const ROW_HEIGHT: usize = 26;
/// The estimated width of a letter, in pixels.
const LETTER_WIDTH: usize = 7;
/// The margin of a cell, in pixels.
const MARGIN: usize = 9;

/// The legend of the page.
const KEY: &str = "\
- **Levels** show what the system promises, and after the slash what its runs showed. `refuted` is a proof, and links to
  its counterexample; `held` only says that no run showed a violation. `?` is a promise that the system file does not
  state, or a level that no run decided. *Strong* is linearizable. *Session* is monotonic reads with read-your-writes.
  *Monotonic* is monotonic reads. *Eventual* is agreement of all nodes in the end, apart from writes whose
  outcome is unknown.
- **Runs** counts those whose levels were checked. Simulated ones have random partitions, pauses and kills.
- **Under a fault**, `3 / 0` says that the clients of 3 nodes could read, and no client could write. Only the second
  half of a fault counts, which leaves time for an election.
- **Latency** is the median of reads / writes before the first fault. It is measured in the first seconds, while a JVM
  is cold and other tests may run beside it, so it does not rank the systems.
- `–` marks what the workload does not have.";

/// How much a page tells beside its table.
#[derive(Clone, Copy)]
pub(super) enum Detail<'n> {
    /// All that the suite has seen. `notes` are lines about the tests that were not valid.
    OfRun { notes: &'n [String] },
    /// Only the commands that refute a level, for a page that outlasts the run.
    Lasting,
}

/// A cell of the table.
struct AtlasCell {
    text: String,
    /// Its text on the page, if that has a link.
    linked: Option<String>,
    /// Its background in the picture.
    colour: &'static str,
}

impl AtlasCell {
    fn new(text: impl Into<String>, colour: &'static str) -> AtlasCell {
        AtlasCell { text: text.into(), linked: None, colour }
    }

    /// Shows a title. Those of faults come from a suite file, and must not break a row of Markdown.
    fn title(title: &str) -> AtlasCell {
        AtlasCell::new(title.replace(|c: char| c.is_control() || c == '|', " "), TITLE)
    }

    /// Shows the promise of a level and the result of the runs. `section` is the anchor of the row's counterexamples.
    fn level(finding: &Finding, section: &str) -> AtlasCell {
        let promise = finding.promised.map_or("?", |is_promised| if is_promised { "yes" } else { "no" });
        let (result, colour) = match (finding.verdict(), finding.promised) {
            ("invalid", Some(true)) => ("refuted", BROKEN),
            ("invalid", _) => ("refuted", BAD),
            ("valid", Some(true)) => ("held", GOOD),
            ("valid", _) => ("held", PARTLY),
            _ => ("?", PLAIN),
        };

        let linked = finding.counterexample.as_ref().map(|_| format!("{promise} / [{result}](#{section})"));
        AtlasCell { linked, ..AtlasCell::new(format!("{promise} / {result}"), colour) }
    }

    /// Shows how many of the nodes served during a fault, if that was proven.
    fn availability(serving: Option<ServingNodes>, nodes: usize) -> AtlasCell {
        let Some(serving) = serving else { return AtlasCell::new("?", PLAIN) };

        // A kind of operation that the workload lacks has no influence on the colour.
        let all_are = |count: usize| [serving.reads, serving.writes].into_iter().flatten().all(|it| it == count);
        let colour = if all_are(nodes) {
            GOOD
        } else if all_are(0) {
            BAD
        } else {
            PARTLY
        };

        AtlasCell::new(pair(serving, |count| count.to_string()), colour)
    }
}

/// Formats two values as `reads / writes`.
fn pair<T>(values: ReadsAndWrites<Option<T>>, format: impl Fn(T) -> String) -> String {
    let text = |value: Option<T>| value.map_or_else(|| "–".to_owned(), &format);
    format!("{} / {}", text(values.reads), text(values.writes))
}

impl AtlasRow {
    /// Returns the anchor of its section, as Markdown makes it of the heading.
    fn anchor(&self) -> String {
        format!("{}-{}", self.system, self.workload).to_lowercase().replace('.', "").replace(' ', "-")
    }

    /// Renders the section with its counterexamples, if it has any.
    fn counterexamples(&self, detail: Detail<'_>) -> Option<String> {
        let findings = LEVELS.iter().zip(&self.findings.as_ref()?.0);
        let refuted = findings.filter_map(|(column, finding)| Some((column.title, finding.counterexample.as_ref()?)));
        let refuted = Vec::from_iter(refuted);

        let with_reason = |(level, Counterexample { command, model, reason }): &(&str, &Counterexample)| {
            // The reason quotes values that the system has returned.
            let reason = reason.replace(char::is_control, " ").replace('`', "'");
            format!("- Not {level} (`{model}`), in `{command}`:\n  `{reason}`\n")
        };
        let of_one_run = |alike: &[(&str, &Counterexample)]| {
            let levels = Vec::from_iter(alike.iter().map(|(level, _)| *level));
            format!("- Not {}: `{}`\n", levels.join(", "), alike[0].1.command)
        };

        let lines: String = match detail {
            Detail::OfRun { .. } => refuted.iter().map(with_reason).collect(),
            Detail::Lasting => refuted.chunk_by(|one, next| one.1.command == next.1.command).map(of_one_run).collect(),
        };
        (!lines.is_empty()).then(|| format!("\n### {} {}\n\n{lines}", self.system, self.workload))
    }

    /// Returns its cells in a table with so many columns for faults.
    fn cells(&self, faults: usize) -> Vec<AtlasCell> {
        let mut cells = vec![AtlasCell::new(&self.system, PLAIN), AtlasCell::new(&self.workload, PLAIN)];

        match &self.findings {
            Some(findings) => cells.extend(findings.0.iter().map(|finding| AtlasCell::level(finding, &self.anchor()))),
            None => cells.extend(LEVELS.map(|_| AtlasCell::new("–", PLAIN))),
        }
        cells.push(AtlasCell::new(self.runs.to_string(), PLAIN));

        // A run that ended early has fewer faults than the table has columns.
        for fault in 0..faults {
            let living = self.living.get(fault).copied().unwrap_or(self.nodes);
            cells.push(AtlasCell::availability(self.serving.get(fault).copied().flatten(), living));
        }

        cells.push(AtlasCell::new(pair(self.latency_ms, |ms| format!("{ms:.1}")), PLAIN));
        cells
    }
}

impl Atlas {
    /// Returns the titles, then the rows.
    fn cells(&self) -> Vec<Vec<AtlasCell>> {
        let mut titles = vec!["system", "workload"];
        titles.extend(LEVELS.map(|column| column.title));
        titles.push("runs");
        titles.extend(self.columns.iter().map(String::as_str));
        titles.push("latency, ms");

        let mut rows = vec![titles.into_iter().map(AtlasCell::title).collect()];
        rows.extend(self.rows.iter().map(|row| row.cells(self.columns.len())));
        rows
    }

    /// Renders the table as text, which is Markdown, too.
    #[must_use]
    pub fn table(&self) -> String {
        self.table_of(|cell| cell.text)
    }

    fn table_of(&self, text: fn(AtlasCell) -> String) -> String {
        let mut rows = self.cells().into_iter().map(|row| Vec::from_iter(row.into_iter().map(text)));
        let titles = rows.next().unwrap_or_default();
        Table::new().load_style(presets::ASCII_MARKDOWN).set_header(titles).add_rows(rows).to_string()
    }

    /// Renders the page, which shows the file `picture` above the table.
    pub(super) fn markdown(&self, picture: &str, origin: &str, detail: Detail<'_>) -> String {
        let table = self.table_of(|cell| cell.linked.unwrap_or(cell.text));
        let mut page =
            format!("# CAP atlas\n\n{origin}\n\n![The table below, in colours]({picture})\n\n{KEY}\n\n{table}\n");

        if let Detail::OfRun { notes: notes @ [_, ..] } = detail {
            page += &format!(
                "\nThe suite also has tests without a row in this table. All its tests were valid, except these:\n\n- {}\n",
                notes.join("\n- ")
            );
        }

        let sections: String = self.rows.iter().filter_map(|row| row.counterexamples(detail)).collect();
        if !sections.is_empty() {
            page += "\n## Counterexamples\n\n";
            page += "`grudge check --model LEVEL` shows the operations in the history of such a run.\n";
            page += &sections;
        }
        page
    }

    /// Renders the table as a picture, without its last column.
    pub(super) fn svg(&self) -> String {
        // The latencies of a cold JVM and of a native program do not compare, and a picture has no room to say so.
        let mut rows = self.cells();
        for row in &mut rows {
            row.pop();
        }

        // SVG has no tables, so the width of each column is estimated from its longest text.
        let mut edges = vec![0];
        for column in 0..rows[0].len() {
            let letters = rows.iter().map(|row| row[column].text.chars().count()).max().unwrap_or(0);
            edges.push(edges[column] + letters * LETTER_WIDTH + 2 * MARGIN);
        }

        let size = format!("0 0 {} {}", edges[edges.len() - 1], (rows.len() + 1 + LEGEND.len()) * ROW_HEIGHT);
        let picture = html! {
            svg xmlns="http://www.w3.org/2000/svg" viewBox=(size) font-family="sans-serif" font-size="13" {
                title { "Consistency and availability of each system" }
                @for (line, row) in rows.iter().enumerate() {
                    @let top = line * ROW_HEIGHT;
                    @for (column, cell) in row.iter().enumerate() {
                        @let left = edges[column];
                        @let width = edges[column + 1] - left;
                        rect x=(left) y=(top) width=(width) height=(ROW_HEIGHT) fill=(cell.colour) stroke="#fff" {}
                        text x=(left + MARGIN) y=(top + ROW_HEIGHT - MARGIN) { (cell.text) }
                    }
                    "\n"
                }
                @for (line, (colour, meaning)) in LEGEND.iter().enumerate() {
                    @let top = (rows.len() + 1 + line) * ROW_HEIGHT;
                    rect y=(top) width="100%" height=(ROW_HEIGHT) fill="#fff" {}
                    rect y=(top) width=(ROW_HEIGHT) height=(ROW_HEIGHT) fill=(colour) stroke="#fff" {}
                    text x=(ROW_HEIGHT + MARGIN) y=(top + ROW_HEIGHT - MARGIN) { (meaning) }
                    "\n"
                }
            }
        };
        picture.into_string()
    }
}
