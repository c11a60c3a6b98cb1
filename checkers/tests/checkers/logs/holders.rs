//! The model `holders`, for clients that go on after a timeout or have several calls pending.

use super::{assert_says, of_keys, of_rows, verdict};

/// Judges a log in which `a` acquires, makes some calls, and `b` acquires from 10 to 11.
fn before_second_holder(rows: &str) -> String {
    of_keys(&format!("a,ok,acquire,x,,1,3\n{rows}b,ok,acquire,x,,10,11\n"), "holders")
}

#[test]
fn no_overlapping_call_ends_a_belief_that_may_go_on() {
    let table = [
        // Work goes on beside another call.
        "a,ok,work,x,,4,20\na,ok,release,x,,5,6\n",
        "a,ok,work,x,,4,20\na,fail,prove,x,,5,6\n",
        "a,ok,work,x,,4,20\na,info,prove,x,,5,6\n",
        // Work began before a refusal arrived, or before the lock was granted.
        "a,fail,prove,x,,4,6\na,ok,work,x,,5,20\n",
        "a,ok,work,x,,2,20\na,ok,release,x,,4,5\n",
    ];

    for rows in table {
        let said = before_second_holder(rows);
        assert_says(&said, "unknown", "several calls pending at once");
        assert_says(&said, "unknown", "two holders at once");
    }
}

#[test]
fn no_overlapping_call_hides_a_belief_that_certainly_goes_on() {
    let table = [
        // Another lock is acquired while a proof is pending.
        ("a,fail,prove,x,,4,20\na,ok,acquire,y,,5,6\n", "held the lock until its `prove` (line 3)"),
        // The refusal came before the lock was granted.
        ("a,fail,prove,x,,1,2\na,ok,prove,x,,28,29\n", "a made a fenced write (line 4)"),
    ];

    for (rows, part) in table {
        assert_says(&before_second_holder(rows), "invalid", part);
    }
}

#[test]
fn a_holder_that_goes_on_after_a_refusal_or_a_timeout_still_holds() {
    for outcome in ["fail", "info"] {
        for going_on in ["work,x,,6,20", "work,x,,20,21", "prove,x,,20,21"] {
            let rows = format!("a,{outcome},prove,x,,4,5\na,ok,{going_on}\n");
            assert_says(&before_second_holder(&rows), "invalid", "two holders at once");
        }
    }
}

#[test]
fn a_holder_that_has_given_up_is_not_accused() {
    let table = [
        "a,info,prove,x,,4,50\na,ok,release,x,,5,6\n",
        "a,info,prove,x,,4,5\na,ok,release,x,,20,21\n",
        "a,fail,prove,x,,4,5\na,ok,prove,x,,6,7\na,ok,release,x,,8,9\n",
    ];

    for rows in table {
        assert_says(&before_second_holder(rows), "valid", "");
    }
}

#[test]
fn a_success_after_a_refusal_is_the_outcome_of_a_holder() {
    let said = before_second_holder("a,fail,prove,x,,12,13\na,ok,work,x,,14,15\n");
    assert_says(&said, "invalid", "after that a worked (line 4)");
}

#[test]
fn a_use_without_the_lock_beside_another_client_leaves_the_verdict_unknown() {
    let table = [
        "a,ok,release,x,,4,5\na,ok,work,x,,6,20\n",
        "a,ok,release,x,,4,5\nc,ok,prove,x,,20,21\n",
        "a,ok,release,x,,4,5\nc,ok,work,x,,6,8\nd,ok,work,x,,7,9\n",
    ];

    for rows in table {
        assert_says(&before_second_holder(rows), "unknown", "while another client held or used it");
    }
}

#[test]
fn a_use_without_the_lock_is_noted_if_nobody_else_has_it() {
    let table = [
        "a,ok,release,x,,4,5\na,ok,work,x,,6,7\n",
        "a,info,prove,x,,4,5\nrenamed,ok,prove,x,,6,7\n",
        "a,fail,prove,x,,4,5\nb,ok,release,x,,12,13\na,info,acquire,x,,14,15\na,ok,prove,x,,20,21\n",
    ];

    for rows in table {
        assert_says(&before_second_holder(rows), "valid", "without holding the lock");
    }
}

#[test]
fn an_answer_may_have_come_before_a_grant_within_the_skew_or_the_resolution() {
    for ending in ["fail,prove", "info,prove"] {
        // With tokens in this order, the holder that ends is the later one.
        for (first_token, second_token) in [(1, 2), (2, 1)] {
            let is_invalid = |grant: u64, skew: u64| {
                let rows = format!(
                    "b,ok,acquire,{second_token},{grant},{grant}\na,ok,acquire,{first_token},1,2\na,{ending},,100,200\n"
                );
                of_rows(&rows, Some("holders"), skew).starts_with("invalid")
            };

            let found = [is_invalid(199, 0), is_invalid(200, 0), is_invalid(160, 30), is_invalid(180, 30)];
            assert_eq!(found, [true, false, true, false], "{ending}, {first_token}");
        }
    }
}

#[test]
fn either_of_two_grants_within_the_skew_may_have_come_first() {
    let rows = "a,ok,acquire,,1,101\nb,ok,acquire,,1,105\nb,ok,release,,106,107\na,ok,release,,501,502\n";
    assert_says(&of_rows(rows, Some("holders"), 2), "invalid", "");
    assert_says(&of_rows(rows, Some("holders"), 10), "valid", "");
}

