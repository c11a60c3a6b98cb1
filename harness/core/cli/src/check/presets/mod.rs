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

/// Lays one mapping over another. Its rules come first, and its entries replace those that they cover.
pub(super) fn overlaid(mut lower: Table, upper: Table) -> Table {
    for (key, value) in upper {
        let value = match (lower.remove(&key), value) {
            (Some(Value::Table(mut lower)), Value::Table(upper)) => {
                lower.retain(|name, _| !upper.keys().any(|own| replaces(&key, own, name)));
                lower.extend(upper);
                Value::Table(lower)
            }
            (Some(Value::Array(lower)), Value::Array(upper)) if key == "rules" => Value::Array([upper, lower].concat()),
            (_, value) => value,
        };
        lower.insert(key, value);
    }
    lower
}

/// Returns true if an entry of a table covers another one, as `4xx` covers `GET 404`. `*` remains for all other values.
fn replaces(table: &str, upper: &str, lower: &str) -> bool {
    if table != "outcomes" {
        return upper.eq_ignore_ascii_case(lower);
    }

    let lower = if upper.contains(' ') { lower } else { lower.rsplit(' ').next().unwrap_or(lower) };
    let covers = |(upper, lower): (u8, u8)| matches!(upper, b'x' | b'X') || upper.eq_ignore_ascii_case(&lower);
    upper.len() == lower.len() && upper.bytes().zip(lower.bytes()).all(covers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outcome_replaces_the_more_exact_ones_of_a_preset() {
        let preset = "outcomes = { 200 = 'ok', 'GET 404' = 'absent', 499 = 'info' }".parse().unwrap();
        let own = "outcomes = { 40x = 'fail', '*' = 'info' }".parse().unwrap();

        let both: Table = "outcomes = { 200 = 'ok', 40x = 'fail', 499 = 'info', '*' = 'info' }".parse().unwrap();
        assert_eq!(overlaid(preset, own), both);
    }
}
