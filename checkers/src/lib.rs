#![doc = include_str!("../README.md")]

pub mod agreement;
pub mod checker;
pub mod gate;
pub mod guess;
pub mod ladder;
pub mod log_check;
pub mod online;
pub mod timeline;
pub mod transactions;

#[doc(inline)]
pub use grudge_checkers_core::{diagnosis, judgement, mentions, verdict};
#[doc(inline)]
pub use grudge_checkers_history::{self as history, paired};
#[doc(hidden)]
pub use grudge_checkers_invariants::etcd;
#[doc(inline)]
pub use grudge_checkers_invariants::{counter, holders, ids, integrity, jepsen, lease, pairs, recipes, session, set};
/// Checks the proof of a verdict once more.
///
/// ```
/// use grudge_checkers::checker::Checker;
/// use grudge_checkers::history::csv;
/// use grudge_checkers::model::Parameters;
/// use grudge_checkers::verify::Proof;
///
/// let rows = "process,type,f,value\n0,invoke,write,1\n1,invoke,read,\n0,ok,write,1\n1,ok,read,1\n";
/// let (history, _) = csv::read(rows.as_bytes());
/// let checker: Checker = "register".parse().unwrap();
/// let mut judgement = checker.judge(&history, &Default::default());
/// assert_eq!(checker.verify(&Parameters::default(), &history, &judgement), Ok(Proof::Orders { operations: 2 }));
/// judgement.orders[0].order.reverse();
/// assert!(checker.verify(&Parameters::default(), &history, &judgement).is_err());
/// ```
#[doc(inline)]
pub use grudge_checkers_linearizability::verify;
#[doc(inline)]
pub use grudge_checkers_linearizability::{graph, linearizability, model};
