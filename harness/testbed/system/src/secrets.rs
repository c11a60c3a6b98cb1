//! Secrets such as passwords, which a run uses but never writes.
//!
//! `{env:NAME}` in a system file is the value of that environment variable. A value of `environment` or `headers`
//! that looks like a secret is moved to memory when the file is read and replaced by `{env:NAME}`, so it does not
//! appear in test.toml, results.json or reports. The same value is then replaced in the other texts of the nodes, and
//! in the lines that are copied from their logs.

use std::collections::BTreeMap;
use std::{env, fmt, iter, mem};

use grudge_clients::Leader;
use grudge_clients::StateQuery;
use grudge_clients::http::{Call, HttpBinding, RequestLine};

use super::node_context::{Substitute, substitute_plain};
use super::texts::NodeTexts;
use super::{SecretMask, System, SystemError, compose, parameter, shell};

/// Parts of the names of variables and headers that hold secrets, without separators.
const SECRET_WORDS: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "credential",
    "apikey",
    "accesskey",
    "privatekey",
    "authorization",
    "cookie",
];
/// Suffixes of names that hold only the location of a secret.
const LOCATION_SUFFIXES: &[&str] = &["file", "path", "dir", "folder"];

/// Secrets of a system file, by variable name.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets(BTreeMap<String, String>);

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Secrets {
    /// Keeps a secret and replaces it by a placeholder.
    pub(super) fn take(&mut self, name: &str, value: &mut String) {
        let name: String =
            name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' }).collect();

        // Two requests may have different values of one header.
        let mut names = iter::once(name.clone()).chain((2..).map(|number| format!("{name}_{number}")));
        let free = |name: &String| self.0.get(name).is_none_or(|kept| kept == value);
        let name = names.find(free).expect("there are more numbers than values");

        let text = format!("{{env:{name}}}");
        self.0.insert(name, mem::replace(value, text));
    }

    fn value(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned().or_else(|| env::var(name).ok())
    }

    /// Returns all variables with their values, for processes that read the same test file.
    #[must_use]
    pub fn variables(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Returns every variable placeholder in a text, with its value.
    pub(super) fn variables_in(&self, text: &str) -> Vec<(String, Option<String>)> {
        let names = text.match_indices("{env:").filter_map(|(at, start)| {
            let name = text[at + start.len()..].split_once('}')?.0;
            (!name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')).then_some(name)
        });
        names.map(|name| (format!("{{env:{name}}}"), self.value(name))).collect()
    }

    /// Replaces the variable placeholders in a text.
    pub(super) fn fill(&self, text: &str, substitute: Substitute) -> String {
        let variables = self.variables_in(text).into_iter();
        variables.fold(text.to_owned(), |text, (name, value)| substitute(&text, &name, &value.unwrap_or_default()))
    }
}

/// Returns true if a value is a secret. Locations and values that begin with a placeholder are not.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let name: String = name.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase();

    // `PWD` alone is the working directory.
    let is_named = SECRET_WORDS.iter().any(|word| name.contains(word)) || (name.ends_with("pwd") && name != "pwd");
    let is_location = LOCATION_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));

    if !is_written_out(value) {
        return false;
    }
    url_password(value).is_some() || (is_named && !is_location && !value.starts_with('{'))
}

/// Returns true unless a value is empty, or comes from a variable or a parameter.
fn is_written_out(value: &str) -> bool {
    !value.is_empty() && !value.contains("{env:") && !value.contains(parameter::OPENING)
}

/// Returns the password of a URL in a value, such as `postgres://me:secret@host/`.
pub(super) fn url_password(value: &str) -> Option<&str> {
    value.split("://").skip(1).find_map(|rest| {
        // The login ends at the last `@` of the authority, since a password may contain one.
        let (login, _) = rest.split(['/', '?', '#']).next()?.rsplit_once('@')?;
        let (_, password) = login.split_once(':')?;
        (!password.is_empty()).then_some(password)
    })
}

/// Returns the part of a secret that may also stand alone: the password of a URL, or the token of an authorization.
fn inner_secret(value: &str) -> Option<&str> {
    let token = || ["Bearer ", "Basic ", "Token "].into_iter().find_map(|scheme| value.strip_prefix(scheme));
    url_password(value).or_else(token).filter(|inner| !inner.contains('{'))
}

impl System {
    /// Moves secrets out of the texts that are written to files.
    pub(super) fn hide_secrets(&mut self) {
        let mut secrets = mem::take(&mut self.secrets);
        let mut hide = |table: &mut BTreeMap<String, String>| {
            for (name, value) in table.iter_mut().filter(|(name, value)| is_secret(name, value)) {
                secrets.take(name, value);
            }
        };
        self.environments_mut().for_each(&mut hide);
        self.change_requests(|call| hide(&mut call.headers));
        self.secrets = secrets;

        let password = self.login.as_mut().and_then(|login| login.password.as_mut());
        if let Some(password) = password.filter(|password| is_written_out(password)) {
            self.secrets.take("GRUDGE_PASSWORD", password);
        }

        self.hide_repeated_secrets();
    }

