//! The hook for this kernel: the bytes to write into a vDSO, and their offsets.

use super::arch::code::system_call;
use super::arch::{FUNCTIONS, prologue};
use super::code;
use super::param_block::STRIDE;
use super::vdso::Image;

/// The hook, for a vDSO like that of this process.
pub(super) struct Hook {
    /// The vDSO as the kernel maps it.
    pub pristine: Vec<u8>,
    /// Offset of the code.
    pub room: usize,
    /// The two parameter blocks, with right clocks, and the code behind them.
    pub code: Vec<u8>,
    /// Offset of the byte that selects the parameter block in use.
    pub selector: usize,
    /// Offsets and bytes of the jumps to the code.
    pub jumps: Vec<(usize, Vec<u8>)>,
    /// Method of reading the original clock.
    pub method: OriginalCall,
}

/// Method by which the hook reads the original clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OriginalCall {
    /// Calls the vDSO's function, whose first instructions were moved.
    MovedPrologue,
    /// Makes a system call.
    SystemCall,
}

impl OriginalCall {
    pub(super) fn description(self) -> &'static str {
        match self {
            OriginalCall::MovedPrologue => "can be changed by a hook in the vDSO of a process",
            OriginalCall::SystemCall => {
                "can be changed by a hook in the vDSO of a process, which then reads the clock by a system call"
            }
        }
    }
}

impl Hook {
    /// Builds the hook for this kernel.
    pub(super) fn for_this_kernel() -> Result<Hook, String> {
        let image = Image::own()?;
        let original = image.function(FUNCTIONS.clock_gettime, 1)?;
        let template = code::template();

        // The original's beginning is a few instructions; it is moved again when its final offset is known.
        let tail = |room: usize| prologue::moved(&image.bytes, original, room + template.bytes.len());
        let (method, length) = match tail(0) {
            Some(bytes) => (OriginalCall::MovedPrologue, bytes.len()),
            None => (OriginalCall::SystemCall, system_call().len()),
        };

        let room = image.room(template.bytes.len() + length)?;
        let mut bytes = template.bytes.to_vec();
        bytes.extend(match method {
            OriginalCall::MovedPrologue => tail(room).expect("it could be moved elsewhere"),
            OriginalCall::SystemCall => system_call(),
        });

        // The beginning of each original function is replaced by a jump to its entry in the hook.
        let divert = |(name, entry): (&str, usize)| {
            let at = image.function(name, 1)?;
            let jump = prologue::diversion(&image.bytes, at, room + entry);
            image.function(name, jump.len() as u64).map(|_| (at, jump))
        };
        let entries =
            [(FUNCTIONS.clock_gettime, template.clock_gettime), (FUNCTIONS.gettimeofday, template.gettimeofday)];
        let entries = entries.into_iter().chain(FUNCTIONS.time.zip(template.time));
        let jumps = entries.map(divert).collect::<Result<_, String>>()?;
        Ok(Hook { pristine: image.bytes, room, code: bytes, selector: room + template.selector, jumps, method })
    }

    /// Returns true if any byte of the vDSO is neither the kernel's nor the hook's.
    pub(super) fn is_foreign(&self, vdso: &[u8]) -> bool {
        let room = self.room..self.room + self.code.len();
        let ours = |at: usize| {
            room.contains(&at) || self.jumps.iter().any(|(jump, bytes)| (*jump..*jump + bytes.len()).contains(&at))
        };
        let jumps = |(at, jump): &(usize, Vec<u8>)| {
            let there = &vdso[*at..*at + jump.len()];
            there == jump || there == &self.pristine[*at..*at + jump.len()]
        };

        let changed = vdso.iter().zip(&self.pristine).enumerate().any(|(at, (is, was))| is != was && !ours(at));
        changed || !self.jumps.iter().all(jumps)
    }

    /// Returns true if the whole hook is in place.
    pub(super) fn is_complete(&self, vdso: &[u8]) -> bool {
        let code = &vdso[self.room + 2 * STRIDE..self.room + self.code.len()];
        let ours = &self.code[2 * STRIDE..];
        // The first byte behind the parameter blocks selects one of them.
        code[1..] == ours[1..] && self.jumps.iter().all(|(at, jump)| vdso[*at..*at + jump.len()] == **jump)
    }
}
