//! Checks that the reference pages mention every name that a file or the command line accepts.
//!
//! The names come from the parsers themselves: each answers an unknown name with the list of the valid ones.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use grudge::campaign::suite::Suite;
use grudge::fault::{BackendKind, Evidence, FaultKind};
use grudge::nemesis::FaultSet;
use grudge::spec::TestSpec;
use grudge_nodes::replica::bugs::Bug;
use grudge_nodes::replica::failpoint::Failpoint;

use super::page;

const UNKNOWN_NAME: &str = "no-such-name";

/// Lists the words in a page's code spans, including the parts of longer ones such as `when = { leader = 1 }`.
fn words_of(name: &str) -> Vec<String> {
    let text = page(name);
    let in_code = text.split('`').skip(1).step_by(2);
    let is_separator = |c: char| !(c.is_ascii_alphanumeric() || c == '-');
    in_code.flat_map(|code| code.split(is_separator)).map(str::to_owned).collect()
}

/// Extracts the valid names from an error: "the keys here are a, b", or "expected one of `a`, `b`".
fn offered(error: &str) -> Vec<String> {
    let introductions = ["the keys here are ", "the choices are ", "available keys: "];
    if let Some((_, names)) = introductions.iter().find_map(|words| error.split_once(words)) {
        return names.lines().take(1).flat_map(|line| line.split(", ")).map(str::to_owned).collect();
    }
    let (_, list) = error.split_once("expected").unwrap_or_else(|| panic!("no names are offered: {error}"));
    list.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Asserts that `page` mentions every name that the errors offer.
fn assert_documented(page: &str, errors: &[String]) {
    let words = words_of(page);
    for error in errors {
        let names = offered(error);
        assert!(!names.is_empty(), "{error}");
        let missing: Vec<&String> = names.iter().filter(|name| !words.contains(name)).collect();
        assert!(missing.is_empty(), "docs/{page} does not have {missing:?}, of: {error}");
    }
}

/// Returns the parse error of a test file that contains `line`.
fn test_file_error(line: &str) -> String {
    let text = format!("system = 'zab'\n{line}");
    TestSpec::parse(Path::new("test.toml"), &text).expect_err(line).to_string()
}

/// Returns the parse error of a script step with this fault, in which `?` stands for an unknown name.
fn fault_error(fault: &str) -> String {
    test_file_error(&format!("[[script]]\nwhen = {{ at = '1s' }}\nfault = {{ {} }}", fault.replace('?', UNKNOWN_NAME)))
}

#[test]
fn the_page_of_faults_has_every_kind_form_and_parameter() {
    let one = "targets = 'one'";
    let faults = [
        "? = 'one'".to_owned(),
        "partition = '?'".to_owned(),
        "pause = '?'".to_owned(),
        "restart = { ? = 1 }".to_owned(),
        format!("restart = {{ {one}, manner = '?' }}"),
        "clock = { ? = 1 }".to_owned(),
        format!("clock = {{ {one}, change = {{ ? = 1 }} }}"),
        format!("clock = {{ {one}, change = {{ strobe = {{ ? = 1 }} }} }}"),
        format!("clock = {{ {one}, change = {{ drift = 1 }}, of = '?' }}"),
        "disk = { ? = 1 }".to_owned(),
        format!("disk = {{ {one}, trouble = '?' }}"),
        "cpu = { ? = 1 }".to_owned(),
        "memory = { ? = 1 }".to_owned(),
        format!("packets = {{ {one}, ? = 1 }}"),
        format!("packets = {{ {one}, direction = '?' }}"),
        "client = { ? = 1 }".to_owned(),
        "client = { targets = '?', trouble = 'pause' }".to_owned(),
        format!("client = {{ {one}, trouble = '?' }}"),
    ];

    let mut errors: Vec<String> = faults.iter().map(|text| fault_error(text)).collect();
    errors.push(test_file_error(&format!(
        "[[script]]\nwhen = {{ point = '{UNKNOWN_NAME}' }}\nfault = {{ kill = 'here' }}"
    )));
    let evidence = serde_json::from_str::<Evidence>(&format!("{{\"{UNKNOWN_NAME}\": 1}}"));
    errors.push(evidence.expect_err("it is no measurement").to_string());
    assert_documented("faults.md", &errors);
}

#[test]
fn the_page_of_scripts_has_every_key_and_trigger() {
    let step = |line: &str| test_file_error(&format!("[[script]]\n{line}\nfault = {{ kill = 'one' }}"));
    let errors = [
        test_file_error(&format!("{UNKNOWN_NAME} = 1")),
        step(&format!("{UNKNOWN_NAME} = 1\nwhen = {{ at = '1s' }}")),
        step(&format!("when = {{ {UNKNOWN_NAME} = 1 }}")),
        step(&format!("when = {{ role = '{UNKNOWN_NAME}' }}")),
    ];
    assert_documented("scripts.md", &errors);
}

#[test]
fn the_page_of_suites_has_every_key() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file: PathBuf = folder.path().join("suite.toml");
    let suite = |text: &str| {
        std::fs::write(&file, text.replace('?', UNKNOWN_NAME)).expect("a temporary file");
        Suite::read(&file, 1).expect_err(text).to_string()
    };

    let matrix = "[[matrix]]\nsystems = ['zab']\nworkloads = ['lock']";
    let errors = [
        suite("? = 1"),
        suite("when-missing = '?'"),
        suite("set = { ? = 1 }"),
        suite(&format!("{matrix}\n? = 1")),
        suite(&format!("{matrix}\nexclude = [{{ ? = 1 }}]")),
        suite("[[test]]\n? = 1"),
        suite("[[test]]\nsystem = 'zab'\nexpect = '?'"),
    ];
    assert_documented("suites.md", &errors);
}

