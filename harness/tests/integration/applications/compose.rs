//! Compose files that run. A service that finds itself otherwise than under an engine exits, which fails the start.

use std::process::Command;

use super::Project;
use crate::binary::{FULL_SUMMARY, command, is_installed, printed};
use crate::shown_output::assert_shown;

const SHORT: &str = "test compose.yaml --faults none --time 1s --seed 1";

/// Describes a Redis that clients call, and these further services.
fn beside_redis(services: &str) -> Option<Project> {
    let project = Project::with_images(&["redis"])?;
    let first = "
name: app
x-grudge: { clients: [db], protocol: redis }
services:
  db:
    image: ./redis
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    ports: ['16379:6379']
    networks: { default: { aliases: [store] } }
    healthcheck: { test: redis-cli ping }";

    project.write("compose.yaml", &format!("{first}{services}"));
    Some(project)
}

/// Returns a service that is healthy once this script has succeeded.
fn checking(script: &str, keys: &str) -> String {
    let command = ["sh", "-exc", &format!("{script}; : >/tmp/done; exec sleep 1000")];
    format!("\n  worker: {{ image: ./redis, command: {command:?}, healthcheck: {{ test: cat /tmp/done }}, {keys} }}")
}

#[test]
fn a_service_starts_after_the_job_that_waits_for_the_database() {
    let job = "
  migrate:
    image: ./redis
    command: redis-cli -h db set schema {id}
    depends_on: { db: { condition: service_healthy } }";
    let after = "depends_on: { migrate: { condition: service_completed_successfully } }";
    let worker = checking("test $(redis-cli -h store get schema) = '{'id}", after);

    let Some(project) = beside_redis(&format!("{worker}{job}")) else { return };
    project.expect(SHORT, 0, &["2 nodes", "db: n1; worker: n2"]);
}

#[test]
fn a_job_that_fails_ends_the_start() {
    let job = "\n  migrate: { image: ./redis, command: cat no-schema, x-grudge: { once: true } }";
    let Some(project) = beside_redis(job) else { return };
    project.expect(SHORT, 255, &["failed on job-migrate", "no-schema"]);
}

#[test]
fn a_service_has_its_host_name_user_and_first_process() {
    let script =
        "test $(cat /etc/hostname)-$$HOSTNAME-$$PWD = box-box-/work; test ! -O /bin/sh; echo hello >/proc/1/fd/1";
    let Some(project) = beside_redis(&checking(script, "hostname: box, user: nobody, working_dir: /work")) else {
        return;
    };
    project.expect(SHORT, 0, &[]);
}

#[test]
fn a_mounted_path_of_the_machine_is_never_changed() {
    let script = "echo new >>/folder/file; echo new >>/file; test $(cat /folder/file)-$(cat /file) = oldnew-oldnew; \
                  test ! -w /fixed/file -a ! -w /fixed-file; : >/missing/file";
    let volumes = "volumes: [./src:/folder, ./one:/file, ./conf:/fixed:ro, ./conf/file:/fixed-file:ro, ./no:/missing]";
    let Some(project) = beside_redis(&checking(script, volumes)) else { return };

    let files = ["src/file", "one", "conf/file"];
    for file in files {
        project.write(file, "old");
    }

    project.expect(SHORT, 0, &[]);
    assert_eq!(files.map(|file| project.read(file)), ["old"; 3]);
    assert!(!project.folder.path().join("no").exists());
}

#[test]
fn services_see_each_others_changes_in_a_volume_or_path_that_they_share() {
    let volumes = "./src:/folder, ./one:/file, 'data:/shared";
    let script = "echo a >>/folder/file; echo b >>/file; echo c >/shared/file";
    let job = format!("\n  job: {{ image: ./redis, command: [sh, -ec, {script:?}], volumes: [{volumes}'] }}");

    let script = "test $(cat /folder/file)$(cat /file)$(cat /shared/file) = 1a2bc; test ! -w /shared; \
                  test $(cat /part) = 1a";
    let keys = format!(
        "volumes: [{volumes}:ro', ./src/file:/part], depends_on: {{ job: {{ condition: service_completed_successfully }} }}"
    );
    let services = format!("{job}{}\nvolumes: {{ data: null }}", checking(script, &keys));
    let Some(project) = beside_redis(&services) else { return };

    project.write("src/file", "1");
    project.write("one", "2");
    project.expect(SHORT, 0, &[]);

    let line = "sim compose.yaml --faults power:db --time 3s --fault-gap 1s --fault-hold 200ms --seed 1";
    project.expect(line, 0, &["shared volumes: no loss of power or fault of disks reaches /file of `worker`"]);
    assert_eq!([project.read("src/file"), project.read("one")], ["1", "2"]);
}

#[test]
fn the_null_device_blanks_a_file() {
    let script = "echo lost >/etc/motd; test -z $(cat /etc/motd)";
    let Some(project) = beside_redis(&checking(script, "volumes: [/dev/null:/etc/motd]")) else { return };
    project.expect(SHORT, 0, &[]);
}

