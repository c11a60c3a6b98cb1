//! PostgreSQL's protocol, by `tokio-postgres`. A client whose node is a standby looks for the primary among the others,
//! as libpq does with `target_session_attrs=primary`. It keeps its own node for local reads.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;

use async_trait::async_trait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, NoTls, Statement};

use super::outcome::SqlError;
use super::statement::Parameter::{Key, Text};
use super::statement::{BoundStatement, Parameter};
use super::{CREATE_TABLE, DONE, NO_ROWS, Route, SqlConnection, SqlRequest};
use crate::access::{Stream, io_token, tcp};
use crate::bounded::{Bounded, Received};
use crate::protocol_info::ProtocolInfo;
use crate::session::Connection;
use crate::tasks::Tasks;
use crate::{Access, RequestError, Role, SqlIsolation, Target, transcript};

/// The protocol, for the list of protocols.
pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: super::clients::<PostgresConnection>,
    command_line: |one, _| format!("psql postgres://postgres@{one}"),
    follows_leader: true,
    ..ProtocolInfo::named("postgres")
};

const READ: &str = "SELECT v FROM grudge WHERE k = $1";
const WRITE: &str = "INSERT INTO grudge VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = excluded.v";
const APPEND: &str = "INSERT INTO grudge VALUES ($1, $2) ON CONFLICT (k) \
                      DO UPDATE SET v = rtrim(grudge.v, ']') || ',' || ltrim(excluded.v, '[')";

const INSERT: &str = "INSERT INTO grudge VALUES ($1, $2) ON CONFLICT (k) DO NOTHING RETURNING ''::text";
const SWAP: &str = "UPDATE grudge SET v = $3 WHERE k = $1 AND v = $2 RETURNING ''::text";
const ANY: &str = "SELECT v FROM grudge WHERE k BETWEEN $1 AND $2 LIMIT 1";

/// The message `SSLRequest`: its length, and the code 80877103.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// An answer longer than this ends the connection.
const MAX_ANSWER_BYTES: u64 = 1 << 20;

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> SqlError {
        match error.as_db_error() {
            Some(error) => {
                SqlError::Server { state: error.code().code().to_owned(), message: error.message().to_owned() }
            }
            None => SqlError::Connection(error.source().unwrap_or(&error).to_string()),
        }
    }
}

/// Notes an error as an answer if the server has sent it.
fn note_error(error: &tokio_postgres::Error) {
    if let Some(error) = error.as_db_error() {
        transcript::answer(format_args!("{error}\nSQLSTATE: {}", error.code().code()));
    }
}

/// A connection to a primary or a standby.
struct PostgresLink {
    client: Client,
    address: SocketAddr,
    standby: bool,
    /// The statements that are prepared, by their texts.
    statements: BTreeMap<&'static str, Statement>,
    received: Received,
    _tasks: Tasks,
}

/// A connection to the client's own node, and to the primary if that is another.
struct PostgresConnection {
    own: PostgresLink,
    /// Opened when the first transaction needs it.
    primary: Option<PostgresLink>,
    /// The server of the current transaction.
    route: Route,
    target: Target,
}

impl PostgresLink {
    async fn open(address: SocketAddr, target: &Target) -> Result<PostgresLink, SqlError> {
        let access = &target.access;
        let stream = connect(address, access).await.map_err(SqlError::Connection)?;
        let (stream, received) = Bounded::new(stream, MAX_ANSWER_BYTES + target.options.padding_in_answer());

        let login = access.login.clone().unwrap_or_default();
        let mut config = Config::new();
        config
            .user(login.user.as_deref().unwrap_or("postgres"))
            .dbname(login.database.as_deref().unwrap_or("postgres"));

        // The stream already has TLS if that is configured, so the library must not negotiate it again.
        config.password(login.password.unwrap_or_default()).ssl_mode(SslMode::Disable);
        transcript::request("(logs in)");
        let (client, connection) = config.connect_raw(stream, NoTls).await.inspect_err(note_error)?;
        transcript::answer(DONE);

        // The task's result can be dropped, since each request on the connection gets the error as well.
        let tasks = Tasks::default();
        tasks.spawner().spawn(async { drop(connection.await) });

        let standby = client.query_one("SELECT pg_is_in_recovery()", &[]).await?.try_get(0)?;
        Ok(PostgresLink { client, address, standby, statements: BTreeMap::new(), received, _tasks: tasks })
    }

    /// Connects to a primary among the other nodes.
    async fn to_primary(target: &Target) -> Result<PostgresLink, SqlError> {
        // All are asked at once, since one that is cut off would use up the timeout.
        let mut others = JoinSet::new();
        for address in target.cluster.iter().map(|peer| peer.address).filter(|address| *address != target.address) {
            let target = target.clone();
            others.spawn(async move { PostgresLink::open(address, &target).await });
        }

        while let Some(other) = others.join_next().await {
            if let Ok(Ok(primary @ PostgresLink { standby: false, .. })) = other {
                return primary.set_up(target).await;
            }
        }
        Err(SqlError::Connection("no primary".to_owned()))
    }

