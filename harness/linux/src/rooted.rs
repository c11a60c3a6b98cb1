//! Paths below a folder that is the root of another file system, such as that of a container image.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

/// The most symbolic links in one path, as in the kernel (path_resolution(7)).
const MAX_LINKS: usize = 40;

/// Returns the place that `path` names for a process whose root is `root`. Neither `..` nor a symbolic link leads out of
/// `root`, and the result has none of them. Its end need not exist.
pub fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    let mut pending = steps_in_reverse(path);
    let mut links = 0;

    while let Some(step) = pending.pop() {
        if step == ".." {
            resolved.pop();
            continue;
        }

        resolved.push(step);
        let Ok(target) = fs::read_link(root.join(&resolved)) else { continue };

        links += 1;
        if links > MAX_LINKS {
            return Err(io::Error::other(format!("{} leads through too many symbolic links", path.display())));
        }

        resolved.pop();
        if target.is_absolute() {
            resolved.clear();
        }
        pending.extend(steps_in_reverse(&target));
    }
    Ok(root.join(resolved))
}

fn steps_in_reverse(path: &Path) -> Vec<OsString> {
    let steps = path.components().filter(|step| matches!(step, Component::Normal(_) | Component::ParentDir));
    steps.rev().map(|step| step.as_os_str().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_path_leads_out_of_the_root() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let root = folder.path();
        fs::create_dir(root.join("var"))?;
        symlink("/run", root.join("var/run"))?;
        symlink("../../../etc", root.join("var/up"))?;
        symlink("circle", root.join("circle"))?;

        for (path, place) in [("/var/run/x", "run/x"), ("var/up/passwd", "etc/passwd"), ("../../a/./b/..", "a")] {
            assert_eq!(resolve(root, Path::new(path))?, root.join(place), "{path}");
        }
        assert!(resolve(root, Path::new("circle/x")).is_err());
        Ok(())
    }
}
