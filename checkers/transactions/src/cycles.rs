//! Finds the cycles of dependencies that isolation levels forbid, and a short example of each class.
//!
//! Each cycle lies within a strongly connected component. In each component, and for the orders from the weakest (data
//! alone) to the strongest (real time), the classes are looked for in restricted sets of dependencies, as in Elle
//! (Kingsbury and Alvaro 2020, section 6): write-write alone; with write-read; with exactly one read-write; with
//! several non-adjacent ones; any. Each search is a breadth-first one from the end of an edge back to its beginning.
//!
//! The set of levels ruled out does not depend on the effort of the searches. Components decide in linear time whether
//! there is a cycle of a set of dependencies, or one without adjacent read-writes. Only the choice among classes that
//! the same levels forbid, and the length of the example, depend on the effort, which is bounded by the number of edges
//! examined, never by time. In small components all edges are tried, and the cycles are the shortest.
//!
//! An *update* is a read-write by a reader that also wrote the object. Every level that forbids lost updates orders the
//! updater's write first, so there it counts as a write-write: a cycle with updates and at most one read-write is a
//! G-single. (With snapshots: of two writers of an object one sees the other; the updater did not see the other, so the
//! other saw it.)
//!
//! *Non-adjacent read-writes* are decided with two copies of each node, one for walks that arrive by a read-write and
//! one for all others; read-writes lead from the second copy to the first only. Each component of this graph contains a
//! closed walk without adjacent read-writes. If it visits both copies of a node, it can be split there. Both halves
//! cannot join two read-writes, since the walk would then have reached one copy by a read-write and left it by another,
//! so one half is a shorter walk of the same kind.

use std::collections::BTreeMap;

use grudge_checkers_history::by_number;
use rustc_hash::FxHashMap;

use super::anomaly::{Anomaly, Class, Scope};
use super::components::{components, part};
use super::dependencies::{Dependency, DependencyEdge, DependencySet, Graph};
use super::txn_store::{Txn, TxnRecord};
use super::walks::{EdgeBudget, WalkRule, WalkSearch};

/// Transactions of a cycle, each with its dependency to the next; the last one precedes the first.
pub(super) type Steps = Vec<(Txn, Dependency)>;

/// Number of components with an anomaly, and its shortest cycle.
#[derive(Debug)]
pub(super) struct FoundCycles {
    pub(super) components: usize,
    pub(super) shortest: Steps,
}

/// Write-write dependencies.
const WW: DependencySet = DependencySet::of(&[Dependency::Ww, Dependency::Onward]);
/// The same and write-read.
const WITH_READS: DependencySet = WW.and(DependencySet::of(&[Dependency::Wr]));
/// The same and updates, which count as write-writes where no update may be lost.
const WITH_UPDATES: DependencySet = WITH_READS.and(DependencySet::of(&[Dependency::Update]));
/// All dependencies of the data.
const DATA: DependencySet = WITH_UPDATES.and(DependencySet::of(&[Dependency::Rw]));
/// All dependencies.
pub(super) const ALL: DependencySet = DATA.and(DependencySet::of(&[Dependency::Process, Dependency::RealTime]));

/// Finds cycles of each class within these components of the whole graph.
pub(super) fn cycles(graph: &Graph, txns: &[TxnRecord], cyclic: &[Vec<u32>]) -> BTreeMap<Anomaly, FoundCycles> {
    let mut places = vec![u32::MAX; graph.nodes()];
    let mut seen = BTreeMap::new();
    for nodes in cyclic {
        let whole = part(graph, nodes, &mut places);
        let mut inner = vec![u32::MAX; nodes.len()];
        let mut reported: Vec<Class> = Vec::new();
        let is_large = whole.edges() > LARGE_COMPONENT;

        // Weaker orders come first, since an anomaly that rests on less rules out more levels.
        for (scope, added) in [
            (Scope::Data, DependencySet::of(&[])),
            (Scope::Process, DependencySet::of(&[Dependency::Process])),
            (Scope::RealTime, DependencySet::of(&[Dependency::Process, Dependency::RealTime])),
        ] {
            if is_large && !reported.is_empty() {
                break;
            }

            // With all dependencies the component is connected as a whole. With fewer it may fall apart.
            let parts = match scope {
                Scope::RealTime => vec![(0..nodes.len() as u32).collect()],
                Scope::Data | Scope::Process => components(&whole, DATA.and(added)).cyclic,
            };

            let mut found_here = Vec::new();
            for local in parts {
                let names: Vec<u32> = local.iter().map(|&node| nodes[node as usize]).collect();
                let graph = part(&whole, &local, &mut inner);
                let mut search = CycleSearch {
                    paths: WalkSearch::new(&graph, &names, txns.len()),
                    graph: &graph,
                    names: &names,
                    txns,
                    added,
                    is_large,
                    reported: &reported,
                    found: BTreeMap::new(),
                };

                search.run();
                found_here.extend(search.found.keys().map(|anomaly| anomaly.class()));
                count(&mut seen, search.found);
            }

            reported.extend(found_here);
        }
    }

    seen
}

