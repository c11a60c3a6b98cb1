//! What each check expects of a system, for a reader who does not know the check.

use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::transactions::Isolation;
use grudge_testbed::finding::Finding;
use grudge_testbed::spec::TestSpec;

use crate::CheckRecord;

use super::markdown::{code, prose};

/// What a check expects.
pub(crate) struct Promise {
    /// The name of a violation that has none of its own.
    pub breach: &'static str,
    /// Markdown.
    pub sentence: String,
    /// Not set for the check of a user's own workload, which is known only by its name.
    pub is_built_in: bool,
}

/// A promise of the checks whose names begin so.
struct Entry {
    checks: &'static [&'static str],
    breach: &'static str,
    sentence: &'static str,
}

const fn entry(checks: &'static [&'static str], breach: &'static str, sentence: &'static str) -> Entry {
    Entry { checks, breach, sentence }
}

/// The first entry that fits counts.
const ENTRIES: &[Entry] = &[
    entry(&["processes"], "a node crashes", "A node keeps running, and starts again after a fault."),
    entry(&["logs"], "fatal log line", "No node logs a panic or another fatal error."),
    entry(
        &["liveness"],
        "no recovery",
        "Once all faults have ended, every node serves requests again, and pending work gets done.",
    ),
    entry(
        &["replicas"],
        "replicas disagree",
        "All replicas apply the same entries in the same order, and no term has two leaders.",
    ),
    entry(&["assertions"], "failed assertion", "The assertions in the code of the nodes hold."),
    entry(&["messages"], "malformed message", "Nodes send only well-formed messages of Maelstrom's protocol."),
    entry(
        &["linearizable cas-register (updates only)"],
        "updates of one key are not linearizable",
        "Each write and each compare-and-set of a key takes effect at one instant between its request and its answer \
         (linearizability). Reads may be stale.",
    ),
    entry(
        &["linearizable mutex", "linearizable fenced-mutex"],
        "a lock is granted wrongly",
        "At most one client holds a lock at a time. Each holder gets a higher token than the one before, and an older \
         token is refused.",
    ),
    entry(
        &["linearizable queue"],
        "wrong element from a queue",
        "A queue returns each element once, in the order in which the elements were added.",
    ),
    entry(
        &["linearizable cas-register", "linearizable register"],
        "operations on one key are not linearizable",
        "Each operation on a key takes effect at one instant between its request and its answer (linearizability). So \
         a read returns the last acknowledged write or a later one, and nothing older than an earlier read has returned.",
    ),
    entry(
        &["linearizable"],
        "operations are not linearizable",
        "Each operation takes effect at one instant between its request and its answer, as if there were a single \
         copy of the data (linearizability).",
    ),
    entry(&["durability"], "lost write", "A write that was acknowledged is not lost."),
    entry(
        &["written values"],
        "a value that nobody wrote",
        "A read returns only what a client has written, and nothing of a write that was refused.",
    ),
    entry(
        &["versions"],
        "wrong version of a write",
        "Each write gets a version of its own, later writes get higher ones, and a read reports the version of the \
         write that it found.",
    ),
    entry(
        &["set-full with stale reads"],
        "wrong read of a set",
        "An element whose addition to a set was acknowledged is not lost, and no read returns one that was never added.",
    ),
    entry(
        &["set-full"],
        "wrong read of a set",
        "Once the addition of an element to a set is acknowledged, later reads return that element. They return none \
         that was never added.",
    ),
    entry(
        &["eventual set", "set-eventual"],
        "lost write",
        "After the faults have ended, every node has every element whose addition was acknowledged, and no other.",
    ),
    entry(&["convergent"], "nodes never agree", "After the last write, all nodes come to return the same values."),
    entry(
        &["session guarantees", "read your writes", "own writes", "monotonic reads"],
        "a session goes back in time",
        "A client reads its own writes, and never an older state than it has seen before.",
    ),
    entry(&["read-atomic pairs"], "fractured read", "A read sees both writes of a transaction, or neither."),
    entry(
        &["lease"],
        "a lease ends at the wrong time",
        "A lease lasts for its time to live from its last renewal, and then ends.",
    ),
    entry(&["holders"], "two holders of a lock", "At most one client holds a lock at a time."),
    entry(
        &["exclusion and fairness"],
        "a lock is granted wrongly",
        "A lock never has more holders than it allows, and a fair one is granted in the order of arrival.",
    ),
    entry(&["barrier"], "a client passes a barrier", "No client passes a barrier while it is raised."),
    entry(
        &["double barrier"],
        "a client passes a barrier",
        "The clients of a group enter together and leave together.",
    ),
    entry(&["unique ids"], "duplicate id", "No id is given out twice."),
    entry(
        &["counter", "pn-counter"],
        "wrong value of a counter",
        "A counter is the sum of all acknowledged changes, and perhaps of some whose outcome is unknown.",
    ),
    entry(&["monotonic counters"], "a counter goes back", "A counter that is only incremented never goes back."),
    entry(
        &["bank", "balances"],
        "wrong balances",
        "A transfer between two accounts is atomic and is not lost, so every read of all accounts finds the same total.",
    ),
    entry(&["atomic commit"], "a transaction is half committed", "All nodes commit a transaction, or all abort it."),
    entry(&["non-blocking"], "a transaction is blocked", "The nodes that are up decide every transaction."),
    entry(&["no long fork"], "long fork", "All readers see the writes to different keys in the same order."),
    entry(
        &["total queue", "unordered queue"],
        "a queue loses or invents a message",
        "Each message that a queue has acknowledged is delivered, and none is delivered that was not sent.",
    ),
    entry(
        &["log"],
        "wrong messages in a log",
        "An acknowledged message stays at its offset in the log, and a consumer gets all messages in that order.",
    ),
    entry(
        &["watch guarantees", "persistent watches"],
        "wrong events of a watch",
        "A watch reports each change once and in order, without a gap.",
    ),
    entry(
        &["znode model"],
        "wrong answer of the API",
        "Each answer and each event of a watch is the one that ZooKeeper's API prescribes for the znodes at its zxid.",
    ),
    entry(
        &["etcd model"],
        "an answer contradicts etcd's API",
        "Each answer and each event of a watch is what etcd's API prescribes for the revision that it names.",
    ),
    entry(&["subscribers"], "a watcher misses a change", "A client that watches a value learns of its last change."),
    entry(
        &["providers"],
        "wrong list of providers",
        "A lookup returns every provider that is registered and alive, and a dead one disappears in time.",
    ),
    entry(
        &["sweeping"],
        "a key is removed at the wrong time",
        "A key with a time to live is removed when that is over, and a container when its last child is gone. Neither \
         is removed earlier.",
    ),
    entry(
        &["configurations"],
        "conflicting changes of the members",
        "Changes of the cluster's members happen one after the other, each on the result of the one before.",
    ),
    entry(
        &["failure detection", "all alive in the end", "one group in the end", "joins and leaves last"],
        "wrong view of the members",
        "Every node learns in time which members are alive, and which have died or left.",
    ),
    entry(
        &["known members"],
        "a member that does not exist",
        "No node lists more living members than the cluster has.",
    ),
    entry(&["causal"], "causality is violated", "A client that sees a write also sees all writes that came before it."),
    entry(&["change counts"], "wrong version of a key", "The version of a key counts its writes, each once."),
    entry(&["echo"], "wrong echo", "Each request is answered with its own text."),
    entry(&["availability"], "too few requests succeed", "The required share of all requests succeeds."),
];

