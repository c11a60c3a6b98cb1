//! The consistency levels of logs that lack their initial values, or the order of their writes.

use grudge_checkers::gate::Assumptions;
use grudge_checkers::model::FailedCas;

use super::{assert_says, of_rows, said};
use crate::common::logs::{judge, request};

/// Judges operations that follow one another. Each has a client, a name, a key, a value and a version.
fn judged(rows: &[&str], model: &str, assumptions: Assumptions) -> String {
    let timed = (1..).zip(rows).map(|(turn, row)| format!("{turn}0,{turn}5,ok,{row}\n"));
    let file = format!("start,end,type,process,f,key,value,version\n{}", String::from_iter(timed));

    let mut request = request(Some(model), 0);
    request.request.assumptions = assumptions;
    said(&judge(&[&file], &request))
}

fn nothing_assumed() -> Assumptions {
    Assumptions::default()
}

fn unknown_initial() -> Assumptions {
    let mut assumptions = nothing_assumed();
    assumptions.has_unknown_initial = true;
    assumptions
}

fn one_counter() -> Assumptions {
    let mut assumptions = nothing_assumed();
    assumptions.has_one_version_counter = true;
    assumptions
}

fn one_counter_and_initial(value: i64) -> Assumptions {
    let mut assumptions = one_counter();
    assumptions.initial = Some(value.into());
    assumptions
}

#[test]
fn the_ladder_calls_no_level_broken_that_an_initial_value_explains() {
    let stale = ["a,read,y,9,", "a,write,y,5,", "b,read,y,9,"];
    let written_again = ["c,read,x,1,", "c,write,x,2,", "c,write,x,1,"];
    assert_says(
        &judged(&[stale, written_again].concat(), "ladder", unknown_initial()),
        "invalid",
        "\nsequential: holds\n",
    );
}

#[test]
fn the_ladder_finds_a_stale_read_of_an_initial_value_that_is_written_again() {
    let rows = ["a,read,x,1,", "a,write,x,2,", "b,read,x,1,", "a,write,x,1,"];
    assert_says(&judged(&rows, "ladder", unknown_initial()), "invalid", "linearizable: broken");
}

#[test]
fn an_unknown_initial_value_may_have_a_version() {
    let rows = ["a,read,x,1,5", "a,write,x,2,6", "a,write,x,1,7", "b,read,x,1,7"];
    assert_says(&judged(&rows, "sequential", unknown_initial()), "valid", "");
}

#[test]
fn the_version_of_an_unknown_initial_value_is_the_oldest() {
    let rows = ["a,read,x,9,5", "a,write,x,2,6", "a,read,x,9,5"];
    assert_says(&judged(&rows, "sequential", unknown_initial()), "invalid", "");
}

#[test]
fn a_guarantee_is_not_blamed_alone_for_what_another_may_have_caused() {
    let rows = ["a,write,x,1,", "a,write,x,2,", "a,read,x,1,"];
    assert_says(&judged(&rows, "monotonic-writes", nothing_assumed()), "unknown", "this or another session guarantee");
    assert_says(&judged(&rows, "ladder", nothing_assumed()), "invalid", "monotonic writes: broken");
}

#[test]
fn a_cas_does_not_supply_the_value_that_it_expects() {
    let rows = "a,ok,write,1,0,1\na,ok,cas,\"[3,3]\",2,3\na,ok,read,3,4,5\n";
    assert_says(&of_rows(rows, Some("read-your-writes"), 0), "unknown", "nobody wrote");
}

#[test]
fn a_session_may_find_nothing_after_a_deletion() {
    let after = |between| judged(&["a,write,x,1,13", between, "a,read,x,,"], "session", nothing_assumed());
    assert_says(&after("b,delete,x,,14"), "valid", "");
    assert_says(&after("b,write,x,,14"), "valid", "");
    assert_says(&after("b,delete,y,,14"), "invalid", "read your writes");
}

#[test]
fn the_version_of_an_initial_value_is_not_compared_with_those_of_other_keys() {
    assert_says(
        &judged(&["c,write,y,3,1", "a,read,x,7,50", "a,read,y,3,1"], "linearizable", unknown_initial()),
        "valid",
        "",
    );
}

