//! The Rust of `docs/own-protocol.md`.

use std::collections::BTreeMap;

use grudge::serde_json::Value;
use grudge::{Harness, Node, NodeId, Replica, Request};

use crate::shown_output::assert_shown;

pub(super) struct Push(BTreeMap<String, Value>);

impl Replica for Push {
    const NAME: &str = "push";

    type Message = (String, Value);
    type Record = (String, Value);
    type Timer = ();

    fn recover(_: &mut Node<'_, Push>, records: Vec<(String, Value)>) -> Result<Push, String> {
        Ok(Push(records.into_iter().collect()))
    }

    fn request(&mut self, node: &mut Node<'_, Push>, Request { id, f, key, value }: Request) {
        let old = self.0.get(&key).cloned().unwrap_or_default();
        let new = match f.as_str() {
            "read" => return node.succeed(id, old),
            "cas" if value[0] != old => return node.fail(id, "mismatch"),
            "cas" => value[1].clone(),
            _ => value,
        };

        for to in node.nodes() {
            node.send(to, &(key.clone(), new.clone()));
        }
        node.succeed(id, Value::Null);
    }

    fn receive(&mut self, node: &mut Node<'_, Push>, _: NodeId, (key, value): (String, Value)) {
        node.persist([(key.clone(), value.clone())]);
        self.0.insert(key, value);
    }

    fn timer(&mut self, _: &mut Node<'_, Push>, (): ()) {}
}

#[expect(dead_code, reason = "this binary has one harness for all its tests")]
fn harness() -> Harness {
    Harness::new().replica::<Push>()
}

#[test]
fn pushed_writes_are_not_linearizable() -> Result<(), grudge::Error> {
    let store = tempfile::tempdir()?;
    let run = grudge::simulate(["push", "--seed", "1", "--store", &*store.path().to_string_lossy()])?;
    assert_shown("own-protocol.md", "push", &run.to_string());
    Ok(())
}
