//! Container images as nodes. The short tests put this machine's Redis into one.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use serde_json::json;
use sha2::{Digest, Sha256};
use tar::{Builder, Header};

use crate::binary::{command, is_installed, printed, text, turn};

/// The entry point. It starts the server only if it finds itself as the image wants, and without the machine's files.
const ENTRY_POINT: &str = r#"
    test "$PWD $FROM_IMAGE $FROM_FILE $HOME" = "/work yes yes /home/db" || exit 1
    test -O /data -a -e /data/seed -a ! -e /etc/debian_version -a -z "$GRUDGE_CACHE" || exit 2
    exec redis-server --dir /data --protected-mode no --appendonly yes "$@""#;

fn append(builder: &mut Builder<impl std::io::Write>, path: &str, content: &[u8]) {
    let mut header = Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    builder.append_data(&mut header, path.trim_start_matches('/'), content).expect("an entry can be written");
}

fn layer(files: impl IntoIterator<Item = (String, Vec<u8>)>) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    files.into_iter().for_each(|(path, content)| append(&mut builder, &path, &content));
    builder.into_inner().expect("it is in memory")
}

/// Writes what `docker save db:1 db:2` would: Redis and a shell with their libraries, and a layer with the version.
fn write_images(archive: &Path) {
    let list = "for it in /bin/sh /usr/bin/redis-server; do echo $it; ldd $it | grep -o '/[^ ]*'; done | sort -u";
    let paths = text(&Command::new("sh").args(["-c", list]).output().expect("there is a shell").stdout);
    let programs = paths.lines().map(|path| (path.to_owned(), fs::read(path).expect(path)));
    let others = [("etc/passwd", "db:x:999:999::/home/db:/bin/sh\n"), ("data/seed", "")];
    let base = layer(programs.chain(others.map(|(path, text)| (path.to_owned(), text.into()))));

    let digest =
        |bytes: &[u8]| Sha256::digest(bytes).iter().fold("sha256:".to_owned(), |text, it| format!("{text}{it:02x}"));
    let base_digest = digest(&base);
    let mut builder = Builder::new(File::create(archive).expect("a temporary file"));
    append(&mut builder, "base.tar", &base);

    let mut manifest = Vec::new();
    for tag in ["1", "2"] {
        let top = layer([("version".to_owned(), format!("build {tag}\n").into())]);
        let config = json!({
            "config": {
                "Entrypoint": ["/bin/sh", "-c", ENTRY_POINT, "sh"],
                "Cmd": ["--appendfsync", "always"],
                "Env": ["FROM_IMAGE=yes"],
                "User": "db",
                "WorkingDir": "/work",
                "Volumes": { "/data": {} },
            },
            "rootfs": { "diff_ids": [base_digest, digest(&top)] },
        });

        append(&mut builder, &format!("{tag}.tar"), &top);
        append(&mut builder, &format!("{tag}.json"), config.to_string().as_bytes());
        let layers = ["base.tar".to_owned(), format!("{tag}.tar")];
        manifest.push(json!({ "Config": format!("{tag}.json"), "RepoTags": [format!("db:{tag}")], "Layers": layers }));
    }
    append(&mut builder, "manifest.json", json!(manifest).to_string().as_bytes());
}

/// Tests the image under a fault, expects an exit code, and returns the run's store.
fn run(lines: &str, options: &str, code: i32) -> Option<tempfile::TempDir> {
    run_by("test", lines, options, code)
}

/// Does the same with `test` or `sim`.
fn run_by(verb: &str, lines: &str, options: &str, code: i32) -> Option<tempfile::TempDir> {
    let options = format!("--time 2s --fault-gap 700ms --fault-hold 200ms --seed 1 {options}");
    run_and_print(verb, lines, &options, code).map(|(folder, _)| folder)
}

/// Runs any command on the image, and also returns what it has printed.
fn run_and_print(verb: &str, lines: &str, options: &str, code: i32) -> Option<(tempfile::TempDir, String)> {
    let _turn = turn("an image").filter(|_| is_installed("redis"))?;
    let folder = tempfile::tempdir().expect("a temporary folder");
    write_images(&folder.path().join("db.tar"));

    let system = format!(
        "name = 'db'\nimage = 'db.tar:1'\nprotocol = 'redis'\nclient-port = 6379\nnodes.usual = 1\n\
         environment.FROM_FILE = 'yes'\n{lines}"
    );
    fs::write(folder.path().join("db.toml"), system).expect("a temporary file");

    let line = format!("{verb} db.toml {options}");
    let output =
        command(folder.path(), &line).env("GRUDGE_CACHE", folder.path().join("cache")).output().expect("it runs");
    assert_eq!(output.status.code(), Some(code), "{line}\n{}", printed(&output));
    Some((folder, printed(&output)))
}

#[test]
fn an_image_runs_as_it_says_and_keeps_its_volume() {
    let Some(folder) = run("", "--faults power", 0) else { return };
    assert!(folder.path().join("store/db-register/latest/nodes/n1/data/data/appendonlydir").is_dir());
}

#[test]
fn a_volume_loses_what_was_not_synced() {
    run("args = ['--appendfsync', 'no']", "--faults power", 1);
}

#[test]
fn a_simulated_volume_loses_only_what_was_not_synced() {
    run_by("sim", "", "--faults power --rate 200", 0);
    run_by("sim", "args = ['--appendfsync', 'no']", "--faults power --rate 200", 1);
}

#[test]
fn a_search_of_an_image_goes_on_from_snapshots() {
    let search = "--programs --workload register --faults power --sources episodes --time 3s --rate 20 --seed 1";
    let options = format!("{search} --runs 2 --jobs 1 --audit-branches -v");
    let Some((_, log)) = run_and_print("explore", "", &options, 0) else { return };

    assert_eq!(log.matches("a branch has the digest of its plain run").count(), 2, "{log}");
}

#[test]
fn an_upgrade_takes_a_tag() {
    let version = "running-version = ['sh', '-c', 'read version < /version; echo $version']";
    let Some(folder) = run(version, "--faults upgrade --upgrade-to 2", 0) else { return };

    let history = fs::read_to_string(folder.path().join("store/db-register/latest/history.csv")).expect("its history");
    assert!(history.contains("build 1") && history.contains("build 2"));
}

#[test]
#[ignore = "builds images from Debian's packages, which takes minutes"]
fn etcd_and_postgres_are_valid_from_images_as_they_are_from_packages() {
    let Some(_turn) = turn("images") else { return };
    let images = Path::new(env!("CARGO_TARGET_TMPDIR")).join("images");
    let built =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/images")).arg(&images).output().expect("it runs");
    assert!(built.status.success(), "{}", printed(&built));

    for system in ["etcd", "postgres"] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let file = format!("like = '{system}'\nimage = '{}/layout:{system}'", images.display());
        fs::write(folder.path().join("image.toml"), file).expect("a temporary file");

        let line = "test image.toml --nodes 3 --faults partition,kill,power,clock --time 30s --seed 1";
        let output = command(folder.path(), line).env("GRUDGE_CACHE", images.join("cache")).output().expect("it runs");
        assert_eq!(output.status.code(), Some(0), "{system}: {line}\n{}", printed(&output));
    }
}