    /// Sets the isolation level, and creates the table at a primary if it is missing.
    async fn set_up(mut self, target: &Target) -> Result<PostgresLink, SqlError> {
        // A standby refuses serializable transactions (the manual, "Hot Standby").
        let level = match target.options.isolation.unwrap_or_default() {
            SqlIsolation::Serializable if self.standby => SqlIsolation::RepeatableRead,
            level => level,
        };
        let statement = format!("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {}", level.keywords());
        self.command(&statement).await?;

        if !self.standby && !self.has_table().await? {
            // Of several clients that create it at once, all but one get an error.
            let created = self.command(CREATE_TABLE).await;
            if !self.has_table().await? {
                created?;
            }
        }
        Ok(self)
    }

    /// Returns true if the table exists. It must be called outside of a transaction, which an error would abort.
    async fn has_table(&mut self) -> Result<bool, SqlError> {
        match self.prepare(READ).await {
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Ok(false),
            prepared => Ok(prepared.map(|_| true)?),
        }
    }

    async fn prepare(&mut self, text: &'static str) -> Result<Statement, tokio_postgres::Error> {
        if let Some(statement) = self.statements.get(text) {
            return Ok(statement.clone());
        }

        let statement = self.client.prepare(text).await?;
        self.statements.insert(text, statement.clone());
        Ok(statement)
    }

    /// Executes a statement without parameters and rows.
    async fn command(&self, text: &str) -> Result<(), SqlError> {
        transcript::request(text);
        self.client.batch_execute(text).await.inspect_err(note_error)?;
        transcript::answer(DONE);
        Ok(())
    }

    /// Executes a statement, and returns the text of its row if it has one.
    async fn query(&mut self, text: &'static str, parameters: &[Parameter]) -> Result<Option<String>, SqlError> {
        // A standby that has not replayed the creation of the table has no rows.
        if self.standby && !self.statements.contains_key(READ) {
            return Ok(None);
        }

        transcript::request(BoundStatement { text, parameters });
        let statement = self.prepare(text).await.inspect_err(note_error)?;
        let values: Vec<_> = parameters.iter().map(value).collect();
        let row = self.client.query_opt(&statement, &values).await.inspect_err(note_error)?;

        let found: Option<String> = row.map(|row| row.try_get(0)).transpose()?;
        transcript::answer(match found.as_deref() {
            None if statement.columns().is_empty() => DONE,
            None => NO_ROWS,
            Some("") => "(1 row)",
            Some(text) => text,
        });
        Ok(found)
    }
}

fn value(parameter: &Parameter) -> &(dyn ToSql + Sync) {
    match parameter {
        Key(key) => key,
        Text(text) => text,
    }
}

/// Opens the stream. PostgreSQL begins TLS only after an `SSLRequest`, which the server accepts with `S`.
async fn connect(address: SocketAddr, access: &Access) -> Result<Stream, String> {
    let mut stream = tcp(address).await?;
    if access.tls.is_some() {
        stream.write_all(&SSL_REQUEST).await.map_err(io_token)?;
        if stream.read_u8().await.map_err(io_token)? != b'S' {
            return Err("server-has-no-tls".to_owned());
        }
    }

    access.secure(stream, None).await
}

#[async_trait]
impl Connection for PostgresConnection {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<Self, String> {
        let own = async { PostgresLink::open(target.address, target).await?.set_up(target).await };
        let own = own.await.map_err(SqlError::token)?;
        Ok(PostgresConnection { own, primary: None, route: Route::Own, target: target.clone() })
    }

    fn is_healthy(&self) -> bool {
        let link = self.primary.as_ref().filter(|_| self.route == Route::Primary).unwrap_or(&self.own);
        !link.client.is_closed()
    }

    async fn role(target: &Target) -> Result<Role, String> {
        let link = PostgresLink::open(target.address, target).await.map_err(SqlError::token)?;
        Ok(if link.standby { Role::Follower } else { Role::Leader })
    }
}

impl PostgresConnection {
    /// Returns the connection of the current transaction.
    fn link(&mut self) -> &mut PostgresLink {
        self.primary.as_mut().filter(|_| self.route == Route::Primary).unwrap_or(&mut self.own)
    }
}

#[async_trait]
impl SqlConnection for PostgresConnection {
    const HAS_STANDBYS: bool = true;

    /// Prefers the client's own node, so that a replaced primary keeps its clients.
    async fn route(&mut self, route: Route) -> Result<Option<SocketAddr>, SqlError> {
        self.route = route;
        match route {
            Route::Primary if self.own.standby && self.primary.is_none() => {
                self.primary = Some(PostgresLink::to_primary(&self.target).await?);
            }
            Route::Primary => {}
            Route::Own => drop(self.own.has_table().await?),
        }
        Ok(Some(self.link().address))
    }

    async fn execute(&mut self, request: SqlRequest) -> Result<Option<String>, SqlError> {
        let link = self.link();
        link.received.reset();

        match request {
            SqlRequest::Control(statement) => link.command(statement).await.map(|()| None),
            SqlRequest::Read(key) => link.query(READ, &[Key(key)]).await,
            SqlRequest::Write(key, text) => link.query(WRITE, &[Key(key), Text(text)]).await,
            SqlRequest::Append(key, text) => link.query(APPEND, &[Key(key), Text(text)]).await,
            SqlRequest::Insert(key, text) => link.query(INSERT, &[Key(key), Text(text)]).await,
            SqlRequest::Swap(key, old, new) => link.query(SWAP, &[Key(key), Text(old), Text(new)]).await,
            SqlRequest::Any(keys) => link.query(ANY, &[Key(*keys.start()), Key(*keys.end())]).await,
        }
    }
}
