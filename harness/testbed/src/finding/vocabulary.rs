//! The names that checks can print, so that a misspelt one is refused before a run instead of matching nothing.

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::ladder::Level;
use grudge_checkers::transactions::{Class, Isolation};
use grudge_store::bundled;
use grudge_workloads::check::{Check, FailedAssertion};

use super::{ALIASES, CheckId, Finding, begins_with, is_unnamed};

/// Checks whose findings are named by the words of the system under test.
const OPEN: [&str; 4] = ["liveness", "replicas", "assertions", FailedAssertion::CHECK];

/// Checks that have the same anomalies.
pub(super) struct Family {
    pub(super) checks: &'static [&'static str],
    /// The names of their anomalies and details.
    pub(super) anomalies: &'static [&'static str],
}

const fn family(checks: &'static [&'static str], anomalies: &'static [&'static str]) -> Family {
    Family { checks, anomalies }
}

/// All checks that are not open, but for those of transactions and those checkers that name no anomaly.
#[rustfmt::skip]
pub(super) const FAMILIES: &[Family] = &[
    family(&["processes"], &["crashed"]),
    family(&["logs"], &["fatal log line"]),
    family(&["messages"], &["not a message", "too many messages", "too slow"]),
    family(&["faults", "completeness", "clients", "assertions-reached", "workload", CheckId::LAST_PHASE], &[]),

    family(&["linearizable register", "linearizable cas-register"],
        &["stale read", "lost write", "phantom value", "read of a failed write", ReadAnomaly::Undone.name()]),
    family(&["linearizable cas-register (updates only)"], &[]),
    family(&["linearizable mutex", "holders"], &["two holders"]),
    family(&["linearizable fenced-mutex"], &["token that did not grow", "use of an outdated token"]),
    family(&["linearizable queue"], &["missed element", "phantom element", "duplicate element", "element out of turn"]),
    family(&["causal register"], &["stale read"]),
    family(&["causal reverse"], &["phantom value", "causal reverse"]),
    family(&["session guarantees"], &["monotonic reads", "read your writes", "monotonic writes", "writes follow reads",
        "violation of read-your-writes", "violation of writes-follow-reads"]),

    family(&["set-full (local reads too)", "set-eventual", "eventual set"], &["lost", "stale", "phantom"]),
    family(&["set-full", "set-full with stale reads"], &["lost", "stale", "phantom", "duplicate"]),
    family(&["total queue"], &["lost", "phantom element"]),
    family(&["unordered queue"], &["phantom or duplicate element"]),
    family(&["log"], &["lost-write", "unseen", "duplicate", "inconsistent-offsets", "G1a", "precommitted-read",
        "poll-skip", "nonmonotonic-poll", "nonmonotonic-send"]),
    family(&["counter"], &["missing update", "extra update", "counter that went back"]),
    family(&["pn-counter"], &["impossible sum"]),
    family(&["unique ids"], &["duplicate id"]),

    family(&["durability"], &["lost", "diverged", "invented", "failed write"]),
    family(&["written values"], &["invented", "failed write"]),
    family(&["versions"], &["duplicate", "went back", "changed"]),
    family(&["own writes"], &["own write missing", "own deletion missing"]),

    family(&["read-atomic pairs"], &["fractured read", "invented", "failed write"]),
    family(&["bank"], &["wrong total", "impossible balance", "forbidden balance", "missing accounts"]),
    family(&["balances"], &["invented"]),
    family(&["monotonic counters"], &["lost update", "counter that went back", "incomparable reads"]),
    family(&["no long fork"], &["long fork"]),
    family(&["no G2 of predicates"], &["G2"]),
    family(&["atomic commit"], &["forgotten commit", "commit beside an abort", "commit that nobody asked for"]),
    family(&["non-blocking"], &["blocked participant"]),

    family(&["lease", "lease (ends)"], &["early expiry", "late expiry", "key that outlived its revocation",
        "repeated lease"]),
    family(&["exclusion and fairness"], &["too many holders", "unfair order"]),
    family(&["barrier"], &["passage of a raised barrier"]),
    family(&["double barrier"], &["early entry", "early exit"]),
    family(&["subscribers"],
        &["phantom value", "extra event", "two values of one version", "version that went back", "stale copy"]),
    family(&["providers"], &["phantom provider", "stale provider", "missing provider"]),
    family(&["watch guarantees"], &["not truthful", "not ordered", "not unique", "not reliable", "not atomic",
        "not resumable", "not bookmarkable", "silent"]),
    family(&["etcd model"], &["wrong answer", "wrong refusal", "duplicate revision", "stale revision",
        "unexplained revision", "undone compaction", "early expiry", "late expiry", "phantom lease", "orphaned key",
        "wrong event", "missing event", "compacted deletion", "repeated event", "early progress", "wrong notice",
        "silent", "out of turn", "wrong members", "different hashes"]),
    family(&["persistent watches"], &["version that went back", "missed event", "extra event"]),
    family(&["znode model"], &["wrong answer", "missed event", "extra event", "events out of order",
        "zxid that went back", "wrong session", "early expiry", "malformed answer"]),
    family(&["change counts"], &["extra change", "missing change"]),
    family(&["sweeping"], &["phantom node", "resurrected node", "node that is never swept", "lost child",
        "node swept with a child", "container swept early", "node expired early"]),

    family(&["configurations"], &["forked configuration"]),
    family(&["failure detection"], &["undetected death"]),
    family(&["all alive in the end"], &["living member that is not seen alive"]),
    family(&["known members"], &["phantom member"]),
    family(&["one group in the end"], &["members that disagree"]),
    family(&["joins and leaves last"], &["join or leave that is undone"]),

    family(&["echo"], &["wrong echo", "no echo"]),
    family(&["availability"], &["unavailable"]),
    family(&["replies"], &["malformed reply"]),
    family(&["refusals"], &["wrong refusal"]),
    family(&["final polls"], &["lost"]),
    family(&["committed offsets"], &["offset ahead", "lost commit"]),
    family(&["each kind of operation", "all nodes are read", "final reads"], &[]),
];

