//! `grudge list`: lists what this build supports.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, ValueEnum};
use grudge_nodes::replica::bugs::Bug;
use grudge_nodes::replica::failpoint::Failpoint;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::warn_of_mistakes;
use grudge_testbed::store::bundled::{BundledFile, BundledKind};
use grudge_testbed::store::json;
use grudge_testbed::system::{Parameter, ParameterValue, System, SystemError, own_fault};
use grudge_workloads::client::Program;
use grudge_workloads::workload::WorkloadInfo;
use grudge_workloads::{maelstrom, registry};
use owo_colors::OwoColorize;
use serde::Serialize;

const EXAMPLES: &str = "\
Examples:
  grudge list
  grudge list faults
  grudge list systems my-system.toml";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ListArgs {
    /// What to list [default: everything]
    what: Option<ListKind>,
    /// List the systems of these files; JSON has the built-in ones as well
    #[arg(value_name = "FILE.toml")]
    files: Vec<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ListKind {
    /// Systems that can be tested
    Systems,
    /// Releases of systems that can be installed and tested, as in etcd@3.5.1
    Releases,
    /// Settings of systems that --set chooses
    Parameters,
    /// Ready-made tests, each with a fixed script of faults
    Scripts,
    /// Ready-made suites: many tests with one time budget
    Suites,
    /// Tests that find published defects of released systems again
    Museum,
    /// The operations that clients run, and how they are checked
    Workloads,
    /// Faults that can be injected
    Faults,
    /// Points in the code of the built-in replicas at which a fault can be injected, as in kill@zab-established
    Failpoints,
    /// Bugs that can be enabled in the built-in replicas, to see that tests find them
    Bugs,
}

#[derive(Debug, Serialize)]
struct ListItem {
    kind: &'static str,
    name: String,
    about: String,
    #[serde(flatten)]
    here: Option<Installation>,
}

/// The state of a system's installation on this machine.
#[derive(Debug, Serialize)]
struct Installation {
    installed: bool,
    /// The commands that install missing programs.
    install: Vec<String>,
}

pub(super) fn run(args: &ListArgs) -> Result<Exit, Failure> {
    let wanted = ListKind::value_variants().iter().copied().filter(|what| args.what.is_none_or(|only| only == *what));
    let systems = systems(args)?;
    let sections = Vec::from_iter(wanted.map(|what| (what, items(what, &systems))));
    if args.json {
        let items: Vec<&ListItem> = sections.iter().flat_map(|(_, items)| items).collect();
        terminal::print(&(json::pretty(&items).context("cannot write the list as JSON")? + "\n"));
        return Ok(Exit::Valid);
    }

    let mut text = String::new();
    for (what, items) in &sections {
        let _ = writeln!(text, "{}", grudge_testbed::console::names::value_name(what).bold());
        for item in items {
            let missing = item.here.as_ref().is_some_and(|here| !here.installed);
            let remark = if missing { "not installed: " } else { "" };
            let _ = writeln!(text, "  {:<24} {remark}{}", item.name, item.about);

            for command in item.here.iter().flat_map(|here| &here.install) {
                let _ = writeln!(text, "  {:<24} {command}", "");
            }
        }

        if *what == ListKind::Workloads {
            let names = Vec::from_iter(maelstrom::WORKLOADS.iter().map(|workload| workload.name));
            let _ = writeln!(text, "  Those of `grudge maelstrom`: {}", names.join(", "));
        }
    }

    terminal::print(&text);
    Ok(Exit::Valid)
}

fn items(what: ListKind, systems: &[System]) -> Vec<ListItem> {
    match what {
        ListKind::Systems => systems.iter().cloned().map(system).collect(),
        ListKind::Releases => systems.iter().filter_map(releases).collect(),
        ListKind::Parameters => systems.iter().flat_map(parameters).collect(),
        ListKind::Museum => bundled("row", BundledKind::Row),
        ListKind::Scripts => bundled("script", BundledKind::Script),
        ListKind::Suites => bundled("suite", BundledKind::Suite),
        ListKind::Workloads => registry::list()
            .iter()
            .map(|entry| ListItem { kind: "workload", name: entry.name.to_owned(), about: about(entry), here: None })
            .collect(),
        ListKind::Faults => {
            let about = || "A fault of this program".to_owned();
            let own = own_fault::all().iter().map(|it| ListItem {
                kind: "fault",
                name: it.name.to_owned(),
                about: about(),
                here: None,
            });
            values::<FaultKind>("fault").into_iter().chain(own).collect()
        }
        ListKind::Failpoints => values::<Failpoint>("failpoint"),
        ListKind::Bugs => values::<Bug>("bug"),
    }
}

/// Returns the systems that are asked for. Few lists need any.
fn systems(args: &ListArgs) -> Result<Vec<System>, Failure> {
    if !matches!(args.what, None | Some(ListKind::Systems | ListKind::Releases | ListKind::Parameters)) {
        return Ok(Vec::new());
    }

    let mut systems = if args.files.is_empty() || args.json { System::all() } else { Vec::new() };
    for file in &args.files {
        let system = System::read(file)?;
        warn_of_mistakes(&system, None);
        systems.push(system);
    }
    Ok(systems)
}

/// Lists the releases of a system, if it has any.
fn releases(system: &System) -> Option<ListItem> {
    let listed: Vec<String> = system.releases().listed().iter().map(ToString::to_string).collect();
    if listed.is_empty() {
        return None;
    }
    Some(ListItem { kind: "releases", name: system.name.clone(), about: listed.join(" "), here: None })
}

fn parameters(system: &System) -> Vec<ListItem> {
    let item = |((name, parameter), value): ((&String, &Parameter), ParameterValue)| {
        let allowed = if parameter.values.is_empty() { "any text".to_owned() } else { parameter.allowed() };
        let about = format!("{name}={value}: {} [{allowed}]", parameter.about);
        ListItem { kind: "parameter", name: system.name.clone(), about, here: None }
    };
    system.parameters.iter().zip(system.parameters().values().into_values()).map(item).collect()
}

/// Describes a system, with the commands that install it if necessary.
fn system(system: System) -> ListItem {
    let install: Vec<String> = match system.installation().check() {
        Err(SystemError::Missing { install, .. }) if system.release.is_some() => vec![install],
        _ => system.installation().missing().map(|need| need.install.clone()).collect(),
    };
    let here = Installation { installed: install.is_empty(), install };
    ListItem { kind: "system", name: system.name, about: system.about, here: Some(here) }
}

fn bundled(kind: &'static str, of: BundledKind) -> Vec<ListItem> {
    let item =
        |file: BundledFile| ListItem { kind, name: file.name.to_owned(), about: file.about().to_owned(), here: None };
    BundledFile::of(of).map(item).collect()
}

/// Returns the description of a workload, with its protocols.
fn about(entry: &WorkloadInfo) -> String {
    let protocols = entry.protocols().map(|protocol| protocol.to_string()).collect::<Vec<_>>().join(", ");
    match entry.program {
        Program::Recipe { misuse, .. } => format!("{}; with --misuse a client {misuse} [{protocols}]", entry.summary),
        Program::PerProtocol | Program::Transactions(_) => format!("{} [{protocols}]", entry.summary),
    }
}

/// Lists the values of an enum with their help texts.
fn values<T: ValueEnum>(kind: &'static str) -> Vec<ListItem> {
    T::value_variants()
        .iter()
        .filter_map(ValueEnum::to_possible_value)
        .map(|value| ListItem {
            kind,
            name: value.get_name().to_owned(),
            about: value.get_help().map(ToString::to_string).unwrap_or_default(),
            here: None,
        })
        .collect()
}
