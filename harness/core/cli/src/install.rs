//! `grudge install`: puts releases of systems into the cache.

use std::path::Path;

use clap::Args;
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::quoted;
use grudge_testbed::spec;
use grudge_testbed::system::System;

const AFTER_HELP: &str = "\
Examples:
  grudge install etcd@3.5.1 postgres@12.3
  grudge install my-system.toml@2.0

The cache is $GRUDGE_CACHE, or else ~/.cache/grudge. The packages of this machine stay as they are.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct InstallArgs {
    /// Releases of built-in systems (see `grudge list releases`), or of systems that files describe; also the file of a
    /// system with an image
    #[arg(value_name = "SYSTEM@VERSION", required = true)]
    systems: Vec<String>,
}

pub(super) fn run(args: &InstallArgs) -> Result<Exit, Failure> {
    // A mistake in the last argument is reported before the first download.
    let systems = args.systems.iter().map(|word| released_system(word)).collect::<Result<Vec<_>, _>>()?;

    for system in systems {
        system.installation().install()?;
        for image in system.installation().images() {
            let root = image.unpacked().map(|image| image.root()).unwrap_or_default();
            terminal::print(&format!("{image}: {}\n", root.display()));
        }

        for version in system.releases().used() {
            for package in system.releases().packages_of(version) {
                terminal::print(&format!("{}@{version}: {}\n", system.name, package.folder().display()));
            }
        }
    }

    if let Some(first) = args.systems.first() {
        super::next_step::suggest("test it", &format!("test {}", quoted(first)));
    }
    Ok(Exit::Valid)
}

/// Returns the system that a word names, if that has a release with a source.
fn released_system(word: &str) -> Result<System, Failure> {
    let system = spec::open_system(word, Path::new(""))?.system()?;
    system.check_releases().map_err(|cause| system.unusable(cause))?;
    if system.releases().used().next().is_some() || system.has_images() {
        return Ok(system);
    }

    let cause = match system.releases().listed().last() {
        Some(newest) => format!("name a release, as in {word}@{newest}; `grudge list releases` has them all"),
        None => "its file has no `[[releases]]`; `grudge list systems` says how to install it".to_owned(),
    };
    Err(system.unusable(cause).into())
}
