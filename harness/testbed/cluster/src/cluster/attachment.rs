//! State that higher layers keep with a cluster.
//!
//! Code that changes a running cluster has records of its own, which must stay consistent with the nodes and must not
//! outlive them. It attaches those records to the cluster. They are then guarded by the cluster's lock and ended before
//! its nodes, and the cluster need not know what they are.

use std::any::Any;

use async_trait::async_trait;

/// State that lives and ends with a cluster.
#[async_trait]
pub(crate) trait Attachment: Any + Send + Sync {
    /// Stops any background work. The cluster calls this before it kills its nodes.
    async fn shut_down(&mut self) {}
}

/// The attachments of one cluster, at most one of each type.
#[derive(Default)]
pub(crate) struct Attachments(Vec<Box<dyn Attachment>>);

impl Attachments {
    /// Returns the attachment of type `T`, if there is one.
    pub(crate) fn get<T: Attachment>(&self) -> Option<&T> {
        self.0.iter().find_map(|attachment| (&**attachment as &dyn Any).downcast_ref())
    }

    /// Returns the attachment of type `T`, after attaching its default if there is none.
    pub(crate) fn get_or_default<T: Attachment + Default>(&mut self) -> &mut T {
        if self.get::<T>().is_none() {
            self.0.push(Box::new(T::default()));
        }

        let found = self.0.iter_mut().find_map(|attachment| (&mut **attachment as &mut dyn Any).downcast_mut());
        found.expect("one of this type is attached")
    }

    /// Shuts all attachments down, newest first.
    pub(super) async fn shut_down(&mut self) {
        for attachment in self.0.iter_mut().rev() {
            attachment.shut_down().await;
        }
    }
}
