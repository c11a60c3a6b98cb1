//! One replica type for all services, so that the driver and the simulator are compiled once for them.

use std::any::Any;
use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;

use super::dns::DnsQuestion;
use super::io::{Entropy, Envelope, Stored};
use super::{HttpRequest, HttpResponse, Io, Service, ServiceConfig};
use crate::replica::audit::Audit;
use crate::replica::encoding::encode;
use crate::replica::request_id::{AppliedRequests, RequestId};
use crate::replica::{ClientId, Garbage, Input, NodeId, Output, Replica, Time, variant_name};
use crate::storage::wal::Recovered;

/// A log is replaced by a checkpoint when it has doubled, and has at least this many bytes.
const MIN_LOG_BYTES: usize = 32 << 10;
/// Interval of the ticks of a service that waits for nothing.
const IDLE_TICK: Duration = Duration::from_secs(3600);

/// A replica that runs any service.
#[derive(Debug)]
pub struct HttpReplica(Box<dyn AnyService>);

/// Starts the nodes of one service.
#[derive(Clone, Copy, Debug)]
pub struct Launcher {
    start: Start,
    fixed_settings: &'static [(&'static str, &'static str)],
    /// Without it, even a node's secrets follow from its seed, as a simulation needs.
    entropy: Option<Entropy>,
}

type Start = fn(ServiceConfig, Option<Entropy>, Time, &[Bytes]) -> Result<HttpReplica, String>;

impl Launcher {
    /// Returns the launcher of a service.
    #[must_use]
    pub const fn of<S: Service>() -> Launcher {
        let start: Start = |config, entropy, now, records| {
            Ok(HttpReplica(Box::new(Host::<S>::recover(config, entropy, now, records)?)))
        };
        Launcher { start, fixed_settings: S::FIXED_SETTINGS, entropy: None }
    }

    /// Returns a launcher of nodes whose secrets nobody can predict.
    pub fn with_entropy(self) -> Result<Launcher, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(Launcher { entropy: Some(Entropy(bytes)), ..self })
    }

    /// Returns the name of a cluster for the handshake, so that nodes whose fixed settings differ refuse each other.
    pub fn cluster_name(self, given: &str, config: &ServiceConfig) -> String {
        config.qualified(given, self.fixed_settings)
    }

    /// Checks the settings of a configuration.
    ///
    /// # Errors
    /// A sentence about one that is invalid.
    pub fn check(self, config: &ServiceConfig) -> Result<(), String> {
        config.dns_port()?;
        (self.start)(config.clone(), None, Time::ZERO, &[]).map(drop)
    }
}

impl Replica for HttpReplica {
    type Config = (Launcher, ServiceConfig);
    type Record = Bytes;
    type Message = Bytes;
    type Request = HttpRequest;
    type Reply = HttpResponse;

    // Several services are on trial with faults that they do not tolerate, and their clients are to show the harm.
    const HAS_BINDING_RULES: bool = false;

    fn message_name(&self, message: &Bytes) -> String {
        self.0.message_name(message)
    }

    fn check_identity((launcher, config): &Self::Config, records: &[Bytes]) -> Result<(), String> {
        let given = config.qualified(config.protocol, launcher.fixed_settings);
        match records.first().map(|first| postcard::from_bytes::<Stored<()>>(first)) {
            None => Ok(()),
            Some(Ok(Stored::Started { protocol, .. })) if protocol == given => Ok(()),
            Some(Ok(Stored::Started { protocol, .. })) => {
                Err(format!("it was made for {protocol}, not for {given}: start it as that, or use another --data"))
            }
            Some(_) => Err(format!("it was not made for {given}: use another --data")),
        }
    }

    fn recover((launcher, config): Self::Config, now: Time, recovered: Recovered<Bytes>) -> Self {
        // The pieces of a large checkpoint are the records after its start record.
        let (start, later) = recovered.records.split_at(recovered.records.len().min(1));
        let records = [start, &recovered.pieces, later].concat();

        // The settings and the log's name were checked, so a record is wrong: the driver stops with this message.
        (launcher.start)(config, launcher.entropy, now, &records).unwrap_or_else(|why| panic!("{why}"))
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>) {
        self.0.step(now, input, out);
    }

