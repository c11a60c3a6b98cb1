//! The kinds of faults under which a system keeps its promises.

use grudge_system::{System, Tolerates};

use super::FaultKind;

impl Tolerates<FaultKind> for System {
    fn names_of_kinds() -> Vec<&'static str> {
        FaultKind::names()
    }

    fn tolerated(&self) -> Vec<FaultKind> {
        match &self.tolerates {
            Some(names) => names.iter().filter_map(|name| FaultKind::named(name)).collect(),
            None => FaultKind::ALL.to_vec(),
        }
    }
}
