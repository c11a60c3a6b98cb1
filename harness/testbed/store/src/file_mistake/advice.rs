//! What the schema of a file adds to a mistake: where a key belongs, which key has that meaning, and the forms of a value.

use toml::de::{DeTable, DeValue};

use crate::file_kind::{Key, Schema};

/// The most keys that are suggested for their meaning.
const MAX_SUGGESTED: usize = 3;

/// The key at which an error points.
pub(super) struct Place<'t> {
    /// The keys of the tables around it, the outermost first.
    tables: Vec<&'t str>,
    key: &'t str,
    value: &'t DeValue<'t>,
    /// The table that has the key.
    table: &'t DeTable<'t>,
}

impl<'t> Place<'t> {
    /// Finds the innermost key that has this byte in its name or in its value.
    pub(super) fn of(table: &'t DeTable<'t>, byte: usize) -> Option<Place<'t>> {
        for (key, value) in table {
            let items = value.get_ref().as_array().map_or(std::slice::from_ref(value), |items| items);
            let inner = items.iter().find_map(|item| Place::of(item.get_ref().as_table()?, byte));

            if let Some(mut place) = inner {
                place.tables.insert(0, key.get_ref());
                return Some(place);
            }
            if key.span().contains(&byte) || value.span().contains(&byte) {
                return Some(Place { tables: Vec::new(), key: key.get_ref(), value: value.get_ref(), table });
            }
        }
        None
    }

    /// Returns lines about a key that its table does not have.
    pub(super) fn on_unknown_key(&self, schema: &Schema) -> Vec<String> {
        let keys = schema.keys(&self.tables);

        let inner = self.value.as_table().into_iter().flat_map(DeTable::keys).map(|name| &**name.get_ref());
        let lacking = inner.filter(|name| !self.table.contains_key(*name));
        let known = lacking.filter(|name| keys.iter().any(|key| key.name == *name)).map(|name| format!("`{name}`"));
        let known: Vec<String> = known.collect();
        if !known.is_empty() {
            return vec![format!("write {} without `{}` around", known.join(", "), self.key)];
        }

        if let Some(places) = self.other_tables(schema, &keys) {
            return vec![places];
        }

        let spelling = self.key.to_lowercase();
        let is_named_by = |key: &Key<'_>, subject: Option<&str>| {
            let text = format!("{} {}", key.name, subject.unwrap_or_default()).to_lowercase();
            let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).collect();
            spelling.split(['-', '_']).all(|word| words.contains(&word))
        };

        // A description begins with what its key is: "The duration of a random fault". Its first word says most.
        let by_first_word = |key: &&Key<'_>| is_named_by(key, key.meaning.trim_start_matches("The ").split(' ').next());
        let by_first_clause = |key: &&Key<'_>| is_named_by(key, key.meaning.split([',', ';', '.']).next());

        let mut meant: Vec<&Key<'_>> = keys.iter().filter(by_first_word).collect();
        if meant.is_empty() {
            meant.extend(keys.iter().filter(by_first_clause));
        }

        // The shorter a description is, the more it is about these words.
        meant.sort_by_key(|key| key.meaning.len());
        meant.iter().take(MAX_SUGGESTED).map(|key| format!("perhaps `{}`: {}", key.name, key.meaning)).collect()
    }

    /// Says which of the tables around this one, or directly in it, have the key.
    fn other_tables(&self, schema: &Schema, keys: &[Key<'_>]) -> Option<String> {
        let outer = (0..self.tables.len()).map(|length| self.tables[..length].to_vec());
        let inner = keys.iter().map(|key| [&self.tables[..], &[key.name]].concat());

        let spelling = self.key.replace('_', "-");
        let having = outer.chain(inner).filter(|path| schema.keys(path).iter().any(|key| key.name == spelling));
        let places = having.take(MAX_SUGGESTED).map(|path| match path.as_slice() {
            [] => "before the first table".to_owned(),
            [.., table] if path.len() > self.tables.len() => format!("in `{table} = {{ {spelling} = … }}`"),
            path => format!("in `{}`", path.join(".")),
        });

        let places: Vec<String> = places.collect();
        (!places.is_empty()).then(|| format!("`{spelling}` can stand {}", places.join(", or ")))
    }

    /// Sketches the forms of its value, if that has tables, which no example can be guessed for.
    pub(super) fn forms(&self, schema: &Schema) -> Option<String> {
        let sketches = schema.sketches(&[&self.tables[..], &[self.key]].concat());
        (!sketches.is_empty()).then(|| format!("`{}` is written as {}", self.key, sketches.join(" or ")))
    }

    pub(super) fn meaning(&self, schema: &Schema) -> Option<String> {
        let key = schema.keys(&self.tables).into_iter().find(|key| key.name == self.key && !key.meaning.is_empty())?;
        Some(format!("about `{}`: {}", key.name, key.meaning))
    }
}
