//! Incremental monitor of fenced locks.
//!
//! In a linearization of a [fenced mutex](grudge_checkers_linearizability::model::FencedMutex) tokens grow, and the operations of one token are
//! its acquisition, its fenced writes, its release. So each operation has a *step*, its token and its kind, and there
//! is a linearization if and only if
//!
//! 1. each token was acquired once, and released once at most;
//! 2. no operation was called after one with a higher step had returned.
//!
//! For rule 2 only returns with a higher step than all returns before them are stored; and of those before the call of
//! every pending operation, only the last. Tokens below the one of that last are removed: any further call with one of
//! them violates rule 2. A fenced write may return before its acquisition does; then the acquisition is one of the
//! pending operations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation, Outcome};
use grudge_checkers_linearizability::model::FencedMutex;

use super::{KeyMonitors, Monitor, ShownOperation, Violation, violation};

/// Monitors of fenced locks, by key.
#[derive(Default)]
pub(super) struct FencedLockMonitors {
    keys: KeyMonitors<FencedLockMonitor>,
}

impl Monitor for FencedLockMonitors {
    fn called(&mut self, invoke: &Event, at: usize) {
        self.keys.called(invoke, |lock| lock.called(invoke, at));
    }

    fn ended(&mut self, operation: &Operation<'_>) -> Option<Witness> {
        self.keys.ended(operation, |lock| lock.ended(operation))
    }

    fn finish(&mut self) -> Option<Witness> {
        self.keys.finish(|lock| lock.never_acquired(None))
    }

    fn limitation(&self) -> Option<String> {
        self.keys.limitation.clone()
    }

    fn remembers(&self) -> usize {
        self.keys.active().map(FencedLockMonitor::remembers).sum()
    }
}

/// The kinds of operations on one token, in the order in which they must take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TokenUse {
    Acquire,
    Prove,
    Release,
}

impl TokenUse {
    fn of(f: &str) -> Option<TokenUse> {
        match f {
            "acquire" => Some(TokenUse::Acquire),
            "prove" => Some(TokenUse::Prove),
            "release" => Some(TokenUse::Release),
            _ => None,
        }
    }
}

/// The place of an operation in every linearization: by token, then by kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TokenStep {
    token: i64,
    token_use: TokenUse,
}

/// An operation that returned with a higher step than all before it.
struct HighestStep {
    /// Position of its return.
    ret: usize,
    step: TokenStep,
    shown: ShownOperation,
}

/// The operations of a token.
#[derive(Default)]
struct TokenHistory {
    acquired: Option<ShownOperation>,
    released: Option<ShownOperation>,
    /// The first one that returned before the acquisition did.
    early: Option<ShownOperation>,
}

/// The monitor of one lock.
#[derive(Default)]
struct FencedLockMonitor {
    /// Positions of calls that have not returned.
    open: BTreeSet<usize>,
    /// The acquisitions among them.
    acquiring: BTreeSet<usize>,
    tokens: BTreeMap<i64, TokenHistory>,
    /// Tokens that were used before their acquisition returned.
    early: BTreeSet<i64>,
    /// Operations with a higher step than all that returned before, by the position of their return.
    highest: VecDeque<HighestStep>,
}

impl FencedLockMonitor {
    fn called(&mut self, invoke: &Event, at: usize) -> Result<(), String> {
        let Some(token_use) = TokenUse::of(&invoke.f) else {
            return Err(format!(
                "event {}: expected `acquire`, `prove` or `release`, found `{}`",
                invoke.index, invoke.f
            ));
        };

        self.open.insert(at);
        if token_use == TokenUse::Acquire {
            self.acquiring.insert(at);
        }
        Ok(())
    }

