//! Enums of names to which a program can add its own: replicas, planted bugs and failpoints.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use clap::ValueEnum;
use clap::builder::PossibleValue;
use serde::{Deserialize, Deserializer, Serializer, de};

/// The place of a name among those that the program has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnIndex(pub(crate) u16);

/// A name, and one line about it.
pub(crate) type OwnName = (&'static str, &'static str);

/// The values of an enum after a program has added its own.
pub(crate) struct Extension<T>(OnceLock<Extended<T>>);

struct Extended<T> {
    all: Vec<T>,
    own: Vec<OwnName>,
}

impl<T: ValueEnum> Extension<T> {
    pub(crate) const fn new() -> Extension<T> {
        Extension(OnceLock::new())
    }

    /// Adds names, and returns their values. `what` is the noun for one of them.
    pub(crate) fn set(&self, what: &str, own: Vec<OwnName>, value: fn(OwnIndex) -> T) -> Result<Vec<T>, String> {
        let mut taken: BTreeSet<String> = T::value_variants().iter().map(name_of).collect();
        for (name, _) in &own {
            let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            if name.is_empty() || name.starts_with('-') || !name.chars().all(fits) {
                return Err(format!("the name of {what} `{name}` must consist of lower-case letters, digits and `-`"));
            }
            if !taken.insert((*name).to_owned()) {
                return Err(format!("there is a {what} `{name}` already"));
            }
        }

        let count = u16::try_from(own.len()).map_err(|_| format!("there are too many names of a {what}"))?;
        let added: Vec<T> = (0..count).map(|index| value(OwnIndex(index))).collect();
        let all = [T::value_variants(), &added].concat();
        self.0.set(Extended { all, own }).map_err(|_| format!("a {what} was added before"))?;
        Ok(added)
    }

    pub(crate) fn all(&self) -> Option<&[T]> {
        self.0.get().map(|extended| extended.all.as_slice())
    }

    pub(crate) fn possible_value(&self, OwnIndex(index): OwnIndex) -> Option<PossibleValue> {
        let (name, about) = *self.0.get()?.own.get(usize::from(index))?;
        Some(PossibleValue::new(name).help(about))
    }
}

/// Returns the name of a value on the command line and in files.
#[must_use]
pub fn name_of<T: ValueEnum>(value: &T) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

pub(crate) fn serialize<T: ValueEnum, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&name_of(value))
}

pub(crate) fn deserialize<'de, T: ValueEnum, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    let name = String::deserialize(deserializer)?;
    T::from_str(&name, false).map_err(|_| {
        let known: Vec<String> = T::value_variants().iter().map(|value| format!("`{}`", name_of(value))).collect();
        de::Error::custom(format!("unknown variant `{name}`, expected one of {}", known.join(", ")))
    })
}

/// Defines an enum with these variants and `Own`. A variant's name is its identifier in kebab case, unless one is given,
/// and its help is the first paragraph of its comment.
macro_rules! extensible {
    ($(#[$about:meta])* pub enum $Enum:ident { $($(#[$doc:meta])* $Variant:ident $(= $name:literal)?,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $Enum {
            $($(#[$doc])* $Variant,)*
            /// One that the program has added.
            Own($crate::replica::extensible::OwnIndex),
        }

        const _: () = {
            use $crate::replica::extensible::{self, Extension, OwnName};

            static EXTENSION: Extension<$Enum> = Extension::new();

            #[derive(Clone, clap::ValueEnum)]
            enum BuiltIn {
                $($(#[$doc])* $(#[value(name = $name)])? $Variant,)*
            }

            impl $Enum {
                /// Adds the names of a program, and returns their values.
                pub(crate) fn add_names(what: &str, own: Vec<OwnName>) -> Result<Vec<$Enum>, String> {
                    EXTENSION.set(what, own, $Enum::Own)
                }
            }

            impl clap::ValueEnum for $Enum {
                fn value_variants<'a>() -> &'a [$Enum] {
                    EXTENSION.all().unwrap_or(&[$($Enum::$Variant),*])
                }

                fn to_possible_value(&self) -> Option<clap::builder::PossibleValue> {
                    match self {
                        $($Enum::$Variant => BuiltIn::$Variant.to_possible_value(),)*
                        $Enum::Own(index) => EXTENSION.possible_value(*index),
                    }
                }
            }

            impl std::fmt::Debug for $Enum {
                fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    match self {
                        $($Enum::$Variant => f.write_str(stringify!($Variant)),)*
                        $Enum::Own(_) => f.write_str(&extensible::name_of(self)),
                    }
                }
            }

            impl serde::Serialize for $Enum {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    extensible::serialize(self, serializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $Enum {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$Enum, D::Error> {
                    extensible::deserialize(deserializer)
                }
            }
        };
    };
}

pub(crate) use extensible;
