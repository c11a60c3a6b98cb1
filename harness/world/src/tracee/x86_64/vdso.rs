//! The world's own vDSO, through which programs read their clocks without a system call (vdso(7)).
//!
//! It is two pages that a process shares with the world: the times, and a shared object whose functions read them. Each
//! reading takes a little time, and after many in a row it becomes a system call, so that a loop on the clock ends.

use std::arch::global_asm;
use std::num::NonZeroUsize;
use std::os::fd::OwnedFd;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::unistd::ftruncate;

use crate::abi::bytes_of;

/// The length of the mapping.
pub(in crate::tracee) const LENGTH: usize = 0x2000;
/// The offset of room for the world's own use.
pub(in crate::tracee) const SPARE: usize = 0x100;
/// The offset of the shared object.
pub(in crate::tracee) const OBJECT: usize = 0x1000;
/// The offset of the code in that.
const CODE: usize = 0x800;

/// The nanoseconds by which a reading moves the clocks.
const STEP: u64 = 25;
/// The readings after which the next is a system call, and a bound on those that are added in a loop on the clock.
const READINGS: u64 = 200;
const FURTHER_READINGS: u64 = 61;

/// The beginning of the first page, in nanoseconds.
#[repr(C)]
struct Times {
    monotonic: AtomicU64,
    wall: AtomicU64,
    /// The time that readings have added to both.
    used: AtomicU64,
    step: AtomicU64,
    /// The most that they may add.
    limit: AtomicU64,
}

// The masks have a bit for each id of a clock: those that are answered here, and those of them that are the wall clock.
global_asm!(
    ".pushsection .rodata",
    ".globl grudge_vdso_code",
    ".hidden grudge_vdso_code",
    "grudge_vdso_code:",
    ".Lgrudge_vdso:",
    "    .short .Lgrudge_clock_gettime - .Lgrudge_vdso, .Lgrudge_gettimeofday - .Lgrudge_vdso",
    "    .short .Lgrudge_time - .Lgrudge_vdso, .Lgrudge_getcpu - .Lgrudge_vdso, .Lgrudge_end - .Lgrudge_vdso",
    //
    ".Lgrudge_clock_gettime:",
    "    lea r8, [rip + .Lgrudge_vdso]",
    "    sub r8, {code}",
    "    cmp edi, 11",
    "    ja 3f",
    "    mov ecx, 0x8f3",
    "    bt ecx, edi",
    "    jnc 3f",
    "    mov rax, [r8 + 16]",
    "    add rax, [r8 + 24]",
    "    cmp rax, [r8 + 32]",
    "    ja 3f",
    "    mov [r8 + 16], rax",
    "    mov ecx, 0x821",
    "    bt ecx, edi",
    "    jnc 2f",
    "    add r8, 8",
    "2:  add rax, [r8]",
    "    xor edx, edx",
    "    mov ecx, 1000000000",
    "    div rcx",
    "    mov [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    "    ret",
    "3:  mov eax, 228",
    "    syscall",
    "    ret",
    //
    ".Lgrudge_gettimeofday:",
    "    test rsi, rsi",
    "    jz 2f",
    "    mov qword ptr [rsi], 0",
    "2:  test rdi, rdi",
    "    jz 3f",
    "    mov rsi, rdi",
    "    xor edi, edi",
    "    call .Lgrudge_clock_gettime",
    "    mov rax, [rsi + 8]",
    "    xor edx, edx",
    "    mov ecx, 1000",
    "    div rcx",
    "    mov [rsi + 8], rax",
    "3:  xor eax, eax",
    "    ret",
    //
    ".Lgrudge_time:",
    "    push rdi",
    "    sub rsp, 16",
    "    mov rsi, rsp",
    "    xor edi, edi",
    "    call .Lgrudge_clock_gettime",
    "    pop rax",
    "    pop rdx",
    "    pop rdi",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], rax",
    "2:  ret",
    //
    ".Lgrudge_getcpu:",
    "    xor eax, eax",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], eax",
    "2:  test rsi, rsi",
    "    jz 3f",
    "    mov [rsi], eax",
    "3:  ret",
    ".Lgrudge_end:",
    ".popsection",
    code = const OBJECT + CODE,
);

/// The functions, in the order of the table at the beginning of the code.
const FUNCTIONS: [&str; 4] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time", "__vdso_getcpu"];

unsafe extern "C" {
    /// The offsets of the functions and of the end, followed by the functions.
    static grudge_vdso_code: u8;
}

/// Returns the code, and the offsets of its functions.
fn code() -> (&'static [u8], [u16; 4]) {
    // SAFETY: the assembly above begins with this table, and is as long as its last entry says.
    unsafe {
        let start = &raw const grudge_vdso_code;
        let [offsets @ .., end] = start.cast::<[u16; 5]>().read_unaligned();
        (std::slice::from_raw_parts(start, end.into()), offsets)
    }
}

