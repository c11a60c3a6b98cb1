use rand::SeedableRng;

use super::*;
use crate::fault::{ClientFault, ClientTrouble, Fault, KillFault, PartitionFault};

fn names(count: usize) -> Vec<String> {
    (1..=count).map(|id| format!("n{id}")).collect()
}

fn rng() -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(1)
}

fn view<'a>(names: &'a [String], leader: Option<usize>, running: &'a [usize]) -> ClusterView<'a> {
    ClusterView { names, roles: &[], leader, running, clients: ClientCandidates::default() }
}

/// Returns the links that a shape cuts if the last node leads.
fn cut(shape: &PartitionShape, count: usize, seed: u64) -> Links {
    let names = names(count);
    let resolved = shape.resolve(&view(&names, Some(count - 1), &[]), &mut ChaCha8Rng::seed_from_u64(seed));
    let resolved = resolved.unwrap_or_else(|error| panic!("{shape} of {count} nodes, seed {seed}: {error}"));
    resolved.links().expect("a shape resolves to links").clone()
}

/// Returns the nodes from which each node still receives packets, itself included.
fn received(links: &Links, count: usize) -> Vec<BTreeSet<usize>> {
    (0..count).map(|to| (0..count).filter(|from| !links.contains(&(*from, to))).collect()).collect()
}

#[test]
fn in_a_ring_each_node_sees_another_majority() {
    for count in 3..=9 {
        for seed in 0..20 {
            let views = received(&cut(&PartitionShape::MajoritiesRing, count, seed), count);
            for (node, view) in views.iter().enumerate() {
                assert_eq!(view.len(), count / 2 + 1, "{count} nodes, seed {seed}: view of {node}");
                assert!(view.contains(&node), "{count} nodes, seed {seed}: {node} sees itself");
            }

            let distinct: BTreeSet<_> = views.iter().collect();
            assert_eq!(distinct.len(), count, "{count} nodes, seed {seed}: no two views are equal");
        }
    }
}

#[test]
fn symmetric_shapes_cut_both_directions() {
    use PartitionShape::{Bridge, Halves, Leader, Minority, One};
    for shape in [Halves, One, Bridge, Leader, Minority] {
        for seed in 0..20 {
            let links = cut(&shape, 5, seed);
            let back: Links = links.iter().map(|(from, to)| (*to, *from)).collect();
            assert_eq!(links, back, "{shape}, seed {seed}");
        }
    }
}

#[test]
fn one_way_cuts_one_direction_only() {
    for seed in 0..20 {
        let links = cut(&PartitionShape::OneWay, 5, seed);
        assert_eq!(links.len(), 6, "seed {seed}: two and three nodes");
        assert!(links.iter().all(|(from, to)| !links.contains(&(*to, *from))), "seed {seed}");
    }
}

#[test]
fn a_mute_leader_receives_packets_and_sends_none() {
    let received = received(&cut(&PartitionShape::LeaderMute, 5, 3), 5);
    assert_eq!(received[4].len(), 5, "the leader");
    assert!(received[..4].iter().all(|from| from.len() == 4 && !from.contains(&4)), "{received:?}");
}

#[test]
fn the_sides_of_a_partition_have_the_right_sizes() {
    for seed in 0..20 {
        let smaller = |shape: &PartitionShape| received(&cut(shape, 5, seed), 5).iter().map(BTreeSet::len).min();
        assert_eq!(smaller(&PartitionShape::Halves), Some(2), "seed {seed}");
        assert_eq!(smaller(&PartitionShape::One), Some(1), "seed {seed}");
        assert!(smaller(&PartitionShape::Minority) <= Some(2), "seed {seed}");

        let bridge = received(&cut(&PartitionShape::Bridge, 5, seed), 5);
        let mut seen: Vec<_> = bridge.iter().map(BTreeSet::len).collect();
        seen.sort_unstable();
        assert_eq!(seen, [3, 3, 3, 3, 5], "seed {seed}");
    }
}

#[test]
fn the_leader_can_be_cut_off_from_clients_only() {
    let links = cut(&PartitionShape::LeaderFromClients, 5, 3);
    assert_eq!(links, Links::from([(4, 5), (5, 4)]));
    let exact = PartitionShape::of(&links, &names(5));
    assert_eq!(exact.to_string(), "n5→clients, clients→n5");
    assert_eq!(cut(&exact, 5, 0), links);
}

#[test]
fn an_exact_shape_cuts_the_same_links_again() {
    for seed in 0..20 {
        let links = cut(&PartitionShape::MajoritiesRing, 5, seed);
        assert_eq!(cut(&PartitionShape::of(&links, &names(5)), 5, 0), links, "seed {seed}");
    }
}

