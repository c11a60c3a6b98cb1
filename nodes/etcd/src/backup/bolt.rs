//! The file format of bbolt, etcd's database, as far as a backup needs it: named buckets of sorted pairs, written once
//! and read whole.
//!
//! A file is a sequence of pages. The first two are copies of the meta page, which names the root of a B+ tree. Its
//! values name the roots of the buckets' trees. See <https://github.com/etcd-io/bbolt>, `internal/common`.

use std::collections::BTreeMap;
use std::io::{self, Write};

const PAGE_BYTES: usize = 4096;
/// The length of the header of a page, of each of its elements, and of the header of a bucket.
const HEADER_BYTES: usize = 16;

const BRANCH_PAGE: u16 = 1;
const LEAF_PAGE: u16 = 2;
const META_PAGE: u16 = 4;
/// The flag of a leaf's element whose value is a bucket.
const IS_BUCKET: u32 = 1;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// In the place of the list of free pages, which a reader then computes.
const NO_FREE_LIST: u64 = u64::MAX;
/// The length of the meta data before their checksum.
const META_BYTES: usize = 56;
/// The children of a branch. With keys of up to 24 bytes they fit into one page.
const MAX_CHILDREN: usize = 100;

/// A key and its value.
pub(super) type Pair = (Vec<u8>, Vec<u8>);

/// The place of the root, and the size of a file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Layout {
    root: u64,
    pages: u64,
}

impl Layout {
    pub(super) fn bytes(self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }
}

/// A page with the first key in it.
struct Child {
    key: Vec<u8>,
    page: u64,
}

/// Writes a file from its start to its end.
pub(super) struct BoltWriter<W> {
    out: W,
    next_page: u64,
    buckets: BTreeMap<&'static str, u64>,
}

impl<W: Write> BoltWriter<W> {
    /// Writes the meta pages. They come first but depend on all others, so their layout is that of an earlier run with
    /// the same contents.
    pub(super) fn begin(out: W, layout: Layout) -> io::Result<BoltWriter<W>> {
        let mut writer = BoltWriter { out, next_page: 0, buckets: BTreeMap::new() };

        for transaction in [0, 1] {
            let mut meta = [MAGIC, VERSION, PAGE_BYTES as u32, 0].map(u32::to_le_bytes).concat();
            meta.extend([layout.root, 0, NO_FREE_LIST, layout.pages, transaction].map(u64::to_le_bytes).concat());
            meta.extend(fnv1a(&meta).to_le_bytes());
            writer.page(META_PAGE, 0, &meta)?;
        }
        Ok(writer)
    }

    /// Writes a bucket, whose pairs must be sorted by their keys.
    pub(super) fn bucket(&mut self, name: &'static str, pairs: impl Iterator<Item = Pair>) -> io::Result<()> {
        let root = self.tree(pairs, 0)?;
        self.buckets.insert(name, root);
        Ok(())
    }

    /// Writes the tree of the buckets.
    pub(super) fn finish(mut self) -> io::Result<(W, Layout)> {
        let header = |root: u64| [root, 0].map(u64::to_le_bytes).concat();
        let buckets = std::mem::take(&mut self.buckets).into_iter().map(|(name, root)| (name.into(), header(root)));

        let root = self.tree(buckets, IS_BUCKET)?;
        Ok((self.out, Layout { root, pages: self.next_page }))
    }

    /// Writes the leaves, and then the branches level by level. Returns the root.
    fn tree(&mut self, pairs: impl Iterator<Item = Pair>, flags: u32) -> io::Result<u64> {
        let size = |(key, value): &Pair| HEADER_BYTES + key.len() + value.len();
        let mut pairs = pairs.peekable();
        let mut level = Vec::new();

        // A leaf has at least one pair, unless the tree is empty.
        while level.is_empty() || pairs.peek().is_some() {
            let mut leaf = Vec::new();
            let mut bytes = HEADER_BYTES;
            while let Some(pair) = pairs.next_if(|pair| leaf.is_empty() || bytes + size(pair) <= PAGE_BYTES) {
                bytes += size(&pair);
                leaf.push(pair);
            }
            level.push(self.leaf(&leaf, flags)?);
        }

        // The children are spread evenly, since bbolt expects at least two in each branch.
        while level.len() > 1 {
            let count = level.len().div_ceil(MAX_CHILDREN);
            let share = |nth: usize| &level[nth * level.len() / count..(nth + 1) * level.len() / count];
            level = (0..count).map(|nth| self.branch(share(nth))).collect::<io::Result<_>>()?;
        }
        Ok(level[0].page)
    }

