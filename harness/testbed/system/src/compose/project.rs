//! A Compose file together with all that it includes and extends, and with Grudge's file beside it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::keys::Notes;
use super::merge::{apply_resets, merge, normalize};
use super::tree::{Content, Node, Source};
use super::variables::{Variables, interpolate, interpolate_tree};
use super::{EXTENSION, env_file, file_beside, yaml};
use crate::source::absolute_folder;

/// The largest file.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// The longest chain of `include` or `extends`.
const MAX_CHAIN: usize = 16;
/// The most times that a file is read for one project.
const MAX_READS: usize = 1_000;

/// The tables at the top of a file that declare what services may refer to.
const RESOURCES: [&str; 4] = ["configs", "networks", "secrets", "volumes"];

const NAME_VARIABLE: &str = "COMPOSE_PROJECT_NAME";

pub(super) struct Project {
    pub name: String,
    pub settings: Option<Node>,
    /// The services that Compose would not start.
    pub disabled: BTreeSet<String>,
    pub notes: Notes,
    root: Node,
    resources: BTreeMap<&'static str, BTreeMap<String, Node>>,
}

impl Project {
    /// Reads the text of a file, and merges a file of `overrides` into it.
    pub(super) fn read(file: &Path, text: &str, overrides: Option<&Path>) -> Result<Project, String> {
        if text.len() as u64 > MAX_FILE_BYTES {
            return Err(format!("it has more than {MAX_FILE_BYTES} bytes"));
        }

        let folder = absolute_folder(&file.with_file_name("")).map_err(|error| error.to_string())?;
        let mut reader = Reader::default();

        let of_process =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let variables = reader.with_env_files(of_process.collect(), Vec::new(), &folder)?;
        let mut source = Source { file: file.to_owned(), folder, variables };

        let name = project_name(text, &source)?;
        source.variables.insert(NAME_VARIABLE.to_owned(), name.clone());

        let later = overrides.map(Path::to_owned).into_iter().chain([file_beside(file)]);
        let later: Vec<Source> = later.filter(|file| file.exists()).map(|file| source.sibling(file)).collect();

        let mut root = reader.whole(text, source, 0)?;
        for source in later {
            merge(&mut root, reader.whole(&read_text(&source.file)?, source, 0)?);
        }
        apply_resets(&mut root);

        // Compose looks for a file of overrides only beside one with a usual name.
        let unread = ["override.yaml", "override.yml"].map(|end| file.with_extension(end));
        for unread in unread.iter().filter(|unread| unread.exists() && super::override_file(file).is_none()) {
            reader.notes.sentences.push(format!("{} is not read", unread.file_name().unwrap_or_default().display()));
        }

        if root.source.variables.contains_key("COMPOSE_FILE") {
            let sentence =
                "COMPOSE_FILE is not followed; to combine files, list them under `include` in the one you name";
            reader.notes.sentences.push(sentence.to_owned());
        }

        root.take("name")?;
        let mut resources = BTreeMap::new();
        for kind in RESOURCES {
            resources.insert(kind, root.take_entries(kind)?.into_iter().collect());
        }

        let settings = root.take(EXTENSION)?;
        let notes = reader.notes;
        Ok(Project { name, settings, disabled: BTreeSet::new(), notes, root, resources })
    }

    /// Removes and returns the services that have replicas, and no profile or an active one.
    pub(super) fn take_enabled_services(&mut self) -> Result<Vec<(String, Node)>, String> {
        let active = self.root.source.variables.get("COMPOSE_PROFILES").cloned().unwrap_or_default();
        let is_active = |profile: &String| active.split(',').any(|name| ["*", profile].contains(&name.trim()));

        let mut enabled = Vec::new();
        for (name, mut service) in self.root.take_entries("services")? {
            let profiles = service.take_texts("profiles")?;
            let replicas = service.get("scale").or_else(|| service.get("deploy")?.get("replicas"));
            let has_replicas = replicas.is_none_or(|count| count.number() != Ok(0u8));

            if has_replicas && (profiles.is_empty() || profiles.iter().any(is_active)) {
                enabled.push((name, service));
            } else {
                self.disabled.insert(name);
            }
        }

        if enabled.is_empty() {
            let advice = if self.disabled.is_empty() { "" } else { "; COMPOSE_PROFILES chooses those with `profiles`" };
            return Err(format!("it has no `services` that Compose would start{advice}"));
        }
        self.notes.finish("", &self.root)?;
        Ok(enabled)
    }

    /// Returns the declaration of the network, volume, config or secret that a service names.
    pub(super) fn resource(&self, kind: &str, name: &Node) -> Result<Node, String> {
        let text = name.text()?;
        match self.resources[kind].get(&text) {
            Some(declaration) => Ok(declaration.clone()),
            None if kind == "networks" && text == "default" => Ok(name.with_scalar(())),
            None => Err(name.error(format!(
                "`{text}` is not among the `{kind}` at the top of the file; declare it there, as in `{kind}: {{ {text}: {{}} }}`"
            ))),
        }
    }
}

impl Source {
    /// Describes a file that is merged with this one.
    fn sibling(&self, file: PathBuf) -> Source {
        Source { file, folder: self.folder.clone(), variables: self.variables.clone() }
    }
}

