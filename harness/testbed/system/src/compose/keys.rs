//! The keys that the translation has left over. Those without which an application still does its work are named, and
//! all others refused.

use std::collections::BTreeSet;

use grudge_store::bundled::{did_you_mean, similar};

use super::tree::Node;
use crate::secrets::Secrets;

/// The keys that have no effect, after the table in which they stand.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    ("", "version"),
    // Descriptions, and the engine's own business.
    ("service", "annotations attach develop init isolation label_file labels logging platform pull_policy runtime"),
    ("service", "pull_refresh_after stdin_open stop_grace_period stop_signal tty"),
    // Limits of resources.
    ("service", "blkio_config cgroup cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period"),
    ("service", "cpu_rt_runtime cpu_shares cpus cpuset mem_limit mem_reservation mem_swappiness memswap_limit"),
    ("service", "oom_kill_disable oom_score_adj pids_limit shm_size storage_opt sysctls ulimits"),
    // Privileges.
    ("service", "cap_add cap_drop device_cgroup_rules group_add privileged read_only security_opt userns_mode"),
    // Nothing outside the cluster can be reached.
    ("service", "dns dns_opt dns_search domainname extra_hosts mac_address"),
    ("deploy", "endpoint_mode labels mode placement resources rollback_config update_config"),
    ("restart_policy", "delay max_attempts window"),
    ("ports", "app_protocol host_ip mode name published"),
    ("depends_on", "restart"),
    ("healthcheck", "interval retries start_interval start_period timeout"),
    ("networks", "attachable driver driver_opts enable_ipv4 enable_ipv6 external gw_priority interface_name internal"),
    ("networks", "ipam labels mac_address name priority"),
    ("volumes", "bind consistency driver driver_opts external labels tmpfs"),
    ("volume", "labels nocopy"),
    ("configs", "gid labels mode name uid"),
    ("secrets", "gid labels mode name uid"),
];

/// The keys that cannot be honoured, with the reason.
const REFUSED: &[(&str, &str)] = &[
    ("network_mode ipc pid uts", "each node has namespaces of its own, so that faults can separate it from the others"),
    ("volumes_from", "only volumes with a name can be shared"),
    ("ipv4_address ipv6_address link_local_ips", "Grudge chooses the addresses; use the names of services"),
    ("devices gpus", "nodes get no devices of their own"),
    ("post_start pre_start pre_stop", "Grudge runs no hooks; put the command into a service that others wait for"),
    ("credential_spec external external_links models provider use_api_socket", "it needs a container engine"),
];

/// What is noticed while a file is read.
#[derive(Default)]
pub(super) struct Notes {
    pub without_effect: BTreeSet<String>,
    pub unset_variables: BTreeSet<String>,
    pub sentences: Vec<String>,
    /// The values that must be hidden wherever they have ended up.
    pub secrets: Secrets,
}

impl Notes {
    /// Notes or refuses all keys that are left in a table of that kind.
    pub(super) fn finish(&mut self, table: &str, rest: &Node) -> Result<(), String> {
        for (key, node) in rest.entries()?.iter().filter(|(key, _)| !key.starts_with("x-")) {
            let lists_it = |keys: &str| keys.split(' ').any(|listed| listed == key);

            if WITHOUT_EFFECT.iter().any(|(kind, keys)| *kind == table && lists_it(keys)) {
                let name = if ["", "service"].contains(&table) { key.clone() } else { format!("{table}.{key}") };
                self.without_effect.insert(name);
                continue;
            }

            return Err(node.error(match REFUSED.iter().find(|(keys, _)| lists_it(keys)) {
                Some((_, why)) => format!("`{key}` cannot be honoured: {why}. {}", advice(key)),
                None => format!("unknown key `{key}`{}", alternatives(key, rest)),
            }));
        }
        Ok(())
    }

    pub(super) fn into_sentences(mut self) -> Vec<String> {
        let lists = [
            ("these variables are not set, and count as empty", self.unset_variables),
            ("these keys of Compose have no effect here", self.without_effect),
        ];
        for (sentence, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
            self.sentences.push(format!("{sentence}: {}", Vec::from_iter(names).join(", ")));
        }
        self.sentences
    }
}

/// Suggests what an unknown key of this table may have been meant to be.
fn alternatives(key: &str, table: &Node) -> String {
    let unused = BTreeSet::from_iter(table.absent_keys.iter().map(String::as_str));

    if key == "replicas" && unused.contains("deploy") {
        return "; it belongs under `deploy`".to_owned();
    }

    let near = similar(key, unused.iter().copied());
    if !near.is_empty() || unused.is_empty() {
        return did_you_mean(&near);
    }
    format!("; further keys that have an effect here are {}", Vec::from_iter(unused).join(", "))
}

/// Says how to do without a key, and leave the Compose file as it is.
pub(super) fn advice(key: &str) -> String {
    format!("To test without it, give `{key}` the tag `!reset` or `!override` in NAME.grudge.yaml beside NAME.yaml")
}
