//! A node's role, by `Maintenance.Status`.

use grudge_etcd_api::etcdserverpb::{StatusRequest, StatusResponse};

use super::session::Session;
use crate::error::RequestError;
use crate::operations::RealSession as _;
use crate::{Effect, Role, Target};

/// Asks a node for its role.
pub(super) async fn ask(target: &Target) -> Result<Role, String> {
    let mut session = Session::open(target).await?;
    status(&mut session).await.map(|status| role(&status)).map_err(RequestError::token)
}

async fn status(session: &mut Session) -> Result<StatusResponse, RequestError> {
    let mut maintenance = session.maintenance()?;
    session.request(Effect::None, maintenance.status(StatusRequest {})).await
}

fn role(status: &StatusResponse) -> Role {
    let own_id = status.header.as_ref().map_or(0, |header| header.member_id);
    match status.leader {
        0 => Role::Looking,
        leader if leader == own_id => Role::Leader,
        _ => Role::Follower,
    }
}