#[test]
fn the_initial_value_may_be_read_with_and_without_its_version() {
    assert_says(&judged(&["a,read,x,2,3", "a,read,x,2,"], "monotonic-reads", unknown_initial()), "valid", "");
}

#[test]
fn a_deleted_key_may_have_the_version_0() {
    let file = "process,type,f,value,version,start,end\na,ok,write,1,13,0,1\na,ok,delete,,14,2,3\na,ok,read,,0,4,5\n";

    for model in ["session", "sequential", "read-your-writes"] {
        let mut request = request(Some(model), 0);
        request.request.assumptions.has_one_version_counter = model != "session";

        let said = said(&judge(&[file], &request));
        assert!(!said.starts_with("invalid"), "{model}: {said}");
    }
}

#[test]
fn a_later_deletion_does_not_excuse_a_session_that_finds_nothing() {
    let rows = ["a,write,x,1,13", "a,read,x,,", "b,delete,x,,14"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "invalid", "read your writes");
}

#[test]
fn a_deleted_key_may_have_the_version_0_whatever_it_held_at_first() {
    assert_says(&judged(&["a,delete,x,,11", "a,read,x,,0"], "ladder", one_counter_and_initial(100)), "valid", "");
}

#[test]
fn the_version_tells_the_initial_value_from_a_later_write_of_it() {
    let reading =
        |read| judged(&["a,write,x,1,11", "a,write,x,0,12", read], "read-your-writes", one_counter_and_initial(0));
    assert_says(&reading("a,read,x,0,12"), "valid", "");
    assert_says(&reading("a,read,x,0,5"), "invalid", "and then read 0 with version 5");
}

#[test]
fn the_version_of_the_initial_value_is_below_those_of_the_writes() {
    let rows = ["a,read,x,100,20", "a,write,x,1,11"];
    assert_says(&judged(&rows, "writes-follow-reads", one_counter_and_initial(100)), "invalid", "version 20");
}

#[test]
fn an_older_deletion_does_not_excuse_a_read_of_nothing() {
    let rows = ["a,delete,x,,12", "a,write,x,2,13", "a,read,x,,"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "invalid", "and then read nothing");
}

#[test]
fn a_value_may_not_come_back_after_its_deletion_was_seen() {
    let seen = ["a,write,x,1,11", "a,delete,x,,12", "b,read,x,1,11", "b,read,x,,0"];
    assert_says(&judged(&seen, "monotonic-reads", one_counter()), "valid", "");

    let back = [&seen[..], &["b,read,x,1,11"]].concat();
    assert_says(&judged(&back, "monotonic-reads", one_counter()), "invalid", "read nothing");
}

#[test]
fn a_read_without_a_version_has_that_of_its_write() {
    let rows = ["a,write,x,1,11", "a,write,x,2,12", "a,read,x,1,"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "invalid", "and then read 1");
}

#[test]
fn an_inferred_version_may_have_begun_again_after_a_deletion() {
    let rows = ["a,write,x,1,5", "b,read,x,1,", "a,delete,x,,6", "a,write,x,2,1", "b,read,x,2,"];
    assert_says(&judged(&rows, "monotonic-reads", nothing_assumed()), "unknown", "may begin again");
}

#[test]
fn a_read_that_only_a_later_write_explains_proves_nothing() {
    let rows = ["a,write,x,1,13", "a,read,x,,", "b,delete,x,,14"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "unknown", "began after the read had ended");
    assert_says(&judged(&rows, "linearizable", one_counter()), "invalid", "");
}

#[test]
fn a_session_may_not_read_what_it_has_deleted() {
    let rows = ["a,write,x,1,11", "a,delete,x,,12", "a,read,x,1,11"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "invalid", "deleted the key");
}

#[test]
fn the_deletion_of_an_absent_key_needs_no_new_version() {
    let rows = ["a,write,x,1,11", "a,delete,y,,11", "a,read,x,1,11"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "valid", "");
}

#[test]
fn a_second_deletion_may_repeat_the_version_of_the_first() {
    let rows = ["a,write,x,1,11", "a,delete,x,,12", "a,delete,x,,12", "a,write,x,2,13"];
    assert_says(&judged(&rows, "monotonic-writes", one_counter()), "valid", "");
}

