//! Tests of releases, parameters, `like` and `bisect`, with scripts around Redis as the releases.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{command, is_installed, printed, turn};

/// Its releases are folders. Those before 1.2 keep no log, whatever they are told.
const SYSTEM: &str = r#"
like = "redis"
name = "kv"
command = ["kv", "--bind", "{ip}", "--protected-mode", "no", "--appendfsync", "always", "--appendonly", "{set:log}"]
version = ["kv", "--version"]
parameters = { log = { default = "yes", values = ["yes", "no"] } }

[[releases]]
versions = ["1.0", "1.1", "1.2"]
from = [{ folder = "kv-{release}" }]
"#;

/// Few operations are local reads, and a run in which none of them succeeds has no verdict. So it must not be shorter.
const TEST: &str = r#"
system = "systems/kv.toml@1.2"
workload = "set"
time = "2s"
rate = 200.0
script = [{ when = { acknowledged = 10 }, fault = { kill = "all" }, hold = "10ms", anyway = true }]
"#;

/// A folder with that system, its releases, the test, and a cache of its own.
struct Project(TempDir);

impl Project {
    fn new() -> Project {
        let project = Project(tempfile::tempdir().expect("a temporary folder"));
        project.write("systems/kv.toml", SYSTEM);
        project.write("test.toml", TEST);

        for (version, more) in [("1.0", "--appendonly no"), ("1.1", "--appendonly no"), ("1.2", "")] {
            let script =
                format!("#!/bin/sh\n[ $1 = --version ] && exec echo kv {version}\nexec redis-server \"$@\" {more}");
            project.write(&format!("systems/kv-{version}/bin/kv"), &script);
        }
        project
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.with_file_name("")).expect("a temporary folder");
        fs::write(&path, text).expect("a temporary file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it was just written");
    }

    /// Runs a command, expects its exit code, and returns all that it has printed.
    fn run(&self, line: &str, code: i32) -> String {
        let mut command = command(self.0.path(), line);
        let output = command.env("GRUDGE_CACHE", self.0.path().join("cache")).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
        printed(&output)
    }

    fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json --quiet"), code)).expect("it prints JSON")
    }

    /// Adds a row of a museum that runs release 1.0, with these further keys.
    fn add_row(&self, name: &str, keys: &str) {
        let row = "kind = 'defect'\nreport = { name = 'kv 1', url = '' }\nwrong = ''\ncontrol = { release = '1.2' }";
        self.write(&format!("rows/{name}/row.toml"), &format!("{row}\n{keys}"));
        self.write(
            &format!("rows/{name}/test.toml"),
            &TEST.replace("systems/kv.toml@1.2", "../../systems/kv.toml@1.0"),
        );
    }

    /// Packs release 1.2, and describes it as the archive of the system `packed`.
    fn pack(&self, checksum: Option<&str>) {
        let script = "tar -czf kv.tgz -C systems kv-1.2 && sha256sum kv.tgz";
        let packed = Command::new("sh").args(["-c", script]).current_dir(&self.0).output().expect("there is a shell");
        let real = printed(&packed);

        let sha256 = checksum.unwrap_or(&real[..64]);
        let from = format!("{{ archive = 'kv.tgz', sha256 = '{sha256}', path = ['kv-{{release}}/bin'] }}");
        let file = format!("like = 'systems/kv.toml'\nreleases = [{{ versions = ['1.2'], from = [{from}] }}]");
        self.write("packed.toml", &file);
    }
}

#[test]
fn a_run_records_its_release_and_its_parameters() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let results = Project::new().json("test test.toml --set log=no", 1);

    let environment = &results["environment"];
    assert_eq!([&environment["release"], &environment["system"]], ["1.2", "kv 1.2"]);
    assert_eq!(environment["parameters"]["log"], "no");
}

#[test]
fn a_test_installs_an_archive_and_runs_its_program() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    project.pack(None);
    fs::remove_dir_all(project.0.path().join("systems/kv-1.2")).expect("it was written");

    // So short a run has few reads, and a fault could fail all of them.
    project.write("test.toml", "system = 'redis'\nworkload = 'set'\ntime = '700ms'\nrate = 200.0\nfaults = []");
    assert_eq!(project.json("test test.toml --system packed.toml@1.2", 0)["environment"]["system"], "kv 1.2");
}

#[test]
fn an_archive_with_another_checksum_is_not_unpacked() {
    let project = Project::new();
    project.pack(Some(&"0".repeat(64)));

    assert!(project.run("install packed.toml@1.2", 255).contains("its checksum is"));
    let entries = fs::read_dir(project.0.path().join("cache/packages")).expect("it has the lock");
    assert!(entries.flatten().all(|entry| entry.path().is_file()));
}

#[test]
fn a_release_whose_program_is_another_one_is_refused() {
    let Some(_turn) = turn("releases") else { return };
    let project = Project::new();
    project.write("systems/kv-1.2/bin/kv", "#!/bin/sh\necho kv 1.21");

    assert!(project.run("test test.toml", 254).contains("the program reports `kv 1.21`"));
}

