//! Jute, the serialisation of ZooKeeper: big-endian numbers; strings, buffers and vectors after an `i32` length, where
//! −1 means null.

/// An error of decoding a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The message ends in the middle of a field.
    #[error("the message ends in the middle of a field")]
    Truncated,
    /// A length below −1.
    #[error("a field has the length {0}")]
    NegativeLength(i32),
    /// A string that is not UTF-8.
    #[error("a string is not UTF-8")]
    NotUtf8,
    /// Kept for programs that name it. A password of another length counts as a wrong one.
    #[doc(hidden)]
    #[error("a password has {0} bytes, not 16")]
    PasswordLength(usize),
    /// An operation that is not allowed in a multi.
    #[error("operation {0} is not allowed in a multi")]
    NotInMulti(i32),
    /// A field with a value that it cannot have.
    #[error("the field `{0}` has an impossible value")]
    Value(&'static str),
}

/// Reads fields from the front of a message.
#[derive(Debug)]
pub struct JuteReader<'a> {
    rest: &'a [u8],
}

impl<'a> JuteReader<'a> {
    /// Creates a reader at the start of a message.
    #[must_use]
    pub fn new(message: &'a [u8]) -> JuteReader<'a> {
        JuteReader { rest: message }
    }

    /// Returns true at the end of the message.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    fn take(&mut self, n: usize) -> Result<&'a [u8], Malformed> {
        let (head, rest) = self.rest.split_at_checked(n).ok_or(Malformed::Truncated)?;
        self.rest = rest;
        Ok(head)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.take(N)?.try_into().map_err(|_| Malformed::Truncated)
    }

    /// Reads a length; −1 gives `None`.
    fn length(&mut self) -> Result<Option<usize>, Malformed> {
        match self.int()? {
            -1 => Ok(None),
            n => usize::try_from(n).map(Some).map_err(|_| Malformed::NegativeLength(n)),
        }
    }

    /// Reads a byte; all but 0 are true.
    ///
    /// # Errors
    /// The message ends in the middle of the field, here as in the other methods.
    pub fn bool(&mut self) -> Result<bool, Malformed> {
        Ok(self.array::<1>()? != [0])
    }

    /// Reads 32 bits.
    ///
    /// # Errors
    /// See [`JuteReader::bool`].
    pub fn int(&mut self) -> Result<i32, Malformed> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads 64 bits.
    ///
    /// # Errors
    /// See [`JuteReader::bool`].
    pub fn long(&mut self) -> Result<i64, Malformed> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads bytes, or null.
    ///
    /// # Errors
    /// See [`JuteReader::bool`]; or the length is negative.
    pub fn buffer(&mut self) -> Result<Option<Vec<u8>>, Malformed> {
        match self.length()? {
            Some(n) => Ok(Some(self.take(n)?.to_vec())),
            None => Ok(None),
        }
    }

    /// Reads a string; null counts as empty.
    ///
    /// # Errors
    /// See [`JuteReader::buffer`]; or it is not UTF-8.
    pub fn string(&mut self) -> Result<String, Malformed> {
        String::from_utf8(self.buffer()?.unwrap_or_default()).map_err(|_| Malformed::NotUtf8)
    }

    /// Reads a vector; null counts as empty.
    ///
    /// # Errors
    /// See [`JuteReader::buffer`]; or those of `item`.
    pub fn vector<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
        // Nothing is allocated for the count, which may be wrong: then the message ends first, since items take bytes.
        let mut items = Vec::new();
        for _ in 0..self.length()?.unwrap_or(0) {
            items.push(item(self)?);
        }
        Ok(items)
    }
}

/// Writes fields to the end of a message.
#[derive(Debug, Default)]
pub struct JuteWriter {
    bytes: Vec<u8>,
}

impl JuteWriter {
    /// Starts an empty frame. [`JuteWriter::frame`] fills in its length.
    #[must_use]
    pub fn new() -> JuteWriter {
        // Most messages fit without growing.
        let mut bytes = Vec::with_capacity(256);
        bytes.extend([0; 4]);
        JuteWriter { bytes }
    }

    /// Finishes the frame, and returns its length followed by the message.
    #[must_use]
    pub fn frame(mut self) -> Vec<u8> {
        let length = length(self.bytes.len() - 4);
        self.bytes[..4].copy_from_slice(&length.to_be_bytes());
        self.bytes
    }

    /// Writes one byte.
    pub fn bool(&mut self, value: bool) -> &mut Self {
        self.bytes.push(u8::from(value));
        self
    }

    /// Writes 32 bits.
    pub fn int(&mut self, value: i32) -> &mut Self {
        self.bytes.extend_from_slice(&value.to_be_bytes());
        self
    }

    /// Writes 64 bits.
    pub fn long(&mut self, value: i64) -> &mut Self {
        self.bytes.extend_from_slice(&value.to_be_bytes());
        self
    }

    /// Writes bytes, or null.
    pub fn buffer(&mut self, value: Option<&[u8]>) -> &mut Self {
        match value {
            Some(bytes) => {
                self.int(length(bytes.len()));
                self.bytes.extend_from_slice(bytes);
                self
            }
            None => self.int(-1),
        }
    }

    /// Writes a string.
    pub fn string(&mut self, value: &str) -> &mut Self {
        self.buffer(Some(value.as_bytes()))
    }

    /// Writes a vector.
    pub fn vector<T>(&mut self, items: &[T], mut item: impl FnMut(&mut Self, &T)) -> &mut Self {
        self.int(length(items.len()));
        for each in items {
            item(self, each);
        }
        self
    }
}

fn length(n: usize) -> i32 {
    i32::try_from(n).expect("an answer is far smaller than 2 GiB: requests are limited to 1 MiB")
}