#[test]
fn the_page_of_faults_has_every_entry_of_the_command_line() {
    let words = words_of("faults.md");
    for entry in [UNKNOWN_NAME.to_owned(), format!("kill@{UNKNOWN_NAME}")] {
        let error = entry.parse::<FaultSet>().expect_err("it is wrong");
        let list = error.rsplit_once("; ").expect("the right names follow").1;
        let names: Vec<&str> = list
            .split([',', ' ', '`'])
            .filter(|word| !["", "and", "or", "for", "any", "use", "one", "of", "the", "faults", "are"].contains(word))
            .collect();

        assert!(names.len() > 10, "{error}");
        let missing: Vec<&&str> = names.iter().filter(|name| !words.iter().any(|word| word == **name)).collect();
        assert!(missing.is_empty(), "docs/faults.md does not have {missing:?}, of: {error}");
    }
}

fn spans(text: &str) -> BTreeSet<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns the spans of code in the one sentence of a page that has these words.
fn listed(name: &str, words: &str) -> BTreeSet<String> {
    let text = page(name).replace('\n', " ");
    let sentence = text.split(". ").find(|sentence| sentence.contains(words));
    spans(sentence.unwrap_or_else(|| panic!("docs/{name} does not say `{words}`")))
}

fn faults(is_wanted: impl Fn(FaultKind) -> bool) -> BTreeSet<String> {
    FaultKind::ALL.iter().filter(|kind| is_wanted(**kind)).map(|kind| kind.name().to_owned()).collect()
}

fn names<T: ValueEnum>() -> BTreeSet<String> {
    let values = T::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    values.map(|value| value.get_name().to_owned()).collect()
}

/// Returns the names in the first column of the tables of a text.
fn first_cells(text: &str) -> BTreeSet<String> {
    let rows = text.lines().filter(|line| line.starts_with("| `") && !line.ends_with("| when the node stops |"));
    rows.filter_map(|row| row.split('|').nth(1)).flat_map(spans).collect()
}

#[test]
fn the_pages_of_simulation_and_hosts_list_their_faults() {
    let simulated = faults(|kind| kind.supports(BackendKind::Simulation));
    assert_eq!(listed("sim-programs.md", "These faults can be simulated"), simulated);

    let only_here = faults(|kind| !kind.supports(BackendKind::Hosts));
    assert_eq!(listed("hosts.md", "These need all nodes on this machine"), only_here);
}

#[test]
fn the_page_of_hosts_lists_the_commands_that_take_them() {
    let grudge = grudge::cli::command();
    let takes_hosts = |command: &&clap::Command| command.get_arguments().any(|it| it.get_long() == Some("hosts"));
    let commands = grudge.get_subcommands().filter(takes_hosts).map(|command| command.get_name().to_owned());

    let text = page("hosts.md");
    let sentence = text.lines().find_map(|line| line.split_once(" take `--hosts`.")).expect("the page says which");
    assert_eq!(spans(sentence.0), commands.collect::<BTreeSet<_>>());
}

#[test]
fn all_failpoints_and_planted_bugs_are_listed() {
    let text = page("faults.md");
    let section = text.split("\n## ").find(|section| section.starts_with("Failpoints")).expect("there is a section");
    assert_eq!(first_cells(section), names::<Failpoint>());

    let bugs = names::<Bug>();
    assert_eq!(first_cells(&page("../nodes/BUGS.md")), bugs);
    assert!(page("simulation.md").contains(&format!("one of {} known defects", bugs.len())));
}
