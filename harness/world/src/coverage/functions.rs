//! Finds the functions of an ELF program, also if it is stripped.

use std::collections::BTreeMap;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object, ObjectSection, ObjectSymbol, SymbolKind};

pub(super) type Elf<'a> = ElfFile64<'a, LittleEndian>;

/// The names of functions by their addresses. A name is empty if the program does not have it.
pub(super) type Functions<'a> = BTreeMap<u64, &'a [u8]>;

pub(super) fn of<'a>(elf: &Elf<'a>) -> Functions<'a> {
    let symbols =
        elf.dynamic_symbols().chain(elf.symbols()).filter(|it| it.kind() == SymbolKind::Text && it.size() > 0);
    let named: Functions<'a> = symbols.map(|it| (it.address(), it.name_bytes().unwrap_or_default())).collect();

    if elf.section_by_name(".go.buildinfo").or_else(|| elf.section_by_name(".gopclntab")).is_some() {
        return if elf.symbols().next().is_some() { named } else { of_go(elf).unwrap_or(named) };
    }

    // Symbols also name code that is copied before it runs, such as the built-in functions of V8. A compiler's functions
    // are those that can be unwound.
    match unwindable(elf) {
        Some(addresses) => {
            addresses.map(|address| (address, named.get(&address).copied().unwrap_or_default())).collect()
        }
        None => named,
    }
}

/// Reads the search table of `.eh_frame_hdr` (Linux Standard Base, "Exception Frames").
fn unwindable(elf: &Elf<'_>) -> Option<impl Iterator<Item = u64>> {
    // The version, and the encodings that linkers choose: all fields have four bytes, and the table counts from its header.
    const HEADER: [u8; 4] = [1, 0x1b, 0x03, 0x3b];

    let section = elf.section_by_name(".eh_frame_hdr")?;
    let fields = section.data().ok()?.strip_prefix(&HEADER)?;
    let count = number(fields, 4, 4)?;

    let (words, _) = fields.get(8..)?.as_chunks::<4>();
    let offsets = words.iter().step_by(2).take(count).map(|word| i32::from_le_bytes(*word));
    Some(offsets.map(move |offset| section.address().wrapping_add_signed(offset.into())))
}

/// The places in Go's table that have changed between its releases.
struct GoLayout {
    /// The bytes of an address or an offset in the list of functions.
    width: usize,
    /// The address from which that list counts.
    text: usize,
    list: usize,
    /// The offsets from which the descriptions and the names of functions count.
    descriptions: usize,
    names: usize,
}

/// Reads the table that Go's runtime keeps for stack traces, in the formats that its package `debug/gosym` knows.
fn of_go<'a>(elf: &Elf<'a>) -> Option<Functions<'a>> {
    let section = elf.section_by_name(".gopclntab").or_else(|| elf.section_by_name(".data.rel.ro.gopclntab"))?;
    let table = section.data().ok()?;
    let header = |index: usize| number(table, 8 + 8 * index, 8);

    let layout = match number(table, 0, 4)? {
        0xffff_fffb => GoLayout { width: 8, text: 0, list: 16, descriptions: 0, names: 0 },
        0xffff_fffa => GoLayout { width: 8, text: 0, list: header(6)?, descriptions: header(6)?, names: header(2)? },
        0xffff_fff0 | 0xffff_fff1 => {
            let text = start_of_go_code(elf, &section)?;
            GoLayout { width: 4, text, list: header(7)?, descriptions: header(7)?, names: header(3)? }
        }
        _ => return None,
    };

    let GoLayout { width, text, list, descriptions, names } = layout;
    let function = |entry: &[u8]| {
        let description = table.get(descriptions..)?.get(number(entry, width, width)?..)?;
        let name = table.get(names..)?.get(number(description, width, 4)?..)?;
        Some((text.checked_add(number(entry, 0, width)?)? as u64, name.split(|byte| *byte == 0).next()?))
    };
    table.get(list..)?.chunks_exact(2 * width).take(header(0)?).map(function).collect()
}

/// Returns the address from which a table counts. With cgo, code of C comes before it in the same section.
fn start_of_go_code<'a>(elf: &Elf<'a>, table: &impl ObjectSection<'a>) -> Option<usize> {
    // The offsets of `pcHeader.textStart`, which Go 1.26 leaves empty, and of `moduledata.text` (runtime/symtab.go).
    const IN_HEADER: usize = 24;
    const IN_MODULE: usize = 176;

    pointer(elf, table, IN_HEADER)
        .or_else(|| pointer(elf, &elf.section_by_name(".go.module")?, IN_MODULE))
        .or_else(|| Some(elf.section_by_name(".text")?.address() as usize))
}

/// Reads a pointer that is not null, also if it is left to the loader.
fn pointer<'a>(elf: &Elf<'a>, section: &impl ObjectSection<'a>, offset: usize) -> Option<usize> {
    let place = section.address().checked_add(offset as u64)?;
    let relocated = || elf.dynamic_relocations()?.find(|(at, _)| *at == place).map(|(_, it)| it.addend() as usize);
    number(section.data().ok()?, offset, 8).filter(|address| *address != 0).or_else(relocated)
}

/// Reads an unsigned number of up to eight bytes.
fn number(bytes: &[u8], offset: usize, width: usize) -> Option<usize> {
    let mut word = [0; 8];
    word[..width].copy_from_slice(bytes.get(offset..)?.get(..width)?);
    Some(usize::from_le_bytes(word))
}
