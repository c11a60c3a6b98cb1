//! The placeholders that have one value for the whole system: parameters, its release, and secrets.

use std::collections::BTreeMap;

use super::node_context::{Substitute, substitute_plain};
use super::{System, parameter, programs, shell};

impl System {
    /// Replaces them in a text. The value of a parameter may have any of the others.
    pub(super) fn fill_values(&self, text: &str, substitute: Substitute) -> String {
        let mut text = self.fill_parameters(text, substitute);

        if text.contains("{release:") {
            let version = self.release.as_ref().map(ToString::to_string).unwrap_or_default();
            text = substitute(&text, "{release:version}", &version);
            text = substitute(&text, "{release:folder}", &self.release_folder().unwrap_or_default().to_string_lossy());
        }

        if text.contains(programs::PLACEHOLDER) {
            text = substitute(&text, programs::PLACEHOLDER, &programs::folder().to_string_lossy());
        }

        self.secrets.fill(&text, substitute)
    }

    pub(super) fn fill_parameters(&self, text: &str, substitute: Substitute) -> String {
        let values = self.parameter_values().into_iter();
        values.fold(text.to_owned(), |text, (name, value)| substitute(&text, &parameter::placeholder(&name), &value.0))
    }

    /// Returns a command that runs outside the nodes, with these values and in the environment of its release.
    pub fn outside_command(&self, command: &[String]) -> Vec<String> {
        let line =
            shell::substitutes(command).zip(command).map(|(substitute, text)| self.fill_values(text, substitute));

        let variables = self.with_release_environment(BTreeMap::new());
        if variables.is_empty() || command.is_empty() {
            return line.collect();
        }

        let settings =
            variables.iter().map(|(name, value)| format!("{name}={}", self.fill_values(value, substitute_plain)));
        ["env".to_owned()].into_iter().chain(settings).chain(line).collect()
    }
}
