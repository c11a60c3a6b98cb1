//! Watches on a store, without a replica.

use super::*;
use crate::kv::api::{KvEvent, WatchOptions};
use crate::kv::work::{UNLIMITED, at_once};

const CLIENT: ClientId = ClientId(1);

#[derive(Default)]
struct Watched {
    store: Mvcc,
    watchers: Watchers,
}

impl Watched {
    /// Takes the due responses, in short: an event is `key@revision`, with `-` before a deletion and `<` before a
    /// former version.
    fn responses(&mut self) -> String {
        let event = |event: &KvEvent| {
            let sign = if event.is_deletion() { "-" } else { "" };
            let before = event.prev_kv.as_ref().map(|kv| format!("<{}", kv.mod_revision)).unwrap_or_default();
            format!("{sign}{}@{}{before}", event.kv.key.escape_ascii(), event.kv.mod_revision)
        };

        let responses = self.watchers.responses(&self.store).into_iter().map(|(_, response)| match response {
            StreamResponse::Events { events, .. } => events.iter().map(event).collect::<Vec<_>>().join(" "),
            other => format!("{other:?}"),
        });
        responses.collect::<Vec<_>>().join("; ")
    }

    fn ask(&mut self, request: StreamRequest) -> String {
        self.watchers.request(&self.store, CLIENT, request);
        self.responses()
    }

    fn watch(&mut self, start_revision: i64, options: WatchOptions) -> String {
        self.ask(StreamRequest::Create(WatchSpec {
            id: 0,
            span: KeySpan::Range("a".into(), "c".into()),
            start_revision,
            options,
        }))
    }

    fn watch_from(&mut self, revision: i64) -> String {
        self.watch(revision, WatchOptions::default())
    }

    fn write(&mut self, keys: &'static str) -> String {
        write(&mut self.store, keys);
        self.responses()
    }

    fn fill_window(&mut self) {
        self.watch_from(0);
        (0..WINDOW).for_each(|_| assert_ne!(self.write("a"), ""));
    }
}

/// Puts these keys in one revision, or deletes those with a `-`.
fn write(store: &mut Mvcc, keys: &'static str) {
    let mut txn = store.begin();
    for key in keys.split(' ') {
        match key.strip_prefix('-') {
            Some(key) => at_once(store.delete(&mut txn, &KeySpan::Key(key.into()), UNLIMITED)),
            None => drop(store.put(&mut txn, &crate::kv::api::KvPutRequest::new(key, ""))),
        }
    }

    store.commit(txn);
}

#[test]
fn a_watch_gets_the_history_and_then_each_revision() {
    let mut watched = Watched::default();
    for keys in ["a", "b z", "-a"] {
        watched.write(keys);
    }
    assert_eq!(watched.watch_from(3), "Created(0); b@3 -a@4");
    assert_eq!([watched.write("z"), watched.write("b a")], ["", "b@6 a@6"]);
}

#[test]
fn options_filter_events_and_add_former_versions() {
    let mut watched = Watched::default();
    watched.watch(0, WatchOptions { no_put: true, prev_kv: true, ..WatchOptions::default() });
    watched.watch(0, WatchOptions { no_delete: true, ..WatchOptions::default() });
    assert_eq!([watched.write("a"), watched.write("-a")], ["a@2", "-a@3<2"]);
}

#[test]
fn a_future_watch_is_silent_until_its_revision() {
    let mut watched = Watched::default();
    watched.watch_from(4);
    assert_eq!([watched.ask(StreamRequest::Progress), watched.write("a")], ["", ""]);
    assert_eq!([watched.write("a"), watched.write("a")], ["Progress(None)", "a@4"]);
}

#[test]
fn a_deletion_at_the_compacted_revision_is_reported() {
    let mut watched = Watched::default();
    for keys in ["a", "-a"] {
        watched.write(keys);
    }

    watched.store.compact(3).expect("it has that revision");
    watched.store.purge();
    assert_eq!(watched.watch_from(3), "Created(0); -a@3");
    assert_eq!(watched.watch_from(2), "Created(1); Compacted { id: 1, revision: 3 }");
}

#[test]
fn an_idle_watch_outlives_a_compaction() {
    let mut watched = Watched::default();
    watched.watch_from(0);

    for keys in ["z", "z"] {
        watched.write(keys);
    }

    watched.store.compact(3).expect("it has that revision");
    watched.store.purge();
    assert_eq!(watched.write("a"), "a@4");
}