    fn leaf(&mut self, pairs: &[Pair], flags: u32) -> io::Result<Child> {
        let mut elements = Vec::new();
        let mut data = Vec::new();

        for (nth, (key, value)) in pairs.iter().enumerate() {
            // The position of a key counts from its element.
            let position = (pairs.len() - nth) * HEADER_BYTES + data.len();
            elements
                .extend([flags, position as u32, key.len() as u32, value.len() as u32].map(u32::to_le_bytes).concat());
            data.extend(key.iter().chain(value));
        }

        let key = pairs.first().map(|(key, _)| key.clone()).unwrap_or_default();
        Ok(Child { key, page: self.page(LEAF_PAGE, pairs.len(), &[elements, data].concat())? })
    }

    fn branch(&mut self, children: &[Child]) -> io::Result<Child> {
        let mut elements = Vec::new();
        let mut data = Vec::<u8>::new();

        for (nth, Child { key, page }) in children.iter().enumerate() {
            let position = (children.len() - nth) * HEADER_BYTES + data.len();
            elements.extend([position as u32, key.len() as u32].map(u32::to_le_bytes).concat());
            elements.extend(page.to_le_bytes());
            data.extend(key);
        }

        let page = self.page(BRANCH_PAGE, children.len(), &[elements, data].concat())?;
        Ok(Child { key: children[0].key.clone(), page })
    }

    /// Writes a page, which overflows into the next ones if it is large. Returns its number.
    fn page(&mut self, flags: u16, elements: usize, body: &[u8]) -> io::Result<u64> {
        let number = self.next_page;
        let length = HEADER_BYTES + body.len();
        let pages = length.div_ceil(PAGE_BYTES);
        self.next_page += pages as u64;

        self.out.write_all(&number.to_le_bytes())?;
        self.out.write_all(&[flags, elements as u16].map(u16::to_le_bytes).concat())?;
        self.out.write_all(&(pages as u32 - 1).to_le_bytes())?;
        self.out.write_all(body)?;
        self.out.write_all(&[0; PAGE_BYTES][..pages * PAGE_BYTES - length])?;
        Ok(number)
    }
}

/// Reads a file. Its methods return none if it is damaged.
pub(super) struct BoltReader<'a> {
    file: &'a [u8],
    page_bytes: usize,
    root: u64,
}

impl<'a> BoltReader<'a> {
    pub(super) fn open(file: &'a [u8]) -> Option<BoltReader<'a>> {
        let page_bytes = u32_at(meta_at(file, 0)?, 8)? as usize;

        // Each transaction writes the older of the two meta pages.
        let metas = [0, page_bytes].into_iter().filter_map(|offset| meta_at(file, offset));
        let newest = metas.max_by_key(|meta| u64_at(meta, 48))?;
        (page_bytes >= HEADER_BYTES).then_some(BoltReader { file, page_bytes, root: u64_at(newest, 16)? })
    }

    /// Returns the pairs of a bucket in order; there are none if it does not exist.
    pub(super) fn bucket(&self, name: &str) -> Option<Vec<(&'a [u8], &'a [u8])>> {
        let buckets = self.pairs(self.page(self.root)?)?;
        let Some((_, header)) = buckets.into_iter().find(|(key, _)| *key == name.as_bytes()) else {
            return Some(Vec::new());
        };

        // A small bucket has no page of its own, but lies behind its header.
        match u64_at(header, 0)? {
            0 => self.pairs(header.get(HEADER_BYTES..)?),
            root => self.pairs(self.page(root)?),
        }
    }

    fn page(&self, number: u64) -> Option<&'a [u8]> {
        self.file.get(usize::try_from(number).ok()?.checked_mul(self.page_bytes)?..)
    }

