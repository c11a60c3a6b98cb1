//! The run folder: `store/<test>/<UTC time>/`, with `latest` beside it.
//!
//! That link is followed even if copying the store has turned it into a file that holds the run's name.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

pub mod bundled;
pub mod compression;
pub mod exchanges;
pub mod file_calls;
pub mod file_kind;
pub mod file_mistake;
pub mod functions;
pub mod json;
pub mod lanes;
pub mod messages;
#[cfg(feature = "schema")]
pub mod schema;
pub mod table;

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_linux::disk::DATA;
use jiff::Timestamp;

/// The name of [`RunFolder::lanes`].
pub const LANES: &str = "nodes.csv";

/// The file of a run's test.
pub const TEST: &str = "test.toml";

/// The file with the results of a search, in its folder.
pub const SEARCH_RESULTS: &str = "explore.json";

/// The file by which the run of a single command in simulation is known.
pub const COMMAND: &str = "command.json";

/// The folder of a run with the files of its simulated world.
pub const WORLD: &str = "world";
/// The list of the last system calls there. The second word of each line is its node.
pub const SYSTEM_CALLS: &str = "calls.txt";

/// The folder with all files of one run.
#[derive(Clone, Debug)]
pub struct RunFolder {
    path: PathBuf,
}

impl RunFolder {
    /// Creates a folder for a run of `test` below `store` and points `latest` at it.
    ///
    /// # Errors
    /// The store cannot be written; the message says where and how to fix it.
    pub fn create(store: &Path, test: &str, now: Timestamp) -> Result<RunFolder> {
        let path = create_timestamped(&store.join(test), now)?;
        let folder = RunFolder { path };
        let advice = || advice(store);
        fs::create_dir(folder.nodes()).with_context(advice)?;
        point_latest(&folder.path).with_context(advice)?;
        Ok(folder)
    }

    /// Opens the folder of an earlier run.
    ///
    /// # Errors
    /// The folder holds no run.
    pub fn open(path: &Path) -> Result<RunFolder> {
        let folder = RunFolder { path: path.to_path_buf() };
        if folder.test().is_file() {
            return Ok(folder);
        }

        let latest = path.join("latest");
        let why = if is_search(path) || is_suite(path) {
            "it has many runs, which `grudge report` of it names".to_owned()
        } else if path.join(COMMAND).is_file() {
            "it is that of a single command, which has no history; `grudge debug` shows what that did".to_owned()
        } else if is_run(&latest) {
            format!("it has no test.toml (try {})", latest.display())
        } else if let Some(run) = path.parent().filter(|parent| is_run(parent) && path.is_file()) {
            format!("it is a file of one (try {})", run.display())
        } else if path.exists() {
            format!("it has no test.toml (try {})", runs_like(path))
        } else {
            format!("it does not exist (try {})", runs_like(path))
        };
        anyhow::bail!("{} is not a run's folder: {why}", path.display())
    }

    /// Returns the path of the folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the resolved test (`test.toml`), which can be run again.
    #[must_use]
    pub fn test(&self) -> PathBuf {
        self.path().join(TEST)
    }

    /// Returns the path of the history of operations and faults.
    #[must_use]
    pub fn history(&self) -> PathBuf {
        self.path.join("history.csv")
    }

    /// Returns the path of the injected faults with their times and triggers.
    #[must_use]
    pub fn schedule(&self) -> PathBuf {
        self.path.join("schedule.toml")
    }

    /// Returns the path of the results as JSON.
    #[must_use]
    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    /// Returns the path of the report as HTML.
    #[must_use]
    pub fn html(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// Returns the path of the results as JUnit XML.
    #[must_use]
    pub fn junit(&self) -> PathBuf {
        self.path.join("junit.xml")
    }

    /// Returns the folder with one subfolder per node, for its log and its data.
    #[must_use]
    pub fn nodes(&self) -> PathBuf {
        self.path.join("nodes")
    }

    /// Returns the folders with the data of its nodes.
    pub fn data_folders(&self) -> Vec<PathBuf> {
        let nodes = fs::read_dir(self.nodes()).into_iter().flatten().flatten();
        let folders = nodes.map(|node| node.path().join(DATA));

        // A node may have left a link that leads out of the store, as its data or as one of the two folders above.
        folders.filter(|data| data.is_dir() && !data.ancestors().take(3).any(Path::is_symlink)).collect()
    }

    /// Returns the path of the roles, failpoints and log lines of the nodes over time.
    #[must_use]
    pub fn lanes(&self) -> PathBuf {
        self.path.join(LANES)
    }

    /// Returns the path of the harness's own log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.path.join("grudge.log")
    }
}

/// Formats a path relative to the current folder, if it is below that.
pub fn relative(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(here).unwrap_or(path).display().to_string()
}

/// Returns the way from a folder to a path, both absolute, so that both can be moved together.
pub fn path_from(folder: &Path, path: &Path) -> PathBuf {
    let common = path.iter().zip(folder).take_while(|(one, other)| one == other).count();
    folder.iter().skip(common).map(|_| "..".as_ref()).chain(path.iter().skip(common)).collect()
}

