//! Draws requests. Most of them can succeed, and the others have one mistake or several.

use grudge_checkers::recipes::znodes::{
    ANY_VERSION, Create, Grant, Grantee, Life, Permission, RESERVED, Reach, Request, User, WatchType,
};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::belief::Belief;
use super::watches::{Style, Watches};

/// The names of znodes. One begins with another, and sorts between that one and its children.
const NAMES: [&str; 3] = ["a", "a-b", "b"];
/// Names that no znode can have, and last two that only look like those.
const ODD_NAMES: [&str; 9] = ["", ".", "..", "a\u{1}", "a\u{9f}", "a\u{e000}", "a\u{fff0}", "...", "a\u{a0}"];
/// Entries of a list that name nobody.
const INVALID_GRANTEES: [&str; 5] = ["world:nobody", "digest:ann", "ip:nowhere", "ip:10.0.0.0/33", "unknown:ann"];
/// The most slashes in the path of a znode that gets children.
const MAX_PARENT_DEPTH: usize = 3;
/// The number of znodes beyond which more are deleted than created.
const CROWDED: usize = 8;
/// The most znodes that one operation reads.
const MAX_SURVEY: usize = 16;

#[derive(Clone, Copy)]
enum Kind {
    Create,
    Delete,
    SetData,
    SetAcl,
    Multi,
    Read,
    Inquiry,
    MultiRead,
    AddWatch,
    FindWatch,
    Pipeline,
    Outside,
}

/// The kinds of operations with their weights.
const KINDS: [(Kind, u32); 12] = [
    (Kind::Create, 16),
    (Kind::Delete, 8),
    (Kind::SetData, 10),
    (Kind::SetAcl, 3),
    (Kind::Multi, 9),
    (Kind::Read, 24),
    (Kind::Inquiry, 10),
    (Kind::MultiRead, 4),
    (Kind::AddWatch, 4),
    (Kind::FindWatch, 6),
    (Kind::Pipeline, 6),
    (Kind::Outside, 2),
];

/// Returns the creation of a tree's root.
pub(super) fn root(belief: &Belief) -> Request {
    plain_create(belief.root.clone())
}

fn plain_create(path: String) -> Request {
    let life = Life::Persistent;
    Request::Create(Create { path, data: None, acl: Grant::open(), life, sequential: false, with_stat: false })
}

/// Returns reads of a tree's znodes.
pub(super) fn survey(belief: &Belief) -> Vec<Request> {
    let paths = [belief.root.as_str()].into_iter().chain(belief.paths()).take(MAX_SURVEY);
    paths.map(|path| Request::GetData { path: path.to_owned(), watch: false }).collect()
}

/// All that the requests of one session are drawn from.
pub(super) struct Drawing<'d> {
    pub(super) rng: &'d mut ChaCha8Rng,
    pub(super) belief: &'d mut Belief,
    pub(super) watches: &'d mut Watches,
}

