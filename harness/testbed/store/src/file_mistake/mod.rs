//! Mistakes in the files that people write, in the words of those files.
//!
//! Serde speaks of fields, variants, sequences and structs, and gives a format nothing but the finished sentence. So its
//! few forms of sentences are read here. One that is not among them is passed on as it is.

mod advice;

use toml::de::DeTable;

use self::advice::Place;
use super::bundled::{did_you_mean, similar};
use super::file_kind::{FileKind, Schema};

/// The key and the value of the line at which an error points, as they are written.
#[derive(Clone, Copy)]
struct Written<'t> {
    key: &'t str,
    value: &'t str,
    /// Set if the value can be turned into an example of the right form.
    guesses_example: bool,
}

/// Describes an error in this text of TOML: its line with a mark, what is wrong there, and what to write instead.
pub fn of_toml(error: &toml::de::Error, text: &str) -> String {
    described(error, text, true)
}

impl FileKind {
    /// Describes an error as [`of_toml`] does, and adds what the schema of such a file says about the key.
    pub fn mistake(self, error: &toml::de::Error, text: &str) -> String {
        let file = DeTable::parse(text).ok();
        let place = file.as_ref().zip(error.span()).and_then(|(file, span)| Place::of(file.get_ref(), span.start));
        let Some(place) = place else { return of_toml(error, text) };

        let schema = Schema::of(self);
        let mut lines = Vec::new();

        if error.message().starts_with(UNKNOWN_KEY) {
            lines.push(of_toml(error, text));

            // The nearest spelling is the likeliest remedy, and more would only distract from it.
            if !lines[0].ends_with("?)") {
                lines.extend(place.on_unknown_key(&schema));
            }
        } else if is_about_form(error.message()) {
            let forms = place.forms(&schema);
            lines.push(described(error, text, forms.is_none()));
            lines.extend(forms);
            lines.extend(place.meaning(&schema));
        } else {
            lines.push(of_toml(error, text));
        }
        lines.join("\n")
    }
}

/// Returns true if serde has refused a value for its type, and not for what it says.
fn is_about_form(message: &str) -> bool {
    ["invalid type: ", "invalid length ", "wanted ", "data did not match"].iter().any(|it| message.starts_with(it))
}

fn described(error: &toml::de::Error, text: &str, guesses_example: bool) -> String {
    let mut error = error.clone();
    error.set_input(Some(text));

    let (before, value) = error.span().and_then(|span| text.get(..span.start).zip(text.get(span))).unwrap_or_default();
    let key = before.trim_end().strip_suffix('=').and_then(|line| line.trim_end().rsplit([' ', '\n', '{', ',']).next());
    let mut sentence = reworded(error.message(), key.map(|key| Written { key, value, guesses_example }));

    // It is easy to forget that a table has no end.
    let begins_line = before.trim_end_matches([' ', '\t']).ends_with('\n');
    let table = before.lines().map(str::trim).rfind(|line| line.starts_with('[')).filter(|_| begins_line);
    if let Some(table) = table.filter(|_| error.message().starts_with(UNKNOWN_KEY) && !sentence.ends_with("?)")) {
        sentence += &format!("\nthis line belongs to {table}, as all do until the next table");
    }

    if key.is_none() && error.message().ends_with("expected a sequence") && value.starts_with('[') {
        let header = value.lines().next().unwrap_or_default().trim();
        sentence = format!("there can be several of this table, so each begins with [{header}]");
    }

    if let Some(name) = value.strip_prefix("[[").and_then(|rest| rest.split("]]").next())
        && is_about_form(error.message())
    {
        sentence += &format!("\n[[{name}]] begins an entry of a list; a single table begins with [{name}]");
    }

    // Only a delimiter can follow the end of a text.
    let next = text.get(before.len()..).and_then(|rest| rest.chars().next());
    if before.ends_with('"') && next.is_some_and(|next| !next.is_whitespace() && !"\",]}#=".contains(next)) {
        sentence += "\nthe quotation mark before it ends a text: put a text that has such marks between single quotes";
    }

    let whole = error.to_string().replacen("TOML parse error at ", "", 1);
    match whole.rsplit_once(error.message()) {
        Some((place, rest)) => format!("{place}{sentence}{}", rest.trim_end()),
        None => whole,
    }
}

