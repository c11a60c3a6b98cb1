//! Receipts as a run has recorded them.

use std::collections::{BTreeMap, BTreeSet};

use grudge_cluster::fault::targets::CLIENTS;
use grudge_cluster::fault::{NamedLink, Receipt};
use grudge_nemesis::row::InterruptedCall;
use grudge_store::json;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

/// A receipt from a history or from `results.json`.
///
/// It is decoded once, and written again as it was read. So nothing is lost of a receipt that another release has
/// written, and one that cannot be decoded leaves its run readable.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "Value")]
pub struct RecordedReceipt {
    decoded: Option<Receipt>,
    json: Value,
}

impl RecordedReceipt {
    /// Returns the receipt, unless its form is unknown to this release.
    #[must_use]
    pub fn decoded(&self) -> Option<&Receipt> {
        self.decoded.as_ref()
    }

    /// Returns it as it was recorded, with the number of its fault.
    #[must_use]
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Returns the names of the nodes or clients concerned. They are often readable where the evidence is not.
    pub fn nodes(&self) -> Vec<String> {
        match &self.decoded {
            Some(receipt) => receipt.nodes.clone(),
            None => json::from_value(&self.json["nodes"]).unwrap_or_default(),
        }
    }

    /// Returns the links that the fault has hit.
    pub fn links(&self) -> &[NamedLink] {
        self.decoded().map(|receipt| receipt.evidence.links()).unwrap_or_default()
    }

    /// Returns for each node the others to or from which its packets were dropped.
    pub fn lost_peers(&self) -> BTreeMap<&str, BTreeSet<&str>> {
        let mut peers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for link in self.links() {
            peers.entry(&link.from).or_default().insert(&link.to);
            peers.entry(&link.to).or_default().insert(&link.from);
        }

        peers
    }

    /// Returns true if the fault has hit links, and each of them has the clients at one end.
    pub fn cuts_only_clients(&self) -> bool {
        !self.links().is_empty() && self.links().iter().all(|link| link.from == CLIENTS || link.to == CLIENTS)
    }

    /// Returns the nodes that the fault has hit. Those of a partition are the ones that have lost the most peers.
    pub fn targets(&self) -> Vec<String> {
        let mut peers = self.lost_peers();
        peers.remove(CLIENTS);
        let Some(most) = peers.values().map(BTreeSet::len).max() else { return self.nodes() };
        peers.into_iter().filter(|(_, lost)| lost.len() == most).map(|(node, _)| node.to_owned()).collect()
    }

    /// Describes it in one line; one that cannot be decoded stays JSON.
    pub fn summary(&self) -> String {
        let summary = self.decoded().map_or_else(|| self.json.to_string(), Receipt::summary);
        match json::from_value::<InterruptedCall>(&self.json["held"]) {
            Ok(call) => format!("{call}: {summary}"),
            Err(_) => summary,
        }
    }
}

impl From<Value> for RecordedReceipt {
    fn from(json: Value) -> RecordedReceipt {
        RecordedReceipt { decoded: Receipt::from_json(&json), json }
    }
}

impl Serialize for RecordedReceipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::FaultSpan;

    /// Reads a partition with this receipt, and asserts that the receipt is written again unchanged.
    fn partition(receipt: Value) -> FaultSpan {
        let json =
            json!({ "kind": "partition", "drawn": "partition one", "start": 1.0, "end": 2.0, "receipt": receipt });
        let span = FaultSpan::deserialize(json).expect("any receipt can be read");

        let written = serde_json::to_value(&span).expect("a fault is plain data");
        assert_eq!(written.get("receipt"), Some(&receipt));
        span
    }

    #[test]
    fn the_node_that_lost_most_links_was_cut_off() {
        let measured = json!({ "links": { "passing": 10, "silent": ["n1→n2", "n3→n2"] } });
        let simulated = json!({ "simulated": "dropped n1→n2 n3→n2" });

        for evidence in [measured, simulated] {
            let span =
                partition(json!({ "evidence": evidence, "fault": 1, "nodes": ["n1", "n2", "n3"], "took_ms": 7.367 }));
            assert_eq!(span.in_words(), "n2 was partly cut off from 1.0 s to 2.0 s");
        }
    }

    #[test]
    fn a_partition_is_worded_by_its_links() {
        for (silent, words) in [
            (json!(["n1→n2", "n2→n1", "n1→n3", "n3→n1"]), "n1 was cut off from 1.0 s"),
            (json!(["n3→n1"]), "n1 and n3 were partitioned in one direction"),
            (json!(["clients→n1"]), "n1 was cut off from the clients"),
        ] {
            let evidence = json!({ "links": { "passing": 1, "silent": silent } });
            let span = partition(json!({ "evidence": evidence, "nodes": ["n1"], "took_ms": 1.0 }));
            assert!(span.in_words().starts_with(words), "{}", span.in_words());
        }
    }

    #[test]
    fn a_receipt_of_an_unknown_form_is_kept() {
        let span = partition(json!({ "evidence": { "unplugged": 3 }, "nodes": ["n3"], "took_ms": 1.0 }));
        assert_eq!(span.targets(), ["n3"]);

        let receipt = span.receipt.expect("the fault was in force");
        assert_eq!(receipt.decoded(), None);
        assert!(receipt.summary().contains("unplugged"));
    }

    #[test]
    fn a_fault_without_a_receipt_was_not_in_force() {
        assert!(!partition(Value::Null).was_in_force());
    }
}
