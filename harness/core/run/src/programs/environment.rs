//! The environment variables of a world.
//!
//! The environment lies on the stack of every program, so one more variable moves its memory. Those of a terminal or a
//! CI job differ each time, and a run must not. So only the variables are kept by which programs are found.

use std::collections::BTreeMap;
use std::ffi::OsString;

use grudge_linux::simulation;
use grudge_testbed::system::System;

/// The variables that are kept, beside Grudge's own and those that the system file names.
const KEPT: &[&str] = &[
    "PATH",
    "HOME",
    "XDG_CACHE_HOME",
    "LD_LIBRARY_PATH",
    "JAVA_HOME",
    "CLASSPATH",
    "NODE_PATH",
    "PYTHONPATH",
    "PYTHONHOME",
    "VIRTUAL_ENV",
    "PYENV_ROOT",
    "PYENV_VERSION",
    "GEM_HOME",
    "GEM_PATH",
    "DOTNET_ROOT",
    "GOROOT",
    "GOPATH",
    "GOCACHE",
    "CARGO_HOME",
    "RUSTUP_HOME",
    "PERL5LIB",
];

const FIXED: [(&str, &str); 3] = [("LANG", "C.UTF-8"), simulation::WITHOUT_RDRAND, simulation::WITHOUT_LEAK_CHECK];

pub(super) type Variables = BTreeMap<OsString, OsString>;

/// Returns all variables of the world of a system.
pub(super) fn of(system: &System) -> Variables {
    let description = system.to_toml().unwrap_or_default();

    let mut variables = with(|name| description.contains(&format!("{{env:{name}}}")));
    variables.extend(system.secrets.variables().iter().map(|(name, value)| (name.into(), value.into())));

    // A client that wrote its cache would read it in the next run.
    variables.insert("PYTHONDONTWRITEBYTECODE".into(), "1".into());
    variables
}

/// Returns the variables of every world, and those of this process that are wanted beside them.
pub(super) fn with(is_wanted: impl Fn(&str) -> bool) -> Variables {
    let is_kept = |name: &str| {
        let is_own = name.starts_with("GRUDGE_") && name != "GRUDGE_LOG";
        is_own || KEPT.contains(&name) || is_wanted(name)
    };

    let mut variables: Variables = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_kept)).collect();
    variables.extend(FIXED.map(|(name, value)| (name.into(), value.into())));
    variables
}