/// Adds the cycles of one component to the totals, keeping the shortest example of each anomaly.
fn count(seen: &mut BTreeMap<Anomaly, FoundCycles>, found: BTreeMap<Anomaly, Steps>) {
    for (anomaly, steps) in found {
        match seen.get_mut(&anomaly) {
            None => {
                seen.insert(anomaly, FoundCycles { components: 1, shortest: steps });
            }
            Some(known) => {
                known.components += 1;
                if steps.len() < known.shortest.len() {
                    known.shortest = steps;
                }
            }
        }
    }
}

/// Search for cycles in one component.
struct CycleSearch<'g> {
    graph: &'g Graph,
    /// Numbers of the nodes in the whole graph.
    names: &'g [u32],
    txns: &'g [TxnRecord],
    /// Dependencies that count besides those of the data.
    added: DependencySet,
    is_large: bool,
    /// Classes that were found with fewer dependencies.
    reported: &'g [Class],
    paths: WalkSearch<'g>,
    found: BTreeMap<Anomaly, Steps>,
}

/// The search for one class of cycles.
struct SearchPlan {
    /// Edges to start from, the most promising first.
    edges: Vec<usize>,
    /// Rule for the walk back to the beginning of an edge.
    rule: WalkRule,
    /// True if the first edge is known to lie on a cycle.
    is_certain: bool,
}

