//! The files of `/proc` and `/sys`, whose real content differs from run to run.
//!
//! `/proc` has the kernel's own names, and the world makes up what is read there. A file that it does not know is empty.

mod machine;
mod network;
mod process;
mod sys;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::calls::Call;
use crate::world::World;
pub use sys::sys_files;

pub(crate) fn is_of_kernel(path: &Path) -> bool {
    path.starts_with("/proc") || path.starts_with("/sys")
}

/// Returns true for the folder in which each JVM looks at all others, also at those of the real machine.
pub(crate) fn is_hidden(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().starts_with(b"/tmp/hsperfdata_")
}

/// Returns the content of a file of the kernel for the caller, unless the real one will do.
pub(crate) fn made_up(world: &mut World, call: &Call, path: &Path, real: &File) -> Option<Vec<u8>> {
    let path = path.to_str()?;
    let parts: Vec<&str> = path.split('/').skip(1).collect();

    match parts[..] {
        ["proc", process, "task", thread, ref rest @ ..] if is_number(process) => {
            process::file_of_thread(world, call, thread.parse().ok()?, rest, real)
        }
        ["proc", process, ref rest @ ..] if is_number(process) => {
            process::file_of_thread(world, call, process.parse().ok()?, rest, real)
        }
        _ if call.is_of_harness => None,
        ["sys", ref rest @ ..] => sys::own_file(&world.machines, call, rest).map(String::into_bytes),
        _ => machine::file_of_machine(&mut world.machines, call, path, real).map(String::into_bytes),
    }
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Reads a file of the kernel, without moving its position.
fn content(file: &File) -> String {
    let mut bytes = vec![0; 16 << 10];
    let length = file.read_at(&mut bytes, 0).unwrap_or_default();
    String::from_utf8_lossy(&bytes[..length]).into_owned()
}
