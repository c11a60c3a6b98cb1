//! The software and the machine of a run.

use std::sync::LazyLock;

use grudge_testbed::fault::FaultKind;
use grudge_testbed::system::{ParameterValues, Version};
use serde::{Deserialize, Serialize};

/// The software and the machine of a run. Runs of older versions have none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Environment {
    /// The version of Grudge, with its commit if `make` has built it.
    pub grudge: Option<String>,
    /// The release of the kernel below the harness.
    pub kernel: Option<String>,
    /// The first line that the `version` of the system file has printed.
    pub system: Option<String>,
    /// The release that was run; absent for the programs of the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Version>,
    /// The answer of the first node to `running-version`, if a release was run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    /// The value of each parameter of the system, chosen or not.
    #[serde(skip_serializing_if = "ParameterValues::is_empty")]
    pub parameters: ParameterValues,
    /// Set for a run in simulation.
    pub simulated: bool,
    /// The record of the world, if the run has simulated programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub world: Option<WorldRecord>,
    /// The longest time in seconds for which the harness got no processor.
    pub longest_stall: f64,
    /// The faults of `all` or `usual` that the machine cannot inject.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<FaultKind>,
}

/// What a simulation of programs has recorded of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct WorldRecord {
    /// A hash of the thread, the time and the place of each system call of nodes and clients, and of all that they sent.
    pub digest: String,
    /// The number of those calls.
    pub calls: u64,
    /// Those of them that were made before the cluster was ready.
    pub calls_of_start: u64,
    /// The simulated time, with the start of the cluster.
    pub seconds: f64,
    /// The model of the real processor.
    pub processor: String,
    /// The number of processors that each node has had.
    pub processors: u32,
    /// Set if programs could not learn that the processor has instructions for random numbers.
    pub traps_cpuid: bool,
    /// Set if its folder lacks the data of its nodes, which has stayed with its snapshots. No such run is kept.
    #[serde(skip)]
    pub lacks_data: bool,
    /// Each call or option that the world has refused or ignored, as a sentence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limitations: Vec<String>,
    /// The first of them that may have made a program give up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// The first thread that the world has slowed down by seconds, since it hardly waited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slowdown: Option<String>,
    /// The reason why the run has not reached its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub early_end: Option<EarlyEnd>,
    /// Whether another run of the test has had the same digest; absent if there was none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_repeated: Option<bool>,
    /// The first point at which the two differ, and what may be the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub difference: Option<String>,
}

/// The reason why a simulation of programs has ended before its test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EarlyEnd {
    /// A search has not waited for it.
    GivenUp,
    /// A thread kept computing without any system call.
    Spin,
    /// A program has needed something that the world lacks.
    Limit,
}

impl WorldRecord {
    /// Describes it in a line.
    #[must_use]
    pub fn sentence(&self) -> String {
        let repetition = match self.has_repeated {
            Some(true) => ", the same in a second run",
            Some(false) => ", another in a second run",
            None => "",
        };
        format!("digest of {} system calls: {}{repetition}\n", self.calls, self.digest)
    }
}

/// Returns the version of Grudge, with its commit if `make` has built it.
pub fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| {
        let commit = option_env!("GRUDGE_COMMIT").filter(|commit| !commit.is_empty());
        format!("{}{}", env!("CARGO_PKG_VERSION"), commit.map(|commit| format!(" ({commit})")).unwrap_or_default())
    });
    &VERSION
}

impl Environment {
    /// Describes this program on this machine.
    #[must_use]
    pub fn here() -> Environment {
        let kernel =
            std::fs::read_to_string("/proc/sys/kernel/osrelease").map(|release| format!("Linux {}", release.trim()));

        Environment { grudge: Some(version().to_owned()), kernel: kernel.ok(), ..Environment::default() }
    }

    /// Returns the versions that are known, with their titles.
    pub fn versions(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("system", &self.system),
            ("first node", &self.reported),
            ("Grudge", &self.grudge),
            ("kernel", &self.kernel),
        ];
        all.into_iter().filter_map(|(title, version)| Some((title, version.as_deref()?)))
    }
}
