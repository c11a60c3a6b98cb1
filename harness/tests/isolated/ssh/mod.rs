//! Tests of hosts behind a real sshd, from the inventory to a whole run. Skipped without root or sshd.

mod sshd;

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use grudge::host::inventory::Inventory;
use grudge::host::ssh::{SshHost, reach};
use grudge::host::upload::GrudgeBinary;
use libtest_mimic::Failed;
use sshd::{Entry, Hosts, black_hole, cluster, files, management, missing};

use crate::runner::{Missing, Test, enter_sandbox};
use crate::support::shown_output::assert_shown;

pub fn setup() -> Result<(), Missing> {
    match missing() {
        Some(reason) => Err(Missing { need: "ssh", reason }),
        None => enter_sandbox(),
    }
}

pub fn tests() -> Vec<Test> {
    vec![
        Test::new("the_binary_is_uploaded_to_each_host_once", put_once),
        Test::new("an_interrupted_upload_leaves_nothing", interrupted),
        Test::new("a_binary_that_cannot_run_on_a_host_is_reported", cannot_run),
        Test::new("each_unusable_host_is_named_with_the_reason", unreachable),
        Test::new("the_doctor_examines_hosts", doctor),
        Test::new("an_ordinary_user_can_use_the_system_ssh_configuration", ordinary_user),
        Test::new("a_run_over_ssh_is_judged_and_leaves_nothing", judged),
        Test::new("a_harness_that_is_killed_leaves_nothing_on_the_hosts", killed),
        Test::new("a_host_that_loses_power_in_a_run_is_named", lost_host),
        Test::new("unsuitable_hosts_are_a_bad_argument", no_cluster),
        Test::new("an_invalid_configuration_is_a_bad_argument", bad_configuration),
    ]
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Runtime::new().expect("a runtime")
}

async fn reached(config: &Path) -> Vec<SshHost> {
    let inventory = Inventory::of_config(config, None).expect("the configuration is valid");
    reach(&inventory).await.unwrap_or_else(|error| panic!("{error}"))
}

fn put_once() -> Result<(), Failed> {
    let hosts = Hosts::up(&["", ""]);
    let config = hosts.config("config", &[Entry::of("root", 1, "root"), Entry::of("ordinary", 2, "admin")]);
    let program = GrudgeBinary::this()?;
    runtime().block_on(async {
        for (remote, (number, user)) in reached(&config).await.iter().zip([(1, "root"), (2, "admin")]) {
            let file = program.put(remote).await.expect("the upload succeeds");
            assert!(Path::new(&file).starts_with(hosts.home(number, user)), "{file}");
            let first = fs::metadata(&file).expect("the path exists");
            assert_eq!(
                fs::read(&file).expect("the path exists"),
                fs::read("/proc/self/exe").expect("the test binary is readable")
            );
            assert_eq!(program.put(remote).await.expect("the path exists"), file);
            assert_eq!(
                fs::metadata(&file).expect("the path exists").ino(),
                first.ino(),
                "the binary was uploaded twice"
            );

            fs::write(&file, "#!/bin/sh\n").expect("it can be damaged");
            assert_eq!(program.put(remote).await.expect("the upload succeeds"), file);
            assert_eq!(
                fs::metadata(&file).expect("the path exists").len(),
                first.len(),
                "the damaged binary was not replaced"
            );

            let user = remote.root_command("id").arg("-un").output().await.expect("it runs").stdout;
            assert_eq!(String::from_utf8_lossy(&user), "root\n");
            let ours = management(254).to_string();
            let theirs = management(number).to_string();
            let ends: Vec<&str> = remote.connection.split(' ').collect();
            assert!(matches!(ends.as_slice(), [c, _, s, "22"] if *c == ours && *s == theirs), "{ends:?}");
        }
    });
    Ok(())
}

fn interrupted() -> Result<(), Failed> {
    let hosts = Hosts::up(&[""]);
    let config = hosts.config("config", &[Entry::of("n1", 1, "admin")]);
    let program = GrudgeBinary::this()?;
    let home = hosts.home(1, "admin");
    let half_way = || files(&home).iter().any(|file| file.metadata().is_ok_and(|meta| meta.len() > 0));

    runtime().block_on(async {
        let remotes = reached(&config).await;
        tokio::select! {
            put = program.put(&remotes[0]) => panic!("it was not interrupted: {put:?}"),
            () = until(half_way) => {}
        }

        until(|| files(&home).is_empty()).await;
        program.put(&remotes[0]).await.expect("the upload succeeds");
        assert_eq!(files(&home).len(), 1);
    });
    Ok(())
}

