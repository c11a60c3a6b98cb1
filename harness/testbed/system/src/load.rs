//! Loading of systems: the built-in ones, and those that a file describes.

use std::borrow::Cow;
use std::path::Path;
use std::sync::Mutex;
use std::{fs, io};

use grudge_nodes_catalog as systems;
use grudge_store::bundled::{self, BundledFile, BundledKind};
use grudge_store::did_you_mean_file;
use grudge_store::file_kind::FileKind;
use grudge_workloads_catalog::PLAN;
use serde::de::DeserializeOwned;
use toml::de::{DeTable, Deserializer, Error};

use super::like::{self, Origin};
use super::node_context::{Substitute, substitute_plain};
use super::source::{SourceFile, absolute_folder};
use super::texts::NodeTexts;
use super::{Mistake, NodeCounts, Parameter, System, SystemError, Version, compose, programs, shell};

impl System {
    /// Returns all built-in systems.
    #[must_use]
    pub fn all() -> Vec<System> {
        systems::names().flat_map(System::named).collect()
    }

    /// Returns the built-in system of that name, which may end with a release: `etcd@3.5.1`.
    ///
    /// # Errors
    /// There is none; the error lists all built-in systems.
    pub fn named(word: &str) -> Result<System, SystemError> {
        System::built_in(word).map(Cow::into_owned)
    }

    /// Does the same without a copy, unless a release is named.
    pub(super) fn built_in(word: &str) -> Result<Cow<'static, System>, SystemError> {
        let (name, release) = Version::split_off(word);
        let system = parsed_once(name)?;

        match release {
            None => Ok(Cow::Borrowed(system)),
            Some(_) => system.clone().at_release(release).map(Cow::Owned),
        }
    }

    /// Reads the system that a file describes. Paths of files in grudge's repository work anywhere, since these files
    /// are bundled.
    ///
    /// # Errors
    /// It cannot be read or is invalid; the error names the line.
    pub fn read(file: &Path) -> Result<System, SystemError> {
        System::read_from(file, &Origin::default())
    }

    /// Reads a file that is reached from another description.
    pub(super) fn read_from(file: &Path, origin: &Origin) -> Result<System, SystemError> {
        // A file that exists takes precedence over the bundled one of the same path.
        if let Some(bundled) = BundledFile::find(BundledKind::System, file).filter(|_| !file.exists()) {
            return System::named(bundled.name);
        }

        let text = fs::read_to_string(file).map_err(|error| {
            let meant = did_you_mean_file(file);
            SystemError::Unreadable { file: file.to_owned(), cause: format!("{error}{meant}") }
        })?;
        System::parse_from(file, &text, origin)
    }

    /// Parses the text of such a file.
    ///
    /// # Errors
    /// It is invalid; the error names the line.
    pub fn parse(file: &Path, text: &str) -> Result<System, SystemError> {
        System::parse_from(file, text, &Origin::default())
    }

    fn parse_from(file: &Path, text: &str, from: &Origin) -> Result<System, SystemError> {
        let origin = from.enter(file).map_err(|error| invalid(file, &error))?;
        let is_compose = compose::is_compose_file(file);
        let system = if is_compose { compose::system(file, text) } else { system(text, &origin) };
        let mut system = system.map_err(|error| invalid(file, &error))?;

        let refused = |mistake: Mistake| invalid(file, &mistake.with_line_in(text));
        system.expand_short_forms().map_err(refused)?;
        system.check_keys().map_err(refused)?;
        system.check_placeholders().map_err(refused)?;

        // The secrets of a base are hidden with those of the description that takes them.
        if !from.has_like() {
            system.hide_secrets();
        }
        // A file that is like this one may add an image.
        if from.has_like() {
            system.share_here();
        }
        system.resolve_paths(file.parent().unwrap_or(Path::new(""))).map_err(|error| invalid(file, &error))?;
        system.source = SourceFile::of(file).ok();
        Ok(system)
    }

    /// Fills in the keys that `python` and the `count` of roles stand for.
    pub fn expand_short_forms(&mut self) -> Result<(), Mistake> {
        if let Some(file) = self.python.take() {
            self.client = programs::python_client(&file);
            self.workload = Some(PLAN.to_owned());
            self.workloads.clear();
        }

        self.roles.number_nodes()?;
        if let Some(size) = self.roles.fixed_size() {
            self.nodes = NodeCounts { usual: size, most: size };
        }
        Ok(())
    }

    /// Returns it in another release, if one is given.
    pub(super) fn at_release(self, release: Option<&str>) -> Result<System, SystemError> {
        let Some(release) = release else { return Ok(self) };
        let release = release.parse::<Version>().map_err(|cause| self.unusable(cause))?;
        Ok(System { release: Some(release), ..self })
    }

    /// Replaces `{here}` by that folder, and moves secrets out of the texts.
    ///
    /// # Errors
    /// The folder is relative, and the current folder is unknown.
    pub fn resolve_here(&mut self, folder: &Path) -> io::Result<()> {
        self.hide_secrets();
        self.resolve_paths(folder)
    }

    pub(super) fn resolve_paths(&mut self, folder: &Path) -> io::Result<()> {
        let here = absolute_folder(folder)?.display().to_string();
        if self.has_images() {
            self.share_here();
        }

        let mounted = self.roles.iter_mut().flat_map(|role| &mut role.mounts).flat_map(|mount| &mut mount.from);
        for folder in self.shared_folders.iter_mut().chain(mounted) {
            *folder = Path::new(&here).join(folder.replace("{here}", &here)).display().to_string();
        }

        self.resolve_here_in_certificates(&here);
        self.replace_in_texts("{here}", &here, |substitute| substitute);

        let of_roles = self.roles.iter_mut().flat_map(|role| &mut role.image);
        self.image.iter_mut().chain(of_roles).for_each(|image| image.resolve_path(Path::new(&here)));

        for package in self.releases.iter_mut().flat_map(|source| &mut source.from) {
            package.texts_mut().for_each(|text| *text = text.replace("{here}", &here));
            package.resolve_paths(Path::new(&here));
        }
        Ok(())
    }

    fn resolve_here_in_certificates(&mut self, here: &str) {
        let Some(tls) = &mut self.tls else { return };

        // Relative paths begin at `here` too. Joining leaves an absolute path as it is.
        for file in [&mut tls.ca].into_iter().chain(&mut tls.cert).chain(&mut tls.key) {
            *file = Path::new(here).join(file.to_string_lossy().replace("{here}", here));
        }
    }

    /// Replaces a placeholder in all texts. `in_commands` gets the way that quotes a value in a script, and may choose
    /// another.
    fn replace_in_texts(&mut self, placeholder: &str, value: &str, in_commands: fn(Substitute) -> Substitute) {
        let in_text = |text: &mut String| *text = substitute_plain(text, placeholder, value);
        let in_command = |line: &mut Vec<String>| {
            for (substitute, text) in shell::substitutes(line).map(in_commands).zip(line) {
                *text = substitute(text, placeholder, value);
            }
        };

        let NodeTexts { commands, others } = self.texts_mut();
        commands.into_iter().for_each(in_command);
        others.into_iter().for_each(in_text);
        self.each_peer.iter_mut().chain(&mut self.each_observer).chain(&mut self.logs).for_each(in_text);

        let values = self.parameters.values_mut().flat_map(Parameter::values_mut);
        values.map(|value| &mut value.0).for_each(in_text);
    }
}

