//! Applications that a [Compose file] describes. Each service becomes a role, so no later code knows of Compose.
//!
//! A file is parsed (`yaml.rs`), gets its variables (`variables.rs`, `env_file.rs`), and is merged with those that it
//! includes or extends and with Grudge's file beside it (`project.rs`, `merge.rs`). The translation (`service.rs`,
//! `storage.rs`, `sharing.rs`) removes each key that it honours, and what is left is named or refused (`keys.rs`). So a
//! key cannot be ignored by being forgotten.
//!
//! [Compose file]: https://github.com/compose-spec/compose-spec

mod env_file;
mod keys;
mod merge;
mod project;
mod service;
mod sharing;
mod storage;
mod template;
#[cfg(test)]
mod tests;
mod tree;
mod variables;
mod words;
mod yaml;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use grudge_store::file_kind::FileKind;
use grudge_store::{file_mistake, json};
use project::Project;
use serde_json::{Value, json};
use service::ComposeService;
pub use template::{NewFile, missing_files};
use tree::Node;

use super::{NO_PORT, NodeRole, System};

/// The key of Grudge's own settings, at the top of a file and in a service.
const EXTENSION: &str = "x-grudge";

/// A database may take long for its first start, in which it creates its files.
const USUAL_PATIENCE: &str = "1m";

/// The files that `docker compose` looks for unless it is given one, in its order.
const USUAL_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// The same for the file of overrides.
const OVERRIDE_FILES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Returns the Compose file that lies in a folder under one of the usual names.
pub fn usual_file(folder: &Path) -> Option<PathBuf> {
    USUAL_FILES.into_iter().map(|name| folder.join(name)).find(|file| file.is_file())
}

/// Returns the file that `docker compose` merges into one with a usual name.
fn override_file(file: &Path) -> Option<PathBuf> {
    if !USUAL_FILES.iter().any(|name| file.ends_with(name)) {
        return None;
    }
    OVERRIDE_FILES.into_iter().map(|name| file.with_file_name(name)).find(|file| file.is_file())
}

/// Returns true if a path has the extension of YAML.
pub fn is_compose_file(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
}

/// Returns the path of the file that only Grudge reads: `compose.grudge.yaml` for `compose.yaml`.
fn file_beside(file: &Path) -> PathBuf {
    file.with_extension("grudge.yaml")
}

/// Translates the text of a Compose file.
pub(super) fn system(file: &Path, text: &str) -> Result<System, String> {
    let plain = Project::read(file, text, None).and_then(|project| translated(file, project));
    let Some(overrides) = override_file(file) else { return plain };

    let merged = Project::read(file, text, Some(&overrides)).and_then(|project| translated(file, project));
    let Ok(mut plain) = plain else { return merged };

    // Such a file is meant for the machine of a developer, and may well ask for what a test cannot give.
    let why = match merged {
        Ok(merged) => match newly_built(&merged, &plain) {
            Some(service) => format!("it has the image of `{service}` built, and Grudge builds none"),
            None => return Ok(merged),
        },
        Err(why) => why,
    };
    plain.warnings.push(format!("{} is not read: {why}", overrides.file_name().unwrap_or_default().display()));
    Ok(plain)
}

/// Returns a service whose image has to be built only because of a file of overrides.
fn newly_built<'s>(merged: &'s System, plain: &System) -> Option<&'s str> {
    let had_it = |role: &NodeRole| plain.roles.iter().any(|old| old.name == role.name && old.image == role.image);
    merged.roles.iter().find(|role| role.build.is_some() && !had_it(role))?.name.as_deref()
}

fn translated(file: &Path, mut project: Project) -> Result<System, String> {
    let mut services = translate(&mut project)?;

    let Some(mut settings) = project.settings.take() else {
        return Err(format!(
            "it has no `{EXTENSION}` that says how to test it: `grudge init {}` writes one",
            file.display()
        ));
    };
    let port = choose_clients(&mut settings, &mut services)?;

    let usual = json!({ "name": project.name, "client-port": port, "patience": USUAL_PATIENCE });
    let mut system =
        System::from_json(&with_settings(usual, &settings)?).map_err(|error| wrong_setting(&settings, &error))?;
    if !system.roles.is_empty() {
        return Err(
            settings.error(format!("the roles are the services: put their keys under a service's `{EXTENSION}`"))
        );
    }

    system.roles = services.into_iter().map(|service| service.role).collect();
    system.secrets = std::mem::take(&mut project.notes.secrets);
    system.warnings.extend(project.notes.into_sentences());
    Ok(system)
}

