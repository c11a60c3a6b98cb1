//! The format of a suite file.
//!
//! ```toml
//! budget = "2h"               # tests that do not fit are reported as not run; unlimited if absent
//! seeds = 3                   # for each test: a number of new seeds, [1, 2], or "0..10"; one new seed if absent
//! when-missing = "skip"       # the result of a test if its system is not installed: "skip", or "fail" if absent
//! set = { time = "1m" }       # options of all tests, as `grudge test` has them
//!
//! [[matrix]]                  # each system with each workload under each set of faults, with each seed
//! systems = ["etcd", "my/system.toml"]
//! workloads = ["register", "lock"]
//! faults = ["partition,pause", "kill:leader"]
//! exclude = [{ system = "etcd", workload = "lock", because = "its locks are another team's" }]
//! set = { nodes = 3 }
//!
//! [[test]]                    # one test: of a system, or of a file with a script, or of both
//! file = "paused-holder"      # a path, or the name of a script that comes with grudge
//! name = "paused-holder"
//! expect = "invalid"          # a check must find a known violation
//! ```
//!
//! A matrix may have such a `file` in place of `faults`: each system with each workload under its script. Paths are
//! relative to the suite file. Only the options of its own entry change a test that comes from a file.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::{fs, io};

use grudge_lab::World;
use grudge_reports::small_test;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::quoted;
use grudge_testbed::nemesis::FaultSet;
use grudge_testbed::spec::{self, Overrides, TestFile, TestSpec};
use grudge_testbed::store::bundled::{self, BundledFile, BundledKind};
use grudge_testbed::store::did_you_mean_file;
use grudge_testbed::store::file_kind::FileKind;
use grudge_testbed::system::{SystemRef, is_path};
use jiff::SignedDuration;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use toml::Spanned;

use super::atlas::AtlasSettings;
use super::museum::{self, ExhibitFiles, Museum, MuseumRun, MuseumSettings, RunRole, planted};
use super::reproduce::{self, TestSource};
use super::seeds::SeedSetting;
use super::{ExcludedTests, Expect, Suite, SuiteTest, WhenMissing};

/// A suite: many tests that are run as one.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct SuiteFile {
    /// The time for the whole suite (default: no limit). A test that would not end in time is reported as not run.
    ///
    /// Shorter tests still run in its place.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    budget: Option<SignedDuration>,
    /// The seeds of each test: how many to draw from `--seed` (default 1), a list, or a range without its end
    /// (`"0..10"`).
    #[serde(default)]
    seeds: SeedSetting,
    /// Whether a test whose system is not installed should `"fail"` (default) or `"skip"`. With `"fail"`, missing
    /// releases are installed first.
    ///
    /// `"fail"` counts it as a failure of the harness.
    #[serde(default)]
    when_missing: WhenMissing,
    /// The options of all tests, except those with a `file`.
    #[serde(default)]
    set: Overrides,
    /// Tests of each system with each workload under each set of faults.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Vec<Matrix>"))]
    matrix: Vec<Spanned<Matrix>>,
    /// Single tests.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Vec<Single>"))]
    test: Vec<Spanned<Single>>,
    /// A comparison of the systems under one script.
    ///
    /// Its levels of consistency come from all seeds, and its availability and latency from the first.
    atlas: Option<AtlasSettings>,
    /// Regression tests of known defects.
    ///
    /// Runs that end as expected do not keep the nodes' data. `--only ROW-` selects one row.
    #[cfg_attr(test, schemars(with = "Option<MuseumSettings>"))]
    museum: Option<Spanned<MuseumSettings>>,
}

/// A `[[matrix]]` of the file.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Matrix {
    /// Built-in systems or system files. Required.
    systems: Vec<String>,
    /// The workloads. Required.
    workloads: Vec<String>,
    /// Sets of faults: `["partition,pause", "kill:leader"]` (default `["usual"]`).
    faults: Option<Vec<Faults>>,
    /// Instead of `faults`: a test file with a script.
    file: Option<PathBuf>,
    /// The combinations to leave out.
    #[serde(default)]
    exclude: Vec<Exclusion>,
    /// Replaces the suite's `seeds`.
    seeds: Option<SeedSetting>,
    /// Options that override the suite's.
    #[serde(default)]
    set: Overrides,
    /// The right verdict (default `"valid"`).
    #[serde(default)]
    expect: Expect,
}

