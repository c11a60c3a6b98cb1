//! Values for the parameters of a system, as a command line or a suite gives them.

use std::str::FromStr;

use clap::Args;
use grudge_console::heading;
use grudge_system::{ParameterValue, ParameterValues};
use serde::Deserialize;

// A command line repeats `--set`, and a file has a table. Clap would show a doc comment as the help of the command.
#[derive(Clone, Debug, Default, PartialEq, Args, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "ParameterValues"))]
#[serde(from = "ParameterValues")]
pub struct Assignments {
    /// Choose the value of a parameter of the system (see `grudge list parameters`); can be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", help_heading = heading::SYSTEM)]
    assignments: Vec<Assignment>,
}

#[derive(Clone, Debug, PartialEq)]
struct Assignment {
    name: String,
    value: ParameterValue,
}

impl Assignments {
    /// Returns the values. Of several for one parameter, the last counts.
    pub fn values(&self) -> ParameterValues {
        self.assignments.iter().cloned().map(|Assignment { name, value }| (name, value)).collect()
    }
}

impl From<ParameterValues> for Assignments {
    fn from(values: ParameterValues) -> Assignments {
        Assignments { assignments: values.into_iter().map(|(name, value)| Assignment { name, value }).collect() }
    }
}

impl FromStr for Assignment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Assignment, Self::Err> {
        let (name, value) = text.split_once('=').ok_or("expected a parameter and its value, as in sync=off")?;
        Ok(Assignment { name: name.to_owned(), value: ParameterValue(value.to_owned()) })
    }
}
