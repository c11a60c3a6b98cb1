//! The vDSO: a few functions that the kernel maps into every process, mainly to read the time without a system call.

use std::ops::Range;

use nix::unistd::Pid;
use object::elf::FileHeader64;
use object::read::elf::{ElfFile, ProgramHeader};
use object::{Endianness, Object, ObjectSymbol};
use procfs::process::{MMapPath, Process};

pub use super::arch::FUNCTIONS;
use super::code::ALIGNMENT;

/// Returns the address range of the vDSO of a process.
pub(super) fn address_range(pid: Pid) -> Result<Range<u64>, String> {
    let unreadable = |error: procfs::ProcError| format!("cannot read the memory map of process {pid}: {error}");
    let maps = Process::new(pid.as_raw()).and_then(|process| process.maps()).map_err(unreadable)?;
    let vdso = maps.into_iter().find(|map| map.pathname == MMapPath::Vdso);
    let (begin, end) =
        vdso.ok_or_else(|| format!("process {pid} has no vDSO, so its clocks cannot be changed"))?.address;
    Ok(begin..end)
}

/// The names of the vDSO's functions that read a clock.
pub struct Functions {
    /// Reads any clock.
    pub clock_gettime: &'static str,
    /// Reads the time of day in microseconds.
    pub gettimeofday: &'static str,
    /// Reads it in seconds. Without this one, C libraries read the coarse clock.
    pub time: Option<&'static str>,
}

/// The vDSO as the kernel maps it: the same bytes into every process.
pub struct Image {
    /// Its contents, an ELF file.
    pub bytes: Vec<u8>,
}

impl Image {
    /// Returns the vDSO of this process, which is unchanged.
    pub fn own() -> Result<Image, String> {
        let place = address_range(Pid::this())?;
        let length = usize::try_from(place.end - place.start).expect("a few pages");
        // SAFETY: the kernel mapped these bytes for reading, and they stay mapped as long as the process lives.
        let bytes = unsafe { std::slice::from_raw_parts(place.start as *const u8, length) };
        Ok(Image { bytes: bytes.to_vec() })
    }

    fn elf(&self) -> Result<ElfFile<'_, FileHeader64<Endianness>>, String> {
        ElfFile::parse(self.bytes.as_slice()).map_err(|error| format!("this kernel's vDSO cannot be read: {error}"))
    }

    /// Returns the offset of the function with this name, which must have at least `min_length` bytes.
    pub fn function(&self, name: &str, min_length: u64) -> Result<usize, String> {
        let elf = self.elf()?;
        let symbol = elf.dynamic_symbols().find(|symbol| symbol.name() == Ok(name) && symbol.is_definition());
        let symbol = symbol.ok_or_else(|| format!("this kernel's vDSO has no {name}"))?;
        if symbol.size() < min_length {
            return Err(format!("{name} of this kernel's vDSO is too short for a jump"));
        }

        usize::try_from(symbol.address())
            .ok()
            .filter(|at| *at < self.bytes.len())
            .ok_or_else(|| format!("{name} of this kernel's vDSO lies outside of it"))
    }

    /// Finds `length` unused bytes: behind the last one written, or else behind the segments of the program headers,
    /// where only debuggers read.
    pub fn room(&self, length: usize) -> Result<usize, String> {
        let written = self.bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let elf = self.elf()?;
        let segments = elf.elf_program_headers().iter();
        let loaded = segments
            .map(|segment| segment.p_offset(Endianness::Little).saturating_add(segment.p_filesz(Endianness::Little)));
        let loaded = loaded.max().and_then(|end| usize::try_from(end).ok()).unwrap_or(self.bytes.len());

        [written, loaded]
            .into_iter()
            .map(|end| end.next_multiple_of(ALIGNMENT))
            .find(|begin| begin + length <= self.bytes.len())
            .ok_or_else(|| format!("this kernel's vDSO has no {length} bytes of room for a hook"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_kernels_functions_and_room_are_found() {
        let image = Image::own().expect("a vDSO");
        for name in [FUNCTIONS.clock_gettime, FUNCTIONS.gettimeofday].into_iter().chain(FUNCTIONS.time) {
            let at = image.function(name, 4).unwrap_or_else(|error| panic!("{error}"));
            assert!(at > 0, "{name}");
        }

        assert!(image.function("__vdso_tea", 5).is_err_and(|error| error.contains("__vdso_tea")));
        let room = image.room(64).expect("room");
        assert_eq!(room % ALIGNMENT, 0);
        assert!(image.room(1 << 20).is_err());
    }
}
