//! The kinds of objects, and the assumptions about the order of their versions.

/// Kind of the objects that transactions read and write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Lists that only grow.
    ListAppend,
    /// Registers.
    RwRegister,
}

/// Assumption about the order of versions, besides the orders that the transactions imply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Inference {
    /// None.
    #[default]
    Certain,
    /// Each key is sequentially consistent by itself.
    Sequential,
    /// Each key is linearizable by itself.
    Linearizable,
    /// Completions carry the timestamps of the database, for lists as well. They decide snapshot isolation and
    /// serializability, with each order of clients, and make no difference to other levels.
    Timestamps,
}
