//! Names that match in any case, as those of Consul's catalogue do.

use std::collections::{BTreeMap, BTreeSet};

/// A set of names, in the order of their lower case. Earlier releases may have stored several spellings of one name.
#[derive(Debug, Default)]
pub(in crate::consul) struct Names(BTreeSet<Name>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    folded: String,
    spelling: String,
}

impl Name {
    fn new(spelling: &str) -> Name {
        Name { folded: spelling.to_lowercase(), spelling: spelling.to_owned() }
    }
}

impl Names {
    pub fn insert(&mut self, name: &str) {
        self.0.insert(Name::new(name));
    }

    pub fn remove(&mut self, name: &str) {
        self.0.remove(&Name::new(name));
    }

    pub fn iter(&self) -> impl Iterator<Item = &String> {
        self.0.iter().map(|name| &name.spelling)
    }

    /// Returns the spelling under which a name is stored, or the name itself if it is not.
    pub fn stored(&self, name: &str) -> String {
        let given = Name::new(name);
        let first = Name { folded: given.folded.clone(), spelling: String::new() };
        let found = self.0.get(&given).or_else(|| self.0.range(first..).next().filter(|it| it.folded == given.folded));
        found.map_or(given.spelling, |found| found.spelling.clone())
    }
}

/// Sets of names, each under a key.
#[derive(Debug, Default)]
pub(in crate::consul) struct Groups(BTreeMap<String, Names>);

impl Groups {
    pub fn insert(&mut self, key: &str, name: &str) {
        self.0.entry(key.to_owned()).or_default().insert(name);
    }

    /// Removes a name. Returns true if it was the last of its group.
    pub fn remove(&mut self, key: &str, name: &str) -> bool {
        let Some(names) = self.0.get_mut(key) else { return false };
        names.remove(name);
        names.0.is_empty() && self.0.remove(key).is_some()
    }

    pub fn get<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a String> + use<'a> {
        self.0.get(key).into_iter().flat_map(Names::iter)
    }
}

/// Returns true if two names differ at most in their case.
pub(in crate::consul) fn is_same(one: &str, other: &str) -> bool {
    one == other || one.to_lowercase() == other.to_lowercase()
}
