//! `grudge completions` and `grudge man`: shell completions and manual pages for packages, generated from the command
//! line's definition.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, CommandFactory as _};
use clap_complete::Shell;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};

use super::Cli;

const EXAMPLES: &str = "\
Examples:
  source <(grudge completions bash)
  grudge completions fish > ~/.config/fish/completions/grudge.fish";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

#[derive(Debug, Args)]
pub(super) struct ManArgs {
    /// The folder for the pages, one for each command
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub(super) fn completions(args: &CompletionsArgs) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "grudge", &mut script);
    terminal::print(&String::from_utf8_lossy(&script));
    Ok(Exit::Valid)
}

pub(super) fn man(args: &ManArgs) -> Result<Exit, Failure> {
    let folder = &args.folder;
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), folder))
        .with_context(|| format!("cannot write the pages into {}", folder.display()))?;
    Ok(Exit::Valid)
}
