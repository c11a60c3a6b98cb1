//! Faults for a reader who does not know Grudge: what was done to which node, and what that means.

use std::collections::BTreeSet;

use grudge_testbed::console::names::{capitalized, listed, shortened};
use grudge_testbed::fault::{CLIENTS, DiskDefect, Fault, FaultKind};
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::system::{NodeCall, System};

use super::markdown::{code, prose};
use crate::{FaultSpan, RecordedReceipt};

/// The most links of a partition that are listed one by one.
const MAX_LINKS: usize = 12;

/// A fault of the history, with its entry in the schedule if the run has one.
pub(super) struct ToldFault<'r> {
    pub span: &'r FaultSpan,
    pub recorded: Option<&'r RecordedFault>,
}

/// The words for a kind of fault.
struct Words {
    /// Its name after "after" or "during".
    noun: &'static str,
    meaning: &'static str,
}

fn words(kind: FaultKind) -> Words {
    let (noun, meaning) = match kind {
        FaultKind::Partition => {
            ("a network partition", "all packets on the links named were dropped silently; all other links worked")
        }
        FaultKind::Pause => (
            "a pause of a process",
            "the process was frozen with SIGSTOP and later resumed with SIGCONT, as in a long garbage collection",
        ),
        FaultKind::Kill => (
            "a kill",
            "the process got SIGKILL, and was started again on the same data; all that it had written was kept, \
             whether fsynced or not",
        ),
        FaultKind::Power => (
            "a loss of power",
            "the process got SIGKILL, and its disk lost some or all of the writes that had not been fsynced; all that \
             had been fsynced was kept",
        ),
        FaultKind::Clock => {
            ("a wrong clock", "the clock of that process jumped or ran at another speed; other clocks did not")
        }
        FaultKind::Disk => ("a disk fault", "the file system of the node's data was slow or failed"),
        FaultKind::Packets => {
            ("a bad network", "packets between nodes were lost, delayed, reordered, repeated or damaged")
        }
        FaultKind::Stall => ("a stalled file operation", "one file operation did not return, while other threads ran"),
        FaultKind::Preempt => {
            ("preempted threads", "threads lost the processor for up to 256 ms at a time, while others ran")
        }
        FaultKind::Thread => ("a stalled thread", "one thread of the process was frozen, while its others ran"),
        FaultKind::Restart => ("a restart", "the process got SIGKILL, and was started again at once on the same data"),
        FaultKind::Reset => ("a reset of connections", "open TCP connections were reset; new ones were possible"),
        FaultKind::Cpu => ("a lack of CPU time", "the process got only a share of one processor"),
        FaultKind::Memory => ("a lack of memory", "the process could not get more memory than a limit"),
        FaultKind::Member => {
            ("a change of members", "the node was removed from the cluster, and joined it again with an empty disk")
        }
        FaultKind::Restore => (
            "a restore from a backup",
            "all nodes but the leader were killed, a backup was taken there, and all nodes started from it on empty disks",
        ),
        FaultKind::Client => ("a failure of a client", "a client, not a node, was disconnected, frozen or killed"),
        FaultKind::Stop => {
            ("a shutdown", "the process was asked to end by a signal, and was started again on the same data")
        }
        FaultKind::Wipe => {
            ("a loss of a disk", "the process got SIGKILL, and was started again with an empty data folder")
        }
        FaultKind::File => (
            "damage to a file",
            "a file of the node had a bit flipped, or was truncated, removed or replaced by an older copy",
        ),
        FaultKind::Action => ("an administrative action", "the test sent the node a command of its own"),
        FaultKind::Upgrade => ("an upgrade", "nodes were restarted one by one in a newer release, on the same data"),
        FaultKind::Downgrade => {
            ("a downgrade", "nodes were restarted one by one in an older release, on the same data")
        }
        FaultKind::Messages => {
            ("a fault of messages", "messages of one type between nodes were dropped, delayed or repeated")
        }
    };
    Words { noun, meaning }
}

/// Returns the name of a fault's kind in a sentence: `a loss of power`.
pub(super) fn noun(span: &FaultSpan) -> &'static str {
    FaultKind::named(&span.kind).map_or("a fault", |kind| words(kind).noun)
}