#[test]
fn a_fault_at_its_trigger_hits_the_node_that_reached_it() {
    let names = names(3);
    let view = view(&names, None, &[0, 1, 2]);
    let resolve = |fault: &Fault| fault.resolve(&view, &mut rng());
    let kill = Fault::from(KillFault(Targets::AtTrigger));
    let partition = Fault::from(PartitionFault(PartitionShape::AtTrigger));

    for fault in [&kill, &partition] {
        assert_eq!(resolve(fault), Err(NO_TRIGGER.to_owned()));
    }

    let kill = kill.at_node("n2");
    let killed = resolve(&kill).expect("n2 runs");
    assert_eq!((&killed, kill.exactly(&killed, &names)), (&Resolved::Nodes(vec![1]), kill.clone()));

    let isolated = Resolved::Links(Links::from([(0, 1), (1, 0), (1, 2), (2, 1)]));
    let partition = partition.at_node("n2");
    assert_eq!(resolve(&partition), Ok(isolated.clone()));
    assert_eq!(resolve(&partition.exactly(&isolated, &names)), Ok(isolated));
}

#[test]
fn only_running_nodes_are_targets() {
    let names = names(5);
    let view = view(&names, Some(2), &[0, 2, 4]);
    let resolve = |targets: Targets| targets.resolve(&view, &mut rng()).map(|hit| hit.nodes().to_vec());
    assert_eq!(resolve(Targets::All), Ok(vec![0, 2, 4]));
    assert_eq!(resolve(Targets::Leader), Ok(vec![2]));
    assert_eq!(resolve(Targets::Followers), Ok(vec![0, 4]));
    assert_eq!(resolve(Targets::Minority).map(|nodes| nodes.len()), Ok(2));
    assert_eq!(resolve(Targets::Majority).map(|nodes| nodes.len()), Ok(3));
    assert_eq!(resolve(Targets::Nodes(vec!["n2".into()])), Err("n2 is not running at the moment".into()));

    let unknown = Err("unknown node `n9`; the nodes are n1, n2, n3, n4, n5".into());
    assert_eq!(resolve(Targets::Nodes(vec!["n9".into()])), unknown);
}

#[test]
fn client_faults_hit_clients_without_a_fault() {
    let names = names(3);
    let clients = ClientCandidates { free: vec![0, 2, 5], holder: Some(5) };
    let view = ClusterView { clients, ..view(&names, None, &[]) };
    let fault = |targets| Fault::from(ClientFault { targets, trouble: ClientTrouble::Pause });
    let resolve = |targets| fault(targets).resolve(&view, &mut rng());

    assert_eq!(resolve(ClientTargets::All), Ok(Resolved::Clients(vec![0, 2, 5])));
    assert_eq!(resolve(ClientTargets::Numbers(vec![2, 0])), Ok(Resolved::Clients(vec![0, 2])));
    let error = resolve(ClientTargets::Numbers(vec![1])).expect_err("client 1 has a fault");
    assert!(error.contains("client 1 is not running"), "{error}");

    let holder = resolve(ClientTargets::Holder).expect("client 5 holds a lock");
    let exact = fault(ClientTargets::Holder).exactly(&holder, &names);
    assert_eq!(exact, fault(ClientTargets::Numbers(vec![5])));

    let no_holder = ClusterView { clients: ClientCandidates { holder: None, ..view.clients.clone() }, ..view };
    let error = ClientTargets::Holder.resolve(&no_holder, &mut rng()).expect_err("no client holds a lock");
    assert!(error.contains("holds a lock"), "{error}");
}

#[test]
fn the_leader_cannot_be_a_target_while_there_is_none() {
    let names = names(3);
    let view = view(&names, None, &[0, 1, 2]);
    assert!(PartitionShape::Leader.resolve(&view, &mut rng()).is_err());
    assert!(Targets::Leader.resolve(&view, &mut rng()).is_err());
}

#[test]
fn a_leader_that_is_cut_off_is_no_target_once_it_has_a_successor() {
    let isolation = Resolved::Links(Links::from([(0, 1), (1, 0), (0, 2), (2, 0)]));
    for seed in 0..20 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        assert_eq!(choose_leader(&[0, 2], [&isolation].into_iter(), rng), Some(2), "seed {seed}");
        assert_eq!(choose_leader(&[0], [&isolation].into_iter(), rng), Some(0), "seed {seed}");
    }
}
