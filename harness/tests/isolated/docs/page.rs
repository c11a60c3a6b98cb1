//! A page of Markdown as its tests see it: steps to run in order, links and headings.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};

/// A page of the documentation.
pub struct Page {
    /// Its file.
    pub path: PathBuf,
    /// Its name in messages, relative to the repository.
    pub name: String,
    /// The steps of its code blocks in order, or the error of the first block that breaks a rule.
    pub steps: Result<Vec<Step>, String>,
    /// Each link with its line.
    pub links: Vec<(usize, String)>,
    /// Each span of code in its sentences and tables, with its line.
    pub spans: Vec<(usize, String)>,
    /// Each block of Rust with its line.
    pub rust: Vec<(usize, String)>,
    /// The anchors that a link may name after `#`.
    pub anchors: BTreeSet<String>,
}

/// The meaning of one code block, or of one line of it.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// The commands after this one need these systems or programs, until the next such step.
    Needs(Vec<String>),
    /// A command that runs.
    Run(Command),
    /// A command that is shown only.
    Show(Command),
    /// A file that is written.
    Write { file: String, text: String },
    /// Lines that the last command printed.
    Output { line: usize, text: String },
}

/// A command line.
#[derive(Debug, PartialEq, Eq)]
pub struct Command {
    pub line: usize,
    pub text: String,
    /// The accepted exit codes.
    pub exits: Vec<i32>,
}

/// A fenced code block that is being read.
struct Block {
    /// The line of its opening fence.
    line: usize,
    /// The words after that fence.
    info: String,
    text: String,
}

impl Page {
    pub fn read(root: &Path, path: &Path) -> Result<Page, String> {
        let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let name = path.strip_prefix(root).unwrap_or(path).display().to_string();
        Ok(Page::parse(path, name, &text))
    }

    pub fn parse(path: &Path, name: String, text: &str) -> Page {
        let mut links = Vec::new();
        let mut spans = Vec::new();
        let mut rust = Vec::new();
        let mut anchors = BTreeSet::new();
        let mut headings: HashMap<String, usize> = HashMap::new();
        let mut steps = Ok(Vec::new());
        let mut heading = None;
        let mut block: Option<Block> = None;
        let line_of = |offset: usize| text[..offset].matches('\n').count() + 1;

        for (event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
            let line = line_of(range.start);
            if let Event::Code(code) = &event {
                spans.push((line, code.to_string()));
            }

            match event {
                Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
                Event::End(TagEnd::Heading(_)) => {
                    // GitHub numbers repeated headings from the second one on.
                    let anchor = slug(&heading.take().unwrap_or_default());
                    let earlier = headings.entry(anchor.clone()).or_default();
                    anchors.insert(if *earlier == 0 { anchor } else { format!("{anchor}-{earlier}") });
                    *earlier += 1;
                }
                Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(info))) => {
                    block = Some(Block { line, info: info.to_string(), text: String::new() });
                }
                Event::End(TagEnd::CodeBlock) => {
                    let of_rust = block.as_ref().filter(|block| block.info.starts_with("rust"));
                    rust.extend(of_rust.map(|block| (block.line, block.text.clone())));

                    if let (Some(Block { line, info, text }), Ok(all)) = (block.take(), &mut steps) {
                        let last_command = all.iter().rfind(|step| matches!(step, Step::Run(_) | Step::Show(_)));
                        let runs = matches!(last_command, Some(Step::Run(_)));
                        match steps_of(line, &info, &text) {
                            Ok(more) if !runs && matches!(*more, [Step::Output { .. }]) => {
                                steps = Err(format!("{name}:{line}: the command before this output is not run"));
                            }
                            Ok(more) => all.extend(more),
                            Err(error) => steps = Err(format!("{name}:{line}: {error}")),
                        }
                    }
                }
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    links.push((line, dest_url.to_string()));
                }
                Event::Html(html) | Event::InlineHtml(html) => {
                    let of = |attribute| attributes(&html, attribute);
                    links.extend(["href", "src", "srcset"].into_iter().flat_map(of).map(|link| (line, link)));
                    anchors.extend(["id", "name"].into_iter().flat_map(of));
                }
                Event::Text(part) | Event::Code(part) => {
                    let text = block.as_mut().map(|block| &mut block.text).or(heading.as_mut());
                    if let Some(text) = text {
                        text.push_str(&part);
                    }
                }
                _ => {}
            }
        }

        Page { path: path.to_owned(), name, steps, links, spans, rust, anchors }
    }
}

