//! The body of a response in JSON or XML, written instance by instance. A tree of the whole registry would take many
//! times the memory of its text.

use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use serde_json::Value;

use super::xml;

pub(super) struct Body {
    is_json: bool,
    text: String,
}

impl Body {
    /// Returns the response to a request, with the element `root` that `write` writes.
    pub fn respond(request: &HttpRequest, root: &str, write: impl FnOnce(&mut Body)) -> HttpResponse {
        let is_json = request.header("accept").is_some_and(|accept| accept.contains("json"));
        let mut body = Body { is_json, text: if is_json { format!("{{\"{root}\":") } else { String::new() } };
        write(&mut body);

        match is_json {
            true => HttpResponse::ok(body.text + "}").with("content-type", "application/json"),
            false => HttpResponse::ok(body.text).with("content-type", "application/xml"),
        }
    }

    pub fn element(&mut self, name: &str, value: &Value) {
        self.text += &if self.is_json { value.to_string() } else { xml::document(name, value) };
    }

    /// Writes an element that has the items of a list, and then some texts.
    pub fn parent<T>(
        &mut self,
        name: &str,
        list: &str,
        items: impl IntoIterator<Item = T>,
        write_item: impl Fn(&mut Body, T),
        texts: &[(&str, &str)],
    ) {
        self.text += &if self.is_json { format!("{{\"{list}\":[") } else { format!("<{name}>") };
        for (number, item) in items.into_iter().enumerate() {
            self.json(if number == 0 { "" } else { "," });
            write_item(self, item);
        }
        self.json("]");

        for (name, text) in texts {
            self.json(&format!(",\"{name}\":"));
            self.element(name, &Value::from(*text));
        }
        self.text += &if self.is_json { "}".to_owned() } else { format!("</{name}>") };
    }

    /// Writes punctuation that only JSON has.
    fn json(&mut self, text: &str) {
        if self.is_json {
            self.text += text;
        }
    }
}
