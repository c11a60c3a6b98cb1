//! JSON as XML.

use quick_xml::escape::escape;
use serde_json::Value;

pub(in super::super) fn document(root: &str, value: &Value) -> String {
    let mut xml = String::new();
    element(&mut xml, root, value, usize::MAX);
    xml
}

/// Returns the length of an instance as XML. Beyond the limit it is not counted to the end.
pub(in super::super) fn size_up_to(instance: &Value, limit: usize) -> usize {
    let mut xml = String::new();
    element(&mut xml, "instance", instance, limit);
    xml.len()
}

/// Returns true if XML allows this name, and it declares no namespace. Names come from clients, and a bad one would
/// spoil the document for all others.
fn is_name(name: &str) -> bool {
    let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    plain && name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && name != "xmlns"
}

fn text(value: &Value) -> String {
    let mut text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);

    // XML 1.0 cannot contain other characters, even escaped.
    text.retain(|c| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..));
    escape(text).into_owned()
}

fn element(xml: &mut String, name: &str, value: &Value, limit: usize) {
    if is_name(name) {
        named_element(xml, name, value, limit);
    }
}

fn named_element(xml: &mut String, name: &str, value: &Value, limit: usize) {
    match value {
        _ if value.is_null() || xml.len() > limit => {}
        Value::Array(items) => items.iter().for_each(|item| named_element(xml, name, item, limit)),

        Value::Object(members) => {
            xml.extend(["<", name]);
            for (key, value) in members {
                if let Some(attribute) = key.strip_prefix('@').filter(|attribute| is_name(attribute)) {
                    xml.extend([" ", attribute, "=\"", &text(value), "\""]);
                }
            }

            xml.push('>');
            xml.extend(members.get("$").map(text));
            members.iter().for_each(|(key, value)| element(xml, key, value, limit));
            xml.extend(["</", name, ">"]);
        }

        scalar => xml.extend(["<", name, ">", &text(scalar), "</", name, ">"]),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn client_input_cannot_inject_markup() {
        let value = json!({ "@a": "\"", "@xmlns": "x", "$": "<b>\u{1}", "c><d": 1, "e": [1, null, "&"] });
        assert_eq!(document("m", &value), r#"<m a="&quot;">&lt;b&gt;<e>1</e><e>&amp;</e></m>"#);
    }

    #[test]
    fn a_name_that_an_array_repeats_is_not_written_beyond_the_limit() {
        let instance = json!({ "n".repeat(100): vec![1; 1000] });
        assert!((1001..1300).contains(&size_up_to(&instance, 1000)));
    }
}