impl CycleSearch<'_> {
    /// Searches for each class that has not been found yet.
    fn run(&mut self) {
        for class in [Class::G0, Class::G1c, Class::GSingle, Class::GNonadjacent, Class::G2Item] {
            if self.reported.contains(&class) || self.has(class) {
                continue;
            }
            if self.is_large && !self.found.is_empty() {
                break;
            }

            let plan = self.plan(class);
            self.search(class, plan);
        }
    }

    fn has(&self, class: Class) -> bool {
        self.length(class).is_some()
    }

    /// Returns the length of the shortest cycle found of a class.
    fn length(&self, class: Class) -> Option<usize> {
        self.found.iter().filter(|(found, _)| found.class() == class).map(|(_, steps)| steps.len()).min()
    }

    /// Plans the search for a class.
    fn plan(&self, class: Class) -> SearchPlan {
        let ww = WW.and(self.added);
        let with_reads = WITH_READS.and(self.added);
        let with_updates = WITH_UPDATES.and(self.added);
        let data = DATA.and(self.added);

        match class {
            Class::G0 => {
                SearchPlan { edges: self.on_cycle(ww, Dependency::Ww), rule: WalkRule::Any(ww), is_certain: true }
            }

            // Starting from a write-read makes sure that the cycle is no G0.
            Class::G1c => SearchPlan {
                edges: self.on_cycle(with_reads, Dependency::Wr),
                rule: WalkRule::Any(with_reads),
                is_certain: true,
            },

            // The walk back has no read-write, so the starting edge is the only possible one.
            Class::GSingle => {
                let mut edges = self.on_cycle(with_updates, Dependency::Update);
                let is_certain = !edges.is_empty();
                edges.extend(self.sort_backward(self.edges_of(Dependency::Rw)));
                SearchPlan { edges, rule: WalkRule::Any(with_updates), is_certain }
            }

            // Once a simpler class is known, the rule must exclude it, and then a cycle need not exist.
            Class::GNonadjacent => {
                let weaker = [Class::G0, Class::G1c, Class::GSingle];
                let is_reported = weaker.iter().any(|class| self.has(*class) || self.reported.contains(class));
                let rule = if is_reported { WalkRule::TwoNonAdjacent(data) } else { WalkRule::NonAdjacent(data) };
                let edges = self.sort_backward(self.non_adjacent(data));
                SearchPlan { edges, rule, is_certain: !is_reported }
            }

            // If there is no other class, every cycle is a G2-item.
            _ => {
                let is_reported = !self.found.is_empty() || !self.reported.is_empty();
                let rule = if is_reported { WalkRule::TwoAdjacent(data) } else { WalkRule::Any(data) };
                let edges = self.sort_backward(self.edges_of(Dependency::Rw));
                SearchPlan { edges, rule, is_certain: !is_reported }
            }
        }
    }

    /// Returns all edges, each after the node that it leaves.
    fn edges(&self) -> impl Iterator<Item = (u32, usize)> {
        (0..self.graph.nodes() as u32).flat_map(|node| self.graph.out(node).map(move |edge| (node, edge)))
    }

    fn edges_of(&self, relation: Dependency) -> Vec<(u32, usize)> {
        self.edges().filter(|&(_, edge)| self.graph.relation(edge) == relation).collect()
    }

    /// Returns the edges of one dependency that lie on a cycle of a set of dependencies.
    fn on_cycle(&self, relations: DependencySet, relation: Dependency) -> Vec<usize> {
        let component = membership(self.graph.nodes(), &components(self.graph, relations).cyclic);
        let same = |from: u32, edge: usize| {
            let one = component[from as usize];
            one != 0 && one == component[self.graph.target(edge) as usize]
        };
        self.edges_of(relation).into_iter().filter(|&(from, edge)| same(from, edge)).map(|(_, edge)| edge).collect()
    }

    /// Returns the read-writes that lie on a closed walk without adjacent read-writes.
    fn non_adjacent(&self, relations: DependencySet) -> Vec<(u32, usize)> {
        let copy = |node: u32, after_rw: bool| 2 * node + u32::from(after_rw);
        let mut edges = Vec::new();
        for (node, edge) in self.edges() {
            let to = self.graph.target(edge);
            let relation = self.graph.relation(edge);
            if !relations.has(relation) {
                continue;
            }

            match relation {
                // A read-write may not follow another one.
                Dependency::Rw => edges.push((copy(node, false), copy(to, true))),

                // Leaving a hub continues the edge that entered it.
                Dependency::Onward => {
                    edges.push((copy(node, false), copy(to, false)));
                    edges.push((copy(node, true), copy(to, true)));
                }

                _ => {
                    edges.push((copy(node, false), copy(to, false)));
                    edges.push((copy(node, true), copy(to, false)));
                }
            }
        }

        // The copies encode the rule, so the dependency of these edges no longer matters.
        let edges: Vec<DependencyEdge> =
            edges.into_iter().map(|(from, to)| DependencyEdge { from, to, relation: Dependency::Rw }).collect();
        let twice = Graph::new(2 * self.graph.nodes(), &edges);
        let component = membership(twice.nodes(), &components(&twice, DATA).cyclic);

        // An edge lies on a closed walk if both its ends are in one component.
        let mut on_walk = self.edges_of(Dependency::Rw);
        on_walk.retain(|&(from, edge)| {
            let one = component[copy(from, false) as usize];
            one != 0 && one == component[copy(self.graph.target(edge), true) as usize]
        });

        on_walk
    }

    /// Sorts edges by how far they go back in time: most dependencies go forward, and a cycle has to come back.
    fn sort_backward(&self, mut edges: Vec<(u32, usize)>) -> Vec<usize> {
        let call = |node: u32| self.txns.get(self.names[node as usize] as usize).map_or(u32::MAX, |txn| txn.call);
        by_number::sort(&mut edges, |&(from, edge)| i64::from(call(self.graph.target(edge))) - i64::from(call(from)));
        edges.into_iter().map(|(_, edge)| edge).collect()
    }

    /// Tries the edges with growing effort, limited by a share of the total per round, until one lies on a cycle; the
    /// remaining edges are tried with the same effort to find the shortest.
    fn search(&mut self, class: Class, plan: SearchPlan) {
        let SearchPlan { edges, rule, is_certain } = plan;
        let share = (4 * self.graph.edges() + EXTRA_EDGES) / EDGES_PER_START.len();
        let mut open: Vec<usize> = edges.clone();

        for effort in EDGES_PER_START {
            let mut left = share;
            let mut tried = 0;
            let mut next = Vec::new();

            for &edge in &open {
                if left == 0 {
                    break;
                }

                let mut budget = EdgeBudget::of(effort.min(left));
                let walk = self.paths.shortest_through(edge, rule, &mut budget);
                left -= budget.spent();
                tried += 1;

                match walk {
                    Some(walk) => self.split(&walk),
                    // The budget ran out before the edge was decided, so it gets more in the next round.
                    None if budget.is_exhausted() => next.push(edge),
                    None => {}
                }

                // No cycle is shorter than two transactions.
                if self.length(class) == Some(2) {
                    return;
                }
            }

            next.extend_from_slice(&open[tried..]);
            if self.has(class) || next.is_empty() {
                break;
            }
            open = next;
        }

        // The levels ruled out must not depend on the effort: a cycle that is known to exist is found at any cost.
        if let Some(&edge) = edges.first().filter(|_| is_certain && self.found.is_empty()) {
            let walk = self.paths.shortest_through(edge, rule, &mut EdgeBudget::of(usize::MAX));
            self.split(&walk.expect("both ends of the edge are in one component"));
        }
    }

    /// Splits a closed walk at repeated nodes and records each cycle.
    fn split(&mut self, walk: &[(u32, Dependency)]) {
        let mut open: Vec<(u32, Dependency)> = Vec::new();
        let mut places: FxHashMap<u32, usize> = FxHashMap::default();
        for &(node, relation) in walk {
            if let Some(&start) = places.get(&node) {
                let cycle = open.split_off(start);
                cycle.iter().for_each(|(node, _)| {
                    places.remove(node);
                });
                self.record(&cycle);
            }

            places.insert(node, open.len());
            open.push((node, relation));
        }

        self.record(&open);
    }

    /// Keeps a cycle if it is the shortest of its anomaly.
    fn record(&mut self, cycle: &[(u32, Dependency)]) {
        // Hubs are no transactions: the edge into the first hub stands for the whole path.
        let named = cycle.iter().map(|&(node, relation)| (self.names[node as usize], relation));
        let steps: Steps = named.filter(|&(_, relation)| relation != Dependency::Onward).collect();
        let anomaly = classify(&steps);
        if self.reported.contains(&anomaly.class()) {
            return;
        }

        if self.found.get(&anomaly).is_none_or(|known| known.len() > steps.len()) {
            self.found.insert(anomaly, steps);
        }
    }
}

