//! Registers whose writes are pushed to all nodes, without waiting for any.
//!
//! This is the example of `docs/new-protocol.md`.
#![allow(dead_code, reason = "it only has to compile")]

use std::collections::BTreeMap;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::registers::RegisterOp;
use grudge_nodes_core::service::{Handled, HttpRequest, Io, Service};

#[derive(Debug)]
pub(crate) struct Push(BTreeMap<String, String>);

impl Service for Push {
    type Message = (String, String);
    type Record = (String, String);
    type Timer = ();

    fn recover(_: &mut Io<Self>, records: Vec<Self::Record>) -> Result<Self, String> {
        Ok(Push(records.into_iter().collect()))
    }

    fn request(&mut self, io: &mut Io<Self>, _: RequestId, request: &HttpRequest) -> Handled {
        let (key, operation) = RegisterOp::parse(request)?;
        let value = self.0.entry(key.clone()).or_default();
        let response = operation.apply(value);
        if !matches!(operation, RegisterOp::Read) {
            io.persist([(key.clone(), value.clone())]);
            io.multicast(io.peers(), (key, value.clone()));
        }
        Ok(Some(response))
    }

    fn receive(&mut self, io: &mut Io<Self>, _: NodeId, (key, value): Self::Message) {
        io.persist([(key.clone(), value.clone())]);
        self.0.insert(key, value);
    }

    fn timer(&mut self, _: &mut Io<Self>, (): ()) {}
}
