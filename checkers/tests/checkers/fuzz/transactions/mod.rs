//! Transactions on lists and registers, at every isolation level.

mod replay;
mod store;

use grudge_checkers::checker::Checker;
use grudge_checkers::history::{History, csv};
use grudge_checkers::judgement::Judgement;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::transactions::{Inference, Isolation, Kind, Promise};
use grudge_checkers::verdict::Verdict;
use grudge_testing::scaled;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::common::{fuzz, isolation};
use store::{Knobs, Mode};

const CASES: u64 = 2_000;

fn knobs(rng: &mut ChaCha8Rng, objects: Kind, mode: Mode) -> Knobs {
    let transactions = rng.random_range(1..=5);
    let keys = rng.random_range(1..=3);
    let lies = rng.random_ratio(1, 3);
    Knobs { objects, mode, transactions, keys, lies, read_all: rng.random_ratio(1, 3) }
}

fn text(history: &History) -> String {
    let mut bytes = Vec::new();
    csv::write(&mut bytes, history).expect("writing to memory succeeds");
    String::from_utf8(bytes).expect("CSV is text")
}

fn judge(history: &History, promise: Promise) -> Judgement {
    Checker::Transactions(promise).judge(history, &Limits::default())
}

/// Asserts that each level holds exactly if some order of commits explains the history, and that reported orders do.
fn agrees_with_every_order(objects: Kind) {
    fuzz::balanced(CASES, &["valid", "invalid"], |rng| {
        let mode = [Mode::Serial, Mode::Snapshot, Mode::ReadCommitted, Mode::Dirty][rng.random_range(0..4)];
        let knobs = knobs(rng, objects, mode);
        let history = store::history(rng, &knobs);
        let mut last = "unknown";

        for (level, is_kept) in isolation::kept(&history, objects) {
            let judgement = judge(&history, Promise::of(objects, level));
            let context = || format!("{level}: {}\n{}", judgement.verdict, text(&history));
            match &judgement.verdict {
                Verdict::Unknown { reason } => assert!(reason.contains("nothing to check"), "{}", context()),
                verdict => assert_eq!(*verdict == Verdict::Valid, is_kept, "{}", context()),
            }

            for reported in &judgement.orders {
                let is_strict = level == Isolation::StrictSerializable;
                assert!(
                    replay::explains(&history, &reported.order, is_strict),
                    "{:?} explains nothing: {}",
                    reported.order,
                    context()
                );
            }

            last = judgement.verdict.name();
        }

        last
    });
}

#[test]
fn lists_keep_a_level_exactly_if_an_order_explains_them() {
    agrees_with_every_order(Kind::ListAppend);
}

#[test]
fn registers_keep_a_level_exactly_if_an_order_explains_them() {
    agrees_with_every_order(Kind::RwRegister);
}

/// With an assumption about single keys, nothing is rejected that keeps it.
#[test]
fn assumptions_reject_only_what_breaks_them() {
    fuzz::cases(scaled(400, CASES), |rng| {
        let mode = [Mode::Serial, Mode::Snapshot][rng.random_range(0..2)];
        let knobs = knobs(rng, Kind::RwRegister, mode);
        let history = store::history(rng, &knobs);
        for (level, inference) in [
            (Isolation::StrongSessionSerializable, Inference::Sequential),
            (Isolation::StrictSerializable, Inference::Linearizable),
        ] {
            let [plain, assuming] = [Inference::Certain, inference].map(|inference| {
                judge(&history, Promise { inference, ..Promise::of(Kind::RwRegister, level) }).verdict
            });
            assert_eq!(plain.name(), assuming.name(), "{level}: {plain}, {assuming}\n{}", text(&history));
        }

        "valid"
    });
}

/// A store that isolates as it promises breaks no promise, and one that isolates less breaks a stronger one.
#[test]
fn stores_keep_what_their_isolation_promises() {
    for (mode, level) in [
        (Mode::Serial, Isolation::StrictSerializable),
        (Mode::Snapshot, Isolation::SnapshotIsolation),
        (Mode::ReadCommitted, Isolation::ReadCommitted),
    ] {
        let mut stronger = 0;
        fuzz::cases(CASES, |rng| {
            let objects = if rng.random_ratio(1, 2) { Kind::ListAppend } else { Kind::RwRegister };
            let knobs = Knobs { lies: false, transactions: rng.random_range(1..=12), ..knobs(rng, objects, mode) };
            let history = store::history(rng, &knobs);
            let verdict = judge(&history, Promise::of(objects, level)).verdict;
            assert_ne!(verdict.name(), "invalid", "{mode:?}, {level}: {verdict}\n{}", text(&history));

            let strict = judge(&history, Promise::of(objects, Isolation::StrictSerializable)).verdict;
            stronger += usize::from(strict.name() == "invalid");
            "valid"
        });
        assert_eq!(stronger > 0, mode != Mode::Serial, "{mode:?}");
    }
}
