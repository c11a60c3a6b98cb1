//! Images by name, from whichever of podman, docker and skopeo the machine has.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Result, bail};
use grudge_linux::programs::is_on_path;

use super::ImageName;
use crate::Installation;

const ADVICE: &str = "install it with: sudo apt-get install skopeo";

/// A program that keeps images. Both take the same arguments.
#[derive(Clone, Copy)]
pub(super) struct Engine(&'static str);

impl Engine {
    fn installed() -> impl Iterator<Item = Engine> {
        ["podman", "docker"].into_iter().filter(|program| is_on_path(program.as_ref())).map(Engine)
    }

    /// Returns the first engine that has an image of that name, with its id. A new build under the name has another.
    pub(super) fn having(name: &ImageName) -> Option<(Engine, String)> {
        Engine::installed().find_map(|engine| {
            let mut inspect = Command::new(engine.0);
            inspect.args(["image", "inspect", "--format", "{{.Id}}", &name.reference()]).stdin(Stdio::null());

            let output = inspect.output().ok().filter(|output| output.status.success())?;
            Some((engine, String::from_utf8_lossy(&output.stdout).trim().to_owned()))
        })
    }

    /// Writes one of its images into a folder, and returns the archive.
    pub(super) fn save(self, name: &ImageName, folder: &Path, installation: &Installation<'_>) -> Result<PathBuf> {
        let archive = folder.join("image.tar");
        let mut save = Command::new(self.0);
        save.args(["save", "--output"]).arg(&archive).arg(name.reference());

        installation.run(save, ADVICE)?;
        Ok(archive)
    }
}

/// Fetches an image from its registry into a folder, and returns its layout or archive.
pub(super) fn fetch(name: &ImageName, folder: &Path, installation: &Installation<'_>) -> Result<PathBuf> {
    // skopeo comes first, since it leaves no second copy of the image on the machine.
    if is_on_path("skopeo".as_ref()) {
        let mut copy = Command::new("skopeo");
        copy.current_dir(folder).arg("copy").arg(format!("docker://{}", name.reference())).arg("oci:fetched:image");

        installation.run(copy, ADVICE)?;
        return Ok(folder.join("fetched"));
    }

    let Some(engine) = Engine::installed().next() else {
        bail!("there is no such file, and none of skopeo, podman and docker is installed to fetch it ({ADVICE})");
    };

    let mut pull = Command::new(engine.0);
    pull.arg("pull").arg(name.reference());
    installation.run(pull, ADVICE)?;
    engine.save(name, folder, installation)
}
