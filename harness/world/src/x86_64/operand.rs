//! The operand in memory that an instruction both reads and changes (Intel's manual, volume 2A, section 2.1).
//!
//! Whatever else a thread writes comes from its registers.

use crate::tracee::Registers;

/// The most bytes of an instruction.
pub(super) const MAX_INSTRUCTION_BYTES: usize = 15;

/// The prefixes for locks, repetitions, sizes and segments, and those of REX.
fn is_prefix(byte: u8) -> bool {
    matches!(byte, 0xf0 | 0xf2 | 0xf3 | 0x66 | 0x67 | 0x26 | 0x2e | 0x36 | 0x3e | 0x64 | 0x65 | 0x40..=0x4f)
}

/// Returns the code of an instruction from its opcode on.
pub(super) fn without_prefixes(code: &[u8]) -> &[u8] {
    &code[code.iter().take_while(|byte| is_prefix(**byte)).count()..]
}

/// Returns the address of that operand, if the instruction with this code has one.
pub(crate) fn changed_by(code: &[u8], registers: &Registers) -> Option<u64> {
    let rest = without_prefixes(code);
    let prefixes = &code[..code.len() - rest.len()];
    let rex = prefixes.last().filter(|last| *last & 0xf0 == 0x40).copied().unwrap_or(0);

    // Arithmetic, logic, shifts and operations on bits, with the bytes of their constants.
    let constant_of_word = if prefixes.contains(&0x66) { 2 } else { 4 };
    let (constant, operand) = match rest {
        [opcode @ 0x00..=0x31, operand @ ..] if opcode & 6 == 0 => (0, operand),
        [0xd0..=0xd3 | 0xf6 | 0xf7 | 0xfe | 0xff, operand @ ..] => (0, operand),
        [0x80 | 0x83 | 0xc0 | 0xc1, operand @ ..] | [0x0f, 0xa4 | 0xac | 0xba, operand @ ..] => (1, operand),
        [0x81, operand @ ..] => (constant_of_word, operand),
        [0x0f, 0xa5 | 0xad | 0xbb, operand @ ..] => (0, operand),
        _ => return None,
    };

    let Registers { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, .. } = *registers;
    let values = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    let register = |number: u8, extension: u8| usize::from(number & 7 | (rex >> extension & 1) << 3);

    let (mod_rm, rest) = operand.split_first()?;
    let mode = mod_rm >> 6;
    let (base, scaled, rest) = match (mode, mod_rm & 7, rest) {
        (3, ..) => return None,
        (_, 4, [sib, rest @ ..]) => {
            let index = Some(register(sib >> 3, 1)).filter(|index| *index != 4);
            (*sib, Some(index.map_or(0, |index| values[index] << (sib >> 6))), rest)
        }
        _ => (*mod_rm, None, rest),
    };

    let long = || Some(i64::from(i32::from_le_bytes(*rest.first_chunk()?)));
    let (start, displacement) = match (mode, base & 7, scaled) {
        (0, 5, Some(_)) => (0, long()?),
        // It is relative to the next instruction.
        (0, 5, None) => (registers.rip + (code.len() - rest.len() + 4 + constant) as u64, long()?),
        (0, ..) => (values[register(base, 0)], 0),
        (1, ..) => (values[register(base, 0)], i64::from(rest.first()?.cast_signed())),
        _ => (values[register(base, 0)], long()?),
    };

    let address = start.wrapping_add(scaled.unwrap_or(0)).wrapping_add_signed(displacement);
    let address = if prefixes.contains(&0x67) { address & 0xffff_ffff } else { address };
    let segments = [(0x64, registers.fs_base), (0x65, registers.gs_base)];
    let segment = segments.into_iter().find(|(prefix, _)| prefixes.contains(prefix));
    Some(address.wrapping_add(segment.map_or(0, |(_, base)| base)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_found_in_every_form() {
        // SAFETY: the structure has only integers.
        let empty: Registers = unsafe { std::mem::zeroed() };
        let registers =
            Registers { rip: 0x1000, rdi: 0x2000, rsp: 0x3000, r13: 0x4000, r12: 2, fs_base: 0x5000, ..empty };

        let cases: [(&str, &[u8], Option<u64>); 8] = [
            ("lock dec dword [rdi]", &[0xf0, 0xff, 0x0f], Some(0x2000)),
            ("add qword [rip + 16], 4096", &[0x48, 0x81, 0x05, 16, 0, 0, 0, 0, 0x10, 0, 0], Some(0x101b)),
            ("sub [rsp - 8], eax", &[0x29, 0x44, 0x24, 0xf8], Some(0x2ff8)),
            ("xor [r13 + 8 * r12 + 256], rax", &[0x4b, 0x31, 0x84, 0xe5, 0, 1, 0, 0], Some(0x4110)),
            ("inc dword fs:[-4]", &[0x64, 0xff, 0x04, 0x25, 0xfc, 0xff, 0xff, 0xff], Some(0x4ffc)),
            ("add eax, [rdi]", &[0x03, 0x07], None),
            ("add edi, eax", &[0x01, 0xc7], None),
            ("pause", &[0xf3, 0x90], None),
        ];
        for (name, code, address) in cases {
            assert_eq!(changed_by(code, &registers), address, "{name}");
        }
    }
}
