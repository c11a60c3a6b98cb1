//! The file from which a description was read. With it, a recorded test finds its programs in another checkout.

use std::io;
use std::path::{self, Component, Path, PathBuf};

use grudge_store::json;
use serde::{Deserialize, Serialize};

use super::{System, SystemRef};

/// Programs that run the user's script. A version may follow their names.
const INTERPRETERS: [&str; 10] = ["bash", "bb", "java", "lua", "node", "perl", "php", "python", "ruby", "sh"];

/// The place of the file that describes a system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SourceFile {
    /// The folder in which Grudge was started, or that of the file if it lies elsewhere.
    root: String,
    /// The path of the file from there.
    file: String,
}

impl SourceFile {
    /// Returns the place of a file.
    pub(super) fn of(file: &Path) -> io::Result<SourceFile> {
        let folder = absolute_folder(file.parent().unwrap_or(Path::new("")))?;
        let current = std::env::current_dir().ok();

        // `/` is a part of every path, so it could not be replaced in the description.
        let root = current.filter(|current| folder.starts_with(current) && current.parent().is_some());
        let root = root.unwrap_or_else(|| folder.clone());
        let file = folder.strip_prefix(&root).unwrap_or(Path::new("")).join(file.file_name().unwrap_or_default());
        Ok(SourceFile { root: root.display().to_string(), file: file.display().to_string() })
    }

    /// Removes the root from the paths in a text.
    pub fn without_root(&self, text: &str) -> String {
        replace_folder(text, &self.root, "")
    }

    pub fn path(&self) -> PathBuf {
        Path::new(&self.root).join(&self.file)
    }
}

/// Makes the path of a folder absolute, and frees it of `..`, which would lead through folders that may go away.
pub(super) fn absolute_folder(folder: &Path) -> io::Result<PathBuf> {
    let absolute: PathBuf = path::absolute(folder.join("."))?.components().collect();
    if absolute.components().any(|part| part == Component::ParentDir) {
        return Ok(absolute.canonicalize().unwrap_or(absolute));
    }
    Ok(absolute)
}

impl System {
    /// Returns the file of a program for Maelstrom: its script if an interpreter runs one, or else its binary.
    pub fn maelstrom_program(&self) -> Option<PathBuf> {
        self.program().filter(|_| self.is_maelstrom())
    }

    /// Returns the files and folders that show where the user keeps the project. A description may lie elsewhere than its
    /// program, or be `like` one that does.
    pub fn project_paths(&self) -> Vec<PathBuf> {
        self.own_folder().into_iter().chain(self.program().filter(|program| program.is_absolute())).collect()
    }

    /// Returns the script that its command runs, or else the binary.
    fn program(&self) -> Option<PathBuf> {
        let (binary, arguments) = self.command.split_first()?;
        let name = binary.rsplit('/').next()?.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');

        let script = arguments.iter().find(|argument| INTERPRETERS.contains(&name) && argument.starts_with('/'));
        Some(PathBuf::from(script.unwrap_or(binary)))
    }

    /// Returns the folder that `{here}` has stood for. A program for Maelstrom has no file, so it is the program's.
    pub fn own_folder(&self) -> Option<PathBuf> {
        let file = self.source.as_ref().map(|source| source.path()).or_else(|| self.maelstrom_program())?;

        // `/` is a part of every path, so it could not be replaced.
        file.parent().filter(|folder| folder.is_absolute() && folder.parent().is_some()).map(Path::to_owned)
    }

    /// Notes the file that describes it, unless it knows one.
    pub fn note_source(&mut self, file: &Path) {
        self.source = self.source.take().or_else(|| SourceFile::of(file).ok());
    }

    /// Points its paths at the checkout that has its file: the current folder, `near`, or a folder above one of them.
    /// Returns true if that is another checkout than the recorded one.
    pub fn move_to_checkout(&mut self, near: &Path) -> bool {
        let Some(SourceFile { root, file }) = self.source.clone() else { return false };
        let starts = [std::env::current_dir(), near.canonicalize()];
        let folders = starts.iter().flatten().flat_map(|start| start.ancestors());

        // The run may have been made in a subfolder of its checkout, which any end of the recorded path may name.
        let parts: Vec<_> = Path::new(&root).iter().skip(1).collect();
        let ends: Vec<PathBuf> = (0..parts.len()).rev().map(|from| parts[from..].iter().collect()).collect();
        let below = |folder: &Path| ends.iter().map(|end| folder.join(end)).collect::<Vec<_>>();
        let mut candidates = folders.flat_map(|folder| {
            let others = below(folder).into_iter().filter(|other| other != Path::new(&root));
            [folder.to_owned()].into_iter().chain(others)
        });

        let describes_it = |text: String| text.contains(&self.name);
        let found = candidates.find(|folder| std::fs::read_to_string(folder.join(&file)).is_ok_and(describes_it));
        let other = found.filter(|found| found != Path::new(&root));
        let Some(moved) = other.and_then(|other| self.below(&root, &other)) else { return false };

        *self = moved;
        true
    }

    /// Returns the recorded file, if the checkout that had it is gone and the description has paths into that.
    pub fn lost_source(&self) -> Option<PathBuf> {
        let source = self.source.as_ref().filter(|source| !Path::new(&source.root).exists())?;
        let has_path = |text: &String| replace_folder(text, &source.root, "") != *text;
        if self.all_texts().iter().any(has_path) { Some(source.path()) } else { None }
    }

