//! The world's own vDSO, through which programs read their clocks without a system call (vdso(7)).
//!
//! It is two pages that a process shares with the world: the times, and a shared object whose functions read them. Each
//! reading takes a little time, and after many in a row it becomes a system call, so that a loop on the clock ends.

use std::num::NonZeroUsize;
use std::os::fd::OwnedFd;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::unistd::ftruncate;
use object::elf;

use super::{SMALLEST_PAGE_BYTES, page_bytes};
use crate::abi::elf::{Dynamic, Header, Segment, Symbol, Version};
use crate::abi::{Plain, bytes_of};
use crate::arch::vdso::{FUNCTIONS, MACHINE, VERSION};

/// The room for the times, which ends where the second page begins. The shared object there has as much.
pub(crate) const ROOM: usize = SMALLEST_PAGE_BYTES as usize;
/// The offset behind the times at which the rest of their room is for the world's own use.
const SPARE: usize = 0x100;
/// The offset of the code in the shared object.
pub(crate) const CODE: usize = 0x800;

/// The clocks that are answered without a system call, and those of them that are the wall clock, with a bit for each id.
pub(crate) const CLOCKS: u32 = 0x8f3;
pub(crate) const WALL_CLOCKS: u32 = 0x821;

/// The nanoseconds by which a reading moves the clocks. It stands for the computing since the last one, too. Runtimes such as
/// .NET enlarge a loop until it takes more than a microsecond, and would never stop if no time passed.
const STEP: u64 = 1_250;
/// The readings after which the next is a system call, and a bound on those that are added in a loop on the clock.
const READINGS: u64 = 200;
const FURTHER_READINGS: u64 = 61;

/// What the functions read, in nanoseconds.
#[repr(C)]
pub(crate) struct Times {
    pub monotonic: AtomicU64,
    pub wall: AtomicU64,
    /// The time that readings have added to both.
    pub used: AtomicU64,
    pub step: AtomicU64,
    /// The most that they may add.
    pub limit: AtomicU64,
}

/// The offsets of the tables in the shared object.
const DYNAMIC: usize = 0x100;
const HASH: usize = 0x200;
const SYMBOLS: usize = 0x300;
const NAMES: usize = 0x400;
const VERSIONS: usize = 0x500;
const DEFINITIONS: usize = 0x600;

const OBJECT_NAME: &str = "linux-vdso.so.1";

unsafe extern "C" {
    /// The offsets of the functions and of the end, followed by the functions. Each processor has [its own](crate::arch::vdso).
    static grudge_vdso_code: u8;
}

/// Returns the code, and the offsets of its functions.
fn code() -> (&'static [u8], [u16; FUNCTIONS.len()]) {
    // SAFETY: the assembly begins with this table, and is as long as its last entry says.
    unsafe {
        let start = &raw const grudge_vdso_code;
        let [offsets @ .., end] = start.cast::<[u16; FUNCTIONS.len() + 1]>().read_unaligned();
        (std::slice::from_raw_parts(start, end.into()), offsets)
    }
}

/// Returns the length of the mapping.
pub(super) fn length() -> u64 {
    2 * page_bytes()
}

/// Returns the offset of the shared object in the mapping.
pub(super) fn object() -> u64 {
    page_bytes()
}

/// Returns the offset of the times.
fn times() -> usize {
    object() as usize - ROOM
}

/// Returns the offset of room for the world's own use.
pub(super) fn spare() -> u64 {
    (times() + SPARE) as u64
}

/// Builds the smallest shared object in which the C libraries, Go and rustix find functions (elf(5)).
fn shared_object() -> Vec<u8> {
    let mut object = vec![0; ROOM];
    let (code, offsets) = code();
    put(&mut object, CODE, code);

    let mut names = vec![0];
    let own_name = add_name(&mut names, OBJECT_NAME);
    let version_name = add_name(&mut names, VERSION);

    // Each symbol is a global function in some section. The first one is empty.
    let mut symbols = vec![Symbol::default()];
    for (name, offset) in FUNCTIONS.iter().zip(offsets) {
        let name = add_name(&mut names, name);
        let kind = elf::STB_GLOBAL.0 << 4 | elf::STT_FUNC.0;
        symbols.push(Symbol {
            name,
            kind,
            visibility: 0,
            section: 1,
            address: CODE as u64 + u64::from(offset),
            size: 1,
        });
    }
    put(&mut object, SYMBOLS, &symbols);
    put(&mut object, NAMES, &names);

    // One bucket, whose chain leads through all symbols.
    let count = symbols.len() as u32;
    let hash: Vec<u32> = [1, count, 1, 0].into_iter().chain(2..count).chain([0]).collect();
    put(&mut object, HASH, &hash);

    // The versions: that of the object itself, and the one of all symbols.
    let own = version(1, OBJECT_NAME, own_name);
    let own = Version { flags: elf::VER_FLG_BASE.0, next: size_of::<Version>() as u32, ..own };
    put(&mut object, DEFINITIONS, &[own, version(2, VERSION, version_name)]);
    put(&mut object, VERSIONS + size_of::<u16>(), &FUNCTIONS.map(|_| 2_u16));

    let dynamic = [
        (elf::DT_HASH, HASH),
        (elf::DT_STRTAB, NAMES),
        (elf::DT_SYMTAB, SYMBOLS),
        (elf::DT_STRSZ, names.len()),
        (elf::DT_SYMENT, size_of::<Symbol>()),
        (elf::DT_SONAME, own_name as usize),
        (elf::DT_VERSYM, VERSIONS),
        (elf::DT_VERDEF, DEFINITIONS),
        (elf::DT_VERDEFNUM, 2),
        (elf::DT_NULL, 0),
    ];
    let dynamic = dynamic.map(|(tag, value)| Dynamic { tag: tag.0.cast_unsigned(), value: value as u64 });
    put(&mut object, DYNAMIC, &dynamic);

    let segments = [
        segment(elf::PT_LOAD, elf::PF_R | elf::PF_X, 0, object.len(), SMALLEST_PAGE_BYTES),
        segment(elf::PT_DYNAMIC, elf::PF_R, DYNAMIC, size_of_val(&dynamic), 8),
    ];
    put(&mut object, 0, &[header(segments.len())]);
    put(&mut object, size_of::<Header>(), &segments);
    object
}

