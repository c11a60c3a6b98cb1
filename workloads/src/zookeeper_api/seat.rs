//! One of the two sessions of a tree, and those that replace it: their connections, pings and silences.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use grudge_checkers::history::Kind;
use grudge_checkers::recipes::znodes::{Batch, Connect, EXPIRED, Granted, Reply, Request, Slot, Ticket, User};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::watches::Watches;

/// The timeouts that sessions ask for. Short ones expire within a run, and long ones survive a fault.
const TIMEOUTS_MS: [i32; 5] = [1_000, 1_000, 2_000, LONG_TIMEOUT_MS, LONG_TIMEOUT_MS];
const LONG_TIMEOUT_MS: i32 = 10_000;
/// The longest timeout whose last moment is worth waiting for.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// That moment in milliseconds, counted from [`EARLY`] before the timeout. Servers round an expiry up to their tick.
const LAST_MOMENT_MS: Range<u64> = 0..1_000;
const EARLY: Duration = Duration::from_millis(300);
/// The time in which a new connection has usually logged in and set its watches.
const GREETING_TIME: Duration = Duration::from_millis(50);

/// The operations of the other session for which one takes a break.
const BREAK_OPERATIONS: RangeInclusive<u32> = 2..=8;
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// A server is drawn from so many places, which every usual number of servers divides.
const SERVERS: usize = 60;
/// Sixteen bytes that are no session's password.
const WRONG_PASSWORD: &str = "AQEBAQEBAQEBAQEBAQEBAQ==";

pub(super) struct Seat {
    slot: Slot,
    session: Option<Granted>,
    phase: Phase,
    server: usize,
    connected_at: Duration,
    /// The time of its last answer.
    last_contact: Duration,
    /// The requests with which a new connection begins, the last first.
    greetings: Vec<Request>,
    pub(super) watches: Watches,
    /// Set while a write without an answer may still take effect.
    has_lost_write: bool,
    doubts: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// It tries the next server at this time.
    Disconnected(Duration),
    Connected,
    /// It reads no events during so many operations of the other session, and then moves to another server.
    OnBreak(u32),
    /// It sends nothing until this time.
    Silent(Duration),
}

/// Something that a session does at a certain time.
pub(super) enum Duty {
    Connect(Connect),
    Send(Request),
    /// A znode of a session that has just expired would be there for ever.
    CreateEphemeral,
}

