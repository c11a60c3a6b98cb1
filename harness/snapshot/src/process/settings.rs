//! The state that all threads of a process share, beside memory and descriptors.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use nix::libc;
use procfs::process::Stat;
use syscalls::Sysno;

use crate::batch::{Address, Answers, Batch};
use crate::loan::FIRST_DESCRIPTOR;
use crate::pids::LAST_PID;
use crate::tracee::Tracee;

/// The limits of getrlimit(2) (`RLIM_NLIMITS`).
const LIMITS: usize = 16;

/// Up to this limit of its stack, the kernel puts the mappings of every program at the same addresses.
const MAX_STACK_BYTES: u64 = 100 << 20;

/// The words of the kernel's `struct sigaction`.
const ACTION_WORDS: usize = 4;
const MASK_BYTES: u64 = 8;

/// `MEMBARRIER_CMD_GET_REGISTRATIONS`, which Linux has since 6.3.
const GET_BARRIER_REGISTRATIONS: u64 = 1 << 9;

/// The addresses that the kernel has noted of the parts of a program. A `struct prctl_mm_map` begins with them.
pub(super) struct Layout {
    code: [u64; 2],
    data: [u64; 2],
    start_of_heap: u64,
    start_of_stack: u64,
    arguments: [u64; 2],
    environment: [u64; 2],
    pub program: PathBuf,
}

/// What only the process itself can tell.
#[derive(Default)]
pub(super) struct Settings {
    /// The signals that do not have their default action.
    actions: Vec<SignalAction>,
    /// The soft and the hard one of each.
    limits: Vec<[u64; 2]>,
    end_of_heap: u64,
    file_mask: u64,
    personality: u64,
    is_dumpable: bool,
    adopts_orphans: bool,
    has_no_huge_pages: bool,
    /// The number of its keys of pkeys(7), beside the default one.
    keys: u64,
    /// The commands of membarrier(2) by which it has registered.
    barriers: u64,
}

struct SignalAction {
    signal: u64,
    words: [u64; ACTION_WORDS],
}

impl Layout {
    pub(super) fn of(stat: &Stat, program: PathBuf) -> Result<Layout> {
        let field = |field: Option<u64>| field.context("this kernel hides the layout of a program");
        Ok(Layout {
            code: [stat.startcode, stat.endcode],
            data: [field(stat.start_data)?, field(stat.end_data)?],
            start_of_heap: field(stat.start_brk)?,
            start_of_stack: stat.startstack,
            arguments: [field(stat.arg_start)?, field(stat.arg_end)?],
            environment: [field(stat.env_start)?, field(stat.env_end)?],
            program,
        })
    }

    /// Gives it to a process that has no mapping of another program, and has just opened its own.
    pub(super) fn restore(&self, batch: &mut Batch, settings: &Settings) {
        let heap_and_stack = [self.start_of_heap, settings.end_of_heap, self.start_of_stack];

        // The auxiliary vector stays. The descriptor of the program is the upper half of the last word.
        let rest = [0, FIRST_DESCRIPTOR << 32];
        let words = [&self.code[..], &self.data, &heap_and_stack, &self.arguments, &self.environment, &rest].concat();

        let map = batch.words(&words);
        batch.control(libc::PR_SET_MM, &[libc::PR_SET_MM_MAP as u64, map, size_of_val(words.as_slice()) as u64]);
    }
}

