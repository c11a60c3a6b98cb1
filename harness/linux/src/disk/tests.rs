//! Compares disks without a kernel in between with models that are simple enough to be trusted: random changes, then a
//! loss of power. A failure names its seed; `GRUDGE_SEED` runs that one alone. Tests with a kernel are in [`mounted`].

mod mounted;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::dirty_pages::{CrashModel, DirtyFile, PAGE, SECTOR};
use super::harness_file;
use super::state::{DiskState, Owner, ROOT};
use super::{COMMIT_AFTER, DiskDefects, WRITE_BACK_AFTER};

fn seeds(count: u64) -> Range<u64> {
    match std::env::var("GRUDGE_SEED") {
        Ok(seed) => {
            let seed = seed.parse().expect("a number");
            seed..seed + 1
        }
        Err(_) => 0..count,
    }
}

// ---- one file

/// A file as three plain arrays.
#[derive(Default)]
struct ModelFile {
    /// The volatile content, which the node sees.
    seen: Vec<u8>,
    /// The content that is certainly on the disk.
    durable: Vec<u8>,
    /// Pages whose fsync failed, with their earlier content.
    doomed: BTreeMap<usize, Vec<u8>>,
    /// Pages that were changed since the last fsync.
    changed: BTreeSet<usize>,
    /// The shortest length since then by a truncation, and the last length that was set.
    cut: Option<usize>,
    set: Option<usize>,
}

const SIZE: usize = PAGE as usize;

impl ModelFile {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if self.seen.len() < end {
            self.seen.resize(end, 0);
        }
        self.seen[offset..end].copy_from_slice(bytes);
        self.changed.extend(offset / SIZE..=(end - 1) / SIZE);
    }

    fn resize(&mut self, length: usize) {
        if length < self.durable.len().min(self.seen.len()) {
            self.changed.extend(length / SIZE..=(self.durable.len().min(self.seen.len()) - 1) / SIZE);
            self.cut = Some(self.cut.map_or(length, |cut| cut.min(length)));
        }

        if length != self.seen.len() {
            self.set = Some(length);
        }
        self.seen.resize(length, 0);
    }

    fn journal(&mut self) {
        if let Some(cut) = self.cut.take() {
            self.durable.truncate(cut);
            self.doomed.iter_mut().for_each(|(page, old)| old.truncate(cut.saturating_sub(page * SIZE)));
        }

        if let Some(set) = self.set.take() {
            self.durable.resize(set, 0);
        }
    }

    fn page(of: &[u8], page: usize) -> Vec<u8> {
        of.iter().skip(page * SIZE).take(SIZE).copied().collect()
    }

    fn sync(&mut self) {
        self.cut = None;
        self.set = None;
        self.durable.clone_from(&self.seen);

        for page in std::mem::take(&mut self.changed) {
            self.doomed.remove(&page);
        }

        for (page, old) in &self.doomed {
            for (index, byte) in self.durable.iter_mut().skip(page * SIZE).take(SIZE).enumerate() {
                *byte = old.get(index).copied().unwrap_or(0);
            }
        }
    }

    fn fail(&mut self) {
        for page in std::mem::take(&mut self.changed) {
            let old = ModelFile::page(&self.durable, page);
            self.doomed.entry(page).or_insert(old);
        }
    }
}

