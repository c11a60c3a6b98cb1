//! What a run records of itself: a digest of all that its programs did, and the files on which that depends.
//!
//! The digest covers the simulated system calls of nodes and clients, all that they sent over the network, and the
//! first 4 KiB of each other write. The file `digests` has two bytes of it for each call.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use grudge_linux::simulation::Handicaps;
use nix::errno::Errno;
use nix::libc;
use serde::{Deserialize, Serialize};

use crate::arch::CallRegisters;
use crate::calls::{Call, CallError, Outcome};
use crate::halt::{Halt, Place};
use crate::process::ThreadId;
use crate::settings::Settings;
use crate::world::World;

/// The most files that are listed as inputs.
const MAX_INPUTS: usize = 20_000;

/// The record of a run.
#[derive(Clone, Debug)]
pub struct Record {
    /// A hash of the thread, the time and the place of each call of nodes and clients, and of all bytes that they sent.
    pub digest: u64,
    /// The number of those calls.
    pub calls: u64,
    /// The simulated time, with the start of the cluster.
    pub simulated: Duration,
    /// The number of processors that the seed has given to each machine.
    pub processors: u32,
    /// Set if programs could not learn that the processor has instructions for random numbers.
    pub traps_cpuid: bool,
    /// The programs and files of the machine that were read.
    pub inputs: BTreeMap<PathBuf, Input>,
    /// The first difference from [`Settings::expected`].
    pub divergence: Option<Divergence>,
    /// The first call that has failed here, and that any Linux would have made.
    pub refusal: Option<Refusal>,
    /// The first thread that has lost seconds because it was taken for one that polls.
    pub slowdown: Option<Place>,
}

impl Record {
    /// Describes its [`slowdown`](Record::slowdown) in a sentence.
    #[must_use]
    pub fn slowdown_sentence(&self) -> Option<String> {
        self.slowdown.as_ref().map(describe_slowdown)
    }
}

fn describe_slowdown(place: &Place) -> String {
    format!("the simulation has slowed down {place}, as it hardly waited")
}

/// A call that the world has refused in the hope that its program can do without it.
#[derive(Clone, Debug)]
pub struct Refusal {
    what: String,
    place: Place,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the simulation has refused {} to {}", self.what, self.place)
    }
}

/// The state of a file that a run depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Input {
    /// Its length in bytes.
    pub length: i64,
    /// The time of its last change, in seconds since 1970.
    pub modified: i64,
}

/// The first point at which a run differs from an earlier one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Divergence {
    /// The number of the call, from 1.
    pub number: u64,
    /// Its name; absent if this run has ended there, and the other has not.
    pub call: Option<String>,
    /// Its thread.
    pub place: Place,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.call {
            Some(call) => write!(f, "system call {}, a `{call}` by {}", self.number, self.place),
            None => write!(f, "system call {}, before which this run has ended", self.number),
        }
    }
}

pub(crate) struct Recorder {
    digest: u64,
    calls: u64,
    /// The time at which the part that repeats has ended.
    end: Option<Duration>,
    inputs: BTreeMap<PathBuf, Input>,
    digests: Option<BufWriter<File>>,
    expected: Option<BufReader<File>>,
    pub divergence: Option<Divergence>,
    refusal: Option<Refusal>,
    slowdown: Option<Place>,
    trace: Option<(Range<Duration>, BufWriter<File>)>,
    /// The first error of a file.
    error: Option<io::Error>,
}

impl Recorder {
    /// Takes the files of the settings.
    pub(crate) fn new(settings: &mut Settings) -> Recorder {
        Recorder {
            digest: 0,
            calls: 0,
            end: None,
            inputs: BTreeMap::new(),
            digests: settings.digests.take().map(BufWriter::new),
            expected: settings.expected.take().map(BufReader::new),
            divergence: None,
            refusal: None,
            slowdown: None,
            trace: settings.trace.take().map(|trace| (trace.times, BufWriter::new(trace.file))),
            error: None,
        }
    }