#[test]
fn an_unknown_release_is_refused_with_the_known_ones() {
    assert!(Project::new().run("test test.toml --release 2.0", 254).contains("the releases are 1.0, 1.1, 1.2"));
}

#[test]
fn a_circle_of_like_is_refused() {
    let project = Project::new();
    project.write("a.toml", "like = 'more/b.toml'");
    project.write("more/b.toml", "like = '../a.toml'");

    assert!(project.run("list systems a.toml", 254).contains("leads in a circle"));
}

#[test]
fn bisect_names_the_release_that_repaired_a_defect() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let found = Project::new().json("bisect test.toml --releases 1.0..1.2 --confidence 80", 0);

    assert_eq!([&found["answer"], &found["affected"], &found["clean"]], ["repaired", "1.1", "1.2"], "{found}");
}

#[test]
fn bisect_runs_clusters_side_by_side_and_keeps_each_run() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    let found = project.json("bisect test.toml --releases 1.1..1.2 --confidence 60 --jobs 2", 0);
    assert_eq!([&found["answer"], &found["affected"]], ["repaired", "1.1"], "{found}");

    // Both first runs try the older end, since neither knows of the other's hit.
    let oldest = &found["releases"][0];
    let folder = project.0.path().join(oldest["folder"].as_str().expect("a path"));
    let runs = fs::read_dir(folder).expect("the runs are kept").flatten().filter(|run| run.file_name() != "latest");
    assert!(runs.count() >= 2, "{found}");
}

#[test]
fn a_row_whose_evidence_is_in_no_log_has_no_hit() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    project.write("suite.toml", "museum = { rows = 'rows', runs = 1, hits = 1, controls = 1 }");

    project.add_row("shown", "expect = 'set-full: lost'\nevidence = 'Ready to accept'");
    project.add_row("unshown", "expect = 'set-full: lost'\nevidence = 'no such line'");

    let output = project.run("suite suite.toml --only run-new1", 1);
    assert!(output.contains("] shown-run-new1: invalid, as expected"), "{output}");
    assert!(output.contains("\nunshown-run-new1: invalid, but no log has the row's `evidence`"), "{output}");
}

#[test]
fn a_control_that_has_the_evidence_of_its_row_is_pointed_out() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    project.write("suite.toml", "museum = { rows = 'rows', runs = 1, hits = 1, controls = 1 }");
    project.add_row("one", "expect = 'set-full: lost'\nevidence = 'Ready to accept'");

    let output = project.run("suite suite.toml --only control", 0);
    assert!(output.contains("valid, but a log has the row's `evidence`"), "{output}");
}

/// Runs a row with these keys and options, expects its exit code, and returns its summary.
fn run_row(keys: &str, options: &str, code: i32) -> String {
    let project = Project::new();
    project.add_row("one", keys);
    project.run(format!("test rows/one/test.toml {options}").trim(), code)
}

#[test]
fn a_run_of_a_row_names_its_defect_also_in_a_later_report() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    project.add_row("one", "expect = 'set-full: lost'\nevidence = 'Ready to accept'");
    project.run("test rows/one/test.toml", 1);
    fs::remove_dir_all(project.0.path().join("rows")).expect("it was written");

    let summary = project.run("report store/kv@1.0-set/latest", 1);
    for text in ["museum: This is kv 1.", "evidence: n1 logged: ", "grudge test rows/one/test.toml --release 1.2"] {
        assert!(summary.contains(text), "{summary}");
    }
}

#[test]
fn a_run_of_a_row_claims_no_more_than_it_has_shown() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let lost = "expect = 'set-full: lost'";
    let table = [
        ("expect = 'set-full: lost'\nevidence = 'no such line'", "", 1, "its logs do not confirm that cause"),
        ("expect = 'processes'", "", 1, "Something else has failed (set-full"),
        (lost, "--release 1.1", 1, "This looks like kv 1"),
        (lost, "--release 1.2", 0, "This is the control, and kv 1 did not show"),
    ];

    for (keys, options, code, sentence) in table {
        let summary = run_row(keys, options, code);
        assert!(summary.contains(sentence), "{summary}");
    }
}

#[test]
fn a_valid_run_of_a_row_is_called_a_miss() {
    let Some(_turn) = is_installed("redis").then(|| turn("releases")).flatten() else { return };
    let project = Project::new();
    project.add_row("one", "expect = 'set-full: lost'");
    project
        .write("systems/kv-1.0/bin/kv", "#!/bin/sh\n[ $1 = --version ] && exec echo kv 1.0\nexec redis-server \"$@\"");

    let museum = &project.json("test rows/one/test.toml", 0)["museum"];
    assert_eq!([&museum["role"], &museum["outcome"]], ["test", "not-shown"]);
}