impl Finding {
    /// Checks that a run can have a finding of this name. `own` are the checks of the test's workload, which a user
    /// may have written.
    ///
    /// # Errors
    /// A sentence that names the unknown part, and what there is instead.
    pub fn check_name(&self, own: &[Check]) -> Result<(), String> {
        let written = self.check.name();
        let check = ALIASES.iter().find(|(alias, _)| *alias == written).map_or(written, |(_, usual)| usual);
        let built_in = built_in_checks();

        let mut users_checks = own.iter().map(Check::name).filter(|name| !built_in.iter().any(|it| it == name));
        if OPEN.contains(&check) || users_checks.any(|name| self.concerns(name)) {
            return Ok(());
        }

        if !built_in.iter().any(|name| name == check) {
            let similar = bundled::similar(check, built_in.iter().map(String::as_str));
            let of_harness = CheckId::OF_HARNESS;
            let of_test: Vec<&str> = own.iter().map(Check::name).chain(of_harness.iter().map(CheckId::name)).collect();
            return Err(format!(
                "`{self}`: there is no check `{check}`{}; those of this test include: {}",
                bundled::did_you_mean(&similar),
                of_test.join(", ")
            ));
        }

        match self.kind() {
            Some(kind) if !is_unnamed(&kind) => check_anomaly(check, &kind).map_err(|why| format!("`{self}`: {why}")),
            _ => Ok(()),
        }
    }
}

/// Returns the names of all checks that Grudge has.
pub(super) fn built_in_checks() -> Vec<String> {
    let listed = FAMILIES.iter().flat_map(|family| family.checks).chain(&OPEN).map(|name| (*name).to_owned());
    let of_levels =
        Isolation::every().flat_map(|level| [format!("{level} transactions"), format!("{level} predicates")]);

    let mut names: Vec<String> = listed.chain(of_levels).chain(Checker::all().map(Checker::title)).collect();
    names.sort();
    names.dedup();
    names
}

fn check_anomaly(check: &str, kind: &str) -> Result<(), String> {
    if check.ends_with(" transactions") {
        let unknown = || format!("transactions have no anomaly `{kind}`; theirs are such as `G1c` and `G-single`");
        return Class::of_anomaly(kind).map(drop).ok_or_else(unknown);
    }

    let anomalies = anomalies(check);
    if anomalies.iter().any(|anomaly| begins_with(kind, anomaly)) {
        return Ok(());
    }

    let similar = bundled::did_you_mean(&bundled::similar(kind, anomalies.iter().map(String::as_str)));
    Err(match anomalies.is_empty() {
        true => format!("`{check}` has no names for its anomalies; name the check alone"),
        false => format!("`{check}` has no anomaly `{kind}`{similar}; it has: {}", anomalies.join(", ")),
    })
}

fn anomalies(check: &str) -> Vec<String> {
    if check == Checker::Ladder.title() {
        return Level::ALL.iter().map(|level| format!("not {}", level.name())).collect();
    }

    // The check of predicates is called after the level that the test demands.
    let check = if check.ends_with(" predicates") { "no G2 of predicates" } else { check };
    let family = FAMILIES.iter().find(|family| family.checks.contains(&check));
    family.iter().flat_map(|family| family.anomalies).map(|name| (*name).to_owned()).collect()
}
