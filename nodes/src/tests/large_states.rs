//! A node catches up with a state that is many times as large as a message.

use super::play;

const INSTANCES: usize = 12;

/// Plays a script that registers large instances at n1 while n2 is away, and returns the lines that follow.
fn catch_up(before: &str, register: impl Fn(usize, &str) -> String, after: &str) -> Vec<String> {
    let padding = "x".repeat(100_000);
    let registrations = Vec::from_iter((0..INSTANCES).map(|number| register(number, &padding))).join("\n");
    let transcript = play(&format!("{before}\n{registrations}\n# back\n{after}"), None);

    transcript.lines().skip_while(|line| *line != "# back").map(str::to_owned).collect()
}

fn nacos_instance(number: usize, padding: &str) -> String {
    format!(r#"n1 POST /nacos/v1/ns/instance?serviceName=web&ip=127.0.0.1&port={number}&metadata={{"a":"{padding}"}}"#)
}

/// Returns the greatest number of instances in a message, and their number in the last response.
fn counts(lines: &[String], in_message: &str, in_response: &str) -> [usize; 2] {
    let largest = lines.iter().map(|line| line.matches(in_message).count()).max();
    let listed = lines.last().map(|line| line.matches(in_response).count());
    [largest, listed].map(Option::unwrap_or_default)
}

#[test]
fn eureka_copies_a_registry_in_parts() {
    let register = |number, padding: &str| {
        let fields = r#""app":"WEB","ipAddr":"127.0.0.1","dataCenterInfo":{"name":"MyOwn"}"#;
        format!(r#"n1 POST /eureka/apps/WEB {{"instance":{{{fields},"hostName":"{number}","sid":"{padding}"}}}}"#)
    };

    let lines = catch_up("eureka-like 2", register, "run 5ms\ntrace Copy(\nstart n2\nrun 20ms\nn2 GET /eureka/apps");
    assert_eq!(counts(&lines, "Registration {", "<instance>"), [3, INSTANCES]);
}

#[test]
fn nacos_loads_a_service_in_parts() {
    let after = "run 50ms\ntrace Load\nstart n2\nrun 20ms\nn2 GET /nacos/v1/ns/instance/list?serviceName=web";
    let lines = catch_up("nacos-like 2\nkill n2\nrun 2s", nacos_instance, after);
    assert_eq!(counts(&lines, "Instance {", "instanceId"), [3, INSTANCES]);
}

#[test]
fn nacos_repairs_a_service_in_parts() {
    let after = "run 50ms\nheal\ntrace Repair\nrun 1s\nn2 GET /nacos/v1/ns/instance/list?serviceName=web";
    let lines = catch_up("nacos-like 3\nrun 1s\ncut n2 n1 n3", nacos_instance, after);
    assert_eq!(counts(&lines, "Instance {", "instanceId"), [3, INSTANCES]);
}