/// Describes the system `pinned`, whose release 1.2 is a package of Debian in a mirror on this machine.
fn pin_package(project: &Project, checksum: Option<&str>) {
    project.write("deb/DEBIAN/control", "Package: kv\nVersion: 1.2\nArchitecture: all\n");
    project.write("deb/usr/bin/kv", "");
    let script = "chmod 755 deb/DEBIAN && dpkg-deb --build deb kv.deb >&2 && sha256sum kv.deb";
    let built = Command::new("sh").args(["-c", script]).current_dir(&project.0).output().expect("there is a shell");
    let real = printed(&built);

    let pins = format!("[{{ name = 'kv.deb', sha256 = '{}' }}]", checksum.unwrap_or(&real[..64]));
    let mirror = project.0.path().display();
    let from = format!("{{ debian = ['kv={{release}}'], suite = 'gone', mirror = 'copy:{mirror}', pins = {pins} }}");
    let file = format!("like = 'systems/kv.toml'\nreleases = [{{ versions = ['1.2'], from = [{from}] }}]");
    project.write("pinned.toml", &file);
}

#[test]
fn a_pinned_package_of_debian_needs_no_suite() {
    let project = Project::new();
    pin_package(&project, None);

    let output = project.run("install pinned.toml@1.2", 0);
    let folder = output.lines().find_map(|line| line.strip_prefix("kv@1.2: ")).expect("it prints the folder");
    assert!(Path::new(folder).join("usr/bin/kv").is_file(), "{output}");
}

#[test]
fn a_pinned_package_with_another_checksum_is_not_unpacked() {
    let project = Project::new();
    pin_package(&project, Some(&"0".repeat(64)));

    assert!(project.run("install pinned.toml@1.2", 255).contains("its checksum is"));
    let entries = fs::read_dir(project.0.path().join("cache/packages")).expect("it has the lock");
    assert!(entries.flatten().all(|entry| entry.path().is_file()));
}

#[test]
fn pins_for_several_releases_are_refused() {
    let project = Project::new();
    pin_package(&project, None);
    let file = fs::read_to_string(project.0.path().join("pinned.toml")).expect("it was written");
    project.write("pinned.toml", &file.replace("['1.2']", "['1.2', '*']"));

    assert!(project.run("install pinned.toml@1.3", 254).contains("fit one release"));
}

/// Returns the processor that this machine does not have.
fn other_processor() -> &'static str {
    if std::env::consts::ARCH == "x86_64" { "aarch64" } else { "x86_64" }
}

/// Describes the system `built`, with an entry of `[[releases]]` for each version and processor. Its package is the
/// folder with the name of that processor.
fn describe_builds(project: &Project, builds: &[(&str, &str)]) {
    let entry = |(version, processor): &(&str, &str)| {
        project.write(&format!("{processor}/bin/kv"), "");
        format!("{{ versions = ['{version}'], processor = '{processor}', from = [{{ folder = '{processor}' }}] }}")
    };

    let entries: Vec<String> = builds.iter().map(entry).collect();
    project.write("built.toml", &format!("like = 'systems/kv.toml'\nreleases = [{}]", entries.join(", ")));
}

#[test]
fn a_release_comes_from_the_entry_for_this_processor() {
    let project = Project::new();
    describe_builds(&project, &[("1.2", other_processor()), ("1.2", std::env::consts::ARCH)]);

    let output = project.run("install built.toml@1.2", 0);
    let folder = output.lines().find_map(|line| line.strip_prefix("kv@1.2: ")).expect("it prints the folder");
    assert!(Path::new(folder).ends_with(std::env::consts::ARCH), "{output}");
}

#[test]
fn a_release_for_another_processor_is_refused_with_those_that_fit() {
    let project = Project::new();
    describe_builds(&project, &[("1.2", other_processor()), ("1.3", std::env::consts::ARCH)]);

    let output = project.run("install built.toml@1.2", 254);
    assert!(output.contains("release 1.2 has no package for this machine's processor"), "{output}");
    assert!(output.contains("choose one of 1.3, or"), "{output}");
}

#[test]
#[ignore = "it needs npm, pip and micromamba, and their registries"]
fn each_registry_refuses_a_file_with_another_checksum() {
    let table = [
        ("npm = ['tinyraft']", "tinyraft@1.0.1", "its checksum is"),
        ("pypi = ['pysyncobj']", "pysyncobj==0.3.17", "DO NOT MATCH THE HASHES"),
        ("conda = ['etcd']", "linux-64/etcd-3.4.16-ha8f183a_0.tar.bz2", "incorrect SHA256"),
    ];

    for (source, name, refusal) in table {
        let project = Project::new();
        let from = format!("{{ {source}, pins = [{{ name = '{name}', sha256 = '{}' }}] }}", "1".repeat(64));
        let file = format!("like = 'systems/kv.toml'\nreleases = [{{ versions = ['1.2'], from = [{from}] }}]");
        project.write("pinned.toml", &file);

        let output = project.run("install pinned.toml@1.2", 255);
        if output.contains("is installed") || output.contains("cannot start") {
            grudge_testing::skip("registries", output);
        } else {
            assert!(output.contains(refusal), "{output}");
        }
    }
}
