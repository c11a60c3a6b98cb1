//! The tests that have failed in earlier searches. They come first, since their defects may not be fixed yet.

use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::{Claim, Source, SourceName, TestId};
use crate::explore::knowledge::Knowledge;

/// The tests that are left, the next one last.
pub(super) struct Regressions(Vec<TestSpec>);

impl Regressions {
    pub(super) fn new(Knowledge { corpus, space, .. }: &Knowledge) -> Regressions {
        let fitting = corpus.failures.iter().rev().filter(|test| test.fits(space));
        Regressions(fitting.map(|test| test.to_spec(space)).collect())
    }
}

impl Source for Regressions {
    fn name(&self) -> SourceName {
        SourceName::Regressions
    }

    fn claim(&self, _: &Knowledge) -> Option<Claim> {
        (!self.0.is_empty()).then_some(Claim::First)
    }

    fn next(&mut self, _: TestId, _: &mut Knowledge, _: &mut ChaCha8Rng) -> Option<TestSpec> {
        self.0.pop()
    }
}