/// Returns the anchor that GitHub gives to a heading.
fn slug(heading: &str) -> String {
    let kept = heading.trim().chars().filter(|char| char.is_alphanumeric() || matches!(char, ' ' | '-' | '_'));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Returns the values of an attribute in a piece of HTML.
fn attributes(html: &str, name: &str) -> Vec<String> {
    let begin = format!(" {name}=\"");
    let parts = html.split(&begin).skip(1);
    parts.filter_map(|rest| rest.split_once('"')).map(|(value, _)| value.to_owned()).collect()
}

/// Parses a fenced block whose opening fence is on `line`.
fn steps_of(line: usize, info: &str, text: &str) -> Result<Vec<Step>, String> {
    let mut words = info.split_whitespace();
    let language = words.next().unwrap_or_default();
    let mut needs = Vec::new();
    let mut shown = false;
    let mut file = None;
    let mut output = false;

    for word in words {
        match word.split_once('=').unwrap_or((word, "")) {
            ("output", "") => output = true,
            // Another test compares it.
            ("output", _) => {}
            ("file", name) if is_inside(name) => file = Some(name.to_owned()),
            ("needs", names) if language == "sh" && !names.is_empty() => {
                needs = names.split(',').map(str::to_owned).collect();
            }
            ("not-run", reason) if language == "sh" && !reason.is_empty() => shown = true,
            _ => return Err(format!("`{word}` after ```{language} has no meaning (see tests/isolated/docs/mod.rs)")),
        }
    }

    if let Some(file) = file {
        return Ok(vec![Step::Write { file, text: text.to_owned() }]);
    }
    if output {
        return Ok(vec![Step::Output { line, text: text.to_owned() }]);
    }

    match language {
        "sh" => {
            let commands = commands(line + 1, text)?.into_iter().map(if shown { Step::Show } else { Step::Run });
            Ok([Step::Needs(needs)].into_iter().chain(commands).collect())
        }
        "bash" | "console" | "shell" | "shell-session" | "zsh" => {
            Err(format!("commands are in blocks that begin with ```sh, not ```{language}"))
        }
        _ => Ok(Vec::new()),
    }
}

/// Returns true if a relative path stays below its base folder.
fn is_inside(path: &str) -> bool {
    let mut parts = Path::new(path).components().peekable();
    parts.peek().is_some() && parts.all(|part| matches!(part, std::path::Component::Normal(_)))
}

/// Parses the commands of a block that starts on line `first`.
fn commands(first: usize, text: &str) -> Result<Vec<Command>, String> {
    let mut commands = Vec::new();
    let mut begun: Option<(usize, String)> = None;
    for (line, part) in (first..).zip(text.lines()) {
        let (line, whole) = match begun.take() {
            Some((line, before)) => (line, before + "\n" + part),
            None => (line, part.to_owned()),
        };

        if whole.ends_with('\\') {
            begun = Some((line, whole));
            continue;
        }

        let whole = whole.trim().to_owned();
        if whole.starts_with("$ ") {
            return Err(format!("line {line}: a command is written without the prompt `$`"));
        }

        if !whole.is_empty() && !whole.starts_with('#') {
            commands.push(Command { line, exits: exits(&whole)?, text: whole });
        }
    }

    match begun {
        Some((line, _)) => Err(format!("line {line}: its last `\\` continues nothing")),
        None => Ok(commands),
    }
}

/// Parses the exit codes in a trailing comment such as `# exit 1` or `# exit 0 or 2: why`. The default is 0.
fn exits(command: &str) -> Result<Vec<i32>, String> {
    let Some((_, codes)) = command.rsplit_once("# exit ") else { return Ok(vec![0]) };
    let codes = codes.split([':', ',', ';']).next().unwrap_or_default();
    let codes = codes.split(" or ").map(|code| code.trim().parse());
    codes.collect::<Result<_, _>>().map_err(|_| format!("`{command}`: write `# exit 1` or `# exit 0 or 2: why`"))
}
