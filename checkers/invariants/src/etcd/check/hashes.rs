//! Two hashes of the same revisions are equal, at any node and any time. etcd's own check for corruption relies on that.

use std::collections::BTreeMap;

use super::call::Call;
use super::findings::{Anomaly, Finding, Findings, named};
use crate::etcd::{AdminRequest, Reply, Request};

pub(super) fn check<'c>(calls: &'c [Call<'c>], findings: &mut Findings) {
    let mut first_hashes = BTreeMap::new();

    for call in calls {
        // Revision 0 stands for the node's latest, which the answer does not tell for certain.
        let Request::Admin(AdminRequest::HashKv(revision @ 1..)) = call.request else { continue };
        let Some(Reply::Hash(got)) = call.answer().map(|answer| &answer.reply) else { continue };

        let (hash, first) = *first_hashes.entry([got.compacted, revision]).or_insert((got.hash, call));
        if hash != got.hash {
            let expected = format!("{} has {hash} for the same revisions", named(first));
            findings.add(Finding::new(Anomaly::DifferentHashes, call, expected).beside([first]));
        }
    }
}
