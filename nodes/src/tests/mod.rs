//! Golden scripts: each file of `scripts/` shows one property of a protocol, and its transcript is a snapshot.
//!
//! | line | meaning |
//! |---|---|
//! | `quorum 3 --set w=3` | the first line: the replica, the number of nodes, and options of `grudge node` |
//! | `n1 PUT /registers/x BODY` | a request, awaited; a first word such as `Accept:text/xml` in the body is a header |
//! | `send n1 …` | the same without waiting |
//! | `run 5ms` | lets time pass |
//! | `trace WORD…` | shows the messages that contain one of these words, or `all` |
//! | `slow WORD` | messages that contain this word take 4 ms instead of 1 |
//! | `cut n1 n2 n3`, `heal` | cuts the first node off from the others; restores all links |
//! | `kill n1`, `start n1` | stops nodes; starts them from their logs |
//! | `pause n1`, `resume n1` | nodes stand still, and their messages wait; they go on, with their timers first |

mod consul;
mod large_states;
mod lockstep;
mod push;

use std::path::Path;

use clap::Parser;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use self::lockstep::{Lockstep, Scripted};
use crate::command::NodeArgs;
use crate::kind::ReplicaVisitor;
use crate::replica::replicated_log::ReplicatedLog;
use crate::service::{HttpReplica, HttpRequest, HttpResponse, Launcher};
use crate::stores::kv::KvReplica;
use crate::stores::kv::api::{KeySpan, KvPutRequest, KvRangeRequest, KvReply, KvRequest, KvResponse};

/// Defines one test for each script.
macro_rules! scripts {
    ($($name:ident,)+) => {
        $(#[test]
        fn $name() {
            let transcript = play(include_str!(concat!("scripts/", stringify!($name), ".script")), None);
            insta::with_settings!({ prepend_module_to_snapshot => false }, { insta::assert_snapshot!(transcript) });
        })+

        const SCRIPTS: &[&str] = &[$(include_str!(concat!("scripts/", stringify!($name), ".script"))),+];
    };
}

scripts! {
    paxos_takes_two_phases,
    paxos_duels_without_backoff,
    paxos_backoff_ends_the_duel,
    paxos_learners_do_not_vote,
    paxos_learners_keep_what_was_chosen,
    paxos_learners_find_the_decisions_that_they_have_missed,
    fast_paxos_saves_a_round_trip,
    fast_paxos_recovers_from_a_collision,
    multi_paxos_prepares_once,
    multi_paxos_elects_a_member_that_is_behind,
    multi_paxos_sends_a_snapshot,
    two_phase_commits_or_aborts,
    two_phase_blocks_without_its_coordinator,
    two_phase_repeats_a_commit_until_it_is_acknowledged,
    three_phase_ends_without_its_coordinator,
    three_phase_splits_under_a_partition,
    a_primary_waits_for_every_backup,
    waro_reads_alone_and_writes_with_all,
    waro_reads_after_a_restart,
    waro_asks_for_a_confirmation_that_it_has_missed,
    a_quorum_needs_versions,
    a_quorum_reads_backwards_without_repair,
    read_repair_keeps_what_was_read,
    swim_probes_through_others,
    swim_suspects_buries_and_revives,
    swim_members_join_and_leave,
    swim_remembers_who_has_left,
    swim_buries_nobody_after_its_own_pause,
    eureka_replicates_once,
    eureka_repairs_by_renewals,
    eureka_evicts_nothing_for_its_own_pause,
    eureka_takes_xml,
    eureka_refuses_an_instance_that_clients_could_not_parse,
    eureka_preserves_itself,
    consul_reads_in_three_modes,
    consul_queries_block_until_a_change,
    consul_frees_the_lock_of_a_dead_node,
    consul_hides_services_that_fail,
    consul_finds_names_in_any_case,
    consul_removes_a_service_that_stays_critical,
    consul_refuses_what_would_have_no_effect,
    consul_resolves_healthy_instances,
    consul_forwards_to_other_datacenters,
    consul_lets_the_most_exact_intention_decide,
    consul_resolves_an_alias_within_its_zone,
    consul_takes_reports_only_for_checks_with_a_ttl,
    consul_keeps_the_result_of_a_check_that_is_registered_again,
    nacos_is_available_for_ephemeral_instances,
    nacos_removes_only_ephemeral_instances,
    nacos_tells_listeners_of_a_change,
    nacos_catches_up_after_a_pause,
    nacos_keeps_what_a_minority_has_expired,
    nacos_answers_dns_queries,
    nacos_answers_for_heavy_instances_and_for_hosts,
    nacos_honours_or_refuses_parameters,
}

