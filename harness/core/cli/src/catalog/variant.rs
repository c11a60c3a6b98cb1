//! The variant of a test: the choices that change what its system does, or what it has to keep.

use std::collections::HashMap;
use std::sync::Mutex;

use grudge_testbed::console::names::value_name;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::{ParameterValues, SystemRef};

/// Names variants. Only its system knows which parameters are secrets, and finding them takes long, so each variant
/// of a system is named once for all its runs.
#[derive(Default)]
pub(super) struct VariantNames {
    /// By their names with the secrets.
    known: Mutex<HashMap<String, Vec<KnownName>>>,
}

struct KnownName {
    system: SystemRef,
    without_secrets: String,
}

impl VariantNames {
    pub(super) fn of(&self, spec: &TestSpec) -> String {
        let with_secrets = name(spec, &spec.parameters);
        if spec.parameters.is_empty() {
            return with_secrets;
        }

        let mut all = self.known.lock().expect("no holder panics");
        let names = all.entry(with_secrets).or_default();
        if let Some(known) = names.iter().find(|known| known.system == spec.system) {
            return known.without_secrets.clone();
        }

        let mut parameters = spec.parameters.clone();
        if let Ok(test) = spec.resolved() {
            test.system().publication().hide_secrets_in(&mut parameters);
        }

        let without_secrets = name(spec, &parameters);
        names.push(KnownName { system: spec.system.clone(), without_secrets: without_secrets.clone() });
        without_secrets
    }
}

fn name(spec: &TestSpec, parameters: &ParameterValues) -> String {
    let mut choices: Vec<String> = parameters.iter().map(|(name, value)| format!("{name}={}", value.0)).collect();
    choices.extend(spec.bugs.iter().map(|bug| format!("bug {}", value_name(bug))));
    choices.extend(spec.upgrade_to.as_ref().map(|release| format!("upgrade to {release}")));
    choices.extend(spec.isolation.map(|level| format!("isolation {level}")));
    choices.extend(spec.consistency.map(|level| format!("consistency {level}")));

    if spec.local_reads {
        choices.push("local reads".to_owned());
    }
    if spec.misuse {
        choices.push("misuse".to_owned());
    }
    choices.join(", ")
}
