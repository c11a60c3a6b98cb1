//! The nodes of an application under the names of their services. Histories and folders call them `n1`, `n2` and so on.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use grudge_testbed::system::NamedRole;
use regex_lite::{Captures, Regex};

use crate::Results;

/// A text in backticks or quotes, or a path, which are left as they are, or else the name of a node.
static QUOTED_OR_NODE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"`[^`]*`|"[^"]*"|\S*/\S*|\bn\d+\b"#).expect("the pattern is valid"));

/// The services of a run. Only a system whose roles have counts has any, as that of a Compose file does.
#[derive(Default)]
pub(crate) struct ServiceNames {
    services: Vec<NamedRole>,
}

impl ServiceNames {
    pub(crate) fn of(results: &Results) -> ServiceNames {
        let Some(system) = results.spec.system.known() else { return ServiceNames::default() };
        let Some(size) = system.roles.fixed_size() else { return ServiceNames::default() };

        let mut services = system.roles.named(size);
        services.retain(|service| !service.nodes.is_empty());
        ServiceNames { services }
    }

    /// Says which nodes each service has: `db: n2; web: n1`.
    pub(crate) fn legend(&self) -> Option<String> {
        let entry = |service: &NamedRole| format!("{}: {}", service.name, service.node_names().join(", "));
        let entries: Vec<String> = self.services.iter().map(entry).collect();

        if entries.is_empty() { None } else { Some(entries.join("; ")) }
    }

    /// Replaces the names of nodes in a sentence. The nodes of one service are numbered as Compose numbers containers.
    pub(crate) fn apply(&self, sentence: &str) -> String {
        let mut names = BTreeMap::new();
        for service in &self.services {
            for (node, number) in service.node_names().into_iter().zip(1..) {
                let suffix = if service.nodes.len() == 1 { String::new() } else { format!("-{number}") };
                names.insert(node, format!("{}{suffix}", service.name));
            }
        }

        let renamed = |found: &Captures<'_>| names.get(&found[0]).map_or(&found[0], String::as_str).to_owned();
        QUOTED_OR_NODE.replace_all(sentence, renamed).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_get_the_names_of_their_services_but_values_and_paths_do_not() {
        let service = |name: &str, nodes| NamedRole { name: name.to_owned(), nodes, is_group: false };
        let names = ServiceNames { services: vec![service("db", vec![0]), service("web", vec![1, 2])] };

        let sentence = names.apply("n3 read `n1` at n1, not n10; see nodes/n1/log");
        assert_eq!(sentence, "web-2 read `n1` at db, not n10; see nodes/n1/log");
    }
}
