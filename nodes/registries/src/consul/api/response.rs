//! The responses to writes.

use grudge_nodes_core::replica::replicated_log::Index;
use grudge_nodes_core::service::HttpResponse;
use serde::Serialize;
use serde_json::json;

use super::kv::transacted;
use crate::consul::intentions::IntentionRefusal;
use crate::consul::kv::KvFailure;
use crate::consul::state::{Applying, ConsulChange, ConsulCommand, ConsulState, Outcome, Refusal};
use crate::replicated::{EncodedParts, StateMachine};

impl StateMachine for ConsulState {
    type Command = ConsulCommand;
    type Change = ConsulChange;
    type Outcome = Outcome;

    fn apply(&mut self, index: Index, command: ConsulCommand, changes: &mut Vec<ConsulChange>) -> Outcome {
        Applying { state: self, index, changes }.command(command).unwrap_or_else(Outcome::Refused)
    }

    fn encoded_parts(&self) -> EncodedParts {
        Box::new(self.encode_lazily())
    }

    fn additions(&self) -> impl Serialize {
        &self.mesh
    }

    fn restore_additions(&mut self, bytes: &[u8]) -> Option<()> {
        self.mesh = postcard::from_bytes(bytes).ok()?;
        Some(())
    }
}

impl From<Outcome> for HttpResponse {
    fn from(outcome: Outcome) -> HttpResponse {
        match outcome {
            Outcome::Done(done) => HttpResponse::json(done),
            Outcome::Created(id) => HttpResponse::json(json!({ "ID": id })),
            Outcome::Entries(results) => transacted(false, &results),
            Outcome::Refused(refusal) => refused(refusal),
        }
    }
}

/// Returns the response to a command that was refused.
pub(super) fn refused(refusal: Refusal) -> HttpResponse {
    match refusal {
        Refusal::Operation { failure: KvFailure::TooLarge(too_large), .. } => too_large.into(),

        Refusal::Operation { op_index, key, failure: KvFailure::Condition(reason) } => {
            let error = json!({ "OpIndex": op_index, "What": format!("key {key:?} {reason}") });
            HttpResponse { status: 409, ..HttpResponse::json(json!({ "Results": null, "Errors": [error] })) }
        }

        Refusal::Intention(IntentionRefusal::Duplicate) => HttpResponse::text(409, "these services have an intention"),
        Refusal::Intention(IntentionRefusal::UnknownId) => {
            HttpResponse::text(404, "there is no intention with this ID")
        }
        Refusal::UnknownSession(id) => HttpResponse::text(500, format!("invalid session {id:?}")),
        Refusal::UnknownService(id) => HttpResponse::text(404, format!("there is no service with the ID {id:?}")),
        Refusal::UnregisteredService(id) => HttpResponse { status: 500, ..refused(Refusal::UnknownService(id)) },
        Refusal::Unhealthy => HttpResponse::text(500, "the session's node or one of its checks is missing or critical"),
        Refusal::NoTimeToLive => HttpResponse::bad_request("only a check with a TTL takes reports"),
        Refusal::NotFound => HttpResponse::text(404, "there is no service or check with this ID"),
    }
}
