//! The hook: code that runs in the target in place of the vDSO's clock functions.
//!
//! It calls the function that it replaces through the first instructions of that, which were moved behind it
//! ([`super::prologue`]), so reading the clock stays fast; where they cannot be moved it makes the system call. It takes
//! 32 bytes of stack more than the original, needs no other memory than its parameter blocks ([`super::param_block`]),
//! which do not change while it runs, uses integer arithmetic only, and is position-independent.
//!
//! The folder of each processor has it in assembly, under the name `grudge_clock_hook`: five numbers, and then the bytes
//! that are copied into the target. Those are two parameter blocks, the byte that selects one, and the code. The first
//! original function follows behind their end.

use super::param_block;

/// The clocks of each group, as one bit for each number.
pub(super) const WALL_CLOCKS: u32 = bits(&param_block::WALL_CLOCKS);
pub(super) const MONOTONIC_CLOCKS: u32 = bits(&param_block::MONOTONIC_CLOCKS);

const fn bits(clocks: &[i32]) -> u32 {
    let mut set = 0;
    let mut index = 0;
    while index < clocks.len() {
        set |= 1 << clocks[index];
        index += 1;
    }

    set
}

/// Alignment of the parameter blocks: one begins a cache line.
pub(super) const ALIGNMENT: usize = 64;

/// The hook without the function that it calls, and offsets of its parts.
pub(super) struct HookTemplate {
    pub bytes: &'static [u8],
    pub selector: usize,
    pub clock_gettime: usize,
    pub gettimeofday: usize,
    /// None where the vDSO has no such function.
    pub time: Option<usize>,
}

pub(super) fn template() -> HookTemplate {
    unsafe extern "C" {
        #[link_name = "grudge_clock_hook"]
        static HEAD: [u32; 5];
    }

    // SAFETY: the assembly lays five numbers out there, and as many bytes as the first says from the next
    // multiple of the alignment on; nothing writes to them.
    unsafe {
        let head = &raw const HEAD;
        let [length, selector, clock_gettime, gettimeofday, time] = (*head).map(|number| number as usize);
        let bytes = std::slice::from_raw_parts(head.cast::<u8>().add(ALIGNMENT), length);
        HookTemplate { bytes, selector, clock_gettime, gettimeofday, time: (time != 0).then_some(time) }
    }
}

#[cfg(test)]
mod tests;
