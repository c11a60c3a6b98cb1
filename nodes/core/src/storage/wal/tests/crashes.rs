//! Incarnations of a log on simulated files, each of which ends at any call, with failing fsyncs, full disks and power
//! losses.

use bytes::Bytes;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::runtime::sim::files::{FileFaults, SimFiles};
use crate::runtime::sim::{Violation, ViolationKind, for_each_seed};
use crate::storage::snapshot::Pieces;

/// A record, which sets the state or adds to it. Each has a number of its own, so no two states are equal.
#[derive(Clone, Debug, Serialize, serde::Deserialize)]
enum Change {
    Set(Vec<u32>),
    Add(u32, Vec<u8>),
}

#[derive(Debug)]
struct PieceOf(usize);

impl Pieces for PieceOf {
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_> {
        Box::new([vec![7; self.0].into()].into_iter())
    }
}

/// The states that a log may have: the last one that it called durable, and all later ones.
struct Model {
    states: Vec<Vec<u32>>,
    numbers: u32,
    rng: ChaCha8Rng,
}

impl Model {
    fn draw_write(&mut self) -> LogWrite<Change> {
        let mut state = self.states.last().cloned().unwrap_or_default();
        self.numbers += 1;
        let checkpoint = |state: &[u32], redundant, has_pieces: bool| {
            let pieces = has_pieces.then(|| Arc::new(PieceOf(state.len())) as _);
            LogWrite::Rewrite(Checkpoint { records: vec![Change::Set(state.to_vec())], pieces, redundant })
        };

        let write = match self.rng.random_range(0..10) {
            0 | 1 => checkpoint(&state, true, self.rng.random()),
            2 => {
                state = vec![self.numbers];
                checkpoint(&state, false, self.rng.random())
            }
            _ => {
                state.push(self.numbers);
                // A large record makes the segment large enough for zeros to be written ahead.
                let size = if self.rng.random_ratio(1, 200) { 130 << 10 } else { self.rng.random_range(0..80) };
                LogWrite::Append(vec![Change::Add(self.numbers, vec![1; size])])
            }
        };

        self.states.push(state);
        write
    }

    fn draw_faults(&mut self) -> FileFaults {
        let rng = &mut self.rng;
        FileFaults {
            calls_left: Some(rng.random_range(0..60)),
            fsyncs_left: rng.random_bool(0.4).then(|| rng.random_range(0..8)),
            room: rng.random_bool(0.2).then(|| rng.random_range(0..600)),
        }
    }

    /// Checks the recovered state. It is the only one allowed from then on, since the replica acts on it.
    fn check(&mut self, recovered: Recovered<Change>) -> Result<(), String> {
        let mut state = Vec::new();
        for record in recovered.records {
            match record {
                Change::Set(all) if recovered.pieces.iter().all(|piece| piece.len() == all.len()) => state = all,
                Change::Set(_) => return Err("the pieces are those of another checkpoint".to_owned()),
                Change::Add(number, _) => state.push(number),
            }
        }

        if !self.states.contains(&state) {
            return Err(format!("the log has {state:?}, and not one of {:?}", self.states));
        }

        self.states = vec![state];
        Ok(())
    }

    /// Opens the log, and writes until a fault ends the process.
    fn run_incarnation(&mut self, files: &SimFiles) -> Result<(), String> {
        let faults = self.draw_faults();
        files.set_faults(faults);
        let (mut wal, recovered) = match Wal::open_in(Arc::new(files.clone()), Path::new("")) {
            Ok(opened) => opened,
            Err(WalError::Io { .. } | WalError::Full(_)) => return Ok(()),
            Err(error) => return Err(error.to_string()),
        };

        self.check(recovered)?;
        loop {
            let group = Vec::from_iter((0..self.rng.random_range(1..4)).map(|_| self.draw_write()));
            let make_room = |_: &WalError| {
                files.set_faults(FileFaults { room: None, ..faults });
                self.rng.random()
            };

            if wal.commit(group, make_room).is_err() {
                return Ok(());
            }

            // The commit is acknowledged, so no earlier state may come back.
            self.states.drain(..self.states.len() - 1);
            if self.rng.random_ratio(1, 3) {
                wal.join_writer();
            }
        }
    }
}

#[test]
fn durable_records_survive_a_crash_at_any_call() {
    for_each_seed(0..300, |seed| {
        let mut model = Model { states: vec![Vec::new()], numbers: 0, rng: ChaCha8Rng::seed_from_u64(seed) };
        let files = SimFiles::default();
        for incarnation in 1..=20 {
            let violation = |what| Violation {
                seed,
                at: Default::default(),
                node: None,
                kind: ViolationKind::Property,
                what,
                trace: format!("incarnation {incarnation}\n"),
            };
            model.run_incarnation(&files).map_err(violation)?;
            if model.rng.random() {
                files.lose_power(&mut model.rng);
            }
        }

        Ok(())
    });
}
