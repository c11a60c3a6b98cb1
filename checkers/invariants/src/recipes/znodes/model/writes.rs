//! The changes of znodes. A request with several mistakes gets the error that ZooKeeper finds first.

use super::access::Caller;
use super::tree::{Stamp, Tree, Znode};
use crate::recipes::znodes::{ANY_VERSION, Answer, Change, Code, Create, Grant, Life, Permission, Request, Stat};

/// One transaction.
pub(super) struct Writer<'m> {
    pub tree: &'m mut Tree,
    pub caller: &'m Caller,
    pub stamp: Stamp,
    /// The changes so far that watches report.
    pub edits: Vec<Edit>,
}

/// A change of a znode, with the lists that decide who is told of it.
pub(super) struct Edit {
    pub change: Change,
    pub path: String,
    pub acl: Vec<Grant>,
    pub parent_acl: Vec<Grant>,
}

impl Edit {
    fn of(tree: &Tree, change: Change, path: &str) -> Edit {
        let acl = |znode: Option<&Znode>| znode.map(|znode| znode.acl.clone()).unwrap_or_default();
        Edit {
            change,
            path: path.to_owned(),
            acl: acl(tree.get(path).ok()),
            parent_acl: acl(tree.parent(path).ok().flatten()),
        }
    }

    /// Deletes a znode.
    pub(super) fn removal(tree: &mut Tree, path: &str, stamp: Stamp) -> Edit {
        let edit = Edit::of(tree, Change::Deleted, path);
        tree.remove(path, stamp);
        edit
    }
}

impl Writer<'_> {
    /// Executes a write. `shown` is the answer of the server, if one has come.
    pub(super) fn write(&mut self, request: &Request, shown: Option<&Answer>) -> Answer {
        match request {
            Request::Multi(parts) => self.multi(parts, shown.map_or(&[], Answer::parts)),
            single => self.single(single, shown.and_then(Answer::stat)).unwrap_or_else(Answer::Error),
        }
    }

    fn multi(&mut self, parts: &[Request], shown: &[Answer]) -> Answer {
        let before = self.tree.clone();
        let mut answers = Vec::new();

        for (index, part) in parts.iter().enumerate() {
            match self.single(part, shown.get(index).and_then(Answer::stat)) {
                Ok(answer) => answers.push(answer),
                Err(code) => {
                    *self.tree = before;
                    self.edits.clear();

                    answers.fill(Answer::Error(Code::RolledBack));
                    answers.push(Answer::Error(code));
                    answers.resize(parts.len(), Answer::Error(Code::NotTried));
                    break;
                }
            }
        }
        Answer::Parts(answers)
    }

    fn single(&mut self, request: &Request, shown: Option<&Stat>) -> Result<Answer, Code> {
        let stamp = self.stamp;
        match request {
            Request::Create(create) => self.create(create, shown),
            Request::Delete { path, version } => self.delete(path, *version),

            Request::SetData { path, data, version } => {
                let znode = self.permitted(path, Permission::Write)?;
                check_version(*version, znode.version)?;

                znode.data.clone_from(data);
                znode.version += 1;
                znode.data_changed = stamp;
                znode.mtime = None;
                let stat = znode.stat(shown, stamp.least());

                self.edits.push(Edit::of(self.tree, Change::DataChanged, path));
                Ok(Answer::Stat(stat))
            }

            Request::SetAcl { path, acl, version } => {
                check_path(path)?;
                let acl = self.caller.resolve(acl)?;
                let znode = self.permitted(path, Permission::Admin)?;
                check_version(*version, znode.aversion)?;

                znode.acl = acl;
                znode.aversion += 1;
                Ok(Answer::Stat(znode.stat(shown, stamp.least())))
            }

            Request::Check { path, version } => {
                let znode = self.permitted(path, Permission::Read)?;
                check_version(*version, znode.version).map(|()| Answer::Done)
            }

            _ => Err(Code::BadArguments),
        }
    }

    fn create(&mut self, create: &Create, shown: Option<&Stat>) -> Result<Answer, Code> {
        let acl = self.caller.resolve(&create.acl)?;
        let parent = self.tree.parent(&create.path)?;
        parent.map_or(Ok(()), |parent| self.caller.require(Permission::Create, &parent.acl))?;

        // The number counts all children that the parent has ever had.
        let path = match parent.filter(|_| create.sequential) {
            Some(parent) => format!("{}{:010}", create.path, parent.children_created),
            None => create.path.clone(),
        };

        check_path(&path)?;
        if self.tree.get(&path).is_ok() {
            return Err(Code::NodeExists);
        }
        if parent.is_some_and(|parent| parent.life == Life::Ephemeral) {
            return Err(Code::NoChildrenForEphemerals);
        }

        let mut znode = Znode {
            data: create.data.clone(),
            acl,
            life: create.life,
            creator: self.caller.session,
            created: self.stamp,
            data_changed: self.stamp,
            children_changed: self.stamp,
            ctime: None,
            mtime: None,
            version: 0,
            aversion: 0,
            children_created: 0,
            children_deleted: 0,
        };
        let stat = znode.stat(shown, self.stamp.least());

        self.tree.insert(&path, znode);
        self.edits.push(Edit::of(self.tree, Change::Created, &path));
        Ok(if create.with_stat { Answer::Created { path, stat } } else { Answer::Path(path) })
    }

    fn delete(&mut self, path: &str, version: i32) -> Result<Answer, Code> {
        if let Some(parent) = self.tree.parent(path)? {
            self.caller.require(Permission::Delete, &parent.acl)?;
        }

        let znode = self.tree.get(path)?;
        check_version(version, znode.version)?;
        if znode.children() > 0 {
            return Err(Code::NotEmpty);
        }

        self.edits.push(Edit::removal(self.tree, path, self.stamp));
        Ok(Answer::Done)
    }

    fn permitted(&mut self, path: &str, permission: Permission) -> Result<&mut Znode, Code> {
        check_path(path)?;
        let znode = self.tree.get_mut(path)?;
        self.caller.require(permission, &znode.acl)?;
        Ok(znode)
    }
}

fn check_version(expected: i32, actual: i32) -> Result<(), Code> {
    if expected == ANY_VERSION || expected == actual { Ok(()) } else { Err(Code::BadVersion) }
}

fn check_path(path: &str) -> Result<(), Code> {
    let is_forbidden = |c: char| c.is_control() || matches!(c, '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..='\u{ffff}');
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains(is_forbidden);
    let is_valid = path.strip_prefix('/').is_some_and(|names| names.split('/').all(is_name));
    if is_valid { Ok(()) } else { Err(Code::BadArguments) }
}
