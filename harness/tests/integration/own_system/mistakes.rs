//! Mistakes in a system file, by the commands that read it. None of these commands gets as far as a cluster.

use std::fs;

use super::Checkout;

/// The first two lines of each system. Its mistake is on the third.
const HEAD: &str = "like = 'raft'\nname = 'wrong'\n";

/// Mistakes with which nothing can run, each with a part of its sentence.
const REFUSED: [(&str, &str); 7] = [
    ("ports = 7", "unknown key `ports`"),
    ("client-port = 'x'", "must be a whole number"),
    ("beside = ['x', '{peer}']", "is not a placeholder"),
    ("roles = [{ nodes = '1', group = true }]", "needs a `name`"),
    ("leader = { request = 'GET /', is = 1 }", "can only be used without a `protocol`"),
    ("workload = 'heap'", "unknown workload `heap`"),
    ("environment.A = '{set:none}'", "there is no parameter `none`"),
];

/// Mistakes that only some tests meet.
const LATENT: [(&str, &str); 3] = [
    ("tolerates = ['kil']", "`tolerates` has `kil`"),
    ("extensions = ['tll']", "`extensions` has `tll`"),
    ("nodes = { usual = 4, most = 3 }", "`usual` of `nodes` is 4"),
];

const OPTIONS: &str = "--nodes 3 --time 1s --faults none";

fn checkout_with(mistake: &str) -> Checkout {
    let checkout = Checkout::new("calm");
    checkout.write("wrong.toml", &format!("{HEAD}{mistake}\n"));
    checkout.write("derived.toml", "like = 'wrong.toml'\nname = 'derived'\n");
    checkout.write("test.toml", "system = 'wrong.toml'\n");
    checkout.write("suite.toml", "[[test]]\nsystem = 'wrong.toml'\nfaults = 'none'\nset = { nodes = 3, time = '1s' }");
    checkout
}

#[test]
fn every_command_refuses_a_mistake_with_its_file_and_line() {
    let commands = [
        "test wrong.toml",
        "test derived.toml",
        "test test.toml",
        "test lost-write --system wrong.toml",
        "sim wrong.toml",
        "explore wrong.toml",
        "suite suite.toml",
        "up wrong.toml",
        "try wrong.toml",
        "install wrong.toml",
        "bisect wrong.toml --releases 1..2",
        "list systems wrong.toml",
        "list parameters wrong.toml",
        "init wrong.toml",
    ];

    for (mistake, sentence) in REFUSED {
        let checkout = checkout_with(mistake);
        for command in commands {
            let said = checkout.run(command, 254);
            let (_, cause) = said.split_once("wrong.toml does not describe a system: ").expect(&said);
            assert!(cause.contains("line 3") && cause.contains(sentence), "{command}: {said}");
        }
    }
}

#[test]
fn a_command_that_does_not_meet_a_mistake_warns_of_it() {
    let commands = [
        format!("sim wrong.toml {OPTIONS}"),
        format!("sim derived.toml {OPTIONS}"),
        format!("sim test.toml {OPTIONS}"),
        "suite suite.toml --sim".to_owned(),
        "list systems wrong.toml".to_owned(),
    ];

    for (mistake, sentence) in LATENT {
        let checkout = checkout_with(mistake);
        for command in &commands {
            let said = checkout.run(command, 0);
            assert_eq!(said.matches(&format!("wrong.toml, line 3: {sentence}")).count(), 1, "{command}: {said}");
        }
    }
}

#[test]
fn a_search_refuses_the_wrong_names_that_it_needs() {
    for (mistake, sentence) in &LATENT[..2] {
        let said = checkout_with(mistake).run("explore wrong.toml --runs 1", 254);
        let refusal = said.trim_end().lines().last().unwrap_or_default();
        assert!(refusal.contains(&format!("wrong.toml, line 3: {sentence}")), "{said}");
    }
}

#[test]
fn a_system_in_a_test_file_has_the_lines_of_that_file() {
    let checkout = Checkout::new("calm");
    let table = [
        ("workload = 'heap'", 254, "inline.toml: line 4: unknown workload"),
        ("environment.A = '{peer}'", 0, "inline.toml, line 4: `{peer}`"),
    ];

    for (mistake, code, sentence) in table {
        checkout.write("inline.toml", &format!("[system]\n{HEAD}{mistake}\n"));
        let said = checkout.run(&format!("sim inline.toml {OPTIONS}"), code);
        assert!(said.contains(sentence), "{said}");
    }
}

#[test]
fn a_mistake_beside_like_is_not_blamed_on_the_other_file() {
    let checkout = checkout_with("tolerates = ['kill']");
    checkout.write("inline.toml", "[system]\nlike = 'wrong.toml'\ntolerates = ['kil']\n");

    let said = checkout.run(&format!("sim inline.toml {OPTIONS}"), 0);
    assert!(said.contains("inline.toml, line 3: `tolerates` has `kil`"), "{said}");

    let said = checkout.run("explore inline.toml --quiet --runs 1", 254);
    assert!(said.contains("inline.toml, line 3: `tolerates` has `kil`"), "{said}");
}

#[test]
fn a_run_with_a_mistake_that_it_never_met_still_opens() {
    let checkout = checkout_with("tolerates = ['kil']");
    checkout.run(&format!("sim wrong.toml {OPTIONS}"), 0);

    let run = "store/sim-wrong-register/latest";
    assert!(fs::read_to_string(checkout.path(run).join("test.toml")).expect("the run has its test").contains("kil"));
    for command in ["report", "replay"] {
        checkout.run(&format!("{command} {run}"), 0);
    }
}
