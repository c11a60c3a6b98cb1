//! A small history for each checker.
//!
//! Each line is an operation: its process, name, argument, result, and optionally its version. One ends before the next
//! begins, unless that is marked with `&`, and one that is marked with `!` fails. `$1` is a value that means nothing but itself. `<right|lost|invented>` is an
//! answer in the correct history, in one that has lost something, and in one that has made something up.

/// The names of some checkers, and their history.
pub(super) const SAMPLES: &[(&str, &str)] = &[
    (
        "register cas-register linearizable sequential read-your-writes monotonic-reads monotonic-per-user",
        "0 write $1 $1 1; 0 write $2 $2 2; 0 read null $2 2; 0 read null <$2 2|null|$9 3>",
    ),
    ("session", "0 write $1 $1 1; 0 write $2 $2 2; 0 read null <$2 2|null|$9 0>"),
    ("monotonic-writes", "0 write $1 $1 2; 0 write $2 $2 <3|1|2>; 1 read null $2"),
    ("writes-follow-reads", "0 write $1 $1 2; 1 read null $1 2; 1 write $2 $2 <3|1|2>"),
    ("ladder convergent durability", "0 write $1 $1; 0 write $2 $2; 1 read null $2; 2 read null <$2|$1|$9>"),
    ("kv", r#"0 put "a" "a"; 1 append "b" "b"; 2 get null <"ab"|"a"|"abc">"#),
    (
        "mutex owned-mutex reentrant-mutex semaphore",
        "0 acquire null null; <0|!0|!0> release null null; 1 acquire null null",
    ),
    ("holders", "0 acquire null null; 0 <release|work|work> null null; 1 acquire null null; <1|0|0> work null null"),
    ("read-write-lock", "0 acquire-read null null; <0|!0|!0> release-read null null; 1 acquire-write null null"),
    ("fenced-mutex", "0 acquire null 5; 0 release 5 5; 1 acquire null <6|5|4>"),
    ("queue total-queue", "0 enqueue $1 $1; 1 dequeue null <$1|null|$9>; 1 dequeue null null"),
    ("unordered-queue", "0 enqueue $1 $1; 0 enqueue $2 $2; 1 dequeue null $1; 1 dequeue null <$2|$1|$9>"),
    ("stack", "0 push $1 $1; 1 pop null <$1|null|$9>"),
    ("priority-queue", "0 insert 3 3; 1 poll null <3|null|9>"),
    ("lin-set", "0 add $1 true; 1 contains $1 <true|false|true>; 1 contains $9 <false|false|true>"),
    ("set set-full eventual-set", "0 add $1 $1; 0 add $2 $2; 1 read null <[$1,$2]|[$1]|[$1,$2,$9]>"),
    ("causal-reverse", "0 write $1 $1; 1 write $2 $2; 2 read null <[$1,$2]|[$2]|[$1,$2,$9]>"),
    ("counter pn-counter", "0 add 2 2; 1 add 3 3; 2 read null <5|2|6>"),
    ("ids", "0 generate null $1; 1 generate null <$2|$1|$1>"),
    ("pairs", "0 write $1 $1; 1 read null <[[$1],[$1]]|[[$1],[]]|[[$1,$9],[$1,$9]]>"),
    (
        "lease",
        r#"0 grant 3 {"lease":7,"ttl":3}; 1 check null <true|false|true>; 0 revoke 7 7; 1 check null <false|false|true>"#,
    ),
    (
        "bank bank-overdraft bank+fresh-reads bank-overdraft+fresh-reads",
        r#"0 read null [6,4]; 1 transfer {"from":0,"to":1,"amount":2} null; 0 read null [4,6]; 2 read null <[4,6]|[4,4]|[6,6]>"#,
    ),
    (
        "long-fork",
        r#"0 txn [["w",1,$1]] [["w",1,$1]]; 1 txn [["w",2,$2]] [["w",2,$2]]; 2 txn null [["r",1,$1],["r",2,null]]; 3 txn null <[["r",1,$1],["r",2,$2]]|[["r",1,null],["r",2,$2]]|[["r",1,$1],["r",2,$9]]>"#,
    ),
    ("adya-g2", "0 insert [1,null] [1,null]; <!1|1|1> insert [null,2] [null,2]"),
    ("causal-register", "0 read-init null 0; 0 write 1 1; 0 read null <1|0|9>"),
    (
        "kafka kafka+ordered-sends log",
        r#"0 send [["send",1,$1]] [["send",1,[0,$1]]]; 0 send [["send",1,$2]] [["send",1,[1,$2]]]; 1 poll [["poll"]] [["poll",{"1":<[[0,$1],[1,$2]]|[[1,$2]]|[[0,$1],[1,$2],[2,$9]]>}]]"#,
    ),
    ("monotonic", r#"0 increment 3 {"3":1}; 1 increment 3 {"3":2}; 2 increment 3 <{"3":3}|{"3":2}|{"3":0}>"#),
    ("list-append", r#"0 txn [["append",1,$1]] [["append",1,$1]]; 1 txn [["r",1,null]] [["r",1,<[$1]|[]|[$1,$9]>]]"#),
    ("rw-register", r#"0 txn [["w",1,$1]] [["w",1,$1]]; 1 txn [["r",1,null]] [["r",1,<$1|null|$9>]]"#),
    (
        "holds",
        r#"0 acquire {"hold":1,"locks":[0]} {}; 0 prove 1 1; 1 acquire {"hold":2,"locks":[0]} {}; <!0|0|0> prove 1 1; 1 prove 2 2"#,
    ),
    ("sweep", "0 create null null; 0 add-child 1 1; 1 exists null <true|false|false>"),
    (
        "persistent-watch",
        r#"1 count-events null [{"key":0,"version":0,"events":null}]; 0 write 1 1; 1 count-events null [{"key":0,"version":1,"events":<1|0|2>}]"#,
    ),
    (
        "zookeeper-api",
        concat!(
            r#"0 open-session {"slot":"a","server":0,"zxid":0,"timeout-ms":9} {"ticket":{"session":7,"password":""},"timeout-ms":9}; "#,
            r#"0 create {"slot":"a","requests":[{"create":{"path":"/t","data":null,"acl":[{"to":"anyone","perms":31}],"life":"persistent","sequential":false,"with-stat":false}}]} [{"zxid":2,"answer":{"path":"/t"}}]; "#,
            r#"0 get-children {"slot":"a","requests":[{"get-children":{"path":"/t","watch":false}}]} [{"zxid":2,"answer":<{"names":[]}|{"error":"no-node"}|{"names":["x"]}>}]"#,
        ),
    ),
    ("barrier", "0 raise null null; <0|!0|!0> lower null null; 1 wait null null"),
    ("double-barrier", "0 enter <2|3|4> null; &1 enter <2|3|4> null; 0 leave null null; &1 leave null null"),
    ("registry", "0 register 1 4000; 1 lookup null <[1]|[]|[1,9]>; 0 prove 1 1"),
    (
        "watch",
        r#"0 write [[0,1]] null 1; 0 write [[0,2]] null 2; 1 watch {"from":1} {"start":1,"responses":<[[[1,0,1]],[[2,0,2]]]|[[[2,0,2]]]|[[[1,0,1]],[[2,0,9]]]>}"#,
    ),
    (
        "etcd-api",
        r#"0 txn {"success":[{"put":{"key":"k"}}]} {"revision":2,"reply":{"kv":{"txn":{"succeeded":true,"replies":[{"put":null}]}}}}; 1 range {"count-only":true} {"revision":2,"reply":{"kv":{"range":{"count":<1|0|2>}}}}"#,
    ),
    (
        "config",
        r#"0 publish 7 7; 1 cached null {"value":7,"version":2,"registrations":1,"events":0}; 1 cached null {<"value":7,"version":2|"value":null,"version":0|"value":9,"version":3>,"registrations":1,"events":0}"#,
    ),
    (
        "atomic-commit",
        r#"0 transfer {"id":7,"from":0,"to":1} null; 1 audit null {"accounts":[0],"committed":<[7]|[]|[7,9]>,"aborted":[],"in-doubt":[],"complete":true}"#,
    ),
];
