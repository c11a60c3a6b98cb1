//! The name of an image: a layout or an archive on this machine, or a name in a registry. Both may end with a tag.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// The placeholder of the release in a name.
const RELEASE: &str = "{release}";

/// The ends of the names of archives.
const ARCHIVES: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

/// An image as a system file names it: `db.tar`, `./layout:1.2` or `postgres:16`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct ImageName(String);

impl ImageName {
    /// Splits it before its tag or digest. A colon before the last slash belongs to a port or a folder.
    fn split(&self) -> (&str, &str) {
        let last_part = self.0.rfind('/').map_or(0, |slash| slash + 1);
        let marks: &[char] = if self.0.starts_with('/') { &[':'] } else { &[':', '@'] };
        let tag = self.0[last_part..].find(marks).filter(|_| !(self.0.starts_with('/') && Path::new(&self.0).exists()));
        self.0.split_at(tag.map_or(self.0.len(), |tag| last_part + tag))
    }

    /// Returns its tag, if it has one.
    pub(super) fn tag(&self) -> Option<&str> {
        self.split().1.strip_prefix(':')
    }

    /// Returns its layout or archive, once its path is resolved.
    pub(super) fn path(&self) -> Option<&Path> {
        self.0.starts_with('/').then(|| Path::new(self.split().0))
    }

    /// Returns the name by which engines know it. Without a tag, they would save all tags of the repository.
    pub(super) fn reference(&self) -> String {
        if self.split().1.is_empty() { format!("{self}:latest") } else { self.to_string() }
    }

    /// Makes the path of a layout or archive begin at `here`. A name in a registry stays as it is.
    pub fn resolve_path(&mut self, here: &Path) {
        self.0 = self.0.replace("{here}", &here.to_string_lossy());

        let (name, _) = self.split();
        let is_archive = ARCHIVES.iter().any(|end| name.ends_with(end));
        let is_layout = super::LISTS.iter().any(|list| here.join(name).join(list).exists());
        if name.starts_with('.') || is_archive || is_layout {
            self.0 = here.join(self.0.trim_start_matches("./")).display().to_string();
        }
    }

    /// Returns true if it names an image only together with a release.
    pub fn needs_release(&self) -> bool {
        self.0.contains(RELEASE)
    }

    /// Returns the image of a release, which replaces the placeholder, or else the tag.
    pub fn of_release(&self, release: &str) -> ImageName {
        match self.needs_release() {
            true => ImageName(self.0.replace(RELEASE, release)),
            false => ImageName(format!("{}:{release}", self.split().0)),
        }
    }

    /// Returns the releases that this machine has: the files that fit the placeholder, or else the tags in its file.
    pub fn releases(&self) -> Vec<String> {
        let (name, tag) = self.split();
        let (pattern, found) = match self.path() {
            Some(_) if name.contains(RELEASE) => {
                let paths = glob::glob(&glob::Pattern::escape(name).replace(RELEASE, "*")).into_iter().flatten();
                (name, paths.flatten().map(|path| path.display().to_string()).collect())
            }
            _ if self.needs_release() => (tag.trim_start_matches(':'), self.tags()),
            _ => (RELEASE, self.tags()),
        };

        let Some((before, after)) = pattern.split_once(RELEASE) else { return Vec::new() };
        found.iter().filter_map(|text| Some(text.strip_prefix(before)?.strip_suffix(after)?.to_owned())).collect()
    }
}

impl TryFrom<String> for ImageName {
    type Error = &'static str;

    fn try_from(text: String) -> Result<ImageName, Self::Error> {
        // An engine would take a name with a dash for an option.
        let name = text.strip_prefix("docker://").unwrap_or(&text);
        let has_other_placeholder = name.replace(RELEASE, "").replace("{here}", "").contains('{');
        match name.is_empty() || name.starts_with('-') || name.contains("://") || has_other_placeholder {
            true => Err("expected an image such as \"db.tar\", \"./layout:1.2\" or \"postgres:16\"; its only \
                         placeholders are `{here}` and `{release}`"),
            false => Ok(ImageName(name.to_owned())),
        }
    }
}

impl From<ImageName> for String {
    fn from(name: ImageName) -> String {
        name.0
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
