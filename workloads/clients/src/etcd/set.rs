//! Sets: the keys below `/grudge/set/<key>/`.
//!
//! `add` puts the key `/grudge/set/<key>/<element>`; the `version` of the history is its mod revision. `read` lists the
//! set's keys linearizably, `read-local` as the member that is asked has them; their `version` is the store's revision.

use async_trait::async_trait;

use super::api::{EtcdApi, Put};
use crate::error::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Reads, numbers};

const ROOT: &str = "/grudge/set";

/// Operations on sets.
#[derive(Default)]
pub(super) struct EtcdSet {
    options: ClientOptions,
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdSet {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        option == ClientOption::ValueSize
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let directory = format!("{ROOT}/{key}");
        let reads = match invocation.f {
            "add" => {
                let key = format!("{directory}/{}", invocation.value);
                let revision = session.put(Put { key, value: self.options.padding(), lease: 0 }).await?;
                return Ok(Outcome::ok(invocation.value.clone(), revision));
            }
            "read" => Reads::Linearizable,
            "read-local" => Reads::Local,
            _ => return Ok(Outcome::fail("unsupported")),
        };

        let (names, revision) = session.list(&directory, reads).await?;
        Ok(Outcome::ok(numbers(names), revision))
    }
}
