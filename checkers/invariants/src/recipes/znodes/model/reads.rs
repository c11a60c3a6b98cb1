//! The requests that a server answers from its own state.

use super::access::Caller;
use super::tree::{Tree, Znode};
use super::watches::{Watch, Watches};
use crate::recipes::znodes::{Answer, Code, Permission, Reach, Reply, Request};

/// A connection at one zxid. It changes the tree only by what that learns from a stat.
pub(super) struct Reader<'m> {
    pub tree: &'m mut Tree,
    pub watches: &'m mut Watches,
    pub caller: &'m Caller,
    pub zxid: i64,
}

impl Reader<'_> {
    pub(super) fn read(&mut self, request: &Request, reply: &Reply) -> Answer {
        match request {
            Request::MultiRead(parts) => {
                let shown = reply.answer.parts().iter().chain(std::iter::repeat(&Answer::Done));
                let answers = parts.iter().zip(shown).map(|(part, shown)| self.single(part, shown));
                Answer::Parts(answers.map(|answer| answer.unwrap_or_else(Answer::Error)).collect())
            }
            Request::SetWatches(lists) => {
                self.watches.restore(lists, self.tree, &reply.events);
                Answer::Done
            }
            single => self.single(single, &reply.answer).unwrap_or_else(Answer::Error),
        }
    }

    fn single(&mut self, request: &Request, shown: &Answer) -> Result<Answer, Code> {
        let zxid = self.zxid;
        Ok(match request {
            Request::Exists { path, watch } => {
                // Only later releases demand the permission to read.
                if *shown == Answer::Error(Code::NoAuth) {
                    self.readable(path)?;
                }

                self.arm_if(*watch, path, Watch::Data);
                Answer::Stat(self.tree.get_mut(path)?.stat(shown.stat(), zxid))
            }

            Request::GetData { path, watch } => {
                let znode = self.readable(path)?;
                let answer = Answer::Data { data: znode.data.clone(), stat: znode.stat(shown.stat(), zxid) };
                self.arm_if(*watch, path, Watch::Data);
                answer
            }

            Request::GetChildren { path, watch } => {
                self.readable(path)?;
                self.arm_if(*watch, path, Watch::Children);
                Answer::Names(self.tree.children(path))
            }

            Request::GetChildren2 { path, watch } => {
                let stat = self.readable(path)?.stat(shown.stat(), zxid);
                self.arm_if(*watch, path, Watch::Children);
                Answer::Children { names: self.tree.children(path), stat }
            }

            Request::GetAcl { path } => {
                let znode = self.tree.get_mut(path)?;
                Answer::Acl { acl: self.caller.view(&znode.acl)?, stat: znode.stat(shown.stat(), zxid) }
            }

            Request::GetAllChildrenNumber { path } => {
                self.readable(path)?;
                Answer::Count(i32::try_from(self.tree.descendants(path).len()).unwrap_or(i32::MAX))
            }

            Request::GetEphemerals { prefix } => {
                let mut paths = self.tree.ephemerals(self.caller.session);
                paths.retain(|path| path.starts_with(prefix));
                Answer::Names(paths)
            }

            Request::AddWatch { path, reach } => {
                self.watches.arm(path, if *reach == Reach::Node { Watch::Persistent } else { Watch::Recursive });
                Answer::Done
            }
            Request::CheckWatches { path, of } => found(self.watches.has(path, *of))?,
            Request::RemoveWatches { path, of } => found(self.watches.remove(path, *of))?,

            Request::Sync { path } => Answer::Path(path.clone()),
            Request::WhoAmI => Answer::Names(self.caller.users.iter().map(|user| user.name().to_owned()).collect()),
            Request::Ping | Request::AddAuth(_) => Answer::Done,
            _ => return Err(Code::BadArguments),
        })
    }

    fn readable(&mut self, path: &str) -> Result<&mut Znode, Code> {
        let znode = self.tree.get_mut(path)?;
        self.caller.require(Permission::Read, &znode.acl)?;
        Ok(znode)
    }

    fn arm_if(&mut self, is_wanted: bool, path: &str, watch: Watch) {
        if is_wanted {
            self.watches.arm(path, watch);
        }
    }
}

fn found(has_watch: bool) -> Result<Answer, Code> {
    if has_watch { Ok(Answer::Done) } else { Err(Code::NoWatcher) }
}
