//! What a system that has not recovered still refuses: which nodes, since when, and with which error.

use std::collections::BTreeMap;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_reports::plot::seconds;
use grudge_reports::summary;
use grudge_testbed::console::names::listed;
use grudge_testbed::finding::first_words;
use grudge_workloads::operation::ErrorKind;

use super::UnrecoveredWorker;
use super::countdown::declared_length;
use crate::runner::failed_call::FailedCall;
use crate::runner::log_signature;

/// An operation that some nodes have not completed any more.
pub(super) struct Refusal<'h> {
    /// The last refused call.
    last: &'h Event,
    kind: ErrorKind,
    /// For each node, its first such error after its last success.
    first: BTreeMap<&'h str, &'h Event>,
    /// The key of the last refused call, if other keys are served. Only calls on this key count then.
    key: Option<&'h str>,
}

/// Returns a call with the most frequent of the workers' last errors. A timeout says little about a node, and a failure of
/// the client even less, so each counts only where there is nothing better.
pub(super) fn persisting_error(unrecovered: &[UnrecoveredWorker]) -> Option<&FailedCall> {
    let mut by_error = BTreeMap::<&str, Vec<&FailedCall>>::new();
    for call in unrecovered.iter().flat_map(|worker| &worker.errors) {
        by_error.entry(&call.error).or_default().push(call);
    }

    let weight = |calls: &Vec<&FailedCall>| {
        let lacks = |kind| calls.iter().all(|call| call.kind != kind);
        (lacks(ErrorKind::OfClient), lacks(ErrorKind::Timeout), calls.len())
    };
    by_error.into_values().max_by_key(weight)?.pop()
}

/// Returns the words with which each node has answered, if the error does not have them.
fn words_by_node<'w>(unrecovered: &'w [UnrecoveredWorker], error: &str) -> BTreeMap<&'w str, &'w str> {
    let ends_so = |worker: &&UnrecoveredWorker| worker.errors.last().is_some_and(|last| last.error == error);
    let refused = unrecovered.iter().filter(ends_so);
    refused.filter_map(|worker| Some((worker.node.as_str(), worker.said.as_deref()?))).collect()
}

/// Returns these words once, or with the name of each node if they differ by more than numbers.
pub(super) fn words(unrecovered: &[UnrecoveredWorker], error: &str) -> Option<String> {
    let words = words_by_node(unrecovered, error);
    let first = *words.values().next()?;
    if words.values().all(|said| log_signature::of(said) == log_signature::of(first)) {
        return Some(first.to_owned());
    }

    let each: Vec<_> = words.iter().map(|(node, said)| format!("{node}: {said}")).collect();
    Some(format!("({})", each.join(", ")))
}

/// Returns the part of an error that is the same in every run. Client programs may report whole sentences, and one
/// status of HTTP may stand for many errors.
pub(super) fn signature(unrecovered: &[UnrecoveredWorker], error: &str) -> String {
    let name = if error.contains(' ') { first_words(error) } else { error.to_owned() };
    let signatures = words_by_node(unrecovered, error).into_values().filter_map(log_signature::of);
    let said = signatures.min().filter(|_| error.starts_with("http-"));
    said.map_or(name.clone(), |said| format!("{name} {said}"))
}

