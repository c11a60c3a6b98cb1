//! Checksums that change with a test, and when the programs of its system are built from other code.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use crc32fast::Hasher;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::json;

/// Computes the checksums of tests, and reads each program only once.
#[derive(Default)]
pub struct Checksums {
    programs: HashMap<PathBuf, Hasher>,
}

impl Checksums {
    /// Returns the checksum of a test and of the files that the command of its system names.
    pub(super) fn of(&mut self, spec: &TestSpec) -> u32 {
        let system = spec.system.known();
        let source = system.as_ref().and_then(|system| system.source.as_ref());

        // The same files in another checkout are no change.
        let test = json::compact(spec).unwrap_or_default();
        let mut hasher = Hasher::new();
        hasher.update(source.map_or(test.clone(), |source| source.without_root(&test)).as_bytes());

        let words = system.as_ref().map(|system| system.command.as_slice()).unwrap_or_default();
        let files = words.iter().flat_map(|word| word.split_whitespace().chain([word.as_str()])).map(Path::new);
        for file in files.filter(|file| file.is_absolute() && file.is_file()).collect::<BTreeSet<_>>() {
            hasher.combine(self.programs.entry(file.to_owned()).or_insert_with(|| hash_of_file(file)));
        }
        hasher.finalize()
    }
}

fn hash_of_file(file: &Path) -> Hasher {
    let mut hasher = Hasher::new();
    hasher.update(&std::fs::read(file).unwrap_or_default());
    hasher
}
