//! The faults that a search tries one by one: a crash at a call on files, and the mistreatment of a type of messages.

use std::fmt;

use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_testbed::cluster::maelstrom::MessageEffect;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::Occasion;
use grudge_testbed::nemesis::episodes::{Accident, CrashPoint, ErrorForm, MessagePoint};

/// Something that nodes do, of which there are few enough kinds to try all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// A call on the files of a pattern.
    Call(FileCall, String),
    /// A message of this type to another node.
    Message(String),
}

/// One fault at one place.
#[derive(Clone, Debug)]
pub(super) enum TourPoint {
    Crash(CrashPoint),
    Message(MessagePoint),
}

/// The faults that a search may inject at each place.
#[derive(Default)]
pub(super) struct TourFaults {
    pub(super) crashes: Vec<FaultKind>,
    /// The ways in which writes and fsyncs may fail.
    pub(super) errors: Vec<ErrorForm>,
    /// Set if one node can decide a quorum.
    pub(super) has_quorums: bool,
    pub(super) effects: Vec<MessageEffect>,
}

impl TourFaults {
    pub(super) fn points_at(&self, place: &Place, occasion: Occasion) -> Vec<TourPoint> {
        match place {
            Place::Call(call, file) => FilePattern::try_from(file.clone())
                .map(|file| self.crash_points(*call, &file, occasion))
                .unwrap_or_default(),
            Place::Message(kind) => {
                let point = |&effect| TourPoint::Message(MessagePoint { kind: kind.clone(), effect });
                self.effects.iter().map(point).collect()
            }
        }
    }

    fn crash_points(&self, call: FileCall, file: &FilePattern, occasion: Occasion) -> Vec<TourPoint> {
        let quorums: &[bool] = if self.has_quorums { &[true, false] } else { &[false] };
        let mut points = Vec::new();

        for &decides_quorum in quorums {
            for moment in [Moment::After, Moment::Before] {
                for &kind in &self.crashes {
                    let event = FileEvent { moment, call, file: file.clone() };
                    points.push(TourPoint::Crash(CrashPoint {
                        event,
                        accident: Accident::Crash(kind),
                        decides_quorum,
                    }));
                }
            }
        }

        let fits = |form: &&ErrorForm| is_common(call) && (**form == ErrorForm::Brief || occasion == Occasion::Calm);
        for &form in self.errors.iter().filter(fits) {
            let event = FileEvent { moment: Moment::Before, call, file: file.clone() };
            points.push(TourPoint::Crash(CrashPoint { event, accident: Accident::Error(form), decides_quorum: false }));
        }
        points
    }
}

impl Place {
    /// Returns a number that is the same in every shard of a search.
    pub(super) fn hash(&self) -> u32 {
        let text = match self {
            Place::Call(call, file) => format!("{call:?} {file}"),
            Place::Message(kind) => kind.clone(),
        };
        crc32fast::hash(text.as_bytes())
    }

    pub(super) fn is_call(&self) -> bool {
        matches!(self, Place::Call(..))
    }
}

/// The reasons to try a point later than others, the weightiest first.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Drawbacks {
    /// A crash that decides the quorum shows nearly all that one alone does, but takes long. That pays only at the calls
    /// by which a node takes part in the quorum.
    has_second_best_quorum: bool,
    /// The moment before a call is much like that after the last one. Data is most at risk before it is written or
    /// synced, and a folder after a name has changed.
    has_second_best_moment: bool,
    is_lossy: bool,
    is_common: bool,
    /// A rename mostly commits a change that has taken several calls.
    is_no_rename: bool,
}

impl TourPoint {
    /// Returns a key by which the most promising point comes first. `is_routine` is set if a calm cluster comes to it.
    pub(super) fn drawbacks(&self, is_routine: bool) -> Drawbacks {
        let TourPoint::Crash(CrashPoint { event, decides_quorum, accident }) = self else {
            return Drawbacks { is_common: true, is_no_rename: true, ..Drawbacks::default() };
        };

        let best_moment = if is_common(event.call) { Moment::Before } else { Moment::After };
        Drawbacks {
            has_second_best_quorum: *decides_quorum != is_routine && matches!(accident, Accident::Crash(_)),
            has_second_best_moment: event.moment != best_moment,
            is_lossy: self.is_lossy(),
            is_common: is_common(event.call),
            is_no_rename: event.call != FileCall::Rename,
        }
    }

    /// Returns true if it may take writes away. A system that does not survive that would hide its other defects.
    pub(super) fn is_lossy(&self) -> bool {
        matches!(self, TourPoint::Crash(point) if point.accident.kind().loses_writes())
    }
}

/// Returns true for the calls between which a crash at a random time mostly comes, unlike those that replace a file.
fn is_common(call: FileCall) -> bool {
    matches!(call, FileCall::Write | FileCall::Fsync)
}

impl fmt::Display for TourPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TourPoint::Crash(point) => point.fmt(f),
            TourPoint::Message(point) => point.fmt(f),
        }
    }
}