    /// Takes the secrets that a recorded description lacks from its Compose file. They have got the names of their
    /// variables from Grudge, so the user could hardly set them.
    pub(super) fn recall_secrets(&mut self) {
        let file = self.source.as_ref().map(|source| source.path()).filter(|file| compose::is_compose_file(file));
        if let Some(file) = file
            && self.variables().iter().any(|(_, value)| value.is_none())
            && let Ok(original) = System::read(&file)
        {
            self.secrets.0.extend(original.secrets.0);
        }
    }

    /// Replaces secrets where they stand a second time, as a password does in the command of the server that wants it.
    fn hide_repeated_secrets(&mut self) {
        for (name, value) in self.secrets.0.clone() {
            if let Some(inner) = inner_secret(&value) {
                self.secrets.take(&format!("{name}_SECRET"), &mut inner.to_owned());
            }
        }

        let mut mask = SecretMask::default();
        for (name, value) in &self.secrets.0 {
            mask.add(value, &format!("{{env:{name}}}"));
        }

        self.change_requests(|call| change_texts(call, |text| mask.apply_to_template(text)));

        let secrets = self.secrets.clone();
        let NodeTexts { commands, others: mut texts } = self.texts_mut();
        for command in commands {
            let script = shell::script(command);

            // A program keeps its name, although a password may be the same word.
            for (index, text) in command.iter_mut().enumerate().skip(1) {
                // In a script, a value is filled in with quotes. They could change its meaning, as in a here-document.
                let fill = |text: &str| secrets.fill(text, shell::substitute);
                if script != Some(index) || fill(&mask.apply_to_template(text)) == fill(text) {
                    texts.push(text);
                }
            }
        }

        for text in texts {
            *text = mask.apply_to_template(text);
        }
    }

    /// Returns the requests of `[http]`, `[leader]` and `[state]`.
    pub(super) fn requests(&self) -> Vec<Call> {
        let of_http = self.http.iter().flat_map(|api| [Some(&api.read), Some(&api.write), api.cas.as_ref()]);
        let of_questions =
            [self.leader.as_ref().and_then(Leader::call), self.state.as_ref().and_then(StateQuery::call)];
        of_http.flatten().cloned().chain(of_questions.into_iter().flatten()).collect()
    }

    /// Changes each of those requests.
    pub(super) fn change_requests(&mut self, mut change: impl FnMut(&mut Call)) {
        self.http.iter_mut().flat_map(calls).for_each(&mut change);
        self.leader.iter_mut().for_each(|leader| leader.change_call(&mut change));
        self.state.iter_mut().for_each(|state| state.change_call(&mut change));
    }

    /// Returns the mask for what its nodes print.
    pub fn log_mask(&self) -> SecretMask {
        let mut mask = SecretMask::default();
        for (placeholder, value) in self.variables() {
            let value = value.unwrap_or_default();

            // Logs are copied line by line, and a node gets a URL with its placeholders filled in.
            for part in value.lines().chain(inner_secret(&value)) {
                mask.add(part, &placeholder);
            }
        }

        mask
    }

    /// Returns the placeholder of each environment variable in its texts, with its value.
    fn variables(&self) -> Vec<(String, Option<String>)> {
        self.all_texts().iter().flat_map(|text| self.secrets.variables_in(text)).collect()
    }

    /// Checks that every environment variable in its texts is set, that their values fit into its requests, and that its
    /// certificates can be read.
    ///
    /// # Errors
    /// One of them is missing.
    pub fn check_credentials(&self) -> Result<(), SystemError> {
        self.tls.iter().try_for_each(|tls| tls.check()).map_err(|cause| self.unusable(cause))?;

        for line in self.requests().iter().map(|call| call.request.to_string()) {
            if self.values().fill(&line, substitute_plain).parse::<RequestLine>().is_err() {
                return Err(self.unusable(format!("a value does not fit into the request `{line}`: percent-encode it")));
            }
        }

        match self.variables().into_iter().find(|(_, value)| value.is_none()) {
            Some((variable, _)) => Err(SystemError::Variable { system: self.name.clone(), variable }),
            None => Ok(()),
        }
    }
}

/// Returns the texts of a request that may hold secrets.
pub(super) fn texts_of(call: &Call) -> impl Iterator<Item = String> {
    let values = call.headers.values().chain(call.form.values()).chain([&call.body]);
    values.cloned().chain([call.request.to_string()])
}

