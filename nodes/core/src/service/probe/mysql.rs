//! The health check that logs in to MySQL and runs a query. Its client is part of the feature `databases`.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

/// A query that must succeed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MysqlCheck {
    /// The user as whom the check logs in.
    pub user: String,
    /// That user's password.
    pub password: String,
    /// The statement of SQL that is run.
    pub query: String,
    /// Set if the query shows a variable, which must not be `ON`.
    pub must_be_off: bool,
}

impl MysqlCheck {
    /// Fails if this build has no client of MySQL, so that no such check can be made.
    pub fn ensure_supported() -> Result<()> {
        ensure!(cfg!(feature = "databases"), "this build has no client of MySQL: it lacks the feature `databases`");
        Ok(())
    }

    /// Makes the check at `HOST:PORT`.
    #[cfg(feature = "databases")]
    pub(super) async fn run(&self, target: &str) -> Result<()> {
        use anyhow::Context;
        use mysql_async::prelude::Queryable;
        use mysql_async::{Conn, OptsBuilder, Row, Value};

        let (host, port) = target.rsplit_once(':').context("the target has no port")?;

        // The server names its Unix socket, which on this machine may be that of another.
        let options = OptsBuilder::default()
            .ip_or_hostname(host.trim_matches(['[', ']']))
            .tcp_port(port.parse()?)
            .user(Some(&self.user))
            .pass(Some(&self.password))
            .prefer_socket(false);

        let mut connection = Conn::new(options).await?;
        let row: Option<Row> = connection.query_first(&self.query).await?;
        connection.disconnect().await?;

        let is_on = row.is_some_and(|row| row.as_ref(1) == Some(&Value::from("ON")));
        ensure!(!(self.must_be_off && is_on), "the variable is ON");
        Ok(())
    }

    #[cfg(not(feature = "databases"))]
    pub(super) async fn run(&self, _: &str) -> Result<()> {
        MysqlCheck::ensure_supported()
    }
}
