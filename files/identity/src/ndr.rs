//! The parts of NDR that the calls and the PAC use, little-endian (C706, chapter 14).

use terms::text;

use crate::Sid;

/// A context handle.
pub type Handle = [u8; 20];

/// One without attributes, which no client guesses.
/// Begins at the first byte.
pub fn new_handle() -> Handle {
    let mut handle: Handle = rand::random();
    handle[..4].fill(0);
    handle
}

/// Each method returns none if the bytes end too early.
#[derive(Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    /// Begins at the first byte.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0 }
    }

    /// The next bytes, without alignment.
    pub fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let bytes = self.bytes.get(self.at..)?.get(..count)?;
        self.at += count;
        Some(bytes)
    }

    fn aligned<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.at = self.at.next_multiple_of(N.min(4));
        self.bytes(N)?.try_into().ok()
    }

    /// An aligned number.
    pub fn u16(&mut self) -> Option<u16> {
        self.aligned().map(u16::from_le_bytes)
    }

    /// An aligned number.
    pub fn u32(&mut self) -> Option<u32> {
        self.aligned().map(u32::from_le_bytes)
    }

    /// A context handle.
    pub fn handle(&mut self) -> Option<Handle> {
        self.aligned()
    }

    /// True if the pointer's value follows later.
    pub fn pointer(&mut self) -> Option<bool> {
        Some(self.u32()? != 0)
    }

    /// The length and the pointer of a list or an RPC_UNICODE_STRING. True if its value follows later.
    pub fn counted_header(&mut self) -> Option<bool> {
        self.u32()?;
        self.pointer()
    }

    /// Nothing is allocated for the count, which the client has chosen.
    pub fn repeat<T>(&mut self, count: u32, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..count).map(|_| item(self)).collect()
    }

    /// A conformant array.
    pub fn array<T>(&mut self, item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count = self.u32()?;
        self.repeat(count, item)
    }

    /// A conformant and varying string, without a zero at its end.
    pub fn text(&mut self) -> Option<String> {
        let (_room, _offset) = (self.u32()?, self.u32()?);
        Some(String::from_utf16_lossy(&self.array(Reader::u16)?).trim_end_matches('\0').to_owned())
    }

    /// The strings behind pointers that were read before. Those of null pointers are empty.
    pub fn texts(&mut self, present: &[bool]) -> Option<Vec<String>> {
        present.iter().map(|present| if *present { self.text() } else { Some(String::new()) }).collect()
    }

    /// A pointer with its string right behind it.
    pub fn optional_text(&mut self) -> Option<String> {
        let present = self.pointer()?;
        self.texts(&[present])?.pop()
    }

    /// RPC_SID.
    pub fn sid(&mut self) -> Option<Sid> {
        let count = u8::try_from(self.u32()?).ok()?;
        Sid::decode(self.bytes(8 + 4 * usize::from(count))?)
    }
}

/// A field of a structure.
#[derive(Debug, Clone)]
pub enum Field {
    /// Also a number of 16 bits with its padding.
    Number(u32),
    /// A null pointer.
    Null,
    /// A pointer to a string that ends with a zero.
    Text(String),
    /// RPC_UNICODE_STRING.
    Counted(String),
    /// A pointer to a SID.
    Sid(Sid),
    /// A GUID of zeros.
    NoGuid,
}

/// Encodes the results of a call.
#[derive(Debug, Default)]
#[must_use]
pub struct Writer(pub Vec<u8>);

impl Writer {
    /// Appends bytes, without alignment.
    pub fn bytes(mut self, bytes: &[u8]) -> Writer {
        self.0.extend_from_slice(bytes);
        self
    }

    /// Appends an aligned number.
    pub fn u32(mut self, value: u32) -> Writer {
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self.bytes(&value.to_le_bytes())
    }

    /// Appends a length of 16 bits.
    pub fn short(self, value: usize) -> Writer {
        self.bytes(&u16::try_from(value).unwrap_or(u16::MAX).to_le_bytes())
    }

    /// Appends a count of 32 bits.
    pub fn count(self, count: usize) -> Writer {
        self.u32(u32::try_from(count).unwrap_or(u32::MAX))
    }

    /// A pointer that is not null. Its place makes it unique.
    pub fn pointer(self) -> Writer {
        let id = 0x2_0000 + self.0.len();
        self.count(id)
    }

    /// A conformant and varying string, without a pointer before it.
    pub fn text(self, value: &str) -> Writer {
        let bytes = text::encode(value);
        self.count(bytes.len() / 2).u32(0).count(bytes.len() / 2).bytes(&bytes)
    }

    /// The fields of a structure, and then the values that they point to.
    pub fn structure(self, fields: &[Field]) -> Writer {
        let fixed = fields.iter().fold(self, |out, field| match field {
            Field::Number(number) => out.u32(*number),
            Field::Null => out.u32(0),
            Field::Text(_) | Field::Sid(_) => out.pointer(),
            // Length and MaximumLength.
            Field::Counted(value) => out.count(text::length(value) * 0x1_0001).pointer(),
            Field::NoGuid => out.bytes(&[0; 16]),
        });
        fields.iter().fold(fixed, |out, field| match field {
            Field::Number(_) | Field::Null | Field::NoGuid => out,
            Field::Text(value) => out.text(&format!("{value}\0")),
            Field::Counted(value) => out.text(value),
            Field::Sid(sid) => out.count(sid.as_bytes().len() / 4 - 2).bytes(sid.as_bytes()),
        })
    }

    /// A count, and a pointer to an array of so many structures.
    pub fn list(self, rows: &[Vec<Field>]) -> Writer {
        self.count(rows.len()).pointer().count(rows.len()).structure(&rows.concat())
    }

    /// The answer of a call for information: its level, a pointer to the structure, and the result.
    pub fn information(level: u32, fields: Result<Vec<Field>, u32>) -> Writer {
        match fields {
            Ok(fields) => Writer::default().u32(level).pointer().structure(&fields).u32(0),
            Err(error) => Writer::default().u32(level).u32(0).u32(error),
        }
    }
}
