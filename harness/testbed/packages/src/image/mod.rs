//! Container images, unpacked into the cache. No engine runs them.
//!
//! The cache has a folder for each image, under the digest of its configuration, and a small file for each name, which
//! says what image the name stood for. A file that has not changed since is not read again.

mod engine;
mod layer;
mod manifest;
mod name;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use engine::Engine;
use grudge_linux::{kernel, rooted, sandbox};
use grudge_store::json;
pub use manifest::HealthCheck;
use manifest::{ImageConfig, LISTS, Manifest};
pub use name::ImageName;
use serde::{Deserialize, Serialize};

use super::{Installation, MARK, cache, lock};

/// An image in the cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnpackedImage {
    /// The digest of its configuration, which engines call its id.
    pub id: String,
    pub config: ImageConfig,
    /// The state of its file or engine when it was read.
    stamp: String,
}

impl UnpackedImage {
    fn folder(&self) -> PathBuf {
        cache::root().join("images").join(&self.id)
    }

    /// Returns the folder with its files.
    pub fn root(&self) -> PathBuf {
        self.folder().join("root")
    }

    /// Returns its volumes that are folders below the root.
    pub fn volumes(&self) -> impl Iterator<Item = PathBuf> {
        let is_file = |path: &Path| rooted::resolve(&self.root(), path).is_ok_and(|place| place.is_file());
        let paths = self.config.volumes.iter().flatten().map(|(path, _)| Path::new("/").join(path));
        paths.filter(move |path| path.file_name().is_some() && !is_file(path))
    }

    fn is_complete(&self) -> bool {
        self.folder().join(MARK).exists()
    }
}

/// The place from which an image is read.
enum Origin {
    /// A layout or an archive.
    Path(PathBuf),
    /// An engine that has it already, under this id.
    Engine(Engine, String),
    Registry,
}

impl ImageName {
    /// Returns the image for which the name stood when it was last installed.
    pub fn unpacked(&self) -> Option<UnpackedImage> {
        let record = fs::read(cache::beside(&self.place(), "json")).ok()?;
        serde_json::from_slice(&record).ok().filter(UnpackedImage::is_complete)
    }

    /// Unpacks the image, unless the cache has it. Starts no thread, so a sandbox can be entered afterwards.
    pub fn install(&self) -> Result<UnpackedImage> {
        // An engine may not work in the sandbox, and was asked before that was entered.
        if let Some(image) = self.unpacked().filter(|_| sandbox::is_entered()) {
            return Ok(image);
        }

        let origin = self.origin();
        let stamp = origin.stamp()?;
        let place = self.place();
        let _lock = lock(&place)?;
        match self.unpacked() {
            Some(image) if image.stamp == stamp => return Ok(image),
            // The engine may only be down, and the registry may have a stranger's image under the same name.
            Some(image) if matches!(origin, Origin::Registry) => {
                tracing::warn!("no engine has the image {self} now; the one that was taken from it earlier is used");
                return Ok(image);
            }
            _ => {}
        }

        let installation = Installation::begin(&format!("the image {self}"), &place);
        let layout = self.layout(origin, &installation)?;
        let manifest = Manifest::choose(&layout, self.path().and(self.tag()))?;

        let image = UnpackedImage { id: manifest.id.clone(), config: manifest.config.clone(), stamp };
        unpack(&manifest, &image)?;

        // Readers take no lock, so the record is replaced at once.
        let record = cache::beside(&place, "json");
        let new_record = cache::beside(&place, "new");
        let written =
            fs::write(&new_record, json::compact(&image)?.into_bytes()).and_then(|()| fs::rename(new_record, &record));
        written.with_context(|| cache::unwritable(&record))?;
        Ok(image)
    }

    /// Returns true if it can only be installed from a registry.
    pub fn needs_registry(&self) -> bool {
        self.unpacked().is_none() && matches!(self.origin(), Origin::Registry)
    }

