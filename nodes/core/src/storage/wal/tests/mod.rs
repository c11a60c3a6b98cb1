//! Tests with damage of every kind at every byte: the log returns a prefix or an error, never an altered record.

mod crashes;
mod snapshots;

use std::path::Path;

use proptest::prelude::*;

use super::frame::FILE_HEADER;
use super::*;

type Log = Wal<Vec<u8>>;

fn open(dir: &Path) -> (Log, Recovered<Vec<u8>>) {
    Wal::open(dir).expect("the log opens")
}

fn record(number: u8) -> Vec<u8> {
    vec![number; usize::from(number % 7) * 3]
}

/// Writes three batches of three records, each with an fsync, and returns the offsets at which the batches end.
fn three_batches(dir: &Path) -> (Vec<Vec<u8>>, Vec<u64>) {
    let (mut wal, _) = open(dir);
    let mut records = Vec::new();
    let mut ends = vec![wal.active.end];
    for batch in 0..3 {
        let new: Vec<Vec<u8>> = (0..3).map(|at| record(batch * 3 + at + 1)).collect();
        wal.append(&new).expect("room on the disk");
        wal.sync().expect("a disk that works");
        ends.push(wal.active.end);
        records.extend(new);
    }

    (records, ends)
}

#[test]
fn records_come_back_in_order_after_restarts() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("deep/er");
    for restarts in 0..4u8 {
        let (mut wal, recovered) = open(&path);
        assert_eq!(recovered.records, (0..restarts).map(record).collect::<Vec<_>>());
        assert_eq!(recovered.torn, 0);
        wal.append(&[record(restarts)]).expect("room on the disk");
        wal.append(&[]).expect("an empty append succeeds");
    }
}

#[test]
fn the_last_batch_is_not_known_to_be_durable() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    let sizes = [1, 2].map(|number| {
        wal.append(&[record(number), record(number)]).and_then(|()| wal.sync()).expect("room on the disk");
        wal.active.end
    });

    let file =
        parse::<Vec<u8>>(&wal.active.path, &std::fs::read(&wal.active.path).expect("a log")).expect("a whole log");
    assert_eq!([file.durable, file.end], sizes);
}

#[test]
fn a_file_cut_anywhere_loses_only_its_tail() {
    let dir = tempfile::tempdir().expect("a directory");
    let (records, ends) = three_batches(dir.path());
    let whole = std::fs::read(dir.path().join(LOG)).expect("the log is there");
    for length in FILE_HEADER..=whole.len() {
        std::fs::write(dir.path().join(LOG), &whole[..length]).expect("room on the disk");
        let (mut wal, recovered) = open(dir.path());
        assert!(records.starts_with(&recovered.records), "cut at {length}: not a prefix");

        let batches = ends.iter().filter(|&&end| end <= length as u64).count() - 1;
        assert!(recovered.records.len() >= batches * 3, "cut at {length}: a whole batch is lost");
        assert_eq!(recovered.torn + wal.active.end, length as u64);

        let kept = recovered.records.len();
        wal.append(&[vec![99]]).expect("room on the disk");
        drop(wal);
        let (_, again) = open(dir.path());
        assert_eq!((again.records.len(), again.records.last()), (kept + 1, Some(&vec![99])), "cut at {length}");
    }
}

#[test]
fn flipped_bits_are_errors_and_torn_tails_are_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let (records, ends) = three_batches(dir.path());
    let whole = std::fs::read(dir.path().join(LOG)).expect("the log is there");
    for at in 0..whole.len() {
        for bit in 0..8 {
            let mut damaged = whole.clone();
            damaged[at] ^= 1 << bit;
            std::fs::write(dir.path().join(LOG), &damaged).expect("room on the disk");

            match Log::open(dir.path()) {
                Err(WalError::Foreign { .. }) => assert!(at < FILE_HEADER, "byte {at} is no header"),
                Err(WalError::Corrupt { offset, .. }) => {
                    assert!(offset <= at as u64 && (at as u64) < ends[2], "byte {at}, reported {offset}");
                }
                Err(other) => panic!("byte {at}: {other}"),
                Ok((_, recovered)) => {
                    assert!(at as u64 >= ends[2], "byte {at} bit {bit}: durable records were dropped in silence");
                    assert!(records.starts_with(&recovered.records) && recovered.records.len() >= 6, "byte {at}");
                }
            }
        }
    }
}

#[test]
fn pages_that_reached_the_disk_out_of_order_are_a_torn_tail() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    wal.append(&[record(1)]).expect("room on the disk");
    wal.sync().expect("a disk that works");

    let hole = usize::try_from(wal.active.end).expect("a small file");
    wal.append(&[record(2)]).expect("room on the disk");
    wal.append(&[record(3)]).expect("room on the disk");
    drop(wal);

    let mut bytes = std::fs::read(dir.path().join(LOG)).expect("the log is there");
    bytes[hole..hole + 10].fill(0);
    std::fs::write(dir.path().join(LOG), bytes).expect("room on the disk");

    let (_, recovered) = open(dir.path());
    assert_eq!(recovered.records, [record(1)], "nothing after the hole was acknowledged");
    assert!(recovered.torn > 0);
}

