//! Renders a cycle for Graphviz and as SVG.

use std::fmt::Write as _;

use grudge_checkers_core::mentions;
use grudge_checkers_core::xml::escape;

use super::report::{Cycle, Shown, Step};

impl Cycle {
    /// Renders the cycle in the DOT language of Graphviz.
    #[must_use]
    pub fn dot(&self) -> String {
        let mut dot = String::from("digraph cycle {\n  node [shape=box]\n");
        for (number, transaction) in self.transactions.iter().enumerate() {
            let label = format!("T{}: client {}\n{}", number + 1, transaction.process, transaction.text);
            writeln!(dot, "  T{} [label={label:?}]", number + 1).expect("writing to a string cannot fail");
        }

        for (from, step) in self.steps.iter().enumerate() {
            let to = (from + 1) % self.steps.len();
            let relation = step.relation;
            let words = mentions::as_clients(&step.words);
            writeln!(dot, "  T{} -> T{} [label={relation:?} tooltip={words:?}]", from + 1, to + 1)
                .expect("writing to a string cannot fail");
        }

        dot.push_str("}\n");
        dot
    }

    /// Renders the cycle as an SVG: each transaction is a row of its micro-operations, and each arrow joins the two that
    /// conflict and names their key. The last arrow leads back to the first row.
    #[must_use]
    pub fn svg(&self) -> String {
        let rows: Vec<Row<'_>> = self.transactions.iter().enumerate().map(Row::of).collect();
        let right = rows.iter().flat_map(|row| row.cells.last()).map(|cell| cell.left + cell.width).max().unwrap_or(0);
        let bend = right + MARGIN;
        let width = bend + LABEL_WIDTH;
        let height = TOP + rows.len() * ROW_HEIGHT;

        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
             height=\"{height}\" font-family=\"monospace\" font-size=\"13\">\n"
        );
        rows.iter().for_each(|row| row.draw(&mut svg));

        for (index, (step, from)) in self.steps.iter().zip(&rows).enumerate() {
            let to = &rows[(index + 1) % rows.len()];
            draw_step(&mut svg, step, from, to, bend);
        }

        svg.push_str("</svg>\n");
        svg
    }
}

/// Sizes in SVG units.
const MARGIN: usize = 16;
const TOP: usize = 36;
const CHAR_WIDTH: usize = 8;
const TITLE_WIDTH: usize = 150;
const LABEL_WIDTH: usize = 190;
const BOX_HEIGHT: usize = 30;
const ROW_HEIGHT: usize = 90;

/// A transaction in the drawing.
struct Row<'c> {
    title: String,
    top: usize,
    cells: Vec<Cell<'c>>,
}

/// A micro-operation in the drawing. [`Shown`] has them only as text, and its fields are a released interface.
struct Cell<'c> {
    text: &'c str,
    left: usize,
    width: usize,
}