/// The folders of runs, suites and searches, relative to their store.
#[derive(Default)]
pub struct StoreContents {
    pub runs: Vec<PathBuf>,
    pub suites: Vec<PathBuf>,
    pub searches: Vec<PathBuf>,
}

/// Finds all runs, suites and searches. It follows no link, and does not look into runs.
pub fn find(store: &Path) -> StoreContents {
    let mut found = StoreContents::default();
    let mut open = vec![PathBuf::new()];
    while let Some(path) = open.pop() {
        let folder = store.join(&path);
        if is_run(&folder) {
            found.runs.push(path);
            continue;
        }

        // The folders of suites and searches have their runs inside.
        let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
        let subfolders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        open.extend(subfolders.map(|entry| path.join(entry.file_name())));

        if is_suite(&folder) {
            found.suites.push(path);
        } else if is_search(&folder) {
            found.searches.push(path);
        }
    }

    found
}

/// Returns true for the folder of a run.
pub fn is_run(folder: &Path) -> bool {
    // A suite has a `test.toml` outside of the run, too. A run that did not start has only `nodes` beside it.
    folder.join("test.toml").is_file()
        && ["results.json", "history.csv", "nodes"].iter().any(|name| folder.join(name).exists())
}

/// Returns true for the folder of a suite.
pub fn is_suite(folder: &Path) -> bool {
    folder.join("suite.json").is_file()
}

/// Returns true for the folder of a search.
pub fn is_search(folder: &Path) -> bool {
    folder.join(SEARCH_RESULTS).is_file()
}

/// Tries whether a file can be written, and leaves it as it was. A command does so before it spends time on the content.
pub fn try_writing(file: &Path) -> std::io::Result<()> {
    match File::create_new(file) {
        Ok(_) => fs::remove_file(file),
        // Opening a named pipe would wait for its reader, and closing it would end that.
        Err(_) if file.exists() && !file.is_file() && !file.is_dir() => Ok(()),
        Err(_) if file.exists() => File::options().append(true).open(file).map(drop),
        Err(error) => Err(error),
    }
}

/// Asks whether a file was meant that lies beside this missing one, and has a similar name. Returns an empty text if there
/// is none, or if nothing is missing.
pub fn did_you_mean_file(missing: &Path) -> String {
    let wanted = missing.file_name().and_then(|name| name.to_str()).filter(|_| !missing.exists());
    let Some(wanted) = wanted else { return String::new() };

    let entries = fs::read_dir(missing.with_file_name(".")).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.path().is_file());
    let names: Vec<String> = files.filter_map(|entry| entry.file_name().into_string().ok()).collect();

    let is_near = |name: &&String| {
        let lacks_extension = name.strip_prefix(wanted).is_some_and(|rest| [".toml", ".yaml", ".yml"].contains(&rest));
        lacks_extension || strsim::damerau_levenshtein(wanted, name) <= wanted.len() / 4
    };
    let nearest = names.iter().filter(is_near).min_by_key(|name| (strsim::damerau_levenshtein(wanted, name), *name));
    nearest
        .map(|name| bundled::did_you_mean(&[&missing.with_file_name(name).display().to_string()]))
        .unwrap_or_default()
}

/// Writes a whole file.
///
/// # Errors
/// It cannot be written; the message names the file and says how to fix it.
pub fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    File::create(path)
        .and_then(|mut file| file.write_all(bytes).and_then(|()| file.flush()))
        .with_context(|| format!("cannot write {}: {}", path.display(), ADVICE))
}

/// Advice for when the store cannot be written during a run.
pub const ADVICE: &str = "check free space and permissions, or choose another folder with --store DIR";

