//! Runs a page's commands in one shell, as a reader would type them.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use grudge::system::System;
use grudge_testing::generated::{REWRITE, is_rewriting};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::output::rewritten;
use super::page::{self, Page, Step};
use crate::support::binary;
use crate::support::shown_output::{Numbers, first_missing};

/// A command that takes longer fails the page.
const TIMEOUT: Duration = Duration::from_secs(180);

/// A command that takes longer is printed with its time.
const SLOW: Duration = Duration::from_secs(5);

/// Runs the page's steps in order. Returns the first failure, with its line and the command's output.
pub fn run_page(page: &Page) -> Result<(), String> {
    if is_rewriting() {
        return rewrite(page);
    }

    let runs = page.steps.iter().flatten().any(|step| matches!(step, Step::Run(_)));
    let turn = if runs { binary::turn(&page.name) } else { None };
    run_steps(page, turn.is_some())
}

/// Runs the page's steps, but skips its commands unless this machine can start `clusters`.
pub fn run_steps(page: &Page, clusters: bool) -> Result<(), String> {
    let steps = page.steps.as_ref().map_err(Clone::clone)?;
    let mut shell = Shell::start();
    let mut last = None;
    let mut skipping = false;

    for step in steps {
        match step {
            Step::Needs(names) => {
                let missing = names.iter().find_map(|name| Some((name, missing(name)?)));
                skipping = missing.is_some();
                if let Some((name, reason)) = missing {
                    grudge_testing::skip(name.split(':').next().unwrap_or(name), format!("{}: {reason}", page.name));
                }
            }
            Step::Write { file, text } => shell.write(file, text),
            Step::Show(command) => {
                check_options(command).map_err(|error| format!("{}:{}: {error}", page.name, command.line))?
            }
            Step::Run(_) if !clusters || skipping => last = None,
            Step::Run(command) => {
                let begin = Instant::now();
                let result = shell.run(&command.text);

                if begin.elapsed() > SLOW {
                    let line = command.line;
                    let seconds = begin.elapsed().as_secs();
                    anstream::eprintln!("{}:{line}: {seconds} s: {}", page.name, command.text);
                }

                if !result.code.is_some_and(|code| command.exits.contains(&code)) {
                    return Err(format!("{}:{}: {}", page.name, command.line, result.failure(command)));
                }
                last = Some((result, Numbers::of(&command.text)));
            }
            Step::Output { line, text } => {
                let Some((result, numbers)) = &last else { continue };
                if let Some(missing) = first_missing(text, &result.stdout, *numbers) {
                    let advice = format!("With {REWRITE}=1, this test writes the new numbers into the page.");
                    let advice = if *numbers == Numbers::Exact { advice.as_str() } else { "" };
                    return Err(result.lacks(missing, page, *line) + advice);
                }
            }
        }
    }

    Ok(())
}

/// Runs the simulations whose output the page shows, and writes that output into its file.
pub fn rewrite(page: &Page) -> Result<(), String> {
    let steps = page.steps.as_ref().map_err(Clone::clone)?;
    let old = fs::read_to_string(&page.path).map_err(|error| format!("{}: {error}", page.name))?;
    let mut lines: Vec<String> = old.split_inclusive('\n').map(str::to_owned).collect();
    let mut shell = Shell::start();
    let mut simulation = None;

    for step in steps {
        match step {
            Step::Write { file, text } => shell.write(file, text),
            Step::Run(command) => simulation = Some(command).filter(|it| Numbers::of(&it.text) == Numbers::Exact),
            Step::Output { line, text } => {
                let Some(command) = simulation else { continue };
                let result = shell.run(&command.text);
                if !result.code.is_some_and(|code| command.exits.contains(&code)) {
                    return Err(format!("{}:{}: {}", page.name, command.line, result.failure(command)));
                }

                // The lines of the block are emptied and not removed, so that later blocks keep their numbers.
                let new = rewritten(text, &result.stdout).map_err(|missing| result.lacks(missing, page, *line))?;
                lines[*line..*line + text.lines().count()].fill(String::new());
                lines[*line - 1] += &new;
            }
            Step::Needs(_) | Step::Show(_) => {}
        }
    }

    let new = lines.concat();
    if new == old { Ok(()) } else { fs::write(&page.path, new).map_err(|error| format!("{}: {error}", page.name)) }
}

/// Returns the reason why a system, a program or a Python module is unavailable, if it is.
fn missing(name: &str) -> Option<String> {
    if let Some(module) = name.strip_prefix("python:") {
        return grudge_testing::missing_python_module(module);
    }
    if let Ok(system) = System::named(name) {
        return system.installation().check().err().map(|error| error.to_string());
    }

    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|folder| folder.join(name).is_file());
    (!found).then(|| format!("{name} is not installed"))
}