impl ToldFault<'_> {
    /// Says what was done, and when it ended. `is_fatal` is set if its node crashed at the restart.
    pub(super) fn sentences(&self, is_fatal: bool, tells_occasion: bool) -> String {
        let span = self.span;
        let occasion = self.recorded.filter(|recorded| tells_occasion && recorded.when.fires_at_node());
        let occasion = occasion.map(|recorded| format!(" It was timed to come {}.", prose(&recorded.when.to_string())));

        let end = match span.end {
            _ if span.unproven => " It did not complete.".to_owned(),
            _ if span.is_momentary() => String::new(),
            Some(end) if span.ends_with_restart() => format!(" Started again at {end:.3} s."),
            Some(end) => format!(" This ended at {end:.3} s."),
            None if is_fatal && span.targets().len() > 1 => " Then they were started again.".to_owned(),
            None if is_fatal => " Then it was started again.".to_owned(),
            None => " This lasted until the end.".to_owned(),
        };
        format!("{}.{}{end}", self.deed(), occasion.unwrap_or_default())
    }

    fn deed(&self) -> String {
        let span = self.span;
        let targets = span.targets();
        let nodes = prose(&listed(&targets));
        let was = if targets.len() == 1 { "was" } else { "were" };
        let drawn = code(&shortened(&span.drawn, 200));

        match (FaultKind::named(&span.kind), self.disk_defect()) {
            _ if targets.is_empty() => format!("{} ({drawn})", capitalized(noun(span))),
            (_, Some(defect)) => format!("On the disk of {nodes}, {}", disk(defect)),
            (Some(FaultKind::Partition), _) => span.receipt.as_ref().map(partition).unwrap_or_default(),
            (Some(FaultKind::Pause), _) => format!("{nodes} {was} paused"),
            (Some(FaultKind::Kill), _) => format!("{nodes} {was} killed"),
            (Some(FaultKind::Power), _) => format!("{nodes} lost power"),
            (Some(FaultKind::Stop), _) => format!("{nodes} {was} shut down"),
            (Some(FaultKind::Client), _) => format!("{} {was} hit by {drawn}", capitalized(&nodes)),
            _ => format!("{} at {nodes} ({drawn})", capitalized(noun(span))),
        }
    }

    fn disk_defect(&self) -> Option<&DiskDefect> {
        match &self.recorded?.drawn {
            Fault::Disk(fault) => Some(&fault.trouble),
            _ => None,
        }
    }

    /// Says what its kind means, unless its own sentence has said all.
    pub(super) fn meaning(&self, system: Option<&System>) -> Option<String> {
        if let Some(Fault::Action(fault)) = self.recorded.map(|recorded| &recorded.drawn)
            && let Some(call) = system.and_then(|system| system.actions.get(&fault.name)).and_then(|it| call(&it.run))
        {
            return Some(format!("The action {} is {}", code(&fault.name), code(&shortened(&call, 500))));
        }

        let Words { noun, meaning } = words(FaultKind::named(&self.span.kind)?);
        self.disk_defect().is_none().then(|| format!("{} means that {meaning}.", capitalized(noun)))
    }
}

fn call(call: &NodeCall) -> Option<String> {
    match call {
        NodeCall::Command(words) => Some(words.join(" ").trim().to_owned()),
        NodeCall::Request(request) => Some(format!("{} {}", request.request, request.body).trim().to_owned()),
        NodeCall::Function(_) => None,
    }
}

fn disk(defect: &DiskDefect) -> String {
    match defect {
        DiskDefect::Slow(by) => format!("each fsync was held up for {by:?}, or until the fault ended"),
        DiskDefect::Full => "writes failed with ENOSPC".to_owned(),
        DiskDefect::ReadError => "reads failed with EIO".to_owned(),
        DiskDefect::WriteError => "writes failed with EIO".to_owned(),
        DiskDefect::FsyncError => "each fsync failed with EIO, and saved nothing".to_owned(),
        DiskDefect::Flip => "one bit of a file was flipped".to_owned(),
    }
}

/// Says which links a partition has cut.
fn partition(receipt: &RecordedReceipt) -> String {
    let name = |party: &str| if party == CLIENTS { "the clients".to_owned() } else { party.to_owned() };
    let links: BTreeSet<_> = receipt.links().iter().map(|link| (link.from.as_str(), link.to.as_str())).collect();
    let lost = receipt.lost_peers();

    // Two groups that cannot reach each other are named as such.
    let targets = receipt.targets();
    let others =
        Vec::from_iter(targets.first().and_then(|first| lost.get(first.as_str())).into_iter().flatten().copied());
    let group = Vec::from_iter(others.first().and_then(|first| lost.get(first)).into_iter().flatten().copied());
    let is_cut = |one: &str, other: &str| links.contains(&(one, other)) && links.contains(&(other, one));
    let is_split = links.len() == 2 * group.len() * others.len()
        && group.iter().all(|one| others.iter().all(|other| is_cut(one, other)));

    let names = |parties: &[&str]| listed(&parties.iter().map(|party| name(party)).collect::<Vec<_>>());
    let sentence = match group.len() {
        0 => format!("The network was partitioned at {}", listed(&targets)),
        1 if is_split => format!("{} was cut off from {}", names(&group), names(&others)),
        _ if is_split => format!("{} were cut off from {}", names(&group), names(&others)),
        _ => {
            let once = links.iter().filter(|(from, to)| from < to || !is_cut(from, to));
            let link = |&(from, to): &(&str, &str)| match is_cut(from, to) {
                true => format!("between {} and {}", name(from), name(to)),
                false => format!("from {} to {}", name(from), name(to)),
            };
            let more = if once.clone().count() > MAX_LINKS { ", and on further links" } else { "" };
            format!("No packets passed {}{more}", once.take(MAX_LINKS).map(link).collect::<Vec<_>>().join(", "))
        }
    };
    prose(&sentence)
}
