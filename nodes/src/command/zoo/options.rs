//! `grudge node zab` with options alone.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use anyhow::Context;

use super::ZooServer;
use super::properties::Property;
use super::settings::{Key, ServiceSettings};
use crate::command::process::Process;
use crate::command::{NodeArgs, random_number, wall_ms};
use crate::protocols::zab;
use crate::replica::NodeId;
use crate::replica::address::HostPort;
use crate::storage::wal::{self, Wal};
use crate::stores::znode;

impl NodeArgs {
    /// Checks the settings of a ZooKeeper server.
    pub(in crate::command) fn check_zab(&self) -> anyhow::Result<()> {
        self.zab_settings()?.check_timeouts(self.znode_config(0).tick)
    }

    /// Describes the server that the options ask for.
    pub(in crate::command) fn zoo_server(&self) -> anyhow::Result<ZooServer> {
        let settings = self.zab_settings()?;
        let segments = settings.data_log_dir.clone().unwrap_or_else(|| self.data.clone());

        let process = Process { segments, ..self.process()? };
        if let Some(backup) = &self.kv.restore {
            restore(backup, &process).with_context(|| format!("cannot restore {}", backup.display()))?;
        }

        // The passwords of sessions follow from this seed, and `--seed` is no secret.
        let config = znode::ZkConfig { seed: random_number()?, ..self.znode_config(wall_ms()?) };
        Ok(ZooServer { process, config, settings, client: Some(self.client) })
    }

    /// Returns the configuration of a ZooKeeper server; `wall_ms` is the current time in milliseconds since 1970.
    #[must_use]
    pub fn znode_config(&self, wall_ms: i64) -> znode::ZkConfig {
        let id = NodeId(self.id);
        let peers = self.addresses().into_keys().collect();
        let mut zab = zab::ZabConfig {
            members: self.zab_members(),
            is_joining: self.join,
            cluster: self.cluster.clone(),
            bugs: self.bugs.clone(),
            ..zab::ZabConfig::new(id, peers)
        };
        if let Some(tick) = self.tick() {
            zab.tick = tick / 5;
        }

        let mut config = znode::ZkConfig::new(zab, wall_ms, self.own_seed());
        if let Some(transactions) = self.snapshot_after {
            config = config.snapshot_after(transactions);
        }

        let tick = self.tick().unwrap_or(config.tick);
        let config = znode::ZkConfig { tick, piece_bytes: self.snapshot_piece as usize, ..config };

        // `check` has reported a wrong setting.
        self.zab_settings().unwrap_or_default().configure(config)
    }

    fn zab_settings(&self) -> anyhow::Result<ServiceSettings> {
        let mut settings = ServiceSettings::default();
        for (name, value) in &self.settings {
            let key = settings.apply(&Property::given("--set", name, value))?;
            anyhow::ensure!(
                key == Key::Known,
                "--set {name}: zab has no such setting beside its options; see docs/zookeeper.md"
            );
        }
        Ok(settings)
    }

    fn zab_members(&self) -> zab::Members {
        let member = |((id, address), rank): ((NodeId, HostPort), u64)| {
            let is_voter = self.voters.is_none_or(|voters| rank < voters);
            let role = if is_voter { zab::MemberRole::Participant } else { zab::MemberRole::Observer };
            (id, zab::Member { role, ..zab::Member::at(address) })
        };
        zab::Members(self.advertised_addresses().into_iter().zip(0..).map(member).collect())
    }
}

/// Gives a member without a log that of a backup, which is a copy of any member's data directory.
fn restore(backup: &Path, process: &Process) -> anyhow::Result<()> {
    let (mut log, own) = Wal::open_apart(&process.data, &process.segments)?;
    if !own.records.is_empty() {
        tracing::warn!("--restore is ignored, since {} has data already", process.data.display());
        return Ok(());
    }

    anyhow::ensure!(wal::exists(backup), "it is no copy of a data directory of zab");

    // To open a log is to repair it, so a copy is opened.
    let copy = process.data.join("restoring");
    let _absent = fs::remove_dir_all(&copy);
    fs::create_dir(&copy)?;
    for entry in fs::read_dir(backup)? {
        let path = entry?.path();
        if let Some(name) = path.file_name().filter(|_| path.is_file()) {
            io::copy(&mut File::open(&path)?, &mut File::create(copy.join(name))?)?;
        }
    }

    let (_, stored) = Wal::open(&copy)?;
    fs::remove_dir_all(&copy)?;
    if stored.torn > 0 {
        tracing::warn!("the last {} bytes of the backup's log are torn or cut, and are left out", stored.torn);
    }
    Ok(log.rewrite(&zab::backup::restored_log(&stored, process.id))?)
}
