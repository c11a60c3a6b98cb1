//! Eureka's XML, from and to its JSON: `@name` is an attribute, `$` the text, and an array a repeated element.

mod read;
mod write;

pub(super) use self::read::parse;
pub(super) use self::write::{document, size_up_to};
