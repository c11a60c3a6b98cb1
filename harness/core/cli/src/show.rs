//! `grudge show`: prints a bundled file, as a start for one's own.

#[cfg(test)]
mod tests;

use std::path::Path;

use anyhow::Context;
use clap::Args;
use clap::builder::PossibleValuesParser;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::spec::open_system;
use grudge_testbed::store::bundled::BundledFile;
use grudge_testbed::store::file_kind::FileKind;
use grudge_testbed::system::System;

const EXAMPLE: &str = "\
Examples:
  grudge show etcd > my-system.toml
  grudge show --system compose.yaml
  grudge show system.schema.json > system.schema.json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct ShowArgs {
    /// A system, a script, a suite, a row of the museum or a planted bug, as `grudge list` names it, a program of one,
    /// or the JSON schema of a kind of file
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(files().map(|(name, _)| name)))]
    #[arg(required_unless_present = "system", conflicts_with = "system")]
    name: Option<String>,
    /// Print the system that a file describes, such as a Compose file, as Grudge has understood it
    #[arg(long, value_name = "FILE")]
    system: Option<String>,
}

pub(super) fn run(args: &ShowArgs) -> Result<Exit, Failure> {
    if let Some(word) = &args.system {
        let system = open_system(word, Path::new(""))?.system()?;
        terminal::print(
            &toml::to_string(&System { source: None, ..system }).context("cannot write the system as TOML")?,
        );
        return Ok(Exit::Valid);
    }

    let (_, text) = files().find(|(name, _)| Some(*name) == args.name.as_deref()).expect("other names are refused");
    terminal::print(text);
    Ok(Exit::Valid)
}

/// Returns the name and the text of each file that can be shown.
fn files() -> impl Iterator<Item = (&'static str, &'static str)> {
    BundledFile::all().map(|file| (file.name, file.text)).chain(FileKind::ALL.map(FileKind::schema_file))
}
