//! Tests disks through the kernel, with separate processes, each test in its own mount namespace. This program, started
//! again, is the filesystem's process.

use std::env;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::time::Duration;

use grudge_testing::skip;
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};
use tempfile::TempDir;

use super::super::probe::{DefectEnd, DiskProbe};
use super::super::{DiskCommand, DiskDefects, DiskResponse, SyncInterceptor, attributes, serve};
use crate::disk::DiskDefect;

/// Names the folder over which this program is to mount the filesystem.
const LAYER: &str = "GRUDGE_TEST_LAYER";
/// Set in the tests that an ordinary user runs.
const ORDINARY: &str = "GRUDGE_TEST_ORDINARY";
/// Number of losses of power in a test that must lose something: data that may be lost survives all of them once in
/// 65,000 runs.
const LOSSES: u64 = 16;

/// Not a test, but the process of the filesystem.
#[test]
fn layer() {
    if let Some(folder) = env::var_os(LAYER) {
        serve(Path::new(&folder)).expect("a layer");
    }
}

/// A folder with the filesystem mounted over it.
struct Mounted {
    folder: PathBuf,
    layer: Child,
    answers: BufReader<ChildStdout>,
    _place: TempDir,
}

impl Drop for Mounted {
    fn drop(&mut self) {
        drop(self.layer.stdin.take());
        drop(self.layer.wait());
    }
}

impl Mounted {
    fn new() -> Mounted {
        let place = tempfile::tempdir().expect("a folder for the test");
        let folder = place.path().join("data");
        fs::create_dir(&folder).expect("it is new");

        for (path, mode) in [(place.path(), 0o755), (&folder, 0o777)] {
            fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
        }

        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args(["--exact", "disk::tests::mounted::layer", "--nocapture"]).env(LAYER, &folder);
        let mut layer = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        let mut answers = BufReader::new(layer.stdout.take().expect("a pipe"));
        let mut printed = String::new();

        // The test harness prints the test's name first, without the end of a line.
        while !printed.ends_with("\"done\"\n") {
            printed.clear();
            assert!(answers.read_line(&mut printed).expect("text") > 0, "there is a layer");
        }

        Mounted { folder, layer, answers, _place: place }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    fn command(&mut self, command: &DiskCommand) -> DiskResponse {
        let mut line = serde_json::to_string(command).expect("plain data");
        line.push('\n');
        self.layer.stdin.as_mut().expect("a pipe").write_all(line.as_bytes()).expect("it listens");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).expect("text");
        serde_json::from_str(&answer).expect("an answer")
    }

    fn set_defects(&mut self, defects: DiskDefects) {
        assert!(matches!(self.command(&DiskCommand::Troubles(defects)), DiskResponse::Done));
    }

    fn lose(&mut self, seed: u64) {
        let answer = self.command(&DiskCommand::Lose { seed });
        assert!(matches!(answer, DiskResponse::Lost(_)), "{answer:?}");
    }

    /// Runs `act` before each of several losses of power, and counts how often its result survives.
    fn survivals(&mut self, act: impl Fn(&Mounted, u64), is_there: impl Fn(&Mounted, u64) -> bool) -> u64 {
        let survives = |seed: &u64| {
            act(self, *seed);
            self.lose(*seed);
            is_there(self, *seed)
        };
        (0..LOSSES).filter(survives).count() as u64
    }
}

/// Runs a test in a mount namespace of its own, unless this user may not mount.
fn in_mount_namespace(test: fn()) {
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let run = move || {
        let nothing = None::<&str>;
        let private = || mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing);
        if let Err(error) = OpenOptions::new().read(true).write(true).open("/dev/fuse") {
            skip("fuse", format!("/dev/fuse cannot be opened: {error} (modprobe fuse)"));
        } else if let Err(error) = unshare(CloneFlags::CLONE_NEWNS).and_then(|()| private()) {
            skip("namespaces", format!("no mount namespace: {error}"));
        } else {
            test();
        }
    };

    let run = std::thread::Builder::new().name(name).spawn(run).expect("a thread");
    run.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

