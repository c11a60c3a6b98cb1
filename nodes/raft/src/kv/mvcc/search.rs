//! The searches that decide a write: for a key that breaks a condition, and for a key to delete.
//!
//! All later requests wait for that decision. So the replica that gets a large write searches before it proposes, beside
//! the log, and its entry carries a [`Survey`]. The others then look only at the keys that have changed since. A survey
//! saves time, and changes no result.

use bytes::Bytes;
use byteview::ByteView;
use serde::{Deserialize, Serialize};

use super::{KeyVersion, LiveValue, Mvcc, Revision, Versions, to_bytes};
use crate::kv::api::{KeySpan, Operand, Relation, TxnCondition};
use crate::kv::work::{BYTES_PER_LOOK, COPY, Meter};

/// The keys that a search looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Search<'a> {
    Existing(&'a KeySpan),
    Breaking(&'a TxnCondition),
}

/// The result that a search has had at a revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Survey {
    subject: Subject,
    revision: i64,
    first: Option<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Subject {
    Existing(KeySpan),
    Breaking(TxnCondition),
}

impl Survey {
    fn search(&self) -> Search<'_> {
        match &self.subject {
            Subject::Existing(span) => Search::Existing(span),
            Subject::Breaking(condition) => Search::Breaking(condition),
        }
    }
}

impl<'a> Search<'a> {
    pub(crate) fn span(self) -> &'a KeySpan {
        let (Search::Existing(span) | Search::Breaking(TxnCondition { span, .. })) = self;
        span
    }

    fn cost_of_comparison(self) -> usize {
        match self {
            Search::Breaking(TxnCondition { operand: Operand::Value(value), .. }) => value.len() / BYTES_PER_LOOK,
            _ => 0,
        }
    }
}

impl Mvcc {
    /// Returns true if a condition holds for every key of its span.
    pub(crate) async fn holds(&self, condition: &TxnCondition, meter: &Meter) -> bool {
        // As in etcd, all numbers of a missing key are zero, and any comparison of its value fails.
        let holds_without_keys =
            !matches!(condition.operand, Operand::Value(_)) && relates(&LiveValue::bare(Bytes::new()), 0, condition);

        self.find(Search::Breaking(condition), meter).await.is_none()
            && (holds_without_keys || self.find(Search::Existing(&condition.span), meter).await.is_some())
    }

    pub(crate) async fn survey(&self, search: Search<'_>, meter: &Meter) -> Survey {
        let subject = match search {
            Search::Existing(span) => Subject::Existing(span.clone()),
            Search::Breaking(condition) => Subject::Breaking(condition.clone()),
        };
        Survey { subject, revision: self.revision, first: self.find(search, meter).await.as_ref().map(to_bytes) }
    }

    /// Returns the first key that a search looks for.
    pub(super) async fn find(&self, search: Search<'_>, meter: &Meter) -> Option<ByteView> {
        let is_usable =
            |survey: &&Survey| survey.search() == search && (self.retained..=self.revision).contains(&survey.revision);
        let Some(survey) = self.surveys.iter().find(is_usable) else {
            return self.find_within(search.span(), search, meter).await;
        };

        let mut first = match &survey.first {
            Some(key) => self.find_within(&KeySpan::From(key.clone()), search, meter).await,
            None => None,
        };

        // A key before that of the survey can only be one that was put since.
        for key in self.keys_changed_after(survey.revision) {
            meter.charge(COPY + search.cost_of_comparison()).await;
            let is_earlier = search.span().contains(key) && first.as_ref().is_none_or(|first| key < first);
            if is_earlier && self.keys.get(key).is_some_and(|versions| self.is_found(search, key, versions)) {
                first = Some(key.clone());
            }
        }
        first
    }

    fn keys_changed_after(&self, revision: i64) -> impl Iterator<Item = &ByteView> + Send {
        let unnumbered = Vec::from_iter(self.deletions.iter().flat_map(|deletion| &deletion.later_puts));
        self.changes_from(Revision::first_of(revision + 1)).map(|(_, key)| key).chain(unnumbered)
    }

    async fn find_within(&self, part: &KeySpan, search: Search<'_>, meter: &Meter) -> Option<ByteView> {
        for (key, versions) in self.entries(part) {
            meter.charge(self.cost_of_look() + search.cost_of_comparison()).await;
            if !search.span().contains(key) {
                break;
            }
            if self.is_found(search, key, versions) {
                return Some(key.clone());
            }
        }
        None
    }

    fn is_found(&self, search: Search<'_>, key: &[u8], versions: &Versions) -> bool {
        let Some(KeyVersion { at, live: Some(live) }) = self.live_version(key, versions, i64::MAX) else {
            return false;
        };
        match search {
            Search::Existing(_) => true,
            Search::Breaking(condition) => !relates(live, at.main, condition),
        }
    }
}

fn relates(live: &LiveValue, mod_revision: i64, condition: &TxnCondition) -> bool {
    let ordering = match &condition.operand {
        Operand::Version(version) => live.version.cmp(version),
        Operand::Create(revision) => live.create_revision.cmp(revision),
        Operand::Mod(revision) => mod_revision.cmp(revision),
        Operand::Value(value) => live.value.cmp(value),
        Operand::Lease(lease) => live.lease.cmp(lease),
    };

    match condition.relation {
        Relation::Equal => ordering.is_eq(),
        Relation::NotEqual => ordering.is_ne(),
        Relation::Greater => ordering.is_gt(),
        Relation::Less => ordering.is_lt(),
    }
}
