//! The rules for sessions that need no model of the tree: who may resume one, and how long it lasts at least.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers_apis::znodes::{Connect, EXPIRED, Granted, Request, Ticket};
use grudge_checkers_history::Operation;

use super::call::{Call, Exchange};
use super::{Stop, sentence};

/// A session that a server has opened.
struct Session<'c, 'h> {
    ticket: &'c Ticket,
    /// The last connection that a server has granted, which the leader itself has taken as a sign of life.
    renewal: Operation<'h>,
    /// The least timeout that a server may still use for it. It is zero if the client may have ended it.
    timeout: Duration,
}

/// Checks the sessions of a tree. `first_fault` is the position of the nemesis' first event.
pub(super) fn check(calls: &[Call<'_>], first_fault: Option<usize>) -> Result<(), Stop> {
    let mut sessions: BTreeMap<i64, Session<'_, '_>> = BTreeMap::new();
    let mut in_slot = [None; 2];

    for call in calls {
        let session = match &call.exchange {
            Exchange::Connect(connect, Some(granted)) => {
                in_slot[connect.slot as usize] = Some(granted.ticket.session);
                admit(&mut sessions, call.operation, connect, granted)?;
                continue;
            }
            Exchange::Connect(Connect { ticket, .. }, None) => ticket.as_ref().and_then(|ticket| {
                // A wrong password is rightly answered like an expired session.
                sessions.get_mut(&ticket.session).filter(|session| session.ticket == ticket)
            }),
            Exchange::Batch(batch, _) => in_slot[batch.slot as usize].and_then(|id| sessions.get_mut(&id)),
        };
        let Some(session) = session else { continue };

        // A fault can change a clock, or leave a deposed leader that knows too little.
        let is_calm = first_fault.is_none_or(|fault| call.operation.ret.is_some_and(|end| end < fault));
        if call.error() == Some(EXPIRED) && is_calm {
            session.check_expiry(call.operation)?;
        }

        let may_end_sooner = match &call.exchange {
            Exchange::Connect(..) => true,
            Exchange::Batch(batch, _) => batch.requests.contains(&Request::CloseSession),
        };
        if may_end_sooner {
            session.timeout = Duration::ZERO;
        }
    }
    Ok(())
}

/// Records a connection that a server has granted.
fn admit<'c, 'h>(
    sessions: &mut BTreeMap<i64, Session<'c, 'h>>,
    operation: Operation<'h>,
    connect: &Connect,
    granted: &'c Granted,
) -> Result<(), Stop> {
    let timeout = Duration::from_millis(u64::try_from(granted.timeout_ms).unwrap_or(0));
    let known = sessions.get_mut(&granted.ticket.session);

    let (got, expected, earlier) = match (&connect.ticket, known) {
        (None, None) => {
            sessions.insert(granted.ticket.session, Session { ticket: &granted.ticket, renewal: operation, timeout });
            return Ok(());
        }
        (Some(presented), Some(session)) if presented == session.ticket && *presented == granted.ticket => {
            session.renewal = operation;
            session.timeout = session.timeout.min(timeout);
            return Ok(());
        }

        (None, Some(session)) => ("the number of an earlier session", "a new one", Some(session.renewal)),
        (Some(presented), Some(session)) if presented.session == session.ticket.session => {
            let is_right = presented == session.ticket;
            let got = if is_right { "another password" } else { "its session for a wrong password" };
            (got, if is_right { "the same" } else { "a refusal" }, Some(session.renewal))
        }
        (Some(_), _) => ("a session that it had not opened or not asked for", "its own", None),
    };
    Err(sentence::violation("wrong session", operation, got, expected, earlier.as_slice()))
}

impl<'h> Session<'_, 'h> {
    /// Fails if an operation was told too early that the session has expired.
    fn check_expiry(&self, operation: Operation<'h>) -> Result<(), Stop> {
        let end = operation.completion.map_or(u64::MAX, |end| end.time);
        let age = Duration::from_nanos(end.saturating_sub(self.renewal.invoke.time));

        // The clocks of a server and its client need not run at exactly the same rate.
        if age >= self.timeout.mul_f64(0.9) {
            return Ok(());
        }

        let got = format!("`{EXPIRED}` only {} ms after it had connected", age.as_millis());
        let expected = format!("the session to last {} ms", self.timeout.as_millis());
        Err(sentence::violation("early expiry", operation, &got, &expected, &[self.renewal]))
    }
}
