//! The protocol of MySQL and MariaDB, by `mysql_async`. Each client stays with its own node.

use std::error::Error;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{ClientIdentity, Conn, OptsBuilder, Params, Row, ServerError, SslOpts, Value};

use super::outcome::SqlError;
use super::statement::Parameter::{Key, Text};
use super::statement::{BoundStatement, Parameter};
use super::{CREATE_TABLE, DONE, NO_ROWS, SqlConnection, SqlRequest};
use crate::protocol_info::ProtocolInfo;
use crate::session::Connection;
use crate::{RequestError, Role, Target, Tls, transcript};

/// The protocol, for the list of protocols.
pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: super::clients::<MySqlConnection>,
    command_line: |one, _| format!("mariadb --user grudge --host {} grudge", one.replace(':', " --port ")),
    tells_leader: false,
    ..ProtocolInfo::named("mysql")
};

const READ: &str = "SELECT v FROM grudge WHERE k = ?";
const WRITE: &str = "INSERT INTO grudge VALUES (?, ?) ON DUPLICATE KEY UPDATE v = VALUES(v)";
const APPEND: &str = "INSERT INTO grudge VALUES (?, ?) ON DUPLICATE KEY \
                      UPDATE v = CONCAT(TRIM(']' FROM v), ',', TRIM('[' FROM VALUES(v)))";

const INSERT: &str = "INSERT IGNORE INTO grudge VALUES (?, ?)";
const SWAP: &str = "UPDATE grudge SET v = ? WHERE k = ? AND v = ?";
const ANY: &str = "SELECT v FROM grudge WHERE k BETWEEN ? AND ? LIMIT 1";

/// `ER_NO_SUCH_TABLE`.
const NO_SUCH_TABLE: u16 = 1146;
/// `ER_CHECKREAD`: a conflict under `innodb_snapshot_isolation`, which has only the general SQLSTATE.
const RECORD_CHANGED: u16 = 1020;
/// A packet longer than this ends the connection.
const MAX_PACKET_BYTES: usize = 1 << 20;

impl From<mysql_async::Error> for SqlError {
    fn from(error: mysql_async::Error) -> SqlError {
        let mysql_async::Error::Server(error) = error else {
            let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
            return SqlError::Connection(causes.last().map(ToString::to_string).unwrap_or_default());
        };

        // The conflict is reported as a serialization failure, so that the transaction counts as failed.
        let state = if error.code == RECORD_CHANGED { "40001".to_owned() } else { error.state };
        SqlError::Server { state, message: error.message }
    }
}

struct MySqlConnection(Conn);

impl MySqlConnection {
    /// Executes a statement without parameters and rows.
    async fn command(&mut self, text: &str) -> Result<(), SqlError> {
        transcript::request(text);
        self.0.query_drop(text).await.inspect_err(note_error)?;
        transcript::answer(DONE);
        Ok(())
    }

    /// Executes a prepared statement, and returns its first row.
    async fn first_row(&mut self, text: &'static str, parameters: &[Parameter]) -> Result<Option<Row>, SqlError> {
        transcript::request(BoundStatement { text, parameters });
        let values = Params::Positional(parameters.iter().map(value).collect());
        Ok(self.0.exec_first(text, values).await.inspect_err(note_error)?)
    }

    /// Executes a query, and returns the text of its row if it has one.
    async fn select(&mut self, statement: &'static str, parameters: &[Parameter]) -> Result<Option<String>, SqlError> {
        let found = text(self.first_row(statement, parameters).await?, 0)?;
        transcript::answer(found.as_deref().unwrap_or(NO_ROWS));
        Ok(found)
    }

    /// Executes a write, and returns an empty text if it has changed a row.
    async fn change(&mut self, statement: &'static str, parameters: &[Parameter]) -> Result<Option<String>, SqlError> {
        self.first_row(statement, parameters).await?;

        let rows = self.0.affected_rows();
        transcript::answer(format_args!("{DONE}, rows affected: {rows}"));
        Ok((rows > 0).then(String::new))
    }
}

fn value(parameter: &Parameter) -> Value {
    match parameter {
        Key(key) => Value::from(*key),
        Text(text) => Value::from(text.as_str()),
    }
}