/// Returns a built-in system. Its file is parsed when it is first asked for, and the result lasts as long as the program.
fn parsed_once(name: &str) -> Result<&'static System, SystemError> {
    static PARSED: Mutex<Vec<&'static System>> = Mutex::new(Vec::new());
    let parsed = || PARSED.lock().expect("no holder panics");

    if let Some(system) = parsed().iter().find(|system| system.name == name) {
        return Ok(system);
    }

    let text = systems::text(name).ok_or_else(|| SystemError::Unknown {
        name: name.to_owned(),
        meant: bundled::did_you_mean(&bundled::similar(name, systems::names())),
        known: Vec::from_iter(systems::names()).join(", "),
    })?;

    // The lock is not held here, since a file may be like another. Two threads then parse one file, which does no harm.
    let mut system = system(text, &Origin::default()).expect("nodes/systems/*.toml are read by a test, so they parse");
    assert_eq!(system.name, name, "a built-in system has the name of its file");
    system.expand_short_forms().expect("the same test expands them");
    system.replace_in_texts("{here}", programs::PLACEHOLDER, |_| substitute_plain);

    let system = &*Box::leak(Box::new(system));
    parsed().push(system);
    Ok(system)
}

/// Parses a system's description.
fn system(text: &str, origin: &Origin) -> Result<System, String> {
    read(FileKind::System, text, origin, |table| Some(table))
}

/// Parses a TOML text in which the table selected by `system` describes a system. Keys that it omits are taken from the
/// system that its key `like` names.
///
/// # Errors
/// The first mistake, with its line.
pub fn read<T: DeserializeOwned>(
    kind: FileKind,
    text: &str,
    origin: &Origin,
    system: impl for<'a, 'i> FnOnce(&'a mut DeTable<'i>) -> Option<&'a mut DeTable<'i>>,
) -> Result<T, String> {
    let with_line = |error: Error| kind.mistake(&error, text);

    let mut base_text = String::new();
    let mut table = DeTable::parse(text).map_err(with_line)?;
    if let Some(system) = system(table.get_mut()) {
        like::resolve(system, origin, &mut base_text).map_err(|mistake| mistake.with_line_in(text))?;
    }
    T::deserialize(Deserializer::from(table)).map_err(with_line)
}

