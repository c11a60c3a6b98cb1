//! Log files of a node, whose new lines are copied to its standard output.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(50);

/// Files and folders of logs.
pub(super) struct LogFiles {
    paths: Vec<PathBuf>,
    /// The bytes copied so far, by device and inode: a file that is rotated is not copied again.
    copied: BTreeMap<(u64, u64), u64>,
}

impl LogFiles {
    /// Begins at the present end of each file: the lines before it are those of an earlier start.
    pub(super) fn at_their_end(paths: Vec<PathBuf>) -> LogFiles {
        let mut logs = LogFiles { paths, copied: BTreeMap::new() };
        logs.copied = logs.files().iter().map(|(_, file)| (identity(file), file.len())).collect();
        logs
    }

    /// Copies new lines while the function runs, and once more after it.
    pub(super) fn follow_during<T>(mut self, run: impl FnOnce() -> T) -> T {
        if self.paths.is_empty() {
            return run();
        }

        thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.copy(&mut io::stdout());
                }
                self.copy(&mut io::stdout());
            });
            run()
        })
    }

    fn files(&self) -> Vec<(PathBuf, Metadata)> {
        let inside = self.paths.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
        let all = inside.chain(self.paths.clone()).filter_map(|path| fs::metadata(&path).ok().map(|file| (path, file)));
        // The node's own log would be copied into itself without end.
        let own = fs::metadata("/proc/self/fd/1").ok().map(|file| identity(&file));
        all.filter(|(_, file)| file.is_file() && Some(identity(file)) != own).collect()
    }

    fn copy(&mut self, to: &mut impl Write) {
        for (path, metadata) in self.files() {
            let copied = self.copied.entry(identity(&metadata)).or_default();
            // A file that has shrunk was truncated, and is copied from its start again.
            if metadata.len() < *copied {
                *copied = 0;
            }

            let new = File::open(path).and_then(|mut file| {
                file.seek(SeekFrom::Start(*copied))?;
                io::copy(&mut file.take(metadata.len() - *copied), to)
            });

            // A disk fault may prevent reading; the next round tries again.
            *copied += new.unwrap_or(0);
        }
    }
}

fn identity(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rotated_file_is_not_copied_again() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("a.log");
        let mut copy = Vec::new();
        fs::write(&file, "earlier\n")?;

        let mut logs = LogFiles::at_their_end(vec![folder.path().to_owned()]);
        fs::write(&file, "earlier\none\n")?;
        logs.copy(&mut copy);
        fs::rename(&file, file.with_extension("1"))?;
        fs::write(&file, "two\n")?;
        logs.copy(&mut copy);
        assert_eq!(copy, b"one\ntwo\n");
        Ok(())
    }
}
