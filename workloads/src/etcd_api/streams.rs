//! Draws the requests on streams of watches, and resumes the watches of a lost stream.

use std::collections::{BTreeMap, VecDeque};

use grudge_checkers::etcd::{Notice, Request, Revision, Span, Watch, WatchId};

use super::dice::Dice;
use super::keys::Keys;
use super::revisions::Revisions;
use crate::generator::Worker;

/// The most watches of a stream, and the most that wait to be resumed.
const MAX_WATCHES: usize = 4;
/// The numbers that clients choose begin here. The server counts from 0, and so has to skip them.
const FIRST_NUMBER: WatchId = 2;

/// A stream, as far as its answers have shown it.
#[derive(Default)]
struct Stream {
    /// The `start` of each moves on with its events, so that it can be resumed as it is.
    watches: BTreeMap<WatchId, Watch>,
    /// The highest number that was used. None is used twice, since etcd may still have events for the former watch.
    highest_number: WatchId,
    /// Set once a watch with a chosen number is canceled. The server would give that number out again.
    must_choose: bool,
    /// The revision of the last notice of progress.
    progress: Revision,
}

#[derive(Default)]
pub(super) struct Streams {
    open: BTreeMap<Worker, Stream>,
    /// The watches of lost streams. Any worker may resume them, and most are at another node.
    orphans: VecDeque<Watch>,
}

impl Streams {
    pub(super) fn note_lost(&mut self, worker: Worker) {
        for watch in self.open.remove(&worker).unwrap_or_default().watches.into_values() {
            self.orphans.push_front(Watch { id: 0, ..watch });
        }
        self.orphans.truncate(MAX_WATCHES);
    }

    pub(super) fn note(&mut self, worker: Worker, request: &Request, notices: &[Notice], revisions: &mut Revisions) {
        if matches!(request, Request::WatchOpen(_)) {
            self.note_lost(worker);
        }

        let stream = self.open.entry(worker).or_default();
        if let Request::WatchCancel(number) = request {
            stream.must_choose |= stream.watches.get(number).is_some_and(|watch| watch.id != 0);
        }

        let mut requested = request.new_watches().iter();

        for notice in notices {
            match notice {
                Notice::Created { watch, at } => {
                    requested.next().into_iter().for_each(|it| stream.add(*watch, it, *at))
                }
                Notice::Refused => drop(requested.next()),
                Notice::Canceled(watch) => drop(stream.watches.remove(watch)),
                Notice::Progress(at) => stream.progress = *at,
                Notice::ProgressOf { .. } => {}

                Notice::Compacted { watch, oldest } => {
                    stream.watches.remove(watch);
                    revisions.note_compacted(*oldest);
                }
                Notice::Events { watch, changes } => {
                    let Some(watch) = stream.watches.get_mut(watch) else { continue };
                    let Some(last) = changes.last() else { continue };

                    if closes_gap(watch, revisions) {
                        revisions.note_explained(last.revision());
                    }
                    watch.start = last.revision().saturating_add(1);
                }
            }
        }
    }

    /// Returns the highest revision that the store has to reach before a worker's watches can report progress.
    pub(super) fn latest_start(&self, worker: Worker) -> Revision {
        self.watches(worker).map(|watch| watch.start).max().unwrap_or(0)
    }

    /// Returns true if a worker has watches that may still be owed events up to a revision.
    pub(super) fn is_behind(&self, worker: Worker, revision: Revision) -> bool {
        self.open.get(&worker).is_some_and(|stream| !stream.watches.is_empty() && stream.progress < revision)
    }

    /// Returns the request by which a worker gets the changes that nothing in the history explains yet.
    pub(super) fn close_gap(&self, worker: Worker, revisions: &Revisions) -> Request {
        if self.watches(worker).any(|watch| closes_gap(watch, revisions)) {
            return Request::WatchPoll;
        }
        self.add(worker, Watch { start: revisions.explained + 1, ..Watch::default() })
    }

    pub(super) fn draw(&mut self, worker: Worker, keys: &Keys, revisions: &Revisions, dice: &mut Dice) -> Request {
        // Now and then a stream is replaced without an error, so that watches are resumed in calm runs, too.
        let Some(stream) = self.open.get(&worker).filter(|_| !dice.one_in(30)) else {
            let mut watches: Vec<Watch> = self.orphans.drain(..).collect();
            watches.push(draw_watch(keys, revisions, dice));
            return Request::WatchOpen(watches);
        };

        let numbers: Vec<WatchId> = stream.watches.keys().copied().collect();
        let existing = dice.position(numbers.len()).map(|index| numbers[index]);
        let has_room = numbers.len() < MAX_WATCHES;

        match (dice.within(1..=20), existing) {
            (1..=3, _) => Request::WatchPoll,
            (4..=8, Some(_)) => Request::WatchProgress,
            (9, Some(taken)) => Request::WatchCreate(Watch { id: taken, ..draw_watch(keys, revisions, dice) }),
            (10, Some(watch)) => Request::WatchCancel(watch),
            (_, Some(watch)) if !has_room => Request::WatchCancel(watch),
            _ => {
                let id = stream.next_number(dice.one_in(3));
                let watch = self.orphans.pop_back().unwrap_or_else(|| draw_watch(keys, revisions, dice));
                Request::WatchCreate(Watch { id, ..watch })
            }
        }
    }

    /// Returns the request that gives a worker one more watch.
    pub(super) fn add(&self, worker: Worker, watch: Watch) -> Request {
        match self.open.get(&worker) {
            Some(stream) => Request::WatchCreate(Watch { id: stream.next_number(false), ..watch }),
            None => Request::WatchOpen(vec![watch]),
        }
    }

    fn watches(&self, worker: Worker) -> impl Iterator<Item = &Watch> {
        self.open.get(&worker).into_iter().flat_map(|stream| stream.watches.values())
    }
}

impl Stream {
    /// Returns an unused number, or 0 to leave the choice to the server.
    fn next_number(&self, chooses: bool) -> WatchId {
        if chooses || self.must_choose { self.highest_number.saturating_add(FIRST_NUMBER) } else { 0 }
    }

    fn add(&mut self, number: WatchId, request: &Watch, created_at: Revision) {
        let start = if request.start == 0 { created_at.saturating_add(1) } else { request.start };
        self.watches.insert(number, Watch { start, ..request.clone() });
        self.highest_number = self.highest_number.max(number);
    }
}

fn closes_gap(watch: &Watch, revisions: &Revisions) -> bool {
    watch.sees_everything() && watch.start <= revisions.explained + 1
}

pub(super) fn draw_watch(keys: &Keys, revisions: &Revisions, dice: &mut Dice) -> Watch {
    let start = match dice.within(1..=8) {
        1 | 2 => 0,
        3 => revisions.latest + dice.within(1..=4),
        _ => revisions.draw(dice),
    };

    Watch {
        id: 0,
        span: if dice.one_in(10) { Span::default() } else { keys.draw_span(dice) },
        start,
        prev_kv: dice.one_in(2),
        no_put: dice.one_in(6),
        no_delete: dice.one_in(6),
        progress_notify: dice.one_in(4),
        fragment: dice.one_in(4),
    }
}