/// Returns the name that the environment, the file or its folder gives, with the characters that Compose allows.
fn project_name(text: &str, source: &Source) -> Result<String, String> {
    let documents = yaml::documents(text, Rc::new(source.sibling(source.file.clone())))?;
    let name = match (source.variables.get(NAME_VARIABLE), documents.iter().rev().find_map(|root| root.get("name"))) {
        (Some(name), _) => name.clone(),
        (None, Some(node)) => {
            interpolate(&node.text()?, &source.variables, &mut Notes::default()).map_err(|why| node.error(why))?
        }
        (None, None) => source.folder.file_name().unwrap_or_default().display().to_string(),
    };

    let name = name.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c), "");
    let name = name.trim_start_matches(['-', '_']);
    Ok(if name.is_empty() { "compose" } else { name }.to_owned())
}

pub(super) fn read_text(file: &Path) -> Result<String, String> {
    let unreadable = |why: &dyn ToString| format!("cannot read {}: {}", file.display(), why.to_string());

    let mut text = String::new();
    let length = File::open(file).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_string(&mut text));
    match length.map_err(|error| unreadable(&error))? as u64 {
        0..=MAX_FILE_BYTES => Ok(text),
        _ => Err(unreadable(&format!("it has more than {MAX_FILE_BYTES} bytes"))),
    }
}

#[derive(Default)]
struct Reader {
    notes: Notes,
    reads: usize,
}

impl Reader {
    /// Adds the variables of these files, or else of the folder's `.env`, to those that take precedence.
    fn with_env_files(
        &mut self,
        outer: Variables,
        mut files: Vec<PathBuf>,
        folder: &Path,
    ) -> Result<Variables, String> {
        // A folder of that name is often a virtual environment of Python.
        let usual = folder.join(".env");
        if files.is_empty() && fs::metadata(&usual).is_ok_and(|file| !file.is_dir()) {
            files.push(usual);
        }

        let mut variables = outer.clone();
        for file in files {
            variables.extend(env_file::read(&file, &variables, false, &mut self.notes)?);
            variables.extend(outer.clone());
        }
        Ok(variables)
    }

    /// Parses and interpolates one file.
    fn single(&mut self, text: &str, source: Source) -> Result<Node, String> {
        self.reads += 1;
        if self.reads > MAX_READS {
            return Err(format!("`include` and `extends` read more than {MAX_READS} files"));
        }

        let empty = format!("{} is empty", source.file.display());
        let mut documents = yaml::documents(text, Rc::new(source))?;
        for document in &mut documents {
            interpolate_tree(document, &mut self.notes)?;
            services_of(document).iter_mut().try_for_each(|(_, service)| normalize(service))?;
        }
        merged(documents).ok_or(empty)
    }

    /// Does the same, and adds what the file extends and includes. `depth` counts the files that have led to it.
    fn whole(&mut self, text: &str, source: Source, depth: usize) -> Result<Node, String> {
        let mut root = self.single(text, source)?;

        let original = root.clone();
        for (_, service) in services_of(&mut root) {
            *service = self.extended(service.clone(), &original, 0)?;
        }

        let mut parts = vec![root.with(Content::Map(Vec::new()))];
        for include in root.take_items("include")? {
            check_chain(&include, depth)?;
            parts.extend(self.included(include.into_long_form("path"), depth + 1)?);
        }
        parts.push(root);
        Ok(merged(parts).expect("there are parts"))
    }

    /// Reads the files of an entry of `include`, which are a project with its own folder and variables.
    fn included(&mut self, mut include: Node, depth: usize) -> Result<Vec<Node>, String> {
        let mut paths = |key| include.take_items(key)?.iter().map(Node::path).collect::<Result<Vec<_>, _>>();
        let files = paths("path")?;
        let env_files = paths("env_file")?;
        let folder = paths("project_directory")?.pop().or_else(|| Some(files.first()?.with_file_name("")));
        self.notes.finish("include", &include)?;

        let folder = folder.ok_or_else(|| include.error("`path` is missing"))?;
        let variables = self.with_env_files(include.source.variables.clone(), env_files, &folder)?;
        let read = |file: PathBuf| {
            let text = read_text(&file).map_err(|why| include.error(why))?;
            self.whole(&text, Source { file, folder: folder.clone(), variables: variables.clone() }, depth)
        };
        files.into_iter().map(read).collect()
    }

    /// Merges a service of the file `root` into the one that it extends.
    fn extended(&mut self, mut service: Node, root: &Node, depth: usize) -> Result<Node, String> {
        let Some(extends) = service.take("extends")? else { return Ok(service) };
        check_chain(&extends, depth)?;

        let mut extends = extends.into_long_form("service");
        let name = extends.require("service")?.text()?;
        let mut other = None;
        if let Some(file) = extends.take("file")? {
            let file = file.path()?;
            let text = read_text(&file).map_err(|why| extends.error(why))?;
            other = Some(self.single(&text, Source { folder: file.with_file_name(""), ..root.source.sibling(file) })?);
        }
        self.notes.finish("extends", &extends)?;

        let root = other.as_ref().unwrap_or(root);
        let base = root.get("services").and_then(|services| services.get(&name));
        let base = base.ok_or_else(|| extends.error(format!("there is no service `{name}` to extend")))?;

        let mut base = self.extended(base.clone(), root, depth + 1)?;
        merge(&mut base, service);
        Ok(base)
    }
}

fn check_chain(link: &Node, depth: usize) -> Result<(), String> {
    if depth < MAX_CHAIN {
        Ok(())
    } else {
        Err(link.error(format!("it leads in a circle, or more than {MAX_CHAIN} deep")))
    }
}

fn services_of(root: &mut Node) -> &mut [(String, Node)] {
    root.get_mut("services").map(Node::entries_mut).unwrap_or_default()
}

fn merged(parts: Vec<Node>) -> Option<Node> {
    parts.into_iter().reduce(|mut earlier, later| {
        merge(&mut earlier, later);
        earlier
    })
}
