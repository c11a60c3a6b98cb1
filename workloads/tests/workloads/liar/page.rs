//! The table at the end of `README.md`, which has a row for each workload and a column for each lie.

use std::fmt::Write as _;
use std::fs::{self, File};

use super::LIES;
use super::lie::Lie;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/workloads/liar/README.md");

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    pub workload: String,
    pub text: String,
}

pub fn column(lie: Lie) -> Vec<Cell> {
    let _turn = lock();
    parse_column(&read(), lie)
}

/// Replaces a column. The table gets its rows; a new one stays empty in the other columns until their tests have run.
pub fn write_column(lie: Lie, cells: &[Cell]) {
    let _turn = lock();
    let old = read();

    let column_of = |other: &Lie| if *other == lie { cells.to_vec() } else { parse_column(&old, *other) };
    let columns: Vec<Vec<Cell>> = LIES.iter().map(column_of).collect();

    let mut page = old[..table_start(&old)].to_owned();
    let _ = writeln!(page, "{}\n|{}", header(), "---|".repeat(LIES.len() + 1));

    for Cell { workload, .. } in cells {
        let row = columns.iter().map(|column| column.iter().find(|cell| cell.workload == *workload));
        let texts: Vec<&str> = row.map(|cell| cell.map_or("", |cell| &cell.text)).collect();
        let _ = writeln!(page, "| `{workload}` | {} |", texts.join(" | "));
    }
    fs::write(PAGE, page).expect("the page can be written");
}

/// Keeps the tests of the other lies from writing the page.
fn lock() -> File {
    let file = File::open(PAGE).expect("the page exists");
    file.lock().expect("the page can be locked");
    file
}

fn read() -> String {
    fs::read_to_string(PAGE).expect("the page exists")
}

fn table_start(page: &str) -> usize {
    page.find("| workload |").expect("the page ends with the table")
}

fn header() -> String {
    let names: Vec<String> = LIES.iter().map(|lie| heading(*lie)).collect();
    format!("| workload | {} |", names.join(" | "))
}

fn heading(lie: Lie) -> String {
    format!("{lie:?}").to_lowercase()
}

fn parse_column(page: &str, lie: Lie) -> Vec<Cell> {
    let lines = page[table_start(page)..].lines();
    let rows: Vec<Vec<&str>> = lines.map(|line| line.split('|').skip(1).map(str::trim).collect()).collect();
    let Some(index) = rows[0].iter().position(|name| *name == heading(lie)) else { return Vec::new() };

    let cell = |row: &Vec<&str>| Cell { workload: row[0].trim_matches('`').to_owned(), text: row[index].to_owned() };
    rows[2..].iter().map(cell).collect()
}

#[test]
fn the_table_has_a_column_for_each_lie_and_no_other() {
    let _turn = lock();
    let page = read();
    assert_eq!(page[table_start(&page)..].lines().next(), Some(header().as_str()));
}
