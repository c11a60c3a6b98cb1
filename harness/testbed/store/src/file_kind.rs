//! The kinds of files that people write, and what their JSON schemas say about each key.
//!
//! Tests derive the schemas from the types that read the files, so advice that comes from here cannot be out of date.

use std::collections::BTreeSet;

use serde_json::Value;

#[derive(Debug, Clone, Copy)]
pub enum FileKind {
    System,
    Test,
    Suite,
    Mapping,
}

impl FileKind {
    pub const ALL: [FileKind; 4] = [FileKind::System, FileKind::Test, FileKind::Suite, FileKind::Mapping];

    /// Returns the name and the text of its schema.
    #[must_use]
    pub fn schema_file(self) -> (&'static str, &'static str) {
        match self {
            FileKind::System => ("system.schema.json", include_str!("../schemas/system.schema.json")),
            FileKind::Test => ("test.schema.json", include_str!("../schemas/test.schema.json")),
            FileKind::Suite => ("suite.schema.json", include_str!("../schemas/suite.schema.json")),
            FileKind::Mapping => ("mapping.schema.json", include_str!("../schemas/mapping.schema.json")),
        }
    }

    /// Returns true if such a file can have this key outside of all tables.
    #[must_use]
    pub fn has_key(self, name: &str) -> bool {
        Schema::of(self).keys(&[]).iter().any(|key| key.name == name)
    }
}

/// A key that a table can have.
pub(crate) struct Key<'s> {
    pub name: &'s str,
    /// The first paragraph of its description, in one line.
    pub meaning: String,
}

pub(crate) struct Schema(Value);

impl Schema {
    pub(crate) fn of(kind: FileKind) -> Schema {
        let (_, text) = kind.schema_file();
        Schema(serde_json::from_str(text).expect("a bundled schema is JSON"))
    }

    /// Returns the keys of the table to which a path of keys leads, or of the tables in the list there.
    pub(crate) fn keys(&self, path: &[&str]) -> Vec<Key<'_>> {
        let forms = self.forms_at(path);
        let properties = self.tables(&forms).into_iter().filter_map(|table| table["properties"].as_object());

        let keys = properties.flatten().map(|(name, property)| {
            let description = property["description"].as_str().unwrap_or_default();
            let paragraph = description.split("\n\n").next().unwrap_or_default();
            Key { name, meaning: paragraph.replace('\n', " ") }
        });

        let mut seen = BTreeSet::new();
        keys.filter(|key| seen.insert(key.name)).collect()
    }

    /// Sketches each form that the value at a path can have, if one of them has a table: `[{ status = … }]`.
    pub(crate) fn sketches(&self, path: &[&str]) -> Vec<String> {
        let forms = self.forms_at(path);
        if self.tables(&forms).iter().all(|form| form.get("properties").is_none()) {
            return Vec::new();
        }

        let mut seen = BTreeSet::new();
        forms.into_iter().flat_map(|form| self.sketch(form, 0)).filter(|sketch| seen.insert(sketch.clone())).collect()
    }

    fn sketch(&self, form: &Value, tables_around: usize) -> Vec<String> {
        if let Some(word) = form.get("const") {
            return vec![word.to_string()];
        }

        if let Some(items) = form.get("items") {
            let first = self.forms(items).into_iter().flat_map(|item| self.sketch(item, tables_around)).next();
            return vec![format!("[{}]", first.unwrap_or_default())];
        }

        // Only the outermost table is spelt out, which also ends the recursion.
        if let Some(properties) = form["properties"].as_object().filter(|_| tables_around == 0) {
            let entries = properties.iter().map(|(name, property)| match property.get("items") {
                Some(_) => format!("{name} = {}", self.sketch(property, 1).concat()),
                None => format!("{name} = …"),
            });
            return vec![format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))];
        }

        match form["type"].as_str() {
            Some("null") => Vec::new(),
            Some("string") if tables_around == 0 => vec!["a text".to_owned()],
            Some("integer") if tables_around == 0 => vec!["a number".to_owned()],
            _ => vec!["…".to_owned()],
        }
    }

    fn forms_at(&self, path: &[&str]) -> Vec<&Value> {
        let mut forms = self.forms(&self.0);

        for &key in path {
            let tables = self.tables(&forms).into_iter();
            let values = tables.filter_map(|table| table["properties"].get(key).or(table.get("additionalProperties")));
            forms = values.filter(|value| value.is_object()).flat_map(|value| self.forms(value)).collect();
        }
        forms
    }

    /// Replaces each list by the forms of its items, since a path has no indexes.
    fn tables<'s>(&'s self, forms: &[&'s Value]) -> Vec<&'s Value> {
        forms.iter().flat_map(|&form| self.forms(form.get("items").unwrap_or(form))).collect()
    }

    /// Follows references, and takes alternatives apart.
    fn forms<'s>(&'s self, schema: &'s Value) -> Vec<&'s Value> {
        if let Some(reference) = schema["$ref"].as_str() {
            return self.0.pointer(reference.trim_start_matches('#')).map_or_else(Vec::new, |it| self.forms(it));
        }

        let alternatives = ["allOf", "anyOf", "oneOf"].iter().filter_map(|word| schema[word].as_array()).flatten();
        let mut forms: Vec<&Value> = alternatives.flat_map(|alternative| self.forms(alternative)).collect();

        if forms.is_empty() || schema.get("properties").is_some() {
            forms.push(schema);
        }
        forms
    }
}
