//! Damage to files that match a pattern, on nodes that are up or down. The disk layer makes it.
//!
//! A random offset prefers bytes that are not zero.

use std::fmt;

use async_trait::async_trait;
use grudge_linux::disk::{DamageOrder, FileChange, FileChoice, FileDamage, FilePattern};
#[cfg(feature = "schema")]
use grudge_store::schema;
use grudge_system::System;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::process::NodeProcess;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Harm, Injection, Site, weighted};
use crate::fault::kinds::disk::disk_of;
use crate::fault::recovery::Recovery;
use crate::fault::targets::{Resolved, Selector};
use crate::fault::{ChangedFile, Evidence, FaultError, Preparation, Receipt, Targets};

/// The name of these faults in errors.
const FAULT: &str = "file";

/// Files of these nodes are damaged, and stay so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FileFault {
    /// The nodes.
    pub targets: Targets,
    /// The files; all in the data folder if absent.
    #[serde(default = "all_data")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub pattern: FilePattern,
    /// The choice among them.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "schema::Words<FileChoice>"))]
    pub which: FileChoice,
    /// The damage.
    #[cfg_attr(feature = "schema", schemars(with = "schema::Words<FileDamage>"))]
    pub damage: FileDamage,
    /// The byte at which a file is flipped or cut, from its end if negative; a random one if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
}

fn all_data() -> FilePattern {
    FilePattern::known("{data}/**")
}

impl Definition for FileFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        must_be_named: true,
        hits_dead_nodes: true,
        preparation: Some(Preparation::DiskLayer),
        missing: || doctor::missing(doctor::fuse),
        ..About::new(FAULT, "Flip a bit of a file, truncate or remove it, or put an older copy back", (170, 110, 20))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> FileFault {
        let kinds =
            [(2, FileDamage::Flip), (2, FileDamage::Truncate), (1, FileDamage::Remove), (1, FileDamage::Restore)];
        FileFault { targets, pattern: all_data(), which: FileChoice::One, damage: weighted(&kinds, rng), offset: None }
    }

    /// Reads targets, and after another colon a pattern: `one:*.wal`.
    fn parse(text: &str, rng: &mut ChaCha8Rng) -> Result<FileFault, String> {
        let Some((targets, pattern)) = text.split_once(':') else {
            return Ok(FileFault::draw(Selector::parse(text)?, rng));
        };
        Ok(FileFault { pattern: pattern.to_owned().try_into()?, ..FileFault::draw(Selector::parse(targets)?, rng) })
    }

    fn selection(&self) -> String {
        if self.pattern == all_data() { self.targets.to_string() } else { format!("{}:{}", self.targets, self.pattern) }
    }

    fn redraw(&self, rng: &mut ChaCha8Rng) -> FileFault {
        FileFault { pattern: self.pattern.clone(), ..FileFault::draw(self.targets.clone(), rng) }
    }

    /// Draws single nodes, since no system keeps data of which all copies are damaged.
    fn likely_targets() -> Vec<(u32, Targets)> {
        vec![(1, Targets::Leader), (1, Targets::One)]
    }

    fn check(&self) -> Result<(), &'static str> {
        match (self.damage, self.offset) {
            (FileDamage::Remove | FileDamage::Restore, Some(_)) => Err("only `flip` and `truncate` have an `offset`"),
            _ => Ok(()),
        }
    }

    fn harm(&self, _: &System) -> Harm {
        Harm::Lasting
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {} {}", self.damage, self.pattern)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let damaged = DamagedFiles { id: site.id, nodes: hit.nodes().to_vec() };
        Injection::whole(self.damage(hit.nodes(), site).await.map(|receipt| (damaged, receipt)))
    }
}

impl FileFault {
    /// Damages the files of those nodes that have any that match.
    async fn damage(&self, nodes: &[usize], site: &mut Site<'_>) -> Result<Receipt, FaultError> {
        let FileFault { ref pattern, which, damage, offset, .. } = *self;
        let mut files = Vec::new();
        for node in nodes {
            let process = &site.state.processes[*node];
            let is_node_up = process.ended().is_none();
            let order =
                DamageOrder { pattern: pattern.clone(), which, damage, offset, seed: site.rng.next_u64(), is_node_up };
            let changes = disk_of(process, FAULT)?.damage(site.id, order).await;
            let changes = changes.map_err(|error| FaultError::failed(FAULT, error))?;

            // A copy does no harm until it is put back.
            if damage != FileDamage::Restore {
                excuse(process, &changes);
            }
            files.extend(of_node(process, changes));
        }

        if files.is_empty() {
            let condition = match damage {
                FileDamage::Flip | FileDamage::Truncate => " and has such a byte",
                FileDamage::Remove => "; outside a node's folder, files are removed only while it is down",
                FileDamage::Restore => "",
            };
            let names = site.state.joined_names(nodes);
            return Err(FaultError::Inapplicable(format!("no file of {names} matches `{pattern}`{condition}")));
        }

        let mut names: Vec<String> = files.iter().map(|file| file.node.clone()).collect();
        names.dedup();
        Ok(Receipt::new(names, Evidence::Files(files)))
    }
}

/// Notes that a node may refuse to go on with these files, which is no defect.
fn excuse(process: &NodeProcess, changes: &[FileChange]) {
    if let Some(first) = changes.first() {
        process.excuses().add_damage(format!("its file {} was damaged", first.file.display()));
    }
}

fn of_node(process: &NodeProcess, changes: Vec<FileChange>) -> impl Iterator<Item = ChangedFile> {
    changes.into_iter().map(|change| ChangedFile { node: process.node.name.clone(), change })
}

/// The nodes of a fault, whose disks keep its older copies under its number.
struct DamagedFiles {
    id: u64,
    nodes: Vec<usize>,
}

#[async_trait]
impl ActiveFault for DamagedFiles {
    /// Puts the older copies back, if there are any.
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let mut files = Vec::new();
        for node in &self.nodes {
            let process = &state.processes[*node];
            let changes = disk_of(process, FAULT)?.restore(self.id).await;
            let changes = changes.map_err(|error| FaultError::failed(FAULT, error))?;

            excuse(process, &changes);
            files.extend(of_node(process, changes));
        }
        Ok(Receipt::new(state.names_of(&self.nodes), Evidence::Files(files)).into())
    }

    fn delays_restarts(&self) -> bool {
        false
    }
}
