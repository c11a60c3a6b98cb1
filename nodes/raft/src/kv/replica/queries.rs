//! The answers to queries. A large one reads a copy of the state in pieces, while the log goes on.

use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::{ClientId, Time};

use super::{KvOutput, KvReplica};
use crate::kv::KvState;
use crate::kv::api::{Error, KvResponse};
use crate::kv::command::Operation;
use crate::kv::mvcc::Survey;
use crate::kv::state::Query;
use crate::kv::work::{Job, UNLIMITED, at_once};

/// The number of large queries that take turns. Each builds a response in memory, so further ones wait.
const MAX_RUNNING: usize = 8;

/// A query that takes several steps.
#[derive(Debug)]
pub(super) struct LargeQuery {
    client: ClientId,
    /// The time at which it fails if it is not running yet.
    deadline: Time,
    job: Job<Finished>,
}

/// The outcome of a job, with its copy of the state.
struct Finished {
    outcome: Outcome,
    state: KvState,
}

enum Outcome {
    Answer(Result<KvResponse, Error>),
    /// A large write can now be proposed.
    Surveyed(Operation, Vec<Survey>),
}

impl<L: ReplicatedLog> KvReplica<L> {
    /// Answers a query from the present state, now or in a later step.
    pub(super) fn query(&mut self, now: Time, client: ClientId, query: Query, out: &mut Vec<KvOutput<L>>) {
        if self.state.is_small(&query) {
            let result = at_once(self.state.answer(query, UNLIMITED));
            self.reply(client, result, out);
        } else {
            self.queue_query(now, client, query, self.state.clone());
        }
    }

    pub(super) fn queue_query(&mut self, now: Time, client: ClientId, query: Query, mut state: KvState) {
        let job = Job::new(async move |meter| Finished {
            outcome: Outcome::Answer(state.answer(query, &meter).await),
            state,
        });
        self.queue(now, client, job);
    }

    /// Proposes a large write once its searches are made.
    pub(super) fn queue_survey(&mut self, now: Time, client: ClientId, operation: Operation) {
        let state = self.state.clone();
        let job = Job::new(async move |meter| {
            let surveys = state.survey(&operation, &meter).await;
            Finished { outcome: Outcome::Surveyed(operation, surveys), state }
        });
        self.queue(now, client, job);
    }

    fn queue(&mut self, now: Time, client: ClientId, job: Job<Finished>) {
        self.large_queries.push_back(LargeQuery { client, deadline: now + self.config.timeouts.request, job });
    }

    /// Spends one piece of work on the queries whose turn it is.
    pub(super) fn continue_queries(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        while self.large_queries.get(MAX_RUNNING).is_some_and(|query| query.deadline <= now)
            && let Some(query) = self.large_queries.remove(MAX_RUNNING)
        {
            self.reply(query.client, Err(Error::Timeout), out);
            self.garbage.push(Box::new(query));
        }

        let mut allowance = self.config.batches().piece();
        while allowance > 0
            && let Some(mut query) = self.large_queries.pop_front()
        {
            let Some(Finished { outcome, state }) = query.job.advance(&mut allowance) else {
                return self.large_queries.insert(self.large_queries.len().min(MAX_RUNNING - 1), query);
            };

            match outcome {
                Outcome::Answer(result) => self.reply_at(state.revision(), query.client, result, out),
                Outcome::Surveyed(operation, surveys) => {
                    if let Err(error) = self.propose_surveyed(now, query.client, operation, &surveys) {
                        self.reply(query.client, Err(error), out);
                    }
                }
            }
            self.garbage.push(Box::new(state));
        }
    }
}
