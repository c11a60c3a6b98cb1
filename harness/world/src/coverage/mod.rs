//! Records which functions the programs of nodes enter, without a rebuild.
//!
//! Each function begins with a breakpoint, which is removed from all processes once any has reached it. So a function
//! costs one stop in a whole run: Nagy and Hicks, "Full-speed Fuzzing", 2019. That stop takes no simulated time and draws
//! no random choice. Only a program that reads its own code, or that blocks SIGTRAP and relies on it, can tell.

mod functions;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::Duration;

use nix::libc;
use object::{Object, ObjectSection, ObjectSymbol};
use rustc_hash::FxHashSet;

use crate::arch::BREAKPOINT;
use crate::halt::Halt;
use crate::process::{Process, ProcessId, Processes, ThreadId};
use crate::tracee::CallRegisters;
use functions::Elf;

/// The bytes that a tracer writes at once.
const WORD: usize = size_of::<usize>();
/// A larger file is not read, and has no breakpoints.
const MAX_PROGRAM_BYTES: u64 = 512 << 20;

/// Programs whose functions say nothing about the system that they run or start. A version may follow the name.
const INTERPRETERS: [&str; 16] = [
    "python", "pypy", "java", "deno", "bun", "ruby", "perl", "php", "lua", "beam.smp", "dotnet", "bb", "sh", "dash",
    "bash", "env",
];
/// The symbol by which Node.js is known, since its name is a common one for the program of a node.
const NODE_JS: &str = "_ZN4node5StartEiPPc";
/// A process that starts during a run is a server if it still works after this time.
const LIFE_OF_TOOL: Duration = Duration::from_secs(1);

/// The programs that nodes have executed.
pub(crate) struct Coverage {
    is_recorded: bool,
    programs: Vec<Program>,
    /// Those that get no breakpoints, and need not be read again.
    spared: Vec<ProgramFile>,
    /// The processes that have breakpoints.
    loaded: BTreeMap<ProcessId, LoadedCode>,
}

struct Program {
    file: ProgramFile,
    /// The addresses that the file gives to its first instruction and to its code.
    entry: u64,
    start: u64,
    /// Its code, with the breakpoints that are left.
    code: Vec<u8>,
    /// In the order of their offsets.
    functions: Vec<Function>,
    /// Set unless it is a tool of a start script, such as `mkdir`.
    is_server: bool,
}

/// The identity of a program. Each node sees its files on a device of its own.
#[derive(Clone, PartialEq)]
struct ProgramFile {
    name: String,
    length: u64,
    modified: i64,
}

struct Function {
    /// Its place in the code.
    offset: usize,
    /// The code that its breakpoint replaces.
    first_bytes: [u8; BREAKPOINT.len()],
    name: String,
    entered: Option<Duration>,
}

/// The code of a program in the memory of a process.
#[derive(Clone, Copy)]
struct LoadedCode {
    program: usize,
    address: u64,
    /// The time of the history at which it was loaded, unless that was earlier.
    since: Option<Duration>,
}

/// What a run has recorded of a function.
#[derive(Clone, Copy, Debug)]
pub struct FunctionRecord<'a> {
    /// The name of its program's file.
    pub program: &'a str,
    /// Its symbol, or else its address in that file.
    pub name: &'a str,
    /// The time of the history at which a node has first entered it, or zero if that was earlier.
    pub entered: Option<Duration>,
}

impl Coverage {
    /// Without `is_recorded`, no program gets breakpoints.
    pub(crate) fn new(is_recorded: bool) -> Coverage {
        Coverage { is_recorded, programs: Vec::new(), spared: Vec::new(), loaded: BTreeMap::new() }
    }

    pub(crate) fn has_breakpoints(&self) -> bool {
        !self.programs.is_empty()
    }

