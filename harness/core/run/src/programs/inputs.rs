//! The list of all that a simulated run depends on. Each line is a name, a tab, and its state.

use std::collections::BTreeMap;

/// The most names in a sentence.
const MAX_NAMED: usize = 3;

/// Says which inputs two runs have had in different states, if any. What only one has read is a consequence.
pub(super) fn changes(before: &str, now: &str) -> Option<String> {
    let before: BTreeMap<&str, &str> = before.lines().filter_map(|line| line.rsplit_once('\t')).collect();
    let has_changed = |(name, state): &(&str, &str)| before.get(name).is_some_and(|earlier| earlier != state);
    let changed: Vec<&str> =
        now.lines().filter_map(|line| line.rsplit_once('\t')).filter(has_changed).map(|(name, _)| name).collect();

    let named = changed[..changed.len().min(MAX_NAMED)].join(", ");
    match changed.len() {
        0 => None,
        1..=MAX_NAMED => Some(format!("changed since the first: {named}")),
        all => Some(format!("changed since the first: {named} and {} more", all - MAX_NAMED)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_input_of_both_runs_has_changed() {
        let before = "kernel\t6.1\n/bin/kv\t10 bytes\n/etc/old\t1 bytes\n";
        let now = "kernel\t6.1\n/bin/kv\t11 bytes\n/etc/new\t1 bytes\n";

        assert_eq!(changes(before, now).as_deref(), Some("changed since the first: /bin/kv"));
        assert_eq!(changes(before, before), None);
    }
}
