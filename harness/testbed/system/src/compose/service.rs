//! Translates one service to a role.

use std::collections::{BTreeMap, BTreeSet};

use grudge_packages::{HealthCheck, ImageName};

use super::project::Project;
use super::sharing::Store;
use super::tree::Node;
use super::variables::{Variables, is_abbreviated_password};
use super::{EXTENSION, env_file, words};
use crate::placeholder::literal;
use crate::{NO_PORT, NodeRole, RestartPolicy};

/// A service as a role, and what it says about other services.
#[derive(Default)]
pub(super) struct ComposeService {
    pub name: String,
    pub role: NodeRole,
    /// Its keys for Grudge, which replace those of the role.
    pub settings: Option<Node>,
    /// The services that must have completed before it starts.
    pub awaited_jobs: Vec<String>,
    pub links: Vec<Link>,
    pub stores: Vec<Store>,
    /// Set if it has `ports`, which are meant for callers from outside, and not only `expose`.
    pub is_published: bool,
}

/// An entry of `links`.
#[derive(Clone)]
pub(super) struct Link {
    pub service: String,
    pub alias: Option<String>,
}

impl ComposeService {
    pub(super) fn read(name: String, mut keys: Node, project: &mut Project) -> Result<ComposeService, String> {
        let is_published = keys.get("ports").is_some();
        let role = NodeRole {
            name: Some(role_name(&name)),
            clients: Some(false),
            client_port: Some(NO_PORT),
            user: keys.take_text("user")?.filter(|user| !user.is_empty()),
            working_folder: keys.take_text("working_dir")?.as_deref().map(literal),
            host_name: keys.take_text("hostname")?.filter(|name| !name.is_empty()),
            aliases: keys
                .take_text("container_name")?
                .into_iter()
                .chain(name.contains('.').then(|| name.clone()))
                .collect(),
            environment: environment(&mut keys, project)?,
            networks: networks(&mut keys, project)?,
            ready: health_check(&mut keys, project)?,
            ports: ports(&mut keys, project)?,
            ..NodeRole::default()
        };

        let settings = keys.take(EXTENSION)?;
        let mut service = ComposeService { name, role, settings, is_published, ..ComposeService::default() };
        service.read_program(&mut keys, project)?;
        service.read_deployment(&mut keys, project)?;
        service.read_dependencies(&mut keys, project)?;
        service.read_storage(&mut keys, project)?;

        project.notes.finish("service", &keys)?;
        Ok(service)
    }

    /// Reads its image and its command line.
    fn read_program(&mut self, keys: &mut Node, project: &Project) -> Result<(), String> {
        let role = &mut self.role;
        role.build = keys.take("build")?.map(|_| format!("docker compose build {}", self.name));

        // Compose names an image that it builds after the project and the service.
        let built = role.build.as_ref().map(|_| format!("{}-{}", project.name, self.name));
        let image = keys.take_text("image")?.or(built).map(ImageName::try_from);
        role.image = image.transpose().map_err(|why| keys.error(why))?;

        let entry_point = keys.take("entrypoint")?.map(command_line).transpose()?;
        let arguments = keys.take("command")?.map(command_line).transpose()?;
        if role.image.is_some() && entry_point.is_none() {
            role.args = arguments;
            return Ok(());
        }

        // Another entry point also drops the arguments of the image.
        role.command = entry_point.into_iter().chain(arguments).flatten().collect();
        if role.command.is_empty() {
            return Err(keys.error(format!("`{}` has nothing to run: give it an `image` or a `command`", self.name)));
        }
        if role.image.is_none() {
            let folder = keys.with_scalar(role.working_folder.as_deref().unwrap_or(".")).path()?;
            role.working_folder = Some(folder.display().to_string());
        }
        Ok(())
    }

    /// Reads the number of its replicas, and their restart policy.
    fn read_deployment(&mut self, keys: &mut Node, project: &mut Project) -> Result<(), String> {
        let mut replicas = keys.take("scale")?;
        let mut restart = keys.take("restart")?;

        if let Some(mut deploy) = keys.take("deploy")? {
            replicas = replicas.or(deploy.take("replicas")?);
            if let Some(mut policy) = deploy.take("restart_policy")? {
                restart = Some(policy.take("condition")?.unwrap_or_else(|| policy.with_scalar("any")));
                project.notes.finish("restart_policy", &policy)?;
            }
            project.notes.finish("deploy", &deploy)?;
        }
        self.role.count = Some(replicas.map_or(Ok(1), |count| count.number())?);

        self.role.restart = Some(match restart.as_ref().map(Node::text).transpose()?.as_deref() {
            None | Some("" | "no" | "none") => RestartPolicy::No,
            Some("always" | "any" | "unless-stopped") => RestartPolicy::Always,
            Some("on-failure") => RestartPolicy::OnFailure,
            Some(limited) if limited.starts_with("on-failure:") => {
                project.notes.without_effect.insert("the number of retries in restart".to_owned());
                RestartPolicy::OnFailure
            }
            Some(other) => {
                let sentence =
                    format!("`{other}` is no restart policy; there are no, always, on-failure and unless-stopped");
                return Err(restart.as_ref().unwrap_or(keys).error(sentence));
            }
        });
        Ok(())
    }

