//! Scripted tests: each file of `scripts/` is a scenario, and its output is compared with a snapshot.

mod cluster;
mod forged;
mod show;

use std::path::Path;

use cluster::Cluster;

/// One test for each script.
macro_rules! scripts {
    ($($name:ident,)+) => {
        $(#[test]
        fn $name() {
            let name = stringify!($name);
            insta::assert_snapshot!(name, play(name, include_str!(concat!("scripts/", stringify!($name), ".script"))));
        })+

        #[test]
        fn every_script_has_a_test() {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/raft/tests/scripts");
            assert_eq!(folder.read_dir().expect("the folder exists").count(), [$(stringify!($name)),+].len());
        }
    };
}

scripts! {
    a_change_waits_for_the_first_entry_of_the_term,
    a_deposed_leader_serves_no_reads,
    a_late_request_of_a_lost_disk_takes_no_seat,
    a_leader_that_removes_itself_hands_over,
    a_leader_without_a_majority_gives_up,
    a_lost_disk_comes_back_as_another_member,
    a_new_member_votes_once_it_has_caught_up,
    a_restart_keeps_promises,
    bug_raft_member_overlap,
    bug_raft_no_fsync,
    bug_raft_stale_read,
    changes_are_made_one_at_a_time,
    conflict,
    election,
    entries_of_older_terms_are_not_committed_by_counting,
    lost_entries_are_sent_again,
    pre_vote_protects_a_leader,
    proposals_are_for_one_term,
    reads_need_a_round,
    replication,
    snapshot,
    the_founders_outlast_other_options,
    the_lead_is_handed_over,
    the_leader_counts_itself_when_its_write_is_durable,
    the_only_voter_is_silent_until_its_term_is_durable,
    votes_wait_for_the_disk,
}

/// Runs a script. The transcript has each line and its output.
fn play(name: &str, script: &str) -> String {
    let mut cluster = Cluster::default();
    let mut transcript = String::new();
    for (number, line) in script.lines().enumerate() {
        transcript.push_str(line);
        transcript.push('\n');
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }

        let output = cluster.command(line).unwrap_or_else(|error| panic!("{name}, line {}: {error}", number + 1));
        for line in output {
            transcript.push_str("    ");
            transcript.push_str(&line);
            transcript.push('\n');
        }
    }

    transcript
}
