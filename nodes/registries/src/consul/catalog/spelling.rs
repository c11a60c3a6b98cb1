//! Gives the names in a command the spellings that the catalogue has for them.
//!
//! That happens before the command is proposed. So the log keeps the meaning that it has for earlier releases, to which
//! two spellings are two names.

use super::{Catalog, CatalogItem, CatalogNode, NodeIndex, is_same};
use crate::consul::state::{ConsulCommand, ConsulSession};

impl Catalog {
    pub fn respell(&self, command: &mut ConsulCommand) {
        let (ConsulCommand::Register { node, .. }
        | ConsulCommand::Deregister { node, .. }
        | ConsulCommand::CreateSession(_, ConsulSession { node, .. })) = command
        else {
            return;
        };

        *node = self.names.stored(node);
        let empty = NodeIndex::default();
        let index = self.nodes.get(node).map_or(&empty, |node| &node.index);

        match command {
            ConsulCommand::Register { node, new, .. } => index.respell(node, new),
            ConsulCommand::Deregister { item: CatalogItem::Service(id), .. } => *id = index.services.stored(id),
            ConsulCommand::Deregister { item: CatalogItem::Check(id), .. } => *id = index.checks.stored(id),
            ConsulCommand::CreateSession(_, session) => {
                session.checks.iter_mut().for_each(|id| *id = index.checks.stored(id));
            }
            _ => {}
        }
    }
}

impl NodeIndex {
    fn respell(&self, name: &str, new: &mut CatalogNode) {
        new.document.0["Node"] = name.into();

        for (id, mut service) in std::mem::take(&mut new.services) {
            let id = self.services.stored(&id);
            service.0["ID"] = id.as_str().into();
            new.services.insert(id, service);
        }

        for (id, mut check) in std::mem::take(&mut new.checks) {
            let beside = new.services.keys().find(|id| is_same(id, &check.service)).cloned();
            check.service = beside.unwrap_or_else(|| self.services.stored(&check.service));
            new.checks.insert(self.checks.stored(&id), check);
        }
    }
}
