//! Finds the drawn settings with which a system does not start, such as a parameter that its release does not know yet.

use std::fmt;

use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::ParameterValue;

use super::coverage::{Coverage, assignment};
use super::space::SearchSpace;

/// So many tests with a setting must fail to start, and none succeed, before it is given up. One may have been bad luck.
const MAX_FAILED_STARTS: usize = 2;

/// For each test whose cluster did not start, the setting that is suspected.
#[derive(Default)]
pub(super) struct FailedStarts(Vec<Setting>);

/// A way in which the cluster of a drawn test differs from the usual one.
#[derive(Clone, PartialEq)]
enum Setting {
    Nodes(usize),
    Parameter { name: String, value: ParameterValue },
}

impl FailedStarts {
    /// Notes a test whose cluster did not start, and takes a setting that is hopeless out of the search.
    pub(super) fn add(&mut self, spec: &TestSpec, coverage: &Coverage, space: &mut SearchSpace) {
        let mut untested = Setting::drawn_for(spec, space);
        untested.retain(|setting| !setting.has_worked(coverage));

        // Of several, any one may be the cause.
        let [suspect] = &untested[..] else { return };
        self.0.push(suspect.clone());

        if self.0.iter().filter(|earlier| *earlier == suspect).count() >= MAX_FAILED_STARTS {
            tracing::warn!("the system does not start with {suspect}, which is left out of the search");
            suspect.remove_from(space);
            space.leave_out(vec![suspect.to_string()], "the system does not start with this setting");
        }
    }
}

impl Setting {
    /// Returns those of a test that the search has drawn, and could draw again.
    fn drawn_for(spec: &TestSpec, space: &SearchSpace) -> Vec<Setting> {
        let mut settings = Vec::new();
        if spec.nodes != space.base().nodes && space.nodes.iter().any(|(nodes, _)| *nodes == spec.nodes) {
            settings.push(Setting::Nodes(spec.nodes));
        }

        for (name, value) in &spec.parameters {
            if space.parameters.get(name).is_some_and(|values| values.contains(value)) {
                settings.push(Setting::Parameter { name: name.clone(), value: value.clone() });
            }
        }
        settings
    }

    fn has_worked(&self, coverage: &Coverage) -> bool {
        match self {
            Setting::Nodes(nodes) => coverage.nodes.contains_key(nodes),
            Setting::Parameter { name, value } => coverage.parameters.contains_key(&assignment(name, value)),
        }
    }

    fn remove_from(&self, space: &mut SearchSpace) {
        match self {
            Setting::Nodes(nodes) => space.nodes.retain(|(other, _)| other != nodes),
            Setting::Parameter { name, value } => {
                space.parameters.entry(name.clone()).and_modify(|values| values.retain(|other| other != value));
            }
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Setting::Nodes(nodes) => write!(f, "{nodes} nodes"),
            Setting::Parameter { name, value } => f.write_str(&assignment(name, value)),
        }
    }
}
