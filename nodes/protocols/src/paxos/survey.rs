//! A learner's search for the decisions that it has missed, since each is announced only once.
//!
//! It goes through the keys again and again, one part at a time. An acceptor tells it the number of each key's last
//! decision, and the learner asks for those that it lacks.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::{Io, Service};
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};

use super::acceptor::{Acceptor, PaxosMessage, PaxosStep};
use crate::parts::{self, MapPart};

/// The time between the requests for two parts.
pub(super) const SURVEY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of decisions that are asked for at once.
const MAX_INQUIRIES: usize = 256;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum SurveyStep {
    /// Asks about the keys after this one, or from the first.
    Survey(Option<String>),
    /// The last instance of each key that is known to be decided.
    Decided(MapPart<String, u64>),
}

/// A learner's place in the keys.
#[derive(Debug, Default)]
pub(super) struct Survey {
    after: Option<String>,
}

impl Survey {
    /// Asks any acceptor for the next part.
    pub fn ask(&self, io: &mut Io<impl Service<Message: From<SurveyStep>>>, acceptors: &[NodeId]) {
        if let Some(acceptor) = acceptors.choose(&mut io.rng) {
            io.send(*acceptor, SurveyStep::Survey(self.after.clone()));
        }
    }

    pub fn receive(
        &mut self,
        io: &mut Io<impl Service<Message: From<SurveyStep> + From<PaxosMessage>>>,
        from: NodeId,
        step: SurveyStep,
        registers: &BTreeMap<String, Acceptor>,
    ) {
        match step {
            SurveyStep::Survey(after) => {
                let rest = registers.range::<String, _>(parts::keys_after(after.as_ref()));
                let rest = rest.map(|(key, register)| (key.clone(), register.chosen.instance));
                io.send(from, SurveyStep::Decided(MapPart::new(after, rest)));
            }

            SurveyStep::Decided(part) => {
                let known = |key: &String| registers.get(key).map(|register| &register.chosen);
                let missed = part.entries.iter().filter(|(key, last)| known(key).map_or(0, |it| it.instance) < **last);
                let missed: Vec<&String> = missed.map(|(key, _)| key).take(MAX_INQUIRIES).collect();
                self.after = missed.get(MAX_INQUIRIES - 1).copied().or(part.continues_after()).cloned();

                for key in missed {
                    let chosen = known(key).cloned().unwrap_or_default();
                    io.send(from, PaxosMessage { key: key.clone(), chosen, step: PaxosStep::Inquire });
                }
            }
        }
    }
}
