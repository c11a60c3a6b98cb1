//! Converts UTF-16, in which Windows and spreadsheets save text, to UTF-8.

/// Decodes a text that comes in pieces.
#[derive(Debug)]
pub(super) struct Utf16 {
    is_big_endian: bool,
    /// The first byte of a unit that is not complete yet.
    half: Option<u8>,
    /// The first unit of a surrogate pair.
    high: Option<u16>,
}

impl Utf16 {
    /// Detects UTF-16 by the first bytes: a byte order mark, or an ASCII letter beside a zero.
    pub(super) fn detect(beginning: &[u8]) -> Option<Utf16> {
        let is_big_endian = match beginning {
            [0xfe, 0xff, ..] => true,
            [0xff, 0xfe, ..] => false,
            [0, 1..=0x7f, ..] => true,
            [1..=0x7f, 0, ..] => false,
            _ => return None,
        };
        Some(Utf16 { is_big_endian, half: None, high: None })
    }

    /// Decodes the next piece and appends it to the text.
    pub(super) fn decode(&mut self, piece: &[u8], text: &mut Vec<u8>) {
        for &byte in piece {
            let Some(first) = self.half.take() else {
                self.half = Some(byte);
                continue;
            };
            let bytes = [first, byte];
            self.unit(if self.is_big_endian { u16::from_be_bytes(bytes) } else { u16::from_le_bytes(bytes) }, text);
        }
    }

    fn unit(&mut self, unit: u16, text: &mut Vec<u8>) {
        // A high surrogate waits for the next unit. Unpaired surrogates become replacement characters.
        let is_high = (0xd800..0xdc00).contains(&unit);
        let units = self.high.take().into_iter().chain((!is_high).then_some(unit));
        for character in char::decode_utf16(units) {
            let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        }

        self.high = is_high.then_some(unit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_piece_of_any_byte_order_is_decoded() {
        let text = "\u{feff}process,ü日🦀\n";
        for is_big_endian in [true, false] {
            let bytes: Vec<u8> = text
                .encode_utf16()
                .flat_map(|unit| if is_big_endian { unit.to_be_bytes() } else { unit.to_le_bytes() })
                .collect();

            for beginning in [&bytes[..], &bytes[2..]] {
                assert_eq!(Utf16::detect(beginning).map(|found| found.is_big_endian), Some(is_big_endian));
            }

            for size in 1..9 {
                let mut decoder = Utf16::detect(&bytes).expect("it has a mark");
                let mut decoded = Vec::new();
                bytes.chunks(size).for_each(|piece| decoder.decode(piece, &mut decoded));
                assert_eq!(decoded, text.as_bytes(), "in pieces of {size}");
            }
        }

        assert!(Utf16::detect(b"process").is_none() && Utf16::detect("é".as_bytes()).is_none());
    }
}
