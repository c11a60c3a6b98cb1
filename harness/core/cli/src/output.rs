//! The files that a command writes at its end. They are tried at its beginning, so that no work is thrown away.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;

use anyhow::Context;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::store;

/// Advice for a command that can only write into the folder of its run.
pub(super) const COPY_THE_RUN: &str = "copy the run to a folder of your own, or use `sudo` if that has made it";

/// Fails with this advice unless a file can be written.
pub(super) fn check(file: &Path, advice: &str) -> Result<(), Failure> {
    store::try_writing(file)
        .map_err(|error| anyhow::anyhow!("cannot write {}: {error}; {advice}", file.display()).into())
}

/// Checks the file of `--summary`, if there is one.
pub(super) fn check_summary(file: Option<&Path>) -> Result<(), Failure> {
    file.map_or(Ok(()), |file| check(file, "name another file with --summary"))
}

/// Appends Markdown to the file of `--summary`, which other steps of a job write to as well.
pub(super) fn append_summary(file: &Path, markdown: &str) -> Result<(), Failure> {
    let opened = OpenOptions::new().create(true).append(true).open(file);
    let written = opened.and_then(|mut opened| opened.write_all(markdown.as_bytes()));
    Ok(written.with_context(|| format!("cannot write the summary {}", file.display()))?)
}