#[test]
fn writes_behind_a_truncation_survive_only_with_it() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let mut outcomes = [0; 2];
    for seed in seeds(200) {
        let path = folder.path().join(seed.to_string());
        fs::write(&path, [b'a'; 3 * SIZE]).expect("a new file");
        let file = Arc::new(fs::OpenOptions::new().read(true).write(true).open(&path).expect("it is there"));
        let mut dirty = DirtyFile::new(Arc::clone(&file), Instant::now()).expect("it is open");
        dirty.before_resize(0).and_then(|()| file.set_len(0)).expect("it is cut");
        dirty.before_write(0, 2 * PAGE).expect("it can be read");
        file.write_all_at(&[b'b'; 2 * SIZE], 0).expect("a small file");

        let model = if seed % 2 == 0 { CrashModel::Prefix } else { CrashModel::Scattered };
        dirty.lose(model, &mut ChaCha8Rng::seed_from_u64(seed)).expect("it can be changed");
        let left = fs::read(&path).expect("it is there");
        let old = left.contains(&b'a');
        let new = left.contains(&b'b');

        assert!(!(old && new), "{model:?}; again: GRUDGE_SEED={seed} cargo test -p grudge-linux disk");
        outcomes[usize::from(new)] += 1;
    }

    let tried = outcomes.iter().sum::<usize>();
    assert!(tried == 1 || outcomes.iter().all(|times| *times > 0), "both happen: {outcomes:?}");
}

#[test]
fn a_file_loses_what_was_not_synced_and_nothing_else() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    for seed in seeds(400) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let path = folder.path().join(seed.to_string());
        let file = fs::OpenOptions::new().read(true).write(true).create_new(true).open(&path).expect("a new file");
        let file = Arc::new(file);
        let mut expected = ModelFile::default();
        let mut dirty = DirtyFile::new(Arc::clone(&file), Instant::now()).expect("it is open");

        for step in 0..rng.random_range(1_u8..30) {
            match rng.random_range(0..11) {
                0..6 => {
                    let offset = rng.random_range(0..4 * PAGE);
                    let length = rng.random_range(1..3 * PAGE / 2);
                    let bytes = vec![step + 1; usize::try_from(length).expect("small")];
                    dirty.before_write(offset, length).expect("it can be read");
                    file.write_all_at(&bytes, offset).expect("a small file");
                    expected.write(usize::try_from(offset).expect("small"), &bytes);
                }
                6..8 => {
                    let length = rng.random_range(0..5 * PAGE);
                    dirty.before_resize(length).expect("it can be read");
                    file.set_len(length).expect("a small file");
                    expected.resize(usize::try_from(length).expect("small"));
                }
                8 => {
                    dirty.synced().expect("it is there");
                    expected.sync();
                }
                9 => {
                    dirty.journaled();
                    expected.journal();
                }
                _ => {
                    dirty.sync_failed();
                    expected.fail();
                }
            }
        }

        let model =
            [CrashModel::Nothing, CrashModel::Prefix, CrashModel::Scattered][usize::try_from(seed % 3).expect("small")];
        dirty.lose(model, &mut rng).expect("it can be changed");

        let left = fs::read(&path).expect("it is there");
        let again = format!("{model:?}; again: GRUDGE_SEED={seed} cargo test -p grudge-linux disk");
        if model == CrashModel::Nothing {
            assert!(left == expected.durable, "{} bytes are left of {}; {again}", left.len(), expected.durable.len());
        }

        let longest = expected.durable.len().max(expected.seen.len());
        assert!(left.len() <= longest, "{} bytes of at most {longest}; {again}", left.len());

        for (index, sector) in left.chunks(SECTOR as usize).enumerate() {
            let at = index * SECTOR as usize;
            let is = |of: &[u8]| {
                sector.iter().enumerate().all(|(more, byte)| of.get(at + more).copied().unwrap_or(0) == *byte)
            };
            let zeros = sector.iter().all(|byte| *byte == 0);
            let seen = is(&expected.seen);
            let durable = is(&expected.durable);

            // If a truncation in the middle of a sector survives without later writes, the first part is old.
            let cut = sector
                .iter()
                .enumerate()
                .all(|(more, byte)| [0, expected.durable.get(at + more).copied().unwrap_or(0)].contains(byte));

            assert!(seen || durable || zeros || cut, "the sector at {at} is neither new nor old; {again}");
            let changed = expected.changed.contains(&(at / SIZE)) || expected.doomed.contains_key(&(at / SIZE));
            assert!(changed || durable, "the sector at {at} was durable; {again}");
        }
    }
}

