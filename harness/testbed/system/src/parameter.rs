//! Parameters: the settings of a system that a test can choose. `{set:NAME}` in a text becomes the value of one.

use std::collections::BTreeMap;
use std::fmt;

use grudge_store::{bundled, json};
use serde::{Deserialize, Serialize};

use super::node_context::Substitute;
use super::{Mistake, System, SystemError};

/// The beginning of a parameter's placeholder.
pub(super) const OPENING: &str = "{set:";

/// The keys with texts in which no parameter is replaced. The last ones have texts of both kinds.
const KEYS_WITHOUT_PARAMETERS: &[&str] = &[
    "image",
    "shared-folders",
    "user",
    "needs",
    "tls",
    "settings",
    "each-bug",
    "join-peers",
    "membership",
    "fatal-lines",
    "harmless-lines",
    "releases",
    "login",
    "leader",
    "state",
    "http",
];

/// Values of parameters, by name.
pub type ParameterValues = BTreeMap<String, ParameterValue>;

/// The value of a parameter. A file may write it as a number or a boolean, too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "WrittenValue"))]
#[serde(from = "WrittenValue")]
pub struct ParameterValue(pub String);

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "the value of a parameter is a text, a whole number, true or false")]
enum WrittenValue {
    Text(String),
    Number(i64),
    Boolean(bool),
}

impl From<WrittenValue> for ParameterValue {
    fn from(written: WrittenValue) -> ParameterValue {
        ParameterValue(match written {
            WrittenValue::Text(text) => text,
            WrittenValue::Number(number) => number.to_string(),
            WrittenValue::Boolean(boolean) => boolean.to_string(),
        })
    }
}

