//! The system of a test, as test files name it.

use std::borrow::Cow;
use std::path::Path;
use std::{fmt, io};

use grudge_nodes_core::kind::ReplicaKind;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::{NodeCounts, System, SystemError, Version, compose};

/// The system of a test. A test file has its name, the path of a file that describes it, or the whole description.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum SystemRef {
    /// The name of a built-in system; in input also the path of a file.
    Named(String),
    /// The description of any other system. A resolved test contains all of it and does not need the original file.
    Described(Box<System>),
}

impl SystemRef {
    /// Replaces a path by the description in that file. Relative paths begin at `folder`, which is also the value of
    /// `{here}` in an inline description.
    ///
    /// # Errors
    /// There is no such file, or it does not describe a system.
    pub fn described(self, folder: &Path) -> Result<SystemRef, SystemError> {
        match self {
            SystemRef::Named(word) if is_path(&word) => {
                let (file, release) = Version::split_off(&word);
                Ok(SystemRef::Described(Box::new(System::read(&folder.join(file))?.at_release(release)?)))
            }

            SystemRef::Described(mut system) => {
                let file = folder.to_owned();
                let invalid = |error: io::Error| SystemError::File { file, cause: error.to_string() };

                // `latest` points to another folder as soon as this test runs again.
                let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
                system.resolve_here(&folder).map_err(invalid)?;

                if system.source.as_ref().is_some_and(|source| !source.path().exists()) {
                    system.move_to_checkout(&folder);
                }
                system.recall_secrets();
                Ok(SystemRef::Described(system))
            }
            name @ SystemRef::Named(_) => Ok(name),
        }
    }

    /// Replaces its clients by a program, which may be given any workload.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn with_client(&self, client: Vec<String>) -> Result<SystemRef, SystemError> {
        Ok(SystemRef::Described(Box::new(System { client, workloads: Vec::new(), ..self.system()? })))
    }

    /// Returns the same system in another release.
    #[must_use]
    pub fn at_release(&self, release: &Version) -> SystemRef {
        match self {
            SystemRef::Named(word) => SystemRef::Named(format!("{}@{release}", Version::split_off(word).0)),
            SystemRef::Described(system) => {
                SystemRef::Described(Box::new(System { release: Some(release.clone()), ..System::clone(system) }))
            }
        }
    }

    /// Returns the release that it names, if any.
    pub fn release(&self) -> Option<&str> {
        match self {
            SystemRef::Named(word) => Version::split_off(word).1,
            SystemRef::Described(system) => system.release.as_ref().map(Version::as_str),
        }
    }

    /// Returns the system's name, without its release.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            SystemRef::Named(word) => Version::split_off(word).0,
            SystemRef::Described(system) => &system.name,
        }
    }

    /// Returns a copy of the system's description.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn system(&self) -> Result<System, SystemError> {
        self.description().map(Cow::into_owned)
    }

    /// Returns the system's description, without parsing it again.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn description(&self) -> Result<Cow<'_, System>, SystemError> {
        match self {
            SystemRef::Named(word) => System::built_in(word),
            SystemRef::Described(system) => Ok(Cow::Borrowed(system)),
        }
    }

    /// Returns its description if this program has one. Commands refuse other names when they read them, but a run may
    /// have been recorded by a program with replicas of its own.
    pub fn known(&self) -> Option<Cow<'_, System>> {
        self.description().ok()
    }

    /// Returns the numbers of nodes that it supports.
    pub fn node_counts(&self) -> NodeCounts {
        self.known().map(|system| system.nodes).unwrap_or_default()
    }

    /// Returns the built-in replica that it runs; `None` for other or unknown systems.
    #[must_use]
    pub fn replica(&self) -> Option<ReplicaKind> {
        self.known()?.replica
    }

    /// Returns the workload of a test that names none.
    #[must_use]
    pub fn usual_workload(&self) -> String {
        let Some(system) = self.known() else { return SystemRef::common_workload() };
        let of_protocol = || Some(system.protocol?.usual_workload()?.to_owned());
        system.workload.clone().or_else(of_protocol).unwrap_or_else(SystemRef::common_workload)
    }

    /// Returns the workload of a system that names none.
    pub fn common_workload() -> String {
        "register".to_owned()
    }
}

/// Returns true if a word is the path of a file rather than a name. Both may end with a release.
#[must_use]
pub fn is_path(word: &str) -> bool {
    is_plain_path(Version::split_off(word).0)
}

pub(super) fn is_plain_path(word: &str) -> bool {
    word.contains('/') || word.ends_with(".toml") || compose::is_compose_file(Path::new(word))
}

impl From<&str> for SystemRef {
    fn from(name: &str) -> SystemRef {
        SystemRef::Named(name.to_owned())
    }
}

impl fmt::Display for SystemRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        self.release().map_or(Ok(()), |release| write!(f, "@{release}"))
    }
}

/// This is not derived, since the errors of an untagged enum would have no line. It checks no meaning: a recorded run
/// opens whatever rules have been added since.
impl<'de> Deserialize<'de> for SystemRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SystemRef, D::Error> {
        struct SystemRefVisitor;

        impl<'de> Visitor<'de> for SystemRefVisitor {
            type Value = SystemRef;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of a system, the path of a file that describes one, or its description")
            }

            fn visit_str<E: de::Error>(self, word: &str) -> Result<SystemRef, E> {
                Ok(word.into())
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SystemRef, A::Error> {
                let system = System::deserialize(MapAccessDeserializer::new(map))?;
                Ok(SystemRef::Described(Box::new(system)))
            }
        }

        deserializer.deserialize_any(SystemRefVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_distinguished_from_a_name() {
        for (word, path) in [("etcd", false), ("etcd-3.5.1", false), ("x.toml", true), ("./x", true), ("a/b", true)] {
            assert_eq!(is_path(word), path, "{word}");
        }
    }
}