impl Settings {
    /// Asks a process with a workspace. That changes some of them.
    pub(super) fn of(tracee: Tracee) -> Result<Settings> {
        let mut batch = Batch::default();
        let actions: Vec<_> = (1..=64).map(|signal| (signal, ask_for_action(&mut batch, signal))).collect();
        let limits: Vec<_> = (0..LIMITS).map(|resource| ask_for_limit(&mut batch, resource)).collect();

        let adopts_orphans = batch.room(1);
        batch.control(libc::PR_GET_CHILD_SUBREAPER, &[adopts_orphans]);

        let end_of_heap = batch.call(Sysno::brk, &[0]);
        let file_mask = batch.call(Sysno::umask, &[0]);
        let personality = batch.call(Sysno::personality, &[u32::MAX.into()]);
        let is_dumpable = batch.control(libc::PR_GET_DUMPABLE, &[]);
        let has_no_huge_pages = batch.control(libc::PR_GET_THP_DISABLE, &[]);
        let next_key = batch.attempt(Sysno::pkey_alloc, &[]);
        let barriers = batch.attempt(Sysno::membarrier, &[GET_BARRIER_REGISTRATIONS]);

        let answers = batch.run(tracee)?;
        let limits: Vec<[u64; 2]> = limits.into_iter().map(|address| answers.words(address)).collect();
        ensure!(limits[libc::RLIMIT_STACK as usize][0] <= MAX_STACK_BYTES, "it has raised the limit of its stack");

        Ok(Settings {
            actions: actions.into_iter().filter_map(|(signal, at)| SignalAction::of(signal, at, &answers)).collect(),
            limits,
            end_of_heap: answers.raw(end_of_heap),
            file_mask: answers.raw(file_mask),
            personality: answers.raw(personality),
            is_dumpable: answers.raw(is_dumpable) == 1,
            adopts_orphans: answers.words(adopts_orphans) != [0],
            has_no_huge_pages: answers.raw(has_no_huge_pages) != 0,
            keys: answers.result(next_key).map_or(0, |next| next - 1),
            barriers: answers.result(barriers).unwrap_or_default(),
        })
    }

    /// Restores those that a process needs before its memory, and sets faster while it has one thread.
    pub(super) fn restore_first(&self, batch: &mut Batch) {
        for _ in 0..self.keys {
            batch.call(Sysno::pkey_alloc, &[]);
        }
        for command in (0..u64::BITS).map(|bit| 1 << bit).filter(|command| self.barriers & command != 0) {
            batch.call(Sysno::membarrier, &[command]);
        }
    }

    /// Restores those that it needs all rights for.
    pub(super) fn restore(&self, batch: &mut Batch) {
        for SignalAction { signal, words } in &self.actions {
            let action = batch.words(words);
            batch.call(Sysno::rt_sigaction, &[*signal, action, 0, MASK_BYTES]);
        }
        for (resource, limit) in self.limits.iter().enumerate() {
            let limit = batch.words(limit);
            batch.call(Sysno::setrlimit, &[resource as u64, limit]);
        }

        batch.call(Sysno::umask, &[self.file_mask]);
        batch.call(Sysno::personality, &[self.personality]);
        batch.control(libc::PR_SET_CHILD_SUBREAPER, &[self.adopts_orphans.into()]);
        batch.control(libc::PR_SET_THP_DISABLE, &[self.has_no_huge_pages.into()]);
    }

    /// Restores the one that a change of its user resets.
    pub(super) fn restore_last(&self, batch: &mut Batch) {
        batch.control(libc::PR_SET_DUMPABLE, &[self.is_dumpable.into()]);
    }
}

fn ask_for_action(batch: &mut Batch, signal: u64) -> Address {
    let room = batch.room(ACTION_WORDS);
    batch.call(Sysno::rt_sigaction, &[signal, 0, room, MASK_BYTES]);
    room
}

fn ask_for_limit(batch: &mut Batch, resource: usize) -> Address {
    let room = batch.room(2);
    batch.call(Sysno::getrlimit, &[resource as u64, room]);
    room
}

impl SignalAction {
    fn of(signal: u64, address: Address, answers: &Answers) -> Option<SignalAction> {
        let words = answers.words(address);
        (words != [0; ACTION_WORDS]).then_some(SignalAction { signal, words })
    }
}

/// Asks a process with a workspace for the last id of its PID namespace.
pub(super) fn last_pid_for(tracee: Tracee) -> Result<i32> {
    let mut batch = Batch::default();
    let opened = batch.open(LAST_PID, libc::O_RDONLY);
    let descriptor = batch.run(tracee)?.raw(opened);

    let mut batch = Batch::default();
    let text = batch.room(1);
    batch.call(Sysno::read, &[descriptor, text, size_of::<u64>() as u64]);

    let [text] = batch.run(tracee)?.words(text);
    Ok(str::from_utf8(&text.to_ne_bytes())?.trim_end_matches(['\0', '\n']).parse()?)
}