#[test]
fn a_deletion_that_repeats_a_version_is_still_newer_than_the_deleted_value() {
    let rows = ["b,write,x,1,11", "b,delete,x,,12", "a,delete,x,,12", "a,read,x,1,11"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "invalid", "and then read 1");
}

#[test]
fn the_version_of_a_deletion_counts_even_if_another_key_has_the_same() {
    let rows = ["b,write,x,7,2", "a,write,y,1,1", "a,delete,y,,2", "a,read,y,1,1"];
    assert_says(&judged(&rows, "read-your-writes", nothing_assumed()), "unknown", "may begin again");
}

#[test]
fn a_deletion_may_not_have_an_older_version_than_the_write_before_it() {
    let rows = ["b,write,z,1,11", "a,write,x,1,12", "a,delete,y,,11"];
    assert_says(&judged(&rows, "monotonic-writes", one_counter()), "invalid", "with version 11");
}

#[test]
fn the_deletion_of_an_absent_key_does_not_make_an_earlier_read_stale() {
    let rows = ["a,write,y,1,11", "a,read,x,,0", "a,delete,x,,11"];
    assert_says(&judged(&rows, "linearizable", one_counter()), "valid", "");
}

#[test]
fn a_read_of_nothing_may_report_the_version_of_any_deletion() {
    let tombstone = ["a,delete,x,,1", "a,write,y,1,2", "a,delete,x,,2", "a,read,x,,1"];
    let zero = ["a,delete,x,,0", "a,write,x,1,1", "a,delete,x,,2", "a,read,x,,0"];

    for rows in [tombstone, zero] {
        assert_says(&judged(&rows, "linearizable", one_counter()), "valid", "");
        assert_says(&judged(&rows, "read-your-writes", one_counter()), "valid", "");
    }
}

#[test]
fn a_read_of_nothing_is_as_new_as_the_deletion_that_it_must_have_seen() {
    let rows = ["a,write,x,1,1", "a,write,y,1,2", "a,write,y,2,3", "a,delete,x,,4"];
    let reads = ["b,read,x,1,1", "b,read,x,,0", "b,read,y,1,2"];
    assert_says(&judged(&[&rows[..], &reads].concat(), "sequential", one_counter()), "invalid", "read nothing");
}

#[test]
fn the_version_of_an_absent_key_is_not_believed_with_unknown_initial_values() {
    let lost = ["a,write,x,1,11", "a,read,x,,11"];
    assert_says(&judged(&lost, "read-your-writes", unknown_initial()), "invalid", "read nothing");

    let stale = ["a,write,x,1,11", "b,read,x,,11"];
    assert_says(&judged(&stale, "sequential", unknown_initial()), "valid", "");
}

#[test]
fn a_guarantee_that_compares_a_write_without_a_version_is_not_known_to_hold() {
    let rows = ["a,write,x,1,", "a,read,x,,", "a,read,x,1,1"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "unknown", "no certain place");
}

#[test]
fn a_stale_value_does_not_pass_for_its_fresh_version() {
    let rows = ["a,write,x,1,1", "a,write,x,2,2", "a,read,x,1,2"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "unknown", "one version has two values");
}

#[test]
fn a_read_without_a_value_may_not_go_back_to_a_version_from_before_the_history() {
    let rows = ["a,write,x,,5", "a,read,x,,3"];
    assert_says(&judged(&rows, "read-your-writes", one_counter()), "invalid", "version 3");
    assert_says(&judged(&rows, "session", nothing_assumed()), "invalid", "read your writes");
}

#[test]
fn a_read_without_a_value_may_not_see_a_deleted_version() {
    let rows = ["a,write,x,,1", "a,delete,x,,2", "a,read,x,,1"];
    assert_says(&judged(&rows, "linearizable", one_counter()), "invalid", "");
}

#[test]
fn only_a_deletion_explains_an_absent_key_in_a_history_without_values() {
    let deleted = ["a,write,x,,1", "a,delete,x,,2", "a,read,x,,0"];
    assert_says(&judged(&deleted, "linearizable", one_counter()), "valid", "");

    let lost = ["a,write,x,,1", "a,delete,x,,2", "a,write,x,,3", "a,read,x,,0"];
    assert_says(&judged(&lost, "linearizable", one_counter()), "invalid", "");
}

