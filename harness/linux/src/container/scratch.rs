//! The folder in memory that the machines of a cluster's nodes are built from.

use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::Machine;
use super::files::{HOSTS, bind, detach};
use crate::kernel::mount::{MsFlags, mount};
use crate::sandbox;

/// A folder in memory with a folder for each node. Removed when dropped.
#[derive(Debug)]
pub struct Scratch {
    folder: PathBuf,
    /// Set while a file in it covers the sandbox's `/etc/hosts`.
    covers_hosts: bool,
}

impl Scratch {
    /// Creates the folder and mounts a tmpfs there, which is visible in the sandbox only. A bare harness has the
    /// folder itself.
    pub fn new(folder: PathBuf) -> io::Result<Scratch> {
        fs::create_dir_all(&folder)?;
        if !sandbox::is_bare() {
            mount(Some("tmpfs"), &folder, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, Some("mode=755"))?;
        }
        Ok(Scratch { folder, covers_hosts: false })
    }

    /// Describes the machine of the node with this name and folder. It has the names of the real one.
    pub fn machine(&self, name: &str, home: &Path) -> io::Result<Machine> {
        let scratch = self.folder.join(name);
        fs::create_dir(&scratch)?;
        Ok(Machine {
            name: None,
            home: home.to_owned(),
            scratch,
            hosts: None,
            has_disk_layer: false,
            allows_snapshots: false,
            project: Vec::new(),
        })
    }

    /// Lets all processes of the sandbox resolve the names of these nodes: a node may send clients to another by name.
    pub fn publish_names(&mut self, nodes: &[(String, IpAddr)]) -> io::Result<()> {
        // Outside a sandbox, the mount would change the names of the whole machine.
        if sandbox::is_entered() {
            let of_clients = self.folder.join("hosts-of-clients");
            fs::write(&of_clients, [host_lines(nodes).into_bytes(), fs::read(HOSTS)?].concat())?;
            bind(&of_clients, Path::new(HOSTS))?;
            self.covers_hosts = true;
        }
        Ok(())
    }
}

/// Formats names as lines of hosts(5).
fn host_lines(names: &[(String, IpAddr)]) -> String {
    names.iter().map(|(name, address)| format!("{address} {name}\n")).collect()
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if self.covers_hosts {
            detach(Path::new(HOSTS));
        }

        detach(&self.folder);
        let removed = if sandbox::is_bare() { fs::remove_dir_all(&self.folder) } else { fs::remove_dir(&self.folder) };
        if let Err(error) = removed {
            tracing::debug!("cannot remove {}: {error}", self.folder.display());
        }
    }
}

impl Machine {
    /// Gives it a host name of its own, and the only other names that it resolves.
    pub fn set_names(&mut self, own: String, known: &[(String, IpAddr)]) -> io::Result<()> {
        let hosts = self.scratch.join("hosts");
        fs::write(&hosts, format!("127.0.0.1 localhost\n{}", host_lines(known)))?;

        self.name = Some(own);
        self.hosts = Some(hosts);
        Ok(())
    }

    /// Returns the folder at which the disk layer shows the node's folder.
    pub fn disk(&self) -> PathBuf {
        self.scratch.join("disk")
    }

    /// Returns the node's folder as the node has it: through the disk layer, if there is one.
    pub fn own_folder(&self) -> PathBuf {
        if self.has_disk_layer { self.disk() } else { self.home.clone() }
    }

    /// Returns the folder of all files that the node keeps in memory.
    pub(super) fn memory(&self) -> PathBuf {
        self.scratch.join("memory")
    }

    /// Returns the node's own copy of the file of hosts, if it has one.
    pub(super) fn own_hosts(&self) -> io::Result<Option<PathBuf>> {
        let Some(hosts) = &self.hosts else { return Ok(None) };
        let own = self.memory().join("hosts");
        if !own.exists() {
            fs::copy(hosts, &own)?;
        }
        Ok(Some(own))
    }

    /// Deletes the files that the node keeps in memory, as a loss of power does. None of its processes may be left.
    pub fn forget(&self) -> io::Result<()> {
        match fs::remove_dir_all(self.memory()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}
