//! The presets and proposals, on what real programs log when they are configured as the manual says.

use std::process::Command;

use grudge_testing::skip;

use crate::check::{check, check_piped, code, folder, path, text, write_file};

/// The exit code of the script if its program is not installed.
const NOT_INSTALLED: i32 = 77;

/// Asserts the verdicts of a program's log of a correct service, and of one with a stale read.
fn assert_verdicts(program: &str, preset: &str) {
    for (service, expected) in [("correct", 0), ("stale", 1)] {
        let folder = folder();
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/logs/record.py");
        let recorded = Command::new("python3").args(["-B", script, program, service, path(folder.path())]).output();
        let recorded = recorded.expect("python3 is installed");
        if code(&recorded) == NOT_INSTALLED {
            return skip(preset, format!("{program} is not installed"));
        }
        assert_eq!(code(&recorded), 0, "{}", text(&recorded.stderr));

        let output = check(&["--preset", preset, path(&folder.path().join("history.log"))]);
        assert_eq!(code(&output), expected, "{service}: {}{}", text(&output.stdout), text(&output.stderr));
    }
}

#[test]
fn nginx_is_judged_by_its_preset() {
    assert_verdicts("nginx", "nginx");
}

#[test]
fn haproxy_is_judged_by_its_preset() {
    assert_verdicts("haproxy", "haproxy");
}

#[test]
fn envoy_is_judged_by_its_preset() {
    assert_verdicts("envoy", "envoy");
}

#[test]
fn printed_spans_are_judged_by_their_preset() {
    assert_verdicts("console", "opentelemetry");
}

#[test]
fn spans_of_otlp_are_judged_by_their_preset() {
    assert_verdicts("otlp", "opentelemetry");
}

#[test]
fn a_404_that_envoy_has_made_up_finds_nothing_out() {
    let with = |flags: &str| {
        let row = |second, rest| {
            format!(r#"{{"start_time":"2026-05-04T08:00:0{second}.000Z","duration":2,"path":"/a",{rest}}}"#)
        };
        let log = [
            row(1, r#""method":"PUT","status":204,"sent":"x","got":null,"response_flags":"-""#),
            row(2, r#""method":"GET","status":200,"sent":null,"got":"x","response_flags":"-""#),
            row(3, r#""method":"GET","status":404,"sent":null,"got":null,"response_flags":"FLAGS""#),
        ];
        code(&check_piped(&["-", "--preset", "envoy"], log.join("\n").replace("FLAGS", flags).as_bytes()))
    };
    assert_eq!(["NR", "-"].map(with), [0, 1]);
}

#[test]
fn a_proposal_takes_the_finest_time_and_cuts_a_request_line() {
    let rows = [(1, "PUT /a", "x,-"), (3, "PUT /a", "y,-"), (9, "GET /a?fresh", "-,x")];
    let rows = rows.map(|(tenth, request, bodies)| {
        format!("28/May/2026:20:26:41 +0000,1780000001.{tenth}04,0.004,{request} HTTP/1.1,200,{bodies}\n")
    });
    let log = "time_local,msec,request_time,request,status,request_body,response_body\n".to_owned() + &rows.concat();

    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    let (said, proposal) = refusal.split_once("\n\n").unwrap_or_else(|| panic!("no proposal: {refusal}"));
    assert!(said.contains("it shows a violation") && proposal.contains("end = \"msec\""), "{refusal}");

    let folder = folder();
    let output = check_piped(&["-", "--mapping", path(&write_file(&folder, "mapping.toml", proposal))], log.as_bytes());
    assert!(text(&output.stdout).contains(r#""y" had replaced "x""#), "{}", text(&output.stdout));
}

#[test]
fn a_proposal_finds_the_results_of_reads_in_a_column_of_any_name() {
    let log = "began,ended,verb,key,status,payload,gelesen,rack
1,2,PUT,a,200,x,OK,r1
3,4,PUT,a,200,y,OK,r2
5,6,GET,a,200,,x,r1
";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("it shows a violation") && refusal.contains("result = \"gelesen\""), "{refusal}");
}

#[test]
fn a_proposal_takes_the_columns_in_which_the_same_values_are_written_and_read() {
    let log = "began,ended,verb,key,status,shard,neu,cache,gelesen
1,2,PUT,a,200,s1,x,,
3,4,PUT,a,200,s2,y,,
5,6,GET,a,200,,,hit,y
";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("argument = \"neu\"\nresult = \"gelesen\""), "{refusal}");
}

#[test]
fn a_proposal_takes_no_column_for_a_body_whose_values_are_only_written_or_only_read() {
    let log = "began,ended,verb,key,status,token,cache\n1,2,PUT,a,200,t1,\n3,4,GET,a,200,,HIT\n";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("the log needs the bodies"), "{refusal}");
}

#[test]
fn a_proposal_is_tried_on_all_files_that_are_merged() {
    let folder = folder();
    let file = |name, row| write_file(&folder, name, &format!("began,ended,verb,key,status,sent,got\n{row}\n"));
    let files = [file("a.csv", "1,2,PUT,a,200,x,\n7,8,GET,a,200,,y"), file("b.csv", "3,4,PUT,a,503,y,")];

    let refusal = text(&check(&[path(&files[0]), path(&files[1]), "--merge"]).stderr);
    assert!(refusal.contains("3 operations") && refusal.contains("together are valid"), "{refusal}");
}

#[test]
fn a_proposal_leaves_out_records_that_are_no_requests() {
    let log = r#"{"ts": "2026-05-04T08:00:00Z", "msg": "listening"}
{"ts": "2026-05-04T08:00:01Z", "took": 1, "req": {"method": "PUT", "url": "/a", "body": "x"}, "res": {"status": 204}}
{"ts": "2026-05-04T08:00:03Z", "took": 1, "req": {"method": "GET", "url": "/a"}, "res": {"status": 200, "body": "x"}}
"#;
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("2 operations") && refusal.contains("alone is valid"), "{refusal}");
}

