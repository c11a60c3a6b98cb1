//! Packages of conda-forge, by whichever of its clients the machine has.
//!
//! A pin names a file of the channel: `linux-64/etcd-3.4.16-ha8f183a_0.tar.bz2`. The client verifies it.

use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result, bail};
use grudge_linux::programs::is_on_path;

use super::{Installation, Pin, Processor, cache};

/// The clients, fastest first. They take the same arguments.
const CLIENTS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// The files of the home folder that name mirrors, proxies and passwords.
const SETTINGS: [&str; 4] = [".condarc", ".mambarc", ".netrc", ".config"];

const CHANNEL: &str = "https://conda.anaconda.org/conda-forge";

const ADVICE: &str = "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html";

/// Returns the fastest client that this machine has. The error says how to get one.
pub fn client() -> Result<&'static str> {
    let client = CLIENTS.into_iter().find(|client| is_on_path(client.as_ref()));
    client.with_context(|| format!("none of {} is installed ({ADVICE})", CLIENTS.join(", ")))
}

/// Creates an environment with these packages. Its path is written into its files, so it cannot be moved afterwards.
pub(super) fn install(names: &[String], pins: &[Pin], installation: &Installation<'_>) -> Result<()> {
    let client = client()?;

    let home = private_home(installation)?;
    let create = |arguments: &[String]| {
        let mut command = Command::new(client);
        command.args(["create", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"]);
        command.arg(installation.folder).args(arguments);

        // Environments share their files with this folder by hard links.
        command.env("CONDA_PKGS_DIRS", cache::root().join("conda"));
        command.env("HOME", &home);
        installation.run(command, ADVICE)
    };

    if pins.is_empty() {
        return create(names).with_context(|| {
            format!("conda-forge may have no build of it for {}, in which case choose another release", Processor::THIS)
        });
    }

    let specifications = pins.iter().map(specification).collect::<Result<Vec<_>>>()?;
    let addresses: Vec<String> =
        pins.iter().map(|pin| format!("{CHANNEL}/{}#sha256:{}", pin.name, pin.sha256)).collect();
    let list = home.join("pins.txt");
    fs::write(&list, format!("@EXPLICIT\n{}\n", addresses.join("\n"))).with_context(|| cache::unwritable(&list))?;

    // An address also works for a file that the channel's index has dropped, but passes by the user's mirror.
    create(&["--file".to_owned(), list.display().to_string()]).or_else(|by_address| {
        cache::remove(installation.folder)?;
        create(&[vec!["--no-deps".to_owned()], specifications].concat())
            .with_context(|| format!("{by_address:#}\nand from the channel's index"))
    })
}

/// Returns the words by which a client finds exactly this file in the index of its channel.
fn specification(pin: &Pin) -> Result<String> {
    let file = pin.name.split_once('/').map(|(_, file)| file);
    let stem = file.and_then(|file| file.strip_suffix(".conda").or_else(|| file.strip_suffix(".tar.bz2")));

    match stem.unwrap_or_default().rsplitn(3, '-').collect::<Vec<_>>()[..] {
        [build, version, name] => Ok(format!("{name}[version={version},build={build},sha256={}]", pin.sha256)),
        _ => bail!("`{}` is not a file of conda-forge, such as linux-64/NAME-VERSION-BUILD.conda", pin.name),
    }
}

/// Creates a home folder that has only the user's settings. The clients add each environment to a list in the real one.
fn private_home(installation: &Installation<'_>) -> Result<PathBuf> {
    let home = installation.downloads()?;
    let real = env::home_dir().unwrap_or_default();

    for name in SETTINGS.into_iter().filter(|name| real.join(name).exists()) {
        symlink(real.join(name), home.join(name)).with_context(|| cache::unwritable(&home))?;
    }
    Ok(home)
}