fn open(path: &Path) -> File {
    let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path);
    file.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Creates a file with this content, and makes it and its name durable.
fn durable(path: &Path, bytes: &[u8]) -> File {
    let file = open(path);
    let length = bytes.len() as u64;
    let written = file.write_all_at(bytes, 0).and_then(|()| file.set_len(length));
    written.and_then(|()| file.sync_all()).expect("it is fsynced");
    file
}

fn allocate(file: &File, mode: i32, offset: i64, length: i64) -> io::Result<()> {
    // SAFETY: a plain system call on a file that is open.
    let failed = unsafe { libc::fallocate(file.as_raw_fd(), mode, offset, length) };
    if failed == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn errno<T>(result: io::Result<T>) -> Option<i32> {
    result.err().and_then(|error| error.raw_os_error())
}

// ---- durability

/// Renames a file, and then applies `then` to another one; returns how often the new name survives.
fn renamed(then: fn(&File) -> io::Result<()>) -> u64 {
    let mut disk = Mounted::new();
    let rename = |disk: &Mounted, round: u64| {
        let log = durable(&disk.path("log"), &[0; 8192]);
        drop(durable(&disk.path("old"), b"x"));
        fs::rename(disk.path("old"), disk.path(&round.to_string())).expect("a new name");
        then(&log).expect("it can be done");
    };
    disk.survivals(rename, |disk, round| disk.path(&round.to_string()).exists())
}

#[test]
fn an_fdatasync_over_old_blocks_makes_no_name_durable() {
    in_mount_namespace(|| {
        let survived = renamed(|log| log.write_all_at(b"entry", 0).and_then(|()| log.sync_data()));
        assert!(survived < LOSSES, "a real ext4 loses the name");
    });
}

#[test]
fn an_fdatasync_that_needs_the_journal_makes_names_durable() {
    in_mount_namespace(|| {
        let longer = renamed(|log| log.write_all_at(b"entry", 8192).and_then(|()| log.sync_data()));
        assert_eq!(longer, LOSSES, "the file has become longer");
        let preallocated = renamed(|log| {
            allocate(log, 0, 8192, 8192).and_then(|()| log.sync_all())?;
            log.write_all_at(b"entry", 8192).and_then(|()| log.sync_data())
        });
        assert_eq!(preallocated, LOSSES, "the blocks were only preallocated");
    });
}

#[test]
fn an_fsync_makes_all_names_durable() {
    in_mount_namespace(|| {
        assert_eq!(renamed(|log| log.write_all_at(b"entry", 0).and_then(|()| log.sync_all())), LOSSES)
    });
}

#[test]
fn truncation_is_durable_after_any_fsync() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        let cut = |disk: &Mounted, round: u64| {
            durable(&disk.path("file"), b"old").set_len(0).expect("it is open");
            durable(&disk.path("other"), &round.to_ne_bytes());
        };

        let empty = |disk: &Mounted, _| fs::read(disk.path("file")).expect("it is there").is_empty();
        assert_eq!(disk.survivals(cut, empty), LOSSES);
    });
}

// ---- sync and syncfs

/// Runs a shell script in the folder of a disk, started as a node is.
fn shell(disk: &Mounted, script: &str, user: Option<u32>) -> Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let mut command = tokio::process::Command::new("sh");
        command.arg("-c").arg(script).current_dir(&disk.folder).stdout(Stdio::piped()).stderr(Stdio::piped());
        let syncs = SyncInterceptor::install(&mut command).expect("two sockets");

        if let Some(user) = user {
            // SAFETY: a plain system call.
            unsafe { command.pre_exec(move || nix::unistd::setuid(user.into()).map_err(io::Error::from)) };
        }

        let child = command.spawn().expect("a shell");
        syncs.serve(disk.folder.clone()).expect("the kernel permits it");
        child.wait_with_output().await.expect("it ends")
    })
}

/// Counts how often a file that a script has written survives a loss of power.
fn written(script: &str, user: Option<u32>) -> u64 {
    let mut disk = Mounted::new();
    let write = |disk: &Mounted, round: u64| {
        let output = shell(disk, &script.replace("ROUND", &round.to_string()), user);
        assert!(output.status.success(), "{output:?}");
    };

    disk.survivals(write, |disk, round| {
        fs::read_to_string(disk.path(&round.to_string())).is_ok_and(|text| text == "new\n")
    })
}