/// Minimum free space in bytes: a replica's log grows by as much before it fails.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// Checks that there is free space below a path. Without any, nodes fail through no fault of the system under test.
///
/// # Errors
/// The disk is full; the message says how to fix it.
pub fn ensure_free_space(path: &Path) -> Result<()> {
    let disk =
        rustix::fs::statvfs(path).with_context(|| format!("cannot read the free space of {}", path.display()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    anyhow::ensure!(free >= MIN_FREE_BYTES, "no space left for {}: {ADVICE}", path.display());
    Ok(())
}

/// Creates a folder below `family`, named after the time.
///
/// # Errors
/// It cannot be created; the message says where and how to fix it.
pub fn create_timestamped(family: &Path, now: Timestamp) -> Result<PathBuf> {
    let advice = || advice(family);
    fs::create_dir_all(family).with_context(advice)?;
    let family = family.canonicalize().with_context(advice)?;

    // Creating a folder is atomic, so two runs that start in the same second cannot get the same one.
    let mut attempt = 1;
    loop {
        let path = family.join(timestamped_name(now, attempt));
        match fs::create_dir(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => attempt += 1,
            Err(error) => return Err(error).with_context(advice),
        }
    }
}

/// Returns the name of a folder for that second. `attempt` counts those of one second, from 1.
fn timestamped_name(time: Timestamp, attempt: u32) -> String {
    let stem = time.strftime("%Y%m%dT%H%M%SZ");
    if attempt == 1 { stem.to_string() } else { format!("{stem}-{attempt}") }
}

fn advice(place: &Path) -> String {
    format!("cannot write the store below {}: choose another folder with --store DIR", place.display())
}

/// Names the last runs in the usual store that a wrong path may have meant, such as `store/zab-lock/latest` for `zab`.
fn runs_like(wrong: &Path) -> String {
    const MAX_NAMED: usize = 3;

    let store = Path::new("store");
    let entries = fs::read_dir(store).into_iter().flatten().flatten();
    let mut families: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    families.retain(|family| store.join(family).join("latest").exists());
    families.sort();

    let words = wrong.iter().filter_map(|word| word.to_str());
    let mut meant: Vec<&str> =
        words.flat_map(|word| bundled::similar(word, families.iter().map(String::as_str))).collect();
    if meant.is_empty() {
        meant.extend(families.iter().map(String::as_str));
    }

    let paths: Vec<String> = meant.iter().take(MAX_NAMED).map(|family| format!("store/{family}/latest")).collect();
    if paths.is_empty() { "store/<test>/latest".to_owned() } else { paths.join(" or ") }
}

/// The longest name of a folder on Linux. A longer file is no former link, and is not read.
const MAX_NAME_BYTES: u64 = 255;

/// Follows each `latest` in a path that is a file with the name of a folder beside it. Git without `core.symlinks`, and
/// Python's `zipfile`, make such a file of the link when a store is copied.
pub fn follow_latest(path: PathBuf) -> PathBuf {
    let target = |link: &Path| {
        if !link.metadata().is_ok_and(|it| it.is_file() && it.len() <= MAX_NAME_BYTES) {
            return None;
        }
        let name = fs::read_to_string(link).ok()?;

        // Only the plain name of a folder beside it counts, not a path that leads elsewhere.
        Some(link.with_file_name(&name)).filter(|run| run.file_name() == Some(name.as_ref()) && run.is_dir())
    };

    let followed = path.ancestors().filter(|link| link.ends_with("latest")).find_map(|link| {
        let mut run = target(link.components().as_path())?;
        run.extend(path.strip_prefix(link).ok()?);
        Some(run)
    });
    followed.map_or(path, follow_latest)
}

/// Points the link `latest` beside a run at that run.
pub fn point_latest(run: &Path) -> std::io::Result<()> {
    let family = run.parent().unwrap_or(Path::new("."));
    let name = run.file_name().unwrap_or_default();
    let temporary = family.join(format!(".latest-{}", name.display()));
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    // A rename replaces the old link atomically, so that readers always find one.
    std::os::unix::fs::symlink(name, &temporary)?;
    fs::rename(&temporary, family.join("latest"))
}

/// Reads the rows of a CSV file up to the first that is damaged. A file that is missing has none.
fn csv_rows<T: serde::de::DeserializeOwned>(path: PathBuf) -> impl Iterator<Item = T> {
    csv::Reader::from_path(path).into_iter().flat_map(|rows| rows.into_deserialize().map_while(Result::ok))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_runs_in_one_second_get_two_folders() {
        let store = tempfile::tempdir().expect("a temporary folder");
        let now: Timestamp = "2026-11-21T10:00:00Z".parse().expect("a timestamp");
        let first = RunFolder::create(store.path(), "zab-lock", now).expect("first");
        let second = RunFolder::create(store.path(), "zab-lock", now).expect("second");
        assert!(first.path().ends_with("zab-lock/20261121T100000Z"), "{first:?}");
        assert!(second.path().ends_with("zab-lock/20261121T100000Z-2"), "{second:?}");

        let latest = fs::read_link(store.path().join("zab-lock/latest")).expect("latest is a link");
        assert_eq!(latest, Path::new("20261121T100000Z-2"));
    }

    #[test]
    fn a_store_that_cannot_be_written_says_what_to_do() {
        let store = tempfile::tempdir().expect("a temporary folder");
        let file = store.path().join("file");
        fs::write(&file, "").expect("a file in the way");
        let error = RunFolder::create(&file, "zab-lock", Timestamp::UNIX_EPOCH).expect_err("a file is no folder");
        assert!(format!("{error:#}").contains("--store DIR"), "{error:#}");
    }

    #[test]
    fn a_latest_that_became_a_file_is_followed() -> std::io::Result<()> {
        let store = tempfile::tempdir()?;
        let at = |path| store.path().join(path);
        fs::create_dir_all(at("night/run"))?;
        fs::write(at("latest"), "night")?;
        fs::write(at("night/latest"), "run")?;
        assert_eq!(follow_latest(at("latest/")), at("night"));
        assert_eq!(follow_latest(at("latest/latest/test.toml")), at("night/run/test.toml"));

        for other in ["", "..", "/", "gone", "night/run", "latest"] {
            fs::write(at("latest"), other)?;
            assert_eq!(follow_latest(at("latest/test.toml")), at("latest/test.toml"));
        }
        Ok(())
    }
}