/// A set of faults, as the command line writes it.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String")]
struct Faults {
    text: String,
    menu: FaultSet,
}

impl TryFrom<String> for Faults {
    type Error = String;

    fn try_from(text: String) -> Result<Faults, String> {
        Ok(Faults { menu: text.parse()?, text })
    }
}

impl Faults {
    fn usual() -> Faults {
        Faults { text: "usual".to_owned(), menu: FaultSet::Usual }
    }

    /// Returns its text, unless that names each fault.
    fn as_set(&self) -> Option<String> {
        match self.menu {
            FaultSet::These(_) => None,
            _ => Some(self.text.clone()),
        }
    }
}

/// A rule that excludes all combinations of a matrix that match every given key.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Exclusion {
    /// The excluded system (default: all).
    system: Option<String>,
    /// The excluded workload (default: all).
    workload: Option<String>,
    /// The excluded set of faults (default: all).
    faults: Option<String>,
    /// The reason. Required.
    because: String,
}

impl Exclusion {
    fn matches(&self, system: &str, workload: &str, faults: &str) -> bool {
        let is = |named: &Option<String>, word| named.as_ref().is_none_or(|named| named == word);
        is(&self.system, system) && is(&self.workload, workload) && is(&self.faults, faults)
    }
}

/// A `[[test]]` of the file.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Single {
    /// The name in the report, before the seed (default: system and workload, or the file's name).
    ///
    /// For seeds that are drawn, `new1`, `new2` and so on are appended instead.
    name: Option<String>,
    /// Instead of `faults`: a test file. `system` and `workload` replace its own.
    file: Option<PathBuf>,
    /// A built-in system or a system file. Required without `file`.
    system: Option<String>,
    /// The workload (default: the system's).
    workload: Option<String>,
    /// The faults, as `--faults` takes them (default `"usual"`).
    faults: Option<Faults>,
    /// Replaces the suite's `seeds`.
    seeds: Option<SeedSetting>,
    /// `true` runs the `file` in simulation and with its own seed, so that it repeats the failure from which it was made.
    /// The test's `seeds` then add further simulations.
    #[serde(default)]
    exact: bool,
    /// Options that override the suite's.
    #[serde(default)]
    set: Overrides,
    /// The right verdict (default `"valid"`).
    ///
    /// `"invalid"` accepts any violation but a crash, which is probably another defect. `"invalid: FINDING"` demands
    /// that finding, and `"valid or invalid: FINDING"` permits it.
    #[serde(default)]
    expect: Expect,
}

/// The error for an entry with both `file` and `faults`.
const OWN_FAULTS: &str = "`file` and `faults` cannot be combined: a test file has its own faults";

impl Suite {
    /// Reads a suite file and resolves its tests. Seeds that it does not set are drawn from `seed`.
    ///
    /// # Errors
    /// It cannot be read or is invalid, or that world does not support one of its tests; the message names the line.
    pub fn read_for(world: World, path: &Path, seed: u64) -> Result<Suite, Failure> {
        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let text = match BundledFile::find(BundledKind::Suite, path).filter(|_| !path.is_file()) {
            Some(suite) => suite.text.to_owned(),
            None => fs::read_to_string(path).map_err(|error| invalid(&unknown(path, error)))?,
        };
        Suite::parse_for(world, path, &text, seed)
    }

