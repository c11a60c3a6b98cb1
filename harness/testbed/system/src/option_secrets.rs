//! Finds the secrets that are written out in command lines, such as the value of `--password`.

use std::collections::BTreeMap;

use super::secrets::url_password;

/// The endings of the options whose values are secrets.
const PASSWORD_OPTIONS: [&str; 4] = ["password", "passwd", "requirepass", "secret-key"];
/// The endings of options that may also choose a method, as `--auth-token simple` does.
const TOKEN_OPTIONS: [&str; 4] = ["secret", "token", "api-key", "apikey"];
/// The beginnings of options that are switches.
const SWITCHES: [&str; 6] = ["no-", "use-", "require-", "allow-", "enable-", "disable-"];
/// Values that are no secrets. The last is the public password of the built-in systems.
const PUBLIC_VALUES: [&str; 4] = ["true", "false", "none", "grudge"];
/// A shorter word of small letters is taken for a method, and not for a token.
const MIN_TOKEN_LETTERS: usize = 12;

const QUOTES: [char; 2] = ['"', '\''];
/// The ending of etcd's option that only tells one cluster from another.
const CLUSTER_NAME: &str = "cluster-token";

/// Returns each secret among these arguments, by the name of a variable that can stand for it.
pub(super) fn find(arguments: &[String]) -> BTreeMap<String, String> {
    let mut secrets = BTreeMap::new();
    add_from(&mut secrets, &arguments.iter().map(String::as_str).collect::<Vec<_>>());

    // An argument that is no option may be the script of a shell.
    for script in arguments.iter().filter(|argument| !argument.starts_with('-')) {
        add_from(&mut secrets, &words_of(script));
    }
    secrets
}

/// Splits a script at the white space outside quotes, and takes those off.
fn words_of(script: &str) -> Vec<&str> {
    let mut quote = None;
    let is_separator = |c: char| {
        if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && QUOTES.contains(&c) {
            quote = Some(c);
        }
        quote.is_none() && (c.is_whitespace() || c == ';')
    };
    script.split(is_separator).filter(|word| !word.is_empty()).map(|word| word.trim_matches(QUOTES)).collect()
}

/// Returns the names and values that a word sets: in the query of a URL, in a connection string, or as a variable.
fn settings_in(word: &str) -> impl Iterator<Item = (&str, &str)> {
    // A whole script is looked at word by word.
    let is_one_word = !word.contains(char::is_whitespace);
    let parts = word.split(['?', '&', ';']).filter(move |part| is_one_word && !part.starts_with('-'));
    parts.filter_map(|part| part.split_once('='))
}

fn add_from(secrets: &mut BTreeMap<String, String>, words: &[&str]) {
    for (at, word) in words.iter().enumerate() {
        if let Some(password) = url_password(word).filter(|password| is_secret_option("password", password)) {
            add(secrets, "password", password);
        }

        for (name, value) in settings_in(word).chain(option(word, words.get(at + 1).copied())) {
            let value = value.trim_matches(QUOTES);
            if is_secret_option(&name.replace(['_', '.'], "-").to_lowercase(), value) {
                add(secrets, name, value);
            }
        }
    }
}

/// Returns the name and the value of `--name=value`, `--name value`, or Java's `-Dname=value`.
fn option<'w>(word: &'w str, next: Option<&'w str>) -> Option<(&'w str, &'w str)> {
    if let Some(property) = word.strip_prefix("-D") {
        return property.split_once('=');
    }

    let option = word.strip_prefix("--")?;
    option.split_once('=').or(Some(option).zip(next))
}

/// Adds a secret unless it is known. Two different values of one option get two variables.
fn add(secrets: &mut BTreeMap<String, String>, option: &str, value: &str) {
    if secrets.values().any(|known| known == value) {
        return;
    }

    let name = option.to_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let mut variable = name.clone();
    let mut number = 1;
    while secrets.contains_key(&variable) {
        number += 1;
        variable = format!("{name}_{number}");
    }

    secrets.insert(variable, value.to_owned());
}

/// Returns true if the value of an option is a secret that is written out. Masking another would hide from the reader
/// what the test needs.
fn is_secret_option(name: &str, value: &str) -> bool {
    let is_switch = SWITCHES.iter().any(|beginning| name.starts_with(beginning));
    let is_public = name.ends_with(CLUSTER_NAME) || PUBLIC_VALUES.contains(&value.to_lowercase().as_str());
    if is_switch || is_public || value.contains('{') || value.starts_with(['-', '$']) {
        return false;
    }

    let ends_with = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    let is_method =
        value.contains(',') || value.len() < MIN_TOKEN_LETTERS && value.chars().all(|c| c.is_ascii_lowercase());
    ends_with(&PASSWORD_OPTIONS) || ends_with(&TOKEN_OPTIONS) && !is_method
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(arguments: &[&str]) -> Vec<String> {
        let arguments: Vec<String> = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        find(&arguments).into_iter().map(|(variable, value)| format!("{variable}={value}")).collect()
    }

    #[test]
    fn a_switch_or_a_method_is_no_secret() {
        for (name, value, is_secret) in [
            ("password", "hunter", true),
            ("api-token", "s3cr3t", true),
            ("auth-token", "simple", false),
            ("require-token", "1234", false),
            ("hash-password", "True", false),
            ("initial-cluster-token", "etcd-cluster-1", false),
            ("password", "{env:A}", false),
            ("password", "$A", false),
        ] {
            assert_eq!(is_secret_option(name, value), is_secret, "--{name} {value}");
        }
    }

    #[test]
    fn a_secret_is_found_in_a_script_a_url_and_a_property() {
        assert_eq!(found(&["sh", "-c", "exec server --password 'hunter2' --port 1"]), ["PASSWORD=hunter2"]);
        assert_eq!(found(&["server", "--db", "postgres://me:hunter2@db/x"]), ["PASSWORD=hunter2"]);
        assert_eq!(found(&["sh", "-c", "server --password='two words'; true"]), ["PASSWORD=two words"]);
        assert_eq!(found(&["server", "jdbc:postgresql://db/x?user=me&password=hunter2"]), ["PASSWORD=hunter2"]);
        assert_eq!(found(&["sh", "-c", "server 'jdbc:sqlserver://db;password=hunter2;a=b' -v"]), ["PASSWORD=hunter2"]);
        assert_eq!(found(&["sh", "-c", "server http://db/?password=hunter2 --port 1"]), ["PASSWORD=hunter2"]);
        assert_eq!(found(&["sh", "-c", "PGPASSWORD=hunter2 psql"]), ["PGPASSWORD=hunter2"]);
        assert_eq!(found(&["java", "-Ddb.password=hunter2"]), ["DB_PASSWORD=hunter2"]);
        assert_eq!(found(&["server", "--password=two words"]), ["PASSWORD=two words"]);
    }

    #[test]
    fn two_values_of_one_option_get_two_variables() {
        let arguments = ["--password", "first1", "--password", "second2", "--password", "first1"];
        assert_eq!(found(&arguments), ["PASSWORD=first1", "PASSWORD_2=second2"]);
    }
}
