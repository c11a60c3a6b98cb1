//! The release and configuration of the system, and how its nodes were started.

use grudge_linux::net::{self, MAX_NODES};
use grudge_testbed::console::names::{counted, quoted, shortened, value_name};
use grudge_testbed::console::text::plain;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::system::ClientKind;
use grudge_testbed::system::{NodeStart, System};
use grudge_workloads::registry::Protocol;

use super::FailedRun;
use super::markdown::{code, fenced, folded};

/// The length at which a command continues on the next line.
const WIDTH: usize = 100;
/// Longer commands and files are folded away.
const MAX_OPEN_LINES: usize = 14;
/// The most lines of one node's start.
const MAX_LINES: usize = 120;
/// The most nodes whose start is shown.
const MAX_SHOWN_NODES: usize = 3;

pub(super) fn blocks(run: &FailedRun<'_>) -> Vec<String> {
    let facts = facts(run).iter().map(|fact| format!("- {fact}")).collect::<Vec<_>>().join("\n");
    let is_started = run.results.backend() != BackendKind::Simulation;
    let start = run.system.as_ref().filter(|_| is_started).and_then(|system| start(run, system));
    [facts].into_iter().chain(start).collect()
}

fn facts(run: &FailedRun<'_>) -> Vec<String> {
    let spec = &run.results.spec;
    let environment = &run.results.environment;
    let system = run.system.as_ref();
    let mut facts = Vec::new();

    let version = environment.system.as_deref().or(environment.reported.as_deref()).or(spec.system.release());
    facts.extend(version.map(|version| format!("Version: {}", code(&shortened(version, 200)))));
    facts.extend(spec.upgrade_to.as_ref().map(|release| format!("Upgraded to: {}", code(&release.to_string()))));
    facts.extend(
        system
            .and_then(|it| it.publication().portable().image)
            .map(|image| format!("Image: {}", code(&image.to_string()))),
    );

    facts.push(match &environment.kernel {
        _ if environment.simulated => {
            format!("{} in a deterministic simulation of network, disks and clocks", counted(spec.nodes, "node"))
        }
        Some(kernel) => format!("{} on {}", counted(spec.nodes, "node"), code(kernel)),
        None => counted(spec.nodes, "node"),
    });

    for role in system.iter().flat_map(|system| system.roles.named(spec.nodes)).filter(|role| !role.nodes.is_empty()) {
        facts.push(format!("{} ran on {}", code(&role.name), role.node_names().join(", ")));
    }

    // An empty value leaves the system's own default.
    let parameters = if environment.parameters.is_empty() { &spec.parameters } else { &environment.parameters };
    let settings = parameters.iter().filter(|(_, value)| !value.0.is_empty());
    let settings = settings.map(|(name, value)| format!("{name}={}", value.0));
    let settings = settings.chain(system.into_iter().flat_map(|system| system.settings.clone()));
    let settings: Vec<_> = settings.map(|setting| code(&shortened(&run.public(&setting), 200))).collect();
    if !settings.is_empty() {
        facts.push(format!("Settings: {}", settings.join(", ")));
    }

    facts.extend(spec.bugs.iter().map(|bug| format!("A bug that was built in on purpose: {}", code(&value_name(bug)))));
    if spec.misuse {
        facts.push("The clients made a mistake on purpose".to_owned());
    }
    if spec.local_reads {
        facts.push("Reads went to each client's own node, even if that was a replica".to_owned());
    }

    facts.extend(system.and_then(sql_table));
    facts.push(format!("Clients waited up to {:#} for an answer", spec.timeout));
    facts
}

/// Describes the table of the built-in clients of SQL, which the requests of a counterexample do not show.
fn sql_table(system: &System) -> Option<String> {
    let ClientKind::Protocol(Protocol::Postgres | Protocol::MySql) = system.clients().kind() else { return None };

    let sentence = "The table was `grudge (k bigint PRIMARY KEY, v text NOT NULL)`; each session set its isolation level \
                    when it connected";
    Some(sentence.to_owned())
}

/// Shows the start of the first node, and of those that differ from all before them.
fn start(run: &FailedRun<'_>, system: &System) -> Option<String> {
    let spec = &run.results.spec;
    let addresses: Vec<_> = (0..spec.nodes.min(MAX_NODES)).map(net::address).collect();

    let differs_on_first = !(system.later.is_empty() && system.join.is_empty());
    let is_new =
        |id: &u64| (*id == 2 && differs_on_first) || (1..*id).all(|it| system.of_node(it) != system.of_node(*id));
    let shown = (1..=addresses.len() as u64).filter(is_new).take(MAX_SHOWN_NODES);
    let scripts = shown.filter_map(|id| Some(script(id, &system.publication().start_of(id, &addresses, &spec.bugs)?)));
    let scripts = scripts.collect::<Vec<_>>().join("\n\n");
    if scripts.is_empty() {
        return None;
    }

    let block = fenced("sh", &plain(&scripts));
    let block = match addresses[..] {
        // The services of an application are not alike.
        _ if system.roles.fixed_size().is_some() => block,
        [_, _, ..] if !scripts.contains(&addresses[0].to_string()) => {
            format!("{block}\n\nThe other nodes were started alike.")
        }
        [first, .., last] => {
            format!("{block}\n\nThe other nodes were started alike. {first} to {last} stand for the nodes' addresses.")
        }
        _ => block,
    };
    Some(if scripts.lines().count() > MAX_OPEN_LINES { folded("How the nodes were started", &block) } else { block })
}

fn script(id: u64, start: &NodeStart) -> String {
    let mut lines = vec![format!("# The start of n{id}")];
    for (path, text) in &start.files {
        lines.push(format!("cat > {} <<'END'", quoted(path)));
        lines.extend(text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned));
        lines.push("END".to_owned());
    }

    lines.extend(start.environment.iter().map(|(name, value)| format!("export {name}={}", quoted(value))));
    for command in &start.commands {
        lines.extend(command.occasion.map(|occasion| format!("# {occasion}")));
        lines.push(wrapped(&command.words));
    }

    // The commands come last, and matter most.
    if lines.len() > MAX_LINES {
        lines.splice(MAX_LINES / 2..lines.len() - MAX_LINES / 2, ["…".to_owned()]);
    }
    lines.join("\n")
}

/// Joins the words of a command. A new line begins only with an option, so that its value stays beside it.
fn wrapped(words: &[String]) -> String {
    let mut text = String::new();
    for (at, word) in words.iter().enumerate() {
        let value = words
            .get(at + 1)
            .filter(|next| !next.starts_with('-'))
            .map_or(0, |next| next.lines().next().map_or(0, str::len));
        let used = text.rsplit('\n').next().map_or(0, str::len);
        text += match at {
            0 => "",
            _ if word.starts_with('-') && used > WIDTH / 4 && used + word.len() + value > WIDTH => " \\\n  ",
            _ => " ",
        };
        text += &quoted(word);
    }
    text
}