fn invalid(file: &Path, cause: &dyn std::fmt::Display) -> SystemError {
    SystemError::File { file: file.to_owned(), cause: cause.to_string() }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;
    use grudge_console::names::value_name;
    use grudge_nodes_core::replica::bugs::Bug;

    use super::*;

    #[test]
    fn every_built_in_system_is_known_by_its_name() {
        for system in System::all() {
            assert_eq!(System::named(&system.name).as_ref(), Ok(&system));
            assert_eq!(system.clients().check(), Ok(()), "{}", system.name);
        }
    }

    #[test]
    fn a_built_in_system_is_parsed_once() {
        let [first, second] = ["zab", "zab"].map(|name| parsed_once(name).expect("built in"));
        let third = parsed_once("zab").expect("built in");

        // The first may be a copy of its own, if another test has asked at the same time.
        assert!(first == second && std::ptr::eq(second, third));
    }

    #[test]
    fn a_mistake_of_meaning_is_named_with_its_line() {
        let good = "name = 'x'\nclient-port = 1\nprotocol = 'etcd'\n";
        let table = [
            ("command = ['x']\nargs = []", 5),
            ("command = [\n  'x',\n  '{peer}',\n]", 6),
            ("each-peer = ['{peer-id}']\ncommand = ['x', '{peer-id}']", 5),
            ("command = ['x']\n[files]\nconf = '''\nid {id}\njoin {peer}\n'''", 8),
            ("command = ['x']\nworkload = 'heap'", 5),
            ("command = ['x']\n[actions.a]\nrun = ['x']\n[actions.b]\nrun = []", 7),
            ("command = ['x']\n[[roles]]\nnodes = '1'\n[[roles]]\nnodes = '2'\ngroup = true", 9),
            ("command = ['x', '{set:a}']\n[parameters]\na = { default = 1, values = [2] }", 6),
            ("command = ['x']\nenvironment.A = '{set:a}'", 5),
            ("command = ['x']\nrelease = '1.0'", 5),
            ("command = ['x']\nupgrade.command = ['y']", 5),
            ("command = ['x']\nlike = 'chubby'", 5),
            ("like = 'raft'\nparameters.none = 1", 5),
            // What is missing has the first line.
            ("", 1),
        ];

        for (lines, line) in table {
            let error = System::parse(Path::new("x.toml"), &format!("{good}{lines}")).expect_err(lines).to_string();
            assert!(error.starts_with(&format!("x.toml does not describe a system: line {line}: ")), "{error}");
        }
    }

    #[test]
    fn every_planted_bug_belongs_to_a_system() {
        for bug in Bug::value_variants() {
            let system = System::named(bug.protocol()).expect("a protocol of ours is a system");
            assert_eq!(system.accept(&[*bug]), Ok(()), "{}", value_name(bug));
        }
    }

    #[test]
    fn an_unknown_system_is_refused_with_a_list_of_the_known_ones() {
        let error = System::named("chubby").expect_err("there is no such system").to_string();
        let wanted = "unknown system `chubby`; the built-in systems are raft, zab, paxos, ";
        assert!(error.starts_with(wanted), "{error}");
    }

    #[test]
    fn like_inherits_the_keys_that_a_file_omits() {
        let [old, new] = ["etcd", "etcd-3.5.1"].map(|name| System::named(name).expect("built in"));
        assert_eq!(
            System {
                name: old.name,
                about: old.about,
                needs: old.needs,
                environment: old.environment,
                version: old.version,
                ..new.clone()
            },
            System::named("etcd").expect("built in")
        );

        let path = Path::new("x.toml");
        let mine = System::parse(path, "like = 'etcd'\nname = 'x'\nclient-port = 7\n").expect("the rest is etcd's");
        assert_eq!((mine.client_port, mine.command), (7, new.command));

        let error = System::parse(path, "like = 'etcd'\nname = 'x'\nclient-port = 'x'\n").expect_err("no port");
        assert!(error.to_string().contains("line 3, column 15"), "{error}");
        let error = System::parse(path, "like = 'chubby'\nname = 'x'").expect_err("there is no such system");
        assert!(error.to_string().contains("`like = \"chubby\"`: not a built-in system"), "{error}");
    }

    #[test]
    fn a_bad_file_is_named_with_its_line() {
        let good = "name = 'x'\nabout = 'x'\nprotocol = 'etcd'\nclient-port = 1\n";
        let table = [
            ("command = ['x'", "line 5, column 15"),
            ("command = ['x']\nports = 7", "line 6"),
            ("command = []", "line 5, column 11\n  |\n5 | command = []"),
            ("command = ['x']\nneeds = ['x']", "line 6"),
            ("", "the key `command` is missing"),
        ];

        for (lines, sentence) in table {
            let error = System::parse(Path::new("my/x.toml"), &format!("{good}{lines}")).expect_err(lines).to_string();
            assert!(error.starts_with("my/x.toml does not describe a system: "), "{error}");
            assert!(error.contains(sentence), "{lines}: {error}");
        }

        let name = System::parse(Path::new("x.toml"), &format!("command = ['x']\n{}", good.replace("'x'", "'a/b'")));
        let error = name.expect_err("a name must not contain a slash").to_string();
        assert!(error.contains("line 2") && error.contains("letters, digits"), "{error}");

        let error = System::read(Path::new("/no/such.toml")).expect_err("it is not there").to_string();
        assert!(error.contains("/no/such.toml") && error.contains("No such file"), "{error}");
    }
}