#[test]
fn an_exit_is_a_crash_unless_the_service_has_completed_or_recovers() {
    let fails_once = "test -e /tmp/failed && exec sleep 1000; : >/tmp/failed; sleep 1; exit 1";
    let table: [(_, _, _, &[&str]); 5] = [
        (fails_once, "on-failure", 0, &["processes: valid"]),
        (fails_once, "no", 1, &["exit code 1"]),
        ("sleep 1", "on-failure", 0, &["processes: valid", "n2 of `worker` exited with code 0"]),
        ("sleep 1", "always", 0, &["processes: valid"]),
        ("sleep 1; exit 1", "always", 1, &["again and again"]),
    ];

    for (script, policy, code, texts) in table {
        let worker = format!("\n  worker: {{ image: ./redis, command: [sh, -c, {script:?}], restart: '{policy}' }}");
        let Some(project) = beside_redis(&worker) else { return };
        project.expect("sim compose.yaml --faults none --time 4s --seed 1", code, texts);
    }
}

#[test]
fn init_quotes_the_log_of_a_service_that_crashes() {
    let worker = "\n  worker: { image: ./redis, command: [sh, -c, 'sleep 1; echo no queue; exit 1'] }";
    let Some(project) = beside_redis(worker) else { return };
    project.expect("init compose.yaml", 1, &["nodes/n2/log", "It ends with: no queue"]);
}

#[test]
fn a_loss_of_power_spares_what_a_service_has_written_before_it_was_ready() {
    let script = "if test -z $(redis-cli -h db getset installed 1); then echo rule >/data/conf; fi; test -s /data/conf";
    let worker = checking(script, "volumes: [/data], depends_on: { db: { condition: service_healthy } }");

    let Some(project) = beside_redis(&worker) else { return };
    project.expect(
        "sim compose.yaml --faults power:worker --time 3s --fault-gap 1s --fault-hold 200ms --seed 1",
        0,
        &[],
    );
}

#[test]
fn a_partition_can_cut_only_the_links_between_two_services() {
    let Some(project) = beside_redis("\n  a: { image: ./redis }\n  b: { image: ./redis }") else { return };
    let line = "test compose.yaml --faults partition:db/b --time 2s --fault-gap 500ms --fault-hold 200ms --seed 1";

    project.expect(line, 0, &[]);
    let schedule = project.read("store/app-register/latest/schedule.toml");
    assert!(schedule.contains("n3") && !schedule.contains("n2"), "{schedule}");
}

#[test]
fn the_peers_of_a_fault_of_packets_can_be_a_service() {
    let Some(project) = beside_redis("\n  a: { image: ./redis }\n  b: { image: ./redis }") else { return };
    let step = "when.at = '100ms'\nhold = '200ms'\nfault.packets = { targets.role = 'db', peers = ['b'], loss = 50 }";

    project.write("slow.toml", &format!("system = 'compose.yaml'\ntime = '1s'\nseed = 1\n[[script]]\n{step}"));
    project.expect("test slow.toml", 0, &["to and from n3"]);
}

#[test]
fn an_image_that_is_to_be_built_is_not_fetched() {
    let Some(project) = beside_redis("\n  never-built: { build: . }") else { return };
    project.expect(SHORT, 254, &["run `docker compose build never-built`"]);
}

#[test]
fn init_writes_what_a_compose_file_lacks() {
    let Some(project) = Project::with_images(&["redis"]) else { return };
    project.write("compose.yaml", "services: { db: { image: ./redis, expose: [6379] } }");

    project.expect(SHORT, 254, &["`grudge init compose.yaml` writes one"]);
    project.expect("init compose.yaml --protocol redis", 0, &["written: compose.grudge.yaml", "The system runs"]);
}

#[test]
fn init_simulates_an_application_with_a_secret() {
    let Some(project) = beside_redis("\n    environment: { DB_PASSWORD: only-for-this-test }") else { return };
    project.expect("init compose.yaml", 0, &["It also runs in simulation"]);
}

/// Copies the example of the manual, with these mistakes.
fn shop(mistakes: &str) -> Option<Project> {
    let import = Command::new("/usr/bin/python3").args(["-Ic", "import flask, psycopg2, redis, waitress"]).output();
    if !is_installed("postgres") || !import.is_ok_and(|output| output.status.success()) {
        grudge_testing::skip("postgres", "the packages of the shop are not installed: make test-setup");
        return None;
    }

    let project = Project::with_images(&["redis", "postgres", "shop"])?;
    for name in ["compose.yaml", "plan.py"] {
        project.copy(&format!("../../../../docs/examples/shop/{name}"), name);
    }
    project.copy("shop.grudge.yaml", "compose.grudge.yaml");
    project.write(".env", &format!("MISTAKES={mistakes}"));
    Some(project)
}

#[test]
fn the_shop_loses_a_message_unless_it_has_an_outbox() {
    let line =
        "test compose.yaml --faults kill:redis --time 4s --fault-gap 1s --fault-hold 2s --concurrency 4 --seed 1";
    let Some(project) = shop("message") else { return };
    project.expect(line, 1, &["never sent to the warehouse"]);

    let report = command(project.folder.path(), "report store/shop-plan/latest").env_remove(FULL_SUMMARY.0).output();
    assert_shown("shop.md", "message", &printed(&report.expect("it runs")));

    project.write(".env", "MISTAKES=");
    project.expect(line, 0, &["orders reach the warehouse: valid"]);
}

#[test]
fn a_trial_of_the_client_starts_all_services() {
    let Some(project) = shop("") else { return };
    project.expect("try compose.yaml", 0, &["cards are charged once: valid"]);
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_search_finds_each_mistake_of_the_shop() {
    for (mistake, check) in [("retry", "charged once"), ("lock", "sold once"), ("message", "reach the warehouse")] {
        let Some(project) = shop(mistake) else { return };
        project.expect("explore compose.yaml --until-failure --budget 10m --jobs 1 --shrink 0s --seed 1", 1, &[check]);
    }
}
