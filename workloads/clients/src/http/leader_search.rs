//! Finds the node that takes a call which a follower has refused.

use std::net::SocketAddr;

use grudge_checkers_history::shared_sort::SharedSort;
use http::Request;

use super::session::{HttpResponse, Session};
use crate::Effect;
use crate::error::RequestError;

#[derive(Clone, Default)]
pub(super) struct LeaderSearch {
    /// The node that has last taken a call which the worker's own node had refused.
    last_leader: Option<SocketAddr>,
}

impl LeaderSearch {
    /// Sends a call to the other nodes in turn, and returns the first answer that is not a follower's. The call takes
    /// effect at most once, since it only goes on from a node that has certainly done nothing.
    pub(super) async fn ask_others(
        &mut self,
        session: &mut Session,
        effect: Effect,
        request_to: impl Fn(SocketAddr) -> Result<Request<String>, RequestError>,
        is_of_follower: impl Fn(&HttpResponse) -> bool,
    ) -> Result<Option<HttpResponse>, RequestError> {
        let target = session.target();
        let mut others = Vec::from_iter(target.cluster.iter().map(|peer| peer.address));

        // Workers begin at different nodes, so that a paused follower does not hold up all of them.
        let own = others.iter().position(|address| *address == target.address);
        others.rotate_left(own.unwrap_or_default());
        others.retain(|address| *address != target.address);
        others.shared_sort_by_key(|address| Some(*address) != self.last_leader);

        for address in others {
            let answer = session.step_at(address, effect, request_to(address)?).await?;
            if let Some(answer) = answer.filter(|answer| !is_of_follower(answer)) {
                self.last_leader = Some(address);
                return Ok(Some(answer));
            }
        }
        Ok(None)
    }
}
