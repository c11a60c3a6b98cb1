//! Segments and snapshots, after crashes and with damage.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Barrier};

use bytes::Bytes;
use tempfile::TempDir;

use super::*;
use crate::storage::snapshot::Pieces;

/// One piece, which is encoded when all threads have reached the barrier.
#[derive(Debug)]
struct OnePiece(Barrier);

impl Pieces for OnePiece {
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_> {
        self.0.wait();
        Box::new([Bytes::from("piece")].into_iter())
    }
}

/// Returns a checkpoint whose one record has the numbers up to this one.
fn up_to(number: u8, redundant: bool) -> Checkpoint<Vec<u8>> {
    Checkpoint { records: vec![(1..=number).collect()], pieces: Some(Arc::new(OnePiece(Barrier::new(1)))), redundant }
}

fn add(wal: &mut Log, number: u8) {
    wal.append(&[vec![number]]).and_then(|()| wal.sync()).expect("room on the disk");
}

/// Writes a log of the numbers from 1 to 4, with a checkpoint after each but the last.
fn four_numbers(redundant: bool) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    for number in 1..4 {
        add(&mut wal, number);
        wal.rewrite(&up_to(number, redundant)).expect("room on the disk");
    }

    add(&mut wal, 4);
    dir
}

fn files(dir: &Path, kind: &str) -> Vec<PathBuf> {
    let dir = Directory::new(Arc::new(RealFiles), dir);
    dir.positions(kind).expect("a directory").into_iter().map(|at| dir.file_at(kind, at)).collect()
}

/// Writes the file with each of its bytes changed, and cut at each.
fn with_each_damage(path: &Path, mut check: impl FnMut(u64)) {
    let whole = fs::read(path).expect("the file is there");
    for at in 0..whole.len() {
        for damaged in [&[&whole[..at], &[whole[at] ^ 16], &whole[at + 1..]].concat(), &whole[..at]] {
            fs::write(path, damaged).expect("room on the disk");
            check(at as u64);
        }
    }
}

fn assert_refused(dir: &Path, file: &Path, at: u64) {
    match Log::open(dir).expect_err("it is damaged") {
        WalError::Corrupt { path, offset, .. } => assert!(path == file && offset <= at, "{path:?} at {offset}"),
        other => assert!(matches!(other, WalError::Foreign { .. }) && at < FILE_HEADER as u64, "{other}"),
    }
}

#[test]
fn two_snapshots_and_the_segment_between_them_are_kept() {
    let dir = four_numbers(true);
    assert_eq!([SNAPSHOT, LOG].map(|kind| files(dir.path(), kind).len()), [2, 1]);
    let Recovered { records, pieces, .. } = open(dir.path()).1;
    assert_eq!((records, pieces), (vec![vec![1, 2, 3], vec![4]], vec!["piece".into()]));
}

#[test]
fn the_older_snapshot_stands_in_for_a_damaged_one() {
    let dir = four_numbers(true);
    with_each_damage(&files(dir.path(), SNAPSHOT)[1], |at| {
        assert_eq!(open(dir.path()).1.records, [vec![1, 2], vec![3], vec![4]], "byte {at}");
    });
}

#[test]
fn nothing_stands_in_for_a_received_snapshot_also_if_a_crash_left_older_files() {
    let dir = four_numbers(false);
    let older = four_numbers(true);
    let newest = files(dir.path(), SNAPSHOT).remove(0);

    for old in [SNAPSHOT, LOG].map(|kind| files(older.path(), kind).remove(0)) {
        fs::copy(&old, dir.path().join(old.file_name().expect("a file"))).expect("room on the disk");
    }

    open(dir.path());
    with_each_damage(&newest, |at| assert_refused(dir.path(), &newest, at));
}

#[test]
fn an_empty_log_does_not_stand_in_for_the_first_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    open(dir.path()).0.rewrite(&up_to(1, false)).expect("room on the disk");
    let first = files(dir.path(), SNAPSHOT).remove(0);
    with_each_damage(&first, |at| assert_refused(dir.path(), &first, at));
}