#[test]
fn a_deletion_of_unknown_outcome_leaves_no_doubt_where_another_explains_the_read() {
    let history = crate::steps::history("1 delete null ?; 2 write 1 1 11; 2 delete null null 12; 2 read null null 0");

    for model in ["linearizable", "read-your-writes"] {
        let mut request = request(Some(model), 0).request;
        request.assumptions = one_counter();

        let judged = grudge_checkers::gate::judge(&history, &request).expect("the request fits");
        assert_eq!(judged.judgement.verdict.name(), "valid", "{model}");
    }
}

#[test]
fn the_deletion_of_an_emptied_key_may_change_nothing() {
    let rows = ["a,write,x,1,1", "a,write,x,,2", "a,write,y,1,3", "a,delete,x,,3", "a,read,x,,2"];
    assert_says(&judged(&rows, "linearizable", one_counter()), "valid", "");
    assert_says(&judged(&rows, "session", nothing_assumed()), "valid", "");
}

#[test]
fn a_later_deletion_does_not_hide_that_a_write_of_null_was_seen() {
    let rows = ["b,write,x,1,1", "b,write,x,,2", "a,read,x,,2", "a,read,x,1,1", "b,delete,x,,3"];
    assert_says(&judged(&rows, "monotonic-reads", one_counter()), "invalid", "and then read 1");
    assert_says(&judged(&rows, "sequential", one_counter()), "invalid", "");
}

#[test]
fn a_deletion_does_not_excuse_a_read_of_a_null_that_was_overwritten() {
    let written_again = ["a,write,x,,1", "a,write,x,7,2", "a,write,x,,3", "a,read,x,,1", "b,delete,x,,4"];
    let deleted_later = ["a,write,x,,1", "a,write,x,7,2", "a,delete,x,,3", "a,read,x,,1"];
    let deleted_earlier = ["a,delete,x,,1", "a,write,x,,2", "a,write,x,7,3", "a,read,x,,2"];

    for rows in [&written_again[..], &deleted_later, &deleted_earlier] {
        assert_says(&judged(rows, "linearizable", one_counter()), "invalid", "");
        assert_says(&judged(rows, "read-your-writes", one_counter()), "invalid", "and then read nothing");
        assert_says(&judged(rows, "session", nothing_assumed()), "invalid", "read your writes");
    }
}

#[test]
fn a_read_of_a_written_null_is_not_taken_for_one_of_a_later_write() {
    let writes = ["a,delete,x,,1", "a,write,x,,2", "a,write,x,7,3", "a,write,x,,4"];
    let rows = [&writes[..], &["b,read,x,7,3", "b,read,x,,2"]].concat();
    assert_says(&judged(&rows, "monotonic-reads", one_counter()), "invalid", "and then read nothing");
}

#[test]
fn nodes_without_values_have_converged_only_if_their_versions_agree() {
    let reading = |read| judged(&["a,write,x,,1", "a,write,x,,2", "b,read,x,,2", read], "convergent", one_counter());
    assert_says(&reading("c,read,x,,2"), "valid", "");
    assert_says(&reading("c,read,x,,1"), "invalid", "read a value with version 1");
}

#[test]
fn versions_that_no_write_has_reported_leave_convergence_in_doubt() {
    let before_the_history = ["a,write,x,,5", "b,read,x,,3", "c,read,x,,"];
    let of_another_key = ["a,write,x,,1", "b,read,x,,1", "a,write,y,,2", "c,read,x,,2"];

    for rows in [&before_the_history[..], &of_another_key] {
        assert_says(&judged(rows, "convergent", one_counter()), "unknown", "another version");
    }
}

#[test]
fn nodes_without_values_are_not_known_to_agree_if_two_writes_have_their_version() {
    let rows = ["a,write,x,,1", "b,write,x,,1", "a,read,x,,1", "b,read,x,,1"];
    assert_says(&judged(&rows, "convergent", one_counter()), "unknown", "two writes have the same version");
}

#[test]
fn a_history_without_values_may_have_a_cas() {
    let updates = ["a,write,x,,1", "a,cas,x,\"[null,null]\",2", "a,delete,x,,3"];
    let reading = |read| judged(&[&updates[..], &[read]].concat(), "linearizable", one_counter());
    assert_says(&reading("a,read,x,,0"), "valid", "");
    assert_says(&reading("a,read,x,,2"), "invalid", "read a value with version 2");
}