#[test]
fn every_script_has_a_test() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/scripts");
    assert_eq!(folder.read_dir().expect("the folder exists").count(), SCRIPTS.len());
}

/// Raft stops a node that finds a committed entry contradicted, so the services on it are left out.
#[test]
fn damaged_messages_stop_no_node() {
    for script in SCRIPTS.iter().filter(|script| !script.starts_with("consul") && !script.starts_with("nacos")) {
        for seed in 0..30 {
            assert!(std::panic::catch_unwind(|| play(script, Some(seed))).is_ok(), "seed {seed} of\n{script}");
        }
    }
}

#[derive(Parser)]
struct FirstLine {
    #[command(flatten)]
    args: NodeArgs,
}

/// Runs a script, with damaged messages if there is a seed. The transcript has each line and its output.
fn play(script: &str, damage: Option<u64>) -> String {
    let first: Vec<&str> = script.lines().next().unwrap_or_default().split(' ').collect();
    let [kind, nodes, options @ ..] = &first[..] else { panic!("a script begins with a replica and a number") };

    let peers = (1..=nodes.parse::<u8>().expect("a number")).map(|id| format!("--peer={id}=127.0.0.{id}:2380"));
    let words =
        ["node", kind, "--id=1", "--data=.", "--client=127.0.0.1:80"].into_iter().chain(options.iter().copied());
    let FirstLine { args } = FirstLine::try_parse_from(words.map(str::to_owned).chain(peers)).expect("valid options");

    args.protocol.visit(Player { args, script, damage })
}

struct Player<'a> {
    args: NodeArgs,
    script: &'a str,
    damage: Option<u64>,
}

impl Player<'_> {
    fn play(&self, mut cluster: Lockstep<impl Scripted>) -> String {
        cluster.damage = self.damage.map(ChaCha8Rng::seed_from_u64);
        let mut transcript = String::new();
        for (number, line) in self.script.lines().enumerate() {
            if number > 0 && !line.starts_with('#') {
                cluster.command(line);
            }
            transcript.extend([line, "\n"]);
            transcript.extend(cluster.printed.drain(..).map(|line| format!("    {line}\n")));
        }

        transcript
    }
}

impl ReplicaVisitor for Player<'_> {
    type Output = String;

    fn etcd<L: ReplicatedLog>(self) -> String {
        self.play(Lockstep::<KvReplica<L>>::new(self.args.clone(), |args, _| args.kv_config()))
    }

    fn zookeeper(self) -> String {
        panic!("the golden tests of zab are in zab/tests")
    }

    fn http(self, launcher: Launcher) -> String {
        self.play(Lockstep::<HttpReplica>::new(self.args.clone(), move |args, now| {
            (launcher, args.service_config(now))
        }))
    }
}

impl Scripted for HttpReplica {
    fn request(method: &str, target: &str, body: &str) -> HttpRequest {
        let (first, rest) = body.split_once(' ').unwrap_or((body, ""));
        let header = first.split_once(':').filter(|_| first.starts_with(char::is_uppercase));
        let mut request = HttpRequest::new(method, target, if header.is_some() { rest } else { body }.to_owned());
        request.headers.extend(header.map(|(name, value)| (name.to_lowercase(), value.to_owned())));
        request
    }

    fn show_reply(reply: &HttpResponse) -> String {
        format!("{reply:?}")
    }

    fn show_message(&self, message: &Self::Message) -> String {
        self.describe(message)
    }
}

impl<L: ReplicatedLog> Scripted for KvReplica<L> {
    fn request(method: &str, key: &str, value: &str) -> KvRequest {
        match method {
            "PUT" => KvRequest::Put(KvPutRequest::new(key.to_owned(), value.to_owned())),
            _ => KvRequest::Range(KvRangeRequest::new(KeySpan::Key(key.to_owned().into()))),
        }
    }

    fn show_reply(reply: &KvReply) -> String {
        match reply.as_ref().map(|reply| &reply.response) {
            Ok(KvResponse::Range(range)) => format!("{:?}", Vec::from_iter(range.kvs.iter().map(|pair| &pair.value))),
            Ok(_) => "done".to_owned(),
            Err(error) => format!("{error:?}"),
        }
    }

    fn show_message(&self, message: &Self::Message) -> String {
        format!("{message:?}")
    }
}