#[test]
fn a_frame_inside_a_record_is_not_taken_for_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    let mut forged = Vec::new();
    frame::write(&mut forged, 0, u64::MAX, &record(5)).expect("a record");
    wal.append(&[forged.clone()]).expect("room on the disk");
    drop(wal);

    let mut bytes = std::fs::read(dir.path().join(LOG)).expect("the log is there");
    bytes[FILE_HEADER] ^= 1;
    std::fs::write(dir.path().join(LOG), bytes).expect("room on the disk");
    assert!(open(dir.path()).1.records.is_empty(), "the forged frame inside the torn record counts for nothing");
}

#[test]
fn a_directory_has_one_log_at_a_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let (wal, _) = open(dir.path());
    let refused = Log::open(dir.path()).expect_err("it is taken").to_string();
    assert!(refused.contains(&format!("in use by process {}", std::process::id())), "{refused}");
    drop(wal);
    open(dir.path());
}

#[test]
fn a_segment_of_an_earlier_format_takes_no_new_records() {
    for old in [Vec::new(), vec![record(1)]] {
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::write(dir.path().join("wal"), with_version(2, &old)).expect("it is written");
        open(dir.path()).0.append(&[record(2)]).expect("it is appended");

        assert!(frame::is_current(&std::fs::read(dir.path().join("wal")).expect("it is there")));
        assert_eq!(open(dir.path()).1.records, [old, vec![record(2)]].concat());
    }
}

#[test]
fn a_later_format_is_called_newer() {
    let error = parse::<Vec<u8>>(Path::new("wal"), &with_version(200, &[])).err().expect("it is refused");
    assert!(error.to_string().contains("a newer release has written it"), "{error}");
}

fn with_version(version: u8, records: &[Vec<u8>]) -> Vec<u8> {
    let mut file = encode_file(records).expect("they are short");
    file[11] = version;

    let checksum = crc32fast::hash(&file[..20]);
    file[20..24].copy_from_slice(&checksum.to_le_bytes());
    file
}

#[test]
fn a_foreign_file_is_refused_and_left_alone() {
    let dir = tempfile::tempdir().expect("a directory");
    for content in [&b""[..], b"short", b"something else entirely", b"grudgewal\0\0\x03 of the far and distant future"]
    {
        std::fs::write(dir.path().join(LOG), content).expect("room on the disk");
        let refused = Log::open(dir.path()).expect_err("not a log");
        assert!(matches!(refused, WalError::Foreign { .. }), "{refused}");
        assert_eq!(std::fs::read(dir.path().join(LOG)).expect("still there"), content);
    }
}

/// Appends a record to this file in place of the log's own.
fn append_to(wal: &mut Log, file: std::io::Result<File>) -> Result<(), WalError> {
    let own = std::mem::replace(&mut wal.active.file, Box::new(file.expect("Linux has this device")));
    let result = wal.append(&[record(1)]);
    wal.active.file = own;
    result
}

#[test]
fn a_write_to_a_full_disk_can_be_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    assert!(matches!(append_to(&mut wal, File::options().write(true).open("/dev/full")), Err(WalError::Full(_))));
    wal.append(&[record(1)]).expect("there is room again");
}

#[test]
fn any_other_failed_write_is_final() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    assert!(matches!(append_to(&mut wal, File::open("/dev/null")), Err(WalError::Io { .. })));
    assert!(matches!(wal.append(&[record(1)]), Err(WalError::Broken(_))));
    assert!(matches!(wal.sync(), Err(WalError::Broken(_))));
    assert!(matches!(wal.rewrite(&Vec::new().into()), Err(WalError::Broken(_))));
}

#[test]
fn zeros_ahead_of_the_records_are_no_torn_tail() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut wal, _) = open(dir.path());
    (0..200).for_each(|_| wal.append(&[vec![7; 1000]]).expect("room on the disk"));
    assert!(wal.active.path.metadata().expect("it is open").len() > wal.active.end);

    drop(wal);
    let (_, recovered) = open(dir.path());
    assert_eq!((recovered.records.len(), recovered.torn), (200, 0));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Random appends, fsyncs and rewrites, then damage after the durable end.
    #[test]
    fn durable_records_survive_any_damage_after_them(
        steps in prop::collection::vec((0..4u8, prop::collection::vec(any::<u8>(), 0..60)), 1..20),
        garbage in prop::collection::vec(any::<u8>(), 0..200),
        at in any::<prop::sample::Index>(),
    ) {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut wal, _) = open(dir.path());
        let mut all = Vec::new();
        let mut durable = 0;

        for (kind, bytes) in steps {
            match kind {
                0 => {
                    wal.sync().expect("a disk that works");
                    durable = all.len();
                }
                1 => {
                    all = vec![bytes];
                    wal.rewrite(&all.clone().into()).expect("room on the disk");
                    durable = 1;
                }
                _ => {
                    wal.append(std::slice::from_ref(&bytes)).expect("room on the disk");
                    all.push(bytes);
                }
            }
        }

        let from = usize::try_from(wal.active.durable).expect("a small file");
        drop(wal);

        // The garbage starts anywhere after the durable end, and may reach beyond the file.
        let mut file = std::fs::read(dir.path().join(LOG)).expect("the log is there");
        let start = from + at.index(file.len() - from + 1);
        let end = file.len().min(start + garbage.len());
        file.splice(start..end, garbage);
        std::fs::write(dir.path().join(LOG), file).expect("room on the disk");

        let (_, recovered) = open(dir.path());
        prop_assert!(all.starts_with(&recovered.records));
        prop_assert!(recovered.records.len() >= durable);
    }
}