    /// Returns the tags in its layout or archive; none if it has no such file.
    pub(crate) fn tags(&self) -> BTreeSet<String> {
        let Some(path) = self.path() else { return BTreeSet::new() };
        if path.is_dir() {
            return manifest::tags(path).unwrap_or_default();
        }

        let of_archive = || {
            let folder = tempfile::tempdir()?;
            layer::unpack_archive(path, folder.path(), |name| LISTS.iter().any(|list| name == Path::new(list)))?;
            manifest::tags(folder.path())
        };
        of_archive().unwrap_or_default()
    }

    /// Returns the path in the cache, without an extension, of the files that belong to the name.
    fn place(&self) -> PathBuf {
        let text = self.to_string();
        cache::folder("image-names", text.rsplit('/').next().unwrap_or_default(), text.as_bytes())
    }

    fn origin(&self) -> Origin {
        match self.path() {
            Some(path) => Origin::Path(path.to_owned()),
            None => Engine::having(self).map_or(Origin::Registry, |(engine, id)| Origin::Engine(engine, id)),
        }
    }

    /// Returns a folder with the image's manifests and layers.
    fn layout(&self, origin: Origin, installation: &Installation<'_>) -> Result<PathBuf> {
        let downloads = installation.downloads()?;
        let path = match origin {
            Origin::Path(path) => path,
            Origin::Engine(engine, _) => engine.save(self, &downloads, installation)?,
            Origin::Registry => engine::fetch(self, &downloads, installation)?,
        };
        if path.is_dir() {
            return Ok(path);
        }

        let layout = downloads.join("layout");
        layer::unpack_archive(&path, &layout, |_| true).with_context(|| {
            format!("cannot unpack {}, which must be a tar archive such as `docker save` writes", path.display())
        })?;
        Ok(layout)
    }
}

impl Origin {
    /// Returns a text that changes whenever the image may have changed.
    fn stamp(&self) -> Result<String> {
        match self {
            Origin::Path(path) => {
                let of_path = file_stamp(path).with_context(|| format!("cannot read {}", path.display()))?;
                let of_lists = LISTS.iter().flat_map(|list| file_stamp(&path.join(list)));
                Ok([of_path].into_iter().chain(of_lists).collect())
            }
            Origin::Engine(_, id) => Ok(id.clone()),
            // As with an engine, an image that was fetched once is not fetched again.
            Origin::Registry => Ok(String::new()),
        }
    }
}

fn file_stamp(path: &Path) -> io::Result<String> {
    let file = fs::metadata(path)?;
    Ok(format!("{} {} {}.{};", file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

/// Applies the layers of an image to its folder, unless that is complete.
fn unpack(manifest: &Manifest, image: &UnpackedImage) -> Result<()> {
    let folder = image.folder();
    let _lock = lock(&folder)?;
    if image.is_complete() {
        return Ok(());
    }

    // Other users must not reach the image's setuid programs.
    cache::remove(&folder)?;
    let created = DirBuilder::new().mode(0o700).create(&folder).and_then(|()| layer::create_folders(&image.root()));
    created.with_context(|| cache::unwritable(&folder))?;

    let applied = apply_layers(manifest, &image.root());
    if applied.is_err() {
        cache::remove(&folder)?;
    }
    applied?;

    // After a loss of power, the mark must not stand for files that are empty.
    kernel::syncfs(File::open(&folder)?)?;
    fs::write(folder.join(MARK), "").with_context(|| cache::unwritable(&folder))
}

fn apply_layers(manifest: &Manifest, root: &Path) -> Result<()> {
    for (layer, number) in manifest.layers.iter().zip(1..) {
        let apply = || layer::apply(&rooted::resolve(&manifest.layout, &layer.file)?, root);
        let found = apply().with_context(|| format!("cannot unpack its layer {number}, {}", layer.file.display()))?;
        ensure!(found == layer.digest, "its layer {number} is damaged: the digest is {found}, not {}", layer.digest);
    }
    Ok(())
}