impl Seat {
    pub(super) fn new(slot: Slot) -> Seat {
        Seat {
            slot,
            session: None,
            phase: Phase::Disconnected(Duration::ZERO),
            server: slot as usize,
            connected_at: Duration::ZERO,
            last_contact: Duration::ZERO,
            greetings: Vec::new(),
            watches: Watches::default(),
            has_lost_write: false,
            doubts: 0,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.phase == Phase::Connected && self.greetings.is_empty()
    }

    pub(super) fn has_just_connected(&self) -> bool {
        self.last_contact < self.connected_at + GREETING_TIME
    }

    pub(super) fn is_silent(&self) -> bool {
        matches!(self.phase, Phase::Silent(_))
    }

    /// Returns the number of sessions that it has given up with a write that may still take effect.
    pub(super) fn doubts(&self) -> usize {
        self.doubts
    }

    fn timeout(&self) -> Duration {
        let millis = self.session.as_ref().map_or(0, |session| session.timeout_ms);
        Duration::from_millis(millis.unsigned_abs().into())
    }

    /// Returns the time of its next duty.
    pub(super) fn wake(&self) -> Duration {
        match self.phase {
            Phase::Disconnected(time) | Phase::Silent(time) => time,
            Phase::Connected if !self.greetings.is_empty() => Duration::ZERO,
            Phase::OnBreak(0) => Duration::ZERO,
            Phase::Connected => self.last_contact + self.timeout() / 3,
            Phase::OnBreak(_) => self.last_contact + self.timeout() * 2 / 3,
        }
    }

    /// Returns the duty whose time has come. `zxid` is the last one that the client has seen.
    pub(super) fn duty(&mut self, zxid: i64, rng: &mut ChaCha8Rng) -> Duty {
        match self.phase {
            Phase::Connected => Duty::Send(self.greetings.pop().unwrap_or(Request::Ping)),
            Phase::Silent(_) if rng.random() => {
                self.phase = Phase::Connected;
                Duty::CreateEphemeral
            }
            Phase::Disconnected(_) | Phase::OnBreak(_) | Phase::Silent(_) => Duty::Connect(self.connect(zxid, rng)),
        }
    }

    pub(super) fn batch(&self, requests: Vec<Request>) -> Batch {
        Batch { slot: self.slot, requests }
    }

    /// Draws a new connection, which resumes the session if there is one.
    pub(super) fn connect(&mut self, zxid: i64, rng: &mut ChaCha8Rng) -> Connect {
        if !matches!(self.phase, Phase::Disconnected(_)) {
            self.server = rng.random_range(0..SERVERS);
        }

        let kept_timeout = self.session.as_ref().map(|session| session.timeout_ms).filter(|_| rng.random_ratio(3, 4));
        let timeout_ms = kept_timeout.unwrap_or_else(|| TIMEOUTS_MS[rng.random_range(0..TIMEOUTS_MS.len())]);

        let mut ticket = self.session.as_ref().map(|session| session.ticket.clone());
        if let Some(Ticket { password, .. }) = ticket.as_mut().filter(|_| rng.random_ratio(1, 12)) {
            WRONG_PASSWORD.clone_into(password);
        }

        // A login lasts as long as its connection. It comes before the watches, since it decides about their events.
        let logins: [&[User]; 5] = [&[], &[User::Ann], &[User::Ann], &[User::Bob], &User::ALL];
        let users = logins.choose(rng).copied().unwrap_or_default();
        self.greetings =
            self.watches.reconnect().into_iter().chain(users.iter().copied().map(Request::AddAuth)).collect();

        Connect { slot: self.slot, server: self.server, zxid, timeout_ms, ticket }
    }

    /// Returns the connection of a new session at the client's own node.
    pub(super) fn open_at_home(&self, zxid: i64) -> Connect {
        Connect { slot: self.slot, server: 0, zxid, timeout_ms: LONG_TIMEOUT_MS, ticket: None }
    }

    pub(super) fn take_break(&mut self, rng: &mut ChaCha8Rng) {
        self.phase = Phase::OnBreak(rng.random_range(BREAK_OPERATIONS));
    }

    /// Makes it move to another server after its present operation.
    pub(super) fn move_soon(&mut self) {
        self.phase = Phase::OnBreak(0);
    }

    /// Counts an operation of the other session.
    pub(super) fn count_operation(&mut self) {
        if let Phase::OnBreak(operations) = &mut self.phase {
            *operations = operations.saturating_sub(1);
        }
    }

    pub(super) fn end_break(&mut self) {
        if let Phase::OnBreak(operations) = &mut self.phase {
            *operations = 0;
        }
    }

    /// Falls silent until about the time at which the session expires, if that is soon.
    pub(super) fn await_last_moment(&mut self, now: Duration, rng: &mut ChaCha8Rng) {
        if self.timeout() <= SHORT_TIMEOUT {
            let moment = self.last_contact + self.timeout() + Duration::from_millis(rng.random_range(LAST_MOMENT_MS));
            self.phase = Phase::Silent(moment.saturating_sub(EARLY).max(now));
        }
    }

    pub(super) fn connected(&mut self, now: Duration, granted: Granted) {
        self.session = Some(granted);
        self.phase = Phase::Connected;
        self.connected_at = now;
        self.last_contact = now;
    }

    pub(super) fn refused(&mut self, now: Duration, connect: &Connect, error: Option<&str>) {
        let has_shown_its_ticket = connect.ticket.as_ref() == self.session.as_ref().map(|session| &session.ticket);
        if error == Some(EXPIRED) && has_shown_its_ticket {
            self.forget_session();
        }

        self.server += 1;
        self.phase = Phase::Disconnected(now + RECONNECT_PAUSE);
    }

    pub(super) fn answered(&mut self, now: Duration, request: &Request, reply: &Reply) {
        self.last_contact = now;
        self.has_lost_write &= !request.is_write();
        self.watches.learn(request, reply);

        if *request == Request::CloseSession {
            self.forget_session();
            self.disconnect(now);
        }
    }

    /// Takes the end of requests that were not answered.
    pub(super) fn lost(&mut self, now: Duration, outcome: Kind) {
        self.has_lost_write |= outcome == Kind::Info;
        self.server += 1;
        self.disconnect(now);
    }

    pub(super) fn disconnect(&mut self, now: Duration) {
        if !matches!(self.phase, Phase::Disconnected(_)) {
            self.phase = Phase::Disconnected(now);
        }
    }

    fn forget_session(&mut self) {
        self.doubts += usize::from(std::mem::take(&mut self.has_lost_write));
        self.session = None;
        self.watches = Watches::default();
    }
}