#[test]
fn a_torn_write_is_torn_between_sectors_and_in_order() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let mut torn = 0;
    for seed in seeds(60) {
        let path = folder.path().join(seed.to_string());
        let file = fs::OpenOptions::new().read(true).write(true).create_new(true).open(&path).expect("a new file");
        let mut dirty = DirtyFile::new(Arc::new(file), Instant::now()).expect("it is open");
        dirty.before_write(0, 3 * PAGE).expect("it can be read");
        fs::write(&path, vec![7; 3 * SIZE]).expect("a small file");
        dirty.lose(CrashModel::Prefix, &mut ChaCha8Rng::seed_from_u64(seed)).expect("it can be changed");

        let left = fs::read(&path).expect("it is there");
        assert!(left.iter().all(|byte| *byte == 7), "seed {seed}: a hole in what came first");
        assert_eq!(left.len() as u64 % SECTOR, 0, "seed {seed}");
        torn += usize::from(!(left.len() as u64).is_multiple_of(PAGE));
    }

    assert!(torn > 0, "none of these was torn within a page");
}

// ---- names

/// The file or folder at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Item {
    Folder,
    /// A file that contains that number.
    File(u64),
}

type Names = BTreeMap<String, Item>;

/// Folders as a list of paths, with every state that a loss of power may bring back.
struct Tree {
    names: Names,
    /// The states since the last fsync, oldest first.
    before: Vec<Names>,
    synced: BTreeMap<u64, bool>,
    next: u64,
}

fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

fn walk(state: &mut DiskState, path: &str) -> u64 {
    path.split('/').filter(|name| !name.is_empty()).fold(ROOT, |folder, name| {
        state.lookup(folder, OsStr::new(name)).unwrap_or_else(|error| panic!("{path}: {error}")).st_ino
    })
}

impl Tree {
    fn folders(&self) -> Vec<String> {
        let folders = self.names.iter().filter(|(_, item)| **item == Item::Folder).map(|(path, _)| path.clone());
        folders.chain([String::new()]).collect()
    }

    fn changed(&mut self, change: impl FnOnce(&mut Names)) {
        self.before.push(self.names.clone());
        change(&mut self.names);
    }

    fn is_empty(&self, folder: &str) -> bool {
        !self.names.keys().any(|path| path.starts_with(&format!("{folder}/")))
    }

    /// Makes one random change, with the same calls as the kernel.
    fn change(&mut self, state: &mut DiskState, rng: &mut ChaCha8Rng) {
        let folder = self.folders().choose(rng).expect("the root at least").clone();
        let name = *["a", "b", "c"].choose(rng).expect("three");
        let path = format!("{folder}/{name}");
        let parent = walk(state, &folder);
        let there = self.names.get(&path).copied();

        match (rng.random_range(0..12), there) {
            (0..4, None) => {
                let (stat, handle) = state.create(parent, OsStr::new(name), 0o644, Owner::own()).expect(&path);
                state.write(handle, 0, &self.next.to_be_bytes()).expect(&path);
                state.release(handle);

                let item = Item::File(self.next);
                self.synced.insert(self.next, false);
                self.next += 1;
                self.changed(|names| {
                    names.insert(path, item);
                });
                assert!(stat.st_ino > 0);
            }
            (4..6, None) if folder.len() < 6 => {
                state.mkdir(parent, OsStr::new(name), 0o755, Owner::own()).expect(&path);
                self.changed(|names| {
                    names.insert(path, Item::Folder);
                });
            }
            (0..4, Some(Item::File(_))) => {
                state.unlink(parent, OsStr::new(name)).expect(&path);
                self.changed(|names| {
                    names.remove(&path);
                });
            }
            (0..4, Some(Item::Folder)) => {
                let removed = state.rmdir(parent, OsStr::new(name));
                assert_eq!(removed.is_ok(), self.is_empty(&path), "{path}: {removed:?}");

                if removed.is_ok() {
                    self.changed(|names| {
                        names.remove(&path);
                    });
                }
            }
            (4..10, Some(item)) => self.rename(state, rng, &path, item),
            (10, Some(Item::File(id))) => {
                let ino = walk(state, &path);
                state.synced(ino, true).expect(&path);
                self.synced.insert(id, true);
                self.before.clear();
            }
            (11, _) => {
                state.synced(parent, true).expect(&folder);
                self.before.clear();
            }
            _ => {}
        }
    }

