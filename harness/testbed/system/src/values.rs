//! The placeholders that have one value for the whole system: parameters, its release, and secrets.

use std::collections::BTreeMap;

use grudge_packages::Processor;

use super::node_context::{Substitute, substitute_plain};
use super::secrets::Secrets;
use super::{Parameters, Releases, System, programs, shell};

/// The values of those placeholders.
#[derive(Clone, Copy)]
pub struct Values<'a> {
    parameters: Parameters<'a>,
    releases: Releases<'a>,
    secrets: &'a Secrets,
}

impl<'a> Values<'a> {
    pub(super) fn of(system: &'a System) -> Values<'a> {
        Values { parameters: system.parameters(), releases: system.releases(), secrets: &system.secrets }
    }

    /// Replaces them in a text. The value of a parameter may have any of the others.
    pub(super) fn fill(self, text: &str, substitute: Substitute) -> String {
        let mut text = self.parameters.fill(text, substitute);

        if text.contains("{release:") {
            let version = self.releases.chosen().map(ToString::to_string).unwrap_or_default();
            text = substitute(&text, "{release:version}", &version);
            text = substitute(&text, "{release:processor}", &Processor::THIS.to_string());
            text = substitute(&text, "{release:folder}", &self.releases.folder().unwrap_or_default().to_string_lossy());
        }

        if text.contains(programs::PLACEHOLDER) {
            text = substitute(&text, programs::PLACEHOLDER, &programs::folder().to_string_lossy());
        }

        self.secrets.fill(&text, substitute)
    }

    /// Returns a command that runs outside the nodes, with these values and in the environment of the release.
    pub fn outside_command(self, command: &[String]) -> Vec<String> {
        let line = shell::substitutes(command).zip(command).map(|(substitute, text)| self.fill(text, substitute));

        let variables = self.releases.with_environment(BTreeMap::new());
        if variables.is_empty() || command.is_empty() {
            return line.collect();
        }

        let settings = variables.iter().map(|(name, value)| format!("{name}={}", self.fill(value, substitute_plain)));
        ["env".to_owned()].into_iter().chain(settings).chain(line).collect()
    }
}
