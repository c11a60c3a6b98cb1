//! Connects the clients of an [`HttpBinding`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::api::HttpBinding;
use super::register::HttpRegister;
use super::session::Session;
use crate::operations::{Clients, Operations};
use crate::{Asks, Client, Connect, Role, Target};

/// Makes clients of the registers that a binding describes.
pub struct DescribedClients {
    api: Arc<HttpBinding>,
    clients: Clients<Session>,
    asks: Asks,
}

impl DescribedClients {
    /// Creates clients that make the requests of `api`, and find the roles of nodes by `asks`.
    pub fn new(api: Arc<HttpBinding>, asks: Asks) -> Self {
        let described = Arc::clone(&api);
        let make = move || Box::new(HttpRegister::new(Arc::clone(&described))) as Box<dyn Operations<Session>>;
        DescribedClients { clients: Clients::new(make), api, asks }
    }
}

#[async_trait]
impl Connect for DescribedClients {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        self.clients.connect(target).await
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        self.asks.role(target).await
    }

    fn patience(&self) -> Duration {
        self.asks.patience()
    }

    fn can(&self, f: &str) -> bool {
        f != "cas" || self.api.cas.is_some()
    }
}
