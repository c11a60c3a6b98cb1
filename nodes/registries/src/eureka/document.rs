//! The document of an instance, as the registry keeps it.

use std::fmt;
use std::sync::Arc;

use grudge_nodes_core::service::Json;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The text of a JSON object. As a tree it could take a hundred times as much memory.
#[derive(Clone)]
pub(super) struct Document(Arc<str>);

impl Document {
    pub fn of(instance: &Value) -> Document {
        Document(instance.to_string().into())
    }

    pub fn parse(&self) -> Value {
        serde_json::from_str(&self.0).expect("it was made from a value that had been parsed")
    }
}

impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{…}")
    }
}

impl Serialize for Document {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Document, D::Error> {
        Json::deserialize(deserializer).map(|Json(instance)| Document::of(&instance))
    }
}