#[test]
fn sync_makes_everything_durable() {
    in_mount_namespace(|| assert_eq!(written("echo new > tmp; mv tmp ROUND; sync", None), LOSSES));
}

#[test]
fn syncfs_makes_everything_durable_on_its_own_disk_only() {
    in_mount_namespace(|| {
        assert_eq!(written("echo new > tmp; mv tmp ROUND; sync -f ROUND", None), LOSSES);
        assert!(written("echo new > tmp; mv tmp ROUND; sync -f /dev", None) < LOSSES);
    });
}

#[test]
fn without_a_sync_not_everything_is_durable() {
    in_mount_namespace(|| assert!(written("echo new > tmp; mv tmp ROUND", None) < LOSSES));
}

#[test]
fn sync_is_noticed_in_children_and_under_another_user() {
    in_mount_namespace(|| {
        let script = "echo new > ROUND; (sh -c 'sync & wait') & wait";
        assert_eq!(written(script, None), LOSSES);
        if env::var_os(ORDINARY).is_none() {
            assert_eq!(written(script, Some(1000)), LOSSES);
        }
    });
}

#[test]
fn sync_saves_changes_to_mapped_memory() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        let file = durable(&disk.path("file"), &[0; 4096]);
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let shared = libc::MAP_SHARED;

        // SAFETY: a new mapping of one page of a file that is open and as long; the process keeps it.
        let memory = unsafe { libc::mmap(std::ptr::null_mut(), 4096, protection, shared, file.as_raw_fd(), 0) };
        assert_ne!(memory, libc::MAP_FAILED, "{}", io::Error::last_os_error());

        let change = |disk: &Mounted, round: u64| {
            // SAFETY: it lies in the mapping, and no other thread writes there.
            unsafe { memory.cast::<u8>().write_volatile(round as u8 + 1) };
            assert!(shell(disk, "sync", None).status.success());
        };

        let is_there =
            |disk: &Mounted, round: u64| fs::read(disk.path("file")).expect("it is there")[0] == round as u8 + 1;
        assert_eq!(disk.survivals(change, is_there), LOSSES);
    });
}

#[test]
fn syncfs_fails_if_nothing_can_be_made_durable() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        disk.set_defects(DiskDefects { fsync_error: true, ..DiskDefects::default() });
        let output = shell(&disk, "echo new > file; sync; sync -f file", None);
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && printed.contains("Input/output error"), "{output:?}");
    });
}

// ---- files and folders as elsewhere

#[test]
fn on_a_full_disk_the_blocks_that_a_file_has_can_be_written() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        let log = durable(&disk.path("log"), b"begin");
        allocate(&log, 0, 0, 1 << 20).expect("there is room");
        disk.set_defects(DiskDefects { full: true, ..DiskDefects::default() });
        log.write_all_at(b"entry", 0).expect("a block that was written");
        log.write_all_at(&[7; 4096], 500_000).expect("blocks that were preallocated");
        allocate(&log, 0, 0, 1 << 20).expect("nothing is missing");
        assert_eq!(errno(log.write_all_at(b"x", 1 << 20)), Some(libc::ENOSPC));
        assert_eq!(errno(allocate(&log, 0, 0, 2 << 20)), Some(libc::ENOSPC));
        let new = File::create(disk.path("new")).expect("an empty file needs no block");
        assert_eq!(errno(new.write_all_at(b"x", 0)), Some(libc::ENOSPC));
    });
}

