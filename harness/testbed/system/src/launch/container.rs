//! The start of a node that runs an image, or is a service of an application.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use grudge_linux::container::Image;
use grudge_packages::{HealthCheck, ImageName, UnpackedImage};

use super::NodeLaunch;
use crate::{NO_PORT, Service, System, SystemError, programs};

impl NodeLaunch<'_> {
    /// Returns the command line of the node in that image. As in Kubernetes, `command` replaces the entry point and its
    /// arguments, and `args` only the arguments.
    ///
    /// # Errors
    /// Neither the system nor the image has a command.
    pub fn command_line_in(&self, image: &UnpackedImage) -> Result<Vec<String>, SystemError> {
        let args = self.system.args.as_ref().map(|args| self.line(args));
        let parts = match self.system.command.is_empty() {
            true => [image.config.entrypoint.clone(), args.or_else(|| image.config.cmd.clone())],
            false => [Some(self.command_line()), args],
        };

        let line: Vec<String> = parts.into_iter().flatten().flatten().collect();
        match line.is_empty() {
            true => Err(self.system.unusable("its image has no entry point: add a `command`")),
            false => Ok(line),
        }
    }

    /// Describes the container of the node in that image, whose commands get these variables too. `first` is the system in
    /// the release with which nodes begin.
    pub fn container(&self, image: &UnpackedImage, first: &System, inherited: Vec<String>) -> Image {
        let config = &image.config;
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));

        // A release that lacks a volume of another one must find its files all the same.
        let releases: Vec<UnpackedImage> = first.images_of_releases().iter().filter_map(ImageName::unpacked).collect();
        let mut volumes: BTreeSet<PathBuf> = releases.iter().flat_map(UnpackedImage::volumes).collect();

        let in_image = |path: &String| Path::new("/").join(path);
        let mounts = self.system.roles.iter().flat_map(|role| &role.mounts);
        let mounts: BTreeMap<_, _> = mounts.map(|path| (in_image(&path.to), path.mount())).collect();
        volumes.extend(self.system.roles.iter().flat_map(|role| &role.volumes).map(in_image));
        volumes.retain(|path| !mounts.contains_key(path));

        // An engine begins each image afresh, so no old program hides a new one. A node without a place for its data
        // would lose that.
        let has_place = !volumes.is_empty() || self.system.node_texts().any(|text| text.contains("{data}"));
        let layer = if has_place { image.root() } else { PathBuf::from("/") };

        let mut shown: Vec<PathBuf> = self.system.shared_folders.iter().map(PathBuf::from).collect();
        if self.system.node_texts().any(|text| text.contains(programs::PLACEHOLDER)) {
            shown.push(programs::folder());
        }

        Image {
            root: image.root(),
            environment: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            inherited,
            user: config.user.clone().filter(|user| !user.is_empty()),
            folder: Path::new("/").join(config.working_dir.as_deref().unwrap_or_default()),
            volumes: volumes.into_iter().collect(),
            layer,
            shown,
            mounts,
        }
    }

    /// Returns the service that the node or job is.
    pub fn service(&self) -> Result<Service, SystemError> {
        let last = || self.system.roles.iter().rev();
        let own_image = self.system.unpacked_image()?.filter(|_| last().any(|role| role.image.is_some()));
        let config = own_image.map(|image| image.config).unwrap_or_default();

        let ready = last().find_map(|role| role.ready.as_ref()).map(|command| self.line(command));
        let ready = ready.or_else(|| config.healthcheck.as_ref().and_then(HealthCheck::command));

        // A worker often has the image of a web server, but another command and no port.
        let only_adds_options = |args: &Vec<String>| {
            args.first().is_some_and(|first| first.starts_with('-'))
                || config.cmd.as_ref().is_some_and(|usual| !usual.is_empty() && args.starts_with(usual))
        };
        let usual_ports = match self.system.client_port {
            NO_PORT if self.system.command.is_empty() && self.system.args.as_ref().is_none_or(only_adds_options) => {
                config.ports()
            }
            NO_PORT => Vec::new(),
            port => vec![port],
        };

        let listed_ports = last().find_map(|role| role.ports.clone());
        let are_ports_guessed =
            listed_ports.is_none() && self.system.client_port == NO_PORT && self.system.args.is_some();

        let text = |text: &String| self.text(text);
        Ok(Service {
            roles: last().filter_map(|role| role.name.clone()).collect(),
            after: last().flat_map(|role| role.after.clone()).collect(),
            after_start: last().flat_map(|role| role.after_start.clone()).collect(),
            ready: ready.unwrap_or_default(),
            ports: listed_ports.unwrap_or(usual_ports),
            are_ports_guessed,
            restart: last().find_map(|role| role.restart).unwrap_or_default(),
            working_folder: last().find_map(|role| role.working_folder.as_ref()).map(text).map(PathBuf::from),
            host_name: last().find_map(|role| role.host_name.clone()),
            networks: last().flat_map(|role| role.networks.keys().cloned()).collect(),
        })
    }
}
