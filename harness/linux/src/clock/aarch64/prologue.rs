//! Moves the first instructions of a function, to make room for a jump.
//!
//! All instructions have four bytes, and only a few groups of them depend on their own address. So no decoder is needed:
//! the groups are those of the index by encoding in Arm's manual of the A64 instruction set.

use super::INSTRUCTION;

/// `bti c`: where the processor checks branch targets, a function that is called through a pointer must begin with it.
const CALL_TARGET: u32 = 0xd503_245f;
/// All that may stand in its place: `bti c`, `bti jc`, and `paciasp` and `pacibsp`, which sign the return address.
const CALL_TARGETS: [u32; 4] = [CALL_TARGET, 0xd503_24df, 0xd503_233f, 0xd503_237f];
/// `b`, without its distance.
const BRANCH: u32 = 0x1400_0000;
/// `adrp` counts in this unit, whatever size the kernel's pages have.
const ADRP_UNIT: i64 = 1 << 12;

/// Returns what replaces the beginning of the function at `at`, so that its callers get to `to`.
pub fn diversion(image: &[u8], at: usize, to: usize) -> Vec<u8> {
    if begins_with_call_target(image, at) {
        [CALL_TARGET, jump(at + INSTRUCTION, to)].map(u32::to_le_bytes).concat()
    } else {
        jump(at, to).to_le_bytes().to_vec()
    }
}

/// Returns code for `to` that is equivalent to the function at `at`: its first instructions, as many as its
/// [`diversion`] covers, and a jump to the following ones. Returns `None` if one of them cannot be moved.
///
/// Addresses count from the beginning of `image`, wherever that is mapped: only distances matter.
pub fn moved(image: &[u8], at: usize, to: usize) -> Option<Vec<u8>> {
    let length = if begins_with_call_target(image, at) { 2 * INSTRUCTION } else { INSTRUCTION };
    let mut bytes = Vec::new();
    for offset in (0..length).step_by(INSTRUCTION) {
        let instruction = instruction_at(image, at + offset)?;
        bytes.extend(relocated(instruction, at + offset, to + offset)?.to_le_bytes());
    }

    bytes.extend(jump(to + length, at + length).to_le_bytes());
    Some(bytes)
}

fn instruction_at(image: &[u8], at: usize) -> Option<u32> {
    image.get(at..)?.first_chunk().copied().map(u32::from_le_bytes)
}

fn begins_with_call_target(image: &[u8], at: usize) -> bool {
    instruction_at(image, at).is_some_and(|first| CALL_TARGETS.contains(&first))
}

/// Returns the instruction that does at `to` what this one does at `from`.
fn relocated(instruction: u32, from: usize, to: usize) -> Option<u32> {
    let from = i64::try_from(from).ok()?;
    let to = i64::try_from(to).ok()?;
    let is = |mask: u32, bits: u32| instruction & mask == bits;

    // `b`: the function only hands on to another one.
    if is(0xfc00_0000, BRANCH) {
        return branch(signed(instruction, 26) * INSTRUCTION as i64 + from - to);
    }

    // `adr` and `adrp`, whose distance lies in two fields.
    if is(0x1f00_0000, 0x1000_0000) {
        let unit = if instruction >> 31 == 1 { ADRP_UNIT } else { 1 };
        let distance = signed(instruction >> 5, 19) << 2 | i64::from(instruction >> 29 & 3);
        let field = field(distance + from / unit - to / unit, 21)?;
        return Some(instruction & 0x9f00_001f | (field & 3) << 29 | field >> 2 << 5);
    }

    let is_hint = is(0xffff_f01f, 0xd503_201f);
    let is_branch_or_system = is(0x1c00_0000, 0x1400_0000);
    let loads_literal = is(0x3b00_0000, 0x1800_0000);
    let is_reserved = is(0x1e00_0000, 0);
    (is_hint || !(is_branch_or_system || loads_literal || is_reserved)).then_some(instruction)
}

/// Encodes a jump between two offsets.
fn jump(from: usize, to: usize) -> u32 {
    branch((to.cast_signed() - from.cast_signed()) as i64).expect("both lie in one small mapping")
}

fn branch(bytes: i64) -> Option<u32> {
    Some(BRANCH | field(bytes / INSTRUCTION as i64, 26)?)
}

/// Returns the number in the lowest bits of a word.
fn signed(word: u32, bits: u32) -> i64 {
    i64::from((word << (32 - bits)).cast_signed() >> (32 - bits))
}

/// Returns a number as a field of so many bits, if it fits.
fn field(number: i64, bits: u32) -> Option<u32> {
    let word = number as u32 & ((1 << bits) - 1);
    (signed(word, bits) == number).then_some(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `paciasp`
    const SIGN: u32 = 0xd503_233f;
    /// `stp x29, x30, [sp, #-16]!`
    const PUSH: u32 = 0xa9bf_7bfd;
    /// `cmp w0, #15`
    const COMPARE: u32 = 0x7100_3c1f;

    fn bytes(instructions: &[u32]) -> Vec<u8> {
        instructions.iter().flat_map(|instruction| instruction.to_le_bytes()).collect()
    }

    #[test]
    fn what_the_jump_covers_is_moved_and_leads_back() {
        // b .-0x100
        let back = 0x17ff_ffc0;
        assert_eq!(moved(&bytes(&[COMPARE, PUSH]), 0, 0x100), Some(bytes(&[COMPARE, back])));
        assert_eq!(moved(&bytes(&[SIGN, PUSH]), 0, 0x100), Some(bytes(&[SIGN, PUSH, back])));
        assert_eq!(moved(&bytes(&[CALL_TARGET, COMPARE]), 0, 0x100), Some(bytes(&[CALL_TARGET, COMPARE, back])));
    }

    #[test]
    fn a_function_stays_a_target_of_calls() {
        assert_eq!(diversion(&bytes(&[COMPARE, PUSH]), 0, 0x100), bytes(&[0x1400_0040]));
        assert_eq!(diversion(&bytes(&[SIGN, PUSH]), 0, 0x100), bytes(&[CALL_TARGET, 0x1400_003f]));
    }

    #[test]
    fn an_address_relative_to_the_instruction_stays_the_same() {
        for (instruction, moved, what) in [
            (0x1400_0008, 0x17ff_fbc8, "b .+0x20"),
            (0x10fe_0005, 0x10fd_7805, "adr x5, .-0x4000"),
            (0x90ff_ffe5, 0xf0ff_ffc5, "adrp x5, .-0x4000"),
        ] {
            assert_eq!(relocated(instruction, 0, 0x1100), Some(moved), "{what}");
        }
    }

    #[test]
    fn other_branches_and_invalid_instructions_are_refused() {
        for (instruction, what) in [
            (0x5400_0088, "b.hi"),
            (0xb400_0080, "cbz"),
            (0x9400_0004, "bl"),
            (0xd65f_03c0, "ret"),
            (0x5800_0080, "ldr of a literal"),
            (0, "no instruction"),
        ] {
            assert_eq!(moved(&bytes(&[CALL_TARGET, instruction]), 0, 0x100), None, "{what}");
        }
        assert_eq!(moved(&bytes(&[CALL_TARGET]), 0, 0x100), None, "the image ends");
    }
}
