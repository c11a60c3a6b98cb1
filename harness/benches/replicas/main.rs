//! The built-in replicas beside the systems that they copy: three nodes in namespaces, fsync on, and one load generator
//! for both. Arguments select scenarios and systems by name: `cargo bench -p grudge --bench replicas -- rates raft etcd`.
//! With `GRUDGE_BEFORE=PATH`, the replicas of that other binary get a column, too.

mod etcd;
mod load;
mod scenarios;
mod testbed;
mod zookeeper;

use std::process::ExitCode;

use anstream::println;
use grudge::linux::sandbox::{self, Network};
use scenarios::SCENARIOS;
use testbed::{THREE, Testbed, is_zookeeper};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PAIRS: [[&str; 2]; 2] = [["zab", "zookeeper"], ["raft", "etcd"]];

fn main() -> anyhow::Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let is_named = |name: &str| arguments.iter().any(|argument| argument == name);
    if !is_named("--bench") {
        // A cluster starts this program again for its helpers.
        return Ok(if arguments.is_empty() {
            ExitCode::SUCCESS
        } else {
            grudge::cli::main(std::env::args_os()).into()
        });
    }

    sandbox::enter(Network::Own)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // If no scenario is named then all run, and likewise for the systems.
    let is_wanted = |name, among: &[&str]| is_named(name) || !among.iter().any(|other| is_named(other));
    let mut exit = ExitCode::SUCCESS;

    let before = std::env::var("GRUDGE_BEFORE").ok();

    for scenario in SCENARIOS.iter().filter(|it| is_wanted(it.name, &SCENARIOS.map(|it| it.name))) {
        for [ours, theirs] in PAIRS.into_iter().filter(|pair| scenario.ensemble.is_none() || is_zookeeper(pair[0])) {
            let measure = async |system, grudge| {
                let testbed = Testbed::up(system, grudge, scenario.ensemble.unwrap_or(THREE)).await?;
                let figures = (scenario.measure)(&testbed).await;
                testbed.cluster.down().await;
                figures
            };

            let mut titles = Vec::new();
            let mut columns = Vec::new();
            let current = Some(env!("CARGO_BIN_EXE_grudge"));

            for (title, system, grudge) in
                [(ours, ours, current), (theirs, theirs, current), ("before", ours, before.as_deref())]
            {
                let Some(grudge) = grudge.filter(|_| is_wanted(system, PAIRS.as_flattened())) else { continue };
                match runtime.block_on(measure(system, grudge)) {
                    Ok(figures) => {
                        titles.push(title);
                        columns.push(figures);
                    }
                    Err(error) => {
                        println!("{} of {title} has failed: {error:#}\n", scenario.name);
                        exit = ExitCode::FAILURE;
                    }
                }
            }

            print_table(scenario.name, &titles, &columns);
        }
    }

    Ok(exit)
}

/// Prints the figures, with the ratio of the first two columns.
fn print_table(scenario: &str, systems: &[&str], columns: &[scenarios::Figures]) {
    let Some(first) = columns.first() else { return };
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::ASCII_MARKDOWN).set_header([&[scenario], systems, &["ratio"]].concat());

    for (row, (title, ours)) in first.iter().enumerate() {
        let ratio = columns.get(1).map(|theirs| ours / theirs[row].1).filter(|ratio| ratio.is_finite());
        let cells = columns.iter().map(|column| column[row].1).chain(ratio).map(|figure| format!("{figure:.2}"));
        table.add_row([title.to_string()].into_iter().chain(cells));
    }

    println!("{table}\n");
}
