//! Clients that make the requests over sockets.

use std::sync::Arc;

use async_trait::async_trait;
use http::Request;
use http::header::HOST;

use super::{RestApi, RestOperations, RestResponse, headers_for};
use crate::http::session::{Redirects, Session};
use crate::operations::{Clients, RealSession};
use crate::{Client, Connect, Effect, RequestError, Role, Target};

/// Creates clients with these operations.
pub(super) fn clients(operations: &'static dyn RestOperations) -> Arc<dyn Connect> {
    Arc::new(RestClients(operations))
}

struct RestClients(&'static dyn RestOperations);

#[async_trait]
impl Connect for RestClients {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        let operations = self.0;
        Clients::<Session>::new(move || Box::new(operations)).connect(target).await
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        let mut session = Session::open(target).await?;
        self.0.role(&mut session).await.map_err(RequestError::token)
    }

    fn rest(&self) -> Option<&'static dyn RestOperations> {
        Some(self.0)
    }

    fn can(&self, f: &str) -> bool {
        f != "cas" || self.0.has_cas()
    }
}

#[async_trait]
impl RestApi for Session {
    async fn call(
        &mut self,
        effect: Effect,
        method: &str,
        target: &str,
        body: String,
    ) -> Result<RestResponse, RequestError> {
        let mut head = Request::builder().method(method).uri(target).header(HOST, self.target().address.to_string());
        for (name, value) in headers_for(&body) {
            head = head.header(name, value);
        }
        let request = head.body(body).map_err(|_| RequestError::Rejected("bad-request".to_owned()))?;

        let response = self.step(effect, request, Redirects::Ignore).await?;
        Ok((response.status, response.body))
    }
}