#[test]
fn events_and_progress_wait_for_a_slow_client() {
    let mut watched = Watched::default();
    watched.fill_window();
    assert_eq!([watched.write("a"), watched.write("b"), watched.ask(StreamRequest::Progress)], ["", "", ""]);
    assert_eq!(watched.ask(StreamRequest::Acknowledge), "a@10 b@11; Progress(None)");
}

#[test]
fn a_canceled_watch_gets_nothing_more() {
    let mut watched = Watched::default();
    watched.fill_window();
    watched.write("a");
    assert_eq!(watched.ask(StreamRequest::Cancel(0)), "Canceled(0)");
    assert_eq!([watched.ask(StreamRequest::Acknowledge), watched.write("a")], ["", ""]);
}

#[test]
fn a_closed_stream_leaves_nothing() {
    let mut watched = Watched::default();
    watched.watch_from(0);
    watched.ask(StreamRequest::Close);
    assert!(watched.watchers.streams.is_empty() && watched.watchers.synced.all().is_empty());
}

#[test]
fn only_watches_that_asked_are_notified() {
    let mut watched = Watched::default();
    watched.watch_from(0);
    watched.watch(0, WatchOptions { progress_notify: true, ..WatchOptions::default() });
    assert_eq!(watched.ask(StreamRequest::Notify), "Progress(Some(1))");
}

#[test]
fn the_changes_in_a_snapshot_are_reported() {
    let mut watched = Watched::default();
    watched.watch_from(0);
    write(&mut watched.store, "a");
    watched.watchers.restored(&watched.store);
    assert_eq!(watched.responses(), "a@2");
}

#[test]
fn a_long_history_is_cut_between_revisions() {
    let mut watched = Watched::default();
    (1..reading::BATCH_CHANGES).for_each(|_| write(&mut watched.store, "z"));
    for keys in ["a b", "a"] {
        watched.write(keys);
    }
    assert_eq!(watched.watch_from(1), "Created(0); a@10001 b@10001; a@10002");
}

#[test]
fn each_watch_gets_its_own_keys_of_a_large_revision_in_their_order() {
    use crate::kv::api::KvPutRequest;

    let span = |start: &str, end: &str| KeySpan::from_wire(start.to_owned().into(), end.to_owned().into());
    let spans = [span("1", "2"), span("42", ""), span("05", "95"), span("77", "\0"), span("x", "y"), span("3", "35")];
    let keys: Vec<String> = (0..100).map(|number| format!("{:02}", number * 37 % 100)).collect();

    let mut watched = Watched::default();
    for span in spans.clone() {
        watched.ask(StreamRequest::Create(WatchSpec { id: 0, span, start_revision: 0, options: Default::default() }));
    }

    let mut txn = watched.store.begin();
    keys.iter().for_each(|key| _ = watched.store.put(&mut txn, &KvPutRequest::new(key.clone(), "v")));
    watched.store.commit(txn);

    let mut seen = vec![Vec::new(); spans.len()];
    for (_, response) in watched.watchers.responses(&watched.store) {
        let StreamResponse::Events { id, events, .. } = response else { panic!("{response:?}") };
        seen[id as usize].extend(events.into_iter().map(|event| event.kv.key));
    }

    let expected = spans.map(|span| Vec::from_iter(keys.iter().filter(|key| span.contains(key.as_bytes())).cloned()));
    assert_eq!(seen, expected);
}

#[test]
fn a_sweep_holds_up_only_the_watches_of_its_keys_and_they_may_catch_up() {
    let mut watched = Watched::default();
    let mut txn = watched.store.begin();
    (0..600).for_each(|nth| _ = watched.store.put(&mut txn, &crate::kv::api::KvPutRequest::new(format!("k{nth}"), "")));
    watched.store.commit(txn);

    watched.watch_from(0);
    for span in (0..WINDOW).map(|nth| KeySpan::Key(format!("k{nth}").into())) {
        watched.ask(StreamRequest::Create(WatchSpec { id: 0, span, start_revision: 0, options: Default::default() }));
    }

    let mut txn = watched.store.begin();
    at_once(watched.store.delete(&mut txn, &KeySpan::From("k".into()), UNLIMITED));
    watched.store.commit(txn);
    assert_eq!(watched.write("a"), "a@4");

    watched.store.sweep(1 << 20);
    assert!(watched.responses().starts_with("-k0@3; -k1@3") && watched.watchers.needs_history());
    assert_eq!(watched.ask(StreamRequest::Acknowledge), "-k7@3");
    assert!(!watched.watchers.needs_history());
}