    /// Returns the functions of the servers of all nodes.
    pub(crate) fn functions(&self) -> impl Iterator<Item = FunctionRecord<'_>> {
        self.programs.iter().filter(|program| program.is_server).flat_map(|program| {
            let name = &program.file.name;
            program.functions.iter().map(|it| FunctionRecord { program: name, name: &it.name, entered: it.entered })
        })
    }

    /// Sets the breakpoints in a process of a node that has just executed its program, at this time of the history.
    pub(crate) fn begin_program(&mut self, id: ProcessId, process: &Process, now: Option<Duration>) {
        if self.is_recorded
            && let Some(code) = self.set_breakpoints(process, now)
        {
            self.loaded.insert(id, code);
        }
    }

    /// Notes that a process has got a copy of the memory of its parent.
    pub(crate) fn inherit(&mut self, parent: ProcessId, child: ProcessId) {
        if let Some(code) = self.loaded.get(&parent) {
            self.loaded.insert(child, *code);
        }
    }

    pub(crate) fn end_program(&mut self, id: ProcessId) {
        self.loaded.remove(&id);
    }

    /// Notes that a process listens for connections. A small server may enter no new function once the run has begun.
    pub(crate) fn note_server(&mut self, id: ProcessId) {
        if let Some(loaded) = self.loaded.get(&id) {
            self.programs[loaded.program].is_server = true;
        }
    }

    /// Returns true if the SIGTRAP of the running thread comes from a breakpoint. It then stands before its function
    /// again. `now` is the time of the history.
    pub(crate) fn pass_breakpoint(
        &mut self,
        processes: &Processes,
        id: ThreadId,
        now: Option<Duration>,
    ) -> Result<bool, Halt> {
        let tracee = processes.thread(id).tracee();
        let process = processes.thread(id).process();
        let Some(loaded) = self.loaded.get(&process) else { return Ok(false) };

        let registers = tracee.registers()?;
        let breakpoint = registers.breakpoint();
        let offset = breakpoint.wrapping_sub(loaded.address) as usize;

        let Program { code, functions, is_server, .. } = &mut self.programs[loaded.program];
        let Ok(index) = functions.binary_search_by_key(&offset, |function| function.offset) else { return Ok(false) };
        functions[index].entered.get_or_insert(now.unwrap_or_default());
        *is_server |= now > loaded.since.map(|since| since + LIFE_OF_TOOL);
        code[offset..][..BREAKPOINT.len()].copy_from_slice(&functions[index].first_bytes);

        let offset = offset.min(code.len() - WORD);
        let word = usize::from_ne_bytes(*code[offset..].first_chunk().expect("the code has a word"));
        tracee.write_code(loaded.address + offset as u64, word)?;
        tracee.set_registers(&registers.at_instruction(breakpoint))?;

        // A process that cannot be written to now comes to the breakpoint itself.
        for (other, code) in &self.loaded {
            if *other != process && code.program == loaded.program {
                let _ = processes.leader_of(processes.process(*other)).write_code(code.address + offset as u64, word);
            }
        }
        Ok(true)
    }

    /// Returns none if the process gets none.
    fn set_breakpoints(&mut self, process: &Process, now: Option<Duration>) -> Option<LoadedCode> {
        let folder = Path::new("/proc").join(process.pid().to_string());
        let index = self.program_at(&folder.join("exe"))?;
        let program = &self.programs[index];

        let entry = process.image().auxiliary.iter().find(|entry| entry.key == libc::AT_ENTRY)?.value;
        let address = program.start.wrapping_add(entry.wrapping_sub(program.entry));

        // Unlike process_vm_writev(2), this file lets a tracer write to memory that is read-only.
        let memory = File::options().write(true).open(folder.join("mem")).ok()?;
        memory.write_all_at(&program.code, address).ok()?;
        Some(LoadedCode { program: index, address, since: now })
    }

    /// Returns the index of the program at a path of `/proc`, unless its functions cannot be found.
    fn program_at(&mut self, link: &Path) -> Option<usize> {
        let metadata = fs::metadata(link).ok().filter(|metadata| metadata.len() <= MAX_PROGRAM_BYTES)?;
        let name = fs::read_link(link).ok()?.file_name()?.to_string_lossy().into_owned();
        if INTERPRETERS.contains(&name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.')) {
            return None;
        }

        let file = ProgramFile { name, length: metadata.len(), modified: metadata.mtime() };
        if let Some(known) = self.programs.iter().position(|program| program.file == file) {
            return Some(known);
        }

        if self.spared.contains(&file) {
            return None;
        }

        let Some(program) = Program::parse(file.clone(), &fs::read(link).ok()?) else {
            self.spared.push(file);
            return None;
        };
        self.programs.push(program);
        Some(self.programs.len() - 1)
    }
}

impl Program {
    fn parse(file: ProgramFile, bytes: &[u8]) -> Option<Program> {
        let elf = Elf::parse(bytes).ok().filter(|elf| elf.dynamic_symbols().all(|it| it.name() != Ok(NODE_JS)))?;
        let text = elf.section_by_name(".text")?;
        let start = text.address();

        let mut code = text.data().ok().filter(|code| code.len() >= WORD)?.to_vec();
        let mut functions = Vec::new();
        let mut names = FxHashSet::default();

        for (address, name) in functions::of(&elf).range(start..start.checked_add(code.len() as u64)?) {
            let offset = (address - start) as usize;
            let Some(place) = code[offset..].first_chunk_mut() else { continue };
            let first_bytes = std::mem::replace(place, BREAKPOINT);

            // The program's own breakpoints have to reach it.
            if first_bytes != BREAKPOINT {
                let name = match String::from_utf8_lossy(name) {
                    _ if name.is_empty() => format!("{address:#x}"),
                    text if names.insert(*name) => text.into(),
                    text => format!("{text} at {address:#x}"),
                };
                functions.push(Function { offset, first_bytes, name, entered: None });
            }
        }
        Some(Program { file, entry: elf.entry(), start, code, functions, is_server: false })
    }
}
