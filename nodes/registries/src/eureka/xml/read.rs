//! XML as JSON. All values are texts, since XML has no others.

use anyhow::{Context, Result, bail, ensure};
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use serde_json::{Map, Value};

/// Maximum depth of elements. An instance has four levels, and peers decode only JSON of a limited depth.
const MAX_DEPTH: usize = 16;
/// Maximum number of attributes of an element. Each is compared with those before it.
const MAX_ATTRIBUTES: usize = 64;

/// An element whose end has not been read.
#[derive(Default)]
struct OpenElement {
    name: String,
    /// Its attributes, and the children so far.
    members: Map<String, Value>,
    text: String,
}

impl OpenElement {
    fn new(start: &BytesStart<'_>) -> Result<OpenElement> {
        let mut members = Map::new();
        for attribute in start.attributes() {
            ensure!(members.len() < MAX_ATTRIBUTES, "an element has more than {MAX_ATTRIBUTES} attributes");

            let attribute = attribute?;
            let name = attribute.key.as_ref();
            let value = attribute.normalized_value(XmlVersion::Implicit1_0)?;
            members.insert(format!("@{name}"), value.into());
        }

        let name = start.local_name().as_ref().to_owned();
        Ok(OpenElement { name, members, text: String::new() })
    }

    /// Ends the element, and makes it a member of its parent.
    fn close(self, parent: &mut OpenElement) {
        let OpenElement { name, mut members, text } = self;

        // Beside attributes or children, white space is only the layout.
        let value = if members.is_empty() {
            Value::from(text)
        } else {
            if !text.trim().is_empty() {
                members.insert("$".to_owned(), text.trim().into());
            }
            Value::from(members)
        };

        match parent.members.entry(name).or_insert(Value::Null) {
            first @ Value::Null => *first = value,
            Value::Array(earlier) => earlier.push(value),
            earlier => *earlier = Value::Array(vec![earlier.take(), value]),
        }
    }
}

/// Returns the text that a reference stands for. Entities that a document declares are not expanded.
fn resolve(reference: &BytesRef<'_>) -> Result<String> {
    if let Some(character) = reference.resolve_char_ref()? {
        return Ok(character.to_string());
    }

    let name: &str = reference;
    resolve_xml_entity(name).map(str::to_owned).with_context(|| format!("the entity `{name}` is unknown"))
}

/// Parses a document into an object whose only member is the root element.
pub(in super::super) fn parse(xml: &[u8]) -> Result<Value> {
    let mut reader = Reader::from_str(str::from_utf8(xml)?);
    reader.config_mut().expand_empty_elements = true;

    let mut parents = Vec::new();
    let mut current = OpenElement::default();

    loop {
        match reader.read_event()? {
            Event::Start(start) => {
                ensure!(parents.len() < MAX_DEPTH, "elements are nested more than {MAX_DEPTH} deep");
                parents.push(std::mem::replace(&mut current, OpenElement::new(&start)?));
            }

            Event::End(_) => {
                let parent = parents.pop().context("an element ends that has not begun")?;
                std::mem::replace(&mut current, parent).close(&mut current);
            }

            Event::Text(text) => current.text += &text.xml10_content(),
            Event::CData(text) => current.text += &text.xml10_content(),
            Event::GeneralRef(reference) => current.text += &resolve(&reference)?,
            Event::DocType(_) => bail!("a document type is not allowed"),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}

            Event::Eof => {
                ensure!(parents.is_empty(), "the element `{}` does not end", current.name);
                ensure!(current.members.len() == 1, "a document has one root element");
                return Ok(current.members.into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn attributes_texts_and_repeated_elements_are_kept() {
        let xml = "<?xml version='1.0'?><m>\n <p on='&lt;'> 80 </p><e>a &amp; &#98;</e><e><![CDATA[<]]></e><e/></m>";
        let expected = json!({ "m": { "p": { "@on": "<", "$": "80" }, "e": ["a & b", "<", ""] } });
        assert_eq!(parse(xml.as_bytes()).expect("it is XML"), expected);
    }

    #[test]
    fn a_malformed_document_is_refused() {
        let deep = "<a>".repeat(MAX_DEPTH + 1) + &"</a>".repeat(MAX_DEPTH + 1);
        for xml in ["", "<a>", "</a>", "<a></b>", "<a/><b/>", "<a>&b;</a>", "<!DOCTYPE a><a/>", &deep] {
            assert!(parse(xml.as_bytes()).is_err(), "{xml}");
        }
    }
}
