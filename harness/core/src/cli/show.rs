//! `grudge show`: prints a bundled file, as a start for one's own.

#[cfg(test)]
mod tests;

use clap::Args;
use clap::builder::PossibleValuesParser;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::store::bundled::BundledFile;

const EXAMPLE: &str = "\
Examples:
  grudge show etcd > my-system.toml
  grudge show system.schema.json > system.schema.json";

/// The JSON schemas of the files that users write. Tests derive them from the types that read those files.
const SCHEMAS: [(&str, &str); 4] = [
    ("system.schema.json", include_str!("../../schemas/system.schema.json")),
    ("test.schema.json", include_str!("../../schemas/test.schema.json")),
    ("suite.schema.json", include_str!("../../schemas/suite.schema.json")),
    ("mapping.schema.json", include_str!("../../schemas/mapping.schema.json")),
];

#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct ShowArgs {
    /// A system, a script, a suite, a row of the museum or a planted bug, as `grudge list` names it, a program of one,
    /// or the JSON schema of a kind of file
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(files().map(|(name, _)| name)))]
    name: String,
}

pub(super) fn run(args: &ShowArgs) -> Result<Exit, Failure> {
    let (_, text) = files().find(|(name, _)| *name == args.name).expect("other names are refused");
    terminal::print(text);
    Ok(Exit::Valid)
}

/// Returns the name and the text of each file that can be shown.
fn files() -> impl Iterator<Item = (&'static str, &'static str)> {
    BundledFile::all().map(|file| (file.name, file.text)).chain(SCHEMAS)
}
