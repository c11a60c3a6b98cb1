//! The checks of recipes, watches and counters: small histories with one violation each, and their neighbours without
//! it.

use crate::steps::expect;

/// Formats an `acquire` of lock 0 whose process, hold and ticket have the same number.
fn acquire(number: u8, more: &str) -> String {
    format!(r#"{number} acquire {{"hold":{number},"locks":[0]{more}}} {{"ticket":{number}}};"#)
}

#[test]
fn holds_conflict_only_while_both_are_proven() {
    let both = acquire(1, "") + &acquire(2, "") + "2 prove 2;";
    expect("holds", &format!("{both} 1 prove 1"), "while it was held by process 1");
    expect("holds", &format!("{both} 1 prove 1 !"), "valid");
    expect("holds", &format!("{} 1 prove 1 ( 1; {} 1 ); 2 prove 2", acquire(1, ""), acquire(2, "")), "valid");
}

#[test]
fn readers_share_a_lock_and_exclude_a_writer() {
    let shared = r#","shared":true"#;
    for (first, second, words) in [(shared, shared, "valid"), (shared, "", "held by"), ("", shared, "held by")] {
        expect("holds", &(acquire(2, first) + &acquire(1, second) + "1 prove 1; 2 prove 2"), words);
    }
}

#[test]
fn a_semaphore_admits_its_permits() {
    let three = [1, 2, 3].map(|number| acquire(number, r#","permits":2"#)).concat() + "1 prove 1; 2 prove 2;";
    expect("holds", &three, "valid");
    expect("holds", &(three + "3 prove 3"), "and process 2");
}

#[test]
fn a_later_ticket_must_not_go_first() {
    expect("holds", &(acquire(2, "") + "2 prove 2;" + &acquire(1, "") + "1 prove 1"), "ahead of it in the line");
}

#[test]
fn values_of_another_form_are_unknown() {
    expect("holds", "1 acquire null 5", "unknown: event 0: the value of `acquire` does not fit");
}

#[test]
fn a_barrier_holds_until_it_may_be_lowered() {
    expect("barrier", "1 raise 0; 1 lower 0 ?; 2 wait 0", "valid");
    expect("barrier", "1 raise 0; 1 lower 0 !; 2 wait 0", "passed the barrier");
    expect("barrier", "2 wait 0 ( 0; 1 raise 0; 2 )", "unknown");
}

#[test]
fn a_group_enters_and_leaves_together() {
    let entered = "1 enter 2 ( 2; 2 enter 2; 1 );";
    expect("double-barrier", "1 enter 2; 2 enter 2", "only 1 of 2");
    expect("double-barrier", &format!("{entered} 1 leave 0; 2 leave 0"), "had left before");
    expect("double-barrier", &format!("{entered} 1 leave 0; 2 leave 0 !"), "valid");
}

#[test]
fn copies_of_a_configuration_follow_it() {
    let copy = |process, value, version, events| {
        format!(r#"{process} cached null {{"value":{value},"version":{version},"registrations":1,"events":{events}}}"#)
    };
    for (pause, last, words) in [
        ("+4", copy(2, 7, 1, 1), "valid"),
        ("+6", copy(2, 7, 1, 1), "still has version 1"),
        ("", copy(1, 7, 1, 1), "went back"),
        ("", copy(2, 9, 3, 1), "not published"),
        ("", copy(2, 7, 2, 1), "another value"),
        ("", copy(2, 8, 2, 2), "2 events for 1"),
    ] {
        expect("config", &format!("0 publish 7; 0 publish 8; {}; {pause}; {last}", copy(1, 8, 2, 0)), words);
    }
}

#[test]
fn a_dead_provider_is_gone_after_enough_calm_time() {
    let start = r#""nemesis" start-kill 0;"#;
    let stop = r#""nemesis" stop-kill 0;"#;
    for (between, words) in [
        ("+6".to_owned(), "valid"),
        ("+8".to_owned(), "more than 7s"),
        ("+8; 3 lookup 0 !".to_owned(), "valid"),
        (format!("{start} +60"), "valid"),
        (format!("{start} {stop} +9"), "valid"),
        (format!("{start} {stop} +11"), "more than 7s"),
    ] {
        expect("registry", &format!("1 register 5 4000; 1 crash 5; {between}; 2 route 0 5"), words);
    }
}

#[test]
fn a_lookup_is_current_and_a_cache_may_lag() {
    for (steps, words) in [
        ("2 lookup 0 []; 1 prove 5", "missed provider 5"),
        ("2 lookup 0 []; 1 prove 5 !", "valid"),
        ("2 view 0 []; 1 prove 5", "valid"),
        ("+8; 2 view 0 []; 1 prove 5", "missed provider 5"),
        ("1 deregister 5; 2 lookup 0 [5]", "after its `deregister`"),
        ("1 deregister 5; 2 view 0 [5]", "valid"),
        ("2 view 0 [6]", "had not registered"),
    ] {
        expect("registry", &format!("1 register 5 4000; {steps}"), words);
    }
}

/// Revisions 2, 3 and 4, and a write of unknown outcome.
const WRITES: &str = "0 write [[0,1]] 0 2; 0 write [[1,2],[2,null]] 0 3; 0 write [[0,3]] 0 4; 0 write [[3,4]] ?;";

#[test]
fn each_guarantee_of_a_stream_is_named() {
    for (start, responses, words) in [
        (2, "[[3,1,2],[3,2,null]],[[4,0,3],[5,3,4]]", "valid"),
        (2, "[[4,0,3],[3,1,2],[3,2,null]]", "not ordered"),
        (3, "[[2,0,1]]", "not ordered"),
        (2, "[[2,0,1]]", "not unique"),
        (2, "[[3,1,2],[3,1,2],[3,2,null]]", "not unique"),
        (2, "[[4,0,3]]", "not reliable"),
        (3, "[[4,0,3]]", "not resumable"),
        (2, "[[3,1,2]],[[3,2,null]]", "not atomic"),
        (2, "[[3,1,2]]", "not atomic"),
        (2, "[[3,1,2],[3,2,null]]", "not bookmarkable"),
        (2, "[[3,1,9],[3,2,null]]", "not truthful"),
        (2, "[[3,1,2],[3,2,null],[4,0,3],[5,3,9]]", "not truthful"),
    ] {
        let part = format!(r#"{{"start":{start},"responses":[{responses}],"progress":4}}"#);
        expect("watch", &format!(r#"{WRITES} 1 watch {{"from":3}} {part}"#), words);
    }
}

#[test]
fn each_guarantee_of_one_shot_watches_is_named() {
    // `e1` is the event of key 1, and `r13` a read of it at zxid 3.
    let step = |step: &str| match step.split_at(1) {
        ("e", key) => format!(r#",{{"event":{key}}}"#),
        (_, read) => format!(r#",{{"read":[{},{}]}}"#, &read[..1], &read[1..]),
    };

    for (trace, words) in [
        ("e2 e1 e0 r02 r13 e0 r04", "valid"),
        ("e0 e0", "not unique"),
        ("r02", "not resumable"),
        ("r01 r02", "not reliable"),
        ("e0 e1 r13", "not atomic"),
        ("e0 r04", "not ordered"),
        ("r11 e1 e0", "not ordered"),
    ] {
        let trace: String = trace.split(' ').map(step).collect();
        expect("watch", &format!(r#"{WRITES} 1 watch 0 [{{"resume":[3,1]}}{trace}]"#), words);
    }
}

#[test]
fn counters_only_grow() {
    for (steps, words) in [
        (r#"1 read 0 ( {"a":0}; 2 increment 0 {"a":1}; 1 ); 1 increment 0 {"a":2}"#, "valid"),
        (r#"1 increment 0 ( {"a":1}; 2 increment 0 {"a":1}; 1 )"#, "lost update"),
        (r#"1 increment 0 {"a":1}; 2 read 0 {"a":0}"#, "went back from 1"),
        (r#"1 read 0 ( {"a":0,"b":1}; 2 read 0 {"a":1,"b":0}; 1 )"#, "behind it in another"),
    ] {
        expect("monotonic", steps, words);
    }
}

#[test]
fn a_provider_whose_session_was_dropped_has_crashed() {
    for (end, words) in [
        ("1 prove 5 ?", "its session was dropped"),
        ("1 crash 5 !not-registered", "its session was dropped"),
        ("1 crash 5 !refused", "valid"),
    ] {
        expect("registry", &format!("1 register 5 4000; {end}; +20; 2 route 0 5"), words);
    }
}

/// Formats a poll for the events from revision 2 on, by a process at a node.
fn poll(process: &str, answer: &str) -> String {
    format!(r#"{process} watch {{"from":2}} {answer};"#)
}

const NO_EVENT: &str = r#"{"start":2,"responses":[],"progress":null}"#;
const FIRST_EVENT: &str = r#"{"start":2,"responses":[[[2,0,1]]],"progress":null}"#;
const FIRST_EVENT_OF_A_NEW_WATCH: &str = r#"{"start":2,"new":true,"responses":[[[2,0,1]]],"progress":null}"#;

#[test]
fn a_watch_may_not_stay_silent() {
    let empty = poll("1", NO_EVENT);
    expect("watch", &format!("{WRITES} {empty} +9; {empty} +6; {empty}"), "did not get revision 2");
    expect("watch", &format!("{WRITES} {empty} +4; {empty} {}", poll("1", FIRST_EVENT)), "valid");
}

#[test]
fn only_a_revision_below_a_compaction_may_be_refused() {
    let events = poll("2", FIRST_EVENT);
    for (steps, words) in [
        (r#"0 compact 3; 1 watch {"from":2} !compacted"#, "valid"),
        (r#"0 compact 3; 1 watch {"from":3} !compacted"#, "unless the system compacts by itself"),
        (r#"1 watch {"from":3} !compacted"#, "valid"),
    ] {
        expect("watch", &format!("{WRITES} {events} {steps}"), words);
    }
}

#[test]
fn a_node_may_not_serve_a_new_watch_from_a_revision_that_it_has_refused() {
    for (refused, served, answer, words) in [
        ("1@n1", "2@n1", FIRST_EVENT_OF_A_NEW_WATCH, "a later watch from 2 got events"),
        // This watch may have been open before the compaction.
        ("1@n1", "2@n1", FIRST_EVENT, "valid"),
        // Another node may not have compacted yet.
        ("1@n1", "2@n2", FIRST_EVENT_OF_A_NEW_WATCH, "valid"),
        ("1", "2@n1", FIRST_EVENT_OF_A_NEW_WATCH, "valid"),
        ("1", "2", FIRST_EVENT_OF_A_NEW_WATCH, "valid"),
    ] {
        expect("watch", &format!("{WRITES} {} {}", poll(refused, "!compacted"), poll(served, answer)), words);
    }
}

#[test]
fn a_watch_that_overlaps_a_refusal_does_not_hide_a_later_one() {
    let overlap = poll("1@n1", "( !compacted") + &poll("2@n1", FIRST_EVENT_OF_A_NEW_WATCH) + "1@n1 );";
    let later = poll("3@n1", FIRST_EVENT_OF_A_NEW_WATCH);
    expect("watch", &format!("{WRITES} {overlap} {later}"), "a later watch from 2 got events");
    expect("watch", &format!("{WRITES} {overlap}"), "valid");
}

#[test]
fn a_container_stays_until_it_has_lost_its_last_child() {
    let used = "1 create null null; 1 add-child 1 1;";
    expect("sweep", "1 create null null; 2 exists null false", "had never lost a child");
    expect("sweep", "1 create null null; 1 add-child 1 !no-such-key", "had never lost a child");
    expect("sweep", &format!("{used} 2 exists null false"), "missed a node that had a child");
    expect("sweep", &format!("{used} 1 remove-child 1 ?; 2 exists null false"), "valid");
}

#[test]
fn a_node_lives_for_its_time_after_each_touch() {
    expect("sweep", "1 create 3000 null; +4; 2 exists null false", "valid");
    expect("sweep", "1 create 3000 null; +2; 1 touch null null; +2; 2 exists null false", "to live");
    expect("sweep", "1 create 3000 null; +2; 1 touch null ?; +2; 2 exists null false", "valid");
}

#[test]
fn a_node_that_is_due_goes_for_good() {
    expect("sweep", "1 create 1000 null; +20; 2 exists null true", "found a node without children");
    expect("sweep", "1 create 1000 null; +2; 2 exists null false; 2 exists null true", "had been swept");
}

#[test]
fn a_persistent_watch_has_one_event_for_each_change() {
    let reading = |version: u8, events: &str| {
        format!(r#"1 count-events null [{{"key":0,"version":{version},"events":{events}}}];"#)
    };

    for (events, words) in [("2", "valid"), ("1", "got 1 events"), ("3", "got 3 events")] {
        expect("persistent-watch", &(reading(4, "null") + &reading(6, events) + "2 write 1 1"), words);
    }
}
