//! Tests of the page runner itself: it must detect each kind of mistake in a page.

use std::fs;
use std::path::Path;

use libtest_mimic::Failed;

use super::page::Page;
use super::{links, output, paths, root, rust, shell};
use crate::runner::Test;

pub fn tests() -> Vec<Test> {
    vec![
        Test::new("rules::commands_share_a_folder_and_files_are_written_to_it", || {
            passes(
                "```toml file=a/b.toml\nx = 1\n```\n```sh\ncd a\ngrep -q x \\\n  b.toml\nfalse  # exit 1\nls\n```\n",
            )?;
            passes("```sh\nprintf 'took 12 ms\\nall well: yes\\n'\n```\n```text output\ntook 9 ms\nall … yes\n```\n")
        }),
        Test::new("rules::a_wrong_exit_code_is_detected", || {
            fails("# A\n\n```sh\ntrue\nfalse\n```\n", "page.md:5: ended with exit code 1, not [0]: false")?;
            fails("```sh\ntrue  # exit 1 or 2: why\n```\n", "page.md:2: ended with exit code 0, not [1, 2]")?;
            fails("```sh\nexit 0\n```\n", "page.md:2: did not end")
        }),
        Test::new("rules::a_missing_output_line_is_detected", || {
            fails(
                "```sh\necho b; echo a\n```\n```text output\na\nb\n```\n",
                "page.md:4: the output lacks the line\nb\n",
            )
        }),
        Test::new("rules::the_numbers_of_a_simulation_are_compared_and_rewritten", || {
            let page = |clients: u32| {
                let command = "grudge sim raft --nodes 3 --time 1s --faults none --seed 1";
                format!(
                    "```sh\n{command}\n```\n```text output\nraft-register  3 nodes, {clients} clients, …\n```\nEnd.\n"
                )
            };
            fails(&page(7), "GRUDGE_REWRITE_DOCS")?;

            let folder = tempfile::tempdir()?;
            let path = folder.path().join("page.md");
            fs::write(&path, page(7))?;
            shell::rewrite(&Page::read(folder.path(), &path)?)?;
            assert_eq!(fs::read_to_string(&path)?, page(6));
            passes(&page(6))
        }),
        Test::new("rules::a_counterexample_is_rewritten_and_a_verdict_is_not", || {
            let shown = "set: invalid\n  lost: 5 was added …\n   index  f\n   8      add\n";
            let printed = "set: invalid\n  stale: 17 was added and read\n   index  f\n   9      add\n   12     read\n";
            assert_eq!(output::rewritten(shown, printed), Ok(printed.replace("and read", "…")));
            assert_eq!(output::rewritten(shown, "set: valid\n"), Err("set: invalid"));
            Ok(())
        }),
        Test::new("rules::a_path_that_does_not_exist_is_detected", || {
            let text = "`src/lib.rs`, `docs/NAME.md`, `nodes/n1/log`\n\n`src/bugs.rs`, `harness/gone/NAME.toml`\n";
            let page = Page::parse(Path::new("page.md"), "page.md".to_owned(), text);
            let expected = "page.md:3: there is no `src/bugs.rs`\npage.md:3: there is no `harness/gone/NAME.toml`";
            assert_eq!(paths::check(&page, &paths::all_below(root())), Err(expected.to_owned()));
            Ok(())
        }),
        Test::new("rules::rust_that_is_not_compiled_is_detected", || {
            let page = Page::parse(Path::new("rust.md"), "docs/rust.md".to_owned(), "```rust\nstruct Other;\n```\n");
            assert!(rust::check(&page, root()).is_err_and(|error| error.contains("does not have\nstruct Other;")));
            Ok(())
        }),
        Test::new("rules::an_unknown_option_is_detected_without_running_the_command", || {
            passes("```sh not-run=long\nsudo grudge test zab --time 9h >log 2>&1 && make coffee --strong\n```\n")?;
            fails(
                "```sh not-run=long\ngrudge test zab \\\n  --tme 9h\n```\n",
                "page.md:2: error: unexpected argument '--tme'",
            )
        }),
        Test::new("rules::a_block_that_no_rule_covers_is_refused", || {
            fails("```sh need=etcd\ntrue\n```\n", "page.md:1: `need=etcd` after ```sh has no meaning")?;
            fails("```toml file=../a\n```\n", "`file=../a` after ```toml has no meaning")?;
            fails("```bash\ntrue\n```\n", "not ```bash")?;
            fails("```sh\n$ true\n```\n", "line 2: a command is written without the prompt")?;
            fails("```text output\na\n```\n", "the command before this output is not run")
        }),
        Test::new("rules::a_broken_link_is_detected", || {
            let text = "# A `b` c\n# A b c\n[x](#a-b-c-1) [x](other.md#there) [x](https://example.org/)\n\n\
                        [x](#b)\n[x](other.md#here)\n<img src=\"no.svg\">\n";
            let folder = tempfile::tempdir()?;
            fs::write(folder.path().join("other.md"), "## There\n")?;
            let page = Page::parse(&folder.path().join("page.md"), "page.md".to_owned(), text);
            let error = links::check(&page).expect_err("three links are broken");
            let lines: Vec<&str> = error.lines().collect();
            let places =
                ["page.md:5: #b: that page", "page.md:6: other.md#here: that", "page.md:7: no.svg: there is no"];
            assert_eq!(lines.len(), places.len(), "{error}");
            assert!(lines.iter().zip(places).all(|(line, place)| line.starts_with(place)), "{error}");
            Ok(())
        }),
    ]
}

fn run(text: &str) -> Result<(), String> {
    shell::run_steps(&Page::parse(Path::new("page.md"), "page.md".to_owned(), text), true)
}

fn passes(text: &str) -> Result<(), Failed> {
    run(text).map_err(Failed::from)
}

fn fails(text: &str, message: &str) -> Result<(), Failed> {
    match run(text) {
        Err(error) if error.contains(message) => Ok(()),
        other => Err(format!("{text}\nshould fail with {message}, but returned {other:?}").into()),
    }
}