/// Checks the `grudge` commands of a line that does not run.
fn check_options(command: &page::Command) -> Result<(), String> {
    let words = shlex::split(&command.text.replace("\\\n", " "))
        .ok_or_else(|| format!("a quote is not closed: {}", command.text))?;
    let ends = |word: &String| word.contains(['|', '&', ';', '<', '>']);
    for part in words.split(ends) {
        let Some(begin) = part.iter().position(|word| word == "grudge") else { continue };
        let is_prefix = |word: &String| word == "sudo" || word == "time" || word.contains('=');
        if !part[..begin].iter().all(is_prefix) {
            continue;
        }
        if let Err(error) = grudge::cli::command().try_get_matches_from(&part[begin..])
            && error.use_stderr()
        {
            return Err(error.to_string());
        }
    }

    Ok(())
}

/// A shell in a folder of its own, with `grudge` on its `PATH`.
struct Shell {
    folder: TempDir,
    bash: Child,
    input: ChildStdin,
    codes: Receiver<i32>,
}

/// A command that has ended, or was stopped because it took too long.
struct CommandResult {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl CommandResult {
    fn lacks(&self, missing: &str, page: &Page, line: usize) -> String {
        format!("{}:{line}: the output lacks the line\n{missing}\nIt is\n{}", page.name, self.stdout)
    }

    fn failure(&self, command: &page::Command) -> String {
        let ended = match self.code {
            Some(code) => format!("ended with exit code {code}, not {:?}", command.exits),
            None => format!("did not end within {TIMEOUT:?}, or ended the shell"),
        };
        let CommandResult { stdout, stderr, .. } = self;
        format!("{ended}: {}\n--- standard output\n{stdout}--- standard error\n{stderr}", command.text)
    }
}

impl Shell {
    fn start() -> Shell {
        let folder = tempfile::tempdir().expect("a temporary folder");
        for name in ["bin", "page"] {
            fs::create_dir(folder.path().join(name)).expect("the folder can be written");
        }

        symlink(env!("CARGO_BIN_EXE_grudge"), folder.path().join("bin/grudge")).expect("the folder can be written");
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path = [folder.path().join("bin")].into_iter().chain(std::env::split_paths(&path));
        let path = std::env::join_paths(path).expect("these paths were joined before");

        let mut bash = Command::new("bash");
        bash.current_dir(folder.path().join("page")).env("PATH", path).process_group(0);

        // These stand for the installed package of Python.
        bash.env("PYTHONPATH", super::root().join("harness/python"));
        bash.env("PYTEST_PLUGINS", "grudge.pytest_plugin").env("PYTHONDONTWRITEBYTECODE", "1");

        let mut bash = bash.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("bash is installed");
        let input = bash.stdin.take().expect("the stream is piped");
        let replies = BufReader::new(bash.stdout.take().expect("the stream is piped"));
        let (send, codes) = channel();

        std::thread::spawn(move || {
            let codes = replies.lines().map_while(Result::ok).map_while(|line| line.parse::<i32>().ok());
            codes.map_while(|code| send.send(code).ok()).for_each(drop);
        });
        Shell { folder, bash, input, codes }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.file("page").join(file);
        fs::create_dir_all(path.parent().expect("it has a folder")).expect("the folder can be written");
        fs::write(path, text).expect("the folder can be written");
    }

    /// Runs a command to its end. It may change the shell's folder and variables for those after it.
    fn run(&mut self, command: &str) -> CommandResult {
        let stdout = self.file("stdout");
        let stderr = self.file("stderr");
        let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
        let file = |path: &Path| quoted(path.to_str().expect("temporary paths are text"));
        let line = format!("eval {} </dev/null >{} 2>{}; echo $?\n", quoted(command), file(&stdout), file(&stderr));

        // The write fails if an earlier command has ended the shell. The missing exit code reports that.
        let _ = self.input.write_all(line.as_bytes());
        let code = self.codes.recv_timeout(TIMEOUT).ok();
        let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        CommandResult { code, stdout: read(stdout), stderr: read(stderr) }
    }
}

impl Drop for Shell {
    /// Kills whatever the page has left running.
    fn drop(&mut self) {
        let group = Pid::from_raw(i32::try_from(self.bash.id()).expect("process numbers are small"));
        let _ = killpg(group, Signal::SIGKILL);
        let _ = self.bash.wait();
    }
}
