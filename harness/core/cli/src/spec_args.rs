//! The arguments that name a test, for the commands that run one on real processes or in simulation. The flags that
//! change its options are those of [`Overrides`].

use std::fmt::Display;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::OnceLock;

use clap::Args;
use clap::builder::TypedValueParser;
use grudge_campaign::explore::SearchRequest;
use grudge_campaign::suite::museum::planted;
use grudge_reports::small_test::Evidence;
use grudge_run::{Unsupported, sim};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::logging;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::nemesis::FaultSet;
use grudge_testbed::spec::exhibit::ExhibitFiles;
use grudge_testbed::spec::{Overrides, TestFile, TestSpec, fresh_seed, open_system, warn_of_mistakes};
use grudge_testbed::store::bundled::{self, BundledFile, BundledKind};
use grudge_testbed::store::{did_you_mean_file, file_mistake};
use grudge_testbed::system::{System, SystemRef, Version, compose, is_path};
use toml::Table;

use super::heading;
use super::other_file::{self, Purpose};

#[derive(Debug, Args)]
pub(super) struct SpecArgs {
    /// A system, perhaps in a release (etcd@3.5.1), a script or a row of the museum (see `grudge list`), or a file that
    /// describes a system or a test
    #[arg(value_name = "SYSTEM|SCRIPT|FILE.toml")]
    #[arg(value_parser = super::stored_path().map(|path| path.display().to_string()))]
    pub(super) system: String,
    /// Run the test file on this system instead of its own
    #[arg(long = "system", value_name = "SYSTEM|FILE.toml", help_heading = heading::SYSTEM)]
    another: Option<String>,
    /// The operations that clients run, and how they are checked (see `grudge list workloads`) [default: the
    /// system's own, mostly register]
    #[arg(short, long, value_name = "W", help_heading = heading::LOAD)]
    workload: Option<String>,
    /// The faults to draw from, separated by commas: a kind (`kill`), one form of it (`kill:leader`), one injected at a
    /// failpoint (`kill@zab-established`), or `usual` (partition, pause and kill; state machines: all), `all` or `none`;
    /// see `grudge list faults`; can be repeated [default: usual]
    #[arg(long, aliases = ["fault", "nemesis"], value_name = "F,…", help_heading = heading::FAULTS)]
    faults: Vec<FaultSet>,
    /// Seed of all random choices: operations, faults and their times [default: random, printed with the result]
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    seed: Option<u64>,
    #[command(flatten)]
    options: Overrides,
    /// Run this program as the client, instead of the built-in one; docs/clients.md describes its protocol
    #[arg(long, value_name = "COMMAND", help_heading = heading::SYSTEM)]
    client: Option<String>,
    /// Disable the planted bugs of the test, to see that it finds no violation without them
    #[arg(long, conflicts_with = "bugs", help_heading = heading::SYSTEM)]
    without_bugs: bool,
    /// The system, if another command has described it.
    #[arg(skip)]
    described: Option<System>,
    /// What the positional argument names, once it has been read.
    #[arg(skip)]
    requested: OnceLock<RequestedTest>,
}

/// The options of a command that runs alone in a simulation.
pub(super) struct CommandOptions {
    pub seed: Option<u64>,
    pub time: Option<jiff::SignedDuration>,
    pub processors: Option<u32>,
}

/// Returns true if a word is the name or the file of a system or a test, and not that of a program.
pub(super) fn names_test(word: &str) -> bool {
    let (name, _) = Version::split_off(word);
    let path = Path::new(name);

    match is_path(word) {
        true => path.extension().is_some_and(|it| it == "toml") || compose::is_compose_file(path) || is_toml(path),
        false => System::named(name).is_ok() || BundledFile::find_test(path).is_some(),
    }
}

/// Returns true for a file of any name that TOML can read, and that is not executable.
fn is_toml(path: &Path) -> bool {
    let is_program = path.metadata().is_ok_and(|file| file.permissions().mode() & 0o111 != 0);
    !is_program && fs::read_to_string(path).is_ok_and(|text| text.parse::<Table>().is_ok())
}

