//! XDR (RFC 4506): big-endian words, and bytes that are padded to a word.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Buf, BufMut, Bytes};

use crate::status::{Result, Status};

/// Reads from a request. Each read past its end gives BADXDR.
#[derive(Debug, Clone)]
pub(crate) struct Reader(Bytes);

impl Reader {
    pub(crate) fn new(bytes: Bytes) -> Reader {
        Reader(bytes)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The bytes that are yet to be read.
    pub(crate) fn rest(&self) -> &Bytes {
        &self.0
    }

    pub(crate) fn u32(&mut self) -> Result<u32> {
        self.0.try_get_u32().map_err(|_| Status::BADXDR)
    }

    pub(crate) fn u64(&mut self) -> Result<u64> {
        self.0.try_get_u64().map_err(|_| Status::BADXDR)
    }

    pub(crate) fn flag(&mut self) -> Result<bool> {
        Some(self.u32()?).filter(|word| *word <= 1).map(|word| word == 1).ok_or(Status::BADXDR)
    }

    pub(crate) fn fixed<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.0.try_copy_to_slice(&mut bytes).map_err(|_| Status::BADXDR)?;
        Ok(bytes)
    }

    /// Bytes of variable length. They share the memory of the request.
    pub(crate) fn bytes(&mut self, most: usize) -> Result<Bytes> {
        let length = self.u32()? as usize;
        if length > most || length.next_multiple_of(4) > self.0.len() {
            return Err(Status::BADXDR);
        }
        Ok(self.0.split_to(length.next_multiple_of(4)).slice(..length))
    }

    pub(crate) fn list<T>(&mut self, most: usize, mut item: impl FnMut(&mut Reader) -> Result<T>) -> Result<Vec<T>> {
        let count = self.u32()? as usize;
        if count > most { Err(Status::BADXDR) } else { (0..count).map(|_| item(self)).collect() }
    }

    /// A bitmap4. The highest bit stands for all from there on, which no attribute of NFSv4.1 has.
    pub(crate) fn bitmap(&mut self) -> Result<u128> {
        let words = self.list(32, Reader::u32)?.into_iter().enumerate();
        Ok(words
            .fold(0, |bits, (at, word)| bits | if at < 4 { u128::from(word) << (32 * at) } else { u128::from(word != 0) << 127 }))
    }
}

/// Appends to a reply.
pub(crate) trait Writer {
    fn u32(&mut self, word: u32) -> &mut Self;
    fn fixed(&mut self, bytes: &[u8]) -> &mut Self;
    /// Writes a word again, once its value is known.
    fn patch(&mut self, at: usize, word: u32);

    fn u64(&mut self, number: u64) -> &mut Self {
        self.fixed(&number.to_be_bytes())
    }

    fn flag(&mut self, flag: bool) -> &mut Self {
        self.u32(flag.into())
    }

    fn count(&mut self, count: usize) -> &mut Self {
        self.u32(word(count))
    }

    fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.count(bytes.len()).fixed(bytes)
    }

    fn bitmap(&mut self, bits: u128) -> &mut Self {
        let (bytes, count) = (bits.to_le_bytes(), (128 - bits.leading_zeros()).div_ceil(32));
        bytes.as_chunks().0.iter().take(count as usize).fold(self.u32(count), |out, word| out.u32(u32::from_le_bytes(*word)))
    }

    /// An nfstime4, whose nanoseconds count forwards even before 1970.
    fn time(&mut self, time: SystemTime) -> &mut Self {
        let nanos = nanoseconds(time);
        let seconds = i64::try_from(nanos.div_euclid(1_000_000_000)).unwrap_or_default();
        self.u64(seconds.cast_unsigned()).u32(u32::try_from(nanos.rem_euclid(1_000_000_000)).unwrap_or_default())
    }
}

impl Writer for Vec<u8> {
    fn u32(&mut self, word: u32) -> &mut Self {
        self.put_u32(word);
        self
    }

    fn fixed(&mut self, bytes: &[u8]) -> &mut Self {
        self.put_slice(bytes);
        self.resize(self.len().next_multiple_of(4), 0);
        self
    }

    fn patch(&mut self, at: usize, word: u32) {
        self[at..at + 4].copy_from_slice(&word.to_be_bytes());
    }
}

/// A length as a word. No reply comes near its limit.
pub(crate) fn word(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

/// The nanoseconds since 1970.
pub(crate) fn nanoseconds(time: SystemTime) -> i128 {
    time.duration_since(UNIX_EPOCH)
        .map_or_else(|before| -before.duration().as_nanos().cast_signed(), |since| since.as_nanos().cast_signed())
}
