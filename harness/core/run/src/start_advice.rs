//! What to tell the author of a system file whose cluster does not start.

use std::path::Path;

use anyhow::anyhow;
use grudge_testbed::cluster::ClusterError;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::system::System;
use grudge_workloads::client::Leader;

/// Adds the likely causes to the failure of a start, each in a line of its own.
pub(super) fn add(failure: Failure, system: &System) -> Failure {
    let Failure::Harness(error) = &failure else { return failure };
    let advice = error.downcast_ref().map(|error| advice_on(error, system)).unwrap_or_default();
    if advice.is_empty() { failure } else { anyhow!("{failure}\n{}", advice.join("\n")).into() }
}

fn advice_on(error: &ClusterError, system: &System) -> Vec<String> {
    let was_asked = matches!(error, ClusterError::NotServing { exchanges, .. } if !exchanges.is_empty());
    let mut advice = Vec::from_iter(system.leader.as_ref().filter(|_| was_asked).map(on_leader));

    // A command is run whether or not its node can be reached.
    let was_reached = was_asked && system.leader.as_ref().is_none_or(|leader| leader.command.is_empty());

    let is_one_word = matches!(system.command.as_slice(), [word] if word.contains(' '));
    if is_one_word && matches!(error, ClusterError::Spawn { .. }) && misses_file(error) {
        advice.push(
            "The whole `command` is one word, which is taken for the name of a program. Give each argument by itself, \
             as in command = [\"python3\", \"{here}/kv.py\"]; on a command line, leave out the quotes around it."
                .to_owned(),
        );
    } else if misses_file(error) && !was_reached && system.roles.fixed_size().is_none() && !system.has_images() {
        let remedy = match unanchored_file(system) {
            Some(file) => {
                format!("Write \"{{here}}/{file}\" in `command`, where {{here}} is the folder of the system file.")
            }
            None => "Begin the paths of your files with {here}, which is the folder of the system file, or let a \
                     script change to it first."
                .to_owned(),
        };
        advice.push(format!("A node starts in a folder of its own. {remedy}"));
    }

    if matches!(error, ClusterError::Died { .. } | ClusterError::NotServing { .. }) {
        advice.extend(system.unreplaced_placeholder());
    }

    if matches!(error, ClusterError::NotServing { .. }) {
        let port = system.client_port;
        if !was_reached {
            advice.push(format!(
                "Each node must accept connections on port {port} (`client-port`) of its address {{ip}}, or of \
                 0.0.0.0. Clients cannot reach one that listens on localhost."
            ));
        }
        advice.push(
            "If it only starts slowly, raise `patience` in the system file, as in `patience = \"2m\"`.".to_owned(),
        );
    }
    advice
}

/// Returns a word of the command that is the relative path of a file beside the system's.
fn unanchored_file(system: &System) -> Option<&str> {
    let folder = system.own_folder()?;
    let word = system.command.iter().find(|word| Path::new(word).is_relative() && folder.join(word).is_file())?;
    Some(word.trim_start_matches("./"))
}

/// Returns true if a program was not found, or has logged that a file was not.
fn misses_file(error: &ClusterError) -> bool {
    let says_so = |line: &String| {
        ["No such file", "not found", "No module named", "Cannot find"].iter().any(|words| line.contains(words))
    };

    match error {
        ClusterError::Spawn { cause, .. } => cause.kind() == std::io::ErrorKind::NotFound,
        ClusterError::Command { log, .. } | ClusterError::Died { log, .. } | ClusterError::NotServing { log, .. } => {
            log.iter().any(says_so)
        }
        _ => false,
    }
}

/// Says which answers the table `[leader]` waits for.
fn on_leader(leader: &Leader) -> String {
    let place = match leader.pointer.as_str() {
        _ if leader.by_status => " as its status".to_owned(),
        "" if let Some(part) = &leader.part => format!(" in the part `{part}`"),
        "" => " as its whole answer (`pointer = \"/role\"` selects a part of JSON, and `part = '^\\w+'` one of a text)"
            .to_owned(),
        pointer => format!(" at {pointer}"),
    };
    let others = leader.follows.as_ref().map(|follows| format!(", and the others {follows}")).unwrap_or_default();
    let keys = if leader.request.is_some() { " Its request can have `headers`, and a `body` or a `form`." } else { "" };

    format!("The table [leader] expects one node to answer {}{place}{others}.{keys}", leader.is)
}