/// Rewords a message of serde whose place is not known.
pub fn in_plain_words(message: &str) -> String {
    reworded(message, None)
}

/// Returns the key of which a message of serde says that it is unknown.
#[must_use]
pub fn unknown_key(message: &str) -> Option<&str> {
    message.strip_prefix(UNKNOWN_KEY)?.split('`').next()
}

const UNKNOWN_KEY: &str = "unknown field `";

fn reworded(message: &str, written: Option<Written<'_>>) -> String {
    if let Some((key, (_, known))) = unknown_key(message).zip(message.split_once("`, ")) {
        return format!("unknown key `{key}`{}", alternatives(key, known, "the keys here are"));
    }
    if let Some((word, known)) = message.strip_prefix("unknown variant `").and_then(|rest| rest.split_once("`, ")) {
        return format!("unknown word `{word}`{}", alternatives(word, known, "the choices are"));
    }
    if let Some(key) = message.strip_prefix("missing field ") {
        return format!("the key {key} is missing");
    }
    if let Some(key) = message.strip_prefix("duplicate field ") {
        return format!("the key {key} is given twice");
    }
    if message.starts_with("data did not match any variant") {
        return "this value has none of the forms that its key can have; the manual lists them".to_owned();
    }
    if message.starts_with("wanted exactly 1 element") {
        return "this table must have exactly one key".to_owned();
    }

    let is_mismatch = ["invalid type: ", "invalid value: ", "invalid length "].iter().any(|it| message.starts_with(it));
    let expected = match message.rsplit_once(", expected ") {
        Some((_, expected)) if is_mismatch => expected,
        _ if message.starts_with("wanted string or table") => {
            r#"a word in quotes such as "one" or "leader", or a table"#
        }
        // The library for durations explains its grammar.
        _ if message.contains("failed to parse") && message.contains("duration") => "a duration string",
        _ => return message.to_owned(),
    };

    let subject = written.map_or_else(|| "this".to_owned(), |written| format!("`{}`", written.key));
    let Form { description, example } = Form::of(expected, written.map_or("", |written| written.value));
    match written.filter(|written| written.guesses_example).zip(example) {
        Some((written, example)) => format!("{subject} must be {description}, as in: {} = {example}", written.key),
        None => format!("{subject} must be {description}"),
    }
}

/// Suggests the nearest of the names that serde has listed in backticks, or else lists all.
fn alternatives(wrong: &str, listed: &str, introduction: &str) -> String {
    let known: Vec<&str> = listed.split('`').skip(1).step_by(2).collect();

    let usual_spelling = wrong.to_lowercase().replace('_', "-");
    let mut near = similar(&usual_spelling, known.iter().copied());
    near.extend(known.iter().filter(|name| name.len() > 2 && usual_spelling.starts_with(**name)));

    match near.into_iter().min_by_key(|name| strsim::damerau_levenshtein(&usual_spelling, name)) {
        Some(nearest) => did_you_mean(&[nearest]),
        None if known.is_empty() => String::new(),
        None => format!("; {introduction} {}", known.join(", ")),
    }
}

/// What a value has to be.
struct Form {
    description: String,
    /// The wrong value in that form, as far as that can be guessed.
    example: Option<String>,
}