#[test]
fn other_users_own_the_files_that_they_create() {
    in_mount_namespace(|| {
        if env::var_os(ORDINARY).is_some() {
            return skip("root", "an ordinary user is alone in a namespace");
        }

        let disk = Mounted::new();
        let mut command = Command::new("sh");
        command.args(["-c", "umask 0; echo x > mine; mkdir folder; ln -s mine link; cat mine; cat secret"]);
        drop(durable(&disk.path("secret"), b"secret"));
        fs::set_permissions(disk.path("secret"), Permissions::from_mode(0o600)).expect("it is ours");

        let output = command.uid(1000).gid(1001).current_dir(&disk.folder).output().expect("a shell");
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.stdout, b"x\n", "{printed}");
        assert!(printed.contains("secret: Permission denied"), "{printed}");

        for (name, mode) in [("mine", 0o666), ("folder", 0o777), ("link", 0o777)] {
            let metadata = fs::symlink_metadata(disk.path(name)).expect("it was made");
            assert_eq!((metadata.uid(), metadata.gid(), metadata.mode() & 0o7777), (1000, 1001, mode), "{name}");
        }
    });
}

#[test]
fn a_listing_begins_anew_after_rewinddir() {
    in_mount_namespace(|| {
        let disk = Mounted::new();
        let folder = disk.path("folder");
        fs::create_dir(&folder).expect("it is new");
        drop(open(&folder.join("one")));

        let path = std::ffi::CString::new(folder.as_os_str().as_encoded_bytes()).expect("a path");
        // SAFETY: a folder that is there, read by one thread, and closed once.
        unsafe {
            let stream = libc::opendir(path.as_ptr());
            assert!(!stream.is_null());
            let count =
                || std::iter::repeat_with(|| libc::readdir(stream)).take_while(|entry| !entry.is_null()).count();
            assert_eq!(count(), 3);

            drop(open(&folder.join("two")));
            libc::rewinddir(stream);
            assert_eq!(count(), 4);
            libc::closedir(stream);
        }
    });
}

#[test]
fn removed_names_do_not_count_as_links() {
    in_mount_namespace(|| {
        let disk = Mounted::new();
        let file = open(&disk.path("one"));
        let links = |file: &File| file.metadata().expect("it is open").nlink();
        fs::hard_link(disk.path("one"), disk.path("two")).expect("another name");
        assert_eq!(links(&file), 2);

        fs::remove_file(disk.path("one")).expect("it is there");
        assert_eq!(links(&file), 1);
        fs::rename(disk.path("two"), disk.path("three")).expect("it is there");
        fs::write(disk.path("four"), "4")
            .and_then(|()| fs::rename(disk.path("four"), disk.path("three")))
            .expect("so is it");
        assert_eq!(links(&file), 0);

        fs::create_dir(disk.path("folder")).expect("it is new");
        let folder = File::open(disk.path("folder")).expect("it is there");
        fs::remove_dir(disk.path("folder")).expect("it is empty");
        assert_eq!(links(&folder), 0);
    });
}

#[test]
fn files_have_extended_attributes() {
    in_mount_namespace(|| {
        let disk = Mounted::new();
        let path = disk.path("file");
        drop(open(&path));
        attributes::set(&path, "user.one".as_ref(), b"1", 0).expect("it is new");
        attributes::set(&path, "user.two".as_ref(), b"", 0).expect("it is new");

        let again = attributes::set(&path, "user.one".as_ref(), b"2", libc::XATTR_CREATE);
        assert_eq!(again, Err(nix::errno::Errno::EEXIST));
        assert_eq!(attributes::get(&path, "user.one".as_ref()), Ok(b"1".to_vec()));

        let names = attributes::list(&path, true).expect("it has some");
        assert_eq!(names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"user.")).count(), 2);
        attributes::remove(&path, "user.one".as_ref()).expect("it is there");
        assert_eq!(attributes::get(&path, "user.one".as_ref()), Err(nix::errno::Errno::ENODATA));
    });
}

#[test]
fn unsupported_file_operations_are_refused() {
    in_mount_namespace(|| {
        let disk = Mounted::new();
        let unnamed = OpenOptions::new().write(true).custom_flags(libc::O_TMPFILE).open(&disk.folder);
        assert_eq!(errno(unnamed), Some(libc::EOPNOTSUPP));

        let file = durable(&disk.path("file"), &[1; 8192]);
        for mode in [libc::FALLOC_FL_COLLAPSE_RANGE, libc::FALLOC_FL_INSERT_RANGE] {
            assert_eq!(errno(allocate(&file, mode, 0, 4096)), Some(libc::EOPNOTSUPP));
        }
    });
}