    /// Parses the text of a suite file.
    pub(crate) fn parse_for(world: World, path: &Path, text: &str, seed: u64) -> Result<Suite, Failure> {
        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let file: SuiteFile = toml::from_str(text).map_err(|error| invalid(&FileKind::Suite.mistake(&error, text)))?;
        if file.budget.is_some_and(|budget| !budget.is_positive()) {
            return Err(invalid(&"`budget` must be more than 0"));
        }

        if world.repeats_exactly() && file.atlas.is_some() {
            return Err(invalid(&"an [atlas] is measured on real processes: leave out --sim"));
        }

        let mut reader = Reader {
            world,
            folder: path.parent().unwrap_or(Path::new("")),
            is_on_disk: path.is_file(),
            file: &file,
            rng: ChaCha8Rng::seed_from_u64(seed),
            tests: Vec::new(),
            left_out: Vec::new(),
        };

        let at = |from: usize, error: String| {
            let line = text[..from].matches('\n').count() + 1;
            invalid(&format!("line {line}: {error}"))
        };

        for matrix in &file.matrix {
            reader.matrix(matrix.get_ref()).map_err(|error| at(matrix.span().start, error))?;
        }

        for test in &file.test {
            reader.single(test.get_ref()).map_err(|error| at(test.span().start, error))?;
        }

        let museum = file.museum.as_ref();
        let museum = museum
            .map(|table| reader.museum(table.get_ref()).map_err(|error| at(table.span().start, error)))
            .transpose()?;

        let Reader { tests, left_out, .. } = reader;
        if tests.is_empty() {
            return Err(invalid(&"the suite has no tests: add a [[matrix]] or a [[test]] entry"));
        }
        if file.atlas.is_some() && !tests.iter().any(|test| test.in_atlas) {
            return Err(invalid(&"the atlas has no rows: no test has its `script` as `file`"));
        }

        // A bundled suite has no folder, and a copy of it may have none for the page.
        let beside = |page: PathBuf| {
            Some(path.parent()?.join(page)).filter(|page| path.is_file() && page.with_file_name(".").is_dir())
        };
        Ok(Suite {
            atlas: file.atlas.map(|atlas| AtlasSettings { page: atlas.page.and_then(beside), ..atlas }),
            museum,
            museum_page: file.museum.and_then(|table| table.into_inner().page).and_then(beside),
            // Nights and shards of different worlds must not be compared or merged.
            name: format!("{}{}", world.folder_prefix(), stem(path)),
            checksum: crc32fast::hash(text.as_bytes()),
            seed,
            budget: file.budget.map(spec::to_std),
            when_missing: file.when_missing,
            tests,
            left_out,
        })
    }
}

/// Explains why a suite cannot be read. For a word that is no path, it suggests similar names.
fn unknown(path: &Path, error: io::Error) -> String {
    let word = path.to_string_lossy();
    if error.kind() != io::ErrorKind::NotFound {
        return error.to_string();
    }

    let meant_file = did_you_mean_file(path);
    if is_path(&word) || !meant_file.is_empty() {
        return format!("{error}{meant_file}");
    }

    let suites: Vec<&str> = BundledFile::of(BundledKind::Suite).map(|suite| suite.name).collect();
    let meant = bundled::did_you_mean(&bundled::similar(&word, suites.iter().copied()));
    format!("there is no such suite{meant} and no such file; the suites known are: {}", suites.join(", "))
}

/// The state of resolving a suite.
struct Reader<'a> {
    world: World,
    folder: &'a Path,
    /// Set unless the suite comes with grudge.
    is_on_disk: bool,
    file: &'a SuiteFile,
    rng: ChaCha8Rng,
    tests: Vec<SuiteTest>,
    left_out: Vec<ExcludedTests>,
}

/// A test without its seed.
#[derive(Clone)]
struct Draft {
    name: String,
    from: TestSource,
    spec: TestSpec,
    world: World,
    expect: Expect,
    fault_set: Option<String>,
    museum: Option<MuseumRun>,
}

/// The source of a test's faults.
enum FaultSource<'a> {
    /// Random faults from this set.
    Faults(Faults),
    /// The script of this test file.
    Script(&'a Path),
}

impl FaultSource<'_> {
    fn text(&self) -> String {
        match self {
            FaultSource::Faults(faults) => faults.text.clone(),
            FaultSource::Script(file) => stem(file),
        }
    }
}

