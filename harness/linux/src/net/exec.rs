//! External programs that change the network: found, and run with commands on their standard input.

use std::path::PathBuf;
use std::process::Stdio;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Finds a program in the path, or in the folders for administrators that an ordinary user's path lacks.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    find_in(name, std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from)))
}

fn find_in(name: &str, folders: impl Iterator<Item = PathBuf>) -> Option<PathBuf> {
    folders.map(|folder| folder.join(name)).find(|program| program.is_file())
}

/// Runs a program with these commands on its standard input. An error holds its status and the first line of its
/// standard error.
pub(super) async fn feed(mut command: Command, commands: &str) -> Result<(), String> {
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);

    let mut child = command.spawn().map_err(|error| error.to_string())?;
    let mut input = child.stdin.take().expect("its input is a pipe");

    // A program that ends without reading has reported the reason on its standard error.
    let unread = input.write_all(commands.as_bytes()).await.err();
    drop(input);

    let output = child.wait_with_output().await.map_err(|error| error.to_string())?;
    match (output.status.success(), unread) {
        (true, None) => Ok(()),
        (true, Some(error)) => Err(error.to_string()),
        (false, _) => {
            let said = String::from_utf8_lossy(&output.stderr);
            Err(format!("{}: {}", output.status, said.trim().lines().next().unwrap_or_default()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_found_in_the_first_folder_that_has_it() {
        let folders = ["/no/such/folder", "/proc/self", "/proc/1"].map(PathBuf::from);
        assert_eq!(find_in("status", folders.into_iter()), Some(PathBuf::from("/proc/self/status")));
        assert_eq!(find_in("no-such-program", ["/proc/self".into()].into_iter()), None);
    }
}