    fn abandon(&mut self, client: ClientId) {
        self.0.abandon(client);
    }

    fn wake(&self) -> Time {
        self.0.wake()
    }

    fn keep_alive(&self) -> Vec<(NodeId, Bytes)> {
        self.0.keep_alive()
    }

    fn take_garbage(&mut self) -> Vec<Garbage> {
        self.0.take_garbage()
    }

    fn arriving() -> Option<Bytes> {
        Some(encode(&Envelope::<()>::Arriving))
    }

    fn audit(cluster: &[&Self]) -> Audit {
        cluster.first().map_or(Ok(()), |any| any.0.audit_all(cluster))
    }

    fn audit_step(&self, _: &[Output<Self>], cluster: &[&Self]) -> Audit {
        self.0.audit_step(cluster)
    }
}

#[cfg(not(test))]
#[used]
static EVENT_LOOPS: fn() = crate::runtime::event_loops::compile::<HttpReplica>;

impl HttpReplica {
    /// Renders a message of its service as text.
    #[must_use]
    pub fn describe(&self, message: &[u8]) -> String {
        self.0.describe(message)
    }
}

/// A [`Host`] without the type of its service.
trait AnyService: Any + Debug + Send {
    fn step(&mut self, now: Time, input: Input<HttpReplica>, out: &mut Vec<Output<HttpReplica>>);
    fn abandon(&mut self, client: ClientId);
    fn take_garbage(&mut self) -> Vec<Garbage>;
    fn wake(&self) -> Time;
    fn keep_alive(&self) -> Vec<(NodeId, Bytes)>;
    fn message_name(&self, message: &[u8]) -> String;
    fn describe(&self, message: &[u8]) -> String;
    fn audit_all(&self, cluster: &[&HttpReplica]) -> Audit;
    fn audit_step(&self, cluster: &[&HttpReplica]) -> Audit;
}

/// Runs one service: it decodes the inputs, fires the timers and compacts the log.
#[derive(Debug)]
struct Host<S: Service> {
    service: S,
    io: Io<S>,
    wake: Time,
    /// The size of the log at which it is compacted.
    log_limit: usize,
    /// The requests that other nodes have forwarded, so that a duplicate is not handled again.
    forwarded: AppliedRequests,
}

impl<S: Service> Host<S> {
    fn recover(
        config: ServiceConfig,
        entropy: Option<Entropy>,
        now: Time,
        stored: &[Bytes],
    ) -> Result<Host<S>, String> {
        // A log begins with a start record that names its protocol, and each restart adds another.
        let name = config.qualified(config.protocol, S::FIXED_SETTINGS);
        let mut last_incarnation = 0;
        let mut records = Vec::new();
        for bytes in stored {
            match postcard::from_bytes(bytes) {
                Ok(Stored::Started { protocol, life }) if protocol == name => last_incarnation = life,
                Ok(Stored::Service(record)) if last_incarnation > 0 => records.push(record),
                _ => return Err(format!("the log was not written by {name}: use another --data")),
            }
        }

        let mut io = Io::new(config, entropy, now, last_incarnation + 1);
        io.log_bytes = stored.iter().map(Bytes::len).sum();
        Ok(Host {
            service: S::recover(&mut io, records)?,
            io,
            wake: now,
            log_limit: MIN_LOG_BYTES,
            forwarded: AppliedRequests::default(),
        })
    }

    /// Answers the requests that all services share, and passes any other to the service.
    fn request(&mut self, id: RequestId, request: &HttpRequest) {
        let (method, path) = request.route();
        let handled = match (method, &path[..]) {
            ("GET", ["grudge", "role"]) => Ok(Some(HttpResponse::ok(self.io.role))),
            ("GET", ["grudge", "probes"]) => Ok(Some(HttpResponse::ok(encode(&self.service.probes(&self.io))))),
            ("GET", ["grudge", "dns"]) => {
                DnsQuestion::of(request).and_then(|question| self.service.resolve(&mut self.io, id, &question))
            }
            _ => self.service.request(&mut self.io, id, request),
        };

        if let Ok(Some(response)) | Err(response) = handled {
            self.io.reply(id, response);
        }
    }

