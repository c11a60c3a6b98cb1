//! Finds a use of a lock without an ownership while another client holds or uses it.

use grudge_checkers_history::{Operation, Process, by_number};

use super::ownership::{LockUsers, used_until};

/// The positions between which a client holds or uses the lock.
#[derive(Clone, Copy)]
struct Span<'h> {
    begin: usize,
    end: usize,
    client: Process,
    /// The use, unless it is an ownership.
    stray: Option<Operation<'h>>,
}

/// Returns the first such use, provided that no ownerships overlap.
pub(super) fn contested<'h>(users: &LockUsers<'h>) -> Option<Operation<'h>> {
    if users.strays.is_empty() {
        return None;
    }

    let owned = users.ownerships.iter().map(|ownership| Span {
        begin: ownership.begin(),
        end: ownership.end(),
        client: ownership.acquisition.session(),
        stray: None,
    });
    let strays = users.strays.iter().map(|operation| Span {
        begin: operation.call,
        end: used_until(operation),
        client: operation.session(),
        stray: Some(*operation),
    });

    let mut spans = Vec::from_iter(owned.chain(strays));
    by_number::sort(&mut spans, |span| span.begin);

    // Until a conflict is found, all spans that are still open belong to one client. So the longest stands for them.
    let mut longest = *spans.first()?;
    for span in spans {
        if span.begin < longest.end && span.client != longest.client {
            return span.stray.or(longest.stray);
        }
        if span.end > longest.end {
            longest = span;
        }
    }

    None
}
