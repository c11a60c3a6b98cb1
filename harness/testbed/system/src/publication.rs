//! A system as somebody on another machine is shown it: without the paths of this machine, and without secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use grudge_nodes_core::replica::bugs::Bug;
use grudge_store::json;

use super::node_context::substitute_plain;
use super::secrets::change_texts;
use super::source::replace_folder;
use super::texts::NodeTexts;
use super::{NodeContext, Parameter, ParameterValues, SecretMask, System, option_secrets};

/// Placeholders that stay in a command that is shown, each with a spelling that nothing replaces.
const KEPT: [(&str, &str); 4] = [
    ("{env:", "{ENV:"),
    ("{release:folder}", "{RELEASE:folder}"),
    ("{grudge:systems}", "{GRUDGE:systems}"),
    ("{seed}", "{SEED}"),
];

/// Variables to which the folders of a release are added.
const SEARCH_PATHS: [&str; 3] = ["NODE_PATH", "PATH", "PYTHONPATH"];

/// How one node is started. Its folder has its name, and `.` is the folder of the system file.
pub struct NodeStart {
    pub environment: BTreeMap<String, String>,
    /// Paths with their contents.
    pub files: BTreeMap<String, String>,
    /// In the order in which they run.
    pub commands: Vec<StartCommand>,
}

/// A command that runs on a node when it starts.
pub struct StartCommand {
    /// When it runs, unless it is the node's own process.
    pub occasion: Option<&'static str>,
    pub words: Vec<String>,
}

/// What a bug report shows of a system.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    system: &'a System,
}

impl<'a> Publication<'a> {
    pub(super) fn of(system: &'a System) -> Publication<'a> {
        Publication { system }
    }

    /// Returns the description with `{here}` in place of its own folder.
    pub fn relocated(&self) -> System {
        let moved_to = |place: &str| {
            let folder = self.system.own_folder()?.display().to_string();
            self.system.with_texts(&|text| replace_folder(text, &folder, place))
        };

        // The path of an image takes no placeholder, and begins at that folder anyway.
        let image = moved_to(".").map_or_else(|| self.system.image.clone(), |moved| moved.image);
        System { source: None, image, ..moved_to("{here}").unwrap_or_else(|| self.system.clone()) }
    }

    /// Returns the same with variables in place of the secrets in its options.
    pub fn portable(&self) -> System {
        let mut portable = self.relocated();
        let mask = self.with_option_secrets(SecretMask::default());

        // A program keeps its name, although a password may be the same word.
        let NodeTexts { commands, others } = portable.texts_mut();
        for text in commands.into_iter().flat_map(|command| command.iter_mut().skip(1)).chain(others) {
            *text = mask.apply_to_template(text);
        }

        portable.change_requests(|call| change_texts(call, |text| mask.apply_to_template(text)));
        for value in portable.parameters.values_mut().flat_map(Parameter::values_mut) {
            value.0 = mask.apply_to_template(&value.0);
        }
        portable
    }

    /// Replaces the secrets of its options by variables in the values that a test has chosen for its parameters.
    pub fn hide_secrets_in(&self, values: &mut ParameterValues) {
        let mask = self.with_option_secrets(SecretMask::default());
        for value in values.values_mut() {
            value.0 = mask.apply_to_template(&value.0);
        }
    }

    /// Returns the mask for what its nodes have said, in a text that is meant to be published.
    pub fn log_mask(&self) -> SecretMask {
        self.with_option_secrets(self.system.log_mask())
    }

    /// Adds the values of options such as `--password`, which the files of a run have in the clear.
    fn with_option_secrets(&self, mut mask: SecretMask) -> SecretMask {
        let request_lines = self.system.requests().into_iter().map(|call| call.request.to_string());
        let arguments = self.system.arguments().chain(self.system.outside_arguments()).cloned().chain(request_lines);
        let arguments: Vec<String> =
            arguments.map(|text| self.system.parameters().fill(&text, substitute_plain)).collect();

        for (variable, value) in option_secrets::find(&arguments) {
            mask.add(&value, &format!("{{env:{variable}}}"));
        }
        mask
    }

    /// Returns how a node is started in a cluster with these addresses.
    pub fn start_of(&self, id: u64, addresses: &[Ipv4Addr], bugs: &[Bug]) -> Option<NodeStart> {
        let protect = |text: &str| {
            KEPT.iter()
                .fold(text.replace("{here}", "."), |text, (placeholder, spelling)| text.replace(placeholder, spelling))
        };
        let restore =
            |text: String| KEPT.iter().fold(text, |text, (placeholder, spelling)| text.replace(spelling, placeholder));
        let system = self.portable().of_node(id).with_texts(&protect)?;

        let home = PathBuf::from(format!("n{id}"));
        let data = home.join("data");
        let events = home.join("events");
        let grudge = Path::new("grudge");
        let node = NodeContext { grudge, id, addresses, home: &home, data: &data, events: &events, seed: 0, bugs };
        let launch = system.launch(&node);

        let line = |command: &[String], is_run: bool| if is_run { launch.line(command) } else { Vec::new() };
        let own = [launch.command_line(), line(system.args.as_deref().unwrap_or_default(), true)].concat();
        let commands = [
            (Some("once, before the first start"), line(&system.init, true)),
            (None, own),
            (Some("further arguments of the first start"), line(&system.bootstrap, id == 1)),
            (Some("a second process beside it"), line(&system.beside, true)),
            (Some("once, after the first start"), line(&system.join, id > 1)),
            (Some("once, when all nodes have started"), line(&system.setup, id == 1)),
        ];
        let commands = commands.into_iter().filter(|(_, words)| !words.is_empty());
        let commands = commands
            .map(|(occasion, words)| StartCommand { occasion, words: words.into_iter().map(restore).collect() });

        let environment = launch.environment().into_iter().filter(|(name, _)| !SEARCH_PATHS.contains(&&**name));
        let files = launch.files().into_iter().map(|(path, text)| (path.display().to_string(), restore(text)));
        Some(NodeStart {
            environment: environment.map(|(name, value)| (name, restore(value))).collect(),
            files: files.collect(),
            commands: commands.collect(),
        })
    }

    /// Returns the paths below `{here}` that its texts name.
    pub fn own_files(&self) -> BTreeSet<String> {
        self.names_after("{here}/", |c| c.is_whitespace() || "\"'\\:;,)".contains(c))
    }

    /// Returns the environment variables from which it takes secrets.
    pub fn secret_names(&self) -> BTreeSet<String> {
        self.names_after("{env:", |c| c == '}')
    }

    fn names_after(&self, opening: &str, is_end: fn(char) -> bool) -> BTreeSet<String> {
        let description = json::compact(self.system).unwrap_or_default();
        let names = description.split(opening).skip(1).filter_map(|rest| rest.split(is_end).next());
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }
}