/// Notes an error as an answer if the server has sent it.
fn note_error(error: &mysql_async::Error) {
    if let mysql_async::Error::Server(ServerError { code, state, message, .. }) = error {
        transcript::answer(format_args!("ERROR {code} ({state}): {message}"));
    }
}

async fn connect(target: &Target) -> Result<Conn, SqlError> {
    let login = target.access.login.clone().unwrap_or_default();
    let options = OptsBuilder::default()
        .ip_or_hostname(target.address.ip().to_string())
        .tcp_port(target.address.port())
        // The library would change to the server's Unix socket, which no fault reaches.
        .prefer_socket(false)
        .max_allowed_packet(Some(MAX_PACKET_BYTES + target.options.padding_in_answer() as usize))
        .user(login.user.as_deref().or(Some("grudge")))
        .db_name(login.database.as_deref().or(Some("grudge")))
        .pass(login.password)
        .ssl_opts(target.access.tls.clone().map(ssl_options));

    transcript::request("(logs in)");
    let connection = Conn::new(options).await.inspect_err(note_error)?;
    transcript::answer(DONE);
    Ok(connection)
}

fn ssl_options(Tls { ca, name, cert, key }: Tls) -> SslOpts {
    SslOpts::default()
        .with_disable_built_in_roots(true)
        .with_root_certs(vec![ca.into()])
        .with_danger_tls_hostname_override(name)
        .with_client_identity(cert.zip(key).map(|(cert, key)| ClientIdentity::new(cert.into(), key.into())))
}

/// Connects, creates the table if it is missing, and sets the isolation level.
async fn open_session(target: &Target) -> Result<MySqlConnection, SqlError> {
    let mut connection = MySqlConnection(connect(target).await?);
    match connection.0.prep(READ).await {
        // The table is created only if it is missing, since Galera aborts running transactions for any change of the
        // schema.
        Err(mysql_async::Error::Server(error)) if error.code == NO_SUCH_TABLE => {
            // MySQL's `text` holds only 64 KiB.
            connection.command(&CREATE_TABLE.replace(" text ", " longtext ")).await?
        }
        read => drop(read?),
    }

    let level = target.options.isolation.unwrap_or_default().keywords();
    connection.command(&format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}")).await?;
    Ok(connection)
}

/// Asks for the role. A server is ready unless it is a member of Galera in another state than `Synced`.
async fn role(target: &Target) -> Result<Role, SqlError> {
    let mut connection = connect(target).await?;
    let row = connection.query_first("SHOW STATUS LIKE 'wsrep_local_state_comment'").await?;
    let state = text(row, 1)?;
    connection.disconnect().await?;
    Ok(if state.is_none_or(|state| state == "Synced") { Role::Equal } else { Role::Looking })
}

/// Returns a column of the row as text, or none if there is no row.
fn text(row: Option<Row>, column: usize) -> Result<Option<String>, SqlError> {
    let text = |row: Row| row.get_opt(column).and_then(Result::ok).ok_or(SqlError::Connection("bad reply".to_owned()));
    row.map(text).transpose()
}

#[async_trait]
impl Connection for MySqlConnection {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<Self, String> {
        open_session(target).await.map_err(SqlError::token)
    }

    /// The library reads only during a request. A `BEGIN` finds out that the connection has ended.
    fn is_healthy(&self) -> bool {
        true
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role(target).await.map_err(SqlError::token)
    }
}

#[async_trait]
impl SqlConnection for MySqlConnection {
    async fn execute(&mut self, request: SqlRequest) -> Result<Option<String>, SqlError> {
        match request {
            SqlRequest::Control(statement) => self.command(statement).await.map(|()| None),
            SqlRequest::Read(key) => self.select(READ, &[Key(key)]).await,
            SqlRequest::Any(keys) => self.select(ANY, &[Key(*keys.start()), Key(*keys.end())]).await,
            SqlRequest::Write(key, text) => self.change(WRITE, &[Key(key), Text(text)]).await,
            SqlRequest::Append(key, text) => self.change(APPEND, &[Key(key), Text(text)]).await,
            SqlRequest::Insert(key, text) => self.change(INSERT, &[Key(key), Text(text)]).await,
            SqlRequest::Swap(key, old, new) => self.change(SWAP, &[Text(new), Key(key), Text(old)]).await,
        }
    }
}
