//! The logs of lock services: tokens beside other answers, and the rows of expiries.

use super::{assert_says, of_rows, said};
use crate::common::logs::{judge, request};

fn fenced(rows: &str) -> String {
    said(&judge(&[&format!("process,type,f,argument,result,start,end\n{rows}")], &request(Some("fenced-mutex"), 0)))
}

#[test]
fn the_number_that_a_release_returns_is_no_token() {
    assert_says(&fenced("a,ok,acquire,,7,0,1\na,ok,release,7,1,2,3\n"), "valid", "");
}

#[test]
fn a_proof_is_judged_by_the_token_that_it_has_sent() {
    assert_says(&fenced("a,ok,acquire,,1,0,1\nb,ok,acquire,,2,2,3\na,ok,prove,1,2,4,5\n"), "invalid", "token 1");
}

#[test]
fn expiries_get_the_advice_that_fits_the_model() {
    let rows = "a,ok,acquire,,0,1\nservice,ok,release,,2,3\nb,ok,acquire,,4,5\n";
    assert_says(&of_rows(rows, Some("owned-mutex"), 0), "invalid", "check with `--model mutex`");
    assert_says(&of_rows(rows, Some("reentrant-mutex"), 0), "invalid", "the client whose lock has expired");
}

#[test]
fn the_holder_of_a_lock_is_called_by_its_name() {
    assert_says(&of_rows("a,ok,acquire,,0,1\nb,ok,acquire,,2,3\n", Some("owned-mutex"), 0), "invalid", "held by a ");
}

#[test]
fn the_verifier_accepts_releases_without_a_token() {
    let file = "process,type,f,argument,result,start,end\na,ok,acquire,,7,0,1\na,ok,release,,OK,2,3\n";
    let mut request = request(Some("fenced-mutex"), 0);
    request.verifies = true;

    let judged = judge(&[file], &request);
    assert!(matches!(judged.proof, Some(Ok(_))), "{:?}", judged.proof);
}