/// Waits for a condition without a timeout, which is left to the test runner.
async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn cannot_run() -> Result<(), Failed> {
    let hosts = Hosts::up(&[
        "printf '#!/bin/sh\\necho riscv64\\n' >\"$home/uname\"; chmod 755 \"$home/uname\"; mount --bind \"$home/uname\" \
         \"$(command -v uname)\"",
        "mount -t tmpfs -o noexec tmpfs \"$home/root\"",
        "mount -t tmpfs -o size=1m tmpfs \"$home/root\"",
    ]);

    let entries = ["n1", "n2", "n3"].into_iter().zip(1..).map(|(name, number)| Entry::of(name, number, "root"));
    let config = hosts.config("config", &entries.collect::<Vec<_>>());
    let program = GrudgeBinary::this()?;
    runtime().block_on(async {
        let wanted = [
            "n1 is a riscv64 machine, but this grudge was built for",
            "n2: grudge does not run there: ",
            "n3: cannot copy grudge there: ",
        ];

        for (remote, wanted) in reached(&config).await.iter().zip(wanted) {
            let error = program.put(remote).await.expect_err(wanted).to_string();
            assert!(error.starts_with(wanted), "{error}");
        }
    });
    Ok(())
}

fn unreachable() -> Result<(), Failed> {
    let hosts = Hosts::up(&[
        "",
        "echo 'echo Welcome' >>\"$home/root/.bashrc\"; sed -i '/^root:/s|/bin/sh|/bin/bash|' \"$home/etc/passwd\"",
    ]);

    // This listener accepts connections and never answers.
    let mute = TcpListener::bind((management(254), 0))?;
    let entry = |name, number| Entry::of(name, number, "root");
    let good = entry("good", 1);
    let config = hosts.config(
        "config",
        &[
            good,
            Entry { port: 1, ..entry("refused", 1) },
            Entry { address: black_hole(), ..entry("black-hole", 1) },
            entry("nobody", 77),
            Entry { port: mute.local_addr()?.port(), ..entry("mute", 254) },
            Entry { key: "wrong_key", ..entry("wrong-key", 1) },
            Entry { user: "guest", ..entry("guest", 1) },
            entry("chatty", 2),
        ],
    );

    let inventory = Inventory::of_config(&config, None)?;
    let error = runtime().block_on(reach(&inventory)).expect_err("seven hosts cannot be used").to_string();
    let lines: Vec<&str> = error.lines().map(str::trim).collect();
    let wanted = [
        ("7 hosts cannot be used:", ""),
        ("refused (root@10.77.0.1 port 1): ", "Connection refused; is sshd running there"),
        ("black-hole (root@10.79.0.1 port 22): ", "timed out; is the machine running"),
        ("nobody (root@10.77.0.77 port 22): ", "; is the machine running"),
        ("mute (root@10.77.0.254 port ", "timed out; is the machine running"),
        ("wrong-key (root@10.77.0.1 port 22): ", "Permission denied (publickey"),
        ("guest (guest@10.77.0.1 port 22): ", "guest cannot use sudo without a password (sudo -n: "),
        ("chatty (root@10.77.0.2 port 22): ", "prints text before a command's output (\"Welcome\")"),
    ];

    assert_eq!(lines.len(), wanted.len(), "{error}");
    for (line, (start, part)) in lines.iter().zip(wanted) {
        assert!(line.starts_with(start) && line.contains(part), "{line}");
    }

    // One bad host of several is enough to end a test before it begins.
    let config = hosts.config("one", &[good, entry("nobody", 77)]);
    let store = tempfile::tempdir()?;
    let begin = Instant::now();
    let Finished { code, stderr, .. } = ended(test(&config, store.path(), &[]).output()?);

    assert_eq!(code, 255, "{stderr}");
    assert!(stderr.contains("nobody (root@10.77.0.77 port 22): ") && !stderr.contains("good"), "{stderr}");
    assert!(begin.elapsed() < Duration::from_secs(30), "{:?}", begin.elapsed());
    Ok(())
}