/// Number of edges from which a component's search ends with the first class found. Classes are tried in the order of
/// the levels that they rule out, so later ones add nothing.
const LARGE_COMPONENT: usize = 200_000;

/// Edges examined for one class, besides four times the edges of the component.
const EXTRA_EDGES: usize = 1 << 20;
/// Edges examined for one starting edge, in each round.
const EDGES_PER_START: [usize; 5] = [1 << 6, 1 << 10, 1 << 14, 1 << 18, usize::MAX];

/// Returns the component number of each node, from 1; 0 for nodes on no cycle.
fn membership(nodes: usize, cyclic: &[Vec<u32>]) -> Vec<u32> {
    let mut component = vec![0; nodes];
    for (number, nodes) in (1..).zip(cyclic) {
        nodes.iter().for_each(|&node| component[node as usize] = number);
    }
    component
}

/// Classifies a cycle.
fn classify(steps: &Steps) -> Anomaly {
    let has = |wanted: Dependency| steps.iter().any(|&(_, relation)| relation == wanted);
    let scope = match (has(Dependency::RealTime), has(Dependency::Process)) {
        (true, _) => Scope::RealTime,
        (false, true) => Scope::Process,
        (false, false) => Scope::Data,
    };

    // The class depends on the number of read-writes and on whether two are adjacent. Updates count as write-writes,
    // except that a cycle needs one of them as its read-write if it has no other.
    let read_writes: Vec<usize> = (0..steps.len()).filter(|&at| steps[at].1 == Dependency::Rw).collect();
    let precedes_read_write = |at: &usize| steps[(at + 1) % steps.len()].1 == Dependency::Rw;
    let class = match read_writes.len() {
        0 if has(Dependency::Update) => Class::GSingle,
        0 if has(Dependency::Wr) => Class::G1c,
        0 => Class::G0,
        1 => Class::GSingle,
        _ if read_writes.iter().any(precedes_read_write) => Class::G2Item,
        _ => Class::GNonadjacent,
    };

    Anomaly::new(class, scope)
}
