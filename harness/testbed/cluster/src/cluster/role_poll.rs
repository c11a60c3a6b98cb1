//! Asks the nodes for their roles again and again, once for all who follow them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_clients::{Connect, Role};
use grudge_linux::tasks;
use tokio::sync::watch;
use tokio::time::sleep;

use super::node::Node;
use super::roles::roles;

/// The pause between two rounds of questions.
const INTERVAL: Duration = Duration::from_millis(250);
/// A [relaxed](RolePoll::set_relaxed) poll makes so many of these pauses while a node leads.
const RELAXED_PAUSES: u32 = 4;

/// The last answer of each node, once it has been asked.
pub(super) type Answers = Vec<Option<Result<Role, String>>>;

/// The questions to one cluster. They go on for as long as someone follows the answers.
#[derive(Default)]
pub struct RolePoll {
    answers: Mutex<Option<watch::Sender<Answers>>>,
    is_relaxed: Arc<AtomicBool>,
}

/// Nodes that have a leader of their own. They are asked together, and do not wait for other groups.
struct Group {
    indices: Vec<usize>,
    nodes: Vec<Node>,
    connect: Arc<dyn Connect>,
    is_relaxed: Arc<AtomicBool>,
}

impl RolePoll {
    /// Lets it ask less often while a node leads. A new leader beside it may then be noticed late.
    pub fn set_relaxed(&self, is_relaxed: bool) {
        self.is_relaxed.store(is_relaxed, Ordering::Relaxed);
    }

    /// Returns the answers of these nodes. `groups` has the indices of those that share a leader.
    pub(super) fn follow(
        &self,
        nodes: &[Node],
        groups: &[Vec<usize>],
        connect: &Arc<dyn Connect>,
    ) -> watch::Receiver<Answers> {
        let mut current = self.answers.lock().expect("no holder panics");

        // A poll that was left without followers has ended.
        if let Some(answers) = &*current {
            let follower = answers.subscribe();
            if answers.receiver_count() > 1 {
                return follower;
            }
        }

        let (answers, follower) = watch::channel(vec![None; nodes.len()]);
        for indices in groups {
            let group = Group {
                indices: indices.clone(),
                nodes: indices.iter().map(|index| nodes[*index].clone()).collect(),
                connect: Arc::clone(connect),
                is_relaxed: Arc::clone(&self.is_relaxed),
            };
            tasks::spawn(group.ask(answers.clone()));
        }

        *current = Some(answers);
        follower
    }
}

impl Group {
    async fn pause(&self, has_leader: bool) {
        for _ in 0..RELAXED_PAUSES {
            sleep(INTERVAL).await;
            if !has_leader || !self.is_relaxed.load(Ordering::Relaxed) {
                break;
            }
        }
    }

    async fn ask(self, answers: watch::Sender<Answers>) {
        let nodes: Vec<&Node> = self.nodes.iter().collect();
        loop {
            let round = roles(&nodes, self.connect.as_ref()).await;
            let has_leader = round.contains(&Ok(Role::Leader));
            answers.send_modify(|answers| {
                for (index, answer) in self.indices.iter().zip(round) {
                    answers[*index] = Some(answer);
                }
            });

            // In a system without roles, there is nothing more to learn.
            if answers.borrow().iter().all(|answer| *answer == Some(Ok(Role::Equal))) {
                return;
            }

            tokio::select! {
                () = self.pause(has_leader) => {}
                () = answers.closed() => return,
            }
        }
    }
}