fn doctor() -> Result<(), Failed> {
    let hosts = Hosts::up(&["", ""]);
    let config = hosts.config("config", &[Entry::of("a", 1, "root"), Entry::of("b", 2, "admin")]);
    let config = config.display().to_string();
    let Finished { code, stdout, stderr } = grudge(&["doctor", "--ssh-config", &config]);
    assert_eq!(code, 0, "{stdout}{stderr}");

    let headings: Vec<&str> = stdout.lines().filter(|line| ["a", "b"].contains(line)).collect();
    assert_eq!(headings, ["a", "b"], "{stdout}");
    assert_shown("hosts.md", "doctor", &stdout);
    assert_eq!(stdout.lines().filter(|line| line.starts_with("ok        partitions: ")).count(), 2, "{stdout}");

    let Finished { code, stdout, stderr } = grudge(&["doctor", "--json", "--ssh-config", &config, "--hosts", "b"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let examined: serde_json::Value = serde_json::from_str(&stdout)?;
    assert!(examined["b"].is_array() && examined["a"].is_null(), "{stdout}");
    Ok(())
}

/// On Debian the system-wide configuration includes other files, which `ssh` reads only if they belong to root.
fn ordinary_user() -> Result<(), Failed> {
    const USER: u32 = 1;
    let hosts = Hosts::up(&[""]);
    let system = hosts.folder.path().join("system");
    fs::create_dir_all(system.join("ssh_config.d"))?;
    fs::write(system.join("ssh_config"), "Include /etc/ssh/ssh_config.d/*.conf\n")?;
    hosts.config("system/ssh_config.d/hosts.conf", &[Entry { key: "users_key", ..Entry::of("n1", 1, "root") }]);
    fs::copy(hosts.path("key"), hosts.path("users_key"))?;
    chown(hosts.path("users_key"), Some(USER), Some(USER))?;

    // The user may not be able to reach root's build folder.
    fs::copy(env!("CARGO_BIN_EXE_grudge"), hosts.path("grudge"))?;
    let script = "mount --bind \"$1\" /etc/ssh && exec setpriv --reuid \"$2\" --regid \"$2\" --clear-groups \"$3\" \
                  doctor --hosts n1";
    let mut command = Command::new("unshare");

    command.args(["--mount", "sh", "-c", script, "sh"]).arg(&system).args([USER.to_string(), hosts.path("grudge")]);
    let Finished { code, stdout, stderr } = ended(command.env("TMPDIR", "/tmp").current_dir("/").output()?);
    assert_eq!(code, 0, "{stdout}{stderr}");
    Ok(())
}

/// Starts three hosts. The first is reached as root, the others as an ordinary user.
fn three_hosts() -> (Hosts, PathBuf) {
    let hosts = Hosts::up(&["", "", ""]);
    let entries = [Entry::of("one", 1, "root"), Entry::of("two", 2, "admin"), Entry::of("three", 3, "admin")];
    let config = hosts.config("config", &entries);
    (hosts, config)
}

/// Builds `grudge test raft` for these hosts. Its temporary files go to `store`, too, so that leaks show there.
fn test(config: &Path, store: &Path, options: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_grudge"));
    command.args(["test", "raft", "--seed", "3"]).args(options).env("TMPDIR", store);
    command.arg("--ssh-config").arg(config).arg("--store").arg(store.join("store"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn judged() -> Result<(), Failed> {
    let (hosts, config) = three_hosts();
    let store = tempfile::tempdir()?;
    let Finished { code, stdout, stderr } =
        ended(test(&config, store.path(), &["--faults", "partition,pause,kill", "--time", "15s"]).output()?);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_shown("hosts.md", "test", &stdout);

    let run = store.path().join("store/raft-register/latest");
    let results: serde_json::Value = serde_json::from_str(&fs::read_to_string(run.join("results.json"))?)?;
    let faults = results["faults"].as_array().expect("a list");
    assert!(!faults.is_empty() && faults.iter().all(|fault| fault["receipt"].is_object()), "{faults:?}");

    for number in 1..=3 {
        let log = fs::read_to_string(run.join(format!("nodes/n{number}/log")))?;
        assert!(log.contains(&cluster(number).to_string()), "{log}");
        assert_eq!(hosts.left(number), [""; 0]);
    }

    assert_eq!(listed(store.path()), ["store"]);
    Ok(())
}

/// Lists the names in a folder.
fn listed(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("the path exists").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Starts a run and waits until clients are at work.
fn start_run(config: &Path, store: &Path) -> Child {
    let mut run = test(config, store, &["--time", "1h"]).spawn().expect("the binary was built");
    let history = store.join("store/raft-register/latest/history.csv");
    let rows = || fs::read_to_string(&history).map_or(0, |text| text.lines().count());
    while rows() < 200 {
        assert!(
            run.try_wait().expect("the test owns it").is_none(),
            "{:?}",
            ended(run.wait_with_output().expect("it ended"))
        );
        std::thread::sleep(Duration::from_millis(20));
    }

    run
}

fn killed() -> Result<(), Failed> {
    let (hosts, config) = three_hosts();
    let store = tempfile::tempdir()?;
    let mut run = start_run(&config, store.path());
    assert!((1..=3).all(|number| !hosts.left(number).is_empty()));

    run.kill().expect("the test owns it");
    run.wait().expect("it was killed");
    runtime().block_on(until(|| (1..=3).all(|number| hosts.left(number).is_empty())));

    // Each ssh process has the path of its control socket, which lies in the store, on its command line.
    let place = store.path().to_string_lossy();
    runtime().block_on(until(|| !command_lines().iter().any(|line| line.contains(&*place))));
    assert_eq!(listed(store.path()), ["store"]);
    Ok(())
}

/// Returns the command lines of all processes.
fn command_lines() -> Vec<String> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let lines = entries.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
    lines.map(|line| String::from_utf8_lossy(&line).into_owned()).collect()
}

fn lost_host() -> Result<(), Failed> {
    let (mut hosts, config) = three_hosts();
    let store = tempfile::tempdir()?;
    let run = start_run(&config, store.path());
    hosts.cut_power(2);

    let Finished { code, stderr, .. } = ended(run.wait_with_output()?);
    assert_eq!(code, 255, "{stderr}");
    assert!(stderr.contains("host two is lost") && stderr.contains("history.csv"), "{stderr}");

    for number in [1, 3] {
        assert_eq!(hosts.left(number), [""; 0]);
    }
    Ok(())
}

fn no_cluster() -> Result<(), Failed> {
    let (_hosts, config) = three_hosts();
    let store = tempfile::tempdir()?;
    for (options, wanted) in [
        (&["--nodes", "5"][..], "5 nodes need 5 hosts, but 3 are named"),
        (&["--network", "10.99.0.0/16"], "--network 10.99.0.0/16 cannot be used: one has no address in it"),
        (&["--faults", "packets"], "fault `packets` is not supported on remote hosts"),
    ] {
        let Finished { code, stderr, .. } = ended(test(&config, store.path(), options).output()?);
        assert_eq!(code, 254, "{stderr}");
        assert!(stderr.contains(wanted), "{stderr}");
    }

    Ok(())
}

fn bad_configuration() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("config");
    let name = file.display().to_string();
    for (text, wanted) in [
        ("Host n1\n  HostNaem x\n", format!("{name}: line 2: Bad configuration option: hostnaem")),
        ("Host *\n", format!("{name} names no host")),
        ("Host n1\nHost\n", format!("{name}: line 2: `Host` without a name")),
    ] {
        fs::write(&file, text)?;
        let Finished { code, stderr, .. } = grudge(&["doctor", "--ssh-config", &name]);
        assert_eq!(code, 254, "{stderr}");
        assert!(stderr.contains(&wanted), "{stderr}");
    }

    Ok(())
}

/// The result of a process that has exited.
#[derive(Debug)]
struct Finished {
    code: i32,
    stdout: String,
    stderr: String,
}

/// Runs the binary to its end.
fn grudge(arguments: &[&str]) -> Finished {
    ended(Command::new(env!("CARGO_BIN_EXE_grudge")).args(arguments).output().expect("the binary was built"))
}

fn ended(output: Output) -> Finished {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = output.status.code().expect("the process was not killed by a signal");
    Finished { code, stdout: text(&output.stdout), stderr: text(&output.stderr) }
}
