//! The metrics of a member in Prometheus' text format, under the names that etcd gives them.

use std::fmt::Write;

use grudge_nodes_raft::kv::api::KvStatus;

use crate::api::etcdserverpb::ResponseHeader;
use crate::service::ETCD_VERSION;

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

struct Metrics(String);

impl Metrics {
    /// Adds a metric, whose name may have labels.
    fn add(&mut self, kind: &str, labelled: &str, help: &str, value: impl std::fmt::Display) {
        let name = labelled.split('{').next().unwrap_or(labelled);
        writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}\n{labelled} {value}").expect("a string grows");
    }

    fn gauge(&mut self, labelled: &str, help: &str, value: impl std::fmt::Display) {
        self.add("gauge", labelled, help, value);
    }
}

pub(super) fn render(header: ResponseHeader, status: &KvStatus) -> String {
    let mut all = Metrics(String::new());
    all.gauge(&format!("etcd_server_id{{server_id=\"{:x}\"}}", header.member_id), "The id of this member.", 1);
    all.gauge(&format!("etcd_server_version{{server_version=\"{ETCD_VERSION}\"}}"), "The version of the API.", 1);

    all.gauge("etcd_server_has_leader", "1 if this member knows a leader.", u8::from(status.leader.is_some()));
    all.gauge("etcd_server_is_leader", "1 if this member leads.", u8::from(status.is_leader));
    all.gauge("etcd_server_is_learner", "1 if this member has no vote.", u8::from(status.is_learner));
    all.add("counter", "etcd_server_leader_changes_seen_total", "The leaders since its start.", status.leaders_seen);

    all.gauge("etcd_server_proposals_committed_total", "The last committed index.", status.commit_index);
    all.gauge("etcd_server_proposals_applied_total", "The last applied index.", status.applied_index);
    all.gauge("etcd_server_proposals_pending", "The proposals without an answer.", status.pending);

    all.gauge("etcd_mvcc_db_total_size_in_bytes", "The estimated memory of the store.", status.size);
    all.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "The estimated memory of the store.", status.size);
    all.gauge("etcd_debugging_mvcc_keys_total", "The keys that have a version.", status.keys);
    all.gauge("etcd_debugging_mvcc_current_revision", "The revision of the store.", status.revision);
    all.gauge("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction.", status.compacted);
    all.gauge("etcd_debugging_mvcc_watcher_total", "The watches at this member.", status.watches);
    all.0
}