    /// Returns it with the paths below `old` moved below `new`.
    fn below(&self, old: &str, new: &Path) -> Option<System> {
        // The placeholder comes back first, since a script needs the new path quoted.
        let mut moved = self.with_texts(&|text| replace_folder(text, old, "{here}"))?;
        moved.resolve_paths(new).ok()?;
        moved.with_texts(&|text| text.replace("{here}", &new.display().to_string()))
    }

    /// Returns it with every text changed.
    pub(super) fn with_texts(&self, change: &dyn Fn(&str) -> String) -> Option<System> {
        let mut description = json::to_value(self).ok()?;
        change_texts(&mut description, change);
        Some(System { secrets: self.secrets.clone(), ..System::from_json(&description).ok()? })
    }

    /// Returns it as the text of a file, without its secrets.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        toml::to_string(self)
    }

    /// Reads a description from JSON, with the code that reads the system of a recorded run.
    pub fn from_json(description: &serde_json::Value) -> anyhow::Result<System> {
        Ok(json::from_value::<SystemRef>(description)?.system()?)
    }
}

impl SystemRef {
    /// Returns the path of its file as a test file in `folder` names it, if that file describes exactly this system.
    pub fn as_file_from(&self, folder: &Path) -> Option<SystemRef> {
        let SystemRef::Described(system) = self else { return None };
        let file = system.source.as_ref()?.path();
        let described = System::read(&file).ok()?;

        // Secrets are in the file or in the environment, and the root depends on the current folder.
        let System { release, secrets, source, .. } = System::clone(system);
        let has_other_release = release != described.release;
        if (System { release, secrets, source, ..described }) != **system {
            return None;
        }

        let path = grudge_store::path_from(&folder.join(".").canonicalize().ok()?, &file.canonicalize().ok()?);
        let path = if path.extension().is_some_and(|it| it == "toml") { path } else { Path::new(".").join(path) };
        let named = SystemRef::Named(path.display().to_string());
        Some(system.release.as_ref().filter(|_| has_other_release).map_or(named.clone(), |it| named.at_release(it)))
    }
}

fn change_texts(value: &mut serde_json::Value, change: &dyn Fn(&str) -> String) {
    match value {
        serde_json::Value::String(text) => *text = change(text),
        serde_json::Value::Array(items) => items.iter_mut().for_each(|item| change_texts(item, change)),
        serde_json::Value::Object(table) => table.values_mut().for_each(|item| change_texts(item, change)),
        _ => {}
    }
}

/// Replaces a folder wherever a path begins with it: `/app` in `/app/bin`, but not in `/apple` or `/usr/app`.
pub fn replace_folder(text: &str, folder: &str, replacement: &str) -> String {
    let is_in_name = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let mut replaced = String::new();
    let mut copied = 0;

    for (at, _) in text.match_indices(folder) {
        let end = at + folder.len();
        let before_name = text[..at].trim_end_matches(is_in_name);
        let continues_path = before_name.len() < at && before_name.ends_with('/') || text[..at].ends_with(['}', '.']);

        if !continues_path && !text[end..].starts_with(is_in_name) {
            replaced.extend([&text[copied..at], replacement]);
            copied = end;
        }
    }
    replaced + &text[copied..]
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const DESCRIPTION: &str = "name = 'kv'\nprotocol = 'etcd'\nclient-port = 1\n\
                               command = ['sh', '-c', 'exec {here}/kv']\nenvironment = { LIB = '{here}/lib' }";

    /// Writes the description into a new folder, and reads it.
    fn checkout(folder: &Path) -> System {
        fs::create_dir(folder).expect("a temporary folder");
        fs::write(folder.join("kv.toml"), DESCRIPTION).expect("a temporary file");
        System::read(&folder.join("kv.toml")).expect("it describes a system")
    }

    #[test]
    fn a_system_moves_to_the_checkout_above_its_run() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut recorded = checkout(&folder.path().join("ci"));
        let laptop = folder.path().join("my laptop");
        let expected = checkout(&laptop);
        fs::create_dir(laptop.join("store")).expect("a temporary folder");

        assert!(recorded.move_to_checkout(&laptop.join("store")));
        assert_eq!(recorded, expected);
    }

    #[test]
    fn a_system_of_a_subfolder_moves_to_that_subfolder_of_another_checkout() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let [mut recorded, expected] = ["ci", "laptop"].map(|name| {
            fs::create_dir(folder.path().join(name)).expect("a temporary folder");
            checkout(&folder.path().join(name).join("chaos"))
        });

        assert!(recorded.move_to_checkout(&folder.path().join("laptop")));
        assert_eq!(recorded, expected);
    }

    #[test]
    fn only_paths_that_begin_with_a_folder_are_moved() {
        let moved = replace_folder("/app -I/app/x file:///app/y /apple /usr/app {data}/app ./app", "/app", "/b");
        assert_eq!(moved, "/b -I/b/x file:///b/y /apple /usr/app {data}/app ./app");
    }

    #[test]
    fn a_test_names_the_file_unless_it_has_changed_the_system() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let system = checkout(&folder.path().join("ci"));
        let as_file = |system: System| SystemRef::Described(Box::new(system)).as_file_from(folder.path());

        assert_eq!(as_file(system.clone()), Some("ci/kv.toml".into()));
        assert_eq!(as_file(System { client_port: 2, ..system }), None);
    }
}
