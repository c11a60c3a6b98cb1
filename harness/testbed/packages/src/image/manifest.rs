//! The JSON files of an image: those of an [OCI layout], and the `manifest.json` of `docker save`.
//!
//! [OCI layout]: https://github.com/opencontainers/image-spec/blob/main/image-layout.md

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use grudge_console::names::distinct;
use grudge_linux::rooted;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::cache;
use crate::processor::Processor;

const DOCKER_LIST: &str = "manifest.json";
const OCI_LIST: &str = "index.json";

/// The files that list the images of a layout.
pub(super) const LISTS: [&str; 2] = [DOCKER_LIST, OCI_LIST];

/// The annotations that name an image of a layout.
const NAME_ANNOTATIONS: [&str; 2] = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];

/// The largest JSON file, as in registries.
const MAX_JSON_BYTES: u64 = 4 << 20;

/// The most indexes on the way to a manifest.
const MAX_DEPTH: usize = 4;

/// The name that images have for the processor of this machine.
const ARCHITECTURE: &str = match Processor::THIS {
    Processor::X86_64 => "amd64",
    Processor::Aarch64 => "arm64",
};

/// Its variants, from the baseline on.
const VARIANTS: &[&str] = match Processor::THIS {
    Processor::X86_64 => &["", "v1", "v2", "v3", "v4"],
    Processor::Aarch64 => &["", "v8", "v9"],
};

/// The media types of an image's configuration, which a descriptor may repeat as its type of artifact.
const CONFIG_TYPES: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

/// The way in which an image wants to be run. Any key may be missing or `null`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ImageConfig {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    /// Variables, each as `NAME=VALUE`.
    pub env: Option<Vec<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    /// The keys are paths.
    pub volumes: Option<BTreeMap<String, Value>>,
    /// The keys are ports, such as `80/tcp`.
    pub exposed_ports: Option<BTreeMap<String, Value>>,
    pub healthcheck: Option<HealthCheck>,
}

/// The command by which an image tells that it serves.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct HealthCheck {
    /// `NONE`, `CMD` with a command line, or `CMD-SHELL` with a script.
    pub test: Option<Vec<String>>,
}

impl HealthCheck {
    /// Returns its command line, which is empty if the check is switched off; none if it has no known form.
    pub fn command(&self) -> Option<Vec<String>> {
        let (form, rest) = self.test.as_ref()?.split_first()?;
        match form.as_str() {
            "NONE" => Some(Vec::new()),
            "CMD" => Some(rest.to_vec()),
            "CMD-SHELL" => Some([&["/bin/sh".to_owned(), "-c".to_owned()], rest].concat()),
            _ => None,
        }
    }
}

impl ImageConfig {
    /// Returns the ports of TCP that it exposes.
    pub fn ports(&self) -> Vec<u16> {
        self.exposed_ports.iter().flatten().flat_map(|(port, _)| port.trim_end_matches("/tcp").parse()).collect()
    }
}

/// One image of a layout.
pub(super) struct Manifest {
    pub layout: PathBuf,
    pub id: String,
    pub config: ImageConfig,
    /// Its layers, the lowest first.
    pub layers: Vec<Layer>,
}

pub(super) struct Layer {
    /// Its path in the layout.
    pub file: PathBuf,
    /// The digest of its content without compression.
    pub digest: String,
}

#[derive(Deserialize)]
struct ConfigFile {
    #[serde(flatten)]
    platform: Platform,
    config: Option<ImageConfig>,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Platform {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    variant: Option<String>,
}

/// An entry of the list of `docker save`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerEntry {
    config: PathBuf,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<PathBuf>>,
}

/// An index, which has `manifests`, or a manifest, which has the rest.
#[derive(Deserialize)]
struct OciFile {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    digest: String,
    artifact_type: Option<String>,
    platform: Option<Platform>,
    annotations: Option<BTreeMap<String, String>>,
}

/// An entry of either list.
enum Listed {
    Docker(DockerEntry),
    Oci(Descriptor),
}

impl Platform {
    fn fits(&self) -> bool {
        ["", "linux"].contains(&self.os.as_str()) && ["", ARCHITECTURE].contains(&self.architecture.as_str())
    }
}

impl Descriptor {
    fn file(&self) -> PathBuf {
        Path::new("blobs").join(self.digest.replacen(':', "/", 1))
    }

    /// Returns true for an image that this machine can run, and false for a signature or an attestation.
    fn fits(&self) -> bool {
        let is_image = self.artifact_type.as_deref().is_none_or(|kind| CONFIG_TYPES.contains(&kind));
        let is_reference = self.annotations.iter().any(|all| all.contains_key("vnd.docker.reference.type"));
        is_image && !is_reference && self.platform.as_ref().is_none_or(Platform::fits)
    }

    /// Ranks its variant by what that demands of the processor. An unknown one comes last.
    fn demands(&self) -> usize {
        let variant = self.platform.as_ref().and_then(|platform| platform.variant.as_deref()).unwrap_or_default();
        VARIANTS.iter().position(|known| *known == variant).unwrap_or(VARIANTS.len())
    }
}