impl fmt::Display for ParameterValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An entry of the table `[parameters]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, expecting = "a parameter, such as { default = \"on\", values = [\"on\", \"off\"] }")]
pub struct Parameter {
    /// The value if none is chosen. Required.
    ///
    /// A release may have another default.
    pub default: ParameterValue,
    /// The allowed values (default: any).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<ParameterValue>,
    /// The values that a search tries beside the default, unless `--set` chooses one (default: all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explore: Option<Vec<ParameterValue>>,
    /// One line for `grudge list parameters`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// The chosen value, which Grudge fills in.
    ///
    /// A test, or a file with `like`, chooses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<ParameterValue>,
}

impl Parameter {
    /// Returns all values that it mentions.
    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut ParameterValue> {
        self.values
            .iter_mut()
            .chain(self.explore.iter_mut().flatten())
            .chain([&mut self.default])
            .chain(&mut self.value)
    }

    /// Lists the values that are allowed, for a message.
    pub fn allowed(&self) -> String {
        self.values.iter().map(|value| format!("`{value}`")).collect::<Vec<_>>().join(", ")
    }
}

pub(super) fn placeholder(name: &str) -> String {
    format!("{OPENING}{name}}}")
}

/// The parameters of a system in its chosen release.
#[derive(Clone, Copy)]
pub struct Parameters<'a> {
    declared: &'a BTreeMap<String, Parameter>,
    /// The defaults that differ in that release.
    of_release: Option<&'a ParameterValues>,
}

impl<'a> Parameters<'a> {
    pub(super) fn of(system: &'a System) -> Parameters<'a> {
        let of_release = system.releases().chosen_source().map(|source| &source.parameters);
        Parameters { declared: &system.parameters, of_release }
    }

    /// Returns the value of each.
    #[must_use]
    pub fn values(self) -> ParameterValues {
        let mut values = ParameterValues::new();
        for (name, parameter) in self.declared {
            let usual = self.of_release.and_then(|defaults| defaults.get(name)).unwrap_or(&parameter.default);
            values.insert(name.clone(), parameter.value.as_ref().unwrap_or(usual).clone());
        }
        values
    }

    /// Replaces their placeholders in a text.
    pub(super) fn fill(self, text: &str, substitute: Substitute) -> String {
        let mut text = text.to_owned();
        for (name, value) in self.values() {
            text = substitute(&text, &placeholder(&name), &value.0);
        }
        text
    }

    fn check_value(self, name: &str, value: &ParameterValue) -> Result<(), String> {
        let parameter = self.get(name)?;
        if value.0.contains(OPENING) {
            return Err(format!("the value of parameter `{name}` cannot use another parameter"));
        }

        match parameter.values.is_empty() || parameter.values.contains(value) {
            true => Ok(()),
            false => Err(format!("parameter `{name}` cannot be `{value}`; its values are {}", parameter.allowed())),
        }
    }

    pub(super) fn get(self, name: &str) -> Result<&'a Parameter, String> {
        self.declared.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.declared.keys().map(String::as_str).collect();
            let meant = bundled::did_you_mean(&bundled::similar(name, known.iter().copied()));
            match known.is_empty() {
                true => {
                    format!("there is no parameter `{name}`; a table `[parameters]` in the system file declares them")
                }
                false => format!("there is no parameter `{name}`{meant}; the parameters are {}", known.join(", ")),
            }
        })
    }
}

/// Whether a parameter has an effect depends on all texts of the description.
impl System {
    /// Returns those values that one of its texts uses.
    pub fn effective_parameters(&self) -> ParameterValues {
        self.parameters().values().into_iter().filter(|(name, _)| self.check_effect(name).is_ok()).collect()
    }

    /// Returns the values between which a search chooses, for each parameter that has an effect and no chosen value.
    pub fn explored_parameters(&self) -> BTreeMap<String, Vec<ParameterValue>> {
        let mut explored = BTreeMap::new();
        for (name, usual) in self.effective_parameters() {
            let parameter = &self.parameters[&name];
            let tried = parameter.explore.as_ref().unwrap_or(&parameter.values);
            let others: Vec<_> = tried.iter().filter(|value| **value != usual).cloned().collect();

            if parameter.value.is_none() && !others.is_empty() {
                explored.insert(name, others);
            }
        }
        explored
    }

    /// Chooses values of parameters.
    ///
    /// # Errors
    /// It has no such parameter, does not allow the value, or would start the same with any value.
    pub fn set_parameters(&mut self, values: &ParameterValues) -> Result<(), SystemError> {
        for (name, value) in values {
            self.parameters().check_value(name, value).map_err(|cause| self.unusable(cause))?;

            self.check_effect(name).map_err(|cause| self.unusable(cause))?;
            self.parameters.get_mut(name).expect("it was checked").value = Some(value.clone());
        }
        Ok(())
    }

    /// Checks that all parameters that it uses are declared, and that their values are allowed.
    pub(super) fn check_parameters(&self) -> Result<(), Mistake> {
        for (name, parameter) in &self.parameters {
            let wrong = |sentence: String| Mistake::new(&["parameters"], sentence).in_entry(name);
            if !super::is_word(name) {
                return Err(wrong(format!(
                    "the name of parameter `{name}` must consist of letters, digits, `-` and `_`"
                )));
            }

            let explored = parameter.explore.iter().flatten();
            for value in [&parameter.default].into_iter().chain(&parameter.value).chain(explored) {
                self.parameters().check_value(name, value).map_err(wrong)?;
            }
            if parameter.value.is_some() {
                self.check_effect(name).map_err(wrong)?;
            }
        }

        for (index, release) in self.releases.iter().enumerate() {
            for (name, value) in &release.parameters {
                let wrong =
                    |why| Mistake::new(&["releases"], why).in_entry(&index).in_entry(&"parameters").in_entry(name);
                self.parameters().check_value(name, value).map_err(wrong)?;
            }
        }

        self.check_places()?;

        let texts = self.all_texts();
        let used = texts.iter().flat_map(|text| text.split(OPENING).skip(1));
        for name in used.filter_map(|rest| Some(rest.split_once('}')?.0)).filter(|name| super::is_word(name)) {
            self.parameters().get(name).map_err(|why| Mistake::anywhere(why, &placeholder(name)))?;
        }
        Ok(())
    }

    fn check_effect(&self, name: &str) -> Result<(), String> {
        let placeholder = placeholder(name);
        match self.all_texts().iter().any(|text| text.contains(&placeholder)) {
            true => Ok(()),
            false => Err(format!("parameter `{name}` would have no effect: nothing uses `{placeholder}`")),
        }
    }

    /// Checks that no parameter stands where it would not be replaced, by counting those in the whole description.
    fn check_places(&self) -> Result<(), Mistake> {
        if self.parameters.is_empty() {
            return Ok(());
        }

        let bare = System { about: String::new(), parameters: BTreeMap::new(), ..self.clone() };
        let written = json::compact(&bare).unwrap_or_default();
        let replaced = bare.all_texts().join("\n");

        let is_misplaced = |text: &String| written.matches(text).count() > replaced.matches(text).count();
        match self.parameters.keys().map(|name| placeholder(name)).find(is_misplaced) {
            Some(text) => {
                let sentence = format!(
                    "`{text}` stands where it is not replaced; it can be in commands, `environment`, `files`, `login`, \
                     and the requests of `[http]` and of actions"
                );
                Err(Mistake::new(KEYS_WITHOUT_PARAMETERS, sentence).in_text(&text))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const FILE: &str = "name = 'kv'\nprotocol = 'etcd'\nclient-port = 1\ncommand = ['kv', '{set:sync}']
        [parameters]
        sync = { default = true, values = [true, false] }
        unused = { default = 1 }";

    fn chosen(name: &str, value: &str) -> Result<System, String> {
        let mut system = System::parse(Path::new("kv.toml"), FILE).expect("it is valid");
        let values = ParameterValues::from([(name.to_owned(), ParameterValue(value.to_owned()))]);
        system.set_parameters(&values).map(|()| system).map_err(|error| error.to_string())
    }

    #[test]
    fn a_chosen_value_replaces_the_default() {
        let system = chosen("sync", "false").expect("it is allowed");
        assert_eq!(system.values().outside_command(&system.command), ["kv", "false"]);
    }

    #[test]
    fn a_choice_without_effect_is_refused() {
        let table = [
            ("sync", "off", "its values are `true`, `false`"),
            ("snyc", "true", "did you mean `sync`?"),
            ("unused", "2", "nothing uses `{set:unused}`"),
        ];
        for (name, value, sentence) in table {
            let error = chosen(name, value).expect_err(name);
            assert!(error.contains(sentence), "{error}");
        }
    }

    #[test]
    fn a_file_that_uses_an_undeclared_parameter_is_refused() {
        let error = System::parse(Path::new("kv.toml"), &FILE.replace("set:sync", "set:fsync")).expect_err("unknown");
        assert!(error.to_string().contains("there is no parameter `fsync`"), "{error}");
    }
}