/// Builds the smallest shared object in which the C libraries, Go and rustix find functions (elf(5)).
fn shared_object() -> Vec<u8> {
    const DYNAMIC: u64 = 0x100;
    const HASH: u64 = 0x200;
    const SYMBOLS: u64 = 0x300;
    const NAMES: u64 = 0x400;
    const VERSIONS: u64 = 0x500;
    const DEFINITIONS: u64 = 0x600;
    const SIZE: u64 = (LENGTH - OBJECT) as u64;

    let mut object = vec![0; LENGTH - OBJECT];
    let mut put = |offset: u64, bytes: &[u8]| object[offset as usize..][..bytes.len()].copy_from_slice(bytes);

    // The header: a shared object for x86-64, with two program headers of 56 bytes behind its own 64.
    put(0, b"\x7fELF\x02\x01\x01");
    put(16, bytes_of::<u16>(&[3, 62, 1, 0]));
    put(32, bytes_of::<u64>(&[64]));
    put(52, bytes_of::<u16>(&[64, 56, 2, 64]));

    // PT_LOAD, readable and executable; PT_DYNAMIC, readable.
    put(64, bytes_of::<u64>(&[1 | 5 << 32, 0, 0, 0, SIZE, SIZE, 0x1000]));
    put(120, bytes_of::<u64>(&[2 | 4 << 32, DYNAMIC, DYNAMIC, DYNAMIC, 10 * 16, 10 * 16, 8]));

    let (code, offsets) = code();
    put(CODE as u64, code);

    // Each symbol is a global function in some section. The first one is empty.
    let mut names = b"\0linux-vdso.so.1\0LINUX_2.6\0".to_vec();
    for ((name, offset), number) in FUNCTIONS.iter().zip(offsets).zip(1..) {
        let symbol = [names.len() as u64 | 0x12 << 32 | 1 << 48, CODE as u64 + u64::from(offset), 1];
        put(SYMBOLS + 24 * number, bytes_of(&symbol));
        names.extend(name.bytes().chain([0]));
    }
    put(NAMES, &names);

    // One bucket, whose chain leads through all symbols.
    put(HASH, bytes_of::<u32>(&[1, 5, 1, 0, 2, 3, 4, 0]));

    // The versions: that of the object itself, and the one of all symbols, each with the hash and the place of its name.
    put(DEFINITIONS, bytes_of::<u32>(&[1 | 1 << 16, 1 | 1 << 16, 0x0dee_bfa1, 20, 28, 1, 0]));
    put(DEFINITIONS + 28, bytes_of::<u32>(&[1, 2 | 1 << 16, 0x03ae_75f6, 20, 0, 17, 0]));
    put(VERSIONS, bytes_of::<u16>(&[0, 2, 2, 2, 2]));

    // DT_HASH, DT_STRTAB, DT_SYMTAB, DT_STRSZ, DT_SYMENT, DT_SONAME.
    put(DYNAMIC, bytes_of::<u64>(&[4, HASH, 5, NAMES, 6, SYMBOLS, 10, names.len() as u64, 11, 24, 14, 1]));
    // DT_VERSYM, DT_VERDEF, DT_VERDEFNUM.
    put(DYNAMIC + 6 * 16, bytes_of::<u64>(&[0x6fff_fff0, VERSIONS, 0x6fff_fffc, DEFINITIONS, 0x6fff_fffd, 2]));
    object
}

/// The world's side of the two pages of one program. Its forks share them, since only one thread runs at a time.
pub(crate) struct Vdso(NonNull<Times>);

impl Vdso {
    /// Fills an empty file in memory, and maps it.
    pub(in crate::tracee) fn create(file: &OwnedFd) -> nix::Result<Vdso> {
        ftruncate(file, LENGTH as i64)?;
        nix::sys::uio::pwrite(file, &shared_object(), OBJECT as i64)?;

        let length = NonZeroUsize::new(OBJECT).expect("it is a page");
        // SAFETY: this is a new mapping of a file that is long enough.
        let pages =
            unsafe { mmap(None, length, ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED, file, 0) }?;
        Ok(Vdso(pages.cast()))
    }

    fn times(&self) -> &Times {
        // SAFETY: the page is mapped until this is dropped, and is accessed only through atomics.
        unsafe { self.0.as_ref() }
    }

    /// Sets the clocks for the thread that runs next. With `is_free`, reading them takes no time. `round` counts the
    /// calls that a loop on the clock has made so far.
    pub(crate) fn show(&self, monotonic: Duration, wall: Duration, is_free: bool, round: u32) {
        // With a fixed number, a loop would always stop at the same place. Go cannot preempt a goroutine at some.
        let further = if round == 0 { 0 } else { u64::from(crc32fast::hash(&round.to_be_bytes())) % FURTHER_READINGS };

        let times = self.times();
        times.monotonic.store(monotonic.as_nanos() as u64, Ordering::Relaxed);
        times.wall.store(wall.as_nanos() as u64, Ordering::Relaxed);
        times.used.store(0, Ordering::Relaxed);
        times.step.store(if is_free { 0 } else { STEP }, Ordering::Relaxed);
        times.limit.store(STEP * (READINGS + further), Ordering::Relaxed);
    }

    /// Returns the time that the readings have taken since then. It is twice what they have seen, so that even a clock
    /// at half its speed has not gone back at the next reading.
    pub(crate) fn time_taken(&self) -> Duration {
        Duration::from_nanos(2 * self.times().used.load(Ordering::Relaxed).min(STEP * (READINGS + FURTHER_READINGS)))
    }
}

impl Drop for Vdso {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the page any more.
        let _ = unsafe { munmap(self.0.cast(), OBJECT) };
    }
}
