//! What the operations of a workload do. The harness goes by this alone, so their names never change a verdict.

use grudge_checkers_history::Effect;

/// What the operations of one name do.
///
/// ```
/// # use grudge_clients::operation::Declaration;
/// const OPERATIONS: &[Declaration] = &[
///     Declaration::writes("order"),
///     Declaration::reads("list"),
///     Declaration::reads("cached-list").local(),
/// ];
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declaration {
    name: &'static str,
    /// None if it concerns only the client.
    effect: Option<Effect>,
    is_local: bool,
}

impl Declaration {
    /// Declares an operation that shows the data and changes nothing. A run in which it never succeeds is `unknown`.
    #[must_use]
    pub const fn reads(name: &'static str) -> Declaration {
        Declaration { name, effect: Some(Effect::Reads), is_local: false }
    }

    /// Declares an operation that changes the data, and whose answer only says so.
    #[must_use]
    pub const fn writes(name: &'static str) -> Declaration {
        Declaration { name, effect: Some(Effect::Writes), is_local: false }
    }

    /// Declares an operation that changes the data and shows them, as a `dequeue` does. That is also assumed of an
    /// operation without a declaration.
    #[must_use]
    pub const fn reads_and_writes(name: &'static str) -> Declaration {
        Declaration { name, effect: Some(Effect::Both), is_local: false }
    }

    /// Declares an operation that does neither, such as one that moves a client to another node.
    #[must_use]
    pub const fn touches_no_data(name: &'static str) -> Declaration {
        Declaration { name, effect: None, is_local: false }
    }

    /// Adds that a client can complete it without its node, for example from a cache. Any other operation that succeeds
    /// while its node is down shows that the fault has missed the real server.
    #[must_use]
    pub const fn local(self) -> Declaration {
        Declaration { is_local: true, ..self }
    }
}

/// The declarations of a workload. If a name has several, the first counts.
#[derive(Clone, Debug, Default)]
pub struct Declarations(Vec<Declaration>);

impl Declarations {
    fn find(&self, name: &str) -> Option<&Declaration> {
        self.0.iter().find(|declaration| declaration.name == name)
    }

    /// Returns true if it has one for that name.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// Returns what an operation does to the data, unless it does nothing to them.
    #[must_use]
    pub fn effect(&self, name: &str) -> Option<Effect> {
        self.find(name).map_or(Some(Effect::Both), |declaration| declaration.effect)
    }

    /// Returns true if an operation shows the data and changes nothing.
    #[must_use]
    pub fn is_read(&self, name: &str) -> bool {
        self.effect(name) == Some(Effect::Reads)
    }

    /// Returns true if an operation may change the data.
    #[must_use]
    pub fn is_update(&self, name: &str) -> bool {
        self.effect(name).is_some_and(Effect::writes)
    }

    /// Returns true if a client can complete an operation without its node.
    #[must_use]
    pub fn is_local(&self, name: &str) -> bool {
        self.find(name).is_some_and(|declaration| declaration.is_local)
    }
}

impl FromIterator<Declaration> for Declarations {
    fn from_iter<I: IntoIterator<Item = Declaration>>(declarations: I) -> Declarations {
        Declarations(declarations.into_iter().collect())
    }
}
