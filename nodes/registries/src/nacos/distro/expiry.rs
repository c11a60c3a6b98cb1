//! The end of instances whose heartbeats have stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::service::HttpResponse;

use super::Distro;
use crate::nacos::state::{Instance, InstanceChange, InstanceKey};

/// The interval at which a client is told to send heartbeats.
pub(in super::super) const BEAT_INTERVAL: BeatTime =
    BeatTime { metadata_key: "preserved.heart.beat.interval", default: Duration::from_secs(5) };
/// The silence after which an instance is unhealthy.
const UNHEALTHY_AFTER: BeatTime =
    BeatTime { metadata_key: "preserved.heart.beat.timeout", default: Duration::from_secs(15) };
/// The silence after which it is removed.
const REMOVED_AFTER: BeatTime =
    BeatTime { metadata_key: "preserved.ip.delete.timeout", default: Duration::from_secs(30) };

/// A time that an instance can set in its metadata, in milliseconds.
pub(in super::super) struct BeatTime {
    metadata_key: &'static str,
    pub default: Duration,
}

impl BeatTime {
    pub fn of(&self, instance: &Instance) -> Duration {
        let own = instance.metadata.get(self.metadata_key);
        own.and_then(|millis| millis.parse().ok()).map_or(self.default, Duration::from_millis)
    }
}

/// Refuses an instance whose times would be ignored.
pub(in super::super) fn check_times(instance: &Instance) -> Result<(), HttpResponse> {
    for BeatTime { metadata_key, .. } in [BEAT_INTERVAL, UNHEALTHY_AFTER, REMOVED_AFTER] {
        if instance.metadata.get(metadata_key).is_some_and(|millis| millis.parse::<u64>().is_err()) {
            return Err(HttpResponse::bad_request(format!("`{metadata_key}` must be a number of milliseconds")));
        }
    }

    Ok(())
}

impl Distro {
    pub fn note_beat(&mut self, key: InstanceKey) {
        self.beats.insert(key, self.clock.now());
    }

    /// Marks or removes the instances of this node's services whose heartbeats are overdue.
    ///
    /// Only the checksums tell the others. A member that wrongly takes itself for the owner gets no heartbeats, and
    /// must not be believed.
    pub(super) fn expire(&mut self, me: NodeId) {
        let now = self.clock.now();
        let mut beats = BTreeMap::new();
        let mut changes = Vec::new();

        for (service, instances) in self.services.0.iter().filter(|(service, _)| self.owner(service) == me) {
            for (address, instance) in instances {
                let key = InstanceKey { service: service.clone(), address: address.clone() };

                // Heartbeats went to the previous owner, so a new one gives each instance its whole time again.
                let beat = self.beats.get(&key).copied().unwrap_or(now);
                let silence = now - beat;

                if silence > REMOVED_AFTER.of(instance) {
                    changes.push((key.clone(), InstanceChange::Remove));
                } else if instance.healthy && silence > UNHEALTHY_AFTER.of(instance) {
                    changes.push((key.clone(), InstanceChange::SetHealthy(false)));
                }

                beats.insert(key, beat);
            }
        }

        self.beats = beats;
        for (key, change) in changes {
            self.services.change(&key.service, key.address, change);
        }
    }
}