    fn read_dependencies(&mut self, keys: &mut Node, project: &mut Project) -> Result<(), String> {
        if let Some(one) = keys.get("depends_on").filter(|node| node.is_scalar() && !node.is_null()) {
            one.refuse_glued_dash()?;
            return Err(one.error(format!("`depends_on` must be a list: [{}]", one.text()?)));
        }

        for (name, mut options) in keys.take_entries("depends_on")? {
            if options.is_scalar() && !options.is_null() {
                return Err(options.error(format!("write it as `{name}: {{ condition: {} }}`", options.text()?)));
            }

            let condition = options.take_text("condition")?;
            let is_required = options.take_flag("required")?.unwrap_or(true);
            project.notes.finish("depends_on", &options)?;

            match condition.as_deref() {
                _ if project.disabled.contains(&name) && is_required => {
                    return Err(options.error(format!("`{name}` has no replicas, or no profile of COMPOSE_PROFILES")));
                }
                _ if project.disabled.contains(&name) => {}
                None | Some("service_started") => self.role.after_start.push(role_name(&name)),
                Some("service_healthy") => self.role.after.push(role_name(&name)),
                Some("service_completed_successfully") => {
                    self.role.after.push(role_name(&name));
                    self.awaited_jobs.push(name);
                }
                Some(other) => {
                    let known = "service_started, service_healthy and service_completed_successfully";
                    return Err(options.error(format!("`{other}` is no condition of `depends_on`; there are {known}")));
                }
            }
        }

        for link in keys.take_texts("links")? {
            let (service, alias) =
                link.split_once(':').map_or((link.as_str(), None), |(name, alias)| (name, Some(alias)));
            self.role.after_start.push(role_name(service));
            self.links.push(Link { service: service.to_owned(), alias: alias.map(str::to_owned) });
        }
        Ok(())
    }
}

/// Returns the name of a service as faults target it. A dot there would select some of its nodes.
fn role_name(service: &str) -> String {
    service.replace('.', "-")
}

/// Reads a list of arguments, or a text that is split as by a shell.
fn command_line(node: Node) -> Result<Vec<String>, String> {
    let words = match node.is_scalar() {
        true => words::split(&node.text()?).map_err(|why| node.error(why))?,
        false => node.into_items().iter().map(Node::text).collect::<Result<_, _>>()?,
    };
    Ok(words.iter().map(|word| literal(word)).collect())
}

fn environment(keys: &mut Node, project: &mut Project) -> Result<Variables, String> {
    // A name without a value passes a variable of the user on, or else unsets it.
    let mut own = Variables::new();
    let mut unset = BTreeSet::new();
    for (name, node) in keys.take_entries("environment")? {
        let value = if node.is_null() { node.source.variables.get(&name).cloned() } else { Some(node.text()?) };
        match value {
            Some(value) => _ = own.insert(name, value),
            None => _ = unset.insert(name),
        }
    }

    let mut variables = Variables::new();
    for entry in keys.take_items("env_file")? {
        let mut entry = entry.into_long_form("path");
        let file = entry.require("path")?.path()?;
        let is_required = entry.take_flag("required")?.unwrap_or(true);
        let is_raw = entry.take_text("format")?.is_some_and(|format| format == "raw");
        project.notes.finish("env_file", &entry)?;

        if is_required || file.exists() {
            let known = [&variables, &own, &entry.source.variables].into_iter().flat_map(Variables::clone).collect();
            variables
                .extend(env_file::read(&file, &known, is_raw, &mut project.notes).map_err(|why| entry.error(why))?);
        }
    }

    variables.retain(|name, _| !unset.contains(name));
    variables.extend(own);

    for (name, value) in &mut variables {
        *value = literal(value);
        if is_abbreviated_password(name, value) {
            project.notes.secrets.take(name, value);
        }
    }
    Ok(variables)
}

fn networks(keys: &mut Node, project: &mut Project) -> Result<BTreeMap<String, Vec<String>>, String> {
    let mut entries = keys.take_entries("networks")?;
    if entries.is_empty() {
        entries.push(("default".to_owned(), keys.with_scalar(())));
    }

    let mut networks = BTreeMap::new();
    for (name, mut options) in entries {
        let declaration = project.resource("networks", &options.with_scalar(name.as_str()))?;
        networks.insert(name, options.take_texts("aliases")?);

        project.notes.finish("networks", &options)?;
        project.notes.finish("networks", &declaration)?;
    }
    Ok(networks)
}

fn health_check(keys: &mut Node, project: &mut Project) -> Result<Option<Vec<String>>, String> {
    let Some(mut check) = keys.take("healthcheck")? else { return Ok(None) };
    let test = check.take("test")?;
    let is_disabled = check.take_flag("disable")? == Some(true);
    project.notes.finish("healthcheck", &check)?;

    let test = match test {
        _ if is_disabled => return Ok(Some(Vec::new())),
        None => return Ok(None),
        Some(script) if script.is_scalar() => vec!["CMD-SHELL".to_owned(), literal(&script.text()?)],
        Some(list) => command_line(list)?,
    };

    let command = HealthCheck { test: Some(test) }.command();
    command.map(Some).ok_or_else(|| check.error("`test` must begin with CMD, CMD-SHELL or NONE"))
}

/// Returns the ports of TCP inside its containers, if it lists any. None is published on the machine.
fn ports(keys: &mut Node, project: &mut Project) -> Result<Option<Vec<u16>>, String> {
    let mut ports = Vec::new();
    for entry in [keys.take_items("ports")?, keys.take_items("expose")?].concat() {
        let mut entry = entry.into_long_form("target");
        let written = entry.require("target")?.text()?;
        let (addresses, protocol) = written.split_once('/').unwrap_or((&written, "tcp"));

        // The short syntax is `[IP:][PUBLISHED:]FIRST[-LAST]`.
        let first = addresses.rsplit(':').next().and_then(|range| range.split('-').next());
        let port = entry.with_scalar(first).number()?;

        let is_tcp = entry.take_text("protocol")?.as_deref().unwrap_or(protocol).eq_ignore_ascii_case("tcp");
        project.notes.finish("ports", &entry)?;

        if is_tcp && !ports.contains(&port) {
            ports.push(port);
        }
    }
    Ok(Some(ports).filter(|ports| !ports.is_empty()))
}