/// Translates the services that Compose would start, in the order of the file.
fn translate(project: &mut Project) -> Result<Vec<ComposeService>, String> {
    let mut services = Vec::new();
    for (name, node) in project.take_enabled_services()? {
        services.push(ComposeService::read(name, node, project)?);
    }
    sharing::place_stores(&mut services, &mut project.notes);

    let jobs: BTreeSet<String> = services.iter().flat_map(|service| service.awaited_jobs.clone()).collect();
    let links: Vec<_> = services.iter().flat_map(|service| service.links.clone()).collect();

    for ComposeService { name, role, settings, .. } in &mut services {
        role.once = jobs.contains(name);
        role.aliases.extend(links.iter().filter(|link| link.service == *name).flat_map(|link| link.alias.clone()));

        if let Some(settings) = settings {
            let translated = json::to_value(role).map_err(|error| error.to_string())?;
            let changed = json::from_value::<NodeRole>(&with_settings(translated, settings)?);
            *role = changed.map_err(|error| wrong_setting_of_service(settings, &error))?;
        }
        role.count = role.count.filter(|_| !role.once);
    }

    Ok(services)
}

/// Marks the services that clients call, and returns the port of the first.
fn choose_clients(settings: &mut Node, services: &mut [ComposeService]) -> Result<u16, String> {
    let port = settings.take("client-port")?.map(|port| port.number()).transpose()?;
    let known = services.iter().map(|service| service.name.as_str()).collect::<Vec<_>>().join(", ");
    let mut first_port = None;

    for client in settings.take_items("clients")? {
        let name = client.text()?;
        let service = services.iter_mut().find(|service| service.name == name && !service.role.once);
        let role = &mut service.ok_or_else(|| client.error(format!("`{name}` is no running service: {known}")))?.role;

        let listed = role.ports.take().and_then(|ports| ports.first().copied());
        let port = role.client_port.filter(|own| *own != NO_PORT).or(port).or(listed);
        let port = port.ok_or_else(|| client.error(format!("`{name}` lists no port: add `client-port`")))?;

        role.clients = Some(true);
        role.client_port = Some(port);
        first_port.get_or_insert(port);
    }
    first_port.ok_or_else(|| settings.error(format!("`clients` must name the services that clients call: {known}")))
}

/// Replaces keys of a description by those that the user has written. Variables are added, as Compose merges them.
fn with_settings(mut description: Value, settings: &Node) -> Result<Value, String> {
    for (key, node) in settings.entries()? {
        match (&mut description[key.as_str()], node.to_json()) {
            (Value::Object(variables), Value::Object(added)) if key == "environment" => variables.extend(added),
            (derived, written) => *derived = written,
        }
    }
    Ok(description)
}

/// A service has fewer keys than the whole system, so one may only stand in the wrong place.
fn wrong_setting_of_service(settings: &Node, error: &dyn ToString) -> String {
    let sentence = wrong_setting(settings, error);

    match file_mistake::unknown_key(&error.to_string()) {
        Some(key) if settings.get(key).is_some() && FileKind::System.has_key(key) => {
            format!("{sentence}\n`{key}` can stand in the `{EXTENSION}` that is beside `services`")
        }
        _ => sentence,
    }
}

fn wrong_setting(settings: &Node, error: &dyn ToString) -> String {
    // The position is one in the JSON that the settings have passed through.
    let error = error.to_string();
    let cause = error.rsplit_once(" at line ").map_or(&*error, |(cause, _)| cause);
    settings.error(format!("`{EXTENSION}`: {}", file_mistake::in_plain_words(cause)))
}
