//! The structures that tell a program of its machine.

use super::Pointer;
use super::plain::structures;

structures! {
    /// A `struct sysinfo` (sysinfo(2)). Its sizes count in units of `memory_unit` bytes.
    struct Sysinfo {
        uptime: u64,
        loads: [u64; 3],
        memory: u64,
        free_memory: u64,
        shared_memory: u64,
        buffers: u64,
        swap: u64,
        free_swap: u64,
        processes: u16,
        padding: [u16; 3],
        high_memory: u64,
        free_high_memory: u64,
        memory_unit: u32,
        last_padding: u32,
    }

    /// A `struct sock_filter`: an instruction of classic BPF, with the instructions that a jump skips (seccomp(2)).
    struct SockFilter {
        code: u16,
        if_equal: u8,
        otherwise: u8,
        value: u32,
    }

    /// A `struct sock_fprog`.
    struct SockFprog {
        length: u16,
        padding: [u16; 3],
        instructions: Pointer<SockFilter>,
    }

    /// An entry of the auxiliary vector (getauxval(3)).
    struct AuxiliaryEntry {
        key: u64,
        value: u64,
    }
}