/// The test that the arguments name.
#[derive(Debug)]
enum RequestedTest {
    /// A test.
    Test(Box<TestFile>),
    /// The default test of a system.
    System(SystemRef),
}

impl SpecArgs {
    /// Returns the request of another command for a test of this system, with the system's own workload.
    pub(super) fn of(system: System, faults: Option<FaultSet>, seed: Option<u64>, options: Overrides) -> SpecArgs {
        SpecArgs {
            system: system.name.clone(),
            another: None,
            workload: system.workload.clone(),
            faults: Vec::from_iter(faults),
            seed,
            options,
            client: None,
            without_bugs: false,
            described: Some(system),
            requested: OnceLock::new(),
        }
    }

    /// Resolves the test: from the file if there is one, changed by the options, with defaults for the rest. `hosts` is
    /// the number of remote hosts, if there are any.
    ///
    /// # Errors
    /// The file cannot be read, or an option is invalid.
    pub(super) fn resolve(&self, backend: BackendKind, hosts: Option<usize>) -> Result<TestSpec, Failure> {
        let mut spec = self.base_test(backend, hosts)?;

        if let Some(client) = &self.client {
            let client = ["sh", "-c", client].map(str::to_owned).to_vec();
            spec.system = spec.system.with_client(client)?;
        }

        if let Some(workload) = &self.workload {
            spec.workload.clone_from(workload);
        }

        if let Some(menu) = self.fault_set() {
            spec.faults = menu.choices_of(backend, &spec.system);
        }

        // A test has either random faults or a script.
        if !self.faults.is_empty() {
            spec.script.clear();
        }

        spec.seed = self.seed.unwrap_or(spec.seed);
        self.options.apply_to(&mut spec);
        if self.without_bugs {
            spec.bugs.clear();
        }

        spec.check()?;
        Ok(spec)
    }

    /// Returns what the arguments fix for a search.
    pub(super) fn search_request(&self, backend: BackendKind) -> Result<SearchRequest, Failure> {
        // The seed of a test file would make every search of it the same.
        let base = TestSpec { seed: self.seed.unwrap_or_else(fresh_seed), ..self.resolve(backend, None)? };
        let is_fixed = matches!(self.requested_test()?, RequestedTest::Test(_));
        let (file, _) = Version::split_off(&self.system);

        Ok(SearchRequest {
            base,
            is_fixed,
            is_of_front_ends: false,
            file: (is_fixed && self.another.is_none()).then_some(file.into()),
            workload: self.workload.clone(),
            faults: self.fault_set(),
            overrides: self.options.clone(),
        })
    }

    /// Returns the row that a test comes from, unless another system has replaced that of the row.
    pub(super) fn row_of(&self, spec: &TestSpec) -> Option<ExhibitFiles> {
        let word = &self.system;
        let without_release = if Path::new(word).is_file() { word } else { Version::split_off(word).0 };

        // The test itself can be run without its description.
        let named = planted::named(Path::new(word)).or_else(|| {
            ExhibitFiles::named(Path::new(without_release)).unwrap_or_else(|error| {
                tracing::warn!("the run is not judged as a row of the museum: {error}");
                None
            })
        });
        match named {
            Some(row) => Some(row).filter(|row| row.is_about(spec)),
            None => ExhibitFiles::with_test(spec),
        }
    }

    /// Returns the simulation for the test: that of programs if it is `asked` for, or if the system has no other.
    pub(super) fn simulation(&self, asks_for_programs: bool) -> Result<BackendKind, Failure> {
        if asks_for_programs {
            return Ok(BackendKind::Programs);
        }

        // The file's warnings are printed when it is first read. Those of the options come when the test is resolved again.
        self.requested_test()?;
        let spec = logging::silently(|| self.resolve(BackendKind::Simulation, None))?;
        Ok(sim::backend_for(&spec))
    }