#[test]
fn a_violation_comes_with_a_doubt_if_a_start_may_be_an_end() {
    let folder = folder();
    for (column, has_doubt) in [("logged", true), ("started", false)] {
        let mapping = write_file(
            &folder,
            "mapping.toml",
            &format!("columns.start = '{column}'\ntime-unit = 'ms'\nduration-unit = 'ms'"),
        );
        let log = format!("{column},duration,type,f,value\n10,1,ok,read,7\n20,15,ok,write,7\n");

        let output = check_piped(&["-", "--mapping", path(&mapping)], log.as_bytes());
        assert_eq!((code(&output), text(&output.stdout).contains("name it as `end`")), (1, has_doubt), "{column}");
    }
}

#[test]
fn a_violation_that_only_the_start_makes_comes_with_a_warning() {
    let folder = folder();
    let mapping =
        write_file(&folder, "mapping.toml", "columns.start = 'logged'\ntime-unit = 'ms'\nduration-unit = 'ms'");

    for (duration, is_excused) in [(15, true), (2, false)] {
        let log = format!("logged,duration,type,f,value\n10,1,ok,read,7\n20,{duration},ok,write,7\n");
        let printed = text(&check_piped(&["-", "--mapping", path(&mapping)], log.as_bytes()).stdout);
        assert_eq!(printed.contains("it would be valid if `logged` were the end"), is_excused, "{printed}");
    }
}

#[test]
fn a_proposal_finds_times_and_outcomes_by_their_cells_and_names_what_is_left() {
    let log = "action,seat,result,answered,sent\nset,12A,ok,2026-05-04T08:00:02Z,2026-05-04T08:00:01Z\n\
               get,12A,ok,2026-05-04T08:00:04Z,2026-05-04T08:00:03Z\n";

    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    for line in ["start = \"sent\"", "end = \"answered\"", "type = \"result\"", "columns are left: seat."] {
        assert!(refusal.contains(line), "{refusal}");
    }
}

#[test]
fn a_proposal_says_that_a_log_has_further_times() {
    let log = "action,key,result,opened,first,second\nget,a,ok,2026-05-04T07:00:00Z,2026-05-04T08:00:03Z,2026-05-04T08:00:04Z\n";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("# Other columns have times, too."), "{refusal}");
}

#[test]
fn a_proposal_knows_further_times_that_are_numbers() {
    let log = "action,key,result,login_ts,request_ts,end_ts\nget,a,ok,1777881600000,1777882200000,1777882200020\n";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("# Other columns have times, too."), "{refusal}");
}

#[test]
fn a_proposal_does_not_accuse_a_log_that_begins_with_data() {
    let log = "began,ended,verb,key,status,value\n1,2,GET,a,200,x\n3,4,PUT,a,200,y\n5,6,GET,a,200,y\n";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    assert!(refusal.contains("with --unknown-initial the file alone is valid"), "{refusal}");
}

#[test]
fn a_proposal_can_be_used_although_a_name_has_a_control_character() {
    let log = "client\u{202e},began,ended,verb,status,value\na,1,2,PUT,200,x\nb,3,4,GET,200,x\n";
    let refusal = text(&check_piped(&["-"], log.as_bytes()).stderr);
    let (_, proposal) = refusal.split_once("\n\n").expect("it proposes a mapping");
    assert!(!proposal.contains('\u{202e}'), "{proposal}");

    let folder = folder();
    let mapping = write_file(&folder, "mapping.toml", proposal);
    assert_eq!(code(&check_piped(&["-", "--mapping", path(&mapping)], log.as_bytes())), 0, "{proposal}");
}
