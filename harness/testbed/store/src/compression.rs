//! Compressed files: histories, and the layers of images.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};

use grudge_console::exit::Failure;

/// A way in which a file is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// RFC 1952.
    Gzip,
    /// RFC 8878.
    Zstd,
}

/// A function that writes the content of a file.
pub type Content<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

impl Compression {
    /// Returns the compression that the extension of a file's name stands for.
    pub fn of_name(name: &str) -> Option<Compression> {
        match name.rsplit_once('.')?.1 {
            "gz" => Some(Compression::Gzip),
            "zst" => Some(Compression::Zstd),
            _ => None,
        }
    }

    /// Recognises a compression by the first bytes of a file.
    pub fn of_magic(beginning: &[u8]) -> Option<Compression> {
        match beginning {
            [0x1f, 0x8b, ..] => Some(Compression::Gzip),
            // The second is a skippable frame, with which files of pzstd begin.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Compression::Zstd),
            _ => None,
        }
    }

    /// Refuses any compression if this build leaves it out.
    pub fn check_built() -> Result<(), Failure> {
        if cfg!(feature = "compression") { Ok(()) } else { Err(left_out()) }
    }
}

fn left_out() -> Failure {
    Failure::left_out("gzip and zstd", "compression")
}

#[cfg(feature = "compression")]
impl Compression {
    /// Decompresses a file.
    pub fn read(self, file: BufReader<File>) -> io::Result<Box<dyn Read>> {
        Ok(match self {
            Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
            Compression::Zstd => Box::new(zstd::Decoder::with_buffer(file)?),
        })
    }

    /// Compresses some content into a file. After an error of the content, the file can be read up to there.
    pub fn write(self, file: File, content: Content<'_>) -> io::Result<()> {
        match self {
            Compression::Gzip => {
                let mut sink = flate2::write::GzEncoder::new(file, flate2::Compression::default());
                let written = content(&mut sink);
                sink.finish()?;
                written
            }
            Compression::Zstd => {
                let mut sink = zstd::Encoder::new(file, zstd::DEFAULT_COMPRESSION_LEVEL)?;
                let written = content(&mut sink);
                sink.finish()?;
                written
            }
        }
    }
}

#[cfg(not(feature = "compression"))]
impl Compression {
    /// Refuses to decompress a file.
    pub fn read(self, _: BufReader<File>) -> io::Result<Box<dyn Read>> {
        Err(io::Error::other(left_out()))
    }

    /// Refuses to compress a file.
    pub fn write(self, _: File, _: Content<'_>) -> io::Result<()> {
        Err(io::Error::other(left_out()))
    }
}