    fn handle(&mut self, input: Input<HttpReplica>) {
        match input {
            Input::Tick => {
                self.io.time_out_requests();
                while let Some(timer) = self.io.take_due_timer() {
                    self.service.timer(&mut self.io, timer);
                }
            }

            Input::Request { client, request } => {
                if let Some(id) = self.io.admit(client) {
                    self.request(id, &request);
                }
            }

            // Messages from outside the cluster are ignored.
            Input::Message { from, .. } if !self.io.nodes.contains(&from) => {}

            Input::Message { from, message } => match postcard::from_bytes(&message) {
                Ok(Envelope::Service(message)) => self.service.receive(&mut self.io, from, message),
                Ok(Envelope::Forward(id, request)) if self.forwarded.first_time(id) => self.request(id, &request),
                Ok(Envelope::Forward(..)) => {}
                Ok(Envelope::Answer(id, response)) => self.io.reply(id, response),
                Ok(Envelope::Arriving) => self.service.hears(&self.io, from),
                Err(error) => tracing::warn!(%from, %error, "dropped a message that cannot be decoded"),
            },

            // The first write is the start record, which the service does not count.
            Input::Persisted(writes) => self.io.durable = writes.saturating_sub(1),
        }
    }
}

/// Returns the service of each replica, with its node.
fn services<'a, S: Service>(cluster: &[&'a HttpReplica]) -> Vec<(NodeId, &'a S)> {
    let hosts = cluster.iter().filter_map(|replica| (&*replica.0 as &dyn Any).downcast_ref::<Host<S>>());
    hosts.map(|host| (host.io.me, &host.service)).collect()
}

impl<S: Service> AnyService for Host<S> {
    fn audit_all(&self, cluster: &[&HttpReplica]) -> Audit {
        let cluster = services::<S>(cluster);
        cluster.iter().try_for_each(|(node, service)| service.audit(*node, &cluster))
    }

    fn audit_step(&self, cluster: &[&HttpReplica]) -> Audit {
        self.service.audit_step(self.io.me, &services(cluster))
    }

    fn step(&mut self, now: Time, input: Input<HttpReplica>, out: &mut Vec<Output<HttpReplica>>) {
        self.io.now = now;
        self.io.garbage.clear();
        self.handle(input);

        // Messages to the node itself skip the network, and may cause further ones.
        let Host { service, io, .. } = self;
        while let Some(message) = io.to_self.pop_front() {
            service.receive(io, io.me, message);
        }

        self.wake = service.settle(io).min(io.wake()).min(now + IDLE_TICK);

        // Waiting until the log has doubled keeps the cost of checkpoints constant for each byte written.
        if io.log_bytes > self.log_limit
            && let Some(records) = service.checkpoint()
        {
            io.rewrite(records);
            self.log_limit = MIN_LOG_BYTES.max(2 * io.log_bytes);
        }

        out.append(&mut io.outputs);
    }

    fn abandon(&mut self, client: ClientId) {
        if let Some(id) = self.io.abandon(client) {
            self.service.abandon(id);
        }
    }

    fn wake(&self) -> Time {
        self.wake
    }

    fn take_garbage(&mut self) -> Vec<Garbage> {
        std::mem::take(&mut self.io.garbage)
    }

    fn keep_alive(&self) -> Vec<(NodeId, Bytes)> {
        let messages = self.service.keep_alive().into_iter();
        messages.map(|(to, message)| (to, encode(&Envelope::Service(message)))).collect()
    }

    fn message_name(&self, message: &[u8]) -> String {
        match postcard::from_bytes::<Envelope<S::Message>>(message) {
            Ok(Envelope::Service(message)) => S::message_name(&message),
            Ok(other) => variant_name(&other),
            Err(_) => "Malformed".to_owned(),
        }
    }

    fn describe(&self, message: &[u8]) -> String {
        match postcard::from_bytes::<Envelope<S::Message>>(message) {
            Ok(Envelope::Service(message)) => format!("{message:?}"),
            Ok(other) => format!("{other:?}"),
            Err(_) => "Malformed".to_owned(),
        }
    }
}