    fn ended(&mut self, operation: &Operation<'_>) -> Result<Result<(), Violation>, String> {
        self.open.remove(&operation.call);
        self.acquiring.remove(&operation.call);

        // Only successful operations count. Leaving out those of unknown outcome never makes a legal order illegal.
        if let (Outcome::Ok, Some(completion), Some(token_use)) =
            (operation.outcome(), operation.completion, TokenUse::of(operation.f()))
        {
            let value = FencedMutex::token(operation.invoke, completion);
            let Some(token) = value.as_i64() else {
                return Err(format!("{}: expected an integer, the fencing token, found `{value}`", operation.events()));
            };
            if let Err(violation) = self.returned(operation, TokenStep { token, token_use }) {
                return Ok(Err(violation));
            }
        }

        // This may have been the last acquisition that could explain a token already in use.
        let result = self.never_acquired(self.acquiring.first().copied());
        self.forget(operation.ret.unwrap_or(operation.call));
        Ok(result)
    }

    /// Checks a successful operation against both rules.
    fn returned(&mut self, operation: &Operation<'_>, step: TokenStep) -> Result<(), Violation> {
        let shown = ShownOperation::of(operation);

        // Rule 2: the highest step that had returned before this call must not exceed this one.
        let before = self.highest.partition_point(|highest| highest.ret < operation.call);
        let higher = before.checked_sub(1).map(|at| &self.highest[at]).filter(|highest| highest.step > step);
        if let Some(HighestStep { shown: higher, .. }) = higher {
            let reason = format!("{}, although {} before that began", shown.describe(), higher.describe());
            return violation(reason, [shown, higher.clone()]);
        }

        self.record(step, &shown)?;

        let ret = operation.ret.unwrap_or(operation.call);
        if self.highest.back().is_none_or(|highest| highest.step < step) {
            self.highest.push_back(HighestStep { ret, step, shown });
        }

        Ok(())
    }

    /// Records an operation: each token is acquired once, and released once at most.
    fn record(&mut self, TokenStep { token, token_use }: TokenStep, shown: &ShownOperation) -> Result<(), Violation> {
        let history = self.tokens.entry(token).or_default();
        let same = match token_use {
            TokenUse::Acquire => history.acquired.replace(shown.clone()),
            TokenUse::Release => history.released.replace(shown.clone()),
            TokenUse::Prove => None,
        };

        if let Some(same) = same {
            let what =
                if token_use == TokenUse::Acquire { "no token is issued twice" } else { "no token is released twice" };
            let reason = format!("{what}: {}, and {}", same.describe(), shown.describe());
            return violation(reason, [same, shown.clone()]);
        }

        // A token may be used before its acquisition returns, but then the acquisition has to follow.
        if history.acquired.is_some() {
            self.early.remove(&token);
        } else {
            history.early.get_or_insert_with(|| shown.clone());
            self.early.insert(token);
        }

        Ok(())
    }

    /// Finds a token that was used and can no longer be acquired; `first` is the first acquisition that is pending.
    fn never_acquired(&self, first: Option<usize>) -> Result<(), Violation> {
        let mut used = self.early.iter().filter_map(|token| self.tokens[token].early.as_ref());

        // Only an acquisition that was called before the use returned can have issued the token.
        let orphan = used.find(|used| first.is_none_or(|first| Some(first) > used.ret));
        match orphan {
            None => Ok(()),
            Some(orphan) => {
                let reason = format!("{}, but no earlier call acquired that token", orphan.describe());
                violation(reason, [orphan.clone()])
            }
        }
    }

    /// Removes the steps and tokens that no pending or future call can be compared with.
    fn forget(&mut self, now: usize) {
        let open = self.open.first().copied().unwrap_or(now + 1);

        // Of the returns before the oldest pending call, only the last can still matter for rule 2.
        while self.highest.get(1).is_some_and(|highest| highest.ret < open) {
            self.highest.pop_front();
        }

        if let Some(highest) = self.highest.front().filter(|highest| highest.ret < open) {
            // A token that was used early may still be acquired.
            let is_over =
                |(other, history): (&i64, &TokenHistory)| *other < highest.step.token && history.acquired.is_some();
            while self.tokens.first_key_value().is_some_and(is_over) {
                self.tokens.pop_first();
            }
        }
    }

    fn remembers(&self) -> usize {
        self.open.len() + self.tokens.len() + self.highest.len()
    }
}
