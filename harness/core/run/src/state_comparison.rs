//! Compares the nodes of a system whose file has a `[state]`, from the beginning of a run to its end.
//!
//! Replicas of one state machine that have applied the same entries have the same state. Clients may never notice that
//! two differ, since the next write of a key hides it, or since they only read from the leader.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use grudge_linux::tasks::{self, join_all};
use grudge_testbed::cluster::NodeObserver;
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::fault::FaultKind;
use grudge_testbed::finding::CheckId;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::System;
use grudge_workloads::check::CheckRecord;
use grudge_workloads::client::{NodeState, StateQuery, Target};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::runner::check_outcome::CheckOutcome;

/// The pause between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(250);
/// The most rounds at the end of a run, in which nodes that lag behind can catch up.
const MAX_LAST_ROUNDS: u32 = 8;
/// So many of the latest positions are remembered, for the nodes that lag behind.
const MAX_POSITIONS: usize = 10_000;
/// The most characters of a position or a digest in a sentence.
const MAX_SHOWN_CHARS: usize = 80;

/// After these faults, a correct system may use a position a second time.
const REWINDING_FAULTS: [FaultKind; 3] = [FaultKind::Wipe, FaultKind::Restore, FaultKind::File];

/// The questions to the nodes of a run.
pub(crate) struct StateComparison {
    end: oneshot::Sender<()>,
    task: JoinHandle<Answers>,
}

/// A node that is asked.
struct Replica {
    target: Target,
    /// The nodes of different groups, such as shards, have different states.
    group: Option<String>,
    /// False for a node that may be another program, and need not understand the question.
    must_answer: bool,
}

/// What the nodes have answered so far.
#[derive(Default)]
struct Answers {
    /// The first answer for each place.
    first: HashMap<Place, Answer>,
    /// Those places, the oldest first.
    places: VecDeque<Place>,
    /// The number of answers that were compared with that of another node.
    compared: u64,
    difference: Option<String>,
    /// The last error of each node that has never answered.
    silent: BTreeMap<String, Option<String>>,
    /// The last place that each node has named.
    last: BTreeMap<String, Place>,
}

/// A position in the history of a group.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Place {
    group: Option<String>,
    position: String,
}

struct Answer {
    node: String,
    state: NodeState,
    at: Duration,
}

impl StateComparison {
    /// Begins to ask, if the system has a question and there are nodes to compare.
    pub(crate) fn begin(spec: &TestSpec, system: &System, observer: &NodeObserver) -> Option<StateComparison> {
        let query = system.clients().state_query()?;
        let replicas = replicas(system, observer, &query);
        if replicas.len() < 2 {
            return None;
        }

        let may_rewind = spec.max_loss.is_some() || REWINDING_FAULTS.iter().any(|kind| spec.kinds().contains(kind));
        let (end, ended) = oneshot::channel();
        Some(StateComparison { end, task: tasks::spawn(ask(query, replicas, may_rewind, ended)) })
    }

    /// Asks a last time, now that the cluster has settled, and returns the result of the check.
    pub(crate) async fn finish(self) -> CheckRecord {
        drop(self.end);
        match self.task.await {
            Ok(answers) => answers.judge(),
            Err(error) => CheckOutcome::Inconclusive(format!("the nodes could not be compared: {error}"))
                .record(CheckId::Replicas),
        }
    }
}

/// Returns the nodes that serve clients or are in a group, and the others that listen on the same port, such as standbys.
fn replicas(system: &System, observer: &NodeObserver, query: &StateQuery) -> Vec<Replica> {
    let mut replicas = Vec::new();
    for (index, node) in observer.nodes().iter().enumerate() {
        let group = observer.group_of(index).map(|role| role.name.clone());
        let must_answer = group.is_some() || system.roles.serves_clients(node.id.0);

        let target = Target::new(&node.name, node.client_address, query.patience());
        replicas.push(Replica { target: Target { access: system.clients().access(), ..target }, group, must_answer });
    }

    let ports: Vec<u16> = replicas.iter().filter(|it| it.must_answer).map(|it| it.target.address.port()).collect();
    replicas.retain(|replica| ports.contains(&replica.target.address.port()));
    replicas
}

/// Asks all nodes again and again, and after `ended` until they are level. If they `may_rewind`, only answers of one round
/// are compared.
async fn ask(query: StateQuery, replicas: Vec<Replica>, may_rewind: bool, mut ended: oneshot::Receiver<()>) -> Answers {
    let began = Instant::now();
    let mut answers = Answers::default();
    let mut last_rounds = 0;

    loop {
        if may_rewind {
            answers.forget();
        }

        let round = join_all(replicas.iter().map(|replica| query.ask(&replica.target))).await;
        let is_over = last_rounds == MAX_LAST_ROUNDS || last_rounds > 0 && are_level(&replicas, &round);

        for (Replica { target, group, must_answer }, state) in replicas.iter().zip(round) {
            if *must_answer || state.is_ok() {
                answers.add(&target.node, group.clone(), state, began.elapsed());
            }
        }
        if is_over || answers.difference.is_some() {
            return answers;
        }

        if last_rounds > 0 {
            sleep(INTERVAL).await;
            last_rounds += 1;
        } else if timeout(INTERVAL, &mut ended).await.is_ok() {
            last_rounds = 1;
        }
    }
}

/// Returns true if all nodes of each group have named the same position in a round.
fn are_level(replicas: &[Replica], round: &[Result<NodeState, String>]) -> bool {
    let mut positions = BTreeMap::new();
    replicas.iter().zip(round).all(|(replica, state)| match state {
        Ok(state) => *positions.entry(&replica.group).or_insert(&state.position) == &state.position,
        Err(_) => !replica.must_answer,
    })
}

