//! Lets exclusive stores succeed in a thread that is stepped.
//!
//! Without the newer atomic instructions, a thread loads a value by `ldxr`, and stores the new one by `stxr`. That fails if there was
//! any trap between them, so a thread that is stepped would try for ever. No other thread runs meanwhile, so the world can
//! make the store in its place.

use super::steps::{Class, Code, address_in, register_at};
use crate::abi::Pointer;
use crate::halt::Halt;
use crate::tracee::{CallRegisters, Registers, Tracee};

/// `ldxr` and `ldxp`, `stxr` and `stxp`, in all their sizes and orders.
const LOAD: Class = Class { mask: 0x3fe0_0000, value: 0x0840_0000 };
const LOAD_OF_PAIR: Class = Class { mask: 0xbfe0_0000, value: 0x8860_0000 };
const STORE: Class = Class { mask: 0x3fe0_0000, value: 0x0800_0000 };
const STORE_OF_PAIR: Class = Class { mask: 0xbfe0_0000, value: 0x8820_0000 };

/// Stands in for the processor's exclusive monitor during one series of steps.
#[derive(Default)]
pub(crate) struct Monitor {
    /// The address of the last exclusive load, unless a store has followed.
    address: Option<u64>,
}

impl Monitor {
    /// Returns true between an exclusive load and its store.
    pub(super) fn is_armed(&self) -> bool {
        self.address.is_some()
    }

    /// Looks at the next instruction of a thread. Returns true if it has executed that, so that no step is needed.
    pub(crate) fn execute(&mut self, tracee: Tracee) -> Result<bool, Halt> {
        let mut registers = tracee.registers()?;
        let code: Code = tracee.read_mapped(registers.pc);
        let address = address_in(&code, &registers);

        if LOAD.has(&code) || LOAD_OF_PAIR.has(&code) {
            self.address = Some(address);
        }
        let Some(bytes) = stored_by(&code, &registers) else { return Ok(false) };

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

/// Returns the bytes that an instruction writes, if it is an exclusive store.
fn stored_by(code: &Code, registers: &Registers) -> Option<Vec<u8>> {
    let sources: &[u32] = if STORE.has(code) {
        &[0]
    } else if STORE_OF_PAIR.has(code) {
        &[0, 10]
    } else {
        return None;
    };

    // The last number stands for zero.
    let width = 1 << (u32::from_le_bytes(*code) >> 30);
    let values = sources.iter().map(|bit| registers.x.get(register_at(code, *bit)).copied().unwrap_or(0));
    Some(values.flat_map(|value| value.to_le_bytes().into_iter().take(width)).collect())
}
