//! Tests of removing and re-adding members, on a real etcd.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use grudge::cluster::{Cluster, ClusterSpec, Node};
use grudge::fault::{Evidence, Fault, FaultError, InjectedFault, MemberFault, Targets};
use grudge::system::System;
use grudge_testbed::client_binding;
use grudge_workloads::client::{Membership, Target};
use grudge_workloads::registry;
use grudge_workloads::workload::Options;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Generous enough for a loaded machine. A passing test never waits this long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts three etcd nodes, or skips the test if etcd is not installed.
async fn etcd_cluster(dir: &Path) -> Option<Cluster> {
    let system = System::named("etcd").expect("the system is built in");
    if let Err(missing) = system.installation().check() {
        grudge_testing::skip("etcd", missing);
        return None;
    }

    let options = Options { seed: 1, workers: 1, time: Duration::from_secs(1), ..Options::default() };
    let workload = registry::find("register", client_binding(&system), &options).expect("etcd has registers");
    let spec = ClusterSpec {
        patience: system.patience,
        system,
        nodes: 3,
        dir: dir.to_owned(),
        bugs: Vec::new(),
        seed: 1,
        env: BTreeMap::new(),
        connect: workload.connect,
        prepare: BTreeSet::new(),
    };
    Some(Cluster::up(spec).await.expect("etcd comes up"))
}

fn membership() -> Arc<dyn Membership> {
    registry::Protocol::Etcd.membership().expect("etcd supports membership changes")
}

fn target(node: &Node, timeout: Duration) -> Target {
    Target::new(node.name.clone(), node.client_address, timeout)
}

async fn remove(cluster: &Cluster, name: &str) -> InjectedFault {
    let fault = Fault::Member(MemberFault(Targets::Nodes(vec![name.to_owned()])));
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    cluster.start(&fault, rng).await.unwrap_or_else(|error| panic!("{fault}: {error}"))
}

fn members(evidence: &Evidence) -> &[String] {
    match evidence {
        Evidence::Members(members) => members,
        other => panic!("expected a member list, found {other:?}"),
    }
}

pub async fn removed_and_back() {
    let dir = tempfile::tempdir().expect("a folder for the test");
    let Some(cluster) = etcd_cluster(dir.path()).await else { return };
    let before = membership().members(&target(&cluster.nodes()[0], TIMEOUT)).await.expect("n1 answers");
    let old =
        before.iter().find(|member| member.peer.ip() == cluster.nodes()[2].address).expect("n3 is one of them").id;

    let active = remove(&cluster, "n3").await;
    assert_eq!(members(&active.receipt.evidence).len(), 2, "{:?}", active.receipt);
    let again = cluster.start(&Fault::Member(MemberFault(Targets::One)), &mut ChaCha8Rng::seed_from_u64(1)).await;
    assert!(matches!(again, Err(FaultError::Inapplicable(_))), "one at a time: {again:?}");

    let receipt = cluster.stop(active).await.expect("it comes back");
    let now = members(&receipt.evidence);
    assert_eq!(now.len(), 3, "{receipt:?}");
    assert!(now.iter().all(|member| !member.starts_with(&format!("{old:x} "))), "it is a new member: {receipt:?}");
    assert!(cluster.crashes().is_empty(), "{:?}", cluster.crashes());
    cluster.down().await;
}

pub async fn added_by_another() {
    let dir = tempfile::tempdir().expect("a folder for the test");
    let Some(cluster) = etcd_cluster(dir.path()).await else { return };
    let active = remove(&cluster, "n2").await;
    let peer = SocketAddr::new(cluster.nodes()[1].address, 2380);
    let membership = membership();
    let other = target(&cluster.nodes()[0], Duration::from_secs(1));
    let deadline = Instant::now() + TIMEOUT;

    while !membership.members(&other).await.is_ok_and(|members| members.iter().any(|member| member.peer == peer)) {
        assert!(Instant::now() < deadline, "the two remaining members did not add n2");
        // The call fails while the remaining members elect a leader, so it is repeated.
        let _ = membership.add(&other, peer).await;
    }

    let error = cluster.stop(active).await.expect_err("the fault ended early, so it has no receipt");
    assert!(matches!(error, FaultError::NoReceipt { .. }), "{error}");
    assert!(error.to_string().contains("lists it as a member again"), "{error}");
    cluster.down().await;
}
