//! Commands under another user, for servers that refuse to run as root. This is no security boundary.
//!
//! Root changes to the user. In the sandbox of an ordinary user there is no other to change to, so a nested user
//! namespace shows the same user under the other's number (user_namespaces(7)).

use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::unistd::Gid;

/// A user of this machine, or of an image.
#[derive(Clone)]
pub struct User {
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// The further groups that list it as a member.
    pub(super) groups: Vec<Gid>,
    home: PathBuf,
    /// Set if the user exists in this user namespace.
    pub(super) mapped: bool,
}

/// Reads the entries of `/etc/passwd` or `/etc/group`. A static binary cannot use the name service of the C library.
fn entries(file: &str) -> Vec<Entry> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let entry = |line: &str| match line.split(':').collect::<Vec<_>>()[..] {
        [name, _, id, ref rest @ ..] => Some(Entry {
            name: name.to_owned(),
            id: id.parse().ok()?,
            rest: rest.iter().map(ToString::to_string).collect(),
        }),
        _ => None,
    };
    text.lines().filter_map(entry).collect()
}

/// A line of either file.
struct Entry {
    name: String,
    id: u32,
    /// The fields after the id: a user's group, description and home, or the members of a group.
    rest: Vec<String>,
}

impl Entry {
    fn is(&self, word: &str) -> bool {
        self.name == word || word.parse() == Ok(self.id)
    }

    fn field(&self, index: usize) -> &str {
        self.rest.get(index).map_or("", String::as_str)
    }
}

impl User {
    /// Looks up `USER` or `USER:GROUP`, each a name or a number, as images write it.
    pub(super) fn named(text: &str) -> io::Result<User> {
        let (name, group) = text.split_once(':').map_or((text, None), |(name, group)| (name, Some(group)));
        let missing =
            || io::Error::other(format!("there is no user `{text}`: add it, or change `user` in the system file"));

        // A number needs no entry, and neither does root.
        let number = |word: &str| if word == "root" { Some(0) } else { word.parse().ok() };
        let entry = entries("/etc/passwd").into_iter().find(|entry| entry.is(name));
        let uid = entry.as_ref().map(|entry| entry.id).or_else(|| number(name)).ok_or_else(missing)?;
        let home = entry.as_ref().map_or("/", |entry| entry.field(2)).into();

        let all_groups = entries("/etc/group");
        let gid = match group {
            Some(group) => all_groups.iter().find(|it| it.is(group)).map(|it| it.id).or_else(|| number(group)),
            None => entry.as_ref().map_or(Some(0), |entry| entry.field(0).parse().ok()),
        };
        let gid = gid.ok_or_else(missing)?;

        let lists_user = |group: &&Entry| entry.iter().any(|user| group.field(0).split(',').any(|it| it == user.name));
        let groups = all_groups.iter().filter(lists_user).map(|group| Gid::from_raw(group.id)).collect();

        let mapped = fs::read_to_string("/proc/self/uid_map")?.lines().any(|line| {
            let numbers: Vec<u64> = line.split_whitespace().flat_map(str::parse).collect();
            matches!(numbers[..], [first, _, count] if (first..first + count).contains(&uid.into()))
        });
        Ok(User { uid, gid, groups, home, mapped })
    }

    pub(super) fn is_root(&self) -> bool {
        self.uid == 0
    }

    pub(super) fn is_mapped(&self) -> bool {
        self.mapped
    }

    pub(super) fn home(&self) -> &Path {
        &self.home
    }

    /// Returns true if this machine has a user of that name.
    pub fn exists(name: &str) -> bool {
        User::named(name).is_ok()
    }

    /// Makes the user the owner of a file or folder.
    pub(super) fn own(&self, path: &Path) -> io::Result<()> {
        if self.mapped && !self.is_root() { lchown(path, Some(self.uid), Some(self.gid)) } else { Ok(()) }
    }
}