/// The promises of anomalies that are not those of their check.
const OF_ANOMALIES: &[Entry] = &[
    entry(&["too many messages"], "too many messages", "Nodes send no more messages than the test allows."),
    entry(&["too slow"], "messages spread too slowly", "Messages reach all nodes as soon as the test demands."),
    entry(
        &["own invariant", "invariant", "property", "stray message", "unfinished work"],
        "a node breaks a rule of its protocol",
        "Every node keeps the rules that its protocol states for itself.",
    ),
    entry(
        &["panic", "panic in recovery", "unreadable log"],
        "a node fails",
        "A node keeps running, and starts again from its files after a fault.",
    ),
    entry(&["repeated lease"], "a lease is granted twice", "No two leases have the same number."),
    entry(
        &["forgotten state"],
        "a node has forgotten its state",
        "After a restart, a node still knows the terms, votes and entries that it had saved.",
    ),
];

impl Promise {
    pub(crate) fn of(record: &CheckRecord, spec: &TestSpec) -> Promise {
        let check = record.checker.as_str();
        if let Some(level) = check.strip_suffix(" transactions").or(check.strip_suffix(" predicates")) {
            return Promise { breach: "isolation anomaly", sentence: isolation(level, spec), is_built_in: true };
        }

        if let Some(promise) = Finding::of(record).read_anomaly().and_then(Promise::of_read) {
            return promise;
        }

        let begins_with =
            |name: &&str| check.strip_prefix(name).is_some_and(|rest| !rest.starts_with(char::is_alphabetic));
        let anomaly = record.anomaly.as_deref().filter(|_| ["messages", "replicas", "lease"].contains(&check));
        let of_anomaly = OF_ANOMALIES.iter().find(|entry| anomaly.is_some_and(|name| entry.checks.contains(&name)));

        match of_anomaly.or_else(|| ENTRIES.iter().find(|entry| entry.checks.iter().any(begins_with))) {
            Some(entry) => Promise { breach: entry.breach, sentence: entry.sentence.to_owned(), is_built_in: true },
            None => Promise {
                breach: "wrong answer",
                sentence: format!("The answers satisfy {}.", code(check)),
                is_built_in: false,
            },
        }
    }

