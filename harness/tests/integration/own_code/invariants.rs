//! A replica of a user that states an invariant.

use std::collections::BTreeMap;

use grudge::serde_json::Value;
use grudge::{Error, Node, NodeId, Replica, Request, Verdict};

use super::campaigns::in_store;

const OWNER: NodeId = NodeId(1);

/// Registers that one node has for all.
pub(super) struct Owned {
    values: BTreeMap<String, Value>,
}

impl Replica for Owned {
    const NAME: &str = "owned";
    const BUGS: &[(&str, &str)] = &[("keeps-copy", "A node keeps a value that it passes on")];

    type Message = ();
    type Record = ();
    type Timer = ();

    fn recover(_: &mut Node<'_, Owned>, _: Vec<()>) -> Result<Owned, String> {
        Ok(Owned { values: BTreeMap::new() })
    }

    fn request(&mut self, node: &mut Node<'_, Owned>, request: Request) {
        if node.id() != OWNER {
            if node.has_bug("keeps-copy") {
                self.values.insert(request.key.clone(), request.value.clone());
            }
            return node.forward(OWNER, request);
        }

        let Request { id, f, key, value } = request;
        let stored = self.values.entry(key).or_default();
        match f.as_str() {
            "read" => return node.succeed(id, stored.clone()),
            "cas" if value[0] != *stored => return node.fail(id, "mismatch"),
            "cas" => *stored = value[1].clone(),
            _ => *stored = value,
        }
        node.succeed(id, Value::Null);
    }

    fn receive(&mut self, _: &mut Node<'_, Owned>, _: NodeId, (): ()) {}

    fn timer(&mut self, _: &mut Node<'_, Owned>, (): ()) {}

    fn check_invariants(&self, cluster: &[&Owned]) -> Result<(), &'static str> {
        let holders = cluster.iter().filter(|other| !other.values.is_empty()).count();
        if self.values.is_empty() || holders == 1 { Ok(()) } else { Err("only one node has values") }
    }
}

#[test]
fn a_broken_invariant_is_found_although_no_client_sees_it() -> Result<(), Error> {
    let store = tempfile::tempdir()?;
    let simulate =
        |options: &str| grudge::simulate(in_store(&store, &format!("owned --faults none --time 3s --seed 1{options}")));

    assert_eq!(simulate("")?.verdict, Verdict::Valid);

    let run = simulate(" --bug keeps-copy")?;
    assert!(matches!(&run.verdict, Verdict::Invalid { witness } if witness.reason.contains("only one node")), "{run}");
    Ok(())
}