#[test]
fn a_write_by_another_user_clears_the_set_id_bits() {
    in_mount_namespace(|| {
        if env::var_os(ORDINARY).is_some() {
            return skip("root", "an ordinary user is alone in a namespace");
        }

        let disk = Mounted::new();
        for script in ["echo more >> program", "truncate -s 1 program"] {
            drop(durable(&disk.path("program"), b"text"));
            fs::set_permissions(disk.path("program"), Permissions::from_mode(0o6777)).expect("it is ours");
            let mut command = Command::new("sh");
            let status = command.args(["-c", script]).uid(1000).gid(1000).current_dir(&disk.folder).status();
            assert!(status.expect("a shell").success());

            let mode = fs::metadata(disk.path("program")).expect("it is there").mode() & 0o7777;
            assert_eq!(mode, 0o777, "{script}");
        }
    });
}

// ---- probes of the harness

#[test]
fn each_defect_is_proven_beside_all_others() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        let by = Duration::from_millis(50);
        disk.set_defects(DiskDefects {
            slow: Some(by),
            full: true,
            read_error: true,
            write_error: true,
            fsync_error: true,
        });

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let probe = DiskProbe::new(&disk.folder);
        let all = [
            DiskDefect::Slow(by),
            DiskDefect::Full,
            DiskDefect::ReadError,
            DiskDefect::WriteError,
            DiskDefect::FsyncError,
        ];

        for defect in all {
            runtime
                .block_on(probe.clone().check_defect(defect, DefectEnd::default()))
                .unwrap_or_else(|seen| panic!("{defect}: {seen}"));
        }

        disk.set_defects(DiskDefects::default());
        // Not the first one: a busy machine may be as slow without a fault.
        for defect in &all[1..] {
            runtime.block_on(probe.clone().check_defect(*defect, DefectEnd::default())).expect_err("it is over");
        }

        runtime.block_on(probe.is_well()).expect("all is well");
    });
}

#[test]
fn a_slow_disk_is_proven_during_a_kill() {
    in_mount_namespace(|| {
        let mut disk = Mounted::new();
        let by = Duration::from_millis(300);
        disk.set_defects(DiskDefects { slow: Some(by), ..DiskDefects::default() });

        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
        let probe = DiskProbe::new(&disk.folder);
        let seen = runtime.spawn(async move { probe.check_defect(DiskDefect::Slow(by), DefectEnd::default()).await });
        while !seen.is_finished() {
            assert!(matches!(disk.command(&DiskCommand::Release), DiskResponse::Done));
        }

        runtime.block_on(seen).expect("it does not panic").expect("it is slow");
    });
}

// ---- without root

/// Repeats all tests as root of a user namespace only.
#[test]
fn all_tests_pass_in_a_user_namespace() {
    if env::var_os(ORDINARY).is_some() || env::var_os(LAYER).is_some() {
        return;
    }

    let mut command = Command::new(env::current_exe().expect("this program"));
    command.args(["disk::tests::mounted::", "--test-threads", "2"]).env(ORDINARY, "1");

    // Tests that are skipped there run here.
    command.env_remove("GRUDGE_REQUIRE").env_remove("GRUDGE_SKIPPED");
    let files = [
        ("/proc/self/setgroups", "deny".to_owned()),
        ("/proc/self/uid_map", format!("0 {} 1", geteuid())),
        ("/proc/self/gid_map", format!("0 {} 1", getegid())),
    ];

    let enter = move || {
        unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)?;
        files.iter().try_for_each(|(path, text)| fs::write(path, text))
    };

    // SAFETY: between fork and exec only system calls are made.
    unsafe { command.pre_exec(enter) };

    match command.output() {
        Ok(output) => {
            let printed = String::from_utf8_lossy(&output.stdout).into_owned();
            assert!(output.status.success(), "{printed}{}", String::from_utf8_lossy(&output.stderr));
        }
        Err(error) => skip("namespaces", format!("no user namespace: {error}")),
    }
}
