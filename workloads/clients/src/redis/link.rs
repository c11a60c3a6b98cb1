//! One connection, and whether it has ended.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, RedisConnectionInfo, RedisError, RedisResult, Value};

use super::text::Text;
use crate::bounded::{Bounded, Received};
use crate::contain::contain;
use crate::tasks::Spawner;
use crate::{Login, Target, transcript};

/// An answer longer than this ends the connection: a set of some hundred thousand elements fits.
const MAX_ANSWER_BYTES: u64 = 4 << 20;

/// A connection. Its copies share it.
#[derive(Clone)]
pub(super) struct RedisConnection {
    connection: MultiplexedConnection,
    received: Received,
    closed: Arc<AtomicBool>,
}

impl RedisConnection {
    /// Connects; the connection's task is spawned with `spawner`.
    pub(super) async fn open(
        address: SocketAddr,
        target: &Target,
        spawner: &Spawner,
    ) -> Result<RedisConnection, String> {
        let access = &target.access;
        let stream = access.connect(address, None).await?;

        let mut info = RedisConnectionInfo::default().set_skip_set_lib_name();
        let Login { user, password, .. } = access.login.clone().unwrap_or_default();
        if let Some(user) = user {
            info = info.set_username(user);
        }
        if let Some(password) = password {
            info = info.set_password(password);
        }

        // The session has its own deadline, so the library must not time out.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let (stream, received) = Bounded::new(stream, MAX_ANSWER_BYTES + target.options.padding_in_answer());
        let opened = contain(MultiplexedConnection::new_with_config(&info, stream, config)).await;
        let (connection, driver) = match opened {
            Ok(Ok(opened)) => opened,
            Ok(Err(error)) if error.kind() == redis::ErrorKind::AuthenticationFailed => {
                return Err("authentication-failed".to_owned());
            }
            _ => return Err("no-redis".to_owned()),
        };

        let closed = Arc::new(AtomicBool::new(false));
        let closed_flag = Arc::clone(&closed);
        spawner.spawn(async move {
            // Each request on the connection gets the error as well.
            let _ = contain(driver).await;
            closed_flag.store(true, Ordering::SeqCst);
        });

        Ok(RedisConnection { connection, received, closed })
    }

    /// True if the connection has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Makes one request and waits for its answer.
    pub(super) async fn ask<T: FromRedisValue>(&self, request: &Cmd) -> RedisResult<T> {
        self.received.reset();
        transcript::request(Text(request));

        let reply: Value = request.query_async(&mut self.connection.clone()).await.inspect_err(note_error)?;
        transcript::answer(Text(&reply));
        Ok(redis::from_redis_value(reply)?)
    }
}

/// Notes an error as an answer if the server has sent it.
fn note_error(error: &RedisError) {
    if let Some(code) = error.code() {
        transcript::answer(format_args!("(error) {code} {}", error.detail().unwrap_or_default()));
    }
}