impl<'c> Row<'c> {
    fn of((index, shown): (usize, &'c Shown)) -> Row<'c> {
        let mut cells = Vec::new();
        let mut left = TITLE_WIDTH;
        for text in shown.text.split(", ") {
            let width = CHAR_WIDTH * (text.chars().count() + 2);
            cells.push(Cell { text, left, width });
            left += width;
        }

        Row { title: format!("T{}, client {}", index + 1, shown.process), top: TOP + index * ROW_HEIGHT, cells }
    }

    fn draw(&self, svg: &mut String) {
        let baseline = self.top + 20;
        let _ = writeln!(svg, r#"<text x="4" y="{baseline}" font-weight="bold">{}</text>"#, self.title);

        for cell in &self.cells {
            let _ = writeln!(svg, r##"{} fill="#f4f4f4" stroke="#999"/>"##, self.rectangle(cell));
            let _ =
                writeln!(svg, r#"<text x="{}" y="{baseline}">{}</text>"#, cell.left + CHAR_WIDTH, escape(cell.text));
        }
    }

    /// Returns the beginning of the element that surrounds a cell.
    fn rectangle(&self, Cell { left, width, .. }: &Cell<'_>) -> String {
        format!(r#"<rect x="{left}" y="{}" width="{width}" height="{BOX_HEIGHT}""#, self.top)
    }

    /// Returns its reads or its writes of a key.
    fn on_key(&self, key: &str, is_read: bool) -> impl DoubleEndedIterator<Item = &Cell<'c>> {
        self.cells.iter().filter(move |cell| cell.key() == Some(key) && cell.text.starts_with("r ") == is_read)
    }
}

impl Cell<'_> {
    fn key(&self) -> Option<&str> {
        self.text.split(' ').nth(1)
    }
}

/// Returns the two micro-operations that a dependency of the data joins.
fn conflict<'r>(step: &Step, from: &'r Row<'r>, to: &'r Row<'r>) -> Option<[&'r Cell<'r>; 2]> {
    let is_named = |key: &&str| {
        let mentions = [format!(" {key} = "), format!(" to {key},"), format!("read {key} before")];
        mentions.iter().any(|mention| step.words.contains(mention))
    };
    let key = from.cells.iter().filter_map(Cell::key).find(is_named)?;

    // Others see the last write of a transaction, and it sees others in its first read.
    match step.relation {
        "ww" => Some([from.on_key(key, false).next_back()?, to.on_key(key, false).next()?]),
        "wr" => Some([from.on_key(key, false).next_back()?, to.on_key(key, true).next()?]),
        "rw" | "rw/ww" => Some([from.on_key(key, true).next()?, to.on_key(key, false).next()?]),
        _ => None,
    }
}

/// Draws the arrow of a dependency. One that leads upwards goes round the rows, at `bend`.
fn draw_step(svg: &mut String, step: &Step, from: &Row<'_>, to: &Row<'_>, bend: usize) {
    let colour = match step.relation {
        "ww" => "#bb2a40",
        "wr" => "#1d5bbf",
        "rw" | "rw/ww" => "#7d2fb5",
        _ => "#444",
    };

    let cells = conflict(step, from, to);
    for (row, cell) in [from, to].into_iter().zip(cells.into_iter().flatten()) {
        let _ = writeln!(svg, r#"{} fill="{colour}" fill-opacity=".15" stroke="{colour}"/>"#, row.rectangle(cell));
    }

    let [start, end] = cells.map_or([TITLE_WIDTH / 2; 2], |cells| cells.map(|cell| cell.left + cell.width / 2));
    let bottom = from.top + BOX_HEIGHT;
    let below = bottom + (ROW_HEIGHT - BOX_HEIGHT) / 2;
    let top = to.top;

    let (route, x, y) = match top > bottom {
        true => (format!("V{below}H{end}"), start.max(end), below + 4),
        false => (format!("V{below}H{bend}V{}H{end}", top - 24), bend, (top + bottom) / 2),
    };

    let key = cells.and_then(|[cell, _]| cell.key()).map(|key| format!(", key {}", escape(key))).unwrap_or_default();
    let _ = writeln!(
        svg,
        "<path d=\"M{start} {bottom}{route}V{top}m-5-8 5 8 5-8\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\">\
         <title>{}</title></path>\n<text x=\"{}\" y=\"{y}\" fill=\"{colour}\">{}{key}</text>",
        escape(&mentions::as_clients(&step.words)),
        x + CHAR_WIDTH,
        step.relation
    );
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::History;
    use serde_json::json;

    use crate::{Promise, analyse};

    #[test]
    fn the_arrows_of_a_write_skew_name_their_keys_and_mark_four_steps() {
        let mut history = History::default();
        let one = json!([["append", 7, 1], ["r", 8, []], ["r", 9, []]]);
        let other = json!([["r", 7, []], ["append", 9, 1]]);
        let calls = [history.call(0, "txn", one.clone()), history.call(1, "txn", other.clone())];
        calls.into_iter().zip([one, other]).for_each(|(call, result)| history.ok(call, result));

        let findings = analyse(&history, Promise::LIST_APPEND).findings;
        let svg = findings.into_iter().find_map(|finding| finding.cycle).expect("a write skew").svg();
        assert!(svg.contains(">rw, key 7<") && svg.contains(">rw, key 9<"), "{svg}");
        assert_eq!(svg.matches("fill-opacity").count(), 4, "{svg}");
    }
}
