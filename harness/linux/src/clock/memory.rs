//! The memory of another process.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;

use nix::unistd::Pid;

use super::protocol::SEE_DOCTOR;

/// The memory of a process as a file. Writing ignores the protection of its pages.
///
/// Some kernels, such as Debian's, allow that only to the tracer of the thread whose file it is
/// (`proc_mem.force_override=ptrace`).
pub(super) struct ProcessMemory {
    pid: Pid,
    file: File,
}

impl ProcessMemory {
    pub(super) fn of(pid: Pid) -> Result<ProcessMemory, String> {
        let path = format!("/proc/{pid}/mem");
        let file = OpenOptions::new().read(true).write(true).open(&path);
        let file = file.map_err(|error| format!("cannot open {path}: {error}{SEE_DOCTOR}"))?;
        Ok(ProcessMemory { pid, file })
    }

    pub(super) fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, String> {
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, at).map_err(|error| self.failed("read", &error))?;
        Ok(bytes)
    }

    pub(super) fn write(&self, at: u64, bytes: &[u8]) -> Result<(), String> {
        match self.file.write_all_at(bytes, at) {
            Err(error) if !self.write_through_any_thread(at, bytes) => Err(self.failed("written", &error)),
            _ => Ok(()),
        }
    }

    /// Tries the file of each thread, since the first one may have another tracer. Returns true if one took the bytes.
    fn write_through_any_thread(&self, at: u64, bytes: &[u8]) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).into_iter().flatten().flatten();
        let mut files = threads.flat_map(|thread| OpenOptions::new().write(true).open(thread.path().join("mem")));
        files.any(|file| file.write_all_at(bytes, at).is_ok())
    }

    /// Reads the words from an address upwards, as many as are mapped, up to `max_bytes`.
    pub(super) fn upwards(&self, at: u64, max_bytes: usize) -> Vec<u64> {
        let mut bytes = vec![0; max_bytes];
        let mut read = 0;
        let page = usize::try_from(procfs::page_size()).expect("a page is small");

        // A read that ends in a hole fails as a whole or is short; pages that were read before it count.
        while let Ok(more @ 1..) = self.file.read_at(&mut bytes[read..(read + page).min(max_bytes)], at + read as u64) {
            read += more;
            if read == max_bytes {
                break;
            }
        }

        let (words, _) = bytes[..read].as_chunks();
        words.iter().copied().map(u64::from_le_bytes).collect()
    }

    fn failed(&self, what: &str, error: &io::Error) -> String {
        // The memory of a process that has ended has no bytes.
        let ended = error.raw_os_error().is_none();
        let why = if ended { "it has ended".to_owned() } else { format!("{error}{SEE_DOCTOR}") };
        format!("the memory of process {} cannot be {what}: {why}", self.pid)
    }
}
