//! Moves the first instructions of a function, to make room for a jump.

use iced_x86::{
    BlockEncoder, BlockEncoderOptions, Decoder, DecoderOptions, FlowControl, Instruction, InstructionBlock,
};

use super::code::jump;

/// Length of a jump in bytes.
const JUMP: usize = 5;

/// Returns what replaces the beginning of the function at `at`, so that its callers get to `to`.
pub fn diversion(_image: &[u8], at: usize, to: usize) -> Vec<u8> {
    jump(at, to).to_vec()
}

/// Returns code for `to` that is equivalent to the function at `at`: its first instructions, as many as a jump covers,
/// and a jump to the following ones. Returns `None` if one of them is unknown or a branch.
///
/// Addresses count from the beginning of `image`, wherever that is mapped: only distances matter.
pub fn moved(image: &[u8], at: usize, to: usize) -> Option<Vec<u8>> {
    let mut decoder = Decoder::with_ip(64, image.get(at..)?, at as u64, DecoderOptions::NONE);
    let mut instructions: Vec<Instruction> = Vec::new();
    while decoder.position() < JUMP {
        let instruction = decoder.decode();
        if instruction.is_invalid() || instruction.flow_control() != FlowControl::Next {
            return None;
        }
        instructions.push(instruction);
    }

    // Encoding them anew corrects operands that are relative to the instruction pointer.
    let block = InstructionBlock::new(&instructions, to as u64);
    let mut bytes = BlockEncoder::encode(64, block, BlockEncoderOptions::DONT_FIX_BRANCHES).ok()?.code_buffer;
    bytes.extend(jump(to + bytes.len(), at + decoder.position()));
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the beginning of an image, moved to 0x100, without the jump back.
    fn head(bytes: &[u8]) -> Option<Vec<u8>> {
        let mut image = bytes.to_vec();
        image.resize(0x100, 0x90);
        let moved = moved(&image, 0, 0x100)?;
        Some(moved[..moved.len() - JUMP].to_vec())
    }

    #[test]
    fn prologues_of_real_kernels_are_moved_unchanged() {
        // push rbp; mov rbp, rsp; push r14 (6.18)
        let pushes = [0x55, 0x48, 0x89, 0xe5, 0x41, 0x56];
        assert_eq!(head(&pushes).as_deref(), Some(pushes.as_slice()));

        // cmp edi, 23; sub rsp, 8
        let compares = [0x83, 0xff, 0x17, 0x48, 0x83, 0xec, 0x08];
        assert_eq!(head(&compares).as_deref(), Some(compares.as_slice()));

        // endbr64; push rbp
        let branch_target = [0xf3, 0x0f, 0x1e, 0xfa, 0x55];
        assert_eq!(head(&branch_target).as_deref(), Some(branch_target.as_slice()));
    }

    #[test]
    fn an_address_relative_to_the_instruction_stays_the_same() {
        // push rbp; lea r10, [rip - 0x6818]
        let moved = head(&[0x55, 0x4c, 0x8d, 0x15, 0xe8, 0x97, 0xff, 0xff]).expect("known instructions");
        let distance = i32::from_le_bytes(moved[4..8].try_into().expect("four bytes"));
        assert_eq!((&moved[..4], distance), ([0x55, 0x4c, 0x8d, 0x15].as_slice(), -0x6818 - 0x100));
    }

    #[test]
    fn branches_and_invalid_instructions_are_refused() {
        for (bytes, what) in [
            (vec![0x74, 0x10, 0x90, 0x90, 0x90], "je"),
            (vec![0xe8, 0, 0, 0, 0], "call"),
            (vec![0x31, 0xc0, 0xc3], "ret"),
            (vec![0x06, 0x06, 0x06, 0x06, 0x06], "no instruction"),
        ] {
            assert_eq!(head(&bytes), None, "{what}");
        }
    }

    #[test]
    fn the_jump_leads_behind_what_was_moved() {
        let mut image = vec![0x55, 0x48, 0x89, 0xe5, 0x41, 0x56];
        image.resize(0x40, 0x90);
        let moved = moved(&image, 0, 0x40).expect("known instructions");
        assert_eq!(moved[6..], jump(0x46, 6));
    }
}
