//! The calls and options that programs have asked for, and that the world has refused or only pretended to honour.

use std::fmt;
use std::time::Duration;

use crate::halt::Place;
use crate::process::ProcessId;

/// A process that goes on for so long after a call has failed can do without that call.
const PROOF_OF_SURVIVAL: Duration = Duration::from_secs(1);

/// The most limitations that are recorded. Programs can make up the numbers of calls and options.
const MAX_RECORDED: usize = 200;

/// The way in which the world falls short of Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// The call fails, although every Linux would make it.
    Refused,
    /// It fails as on an older kernel, and most programs then use another.
    Absent,
    /// It fails in the same way, and the C library uses another call by itself. Nearly every program meets these.
    Replaced,
    /// It succeeds, and has no effect.
    Ignored,
}

/// A call or an option that the world has not treated as Linux does.
#[derive(Clone, Debug)]
pub struct Limitation {
    /// The name of the call or the option.
    pub what: String,
    /// What has become of it.
    pub treatment: Treatment,
    /// The first thread that has asked for it.
    pub place: Place,
}

impl fmt::Display for Limitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Limitation { what, place, .. } = self;
        match self.treatment {
            Treatment::Ignored => write!(f, "the simulation has ignored {what} of {place}"),
            _ => write!(f, "the simulation has refused {what} to {place}"),
        }
    }
}

/// All limitations that programs have met, in the order in which they first did.
#[derive(Default)]
pub(crate) struct Limitations(Vec<Met>);

struct Met {
    limitation: Limitation,
    /// The living processes that have met it, with the times at which they first did, until one has survived it.
    by: Vec<(ProcessId, Duration)>,
    is_survived: bool,
}

impl Limitations {
    /// Notes that a process meets a limitation. `place` is called only if it is the first one.
    pub(crate) fn note(
        &mut self,
        what: String,
        treatment: Treatment,
        process: ProcessId,
        now: Duration,
        place: impl FnOnce() -> Place,
    ) {
        let has_room = self.0.len() < MAX_RECORDED;

        match self.0.iter_mut().find(|met| met.limitation.what == what) {
            Some(met) if met.is_survived || met.by.iter().any(|(other, _)| *other == process) => {}
            Some(met) => met.by.push((process, now)),
            None if has_room => {
                let limitation = Limitation { what, treatment, place: place() };
                self.0.push(Met { limitation, by: vec![(process, now)], is_survived: false });
            }
            None => {}
        }
    }

    /// Notes the end of a process. It `has_failed` if it has ended by itself, and not with success.
    pub(crate) fn note_end(&mut self, process: ProcessId, has_failed: bool, now: Duration) {
        for met in &mut self.0 {
            if let Some(index) = met.by.iter().position(|(other, _)| *other == process) {
                let (_, since) = met.by.swap_remove(index);
                met.is_survived |= !has_failed || now - since >= PROOF_OF_SURVIVAL;
            }
        }
    }

    /// Returns the first limitation that may have made a program give up: one that no program expects, or one after
    /// which every process has failed at once.
    pub(crate) fn suspect(&self) -> Option<&Limitation> {
        let is_suspect = |met: &&Met| match met.limitation.treatment {
            Treatment::Refused => true,
            Treatment::Absent => !met.is_survived && met.by.is_empty(),
            Treatment::Replaced | Treatment::Ignored => false,
        };
        self.0.iter().find(is_suspect).map(|met| &met.limitation)
    }

    pub(crate) fn all(&self) -> Vec<Limitation> {
        self.0.iter().map(|met| met.limitation.clone()).collect()
    }
}

/// Names in one sentence those limitations that not every program meets. Returns none if there are none.
#[must_use]
pub fn name_limitations(all: &[Limitation]) -> Option<String> {
    let clause = |verb: &str, treatments: &[Treatment]| {
        let meant = all.iter().filter(|limitation| treatments.contains(&limitation.treatment));
        let names: Vec<&str> = meant.map(|limitation| limitation.what.as_str()).collect();
        (!names.is_empty()).then(|| format!("{verb} {}", names.join(", ")))
    };

    let refused = clause("refused", &[Treatment::Refused, Treatment::Absent]);
    let ignored = clause("ignored", &[Treatment::Ignored]);

    let clauses: Vec<String> = refused.into_iter().chain(ignored).collect();
    (!clauses.is_empty()).then(|| format!("the simulation has {}", clauses.join(", and ")))
}
