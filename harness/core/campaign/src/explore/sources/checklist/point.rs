//! The faults that a search tries one by one: a crash at a file operation, and the mistreatment of a type of messages.

use std::fmt;
use std::time::Duration;

use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_testbed::cluster::maelstrom::MessageEffect;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::Occasion;
use grudge_testbed::nemesis::episodes::{Accident, CrashPoint, ErrorForm, MessagePoint};

/// Something that nodes do, of which there are few enough kinds to try all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::explore) enum Place {
    /// A call on the files of a pattern.
    Call(FileCall, String),
    /// A message of this type to another node.
    Message(String),
}

/// One fault at one place.
#[derive(Clone, Debug)]
pub(super) enum Point {
    Crash(CrashPoint),
    Message(MessagePoint),
}

/// The faults that a search may inject at each place.
#[derive(Default)]
pub(in crate::explore::sources) struct PointFaults {
    pub(in crate::explore::sources) crashes: Vec<FaultKind>,
    /// The ways in which writes and fsyncs may fail.
    pub(in crate::explore::sources) errors: Vec<ErrorForm>,
    /// Set if one node can decide a quorum.
    pub(in crate::explore::sources) has_quorums: bool,
    /// The time without clients after which no write may be lost, if the system may lose later ones.
    pub(in crate::explore::sources) lull: Option<Duration>,
    pub(in crate::explore::sources) effects: Vec<MessageEffect>,
}

impl PointFaults {
    pub(super) fn points_at(&self, place: &Place, occasion: Occasion) -> Vec<Point> {
        match place {
            Place::Call(call, file) => FilePattern::try_from(file.clone())
                .map(|file| self.crash_points(*call, &file, occasion))
                .unwrap_or_default(),
            Place::Message(kind) => {
                let point = |&effect| Point::Message(MessagePoint { kind: kind.clone(), effect });
                self.effects.iter().map(point).collect()
            }
        }
    }

    fn crash_points(&self, call: FileCall, file: &FilePattern, occasion: Occasion) -> Vec<Point> {
        let quorums: &[bool] = if self.has_quorums { &[true, false] } else { &[false] };
        let mut points = Vec::new();

        for &decides_quorum in quorums {
            for moment in [Moment::After, Moment::Before] {
                for &kind in &self.crashes {
                    let event = FileEvent { moment, call, file: file.clone() };
                    points.push(Point::Crash(CrashPoint { event, accident: Accident::Crash(kind), decides_quorum }));
                }
            }
        }

        for &form in self.errors.iter().filter(|form| **form == ErrorForm::Brief || occasion == Occasion::Calm) {
            let event = FileEvent { moment: Moment::Before, call, file: file.clone() };
            let point = CrashPoint { event, accident: Accident::Error(form), decides_quorum: false };
            if point.is_at_common_call() {
                points.push(Point::Crash(point));
            }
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

    pub(in crate::explore) fn is_call(&self) -> bool {
        matches!(self, Place::Call(..))
    }
}

/// The part that a call plays in the life of a node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A node makes it all the time, and so takes part in a quorum by it.
    Routine,
    /// Its file is removed again, and is never synced or renamed. A lock file is an example.
    Scratch,
    /// It prepares a file that is renamed later. A crash just before that rename mostly has the same effect.
    Draft,
    /// Only particular faults are known to lead to it, and these leave no choice of the quorum.
    Rare,
    Other,
}

/// The reasons to try a point later than others, the weightiest first.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Drawbacks {
    /// The round in which it has its turn, from 0.
    round: u8,
    is_lossy: bool,
    is_common: bool,
    is_no_rename: bool,
}

impl Point {
    /// Returns a key by which the most promising point comes first.
    pub(super) fn drawbacks(&self, purpose: Purpose) -> Drawbacks {
        let Point::Crash(point) = self else {
            return Drawbacks { is_common: true, is_no_rename: true, ..Drawbacks::default() };
        };

        // A rename mostly commits a change that has taken several calls, so both its moments matter. Otherwise the moment
        // before a call is much like that after the last one: data is most at risk before it is written or synced, and a
        // folder after a name has changed.
        let is_rename = point.event.call == FileCall::Rename;
        let is_common = point.is_at_common_call();
        let has_best_moment = is_rename || point.event.moment == if is_common { Moment::Before } else { Moment::After };

        // A crash that decides the quorum takes long. That pays at routine calls, and may pay at a rename. A loss of power
        // is just as telling at a node that catches up, since that has the most to save.
        let is_lossy = self.is_lossy();
        let for_quorum = match (purpose, point.decides_quorum) {
            _ if matches!(point.accident, Accident::Error(_)) => 0,
            (Purpose::Routine, decides) => u8::from(!decides && !is_lossy),
            (_, false) => 0,
            (Purpose::Other, true) if is_rename => 1,
            (_, true) => 3,
        };
        let for_moment = if has_best_moment { 0 } else { 2 };
        let for_file = match (purpose, point.accident) {
            (Purpose::Scratch, _) | (Purpose::Draft, Accident::Crash(_)) => 2,
            _ => 0,
        };

        let round = for_quorum + for_moment + for_file + u8::from(is_lossy);
        Drawbacks { round, is_lossy, is_common, is_no_rename: !is_rename }
    }

    pub(super) fn kind(&self) -> FaultKind {
        match self {
            Point::Crash(point) => point.accident.kind(),
            Point::Message(_) => FaultKind::Messages,
        }
    }

    /// Returns true if it may take writes away. A system that does not survive that would hide its other defects.
    pub(super) fn is_lossy(&self) -> bool {
        self.kind().loses_writes()
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Point::Crash(point) => point.fmt(f),
            Point::Message(point) => point.fmt(f),
        }
    }
}