#[test]
fn a_use_within_the_skew_of_a_grant_does_not_hide_a_later_one() {
    for later in ["work", "prove", "release"] {
        let rows = format!("a,ok,acquire,,1,2\na,ok,work,,11,105\nb,ok,acquire,,51,101\na,ok,{later},,5001,5002\n");
        assert_says(&of_rows(&rows, Some("holders"), 10), "invalid", "");
    }
}

#[test]
fn a_holder_that_falls_silent_after_a_use_still_holds() {
    for rows in ["a,ok,prove,x,,4,5\n", "a,ok,prove,x,,9,12\n"] {
        assert_says(&before_second_holder(rows), "invalid", "did nothing more");
    }
}

#[test]
fn a_retry_in_the_tick_of_a_timeout_is_not_overlooked() {
    assert_says(&before_second_holder("a,info,prove,x,,4,6\na,ok,prove,x,,6,7\n"), "unknown", "did nothing more");
}

/// Returns the verdicts on a holder that is refused at 21 and succeeds from `retry` on, and whose earlier calls overlap.
/// They are for several ways to write times, each without and with a skew.
fn retrying_at(retry: u64) -> Vec<&'static str> {
    let calls = [
        ("a,ok,acquire", 1, 2),
        ("a,ok,prove", 5, 8),
        ("a,ok,prove", 6, 9),
        ("a,fail,prove", 10, 21),
        ("a,ok,work", retry, 30),
        ("b,ok,acquire", 100, 101),
    ];
    let file = |columns: &str, times: fn(u64, u64) -> String| {
        let rows = calls.map(|(call, start, end)| format!("{call},{}\n", times(start, end)));
        format!("process,type,f,{columns}\n{}", rows.concat())
    };

    let files = [
        file("start_ns,end_ns", |start, end| format!("{start},{end}")),
        file("start_ms,end_ms", |start, end| format!("{start},{end}")),
        file("start_ms,duration", |start, end| format!("{start},{}ms", end - start)),
        file("start_ms,duration", |start, end| format!("{start},{}.3ms", end - start)),
    ];
    files.iter().flat_map(|file| [0, 3].map(|skew| verdict(file, "holders", skew))).collect()
}

#[test]
fn a_retry_in_the_tick_of_a_refusal_is_not_overlooked() {
    assert_eq!(retrying_at(21), ["unknown"; 8]);
}

#[test]
fn work_that_began_before_a_refusal_does_not_renew_the_belief() {
    assert_eq!(retrying_at(20), ["valid"; 8]);
}

#[test]
fn a_success_between_two_refusals_does_not_undo_the_second() {
    for start in [6, 7] {
        let rows = format!("a,fail,prove,x,,4,6\na,fail,prove,x,,5,9\na,ok,prove,x,,{start},8\n");
        assert_says(&before_second_holder(&rows), "valid", "");
    }
}

#[test]
fn drifting_offsets_do_not_explain_an_overlap_beyond_the_skew() {
    let file = "process,type,f,value,start_ms,end_ms\nb,ok,acquire,,25,26\nb,fail,prove,,27,96\na,ok,acquire,,42,63\n\
                a,ok,release,,66,87\nb,fail,prove,,93,109\nc,fail,acquire,,124,130\n";
    assert_eq!(verdict(file, "holders", 30_000_000), "invalid");
}

#[test]
fn a_release_on_another_clock_may_have_come_after_its_grant() {
    let file = "process,clock,type,f,value,start,end\n\
                a,n,ok,acquire,,21,22\na,m,ok,release,,11,12\nb,n,ok,acquire,,501,502\n";
    let verdicts = [5, 30].map(|skew| verdict(file, "holders", skew));
    assert!(verdicts[0] == "invalid" && verdicts[1] != "invalid", "{verdicts:?}");
}

#[test]
fn a_refused_acquisition_does_not_keep_a_holder_from_going_on() {
    let rows = "a,info,prove,x,,4,5\na,fail,acquire,x,,6,7\na,ok,prove,x,,8,9\na,ok,release,x,,20,21\n";
    assert_says(&before_second_holder(rows), "invalid", "");
}

#[test]
fn offsets_that_move_work_behind_its_release_prove_nothing() {
    let file = "process,clock,type,f,value,start,end\n\
                a,n,ok,acquire,,11,21\na,m,ok,work,,23,201\na,n,ok,release,,41,51\nb,n,ok,acquire,,61,71\n";
    assert_eq!(verdict(file, "holders", 30), "unknown");
}

#[test]
fn a_client_may_make_other_calls_while_it_waits_for_a_lock() {
    let rows = "b,ok,acquire,x,,1,2\na,ok,acquire,x,,3,20\na,fail,acquire,y,,4,5\n\
                b,ok,release,x,,10,11\na,ok,release,x,,30,31\n";
    assert_says(&of_keys(rows, "holders"), "valid", "");
}

#[test]
fn overlapping_calls_of_a_bystander_do_not_hide_two_holders() {
    assert_says(&before_second_holder("c,fail,acquire,x,,1,9\nc,fail,acquire,x,,2,8\n"), "invalid", "");
}

#[test]
fn a_doubt_names_overlapping_calls_of_a_client_in_the_counterexample() {
    for outcome in ["fail", "info"] {
        let rows =
            format!("a,{outcome},work,x,,4,6\na,ok,work,x,,5,20\nc,fail,acquire,x,,1,90\nc,fail,acquire,x,,2,80\n");
        assert_says(&before_second_holder(&rows), "unknown", "(such as line 3 and line 4)");
    }
}
