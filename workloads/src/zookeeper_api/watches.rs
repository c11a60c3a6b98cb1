//! The watches of a session as its client knows them, in order to set them again on the next connection.

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers::recipes::znodes::{
    Answer, Change, Code, Reach, Reply, Request, WatchEvent, WatchLists, WatchType,
};

#[derive(Default)]
pub(super) struct Watches {
    armed: BTreeSet<Watch>,
    /// The zxid of the session's last reply.
    zxid: i64,
    /// The style of the watches that the connection may have on each path. Before version 3.9, ZooKeeper keeps only one
    /// (ZOOKEEPER-4466), so they are never mixed.
    styles: BTreeMap<String, Style>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Watch {
    path: String,
    list: List,
}

/// A list of `setWatches`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum List {
    Data,
    Missing,
    Children,
    Persistent,
    Recursive,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    OneShot,
    Lasting(Reach),
}

impl List {
    fn style(self) -> Style {
        match self {
            List::Data | List::Missing | List::Children => Style::OneShot,
            List::Persistent => Style::Lasting(Reach::Node),
            List::Recursive => Style::Lasting(Reach::Subtree),
        }
    }
}

impl Watches {
    /// Returns true if a watch of this style may be set on a path, and reserves the path for that style.
    pub(super) fn admit(&mut self, path: &str, style: Style) -> bool {
        *self.styles.entry(path.to_owned()).or_insert(style) == style
    }

    pub(super) fn may_have_lasting_one(&self, path: &str) -> bool {
        matches!(self.styles.get(path), Some(Style::Lasting(_)))
    }

    pub(super) fn paths(&self) -> Vec<&str> {
        self.armed.iter().map(|watch| watch.path.as_str()).collect()
    }

    /// Returns the request that sets the watches on a new connection, if there are any.
    pub(super) fn reconnect(&mut self) -> Option<Request> {
        self.styles = self.armed.iter().map(|watch| (watch.path.clone(), watch.list.style())).collect();

        let paths = |list| self.armed.iter().filter(|it| it.list == list).map(|it| it.path.clone()).collect();
        let lists = WatchLists {
            zxid: self.zxid,
            data: paths(List::Data),
            missing: paths(List::Missing),
            children: paths(List::Children),
            persistent: paths(List::Persistent),
            recursive: paths(List::Recursive),
        };
        (!self.armed.is_empty()).then_some(Request::SetWatches(lists))
    }

    pub(super) fn learn(&mut self, request: &Request, reply: &Reply) {
        self.zxid = reply.zxid;
        for WatchEvent { change, path } in &reply.events {
            let fired: &[List] = match change {
                Change::Created | Change::DataChanged => &[List::Data, List::Missing],
                Change::ChildrenChanged => &[List::Children],
                Change::Deleted => &[List::Data, List::Missing, List::Children],
            };
            self.armed.retain(|watch| watch.path != *path || !fired.contains(&watch.list));
        }

        let list = match (request, &reply.answer) {
            (Request::RemoveWatches { path, of }, _) => return self.remove(path, *of),
            (Request::Exists { watch: true, .. }, Answer::Error(Code::NoNode)) => List::Missing,
            (_, Answer::Error(_)) => return,

            (Request::Exists { watch: true, .. } | Request::GetData { watch: true, .. }, _) => List::Data,
            (Request::GetChildren { watch: true, .. } | Request::GetChildren2 { watch: true, .. }, _) => List::Children,
            (Request::AddWatch { reach: Reach::Node, .. }, _) => List::Persistent,
            (Request::AddWatch { reach: Reach::Subtree, .. }, _) => List::Recursive,
            _ => return,
        };
        self.armed.extend(request.path().map(|path| Watch { path: path.to_owned(), list }));
    }

    fn remove(&mut self, path: &str, of: WatchType) {
        let is_chosen = |list| match of {
            WatchType::Children => list == List::Children,
            WatchType::Data => matches!(list, List::Data | List::Missing),
            WatchType::Any => true,
        };
        self.armed.retain(|watch| watch.path != path || !is_chosen(watch.list));

        if of == WatchType::Any {
            self.styles.remove(path);
        }
    }
}
