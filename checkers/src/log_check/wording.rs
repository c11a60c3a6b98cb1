//! Lets the sentences of a verdict name the clients and lines of a log, where checkers name processes and events.

use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::mentions::{self, Mention};
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::{OperationLog, Timeline};
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Kind, Process, Tape};

/// Rewords a judgement of a timeline, and returns the operations of its counterexample in the order of their calls.
pub(super) fn translate(judgement: &mut Judgement, timeline: &Timeline<'_>, log: &OperationLog) -> Vec<OpId> {
    let place = |index: u64| timeline.op_at(index as usize).map(|op| log.place(op));
    let reword = |sentence: &mut String| {
        *sentence = mentions::replace(sentence, |mention| match mention {
            Mention::Event(index) | Mention::Events(index, _) => place(index),
            Mention::Process(number) => Some(match log.client_name(timeline.client_of(number)) {
                Some(name) if name.starts_with(|first: char| first.is_ascii_digit()) => format!("client {name}"),
                Some(name) => name,
                None if timeline.has_only_earlier_writes(number) => "an earlier client".to_owned(),
                None => "a client".to_owned(),
            }),
        });
    };

    judgement.notes.iter_mut().for_each(reword);
    let witness = match &mut judgement.verdict {
        Verdict::Valid => return Vec::new(),
        Verdict::Unknown { reason } => {
            reword(reason);
            return Vec::new();
        }
        Verdict::Invalid { witness } => witness,
    };
    reword(&mut witness.reason);

    // The events get the names of their clients and their places, which no checker reads.
    let positions: Vec<usize> = witness.events.iter().map(|event| event.index as usize).collect();
    witness.events = timeline.pick(&positions).unwrap_or_default();
    for event in witness.events.iter_mut().filter(|event| event.process != Process::Nemesis) {
        event.extra.extend(place(event.index).map(|place| ("place".to_owned(), place)));
    }

    let calls = witness.events.iter().filter(|event| event.kind == Kind::Invoke);
    calls.filter_map(|event| timeline.op_at(event.index as usize)).collect()
}