    /// Returns the system as it was named, if the test is its usual one but for faults, seed and length.
    pub(super) fn plain_system(&self) -> Option<&str> {
        let has_settings = Overrides { time: None, ..self.options.clone() } != Overrides::default();
        let is_changed = has_settings || self.workload.is_some() || self.client.is_some() || self.described.is_some();

        (!is_changed && self.names_system()).then_some(&self.system)
    }

    /// Returns true if the test is one that shrinking has written.
    pub(super) fn is_small_test(&self) -> bool {
        Path::new(&self.system).is_file()
            && fs::read_to_string(&self.system).is_ok_and(|text| Evidence::read(&text).is_some())
    }

    fn names_system(&self) -> bool {
        matches!(self.requested_test(), Ok(RequestedTest::System(_)))
    }

    /// Returns the faults of `--faults`, or else those of a test file that has `usual` or `all`.
    fn fault_set(&self) -> Option<FaultSet> {
        self.faults.iter().cloned().reduce(FaultSet::and).or_else(|| match self.requested_test() {
            Ok(RequestedTest::Test(file)) => file.fault_set.clone(),
            _ => None,
        })
    }

    /// Returns the options that a lone command can have, unless any other is given.
    pub(super) fn of_command(&self) -> Option<CommandOptions> {
        let Overrides { time, processors, .. } = self.options;

        let has_others = self.options != Overrides { time, processors, ..Overrides::default() };
        let has_test =
            self.another.is_some() || self.workload.is_some() || self.client.is_some() || !self.faults.is_empty();
        (!has_others && !has_test && !self.without_bugs).then_some(CommandOptions { seed: self.seed, time, processors })
    }

    /// Returns true if the command line chooses a release.
    pub(super) fn names_release(&self) -> bool {
        self.options.release.is_some()
    }

    /// Returns the treatment of faults that this machine cannot inject: only those that nobody has named are left out.
    pub(super) fn unsupported(&self) -> Unsupported {
        let are_named = match self.fault_set() {
            Some(menu) => matches!(menu, FaultSet::These(_)),
            None => !self.names_system(),
        };
        if are_named { Unsupported::Refuse } else { Unsupported::LeaveOut }
    }

    /// Returns the arguments with which a written test still leaves out the faults that this machine lacks.
    pub(super) fn unnamed_faults(&self) -> Vec<String> {
        let set = match self.fault_set() {
            Some(FaultSet::All) => "all",
            None | Some(FaultSet::Usual) if self.unsupported() == Unsupported::LeaveOut => "usual",
            _ => return Vec::new(),
        };
        vec!["--faults".to_owned(), set.to_owned()]
    }

    /// Returns the test that the options change: that of a file, or the default test of a system.
    fn base_test(&self, backend: BackendKind, hosts: Option<usize>) -> Result<TestSpec, Failure> {
        match (self.requested_test()?, &self.another) {
            (RequestedTest::Test(file), None) => Ok(file.spec.clone()),

            (RequestedTest::Test(file), Some(another)) => {
                Ok(file.spec.clone().with_system(open_system(another, Path::new(""))?))
            }

            // The number of nodes is passed here because the default number of workers follows from it.
            (RequestedTest::System(system_ref), None) => {
                Ok(TestSpec::usual(system_ref.clone(), self.options.nodes.or(hosts), fresh_seed(), backend))
            }

            (RequestedTest::System(system_ref), Some(another)) => Err(Failure::BadArguments(format!(
                "--system replaces the system of a test file, but `{}` is a system: name `{another}` instead of it",
                system_ref.name()
            ))),
        }
    }

    fn requested_test(&self) -> Result<&RequestedTest, Failure> {
        if let Some(requested) = self.requested.get() {
            return Ok(requested);
        }

        let requested = self.read_argument();
        let requested =
            requested.map_err(|failure| other_file::explained(failure, Path::new(&self.system), Purpose::Test))?;
        Ok(self.requested.get_or_init(|| requested))
    }

