//! Compose files as roles.

use std::fs;

use super::keys::Notes;
use super::variables::interpolate;
use crate::{NodeRole, System};

const SETTINGS: &str = "x-grudge: { clients: [web], client-port: 80, protocol: redis }";

/// Reads a file with these services, which further keys may follow, beside other files.
fn read(services: &str, others: &[(&str, &str)]) -> Result<System, String> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let text = format!("{SETTINGS}\nservices:\n  {services}");

    for (name, text) in others.iter().chain([&("compose.yaml", text.as_str())]) {
        let path = folder.path().join(name);
        fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(path, text)).expect("a temporary file");
    }
    System::read(&folder.path().join("compose.yaml")).map_err(|error| error.to_string())
}

fn variables_of(role: &NodeRole) -> Vec<String> {
    role.environment.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

#[test]
fn the_settings_of_a_service_add_to_its_variables() {
    let web = "web: { image: web, environment: { A: a, B: b }, x-grudge: { environment: { B: '{data}', C: c } } }";
    let system = read(web, &[]).expect("it is valid");
    assert_eq!(variables_of(&system.roles[0]), ["A=a", "B={data}", "C=c"]);
}

#[test]
fn variables_are_interpolated_as_by_a_shell() {
    let variables = [("A", "a"), ("EMPTY", "")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let table = [
        ("$A-${A}b $$A $1 $", "a-ab $A $1 $"),
        ("${EMPTY-x}|${EMPTY:-x}|${NONE-x}", "|x|x"),
        ("${EMPTY+x}|${EMPTY:+x}|${NONE+x}", "x||"),
        ("${NONE:-${EMPTY:-{$A}}}}", "{a}}"),
        ("${A:-${NONE:?unused}}", "a"),
    ];
    for (text, filled) in table {
        assert_eq!(interpolate(text, &variables, &mut Notes::default()).as_deref(), Ok(filled), "{text}");
    }
}

#[test]
fn a_file_of_variables_has_quotes_and_comments() -> Result<(), String> {
    let lines = "\u{feff}# it's\r\nexport A = 1 # one\r\nB='$A # \\n'\nC=\"$A\\t\\$A\n2\" # two\nD=$OUTER#x\nE=lost\nF";
    let system = read("web: { image: a, env_file: e, environment: [E=kept] }", &[("e", lines), (".env", "OUTER=o")])?;

    assert_eq!(variables_of(&system.roles[0]), ["A=1", "B=$A # \\n", "C=1\t$A\n2", "D=o#x", "E=kept"]);
    Ok(())
}

#[test]
fn the_file_beside_overrides_and_resets_keys() -> Result<(), String> {
    let web = "web: { image: a, command: [x], environment: [A=1, B=2], network_mode: host, tmpfs: /a }";
    let beside = "services: { web: { command: [y], environment: { B: 3 }, network_mode: !reset null, tmpfs: [/b] } }";
    let web = read(web, &[("compose.grudge.yaml", beside)])?.roles[0].clone();

    assert_eq!(variables_of(&web), ["A=1", "B=3"]);
    assert_eq!(web.args, Some(vec!["y".to_owned()]));
    assert_eq!(web.mounts.len(), 2);
    Ok(())
}

#[test]
fn the_file_of_overrides_comes_before_the_file_beside() -> Result<(), String> {
    let others = [
        ("compose.override.yaml", "services: { web: { environment: { A: 2, B: 2 } } }"),
        ("compose.grudge.yaml", "services: { web: { environment: { B: 3 } } }"),
    ];
    let system = read("web: { image: a, environment: [A=1, B=1] }", &others)?;

    assert_eq!(variables_of(&system.roles[0]), ["A=2", "B=3"]);
    Ok(())
}

#[test]
fn a_file_of_overrides_that_cannot_be_honoured_is_left_out_with_a_warning() -> Result<(), String> {
    let system = read("web: { image: a }", &[("compose.override.yaml", "services: { web: { network_mode: host } }")])?;

    assert!(system.warnings.iter().any(|warning| warning.contains("`network_mode`")), "{:?}", system.warnings);
    Ok(())
}

#[test]
fn paths_begin_at_the_file_that_is_extended_or_included() -> Result<(), String> {
    let others = [("db/base.yaml", "services: { db: { image: a, env_file: e } }"), ("db/e", "A=1")];
    let system = read("web: { extends: { file: db/base.yaml, service: db } }\ninclude: [db/base.yaml]", &others)?;

    assert_eq!(Vec::from_iter(system.roles.iter().map(variables_of)), [["A=1"], ["A=1"]]);
    Ok(())
}

#[test]
fn jobs_and_services_of_other_profiles_have_no_nodes() -> Result<(), String> {
    let services = "migrate: &app { image: a }\n  debug: { image: b, profiles: [debug] }\n  \
                    web: { <<: *app, scale: 2, depends_on: { migrate: { condition: service_completed_successfully } } }";
    let system = read(services, &[])?;

    assert_eq!(system.roles.fixed_size(), Some(2));
    assert_eq!(system.roles.jobs().count(), 1);
    Ok(())
}

#[test]
fn a_key_without_effect_is_named() -> Result<(), String> {
    let system = read("web: { image: a, mem_limit: 1g, deploy: { resources: {} }, x-mine: 1 }", &[])?;
    assert_eq!(system.warnings, ["these keys of Compose have no effect here: deploy.resources, mem_limit"]);
    Ok(())
}

#[test]
fn what_cannot_be_honoured_is_refused_with_its_line() {
    let table = [
        ("network_mode: host", "namespaces of its own"),
        ("enviroment: []", "unknown key `enviroment`"),
        ("deploy: { replica: 2 }", "unknown key `replica`"),
        ("volumes: [/run/docker.sock:/s]", "no socket"),
        ("volumes: [other:/data]", "not among the `volumes`"),
        ("user: '${NO_SUCH_USER:?name one}'", "must be set: name one"),
        ("ports: -80:80", "a space after its `-`"),
        ("environment: -A=b", "a space after its `-`"),
        ("depends_on: { db: service_started }", "`db: { condition: service_started }`"),
        ("extends: web", "in a circle"),
        ("ports: [{ target: 1, protocl: udp }]", "unknown key `protocl`"),
        ("command: a && b", "use `sh -c`"),
        ("image: b", "a second time"),
        ("x-grudge: { onec: true }", "unknown key `onec`"),
    ];

    for (keys, sentence) in table {
        let error = read(&format!("web: {{ image: a, {keys} }}\nvolumes: {{ data: null }}"), &[]).expect_err(keys);
        assert!(error.contains("compose.yaml, line 3: ") && error.contains(sentence), "{error}");
    }
}

#[test]
fn aliases_of_aliases_are_refused_before_they_fill_the_memory() {
    let doubled = (1..40).map(|level| format!("x-{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
    let error = read(&format!("web: &a0 {{ image: a }}\n{}", String::from_iter(doubled)), &[]).expect_err("too large");
    assert!(error.contains("exceeds the limits"), "{error}");
}

#[test]
fn a_secret_variable_is_hidden_in_a_command() -> Result<(), String> {
    let system = read("web: { image: a, command: 'db --password $DB_PASSWORD' }", &[(".env", "DB_PASSWORD=sesame")])?;
    assert_eq!(
        system.roles[0].args.as_ref().map(|args| args.join(" ")).as_deref(),
        Some("db --password {env:DB_PASSWORD}")
    );
    Ok(())
}

#[test]
fn layout_numbers_and_quotes_are_read_as_by_compose() -> Result<(), String> {
    let web = r#"web:
    image: a
    command: x#y "a\d" '\d' ""
    environment: {
      A: 010, B: 1.10, C: 1.2.3, D: 12345678901234567890, E: True
    }"#;
    let web = read(web, &[])?.roles[0].clone();

    assert_eq!(variables_of(&web), ["A=8", "B=1.1", "C=1.2.3", "D=12345678901234567890", "E=true"]);
    assert_eq!(web.args.unwrap_or_default(), ["x#y", "ad", r"\d", ""]);
    Ok(())
}

#[test]
fn an_abbreviated_password_is_hidden() -> Result<(), String> {
    let system = read("web: { image: a, environment: [DB_PASS=sesame, PROXY_PASS=backend] }", &[])?;
    assert_eq!(variables_of(&system.roles[0]), ["DB_PASS={env:DB_PASS}", "PROXY_PASS=backend"]);
    Ok(())
}

#[test]
fn mounts_are_shared_if_their_parts_of_a_volume_overlap() -> Result<(), String> {
    let names = |first: &str, second: &str| {
        let service = |volume, part| {
            format!(
                "{{ image: a, volumes: [{{ type: volume, source: {volume}, target: /d, volume: {{ subpath: {part} }} }}] }}"
            )
        };
        let volumes = "volumes: { one: { name: same }, other: { name: same } }";
        let system =
            read(&format!("web: {}\n  db: {}\n{volumes}", service("one", first), service("other", second)), &[]);
        system.map(|it| {
            Vec::from_iter(it.roles.iter().flat_map(|role| &role.mounts).flat_map(|mount| mount.shared.clone()))
        })
    };

    assert_eq!(names("a", "a/b")?, ["volume-0", "volume-0/b"]);
    assert!(names("a", "b")?.is_empty());
    Ok(())
}

#[test]
fn a_mistake_in_a_file_of_overrides_that_is_needed_is_named_with_its_remedy() {
    let overrides = "services: { web: { image: a, enviroment: [A=1] } }";
    let error = read("web: { expose: [80] }", &[("compose.override.yaml", overrides)]).expect_err("it has a mistake");
    assert!(
        error.ends_with("override.yaml, line 1: unknown key `enviroment` (did you mean `environment`?)"),
        "{error}"
    );
}

#[test]
fn a_file_of_overrides_that_adds_a_build_is_left_out() -> Result<(), String> {
    let system = read("web: { image: a }", &[("compose.override.yaml", "services: { tool: { build: . } }")])?;
    assert_eq!(system.roles.len(), 1);
    Ok(())
}
