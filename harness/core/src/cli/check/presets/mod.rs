//! Mappings for the logs of well-known programs. `docs/check-presets.md` says how each has to be configured.

use clap::ValueEnum;
use toml::{Table, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Preset {
    Nginx,
    Haproxy,
    Envoy,
    #[value(alias = "otel")]
    Opentelemetry,
}

impl Preset {
    /// Returns a mapping for each form in which the program writes its log.
    pub(super) fn forms(self) -> Vec<Table> {
        let http = include_str!("http.toml");
        let (shared, forms): (&str, &[&str]) = match self {
            Preset::Nginx => (http, &[include_str!("nginx.toml")]),
            Preset::Haproxy => (http, &[include_str!("haproxy.toml")]),
            Preset::Envoy => (http, &[include_str!("envoy.toml")]),
            Preset::Opentelemetry => {
                (include_str!("spans.toml"), &[include_str!("otlp.toml"), include_str!("console.toml")])
            }
        };

        let parse = |text: &str| text.parse::<Table>().expect("a preset is TOML");
        forms.iter().map(|form| overlaid(parse(shared), parse(form))).collect()
    }
}

/// Lays one mapping over another. Its rules come first, and its entries replace those of the same names.
pub(super) fn overlaid(mut lower: Table, upper: Table) -> Table {
    for (key, value) in upper {
        let value = match (lower.remove(&key), value) {
            (Some(Value::Table(lower)), Value::Table(upper)) => Value::Table(overlaid(lower, upper)),
            (Some(Value::Array(lower)), Value::Array(upper)) if key == "rules" => Value::Array([upper, lower].concat()),
            (_, value) => value,
        };
        lower.insert(key, value);
    }
    lower
}