impl Matrix {
    fn fault_sources(&self) -> Result<Vec<FaultSource<'_>>, String> {
        match (&self.faults, &self.file) {
            (Some(_), Some(_)) => Err(OWN_FAULTS.to_owned()),
            (Some(menus), None) => Ok(menus.iter().cloned().map(FaultSource::Faults).collect()),
            (None, Some(file)) => Ok(vec![FaultSource::Script(file)]),
            (None, None) => Ok(vec![FaultSource::Faults(Faults::usual())]),
        }
    }
}

impl Reader<'_> {
    /// Adds the tests of a `[[matrix]]`.
    fn matrix(&mut self, matrix: &Matrix) -> Result<(), String> {
        let Matrix { systems, workloads, exclude, seeds, set, expect, .. } = matrix;
        let fault_sources = matrix.fault_sources()?;

        let mut used = BTreeSet::new();
        for system in systems {
            for workload in workloads {
                for faults_from in &fault_sources {
                    let text = faults_from.text();
                    let excludes = |exclusion: &Exclusion| exclusion.matches(system, workload, &text);
                    if let Some(index) = exclude.iter().position(excludes) {
                        used.insert(index);
                        let what = format!("{system} × {workload} × {text}");
                        self.left_out.push(ExcludedTests { what, because: exclude[index].because.clone() });
                        continue;
                    }

                    let (from, spec) = match faults_from {
                        FaultSource::Faults(menu) => self.default_test(system, workload, menu, set)?,
                        FaultSource::Script(file) => {
                            self.scripted_test(self.world, file, Some(system), Some(workload), set)?
                        }
                    };

                    // The name has only the parts that distinguish it.
                    let name = match (faults_from, fault_sources.len()) {
                        (FaultSource::Faults(_), 1) => spec.name(),
                        _ => format!("{}-{}", spec.name(), slug(&text)),
                    };
                    let fault_set = if let FaultSource::Faults(faults) = faults_from { faults.as_set() } else { None };
                    let world = self.world;
                    let draft = Draft { name, from, spec, world, expect: expect.clone(), fault_set, museum: None };
                    self.add_test(draft, seeds.as_ref())?;
                }
            }
        }

        // A rule that excludes nothing is most likely misspelt.
        match (0..exclude.len()).find(|index| !used.contains(index)) {
            None => Ok(()),
            Some(index) => Err(format!("`exclude` entry {} matches no test (`{}`)", index + 1, exclude[index].because)),
        }
    }

    /// Adds the tests of a `[[test]]`, one for each of its seeds.
    fn single(&mut self, single: &Single) -> Result<(), String> {
        let Single { name, file, system, workload, faults, seeds, exact, set, expect } = single;
        let world = self.world_of(single)?;
        let (default_name, from, spec) = match (file, system) {
            (Some(_), _) if faults.is_some() => return Err(OWN_FAULTS.to_owned()),

            (Some(file), system) => {
                let (from, spec) = self.scripted_test(world, file, system.as_deref(), workload.as_deref(), set)?;
                (stem(file), from, spec)
            }

            (None, Some(system)) => {
                let (_, system_ref) = self.system_ref(system)?;
                let workload = workload.clone().unwrap_or_else(|| system_ref.usual_workload());
                let faults = faults.clone().unwrap_or_else(Faults::usual);

                let (from, spec) = self.default_test(system, &workload, &faults, set)?;
                (spec.name(), from, spec)
            }

            (None, None) => return Err("a [[test]] needs `system` or `file`".to_owned()),
        };

        let name = name.as_deref().map_or(default_name, slug);
        let fault_set = faults.clone().unwrap_or_else(Faults::usual).as_set().filter(|_| file.is_none());

        let draft = Draft { name, from, spec, world, expect: expect.clone(), fault_set, museum: None };
        if !exact {
            return self.add_test(draft, seeds.as_ref());
        }

        let own_seed = draft.spec.seed;
        if !seeds.as_ref().is_some_and(|further| further.names(own_seed)) {
            self.add_test(draft.clone(), Some(&SeedSetting::These(vec![own_seed])))?;
        }
        seeds.as_ref().map_or(Ok(()), |further| self.add_test(draft, Some(further)))
    }

    /// Returns the world of a `[[test]]`: that of the suite, unless it repeats a simulation.
    fn world_of(&self, single: &Single) -> Result<World, String> {
        let path = single.file.as_ref().map(|file| self.folder.join(file));
        let text = path.as_ref().and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();

        if !single.exact {
            let is_repeated = |other: &Spanned<Single>| other.get_ref().exact && other.get_ref().file == single.file;
            let may_be_exact = single.seeds.is_some() && self.world.repeats_exactly();
            let is_left_to_chance = !may_be_exact && !self.file.test.iter().any(is_repeated);

            if let Some(path) = path.filter(|_| is_left_to_chance && small_test::is_simulated(&text)) {
                tracing::warn!(
                    "{} has failed in simulation with its own seed, and may pass otherwise although its defect is \
                     there; `exact = true` in its [[test]] repeats that run",
                    path.display()
                );
            }
            return Ok(self.world);
        }

        if single.system.is_some() || single.workload.is_some() || single.set != Overrides::default() {
            return Err(
                "`exact` runs a file as it is, so it cannot be combined with `system`, `workload` or `set`".into()
            );
        }

        // A file that is no TOML gets a better message when it is read as a test.
        let has_seed = text.parse::<toml::Table>().ok().is_none_or(|keys| keys.contains_key("seed"));
        let Some(path) = path.filter(|_| has_seed) else {
            return Err("`exact` needs the path of a `file` that has a `seed`, such as one that `shrink` writes".into());
        };

        let test = TestFile::read(&path).map_err(|error| error.to_string())?;
        Ok(World::simulating(&test.spec, small_test::is_of_programs(&text)))
    }

    /// Adds the runs of each row of a `[museum]`, and those of its control.
    fn museum(&mut self, settings: &MuseumSettings) -> Result<Museum, String> {
        let mut rows = settings.read_rows(self.folder, self.is_on_disk)?;
        let verb = self.world.command();
        for row in &mut rows {
            row.exhibit.command = format!("grudge {verb} {}", quoted(&row.source.display().to_string()));
        }
        let museum = settings.museum(rows.iter().map(|row| row.exhibit.clone()).collect())?;

        let earlier = self.tests.len();
        for row in rows {
            self.row(row, settings)?;
        }
        museum::spread(&mut self.tests[earlier..]);
        Ok(museum)
    }

    /// Adds the runs of one row.
    fn row(&mut self, row: ExhibitFiles, settings: &MuseumSettings) -> Result<(), String> {
        if let Some(because) = planted::obstacle(&row, self.world) {
            self.left_out.push(ExcludedTests { what: row.exhibit.name, because });
            return Ok(());
        }

        let ExhibitFiles { exhibit, test, control, .. } = row;
        let tests = [
            (RunRole::Test, "run", test, museum::expectation(&exhibit), settings.runs),
            (RunRole::Control, "control", control, Expect::Valid, settings.controls),
        ];
        for (role, word, spec, expect, runs) in tests {
            // The test of a planted bug has a seed that is known to find it, wherever a seed repeats its run.
            let seeds = match exhibit.is_planted() && self.world.repeats_exactly() {
                true => SeedSetting::These(vec![spec.seed]),
                false => SeedSetting::New(runs),
            };

            let draft = Draft {
                name: format!("{}-{word}", slug(&exhibit.name)),
                from: TestSource::Row { command: exhibit.command_of(role) },
                spec,
                world: self.world,
                expect,
                fault_set: None,
                museum: Some(MuseumRun::new(&exhibit.name, role)),
            };
            self.add_test(draft, Some(&seeds))?;
        }
        Ok(())
    }

    /// Returns the argument that names a system on a command line, and its default test with these options.
    fn default_test(
        &self,
        word: &str,
        workload: &str,
        faults: &Faults,
        set: &Overrides,
    ) -> Result<(TestSource, TestSpec), String> {
        let (path, system_ref) = self.system_ref(word)?;

        // The default number of workers follows from the number of nodes. The seed is drawn later.
        let nodes = set.nodes.or(self.file.set.nodes);
        let mut spec = self.world.usual_test(system_ref, nodes, 0);
        workload.clone_into(&mut spec.workload);
        spec.faults = self.world.faults(&faults.menu, &spec.system);

        // The options of the entry take precedence over those of the whole suite.
        self.file.set.apply_to(&mut spec);
        set.apply_to(&mut spec);
        Ok((TestSource::System(path), spec))
    }

    /// Returns the argument that names a test file on a command line, and its test with these options, and with another
    /// system and workload if given.
    fn scripted_test(
        &self,
        world: World,
        file: &Path,
        system: Option<&str>,
        workload: Option<&str>,
        set: &Overrides,
    ) -> Result<(TestSource, TestSpec), String> {
        let path = self.folder.join(file);
        let (file, test) = match BundledFile::find_test(file).filter(|_| !path.exists()) {
            Some(script) => (script.name.into(), script.test().map(TestFile::from)),
            None => (path.clone(), TestFile::read(&path)),
        };

        let mut test = test.map_err(|error| error.to_string())?;
        if let SystemRef::Described(system) = &test.spec.system {
            spec::warn_of_mistakes(system, Some(&path));
        }

        let mut another = None;
        if let Some(word) = system {
            let (path, system_ref) = self.system_ref(word)?;
            test.spec = test.spec.with_system(system_ref);
            another = Some(path);
        }
        test.choose_faults(world.backend());

        let mut spec = test.spec;
        if let Some(workload) = workload {
            workload.clone_into(&mut spec.workload);
        }

        set.apply_to(&mut spec);
        Ok((TestSource::File { path: file, system: another }, spec))
    }

    /// Returns the argument that names a system on a command line, and the system.
    fn system_ref(&self, word: &str) -> Result<(PathBuf, SystemRef), String> {
        let path = if is_path(word) { self.folder.join(word) } else { word.into() };
        let system_ref = spec::open_system(word, self.folder).map_err(|error| error.to_string())?;
        Ok((path, system_ref))
    }

    /// Checks that a test is valid and supported, and adds it once per seed.
    fn add_test(&mut self, draft: Draft, seeds: Option<&SeedSetting>) -> Result<(), String> {
        let Draft { name, from, spec, world, expect, fault_set, museum } = draft;
        let sentence = |error: Failure| format!("{name}: {error}");
        spec.check().map_err(sentence)?;
        let workload = world.workload(&spec).map_err(sentence)?;
        world.check(&spec).map_err(sentence)?;

        let check = |finding: &_| spec.check_finding(finding, &workload);
        expect.check_names(&check).map_err(|why| format!("{name}: expected finding {why}"))?;

        let in_atlas = match (&from, &self.file.atlas) {
            (TestSource::File { path, .. }, Some(atlas)) => stem(path) == stem(&atlas.script),
            _ => false,
        };

        for (word, seed) in seeds.unwrap_or(&self.file.seeds).draw(&mut self.rng)? {
            let name = format!("{name}-{word}");
            if self.tests.iter().any(|test| test.name == name) {
                return Err(format!("two tests are called `{name}`: give one a `name` or another seed"));
            }

            // The test is checked again because a seed of the file may be out of range.
            let spec = TestSpec { seed, ..spec.clone() };
            spec.check().map_err(|error| format!("{name}: {error}"))?;
            self.tests.push(SuiteTest {
                again: reproduce::command(world.command(), &from, &spec),
                name,
                spec,
                world,
                expect: expect.clone(),
                in_atlas,
                fault_set: fault_set.clone(),
                museum: museum.clone(),
            });
        }

        Ok(())
    }
}

/// Returns the name of a test file without its extension.
fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// Converts a text to a word that is valid as a folder name and easy to type.
fn slug(text: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '-' };
    text.chars().map(plain).collect()
}
