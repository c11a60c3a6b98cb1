//! The structures of a shared object (elf(5)).

use super::plain::structures;

structures! {
    /// An `Elf64_Ehdr`.
    struct Header {
        identity: [u8; 8],
        padding: [u8; 8],
        kind: u16,
        machine: u16,
        version: u32,
        entry: u64,
        segments: u64,
        sections: u64,
        flags: u32,
        size: u16,
        segment_size: u16,
        segment_count: u16,
        section_size: u16,
        section_count: u16,
        section_of_names: u16,
    }

    /// An `Elf64_Phdr`.
    struct Segment {
        kind: u32,
        rights: u32,
        offset: u64,
        address: u64,
        physical_address: u64,
        size: u64,
        memory_size: u64,
        alignment: u64,
    }

    /// An `Elf64_Sym`.
    struct Symbol {
        name: u32,
        kind: u8,
        visibility: u8,
        section: u16,
        address: u64,
        size: u64,
    }

    /// An `Elf64_Dyn`.
    struct Dynamic {
        tag: u64,
        value: u64,
    }

    /// An `Elf64_Verdef`, followed by the `Elf64_Verdaux` of its only name.
    struct Version {
        revision: u16,
        flags: u16,
        index: u16,
        name_count: u16,
        hash: u32,
        first_name: u32,
        next: u32,
        name: u32,
        next_name: u32,
    }
}
