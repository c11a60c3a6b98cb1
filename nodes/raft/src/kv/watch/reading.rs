//! Reads the events of a watch from the history.

use byteview::ByteView;

use crate::kv::api::{KeySpan, KvEvent, WatchSpec};
use crate::kv::mvcc::{Mvcc, Revision};
use crate::kv::work::{LOOK, WRITE, reserve_rest};

/// A response ends with the revision in which it reaches this size, or has looked at this number of changes.
const BATCH_BYTES: usize = 1 << 20;
pub(super) const BATCH_CHANGES: usize = 10_000;
/// If a revision has more changes, a watch of few keys looks at those instead.
const MANY_CHANGES: i64 = 32;

/// A response that is being read. It has whole revisions, and one of those may take many steps.
#[derive(Debug)]
pub(super) struct Reading {
    next: Revision,
    events: Vec<KvEvent>,
    bytes: usize,
    /// The number of changes that it has looked at.
    changes: usize,
}

impl Reading {
    pub(super) fn new(watch: &WatchSpec) -> Reading {
        Reading { next: Revision::first_of(watch.start_revision), events: Vec::new(), bytes: 0, changes: 0 }
    }

    /// Reads on within the allowance. If the response is complete, returns its events and moves the watch past them.
    pub(super) fn advance(
        &mut self,
        store: &Mvcc,
        watch: &mut WatchSpec,
        allowance: &mut usize,
    ) -> Option<Vec<KvEvent>> {
        // A watch that starts in the future keeps its start.
        let last = store.swept_revision(&watch.span);
        let mut next_start = watch.start_revision.max(last + 1);

        for (at, key) in candidates(store, &watch.span, self.next).take_while(|(at, _)| at.main <= last) {
            // A response ends only between revisions, so that a client sees a transaction as a whole.
            let is_full =
                self.bytes >= store.batches.of(BATCH_BYTES) || self.changes >= store.batches.of(BATCH_CHANGES);
            if is_full && at.main != self.next.main {
                next_start = at.main;
                break;
            }

            self.next = at;
            if *allowance == 0 {
                return None;
            }

            let event = if watch.span.contains(key) { store.change(at, key) } else { None };
            *allowance = allowance.saturating_sub(if event.is_some() { WRITE } else { LOOK });
            self.changes += 1;
            if let Some(event) = event {
                self.add(event, store, watch);
            }
        }

        watch.start_revision = next_start;
        Some(std::mem::take(&mut self.events))
    }

    fn add(&mut self, mut event: KvEvent, store: &Mvcc, watch: &WatchSpec) {
        let is_filtered = if event.is_deletion() { watch.options.no_delete } else { watch.options.no_put };
        if is_filtered {
            return;
        }
        if !watch.options.prev_kv {
            event.prev_kv = None;
        }

        // A long response is in its last revision, which changes each key once at most.
        reserve_rest(&mut self.events, store.key_count());
        self.bytes += event.prev_kv.iter().chain([&event.kv]).map(|kv| kv.key.len() + kv.value.len()).sum::<usize>();
        self.events.push(event);
    }
}

/// Iterates over the changes from a revision on. Of a large revision, it may leave out those beyond the span.
fn candidates<'a>(
    store: &'a Mvcc,
    span: &'a KeySpan,
    from: Revision,
) -> impl Iterator<Item = (Revision, &'a ByteView)> {
    let mut changes = store.changes_from(from);
    let mut found = Vec::new().into_iter();

    std::iter::from_fn(move || {
        if let Some(change) = found.next() {
            return Some(change);
        }

        let (at, key) = changes.next()?;
        if (at.sub == MANY_CHANGES || (at == from && at.sub > MANY_CHANGES))
            && let Some(rest) = store.changes_within(span, Revision { sub: at.sub + 1, ..at })
        {
            found = rest.into_iter();
            changes = store.changes_from(Revision::first_of(at.main + 1));
        }
        Some((at, key))
    })
}
