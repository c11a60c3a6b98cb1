//! Reads of spans.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{KeyVersion, Mvcc};
use crate::kv::api::{Error, KvPair, KvRangeRequest, KvRangeResponse, Projection, SortDirection, SortField};
use crate::kv::work::{BYTES_PER_LOOK, COPY, Meter};

/// The place of a pair in a response.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'a> {
    field: Field<'a>,
    /// Pairs with equal fields come in the order of their keys, in either direction.
    tie: i64,
}

/// The field by which a pair is sorted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Field<'a> {
    Number(i64),
    Value(&'a Bytes),
}

impl Mvcc {
    /// Reads keys.
    pub(crate) async fn range(&self, request: &KvRangeRequest, meter: &Meter) -> Result<KvRangeResponse, Error> {
        self.check_revision(request.revision)?;

        let revision = if request.revision > 0 { request.revision } else { i64::MAX };
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let descends = request.order == SortDirection::Descend;
        let is_in_key_order = request.target == SortField::Key && !descends;

        // Unlike a list, a tree is sorted a little at a time, and need not hold more than the limit.
        let mut chosen = BTreeMap::new();
        let mut response = KvRangeResponse::default();
        for (key, versions) in self.entries(&request.span) {
            meter.charge(self.cost_of_look()).await;
            let Some(version @ KeyVersion { at, live: Some(live) }) = self.live_version(key, versions, revision) else {
                continue;
            };

            // The count ignores both the limit and the filter, as in etcd.
            response.count += 1;
            let only_counts = request.projection == Projection::CountOnly || (is_in_key_order && response.more);
            if only_counts || !request.filter.admits_revisions(live.create_revision, at.main) {
                continue;
            }

            let field = match request.target {
                SortField::Key => Field::Number(response.count),
                SortField::Version => Field::Number(live.version),
                SortField::Create => Field::Number(live.create_revision),
                SortField::Mod => Field::Number(at.main),
                SortField::Value => Field::Value(&live.value),
            };
            let compared = if request.target == SortField::Value { live.value.len() } else { 0 };
            meter.charge(COPY * (1 + compared / BYTES_PER_LOOK)).await;

            chosen.insert(Rank { field, tie: if descends { -response.count } else { response.count } }, (key, version));
            if chosen.len() > limit {
                response.more = true;
                let _ = if descends { chosen.pop_first() } else { chosen.pop_last() };
            }
        }

        response.kvs.reserve_exact(chosen.len());
        let mut chosen = chosen.into_values();
        while let Some((key, version)) = if descends { chosen.next_back() } else { chosen.next() } {
            meter.charge(COPY).await;
            let pair = version.key_value(key).expect("it is no tombstone");
            let has_value = request.projection == Projection::Full;
            response.kvs.push(if has_value { pair } else { KvPair { value: Bytes::new(), ..pair } });
        }
        Ok(response)
    }
}
