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

use grudge_linux::simulation::{Computation, Handicaps};
use nix::libc;
use serde::{Deserialize, Serialize};

use crate::halt::{Halt, Place};
use crate::limitations::{Limitation, Limitations, name_limitations};
use crate::machine::MachineId;
use crate::process::Thread;
use crate::settings::Settings;
use crate::tracee::CallRegisters;

/// The most files that are listed as inputs.
const MAX_INPUTS: usize = 20_000;

/// The record of a run.
#[derive(Clone, Debug)]
pub struct Record {
    /// A hash of the thread, the time and the place of each call of nodes and clients, and of all bytes that they sent.
    pub digest: u64,
    /// The number of those calls.
    pub calls: u64,
    /// Those of them that were made before [`BranchPoint::Start`](grudge_linux::simulation::BranchPoint::Start).
    pub calls_of_start: u64,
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
    /// The calls and options that were not treated as on Linux.
    pub limitations: Vec<Limitation>,
    /// The first of them that may have made a program give up.
    pub refusal: Option<Limitation>,
    /// The time of the history at which a process of a node has last ended by itself.
    pub last_exit: Option<Duration>,
    /// The first thread that has lost seconds because it was taken for one that polls.
    pub slowdown: Option<Place>,
    /// The computation by which a thread has halted the world, if time that passes there might end it.
    pub computation: Option<Computation>,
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
    calls_of_start: u64,
    /// The time at which the part that repeats has ended.
    end: Option<Duration>,
    inputs: BTreeMap<PathBuf, Input>,
    digests: Option<BufWriter<File>>,
    expected: Option<BufReader<File>>,
    divergence: Option<Divergence>,
    pub limitations: Limitations,
    last_exit: Option<Duration>,
    slowdown: Option<Place>,
    computation: Option<Computation>,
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
            calls_of_start: 0,
            end: None,
            inputs: BTreeMap::new(),
            digests: settings.digests.take().map(BufWriter::new),
            expected: settings.expected.take().map(BufReader::new),
            divergence: None,
            limitations: Limitations::default(),
            last_exit: None,
            slowdown: None,
            computation: None,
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

    /// Adds the call at which a thread of a node or a client has arrived. Returns false if that is the first
    /// difference from the earlier run.
    pub(crate) fn note_call(&mut self, thread: &Thread, machine: MachineId, now: Duration) -> bool {
        if self.end.is_some() {
            return true;
        }

        self.mix(thread.number() << 8 | machine.0 as u64);
        self.mix(thread.registers().call_number());
        self.mix(thread.registers().instruction());
        self.mix(now.as_nanos() as u64);
        self.calls += 1;

        let bytes = (self.digest as u16).to_le_bytes();
        if let Some(file) = &mut self.digests
            && let Err(error) = file.write_all(&bytes)
        {
            self.error.get_or_insert(error);
        }
        self.expected.is_none() || self.next_expected() == Some(bytes)
    }

    /// Returns the next bytes of the earlier run, if it has more and is still being compared with.
    fn next_expected(&mut self) -> Option<[u8; 2]> {
        let mut bytes = [0; 2];
        self.expected.as_mut()?.read_exact(&mut bytes).ok()?;
        Some(bytes)
    }

    /// Describes the last call, which differs from that of the earlier run, and ends the comparison.
    pub(crate) fn note_divergence(&mut self, call: String, place: Place) {
        assert!(self.expected.take().is_some(), "a run is compared up to its first difference");
        self.divergence = Some(Divergence { number: self.calls, call: Some(call), place });
    }

    pub(crate) fn divergence(&self) -> Option<&Divergence> {
        self.divergence.as_ref()
    }

    pub(crate) fn note_end_of_start(&mut self) {
        self.calls_of_start = self.calls;
    }

    pub(crate) fn note_exit(&mut self, time: Option<Duration>) {
        self.last_exit = time;
    }

    pub(crate) fn has_slowdown(&self) -> bool {
        self.slowdown.is_some()
    }

    /// Records a thread that has been far slower than on Linux, unless an earlier one has.
    pub(crate) fn note_slowdown(&mut self, place: Place) {
        self.slowdown.get_or_insert(place);
    }

    pub(crate) fn note_computation(&mut self, computation: Option<Computation>) {
        self.computation = computation;
    }

    /// Returns the ways in which programs have been treated worse than on Linux so far.
    pub(crate) fn handicaps(&self) -> Handicaps {
        Handicaps {
            refusal: self.limitations.suspect().map(ToString::to_string),
            limitations: name_limitations(&self.limitations.all()),
            slowdown: self.slowdown.as_ref().map(describe_slowdown),
        }
    }

    /// Returns true if the calls at this time of the history are listed.
    pub(crate) fn traces(&self, time: Duration) -> bool {
        self.trace.as_ref().is_some_and(|(times, _)| times.contains(&time))
    }

    pub(crate) fn trace(&mut self, line: &str) {
        let (_, file) = self.trace.as_mut().expect("calls are listed");
        if let Err(error) = writeln!(file, "{line}") {
            self.error.get_or_insert(error);
        }
    }

    /// Ends the part of the run that repeats.
    pub(crate) fn finish(&mut self, now: Duration, history_time: Option<Duration>) {
        self.end = Some(now);
        if self.next_expected().is_some() {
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
            calls_of_start: self.calls_of_start,
            simulated: self.end.unwrap_or_default(),
            processors,
            traps_cpuid,
            inputs: std::mem::take(&mut self.inputs),
            divergence: self.divergence.clone(),
            limitations: self.limitations.all(),
            refusal: self.limitations.suspect().cloned(),
            last_exit: self.last_exit,
            slowdown: self.slowdown.clone(),
            computation: self.computation.clone(),
        })
    }
}