impl Listed {
    /// Returns its names, each a tag or a whole reference.
    fn names(&self) -> Vec<&str> {
        match self {
            Listed::Docker(entry) => entry.repo_tags.iter().flatten().map(String::as_str).collect(),
            Listed::Oci(descriptor) => {
                let names = NAME_ANNOTATIONS.iter().filter_map(|key| descriptor.annotations.as_ref()?.get(*key));
                names.map(String::as_str).collect()
            }
        }
    }

    /// Returns true if one of its names is `wanted`, or ends with it: `1.2` and `db:1.2` fit `localhost/db:1.2`.
    fn is_named(&self, wanted: &str) -> bool {
        let mut beginnings = self.names().into_iter().filter_map(|name| name.strip_suffix(wanted));
        beginnings.any(|beginning| beginning.is_empty() || beginning.ends_with([':', '/']))
    }

    /// Returns the files of its configuration and its layers.
    fn files(self, layout: &Path) -> Result<(PathBuf, Vec<PathBuf>)> {
        let mut descriptor = match self {
            Listed::Docker(entry) => return Ok((entry.config, entry.layers.unwrap_or_default())),
            Listed::Oci(descriptor) => descriptor,
        };

        for _ in 0..=MAX_DEPTH {
            let OciFile { manifests, config, layers } = parse(layout, &descriptor.file())?;
            if let Some(config) = config {
                return Ok((config.file(), layers.iter().flatten().map(Descriptor::file).collect()));
            }

            let fitting = manifests.into_iter().flatten().filter(Descriptor::fits).min_by_key(Descriptor::demands);
            descriptor = fitting.with_context(|| format!("it has no variant for linux/{ARCHITECTURE}"))?;
        }
        bail!("its indexes are nested more than {MAX_DEPTH} deep")
    }
}

impl Manifest {
    /// Reads the image of a layout that has this tag, or else its only one.
    pub(super) fn choose(layout: &Path, tag: Option<&str>) -> Result<Manifest> {
        let (config_file, files) = chosen(list(layout)?, tag)?.files(layout)?;
        let id = cache::hexadecimal(&Sha256::digest(read(layout, &config_file)?));
        let named = config_file.file_stem().and_then(|stem| stem.to_str()).filter(|stem| stem.len() == id.len());
        ensure!(named.is_none_or(|named| named == id), "its configuration is damaged: the digest is sha256:{id}");

        let ConfigFile { platform, config, rootfs } = parse(layout, &config_file)?;

        let Platform { os, architecture, .. } = &platform;
        ensure!(platform.fits(), "it is for {os}/{architecture}, and this machine needs linux/{ARCHITECTURE}");

        let digests = rootfs.diff_ids.unwrap_or_default();
        ensure!(digests.len() == files.len(), "it has {} layers, and digests for {}", files.len(), digests.len());

        let layers = files.into_iter().zip(digests).map(|(file, digest)| Layer { file, digest }).collect();
        Ok(Manifest { layout: layout.to_owned(), id, config: config.unwrap_or_default(), layers })
    }
}

fn chosen(mut images: Vec<Listed>, tag: Option<&str>) -> Result<Listed> {
    let names = distinct(images.iter().flat_map(Listed::names).collect());
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    ensure!(!images.is_empty(), "it has no image for linux/{ARCHITECTURE}");

    if tag.is_some() || images.len() > 1 {
        images.retain(|image| image.is_named(tag.unwrap_or("latest")));
    }

    match (images.len(), tag) {
        (1, _) => Ok(images.remove(0)),
        (0, Some(tag)) => bail!("it has no tag `{tag}`; its names are {names}"),
        _ => bail!("it has several images: choose one by a colon and its name after the path; the names are {names}"),
    }
}

/// Returns the tags of a layout's images.
pub(super) fn tags(layout: &Path) -> Result<BTreeSet<String>> {
    let images = list(layout)?;
    let names = images.iter().flat_map(Listed::names);
    Ok(names.filter_map(|name| name.rsplit(':').next()).map(str::to_owned).collect())
}

fn list(layout: &Path) -> Result<Vec<Listed>> {
    // Newer releases of Docker write both lists. Only its own has the names in all of them.
    if layout.join(DOCKER_LIST).exists() {
        let entries: Vec<DockerEntry> = parse(layout, Path::new(DOCKER_LIST))?;
        return Ok(entries.into_iter().map(Listed::Docker).collect());
    }

    ensure!(
        layout.join(OCI_LIST).exists(),
        "it has neither {OCI_LIST} nor {DOCKER_LIST}: write it with `docker save`, not with `docker export`"
    );
    let index: OciFile = parse(layout, Path::new(OCI_LIST))?;
    Ok(index.manifests.into_iter().flatten().filter(Descriptor::fits).map(Listed::Oci).collect())
}

fn parse<T: DeserializeOwned>(layout: &Path, file: &Path) -> Result<T> {
    serde_json::from_slice(&read(layout, file)?).with_context(|| format!("its file {} is invalid", file.display()))
}

fn read(layout: &Path, file: &Path) -> Result<Vec<u8>> {
    let read = || {
        let path = rooted::resolve(layout, file)?;
        ensure!(fs::metadata(&path)?.is_file(), "it is no regular file");

        let mut bytes = Vec::new();
        File::open(path)?.take(MAX_JSON_BYTES + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= MAX_JSON_BYTES, "it has more than {MAX_JSON_BYTES} bytes");
        Ok(bytes)
    };
    read().with_context(|| format!("cannot read its file {}", file.display()))
}