    /// Adds a word to the digest. The multiplier is that of Fibonacci hashing.
    fn mix(&mut self, word: u64) {
        let product = (self.digest ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.digest = product ^ product >> 32;
    }

    /// Adds bytes that a node or a client sends.
    pub(crate) fn note_bytes(&mut self, bytes: &[u8]) {
        self.mix(u64::from(crc32fast::hash(bytes)) | (bytes.len() as u64) << 32);
    }

    pub(crate) fn note_input(&mut self, path: &Path, stat: &libc::stat) {
        if self.inputs.len() < MAX_INPUTS && !self.inputs.contains_key(path) {
            self.inputs.insert(path.to_owned(), Input { length: stat.st_size, modified: stat.st_mtime });
        }
    }

    /// Returns the next bytes of the earlier run, if it is still being compared with; none inside at its end.
    fn next_expected(&mut self) -> Option<Option<[u8; 2]>> {
        let mut bytes = [0; 2];
        Some(self.expected.as_mut()?.read_exact(&mut bytes).ok().map(|()| bytes))
    }

    pub(crate) fn finish(&mut self, now: Duration, history_time: Option<Duration>) {
        self.end = Some(now);
        if self.next_expected().flatten().is_some() {
            let time = history_time.map(|time| time.as_secs_f64());
            let place = Place { machine: "harness".to_owned(), thread: String::new(), time };
            self.divergence = Some(Divergence { number: self.calls + 1, call: None, place });
        }
        self.expected = None;
    }

    pub(crate) fn record(&mut self, processors: u32, traps_cpuid: bool) -> Result<Record, Halt> {
        let trace = self.trace.as_mut().map(|(_, file)| file);
        let flushed = self.digests.iter_mut().chain(trace).try_for_each(Write::flush);
        self.error.take().map_or(flushed, Err).map_err(Halt::at("write its record"))?;

        Ok(Record {
            digest: self.digest,
            calls: self.calls,
            simulated: self.end.unwrap_or_default(),
            processors,
            traps_cpuid,
            inputs: std::mem::take(&mut self.inputs),
            divergence: self.divergence.clone(),
            refusal: self.refusal.clone(),
            slowdown: self.slowdown.clone(),
        })
    }
}

impl World {
    /// Adds the call at which a thread has arrived to the digest.
    pub(crate) fn record_call(&mut self, id: ThreadId) {
        if self.finished.is_some() {
            return;
        }

        let thread = self.thread(id);
        let number = thread.registers.call_number();
        let words = [
            thread.number << 8 | self.machine_of(id).0 as u64,
            number,
            thread.registers.instruction(),
            self.now.as_nanos() as u64,
        ];

        let recorder = &mut self.recorder;
        for word in words {
            recorder.mix(word);
        }
        recorder.calls += 1;

        let bytes = (recorder.digest as u16).to_le_bytes();
        if let Some(Err(error)) = recorder.digests.as_mut().map(|file| file.write_all(&bytes)) {
            recorder.error.get_or_insert(error);
        }

        if recorder.next_expected().is_some_and(|expected| expected != Some(bytes)) {
            let call = Some(Call::name_of(number));
            self.recorder.divergence = Some(Divergence { number: self.recorder.calls, call, place: self.place(id) });
            self.recorder.expected = None;
        }
    }

    /// Lets a call fail that Linux would make, and records that.
    pub(crate) fn refuse(&mut self, call: &Call, what: String, error: Errno) -> CallError {
        if self.recorder.refusal.is_none() && !self.is_harness(call.machine) {
            self.recorder.refusal = Some(Refusal { what, place: self.place(call.thread) });
        }
        error.into()
    }

    /// Returns the ways in which programs have been treated worse than on Linux so far.
    pub(crate) fn handicaps(&self) -> Handicaps {
        let refusal = self.recorder.refusal.as_ref().map(ToString::to_string);
        Handicaps { refusal, slowdown: self.recorder.slowdown.as_ref().map(describe_slowdown) }
    }

    /// Records that a thread has been far slower than on Linux.
    pub(crate) fn note_slowdown(&mut self, id: ThreadId) {
        if self.recorder.slowdown.is_none() {
            self.recorder.slowdown = Some(self.place(id));
        }
    }

    /// Lists a call that has ended or begins to wait, if its time is among those of the trace.
    pub(crate) fn trace_call(&mut self, call: &Call, outcome: Outcome) {
        let Some((times, _)) = &self.recorder.trace else { return };
        let Some(time) = self.history_time().filter(|time| times.contains(time)) else { return };
        if self.is_harness(call.machine) {
            return;
        }

        let end = match outcome {
            Outcome::Pass | Outcome::Repeat => String::new(),
            Outcome::Wait(_) if self.state(call).has_waited && self.thread(call.thread).interrupted.is_some() => {
                " is interrupted".to_owned()
            }
            Outcome::Wait(_) => " waits".to_owned(),
            Outcome::Return(error @ -4095..0) | Outcome::Idle(error @ -4095..0) => {
                format!(" = {:?}", Errno::from_raw(-error as i32))
            }
            Outcome::Return(result) | Outcome::Idle(result) => format!(" = {result}"),
        };

        let machine = &self.machines[call.machine.0].name;
        let thread = format!("{}#{}", call.tracee.name().escape_debug(), self.thread(call.thread).number);
        let line = format!("{:.6} {machine} {thread} {}{end}", time.as_secs_f64(), self.describe_call(call));

        if let Some(Err(error)) = self.recorder.trace.as_mut().map(|(_, file)| writeln!(file, "{line}")) {
            self.recorder.error.get_or_insert(error);
        }
    }
}
