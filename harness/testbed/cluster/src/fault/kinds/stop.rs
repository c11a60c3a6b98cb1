//! Stops: processes are asked to shut down, and are later started again.

use std::fmt;
use std::time::Duration;

use grudge_linux::tasks::try_join_all;
#[cfg(feature = "schema")]
use grudge_store::schema;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use nix::sys::signal::Signal;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::doctor;
use crate::fault::about::About;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::kinds::kill::DeadNodes;
use crate::fault::shutdown::DEFAULT_GRACE;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, Receipt, Targets};

/// The longest time for a shutdown.
const MAX_GRACE: Duration = Duration::from_secs(3_600);

/// All processes of these nodes get a signal, and SIGKILL if they do not exit in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "schema::Either<Targets, LongForm>"))]
#[serde(try_from = "toml::Value")]
pub struct StopFault {
    /// The nodes.
    pub targets: Targets,
    /// The signal.
    pub signal: StopSignal,
    /// The time that they have to exit.
    #[serde(with = "compact::required")]
    pub grace: Duration,
}

/// The long form of a stop in a file. The short one has only the targets, as a kill does.
#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct LongForm {
    targets: Targets,
    signal: Option<StopSignal>,
    #[serde(default, with = "compact::optional")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    grace: Option<Duration>,
}

impl TryFrom<toml::Value> for StopFault {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<StopFault, String> {
        let is_long = ["targets", "signal", "grace"].iter().any(|key| value.get(key).is_some());
        let form = match is_long {
            true => value.try_into(),
            false => value.try_into().map(|targets| LongForm { targets, signal: None, grace: None }),
        };

        let LongForm { targets, signal, grace } = form.map_err(|error| error.message().to_owned())?;
        let signal = signal.unwrap_or(StopSignal(Signal::SIGTERM));
        Ok(StopFault { targets, signal, grace: grace.unwrap_or(DEFAULT_GRACE) })
    }
}

/// A signal that asks a process to end: `SIGTERM`, `INT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct StopSignal(Signal);

impl TryFrom<String> for StopSignal {
    type Error = String;

    fn try_from(text: String) -> Result<StopSignal, String> {
        let name = text.to_ascii_uppercase();
        match format!("SIG{}", name.strip_prefix("SIG").unwrap_or(&name)).parse() {
            Ok(Signal::SIGKILL) => Err("SIGKILL is the fault `kill`".to_owned()),
            Ok(Signal::SIGSTOP) => Err("SIGSTOP is the fault `pause`".to_owned()),
            Ok(signal) => Ok(StopSignal(signal)),
            Err(_) => Err(format!("`{text}` is not the name of a signal, such as TERM, INT or QUIT")),
        }
    }
}

impl From<StopSignal> for String {
    fn from(signal: StopSignal) -> String {
        signal.0.to_string()
    }
}

impl StopFault {
    /// Creates one with the usual signal and grace.
    #[must_use]
    pub fn usual(targets: Targets) -> StopFault {
        StopFault { targets, signal: StopSignal(Signal::SIGTERM), grace: DEFAULT_GRACE }
    }
}

impl Definition for StopFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        keeps_down: true,
        missing: || doctor::missing(doctor::stops),
        ..About::new("stop", "Shut processes down (SIGTERM), and restart them later", (230, 130, 140))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> StopFault {
        StopFault::usual(targets)
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        Targets::weighted(2, 2, 2)
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.grace.is_zero() || self.grace > MAX_GRACE {
            true => Err("`grace` must be more than 0 and at most 1h"),
            false => Ok(()),
        }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " by {}", self.signal.0)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let StopFault { signal: StopSignal(signal), grace, .. } = *self;
        let nodes = hit.nodes().to_vec();
        for node in &nodes {
            site.state.processes[*node].mark_leaving();
        }

        let names = site.state.names_of(&nodes);
        let jobs: Vec<_> = nodes.iter().map(|node| site.job("stop", *node)).collect();
        Injection::deferred(DeadNodes(nodes), async move {
            let exits = try_join_all(jobs.iter().map(|job| job.shut_down(signal, grace))).await?;
            Ok(Receipt::new(names, Evidence::Exited(exits)))
        })
    }
}