    fn rename(&mut self, state: &mut DiskState, rng: &mut ChaCha8Rng, from: &str, item: Item) {
        let folder = self.folders().choose(rng).expect("the root at least").clone();
        let to = format!("{folder}/{}", ["a", "b", "c"].choose(rng).expect("three"));

        // Changes that the kernel itself rejects.
        let into_itself = format!("{folder}/").starts_with(&format!("{from}/"));
        let kinds = self.names.get(&to).is_some_and(|there| matches!(there, Item::Folder) != (item == Item::Folder));
        let full = self.names.get(&to) == Some(&Item::Folder) && !self.is_empty(&to);
        if into_itself || kinds || full || to == from {
            return;
        }

        let from_folder = walk(state, split(from).0);
        let to_folder = walk(state, split(&to).0);
        let (_, from_name) = split(from);
        let (_, to_name) = split(&to);
        state
            .rename((from_folder, OsStr::new(from_name)), (to_folder, OsStr::new(to_name)), 0)
            .unwrap_or_else(|error| panic!("{from} {to}: {error}"));
        self.changed(|names| {
            let below = format!("{from}/");
            let moved: Vec<String> =
                names.keys().filter(|path| *path == from || path.starts_with(&below)).cloned().collect();
            for path in moved {
                let item = names.remove(&path).expect("it was listed");
                names.insert(format!("{to}{}", &path[from.len()..]), item);
            }
        });
    }
}

/// Lists the paths in a folder, with the content of each file.
fn found(root: &std::path::Path, below: &str, found: &mut BTreeMap<String, Option<Vec<u8>>>) {
    let entries = fs::read_dir(root.join(below)).expect("a folder").flatten();
    for entry in entries.filter(|entry| !harness_file::is_hidden(&entry.file_name())) {
        let name = entry.file_name().into_string().expect("plain names");
        let path = format!("{below}/{name}");
        if entry.file_type().expect("it is there").is_dir() {
            found.insert(path.clone(), None);
            self::found(root, path.trim_start_matches('/'), found);
        } else {
            found.insert(path, Some(fs::read(entry.path()).expect("a file")));
        }
    }
}

#[test]
fn unsynced_names_are_lost_in_order() {
    for seed in seeds(150) {
        let again = format!("again: GRUDGE_SEED={seed} cargo test -p grudge-linux disk");
        let place = tempfile::tempdir().expect("a folder for the test");
        let data = place.path().join("data");
        let trash = place.path().join("trash");
        fs::create_dir(&data).and_then(|()| fs::create_dir(&trash)).expect("empty folders");

        let mut state = DiskState::open(&data, &trash).expect("a state");
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut tree = Tree { names: Names::new(), before: Vec::new(), synced: BTreeMap::new(), next: 1 };
        for round in 0..3 {
            for _ in 0..rng.random_range(0..60) {
                tree.change(&mut state, &mut rng);
            }

            let loss = state.lose(rng.random()).expect("it can be done");
            let lost = usize::try_from(loss.names).expect("small");
            assert!(lost <= tree.before.len(), "round {round}: {lost} of {} changes; {again}", tree.before.len());

            tree.before.push(tree.names.clone());
            tree.names = tree.before[tree.before.len() - 1 - lost].clone();
            tree.before.clear();

            let mut left = BTreeMap::new();
            found(&data, "", &mut left);
            let left: BTreeMap<String, Option<Vec<u8>>> =
                left.into_iter().map(|(path, bytes)| (format!("/{}", path.trim_start_matches('/')), bytes)).collect();
            let wanted: Vec<_> = tree.names.keys().collect();
            let is: Vec<_> = left.keys().collect();

            assert_eq!(wanted, is, "round {round}; {again}");
            for (path, item) in &tree.names {
                match (item, &left[path]) {
                    (Item::Folder, None) => {}
                    (Item::File(id), Some(bytes)) => {
                        let whole = *bytes == id.to_be_bytes();
                        assert!(whole || !tree.synced[id], "round {round}: {path} lost what was synced; {again}");
                        assert!(whole || bytes.is_empty(), "round {round}: {path} holds {bytes:?}; {again}");
                    }
                    other => panic!("round {round}: {path} is {other:?}; {again}"),
                }
            }

            assert_eq!(
                fs::read_dir(&trash).expect("a folder").count(),
                0,
                "round {round}: the trash is empty; {again}"
            );
            // All remaining names are durable now; files that are empty would stay so.
            let (kept, empty): (Names, Names) = std::mem::take(&mut tree.names)
                .into_iter()
                .partition(|(path, _)| left[path].as_ref().is_none_or(|bytes| !bytes.is_empty()));

            for path in empty.keys() {
                fs::remove_file(data.join(path.trim_start_matches('/'))).expect("a file");
            }

            tree.names = kept;
            tree.synced.values_mut().for_each(|synced| *synced = true);
        }
    }
}