impl Drawing<'_> {
    /// Draws the requests of one operation.
    pub(super) fn requests(&mut self) -> Vec<Request> {
        if !self.belief.has_root() {
            return vec![root(self.belief)];
        }

        let (kind, _) = *KINDS.choose_weighted(self.rng, |(_, weight)| *weight).expect("there are weights");
        vec![match kind {
            Kind::Create if self.belief.paths().len() > CROWDED && self.chance(2, 3) => self.delete(),
            Kind::Create => Request::Create(self.any_create()),
            Kind::Delete => self.delete(),
            Kind::SetData => self.set_data(),
            Kind::SetAcl => self.set_acl(),
            Kind::Multi => self.multi(),
            Kind::Read => self.read(),
            Kind::Inquiry => self.inquiry(),
            Kind::MultiRead => self.multi_read(),
            Kind::AddWatch => self.add_watch(),
            Kind::FindWatch => self.find_watch(),
            Kind::Pipeline => return self.pipeline(),
            Kind::Outside => self.outside(),
        }]
    }

    /// Draws the end of the session, which is sometimes followed by a write that must have no effect.
    pub(super) fn close(&mut self) -> Vec<Request> {
        let late = self.chance(1, 2).then(|| self.ephemeral());
        [Request::CloseSession].into_iter().chain(late).collect()
    }

    /// Draws a change, and a read that watches for the next change of that kind.
    pub(super) fn change_and_watch(&mut self) -> Vec<Request> {
        let path = self.parent();
        let watch = self.watches.admit(&path, Style::OneShot);

        if self.chance(1, 2) {
            let change = Request::SetData { path: path.clone(), data: self.data(), version: ANY_VERSION };
            return vec![change, Request::GetData { path, watch }];
        }

        let child = Create { path: format!("{path}/s"), sequential: true, ..self.create() };
        vec![Request::Create(child), Request::GetChildren { path, watch }]
    }

    pub(super) fn ephemeral(&mut self) -> Request {
        Request::Create(Create { life: Life::Ephemeral, ..self.create() })
    }

    fn pipeline(&mut self) -> Vec<Request> {
        let request = |drawing: &mut Self| match drawing.rng.random_range(0..7) {
            0..3 => drawing.change(),
            3 => Request::Sync { path: drawing.path() },
            _ => drawing.read(),
        };
        (0..self.rng.random_range(2..=5)).map(|_| request(self)).collect()
    }

    /// Draws a request beside the tree, which changes nothing.
    fn outside(&mut self) -> Request {
        let path = RESERVED[self.rng.random_range(0..RESERVED.len())].to_owned();
        match self.rng.random_range(0..6) {
            0 => plain_create("/".to_owned()),
            1 => plain_create("relative".to_owned()),
            2 | 3 => Request::SetData { path, data: None, version: i32::MAX },
            _ => Request::GetData { path, watch: false },
        }
    }

    fn multi(&mut self) -> Request {
        let mut belief = self.belief.clone();
        let mut ahead = Drawing { rng: self.rng, belief: &mut belief, watches: self.watches };

        let mut parts = Vec::new();
        for _ in 0..ahead.rng.random_range(1..=5) {
            let part = if ahead.chance(1, 5) { ahead.check() } else { ahead.change() };
            ahead.belief.assume(&part);
            parts.push(part);
        }
        Request::Multi(parts)
    }

    /// Draws a write that a `multi` can have. ZooKeeper leaves out the stat of a create there (ZOOKEEPER-4026).
    fn change(&mut self) -> Request {
        match self.rng.random_range(0..3) {
            0 if self.belief.paths().len() <= CROWDED => Request::Create(Create { with_stat: false, ..self.create() }),
            0 | 1 => self.delete(),
            _ => self.set_data(),
        }
    }

    fn create(&mut self) -> Create {
        let is_oddly_named = self.chance(1, 30);
        let sequential = self.chance(1, 5);

        Create {
            path: if is_oddly_named { self.odd_path() } else { self.child() },
            data: self.data(),
            acl: if self.chance(1, 6) { self.acl() } else { Grant::open() },
            life: if self.chance(1, 3) { Life::Ephemeral } else { Life::Persistent },
            sequential,
            with_stat: self.chance(1, 2),
        }
    }

    fn any_create(&mut self) -> Create {
        let create = self.create();
        match self.rng.random_range(0..12) {
            0 => Create { life: Life::LongTtl, with_stat: true, ..create },
            1 => {
                // ZooKeeper's sweep would also hit a znode that has just taken the container's name.
                let path = format!("{}/c{}", self.parent(), self.belief.unique_number());
                Create { path, life: Life::Container, sequential: false, with_stat: true, ..create }
            }
            _ => create,
        }
    }

    fn delete(&mut self) -> Request {
        let path = self.known_path().unwrap_or_else(|| self.child());
        Request::Delete { version: self.version(self.belief.versions(&path).data), path }
    }

    fn set_data(&mut self) -> Request {
        let path = if self.chance(1, 40) { self.odd_path() } else { self.path() };
        Request::SetData { data: self.data(), version: self.version(self.belief.versions(&path).data), path }
    }

    fn set_acl(&mut self) -> Request {
        // The root stays open, so that the tree can always grow.
        let path = self.known_path().unwrap_or_else(|| self.child());
        let acl = if self.chance(1, 3) { Grant::open() } else { self.acl() };
        Request::SetAcl { acl, version: self.version(self.belief.versions(&path).acl), path }
    }

    fn check(&mut self) -> Request {
        let path = self.path();
        Request::Check { version: self.version(self.belief.versions(&path).data), path }
    }

    /// Draws a read that can leave a watch.
    fn read(&mut self) -> Request {
        let kind = self.rng.random_range(0..6);
        let path = if kind == 0 { self.child() } else { self.path() };
        let watch = self.chance(2, 3) && self.watches.admit(&path, Style::OneShot);

        match kind {
            0 | 1 => Request::Exists { path, watch },
            2 | 3 => Request::GetData { path, watch },
            4 => Request::GetChildren { path, watch },
            _ => Request::GetChildren2 { path, watch },
        }
    }

    fn inquiry(&mut self) -> Request {
        let path = self.path();
        match self.rng.random_range(0..10) {
            0..3 => Request::GetAcl { path },
            3..6 => Request::GetAllChildrenNumber { path },
            6 => Request::GetEphemerals { prefix: path },
            7 => Request::GetEphemerals { prefix: self.belief.root.clone() },
            8 => Request::Sync { path },
            _ => Request::WhoAmI,
        }
    }

    fn multi_read(&mut self) -> Request {
        let mut parts = survey(self.belief);
        parts.push(Request::GetChildren { path: self.path(), watch: false });
        parts.push(Request::GetData { path: self.child(), watch: false });
        Request::MultiRead(parts)
    }

    fn add_watch(&mut self) -> Request {
        let path = self.path();
        let reach = if self.chance(1, 2) { Reach::Node } else { Reach::Subtree };

        match self.watches.admit(&path, Style::Lasting(reach)) {
            true => Request::AddWatch { path, reach },
            false => Request::RemoveWatches { path, of: WatchType::Any },
        }
    }

    fn find_watch(&mut self) -> Request {
        let watched = self.watches.paths().choose(self.rng).map(|path| (*path).to_owned());
        let path = watched.filter(|_| self.chance(3, 4)).unwrap_or_else(|| self.path());

        // Before version 3.9, ZooKeeper takes the other types for the halves of a persistent watch (ZOOKEEPER-4471).
        let of = match self.rng.random_range(0..3) {
            _ if self.watches.may_have_lasting_one(&path) => WatchType::Any,
            0 => WatchType::Any,
            1 => WatchType::Data,
            _ => WatchType::Children,
        };
        if self.chance(1, 2) { Request::CheckWatches { path, of } } else { Request::RemoveWatches { path, of } }
    }

    fn acl(&mut self) -> Vec<Grant> {
        let some = self.rng.random_range(0..=Grant::ALL);
        let to_anyone = Grant { to: Grantee::Anyone, perms: some };
        let all_to = |to| Grant { to, perms: Grant::ALL };

        // Nearly every list lets somebody change it again.
        match self.rng.random_range(0..10) {
            0 => Vec::new(),
            1 => {
                let nobody = INVALID_GRANTEES[self.rng.random_range(0..INVALID_GRANTEES.len())];
                vec![to_anyone, all_to(Grantee::Invalid(nobody.to_owned()))]
            }
            2 | 3 => vec![all_to(Grantee::Sender), to_anyone],
            4 => vec![Grant { to: Grantee::Anyone, perms: some | Permission::Admin as i32 }],
            5 => vec![to_anyone.clone(), all_to(Grantee::User(User::Ann)), to_anyone],
            6 => vec![Grant { to: Grantee::User(User::Bob), perms: some }, all_to(Grantee::User(User::Ann))],
            7 => vec![all_to(Grantee::Elsewhere), all_to(Grantee::User(User::Ann)), to_anyone],
            _ => vec![all_to(Grantee::User(User::Ann)), to_anyone],
        }
    }

    /// Draws any version, the right one, or one beside it.
    fn version(&mut self, believed: i32) -> i32 {
        match self.rng.random_range(0..12) {
            0 => believed.wrapping_add(1),
            1 => believed.wrapping_sub(1),
            2..7 => believed,
            _ => ANY_VERSION,
        }
    }

    fn data(&mut self) -> Option<String> {
        match self.rng.random_range(0..10) {
            0 => None,
            1 => Some(String::new()),
            _ => Some(format!("v{}", self.rng.random_range(0..10_000))),
        }
    }

    /// Draws a path that mostly exists.
    fn path(&mut self) -> String {
        match self.rng.random_range(0..10) {
            0 => self.child(),
            1 | 2 => self.belief.root.clone(),
            _ => self.known_path().unwrap_or_else(|| self.belief.root.clone()),
        }
    }

    fn known_path(&mut self) -> Option<String> {
        self.belief.paths().choose(self.rng).map(|path| (*path).to_owned())
    }

    fn parent(&mut self) -> String {
        let known = self.known_path().filter(|path| path.matches('/').count() <= MAX_PARENT_DEPTH);
        known.filter(|_| self.chance(2, 3)).unwrap_or_else(|| self.belief.root.clone())
    }

    /// Draws a path that may or may not exist.
    fn child(&mut self) -> String {
        format!("{}/{}", self.parent(), NAMES[self.rng.random_range(0..NAMES.len())])
    }

    fn odd_path(&mut self) -> String {
        format!("{}/{}", self.parent(), ODD_NAMES[self.rng.random_range(0..ODD_NAMES.len())])
    }

    fn chance(&mut self, numerator: u32, denominator: u32) -> bool {
        self.rng.random_ratio(numerator, denominator)
    }
}
