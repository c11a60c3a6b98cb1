//! Lets exclusive stores succeed in a thread that is stepped.
//!
//! Without the newer atomic instructions, a thread loads a value by `ldxr`, and stores the new one by `stxr`. That fails if there was
//! any trap between them, so a thread that is stepped would try for ever. No other thread runs meanwhile, so the world can
//! make the store in its place.

use super::steps::{Class, Code, address_in, register_at};
use crate::abi::Pointer;
use crate::halt::Halt;
use crate::tracee::stepping::Position;
use crate::tracee::{CallRegisters, Tracee};

/// `ldxr` and `ldxp`, `stxr` and `stxp`, in all their sizes and orders.
const LOAD: Class = Class { mask: 0x3fe0_0000, value: 0x0840_0000 };
const LOAD_OF_PAIR: Class = Class { mask: 0xbfe0_0000, value: 0x8860_0000 };
const STORE: Class = Class { mask: 0x3fe0_0000, value: 0x0800_0000 };
const STORE_OF_PAIR: Class = Class { mask: 0xbfe0_0000, value: 0x8820_0000 };

/// `clrex`, which gives up the last exclusive load.
const CLEAR: Class = Class { mask: 0xffff_f0ff, value: 0xd503_305f };

/// Stands in for the processor's exclusive monitor during one series of steps.
#[derive(Default)]
pub(crate) struct Monitor {
    /// The address of the last exclusive load, unless a store or a `clrex` has followed.
    address: Option<u64>,
}

impl Monitor {
    /// Returns true between an exclusive load and its store.
    pub(super) fn is_armed(&self) -> bool {
        self.address.is_some()
    }

    /// Looks at the next instruction of a thread. Returns true if it has executed that, so that no step is needed.
    pub(crate) fn execute(&mut self, tracee: Tracee, position: &Position) -> Result<bool, Halt> {
        let Position { mut registers, code } = *position;
        let address = address_in(&code, &registers);

        if LOAD.has(&code) || LOAD_OF_PAIR.has(&code) {
            self.address = Some(address);
        } else if CLEAR.has(&code) {
            self.address = None;
        }
        let Some(bytes) = stored_by(&code, &registers.x) else { return Ok(false) };

        // Other threads may have run since a load before this series. The processor then lets the store fail.
        if self.address.take() != Some(address) || tracee.write_array(Pointer::new(address), &bytes).is_err() {
            return Ok(false);
        }

        if let Some(status) = registers.x.get_mut(register_at(&code, 16)) {
            *status = 0;
        }
        tracee.set_registers(&registers.at_instruction(registers.pc + code.len() as u64))?;
        Ok(true)
    }
}

/// Returns the bytes that an instruction writes from these general registers, if it is an exclusive store.
fn stored_by(code: &Code, registers: &[u64]) -> Option<Vec<u8>> {
    let sources: &[u32] = if STORE.has(code) {
        &[0]
    } else if STORE_OF_PAIR.has(code) {
        &[0, 10]
    } else {
        return None;
    };

    // The last number stands for zero.
    let width = 1 << (u32::from_le_bytes(*code) >> 30);
    let values = sources.iter().map(|bit| registers.get(register_at(code, *bit)).copied().unwrap_or(0));
    Some(values.flat_map(|value| value.to_le_bytes().into_iter().take(width)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what an instruction stores while the bytes of `x1` are 0x10 to 0x17, those of `x2` 0x20 to 0x27, and so on.
    fn stored(instruction: u32) -> Option<Vec<u8>> {
        let registers: [u64; 31] =
            std::array::from_fn(|x| 0x0706_0504_0302_0100 + (x as u64 % 16) * 0x1010_1010_1010_1010);
        stored_by(&instruction.to_le_bytes(), &registers)
    }

    #[test]
    fn an_exclusive_store_writes_its_registers_in_their_width() {
        let cases: [(&str, u32, &[u8]); 5] = [
            ("stxrb w2, w1, [x0]", 0x0802_7c01, &[0x10]),
            ("stlxr w2, w1, [x0]", 0x8802_fc01, &[0x10, 0x11, 0x12, 0x13]),
            ("stxr w2, x1, [x0]", 0xc802_7c01, &[0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17]),
            ("stxr w2, wzr, [x0]", 0x8802_7c1f, &[0; 4]),
            ("stxp w4, w2, w3, [x0]", 0x8824_0c02, &[0x20, 0x21, 0x22, 0x23, 0x30, 0x31, 0x32, 0x33]),
        ];
        for (name, instruction, bytes) in cases {
            assert_eq!(stored(instruction).as_deref(), Some(bytes), "{name}");
        }
    }

    #[test]
    fn instructions_with_similar_bits_are_no_exclusive_stores() {
        let cases = [
            ("ldaxr w1, [x0]", 0x885f_fc01),
            ("stlr w1, [x0]", 0x889f_fc01),
            ("cas w1, w2, [x0]", 0x88a1_7c02),
            ("casp x2, x3, x4, x5, [x0]", 0x4822_7c04),
        ];
        for (name, instruction) in cases {
            assert_eq!(stored(instruction), None, "{name}");
        }
    }
}
