//! Durability, written values and versions: small histories with one violation each, and their neighbours without it.

use std::time::Duration;

use grudge_checkers::integrity::{self, Durability, Shape, VersionScope};
use grudge_checkers::paired::PairedHistory;

use crate::steps::{assert_says, expect, history};

#[track_caller]
fn expect_durable(durability: Durability, steps: &str, words: &str) {
    let history = history(steps);
    assert_says(&durability.diagnose(&PairedHistory::new(&history).expect("it pairs")).verdict, steps, words);
}

#[test]
fn a_loss_is_shown_by_the_first_read_from_which_on_it_is_missing() {
    let of_set = "1 add 1; 2 read null [1]; 2 read null []; 2 read null []; 2 read null []";
    expect("set", of_set, "last shown by the read of events 2 and 3, and is missing from the read of events 4 and 5");
    expect("durability", of_set, "the read (events 4 and 5) found nothing; no later read has it");

    let of_register = "1 write 1; 2 read null null; 2 read null 1; 2 read null null; 2 read null null";
    expect("durability", of_register, "the read (events 6 and 7) found nothing");
}

#[test]
fn a_loss_is_shown_after_a_writing_transaction_that_has_read_the_write() {
    let missing = r#"2 txn [["r",1,null]] [["r",1,[]]]"#;
    let showing = r#"1 txn [["r",1,null],["append",2,1]] [["r",1,[5]],["append",2,1]]"#;
    let steps = format!(r#"1 txn [["append",1,5]]; {missing}; {showing}; {missing}; {missing}"#);
    expect("durability", &steps, "the read (events 6 and 7) found nothing; no later read has it");
}

#[test]
fn a_stale_element_is_shown_by_the_first_read_that_misses_it() {
    let steps = "1 add 1; 2 read null []; 2 read null [1]; 2 read null []; 2 read null [1]";
    expect("set", steps, "read of events 2 and 3, which began later; the read of events 4 and 5 shows it");
}

#[test]
fn the_last_read_of_a_register_shows_its_last_write() {
    for (steps, words) in [
        ("1 write 1; 1 write 2; 2 read null 2", "valid"),
        ("1 write 1; 1 write 2; 2 read null 1", "1 acknowledged write is lost"),
        ("1 write 1; 1 write 2; 2 read null null", "2 acknowledged writes are lost"),
        ("1 write 1; 1 write 2; 2 read null 1; 2 read null 2", "valid"),
        ("1 write 1 ( 1; 2 write 2; 1 ); 3 read null 1", "valid"),
        ("1 write 1 ?; 2 write 2; 3 read null 1", "valid"),
        ("1 write 1", "no acknowledged write was read back"),
    ] {
        expect("durability", steps, words);
    }
}

#[test]
fn each_node_has_to_keep_a_write() {
    expect("durability", "1 add 1; 2@n1 read null [1]; 3@n2 read null []", "lost at some nodes");
    expect("durability", "1 write 1 ( 1; 2 write 2; 1 ); 3@n1 read null 1; 4@n2 read null 2", "the concurrent 1");
    expect("durability", "1 add 1 ?; 2@n1 read null [1]; 3@n2 read null []", "lost at some nodes");
}

#[test]
fn a_lost_transaction_counts_once() {
    let steps = r#"1 txn [["append",0,1],["w",1,1]]; 2 txn [["r",0,null],["r",1,null]] [["r",0,[]],["r",1,null]]"#;
    expect("durability", steps, "1 acknowledged commit is lost");
}

#[test]
fn sums_show_lost_increments_and_transfers() {
    expect(
        "durability",
        r#"1 increment 0; 1 increment 0; 2 read [0] {"0":1}"#,
        "at least 1 acknowledged commit is lost",
    );
    expect("durability", r#"1 increment 0; 1 increment 0 ?; 2 read [0] {"0":1}"#, "valid");

    expect("durability", "1 increment 0; 2 read [0] {}", "is lost");

    let transfer = r#"1 transfer {"from":0,"to":1,"amount":5};"#;
    expect_durable(Durability::of(Shape::Balances(10)), &format!("{transfer} 2 read 2 [5,15]"), "valid");
    expect_durable(Durability::of(Shape::Balances(10)), &format!("{transfer} 2 read 2 [10,10]"), "is lost");
}

#[test]
fn only_a_log_that_was_polled_to_its_end_shows_a_loss() {
    let start = r#"1 send [["send",0,7]] [["send",0,[1,7]]]; 2 assign [0];"#;
    let empty = r#"2 poll [["poll"]] [["poll",{}]];"#;
    let full = r#"2 poll [["poll"]] [["poll",{"0":[[1,7]]}]];"#;

    for (polls, words) in [(empty, "message is lost"), (full, "was read back"), (&format!("{full}{empty}"), "valid")] {
        expect_durable(Durability::of(Shape::Logs), &format!("{start}{polls}"), words);
    }
}

#[test]
fn a_bound_excuses_only_what_was_written_just_before_a_fault() {
    let mut durability = Durability::of(Shape::Sets);
    durability.max_loss = Some(Duration::from_secs(2));
    let kill = r#""nemesis" start-kill 0;"#;

    for (steps, words) in [
        (format!("1 add 1; +1; {kill}"), "valid"),
        (format!("1 add 1; +3; {kill}"), "is lost"),
        (format!("{kill} 1 add 1;"), "is lost"),
    ] {
        expect_durable(durability, &format!("{steps} 2 read null []"), words);
    }
}

#[test]
fn a_value_that_is_read_was_written_before() {
    for (steps, words) in [
        ("1 write 1 ?; 2 read null 1", "valid"),
        ("1 write 1; 2 read null -77", "invented"),
        ("2 read null 1; 1 write 1", "invented"),
        ("1 write 1 !; 2 read null 1", "failed write"),
        ("1 write 1", "nothing to check"),
    ] {
        let history = history(steps);
        let diagnosis = integrity::written_values(Shape::Registers, &PairedHistory::new(&history).expect("it pairs"));
        assert_says(&diagnosis.verdict, steps, words);
    }
}

#[test]
fn versions_are_unique_and_ordered() {
    for (steps, words) in [
        ("1 write 1 1 5; 1 write 2 2 7; 2 read null 1 5", "valid"),
        ("1 write 1 1 5; 1 write 2 2 5", "1 version was given to several"),
        ("1 write 1 1 5; 2 write 2 2 4", "went back"),
        ("1 write 1 1 5; 2 read null 1 6", "found 1 with version 6"),
    ] {
        let history = history(steps);
        let diagnosis = integrity::versions(VersionScope::Global, &PairedHistory::new(&history).expect("it pairs"));
        assert_says(&diagnosis.expect("it has versions").verdict, steps, words);
    }
}
