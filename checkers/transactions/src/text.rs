//! Transactions, lists and values as text.

use super::Kind;
use super::txn_store::{Code, Key, Micro, MicroAction, Txn, TxnStore};

/// Maximum number of elements or micro-operations shown; of a longer list, the last ones.
const MAX_SHOWN: usize = 12;

/// Formats a list, abbreviated to its end if it is long.
pub(super) fn list_text(store: &TxnStore, elements: &[Code]) -> String {
    let left_out = elements.len().saturating_sub(MAX_SHOWN);
    let dots = if left_out > 0 { Some("..".to_owned()) } else { None };
    let shown = elements[left_out..].iter().map(|&element| store.codes.show(element));
    format!("[{}]", dots.into_iter().chain(shown).collect::<Vec<_>>().join(" "))
}

/// Joins the elements by "and".
pub(super) fn elements_text(store: &TxnStore, elements: &[Code]) -> String {
    elements.iter().map(|&element| store.codes.show(element)).collect::<Vec<_>>().join(" and ")
}

/// Formats a transaction's known micro-operations.
pub(super) fn transaction_text(store: &TxnStore, kind: Kind, txn: Txn) -> String {
    let write = match kind {
        Kind::ListAppend => "append",
        Kind::RwRegister => "w",
    };

    let micros = store.micros_of(txn);
    let own = |upto: usize, key: Key| micros[..upto].iter().filter(move |micro| micro.key == key).filter_map(written);
    let one = |(at, micro): (usize, &Micro)| {
        let key = store.show_key(micro.key);
        match micro.act {
            MicroAction::Write(value) => format!("{write} {key} {}", store.codes.show(value)),
            MicroAction::List { base, own: count } => {
                let own: Vec<Code> = own(at, micro.key).take(count as usize).collect();
                format!("r {key} {}", list_text(store, &store.full_list(base, &own)))
            }
            MicroAction::Value(value) => format!("r {key} {}", value_text(store, value)),
        }
    };

    let more = if micros.len() > MAX_SHOWN { ", .." } else { "" };
    micros.iter().enumerate().take(MAX_SHOWN).map(one).collect::<Vec<_>>().join(", ") + more
}

/// Returns the value that a micro-operation writes, if it is a write.
pub(super) fn written(micro: &Micro) -> Option<Code> {
    match micro.act {
        MicroAction::Write(value) => Some(value),
        MicroAction::List { .. } | MicroAction::Value(_) => None,
    }
}

/// Formats a register's value, or "nothing".
pub(super) fn value_text(store: &TxnStore, value: Option<Code>) -> String {
    value.map_or_else(|| "nothing".to_owned(), |value| store.codes.show(value))
}