#[test]
fn damage_to_a_rewritten_log_of_version_1_is_an_error_also_at_its_end() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join(LOG);
    let file = encode_file(&[record(20), record(21)]).expect("they are short");
    let header = [&b"grudgewal\0\0\x01"[..], &(file.len() as u64).to_le_bytes()].concat();
    let checksum = crc32fast::hash(&header).to_le_bytes();

    fs::write(&path, [&header[..], &checksum, &file[FILE_HEADER..]].concat()).expect("room on the disk");
    assert_eq!(open(dir.path()).1.records, [record(20), record(21)]);
    with_each_damage(&path, |at| assert_refused(dir.path(), &path, at));
}

#[test]
fn a_sealed_segment_has_no_torn_tail() {
    let dir = four_numbers(true);
    fs::remove_file(&files(dir.path(), SNAPSHOT)[1]).expect("it is there");
    let sealed = files(dir.path(), LOG).remove(0);
    with_each_damage(&sealed, |at| assert_refused(dir.path(), &sealed, at));
}

#[test]
fn a_missing_segment_is_named() {
    let dir = four_numbers(true);
    fs::remove_file(&files(dir.path(), SNAPSHOT)[1]).expect("it is there");
    for segment in [files(dir.path(), LOG).remove(0), dir.path().join(LOG)] {
        fs::remove_file(&segment).expect("it is there");
        assert_refused(dir.path(), &segment, 0);
    }
}

#[test]
fn a_crash_after_any_step_of_a_compaction_loses_nothing() {
    for done in 1..=5 {
        let dir = four_numbers(true);
        let dir = dir.path();
        let files = Directory::new(Arc::new(RealFiles), dir);
        let ActiveSegment { start, end, .. } = open(dir).0.active;

        // These are the steps of a compaction; the first and the last leave a file half written.
        let steps: [&dyn Fn() -> bool; 5] = [
            &|| fs::write(dir.join(NEW_LOG), "gru").is_ok(),
            &|| ActiveSegment::create(&files, start + end).is_ok(),
            &|| files.rename(LOG, &files.file_at(LOG, start)).is_ok(),
            &|| files.rename(NEW_LOG, &dir.join(LOG)).is_ok(),
            &|| files.purge(start).is_ok() && fs::write(dir.join(NEW_SNAPSHOT), "gru").is_ok(),
        ];

        assert!(steps[..done].iter().all(|step| step()));
        add(&mut open(dir).0, 5);
        assert_eq!(open(dir).1.records.concat(), [1, 2, 3, 4, 5], "after {done} steps");
        assert!(!dir.join(NEW_LOG).exists() && !dir.join(NEW_SNAPSHOT).exists(), "after {done} steps");
    }
}

#[test]
fn appends_go_on_while_a_snapshot_is_written() {
    let dir = four_numbers(true);
    let (mut wal, _) = open(dir.path());
    let piece = Arc::new(OnePiece(Barrier::new(2)));
    wal.compact(Checkpoint { pieces: Some(piece.clone()), ..up_to(4, true) }).expect("room on the disk");

    // The writer waits at the barrier until this append is durable.
    add(&mut wal, 5);
    piece.0.wait();
    drop(wal);
    assert_eq!(open(dir.path()).1.records, [vec![1, 2, 3, 4], vec![5]]);
}

#[test]
fn without_room_for_a_snapshot_the_log_goes_on() {
    let dir = four_numbers(true);
    let (mut wal, _) = open(dir.path());
    std::os::unix::fs::symlink("/dev/full", dir.path().join(NEW_SNAPSHOT)).expect("a link");
    wal.compact(up_to(4, true)).expect("it is left out");
    add(&mut wal, 5);
    drop(wal);
    assert_eq!(open(dir.path()).1.records, [vec![1, 2, 3], vec![4], vec![5]]);
}