#[test]
fn a_session_does_not_believe_the_version_of_a_cas_that_deletes() {
    let rows = ["a,write,x,1,1", "a,cas,x,\"[1,null]\",0", "a,read,x,,0"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "valid", "");
}

/// Checks a write of a value, a `cas` that fails to replace a value, and further rows, with `--failed-cas observe`.
fn with_failed_cas(written: &str, expected: &str, rows: &str) -> String {
    let file = format!(
        "start,end,type,process,f,value,version\n0,1,ok,a,write,{written},1\n2,3,fail,b,cas,\"[{expected},{written}]\",\n{rows}"
    );

    let mut request = request(Some("linearizable"), 0);
    request.request.assumptions.failed_cas = FailedCas::FoundAnother;
    said(&judge(&[&file], &request))
}

#[test]
fn a_failed_cas_is_observed_in_a_history_with_versions() {
    assert_says(&with_failed_cas("1", "2", ""), "valid", "");
    assert_says(&with_failed_cas("1", "1", ""), "invalid", "");
}

#[test]
fn a_failed_cas_without_values_shows_nothing() {
    assert_says(&with_failed_cas("null", "null", ""), "valid", "");
    assert_says(&with_failed_cas("null", "null", "4,5,ok,a,write,null,\n"), "unknown", "no certain place");

    // Versions that begin again are in doubt, so this is checked once more without them.
    assert_says(&with_failed_cas("null", "null", "4,5,ok,a,delete,,2\n6,7,ok,a,write,null,1\n"), "unknown", "");
}

#[test]
fn a_failed_cas_with_neither_values_nor_versions_does_not_make_a_history_valid() {
    let history = crate::steps::history("1 cas [null,null] !");
    let mut request = request(Some("linearizable"), 0).request;
    request.assumptions.failed_cas = FailedCas::FoundAnother;

    let judged = grudge_checkers::gate::judge(&history, &request).expect("the request fits");
    assert_eq!(judged.judgement.verdict.name(), "unknown");
}

#[test]
fn the_deletion_of_another_key_excuses_no_session_without_values() {
    let rows = ["a,write,x,,1", "a,delete,y,,2", "a,write,x,,3", "a,read,x,,0"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "invalid", "read your writes");
}

#[test]
fn a_write_without_a_value_may_not_repeat_a_version() {
    let rows = ["a,write,x,,5", "a,write,x,,5", "a,read,x,,5"];
    assert_says(&judged(&rows, "monotonic-writes", one_counter()), "invalid", "");
}

#[test]
fn no_line_of_the_ladder_holds_beside_a_value_that_nobody_wrote() {
    let rows = ["a,write,x,1,1", "a,read,x,9,2"];
    assert_says(&judged(&rows, "ladder", one_counter()), "invalid", "read your writes: unknown");
}

#[test]
fn a_session_without_values_is_judged_by_its_versions() {
    let rows = ["a,write,x,,11", "a,write,x,,12", "a,read,x,,11"];
    assert_says(&judged(&rows, "session", nothing_assumed()), "invalid", "read your writes");
}

#[test]
fn no_line_of_the_ladder_compares_the_versions_of_two_keys() {
    let rows = ["a,write,y,2,2", "b,read,y,,", "a,write,x,1,1"];
    assert_says(&judged(&rows, "ladder", nothing_assumed()), "invalid", "monotonic writes: unknown");
}

#[test]
fn the_ladder_does_not_say_that_a_level_holds_which_the_versions_put_in_doubt() {
    let rows = ["b,write,x,1,11", "a,delete,x,,12", "a,read,x,1,11"];
    assert_says(&judged(&rows, "ladder", nothing_assumed()), "invalid", "read your writes: unknown");
}

#[test]
fn the_ladder_of_a_history_has_the_same_doubt_as_that_of_a_log() {
    let history = crate::steps::history("1 write 1 1 11; 2 delete null null 12; 2 read null 1 11");
    let judged = grudge_checkers::gate::judge(&history, &request(Some("ladder"), 0).request).expect("the request fits");

    let notes = judged.judgement.notes.join("\n");
    assert!(notes.contains("linearizable: broken") && notes.contains("read your writes: unknown"), "{notes}");
}