    /// Returns the promise that a wrong read breaks, unless that is the one about acknowledged writes which its check
    /// has anyway.
    fn of_read(anomaly: ReadAnomaly) -> Option<Promise> {
        let sentence = match anomaly {
            ReadAnomaly::Undone => {
                "A write that a read has returned stays in effect, even if it was never acknowledged. So no read returns \
                 a write that a crash or a change of the leader can still undo (a dirty read)."
            }
            ReadAnomaly::FailedWrite => "A write that was refused has no effect, so no read returns it.",
            _ => return None,
        };
        Some(Promise { breach: anomaly.name(), sentence: sentence.to_owned(), is_built_in: true })
    }
}

fn isolation(level: &str, spec: &TestSpec) -> String {
    let known = Isolation::every().find(|known| known.name() == level);
    let implies = |weaker| known.is_some_and(|known| known.implies(weaker));

    let meaning = if implies(Isolation::Serializable) {
        ": their results are those of running them one after the other"
    } else if implies(Isolation::SnapshotIsolation) {
        ": each reads one snapshot, and two concurrent ones do not both write the same key"
    } else if implies(Isolation::ReadCommitted) {
        ": among other things, each reads only what others have committed"
    } else {
        ""
    };

    // A cycle through the order of a client, or through real time, breaks only this part of the promise.
    let order = if known.is_some_and(|known| !Isolation::StrongSessionSerializable.implies(known)) {
        " Each is ordered after those that were acknowledged before it began."
    } else if known.is_some_and(|known| !Isolation::Serializable.implies(known)) {
        " Each is ordered after the earlier transactions of its client."
    } else {
        ""
    };

    let asked =
        spec.options().clients.isolation.map(|asked| format!(" The clients asked for {}.", code(&asked.to_string())));
    let asked = asked.unwrap_or_default();
    format!("Committed transactions have the isolation level {}{meaning}.{order}{asked}", prose(level))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use grudge_checkers::diagnosis::Diagnosis;
    use grudge_checkers::verdict::{Verdict, Witness};
    use grudge_testbed::fault::BackendKind;
    use grudge_workloads::registry;

    use super::*;

    #[test]
    fn every_check_of_a_built_in_workload_has_its_promise() {
        let mut checked = 0;
        let mut lacking = BTreeSet::new();

        for system in ["raft", "zab", "2pc", "swim", "quorum"] {
            let usual = TestSpec::usual(system.into(), None, 1, BackendKind::Simulation);
            for info in registry::all() {
                let spec = TestSpec { workload: info.name.to_owned(), ..usual.clone() };
                let Ok((_, workload)) = spec.resolve(BackendKind::Simulation) else { continue };

                // These say only whether the run has tested enough, and are never invalid.
                let of_effort = ["last phase", "each kind of operation", "all nodes are read"];
                for check in workload.checks.iter().filter(|check| !of_effort.contains(&check.name())) {
                    let promise = Promise::of(&CheckRecord::required(check.name(), Verdict::Valid), &spec);
                    if !promise.is_built_in {
                        lacking.insert(check.name().to_owned());
                    }
                    checked += 1;
                }
            }
        }

        assert!(checked > 100, "only {checked} checks were built");
        assert_eq!(lacking, BTreeSet::new());
    }

    fn usual() -> TestSpec {
        TestSpec::usual("raft".into(), None, 1, BackendKind::Simulation)
    }

    #[test]
    fn a_missed_limit_is_no_malformed_message() {
        let anomaly = Some("too many messages".to_owned());
        let record = CheckRecord { anomaly, ..CheckRecord::required("messages", Verdict::Valid) };
        assert_eq!(Promise::of(&record, &usual()).breach, "too many messages");
    }

    #[test]
    fn a_dirty_read_does_not_break_the_promise_about_acknowledged_writes() {
        for (check, anomaly) in [("linearizable cas-register", "at `read`"), ("set-full", "lost")] {
            let diagnosis = Diagnosis::invalid(Some(anomaly), Witness::of(None, String::new(), []));
            let detail = Some(ReadAnomaly::Undone.name().to_owned());
            let record = CheckRecord { detail, ..CheckRecord::new(check, diagnosis) };
            assert!(Promise::of(&record, &usual()).sentence.contains("never acknowledged"), "{check}");
        }
    }

    #[test]
    fn a_level_with_an_order_of_clients_promises_that_order() {
        assert!(isolation("strong-session-serializable", &usual()).contains("earlier transactions of its client"));
        assert!(isolation("strict-snapshot-isolation", &usual()).contains("acknowledged before it began"));
        assert!(!isolation("serializable", &usual()).contains("ordered after"));
    }
}