impl<'h> Refusal<'h> {
    /// Finds the operation that last ended with the error of this call, and the nodes at which it has not succeeded since.
    pub(super) fn of(history: &'h History, call: &FailedCall) -> Option<Refusal<'h>> {
        let calls = history.events.iter().filter(|event| event.process != Process::Nemesis);
        let has_error = |event: &Event| event.error.as_ref() == Some(&call.error);
        let last = calls.clone().rfind(|event| has_error(event))?;

        let key = only_refused_key(history, last);
        let mut first = BTreeMap::new();
        for event in calls.filter(|event| event.f == last.f && (key.is_none() || event.key == last.key)) {
            let Some(node) = event.node.as_deref() else { continue };
            if event.kind == Kind::Ok {
                first.remove(node);
            } else if has_error(event) {
                first.entry(node).or_insert(event);
            }
        }

        if first.is_empty() { None } else { Some(Refusal { last, kind: call.kind, first, key }) }
    }

    /// Says it in one sentence. `said` are the words with which a node has answered, if its error does not have them.
    pub(super) fn sentence(&self, history: &History, said: Option<&str>) -> String {
        let nodes: Vec<_> = self.first.keys().copied().collect();
        let Event { f, error, .. } = self.last;
        let error = error.as_deref().unwrap_or_default();

        // The node that reports a backlog has answered well. It is another that does not work it off.
        if declared_length(error).is_some() {
            return format!(
                "since {}, a backlog has not been worked off: `{f}` still answers {error}",
                self.beginning(history)
            );
        }

        let verb = match (self.kind, nodes.len()) {
            (ErrorKind::Unreadable, 1) => "gives an unreadable answer to every",
            (ErrorKind::Unreadable, _) => "give an unreadable answer to every",
            (ErrorKind::Timeout, 1) => "completes no",
            (ErrorKind::Timeout, _) => "complete no",
            (_, 1) => "refuses every",
            _ => "refuse every",
        };
        let said = said.map(|words| format!(" {words}")).unwrap_or_default();
        let key = self.key.map(|key| format!(" of key {key}")).unwrap_or_default();
        format!("since {}, {} {verb} {f}{key}: {error}{said}", self.beginning(history), listed(&nodes))
    }

    /// Returns the last success of the operation at the first of the nodes, its first refusal there, and the last of all, with
    /// their calls.
    pub(super) fn events(&self, history: &History) -> Vec<Event> {
        let refused = self.first.values().next().copied();
        let ends = refused
            .and_then(|refused| last_success(history, refused, self.key))
            .into_iter()
            .chain(refused)
            .chain([self.last]);

        let call = |end: &Event| history.events.iter().rfind(|it| it.index < end.index && it.process == end.process);
        ends.flat_map(|end| call(end).into_iter().chain([end]).cloned().collect::<Vec<_>>()).collect()
    }

    /// Names the moment from which all of the nodes have refused: a restart, if the only one has not served since.
    fn beginning(&self, history: &History) -> String {
        let latest = self.first.values().copied().max_by_key(|event| event.time).unwrap_or(self.last);
        let served = last_success(history, latest, self.key).map_or(0.0, |event| seconds(event.time));

        let crashes = summary::faults(history).into_iter().filter(|span| span.is_crash() && self.first.len() == 1);
        let own = crashes.filter(|span| latest.node.as_ref().is_some_and(|node| span.targets().contains(node)));
        let mut before = own.filter(|span| span.start <= seconds(latest.time));

        match before.next_back().and_then(|span| span.end).filter(|restart| served < *restart) {
            Some(restart) => format!("its restart at {restart:.1} s"),
            None => format!("{:.1} s", seconds(latest.time)),
        }
    }
}

/// Returns the last success of an operation at the node that has refused it, on this key or on any.
fn last_success<'h>(history: &'h History, refused: &Event, key: Option<&str>) -> Option<&'h Event> {
    let is_alike = |event: &Event| event.f == refused.f && event.node == refused.node;
    let has_key = |event: &Event| key.is_none() || event.key.as_deref() == key;
    history.events.iter().rfind(|event| event.kind == Kind::Ok && is_alike(event) && has_key(event))
}

/// Returns the key of a refused call, if its node has done the same with other keys since the last fault.
fn only_refused_key<'h>(history: &'h History, refused: &'h Event) -> Option<&'h str> {
    let key = refused.key.as_deref()?;
    let healed = history.events.iter().rfind(|event| event.process == Process::Nemesis).map_or(0, |event| event.index);
    let served =
        last_success(history, refused, None).filter(|event| event.index > healed && event.key != refused.key)?;
    let since = last_success(history, refused, Some(key)).map_or(healed, |event| event.index.max(healed));

    let is_alike = |event: &&Event| event.f == refused.f && event.node == refused.node && event.error == refused.error;
    let mut refusals = history.events.iter().filter(is_alike).filter(|event| event.index > since);
    let was_refused_meanwhile = refusals.clone().any(|event| event.key == refused.key && event.index < served.index);

    // A timeout comes only after the other keys have been served.
    let is_alone = refusals.all(|event| event.key == refused.key || event.index < served.index);
    if was_refused_meanwhile || is_alone { Some(key) } else { None }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::csv;

    use super::*;

    const HISTORY: &str = r#"time,process,type,f,value,node,error
1000000000,0,fail,write,1,n1,http-423
2000000000,0,ok,write,2,n1,
3000000000,nemesis,invoke,start-kill,kill n1,,
3000000000,nemesis,ok,start-kill,"{""nodes"":[""n1""]}",,
6400000000,nemesis,ok,stop-kill,"{""nodes"":[""n1""]}",,
7000000000,0,fail,write,3,n1,http-423
7500000000,0,ok,read,2,n1,
"#;

    fn sentence(history: &str) -> String {
        let (history, damage) = csv::read(history.as_bytes());
        assert!(damage.is_none(), "{damage:?}");

        let call = FailedCall { f: "write", error: "http-423".to_owned(), kind: ErrorKind::Refused };
        Refusal::of(&history, &call).expect("writes are refused").sentence(&history, Some("stale lock file"))
    }

    #[test]
    fn a_refusal_is_dated_from_the_restart_of_its_node() {
        assert_eq!(sentence(HISTORY), "since its restart at 6.4 s, n1 refuses every write: http-423 stale lock file");
    }

    #[test]
    fn a_key_is_named_if_others_are_served() {
        let history = "index,time,process,type,f,key,value,node,error
0,1000000000,0,ok,read,0,1,n1,
1,2000000000,0,fail,read,0,,n1,http-423
2,3000000000,1,ok,read,7,2,n1,
3,4000000000,0,fail,read,0,,n1,http-423
";
        assert_eq!(sentence(history), "since 2.0 s, n1 refuses every read of key 0: http-423 stale lock file");
    }

    #[test]
    fn a_success_after_the_restart_dates_it_later() {
        let later = format!("{HISTORY}8000000000,0,ok,write,4,n1,\n9000000000,0,fail,write,5,n1,http-423\n");
        assert!(sentence(&later).starts_with("since 9.0 s, n1 refuses"), "{}", sentence(&later));
    }
}
