//! Faults in the words of a sentence.

use std::collections::BTreeMap;

use grudge_cluster::fault::FaultKind;
use grudge_console::names::distinct;
use grudge_console::names::{listed, shortened};
use grudge_console::text::plain;

use super::{FaultSpan, RecordedReceipt};

const MAX_LABEL_CHARS: usize = 200;

impl FaultSpan {
    /// Returns the nodes that it has hit.
    pub fn targets(&self) -> Vec<String> {
        self.receipt.as_ref().map(RecordedReceipt::targets).unwrap_or_default()
    }

    /// Returns true if its nodes had no process while it was in force.
    pub fn is_crash(&self) -> bool {
        FaultKind::named(&self.kind).is_some_and(FaultKind::is_crash)
    }

    /// Returns true if its nodes were started again when it ended.
    pub fn ends_with_restart(&self) -> bool {
        self.is_crash() || self.kind == FaultKind::Stop.name()
    }

    /// Returns true if this node is among its targets.
    pub fn has_hit(&self, node: &str) -> bool {
        self.targets().iter().any(|target| target == node)
    }

    /// Returns true if it was in force at some time between these two seconds.
    pub fn overlaps(&self, from: f64, to: f64) -> bool {
        self.was_in_force() && self.start <= to && self.end.is_none_or(|end| end >= from)
    }

    /// Returns true if it was in force, or may have had an effect without a receipt.
    pub fn may_have_acted(&self) -> bool {
        self.was_in_force() || self.unproven
    }

    /// Describes it for a drawing, which cannot set code apart.
    pub fn label(&self) -> String {
        plain(&shortened(&self.in_words().replace('`', ""), MAX_LABEL_CHARS))
    }

    /// Describes it in a clause, such as `n4 was cut off from 26.6 s to 30.0 s`.
    pub fn in_words(&self) -> String {
        if self.unproven {
            return format!("`{}` was tried at {:.1} s, and not proven", self.drawn, self.start);
        }

        let time = match self.end {
            Some(_) if self.is_momentary() => format!("at {:.1} s", self.start),
            Some(end) => format!("from {:.1} s to {end:.1} s", self.start),
            None => format!("from {:.1} s on", self.start),
        };
        format!("{} {time}", describe(&[self], Tense::During))
    }

    /// Returns true for a fault that is done once and leaves nothing to undo.
    pub fn is_momentary(&self) -> bool {
        // An action that lasts longer may have a call that undoes it.
        let is_short = self.end.is_some_and(|end| end - self.start < 1.0);
        is_short && ["action", "restart", "reset", "file"].contains(&self.kind.as_str())
    }

    /// Returns the file on which its node was making a call when it hit, if it was aimed at one.
    pub fn interrupted_file(&self) -> Option<&str> {
        self.receipt_json()["held"]["file"].as_str()
    }

    /// Returns true if it has cut a link in one direction only.
    fn is_one_way(&self) -> bool {
        let links = self.receipt.as_ref().map(RecordedReceipt::links).unwrap_or_default();
        links.iter().any(|link| !links.iter().any(|back| back.from == link.to && back.to == link.from))
    }

    /// Returns the state of its nodes, if that has a word.
    fn state(&self, tense: Tense) -> Option<&str> {
        let targets = self.targets().len();
        let linked = self.receipt.as_ref().map_or(0, |receipt| receipt.lost_peers().len());

        Some(match self.kind.as_str() {
            _ if targets == 0 => return None,
            "partition" if self.receipt.as_ref().is_some_and(RecordedReceipt::cuts_only_clients) => {
                "cut off from the clients"
            }
            "partition" if self.is_one_way() && targets < linked => "partly cut off",
            "partition" if self.is_one_way() => "partitioned in one direction",
            "partition" if targets < linked => "cut off",
            "partition" => "partitioned",
            "kill" if tense == Tense::During => "down",
            "kill" => "killed",
            "power" => "without power",
            "pause" => "paused",
            "stop" => "shut down",
            "restart" => "restarted",
            "restore" => "restored",
            "wipe" => "wiped",
            // Its description ends with the state, as in `client holder paused`.
            "client" => self.drawn.rsplit(' ').next()?,
            _ => return None,
        })
    }
}

