//! The files that `grudge init` writes beside a Compose file.

use std::path::{Path, PathBuf};

use super::project::{Project, read_text};
use super::service::ComposeService;
use super::{EXTENSION, file_beside, override_file, translate};

const TEST_NAME: &str = "plan.py";
const TEST: &str = include_str!("plan.py");

/// The port of a service that lists none, for the user to correct.
const GUESSED_PORT: u16 = 8000;

/// These rank before a dashboard, which also has a port and for which nothing waits.
const USUAL_FRONTS: [&str; 8] = ["api", "app", "backend", "gateway", "nginx", "proxy", "server", "web"];

/// A file to be written.
pub struct NewFile {
    pub path: PathBuf,
    pub text: String,
}

/// Returns the files that a Compose file still needs in order to be tested. With a `protocol` that Grudge has clients
/// for, it needs no test in Python.
///
/// # Errors
/// The file cannot be used.
pub fn missing_files(file: &Path, protocol: Option<&str>, port: Option<u16>) -> Result<Vec<NewFile>, String> {
    let text = read_text(file)?;
    let overrides = override_file(file);

    // The ports and the images of an application often stand in its file of overrides.
    let with_overrides = missing_in(Project::read(file, &text, overrides.as_deref()), file, protocol, port);
    let files =
        with_overrides.or_else(|why| missing_in(Project::read(file, &text, None), file, protocol, port).or(Err(why)));
    files.map_err(|why| if why.contains(&*file.to_string_lossy()) { why } else { format!("{}: {why}", file.display()) })
}

fn missing_in(
    project: Result<Project, String>,
    file: &Path,
    protocol: Option<&str>,
    port: Option<u16>,
) -> Result<Vec<NewFile>, String> {
    let mut project = project?;
    let test = NewFile { path: file.with_file_name(TEST_NAME), text: TEST.to_owned() };
    let test = Some(test).filter(|test| protocol.is_none() && !test.path.exists());

    if let Some(settings) = &mut project.settings {
        let is_named = settings.take_text("python")?.is_some_and(|name| name == TEST_NAME);
        return Ok(Vec::from_iter(test.filter(|_| is_named)));
    }

    let services = translate(&mut project)?;
    let front = front_of(&services, port);
    let port = port.or_else(|| front.role.ports.as_ref()?.first().copied()).unwrap_or(GUESSED_PORT);
    let client = match protocol {
        Some(protocol) => format!("protocol: {protocol:?}"),
        None => format!("# What they do, and what must hold.\n  python: {TEST_NAME}"),
    };

    let path = file_beside(file);
    let settings = format!(
        "{EXTENSION}:\n  # The services that clients call, and the port inside their containers.\n  \
         clients: [{:?}]\n  client-port: {port}\n  {client}\n",
        front.name
    );
    if path.exists() {
        return Err(format!(
            "{} exists, so add these lines to it, and repeat this command:\n{settings}",
            path.display()
        ));
    }

    let text = format!("# Only Grudge reads this file. It may also override keys of the `services`.\n{settings}");
    Ok([NewFile { path, text }].into_iter().chain(test).collect())
}

/// Guesses the service that clients call: one with ports and a usual name, which publishes them, for which no other
/// waits, and which the user builds.
fn front_of(services: &[ComposeService], port: Option<u16>) -> &ComposeService {
    let rank = |service: &&ComposeService| {
        let role = &service.role;
        let has_port = role.ports.iter().flatten().any(|listed| port.is_none_or(|port| port == *listed));
        let mut awaited = services.iter().flat_map(|other| other.role.after.iter().chain(&other.role.after_start));
        let is_awaited = awaited.any(|name| role.name.as_ref() == Some(name));

        let has_usual_name = USUAL_FRONTS.contains(&service.name.as_str());
        (role.once, !has_port, !has_usual_name, !service.is_published, is_awaited, role.build.is_none())
    };
    services.iter().min_by_key(rank).expect("a project has a service")
}
