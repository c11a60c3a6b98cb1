//! The state in a snapshot, in both of its formats.
//!
//! The first format is the map of configurations, and then the persistent instances. The second begins with a number
//! that no map has as its length, and has further fields at its end. Postcard writes fields one after another, without
//! their count, so both can be read as a sequence.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::state::NacosState;

const SECOND_FORMAT: u64 = u64::MAX;

impl Serialize for NacosState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let NacosState { configs, persistent, labels, clusters } = self;
        (SECOND_FORMAT, configs, persistent, labels, clusters).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NacosState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NacosState, D::Error> {
        deserializer.deserialize_tuple(usize::MAX, EitherFormat)
    }
}

struct EitherFormat;

fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(fields: &mut A) -> Result<T, A::Error> {
    fields.next_element()?.ok_or_else(|| A::Error::custom("the state ends too early"))
}

impl<'de> Visitor<'de> for EitherFormat {
    type Value = NacosState;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the state of Nacos")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<NacosState, A::Error> {
        let length: u64 = next(&mut fields)?;
        if length == SECOND_FORMAT {
            let (configs, persistent, labels, clusters) = next(&mut fields)?;
            return Ok(NacosState { configs, persistent, labels, clusters });
        }

        let configs = (0..length).map(|_| next(&mut fields)).collect::<Result<Vec<_>, _>>()?;
        let persistent = next(&mut fields)?;
        Ok(NacosState { configs: configs.into_iter().collect(), persistent, ..NacosState::default() })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use grudge_nodes_core::replica::encoding::encode;

    use super::super::state::{ConfigItem, ConfigKey, Services};
    use super::*;

    #[test]
    fn both_formats_are_read_to_their_end() {
        let key = ConfigKey { tenant: String::new(), group: "g".to_owned(), data_id: "d".to_owned() };
        let configs = BTreeMap::from([(key.clone(), ConfigItem::new("kept".to_owned()))]);
        let first = encode(&(&configs, Services::default(), "what follows"));
        let second = encode(&(NacosState { configs, ..NacosState::default() }, "what follows"));

        for bytes in [first, second] {
            let (state, rest): (NacosState, &str) = postcard::from_bytes(&bytes).expect("it is a state");
            assert_eq!(state.configs[&key].content, "kept");
            assert_eq!(rest, "what follows");
        }
    }
}