fn put<T: Plain>(object: &mut [u8], offset: usize, values: &[T]) {
    object[offset..][..size_of_val(values)].copy_from_slice(bytes_of(values));
}

/// Adds a name to a table of them, and returns its offset.
fn add_name(names: &mut Vec<u8>, name: &str) -> u32 {
    let offset = names.len() as u32;
    names.extend(name.bytes().chain([0]));
    offset
}

/// Returns the header of a 64-bit, little-endian shared object, which so many segments follow.
fn header(segments: usize) -> Header {
    Header {
        identity: *b"\x7fELF\x02\x01\x01\0",
        kind: elf::ET_DYN.0,
        machine: MACHINE,
        version: 1,
        segments: size_of::<Header>() as u64,
        size: size_of::<Header>() as u16,
        segment_size: size_of::<Segment>() as u16,
        segment_count: segments as u16,
        section_size: size_of::<nix::libc::Elf64_Shdr>() as u16,
        ..Header::default()
    }
}

fn segment(kind: elf::ProgramType, rights: elf::ProgramFlags, offset: usize, size: usize, alignment: u64) -> Segment {
    let offset = offset as u64;
    let size = size as u64;
    Segment {
        kind: kind.0,
        rights: rights.0,
        offset,
        address: offset,
        physical_address: offset,
        size,
        memory_size: size,
        alignment,
    }
}

/// Returns the last definition of a version, whose name has this offset.
fn version(index: u16, name: &str, name_offset: u32) -> Version {
    Version {
        revision: 1,
        index,
        name_count: 1,
        hash: elf::hash(name.as_bytes()),
        first_name: std::mem::offset_of!(Version, name) as u32,
        name: name_offset,
        ..Version::default()
    }
}

/// The world's side of the two pages of one program. Its forks share them, since only one thread runs at a time.
pub(crate) struct Vdso {
    times: NonNull<Times>,
    /// A snapshot finds the pages by this, and so gives a restored program the same ones.
    _file: OwnedFd,
}

impl Vdso {
    /// Fills an empty file in memory, and maps it.
    pub(super) fn create(file: OwnedFd) -> nix::Result<Vdso> {
        ftruncate(&file, length().cast_signed())?;
        nix::sys::uio::pwrite(&file, &shared_object(), object().cast_signed())?;

        let length = NonZeroUsize::new(page_bytes() as usize).expect("it is a page");
        // SAFETY: this is a new mapping of a file that is long enough.
        let pages = unsafe {
            mmap(None, length, ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED, &file, 0)
        }?;

        // SAFETY: they lie in that page.
        Ok(Vdso { times: unsafe { pages.byte_add(times()) }.cast(), _file: file })
    }

    fn times(&self) -> &Times {
        // SAFETY: the page is mapped until this is dropped, and is accessed only through atomics.
        unsafe { self.times.as_ref() }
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

    /// Makes each reading a system call, until the clocks are set again.
    pub(crate) fn pass_readings_on(&self) {
        self.times().limit.store(0, Ordering::Relaxed);
    }

    /// Returns the number of readings since the clocks were set, unless they are free.
    pub(crate) fn readings(&self) -> u32 {
        (self.times().used.load(Ordering::Relaxed) / STEP).min(READINGS + FURTHER_READINGS) as u32
    }

    /// Returns the time that those readings have taken. It is twice what they have seen, so that even a clock
    /// at half its speed has not gone back at the next reading.
    pub(crate) fn time_taken(&self) -> Duration {
        Duration::from_nanos(2 * STEP) * self.readings()
    }
}

impl Drop for Vdso {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the page any more.
        let _ = unsafe { munmap(self.times.byte_sub(times()).cast(), page_bytes() as usize) };
    }
}
