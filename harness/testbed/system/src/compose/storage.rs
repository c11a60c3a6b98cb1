//! The volumes, mounts, configs and secrets of a service.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use grudge_linux::container::Mount;

use super::keys::advice;
use super::project::Project;
use super::service::ComposeService;
use super::sharing::{Source, Store};
use super::tree::{Content, Node};
use crate::MountedPath;
use crate::placeholder::literal;

impl ComposeService {
    pub(super) fn read_storage(&mut self, keys: &mut Node, project: &mut Project) -> Result<(), String> {
        // Of two entries with one target, the later one has come from a file that overrides the other.
        let mut volumes = BTreeMap::new();
        for entry in keys.take_items("volumes")? {
            let mut entry = if entry.is_scalar() { long_form(&entry)? } else { entry };
            volumes.insert(PathBuf::from(entry.require("target")?.text()?), entry);
        }
        for (target, entry) in volumes {
            self.add_volume(target.display().to_string(), entry, project)?;
        }

        for entry in keys.take_texts("tmpfs")? {
            let target = entry.split(':').next().unwrap_or_default().to_owned();
            project.notes.without_effect.extend(entry.contains(':').then(|| "the options of tmpfs".to_owned()));
            self.role.mounts.push(MountedPath { to: target, ..MountedPath::default() });
        }

        for (kind, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for entry in keys.take_items(kind)? {
                self.add_file(kind, Path::new(folder), entry.into_long_form("source"), project)?;
            }
        }

        if self.role.image.is_none()
            && !(self.stores.is_empty() && self.role.volumes.is_empty() && self.role.mounts.is_empty())
        {
            return Err(keys.error(format!(
                "`{}` has no image in which to mount anything; its data can lie in `{{data}}`, see docs/compose.md. {}",
                self.name,
                advice("volumes")
            )));
        }
        Ok(())
    }

    fn add_volume(&mut self, to: String, mut entry: Node, project: &mut Project) -> Result<(), String> {
        let kind = entry.require("type")?.text()?;
        let source = entry.take("source")?;
        let read_only = entry.take_flag("read_only")? == Some(true);

        let mut options = entry.take("volume")?.unwrap_or_else(|| entry.with_scalar(()));
        let subpath = options.take_text("subpath")?.unwrap_or_default();
        if subpath.starts_with('/') || subpath.split('/').any(|part| part == "..") {
            return Err(options.error("a `subpath` must lie inside its volume"));
        }
        project.notes.finish("volume", &options)?;
        project.notes.finish("volumes", &entry)?;

        let mount = MountedPath { to, read_only, ..MountedPath::default() };
        match (kind.as_str(), source) {
            ("tmpfs", _) => self.role.mounts.push(mount),
            ("volume", None) => self.role.volumes.push(mount.to),

            ("volume", Some(name)) => {
                let mut declaration = project.resource("volumes", &name)?;
                let name = declaration.take_text("name")?.unwrap_or(format!("{}_{}", project.name, name.text()?));
                project.notes.finish("volumes", &declaration)?;

                self.stores.push(Store { source: Source::Volume(Path::new(&name).join(subpath)), mount });
            }

            ("bind", Some(source)) if source.text()? == Mount::NULL_DEVICE => {
                self.role.mounts.push(MountedPath { from: Some(Mount::NULL_DEVICE.to_owned()), ..mount });
            }

            ("bind", Some(source)) => {
                let path = source.path()?;
                let is_ordinary = path.is_dir() || path.is_file();
                if !is_ordinary && (path.exists() || path.extension().is_some_and(|extension| extension == "sock")) {
                    let why = "a node gets no socket or device of the machine";
                    return Err(entry.error(format!(
                        "{} cannot be mounted: {why}. {}",
                        path.display(),
                        advice("volumes")
                    )));
                }

                // An engine would create a folder that is missing.
                let mount = MountedPath { from: is_ordinary.then(|| path.display().to_string()), ..mount };
                let source = Source::Path(path.canonicalize().unwrap_or(path));
                self.stores.push(Store { source, mount });
            }
            _ => return Err(entry.error("expected the `type` volume, tmpfs, or bind with a `source`")),
        }
        Ok(())
    }

    /// Adds a config or a secret, whose target begins at that folder.
    fn add_file(&mut self, kind: &str, folder: &Path, mut entry: Node, project: &mut Project) -> Result<(), String> {
        let name = entry.require("source")?;
        let to = folder.join(entry.take_text("target")?.unwrap_or(name.text()?)).display().to_string();
        project.notes.finish(kind, &entry)?;

        let mut declaration = project.resource(kind, &name)?;
        let file = declaration.take("file")?;
        let variable = declaration.take_text("environment")?;
        let content = declaration.take_text("content")?;
        project.notes.finish(kind, &declaration)?;

        if let Some(file) = file {
            let from = Some(file.path()?.display().to_string());
            self.role.mounts.push(MountedPath { from, to, read_only: true, shared: None });
            return Ok(());
        }

        let content = content.as_ref().or_else(|| declaration.source.variables.get(variable.as_ref()?));
        let missing = || declaration.error("expected `file`, `content`, or `environment` with a variable that is set");
        let mut content = literal(content.ok_or_else(missing)?);

        if let Some(variable) = variable {
            project.notes.secrets.take(&variable, &mut content);
        }
        self.role.files.insert(to, content);
        Ok(())
    }
}

/// Converts `[SOURCE:]TARGET[:OPTIONS]`.
fn long_form(entry: &Node) -> Result<Node, String> {
    let text = entry.text()?;
    let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
        [target] => (None, target, ""),
        [source, target] if !source.is_empty() => (Some(source), target, ""),
        [source, target, options] if !source.is_empty() => (Some(source), target, options),
        _ => return Err(entry.error(format!("`{text}` is no volume: expected SOURCE:TARGET"))),
    };

    let is_path = source.is_some_and(|source| source.starts_with(['.', '/', '~']));
    let has = |option| options.split(',').any(|given| given == option);
    let mut fields = vec![
        ("type", entry.with_scalar(if is_path { "bind" } else { "volume" })),
        ("source", entry.with_scalar(source)),
        ("target", entry.with_scalar(target)),
        ("read_only", entry.with_scalar(has("ro"))),
    ];
    fields.extend(has("nocopy").then(|| ("volume", entry.clone().into_long_form("nocopy"))));

    Ok(entry.with(Content::Map(fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())))
}