    fn pairs(&self, root: &'a [u8]) -> Option<Vec<(&'a [u8], &'a [u8])>> {
        let mut pairs = Vec::new();
        let mut pages = vec![root];

        // In a sound file no byte belongs to two elements. So a cycle or a shared page ends the walk.
        let mut budget = self.file.len();
        while let Some(page) = pages.pop() {
            let flags = u16::from_le_bytes(*page.get(8..)?.first_chunk()?);
            let count = usize::from(u16::from_le_bytes(*page.get(10..)?.first_chunk()?));
            let elements = (1..=count).map(|nth| page.get(nth * HEADER_BYTES..));
            budget = budget.checked_sub((count + 1) * HEADER_BYTES)?;

            match flags {
                BRANCH_PAGE => {
                    for element in elements.rev() {
                        pages.push(self.page(u64_at(element?, 8)?)?);
                    }
                }
                LEAF_PAGE => {
                    for element in elements {
                        let (key, value) = pair_of(element?)?;
                        budget = budget.checked_sub(key.len() + value.len())?;
                        pairs.push((key, value));
                    }
                }
                _ => return None,
            }
        }

        Some(pairs)
    }
}

fn pair_of(element: &[u8]) -> Option<(&[u8], &[u8])> {
    let data = element.get(u32_at(element, 4)? as usize..)?;
    let (key, rest) = data.split_at_checked(u32_at(element, 8)? as usize)?;
    Some((key, rest.get(..u32_at(element, 12)? as usize)?))
}

/// Returns the meta data of the page at this offset, if they are sound.
fn meta_at(file: &[u8], offset: usize) -> Option<&[u8]> {
    let meta = file.get(offset + HEADER_BYTES..)?;
    let is_sound = u64_at(meta, META_BYTES)? == fnv1a(&meta[..META_BYTES]);
    (is_sound && u32_at(meta, 0)? == MAGIC && u32_at(meta, 4)? == VERSION).then_some(meta)
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// The 64-bit hash FNV-1a.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn file_of(pairs: &[Pair]) -> Vec<u8> {
        let write = |layout| {
            let mut writer = BoltWriter::begin(Vec::new(), layout)?;
            writer.bucket("key", pairs.iter().cloned())?;
            writer.finish()
        };
        write(Layout::default()).and_then(|(_, layout)| write(layout)).expect("a vector grows").0
    }

    fn numbered(count: u32, value_bytes: usize) -> Vec<Pair> {
        (0..count).map(|number| (number.to_be_bytes().to_vec(), vec![7; value_bytes])).collect()
    }

    #[test]
    fn trees_of_any_depth_are_read_as_they_were_written() {
        for pairs in [numbered(0, 0), numbered(3, 9_000), numbered(101, 4_000), numbered(10_101, 3_000)] {
            let file = file_of(&pairs);
            let read = BoltReader::open(&file).and_then(|reader| reader.bucket("key")).expect("the file is sound");
            assert!(read.into_iter().eq(pairs.iter().map(|(key, value)| (&key[..], &value[..]))), "{}", pairs.len());
        }
    }

    proptest! {
        #[test]
        fn damage_yields_no_more_than_the_file_has(changes in prop::collection::vec((2..7_usize, 0..48_usize, 0..9_u8), 1..6)) {
            let mut file = file_of(&numbered(12, 1_000));
            changes.into_iter().for_each(|(page, offset, byte)| file[page * PAGE_BYTES + offset] = byte);

            let read = BoltReader::open(&file).and_then(|reader| reader.bucket("key")).unwrap_or_default();
            prop_assert!(read.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() <= file.len());
        }
    }
}