    /// Reads the positional argument, which may end with a release.
    fn read_argument(&self) -> Result<RequestedTest, Failure> {
        if let Some(system) = &self.described {
            return Ok(RequestedTest::System(SystemRef::Described(Box::new(system.clone()))));
        }

        let (word, release) = Version::split_off(&self.system);
        let Some(release) = release.filter(|_| !Path::new(&self.system).is_file()) else {
            return RequestedTest::named(&self.system);
        };

        let release = release.parse().map_err(Failure::BadArguments)?;
        Ok(match RequestedTest::named(word)? {
            RequestedTest::System(system) => RequestedTest::System(system.at_release(&release)),
            RequestedTest::Test(mut file) => {
                file.spec.system = file.spec.system.at_release(&release);
                RequestedTest::Test(file)
            }
        })
    }
}

impl RequestedTest {
    /// Finds what a word names. A file with the key `system` is a test; any other describes a system.
    fn named(word: &str) -> Result<RequestedTest, Failure> {
        let path = Path::new(word);

        // A file of the user takes precedence over the bundled file with the same path.
        let on_disk = is_path(word) && path.exists();
        if let Some(script) = BundledFile::find_test(path).filter(|_| !on_disk) {
            return Ok(RequestedTest::Test(Box::new(script.test()?.into())));
        }

        if !is_path(word) {
            RequestedTest::check_name(word)?;
            return Ok(RequestedTest::System(open_system(word, Path::new(""))?));
        }

        if let Some(system) = BundledFile::find(BundledKind::System, path).filter(|_| !on_disk) {
            return Ok(RequestedTest::System(SystemRef::from(system.name)));
        }

        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let meant = did_you_mean_file(path);
        let text = fs::read_to_string(path).map_err(|error| invalid(&format!("{error}{meant}")))?;
        let keys = match compose::is_compose_file(path) {
            true => Table::new(),
            false => text.parse().map_err(|error| invalid(&file_mistake::of_toml(&error, &text)))?,
        };

        // The message about a test says best what to do with a table around all its keys.
        let has_wrapped_test = !keys.contains_key("name") && keys.values().any(|table| table.get("system").is_some());
        if !keys.contains_key("system") && !has_wrapped_test {
            if !keys.contains_key("name") && ["script", "faults", "time"].iter().any(|key| keys.contains_key(*key)) {
                return Err(invalid(&r#"a test must name its system before its first table, as in: system = "raft""#));
            }

            let system = System::parse(path, &text)?;
            warn_of_mistakes(&system, None);
            return Ok(RequestedTest::System(SystemRef::Described(Box::new(system))));
        }

        let file = TestFile::parse(path, &text)?;
        if let SystemRef::Described(system) = &file.spec.system {
            warn_of_mistakes(system, Some(path));
        }
        Ok(RequestedTest::Test(Box::new(file)))
    }

    /// Rejects an unknown system if its name resembles that of a file or a script. The many rows that begin with the name
    /// of a system must not hide that system.
    fn check_name(word: &str) -> Result<(), Failure> {
        if System::named(word).is_ok() {
            return Ok(());
        }

        if Path::new(word).is_file() {
            let program = grudge_testbed::console::program::name();
            return Err(Failure::BadArguments(format!(
                "`{word}` does not describe a system: that takes a file of TOML or Compose. For a server, \
                 `{program} init my.toml -- COMMAND` writes one"
            )));
        }

        let meant_file = did_you_mean_file(Path::new(word));
        if !meant_file.is_empty() {
            return Err(Failure::BadArguments(format!("there is no system or file `{word}`{meant_file}")));
        }

        let tests = BundledFile::of(BundledKind::Script).chain(BundledFile::of(BundledKind::Row));
        let scripts = bundled::similar(word, tests.map(|script| script.name));
        let systems = bundled::similar(word, BundledFile::of(BundledKind::System).map(|system| system.name));
        if scripts.is_empty() || (!systems.is_empty() && scripts.len() > systems.len()) {
            return Ok(());
        }

        let meant = bundled::did_you_mean(&scripts);
        Err(Failure::BadArguments(format!("unknown system or script `{word}`{meant}; `grudge list` names all")))
    }
}
