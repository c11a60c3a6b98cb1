//! `grudge completions` and `grudge man`: shell completions and manual pages for packages, generated from the command
//! line's definition.

use std::path::PathBuf;

use clap::Args;
use grudge_testbed::console::exit::{Exit, Failure};

const EXAMPLES: &str = "\
Examples:
  source <(grudge completions bash)
  grudge completions fish > ~/.config/fish/completions/grudge.fish";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CompletionsArgs {
    /// The shell
    #[cfg(feature = "completions")]
    shell: clap_complete::Shell,
    #[cfg(not(feature = "completions"))]
    shell: String,
}

#[derive(Debug, Args)]
pub(super) struct ManArgs {
    /// The folder for the pages, one for each command
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

#[cfg(feature = "completions")]
pub(super) fn completions(args: &CompletionsArgs) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut definition(), "grudge", &mut script);
    grudge_reports::terminal::print(&String::from_utf8_lossy(&script));
    Ok(Exit::Valid)
}

#[cfg(feature = "completions")]
pub(super) fn man(args: &ManArgs) -> Result<Exit, Failure> {
    use anyhow::Context;

    let folder = &args.folder;
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(definition(), folder))
        .with_context(|| format!("cannot write the pages into {}", folder.display()))?;
    Ok(Exit::Valid)
}

#[cfg(feature = "completions")]
fn definition() -> clap::Command {
    <super::Cli as clap::CommandFactory>::command()
}

#[cfg(not(feature = "completions"))]
pub(super) fn completions(_: &CompletionsArgs) -> Result<Exit, Failure> {
    Err(Failure::left_out("the completions for shells", "completions"))
}

#[cfg(not(feature = "completions"))]
pub(super) fn man(_: &ManArgs) -> Result<Exit, Failure> {
    Err(Failure::left_out("the manual pages", "completions"))
}