impl Form {
    fn of(expected: &str, value: &str) -> Form {
        let form = |description: &str, example| Form { description: description.to_owned(), example };
        let bare =
            ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(value);
        let is_number = bare.parse::<u32>().is_ok();
        let is_scalar = !value.starts_with(['[', '{']) && !value.contains('\n');

        match expected {
            "a sequence" => form("a list", is_scalar.then(|| as_list(bare))),
            "a string" | "path string" => form("a text in quotes", is_scalar.then(|| format!("{bare:?}"))),
            "a boolean" => form("true or false, without quotes", None),
            "f32" | "f64" => form("a number", None),
            "u8" => form("a whole number from 0 to 255", None),
            "u16" => form("a whole number from 0 to 65535", bare.parse::<u16>().is_ok().then(|| bare.to_owned())),
            "u32" | "u64" | "usize" => form("a whole number that is not negative", is_number.then(|| bare.to_owned())),
            "i32" | "i64" => form("a whole number", is_number.then(|| bare.to_owned())),
            _ if expected.ends_with("duration string") => {
                form("a duration with its unit", Some(format!("\"{}s\"", if is_number { bare } else { "10" })))
            }
            _ if expected == "a map" || expected.starts_with("struct ") => form("a table of keys and values", None),
            _ if expected.starts_with("enum ") || expected.ends_with(" identifier") => form("a word in quotes", None),
            _ => form(expected, None),
        }
    }
}

/// Writes a text as a list of its parts between commas, or else of its words.
fn as_list(text: &str) -> String {
    // Only a shell can split these as they are meant.
    if text.contains(['\'', '"', '|', '&', '>', '$']) {
        return toml::Value::from(vec!["sh", "-c", text]).to_string();
    }

    let is_enumeration = text.split(',').all(|part| !part.trim().contains(' '));
    let parts = text.split(if is_enumeration { ',' } else { ' ' }).map(str::trim).filter(|part| !part.is_empty());
    toml::Value::from(parts.collect::<Vec<_>>()).to_string()
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, Deserialize)]
    #[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
    struct File {
        client_port: u16,
        command: Vec<String>,
        time: jiff::SignedDuration,
        inner: Option<Box<File>>,
        role: Option<Role>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum Role {
        Leader,
        Follower,
    }

    #[test]
    fn each_mistake_ends_with_its_remedy() {
        let table = [
            ("client_port = 1", "unknown key `client_port` (did you mean `client-port`?)"),
            ("colour = 1", "unknown key `colour`; the keys here are client-port, command, time, inner, role"),
            ("[inner]\nnodes = 3", "belongs to [inner], as all do until the next table"),
            (r#"command = "{"a": 1}""#, "between single quotes"),
            ("[command]", "each begins with [[command]]"),
            ("command = \"a 'b c'\"", r#"command = ["sh", "-c", "a 'b c'"]"#),
            ("client-port = '80'", "`client-port` must be a whole number from 0 to 65535, as in: client-port = 80"),
            ("command = 'python3 kv.py'", r#"`command` must be a list, as in: command = ["python3", "kv.py"]"#),
            ("inner = { time = 7 }", r#"`time` must be a duration with its unit, as in: time = "7s""#),
            ("time = 'soon'", r#"`time` must be a duration with its unit, as in: time = "10s""#),
            ("inner = 1", "`inner` must be a table of keys and values"),
            ("role = 'leeder'", "unknown word `leeder` (did you mean `leader`?)"),
        ];

        for (text, ending) in table {
            let message = of_toml(&toml::from_str::<File>(text).expect_err(text), text);
            assert!(message.starts_with("line ") && message.ends_with(ending), "{message}");
        }
    }

    #[test]
    fn the_schema_says_where_a_key_belongs_and_what_it_is_called() {
        let table = [
            (FileKind::Test, "duration = '5s'", "perhaps `time`: Duration of the main phase."),
            (FileKind::System, "[system]\nname = 'kv'", "write `name` without `system` around"),
            (FileKind::System, "not_leader = []", "`not-leader` can stand in `http = {"),
        ];

        for (kind, text, advice) in table {
            let message = kind.mistake(&toml::from_str::<File>(text).expect_err(text), text);
            assert!(message.contains(advice), "{message}");
        }
    }

    #[test]
    fn a_list_of_tables_is_sketched_and_not_guessed() {
        type Tables = std::collections::BTreeMap<String, Vec<File>>;

        let text = "needs = 'kvd'";
        let message = FileKind::System.mistake(&toml::from_str::<Tables>(text).expect_err(text), text);
        assert!(message.contains("must be a list\n`needs` is written as [{ file = …, install = … }]"), "{message}");
    }
}