impl Answers {
    fn add(&mut self, node: &str, group: Option<String>, state: Result<NodeState, String>, at: Duration) {
        let state = match state {
            Ok(state) => state,
            Err(error) => {
                if let Some(last) = self.silent.entry(node.to_owned()).or_insert(Some(String::new())) {
                    *last = error;
                }
                return;
            }
        };
        self.silent.insert(node.to_owned(), None);

        let place = Place { group, position: state.position.to_string() };
        self.last.insert(node.to_owned(), place.clone());

        let answer = Answer { node: node.to_owned(), state, at };
        match self.first.get(&place) {
            Some(first) if first.state.digest == answer.state.digest => self.compared += u64::from(first.node != node),
            Some(first) => drop(self.difference.get_or_insert_with(|| difference(first, &answer))),
            None => self.remember(place, answer),
        }
    }

    fn remember(&mut self, place: Place, answer: Answer) {
        self.places.push_back(place.clone());
        self.first.insert(place, answer);

        if self.places.len() > MAX_POSITIONS
            && let Some(oldest) = self.places.pop_front()
        {
            self.first.remove(&oldest);
        }
    }

    fn forget(&mut self) {
        self.first.clear();
        self.places.clear();
    }

    /// Lists the last positions in each group whose nodes were not level in the end, if there is one.
    fn unlevel_ending(&self) -> Option<String> {
        let is_unlevel = |place: &Place| self.last.values().any(|other| other.group == place.group && other != place);
        let unlevel = self.last.iter().filter(|(_, place)| is_unlevel(place));

        let positions: Vec<String> =
            unlevel.map(|(node, place)| format!("{node} at {}", shortened(&place.position, MAX_SHOWN_CHARS))).collect();
        if positions.is_empty() {
            return None;
        }

        let positions = positions.join(", ");
        Some(format!(
            "the last entries were not compared, since the nodes were last seen at different positions: {positions}"
        ))
    }

    fn judge(self) -> CheckRecord {
        let unlevel = self.unlevel_ending().filter(|_| self.difference.is_none());
        let silent = self.silent.iter().find_map(|(node, error)| Some((node, error.as_ref()?)));

        let outcome = match (self.difference, silent) {
            (Some(reason), _) => CheckOutcome::Violation { anomaly: "agreement".to_owned(), reason },
            (None, Some((node, error))) => CheckOutcome::Inconclusive(format!(
                "{node} has never told its state ({error}): check `[state]` in the system file"
            )),
            (None, None) if self.compared == 0 => CheckOutcome::Inconclusive(
                "no two nodes have named the same position: check `position` of `[state]` in the system file"
                    .to_owned(),
            ),
            (None, None) => CheckOutcome::Passed,
        };

        let mut record = outcome.record(CheckId::Replicas);
        record
            .notes
            .push(format!("{} agreed with that of another node at the same position", counted(self.compared, "state")));
        record.notes.extend(unlevel);
        record
    }
}

fn difference(first: &Answer, second: &Answer) -> String {
    let shown = |value: &serde_json::Value| shortened(&value.to_string(), MAX_SHOWN_CHARS);
    let told = |it: &Answer| format!("{} has {} (at {:.1} s)", it.node, shown(&it.state.digest), it.at.as_secs_f64());
    format!("the states differ at position {}: {}, and {}", shown(&first.state.position), told(first), told(second))
}

#[cfg(test)]
mod tests {
    use grudge_checkers::verdict::Verdict;

    use super::*;

    fn verdict(all: &[(&str, &str, u64, &str)]) -> Verdict {
        judged(all).verdict
    }

    /// Judges these answers, each with its node, its group, its position and its digest.
    fn judged(all: &[(&str, &str, u64, &str)]) -> CheckRecord {
        let mut answers = Answers::default();
        for &(node, group, position, digest) in all {
            let state = NodeState { position: position.into(), digest: digest.into() };
            answers.add(node, Some(group.to_owned()), Ok(state), Duration::ZERO);
        }
        answers.judge()
    }

    #[test]
    fn a_node_that_lags_is_compared_with_what_another_has_said_before() {
        let verdict = verdict(&[("n1", "", 1, "a"), ("n1", "", 2, "b"), ("n2", "", 1, "c")]);
        let sentence = r#"at position 1: n1 has "a" (at 0.0 s), and n2 has "c""#;
        assert!(matches!(&verdict, Verdict::Invalid { witness } if witness.reason.contains(sentence)), "{verdict:?}");
    }

    #[test]
    fn the_node_that_has_first_named_a_position_must_not_change_its_state_there() {
        let verdict = verdict(&[("n1", "", 1, "a"), ("n2", "", 1, "a"), ("n1", "", 1, "b")]);
        assert!(matches!(verdict, Verdict::Invalid { .. }), "{verdict:?}");
    }

    #[test]
    fn nodes_of_different_groups_may_differ() {
        assert_eq!(verdict(&[("n1", "x", 1, "a"), ("n2", "x", 1, "a"), ("n3", "y", 1, "b")]), Verdict::Valid);
    }

    #[test]
    fn every_node_that_stays_behind_is_named() {
        let record = judged(&[("n1", "", 1, "a"), ("n3", "", 1, "a"), ("n1", "", 7, "b"), ("n2", "", 6, "c")]);
        assert!(record.notes[1].ends_with("n1 at 7, n2 at 6, n3 at 1"), "{:?}", record.notes);
    }

    #[test]
    fn nodes_that_never_meet_at_a_position_prove_nothing() {
        assert!(matches!(verdict(&[("n1", "", 1, "a"), ("n2", "", 2, "b")]), Verdict::Unknown { .. }));
    }
}