// ---- old changes, and files of the harness

fn small() -> (tempfile::TempDir, DiskState) {
    let place = tempfile::tempdir().expect("a folder for the test");
    let data = place.path().join("data");
    let trash = place.path().join("trash");
    fs::create_dir(&data).and_then(|()| fs::create_dir(&trash)).expect("empty folders");
    let state = DiskState::open(&data, &trash).expect("a state");
    (place, state)
}

#[test]
fn old_names_become_durable_before_old_data() {
    let (place, mut state) = small();
    let (_, handle) = state.create(ROOT, OsStr::new("file"), 0o644, Owner::own()).expect("it is new");
    state.write(handle, 0, b"data").expect("a few bytes");
    state.write_back(Instant::now() + COMMIT_AFTER + Duration::from_secs(1)).expect("it can be done");

    // No seed may lose the name.
    let loss = state.lose(1).expect("it can be done");
    assert_eq!(loss.names, 0);

    let path = place.path().join("data/file");
    assert!(path.exists());
    let ino = walk(&mut state, "file");
    state.resize(ino, 0, true).expect("it can be cut");
    state.write(handle, 0, b"more").expect("a few bytes");
    state.write_back(Instant::now() + WRITE_BACK_AFTER + Duration::from_secs(1)).expect("it can be done");
    assert_eq!(state.lose(2).expect("it can be done"), super::Loss::default());
    assert_eq!(fs::read(&path).expect("it is there"), b"more");
}

#[test]
fn a_halt_file_has_no_defects_and_survives() {
    let (place, mut state) = small();
    state.exempt(&["*halt".into()]).expect("it is a pattern");
    state.defects = DiskDefects { full: true, write_error: true, ..DiskDefects::default() };
    let (_, handle) = state.create(ROOT, OsStr::new(".halt"), 0o644, Owner::own()).expect("it is the harness's");
    state.write(handle, 0, b"raft-elected 1").expect("it is the harness's");
    state.rename((ROOT, OsStr::new(".halt")), (ROOT, OsStr::new("halt")), 0).expect("it is the harness's");
    assert_eq!(state.lose(1).expect("it can be done"), super::Loss::default());
    assert_eq!(fs::read(place.path().join("data/halt")).expect("it is there"), b"raft-elected 1");
}

#[test]
fn a_full_disk_creates_a_file_and_leaves_it_empty() {
    let (place, mut state) = small();
    state.defects = DiskDefects { full: true, ..DiskDefects::default() };
    let (_, handle) = state.create(ROOT, OsStr::new("new"), 0o644, Owner::own()).expect("a name needs no block");
    assert_eq!(state.write(handle, 0, b"x"), Err(nix::errno::Errno::ENOSPC));
    assert_eq!(fs::read(place.path().join("data/new")).expect("it is there"), b"");
}