/// A row of a table of faults.
pub struct FaultRow<'r> {
    /// The first of its faults.
    pub span: &'r FaultSpan,
    others: Vec<&'r FaultSpan>,
}

impl<'r> FaultRow<'r> {
    /// Gives each fault a row, but one to all that were not injected for the same reason.
    pub fn of(spans: &'r [FaultSpan]) -> Vec<FaultRow<'r>> {
        let mut rows: Vec<FaultRow<'r>> = Vec::new();
        let mut refused = BTreeMap::new();

        for span in spans {
            let error = span.error.as_deref().filter(|_| !span.may_have_acted());
            let reason = error.map(|error| first_clause(error).replace(|c: char| c.is_ascii_digit(), ""));
            let at = reason.map_or(rows.len(), |reason| *refused.entry(reason).or_insert(rows.len()));

            match rows.get_mut(at) {
                Some(row) => row.others.push(span),
                None => rows.push(FaultRow { span, others: Vec::new() }),
            }
        }
        rows
    }

    /// Returns its fault, or the kinds of its faults if they differ.
    pub fn title(&self) -> String {
        if self.others.iter().all(|other| other.drawn == self.span.drawn) {
            return self.span.drawn.clone();
        }

        let kinds = self.others.iter().chain([&self.span]).map(|span| span.kind.as_str()).collect();
        distinct(kinds).join(", ")
    }

    pub fn end(&self) -> Option<f64> {
        self.others.last().unwrap_or(&self.span).end
    }

    /// Returns the reason if its faults were never active, ended early, or could not be undone.
    pub fn failure(&self) -> Option<String> {
        if self.others.is_empty() {
            return self.span.failure();
        }
        Some(format!("{} not injected; the first: {}", self.others.len() + 1, self.span.error.as_ref()?))
    }
}

fn first_clause(error: &str) -> &str {
    error.split(": ").next().unwrap_or(error)
}

/// The time from which a sentence looks at a fault.
#[derive(Clone, Copy, PartialEq)]
pub enum Tense {
    /// `n1 was down`
    During,
    /// `n1 had been killed`
    Afterwards,
}

/// Describes faults in one clause. Those that left their nodes in the same state are joined: `n1 and n2 were down`.
pub fn describe(spans: &[&FaultSpan], tense: Tense) -> String {
    let verb = |subjects: usize| match tense {
        Tense::Afterwards => "had been",
        Tense::During if subjects == 1 => "was",
        Tense::During => "were",
    };

    let mut clauses = Vec::new();
    for span in spans {
        // Backticks do not nest.
        let drawn = span.drawn.replace('`', "");

        let clause = match span.state(tense) {
            Some(state) => {
                let alike = spans.iter().filter(|other| other.state(tense) == Some(state));
                let targets: Vec<String> = alike.flat_map(|other| other.targets()).collect();
                let nodes = distinct(targets.iter().map(String::as_str).collect());
                format!("{} {} {state}", listed(&nodes), verb(nodes.len()))
            }
            None if span.kind == FaultKind::Disk.name() && !span.targets().is_empty() => {
                format!("the disk of {} {} faulty", listed(&span.targets()), verb(1))
            }
            None if span.is_momentary() => {
                let targets = span.targets();
                let place = if targets.is_empty() { String::new() } else { format!(" at {}", listed(&targets)) };
                format!("`{drawn}` {} done{place}", verb(1))
            }
            None if span.targets().is_empty() => format!("`{drawn}` {} in force", verb(1)),
            None => format!("`{drawn}` {} in force at {}", verb(1), listed(&span.targets())),
        };

        if !clauses.contains(&clause) {
            clauses.push(clause);
        }
    }
    listed(&clauses)
}
