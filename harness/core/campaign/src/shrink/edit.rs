//! The change that makes a candidate of a test. A shrinking tries the same change on ever smaller tests, and what has
//! ended the failure once mostly does so again.

use std::iter;

use grudge_testbed::spec::TestSpec;
use serde_json::Value;

#[derive(Debug, PartialEq)]
pub(super) struct Edit(Vec<Change>);

#[derive(Debug, PartialEq)]
enum Change {
    /// The key at this path gets a value, which is null if it is removed.
    Set { path: String, value: Value },
    /// The list at this path gets another length. It stays the same before the index `first`.
    Resize { path: String, first: usize, from: usize, to: usize },
}

impl Edit {
    pub(super) fn between(test: &TestSpec, candidate: &TestSpec) -> Edit {
        let [before, after] = [test, candidate].map(|it| serde_json::to_value(it).expect("a test can be written"));

        let mut edit = Edit(Vec::new());
        edit.compare(String::new(), &before, &after);
        edit
    }

    fn compare(&mut self, path: String, before: &Value, after: &Value) {
        match (before, after) {
            _ if before == after => {}
            (Value::Object(old), Value::Object(new)) => {
                for key in old.keys().chain(new.keys().filter(|key| !old.contains_key(*key))) {
                    self.compare(format!("{path}/{key}"), &before[key], &after[key]);
                }
            }
            (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
                for (index, (old, new)) in iter::zip(old, new).enumerate() {
                    self.compare(format!("{path}/{index}"), old, new);
                }
            }
            (Value::Array(old), Value::Array(new)) => {
                let first = iter::zip(old, new).take_while(|(old, new)| old == new).count();
                self.0.push(Change::Resize { path, first, from: old.len(), to: new.len() });
            }
            _ => self.0.push(Change::Set { path, value: after.clone() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example_test;

    fn with_holds(holds: &[&str]) -> TestSpec {
        let step = |hold| format!("when.calm = '1s'\nfault = 'kill:one'\nhold = '{hold}'");
        let script = holds.iter().map(|hold| toml::from_str(&step(hold)).expect("it is a step")).collect();
        TestSpec { script, ..example_test() }
    }

    fn edit(before: &[&str], after: &[&str]) -> Edit {
        Edit::between(&with_holds(before), &with_holds(after))
    }

    #[test]
    fn an_edit_stays_the_same_when_other_parts_of_its_test_change() {
        assert_eq!(edit(&["3s", "2s"], &["0s", "2s"]), edit(&["1s", "1s"], &["0s", "1s"]));
        assert_eq!(edit(&["3s", "2s"], &["3s"]), edit(&["1s", "0s"], &["1s"]));
    }

    #[test]
    fn the_same_change_of_another_step_is_another_edit() {
        assert_ne!(edit(&["3s", "2s"], &["0s", "2s"]), edit(&["3s", "2s"], &["3s", "0s"]));
        assert_ne!(edit(&["3s", "2s"], &["3s"]), edit(&["3s", "2s"], &["2s"]));
    }
}
