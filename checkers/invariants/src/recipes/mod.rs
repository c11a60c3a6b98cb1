//! Checks of what people build on a coordinator: locks, barriers, configuration, registries, and the watches below them.
//!
//! A session may expire at any time without its client's knowledge. So these checks count on an ephemeral node only up
//! to the last `prove` of its owner that succeeded: a write that shows that the session was still alive.
//!
//! A new check needs one file and one entry in the list below.

mod barrier;
mod calm;
mod config;
mod holds;
mod outcome;
mod persistent_watch;
mod registry;
mod sweep;
mod watch;
#[doc(hidden)]
pub mod znodes;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation};
pub(crate) use outcome::RecipeResult;

use crate::etcd;

/// The check of a recipe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Recipe(usize);

type RecipeCheck = for<'h> fn(&'h History, &[Operation<'h>]) -> Result<RecipeResult, String>;

struct RecipeEntry {
    name: &'static str,
    title: &'static str,
    profile: Profile,
    check: RecipeCheck,
}

const ALL: &[RecipeEntry] = &[
    RecipeEntry { name: "holds", title: "exclusion and fairness", profile: holds::PROFILE, check: holds::check },
    RecipeEntry { name: "barrier", title: "barrier", profile: barrier::PROFILE, check: barrier::single },
    RecipeEntry { name: "double-barrier", title: "double barrier", profile: barrier::DOUBLE, check: barrier::double },
    RecipeEntry { name: "config", title: "subscribers", profile: config::PROFILE, check: config::check },
    RecipeEntry { name: "registry", title: "providers", profile: registry::PROFILE, check: registry::check },
    RecipeEntry { name: "watch", title: "watch guarantees", profile: watch::PROFILE, check: watch::check },
    RecipeEntry { name: "etcd-api", title: "etcd model", profile: etcd::PROFILE, check: etcd::check },
    RecipeEntry { name: "sweep", title: "sweeping", profile: sweep::PROFILE, check: sweep::check },
    RecipeEntry {
        name: "persistent-watch",
        title: "persistent watches",
        profile: persistent_watch::PROFILE,
        check: persistent_watch::check,
    },
    RecipeEntry { name: "zookeeper-api", title: "znode model", profile: znodes::PROFILE, check: znodes::check },
];

impl Recipe {
    /// Returns all checks.
    pub fn all() -> impl Iterator<Item = Recipe> {
        (0..ALL.len()).map(Recipe)
    }

    /// Returns its name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        ALL[self.0].name
    }

    /// Returns its title in reports.
    #[must_use]
    pub fn title(self) -> &'static str {
        ALL[self.0].title
    }

    #[doc(hidden)]
    pub fn profile(self) -> Profile {
        ALL[self.0].profile
    }

    /// Checks a history, and returns the verdict with measurements. It is `unknown` if the history cannot be read or has
    /// no operation that could have shown a violation.
    #[doc(hidden)]
    #[must_use]
    pub fn check(self, history: &History) -> (Verdict, Vec<String>) {
        let Diagnosis { verdict, notes, .. } = Diagnosis::of(history, |history| self.diagnose(history));
        (verdict, notes)
    }

    /// The same as [`Recipe::check`] for a history that is already paired, with the name of the anomaly.
    #[doc(hidden)]
    #[must_use]
    pub fn diagnose(self, history: &PairedHistory<'_>) -> Diagnosis {
        let check = ALL[self.0].check;
        match check(history.history(), history.operations()) {
            Ok(RecipeResult { violation: Some(violation), notes, .. }) => violation.with_notes(notes),
            Ok(RecipeResult { checked: 0, .. }) => {
                Diagnosis::unknown("no answer could have shown a violation, so there was nothing to check")
            }
            Ok(RecipeResult { notes, .. }) => Diagnosis::valid().with_notes(notes),
            Err(reason) => Diagnosis::unknown(reason),
        }
    }
}