/// Changes those texts. A request line that would become invalid stays as it is.
pub(super) fn change_texts(call: &mut Call, change: impl Fn(&str) -> String) {
    for text in call.headers.values_mut().chain(call.form.values_mut()).chain([&mut call.body]) {
        *text = change(text);
    }
    if let Ok(request) = change(&call.request.to_string()).parse() {
        call.request = request;
    }
}

pub(super) fn calls(api: &mut HttpBinding) -> impl Iterator<Item = &mut Call> {
    [Some(&mut api.read), Some(&mut api.write), api.cas.as_mut()].into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::system;

    #[test]
    fn secrets_are_recognised_by_name_or_url() {
        let table = [
            ("DB_PASSWORD", "hunter2", true),
            ("MYSQL_PWD", "x", true),
            ("PWD", "/home", false),
            ("X-Api-Key", "k", true),
            ("TOKEN_FILE", "/run/token", false),
            ("TOKEN", "{seed}", false),
            ("TOKEN", "{env:MINE}", false),
            ("PASSWORD", "", false),
            ("DATABASE_URL", "postgres://me:pw@{ip}/db", true),
            ("DATABASE_URL", "postgres://me@{ip}:5432/db", false),
            ("PEERS", "http://10.42.0.1:80,http://10.42.0.2:80", false),
            ("Content-Type", "application/json", false),
        ];

        for (name, value, secret) in table {
            assert_eq!(is_secret(name, value), secret, "{name}: {value}");
        }
    }

    #[test]
    fn a_repeated_secret_is_hidden_unless_that_changes_a_script() {
        let mut described = system(
            r#"environment = { DB_PASSWORD = 's3cret!' }
            init = ['db', '-ps3cret!']
            join = ['sh', '-c', "db -p's3cret!'"]
            setup = ['sh', '-c', "db <<END\ns3cret!\nEND"]"#,
        );

        described.hide_secrets();
        assert_eq!(described.init[1], "-p{env:DB_PASSWORD}");
        assert_eq!(described.join[2], "db -p'{env:DB_PASSWORD}'");
        assert_eq!(described.setup[2], "db <<END\ns3cret!\nEND");
    }

    #[test]
    fn a_secret_is_hidden_in_the_commands_that_run_outside_the_nodes() {
        let mut described = system(
            "environment = { DB_PASSWORD = 'hunter2' }\nversion = ['db', '-phunter2']\n\
             client = ['sh', '-c', 'db -p hunter2']\nleader = { command = ['role', 'hunter2'], is = 1 }",
        );
        described.hide_secrets();

        let written = toml::to_string(&described).expect("a system serialises");
        assert!(!written.contains("hunter2"), "{written}");
        assert_eq!(described.values().outside_command(&described.version), ["db", "-phunter2"]);
        assert_eq!(described.clients().leader_query().expect("it has one").command, ["role", "hunter2"]);
    }

    #[test]
    fn the_password_of_a_url_is_hidden_in_commands_and_requests() {
        let mut described = system(
            "environment = { URL = 'db://me:hunter2@{ip}' }\ninit = ['db', 'hunter2']\n\
             http.read = { request = 'GET /{key}?p=hunter2' }\n\
             http.write = { request = 'PUT /{key}', body = 'hunter2 {value}' }",
        );
        described.hide_secrets();

        let written = toml::to_string(&described).expect("a system serialises");
        assert!(!written.contains("hunter2"), "{written}");

        let api = described.clients().http_api().expect("it speaks HTTP");
        assert_eq!([api.read.request.to_string(), api.write.body], ["GET /{key}?p=hunter2", "hunter2 {value}"]);
    }

    #[test]
    fn a_secret_is_used_and_not_written_down() {
        let mut described = system(
            "environment = { DB_PASSWORD = 'hunter2', ID = '{id}' }\n\
             http.read = { request = 'GET /{key}', headers = { Authorization = 'Bearer one' } }\n\
             http.write = { request = 'PUT /{key}/{value}', headers = { Authorization = 'Bearer two' } }",
        );

        described.hide_secrets();
        let written = toml::to_string(&described).expect("a system serialises");
        for secret in ["hunter2", "Bearer"] {
            assert!(!written.contains(secret) && !format!("{described:?}").contains(secret), "{written}");
        }

        assert!(written.contains("{env:DB_PASSWORD}") && written.contains("{env:AUTHORIZATION_2}"), "{written}");
        let api = described.clients().http_api().expect("it speaks HTTP");
        let headers = [api.read, api.write].map(|call| call.headers["Authorization"].clone());
        assert_eq!(headers, ["Bearer one", "Bearer two"]);
        assert_eq!(described.check_credentials(), Ok(()));

        let again: System = toml::from_str(&written).expect("it was written");
        let error = again.check_credentials().expect_err("the values are gone").to_string();
        assert!(error.contains("`{env:DB_PASSWORD}`"), "{error}");
    }
}
