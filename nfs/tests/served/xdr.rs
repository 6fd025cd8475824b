//! XDR (RFC 4506).

/// Packs values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Xdr(pub(crate) Vec<u8>);

pub(crate) fn xdr() -> Xdr {
    Xdr::default()
}

impl Xdr {
    pub(crate) fn fixed(mut self, bytes: &[u8]) -> Xdr {
        self.0.extend(bytes);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    pub(crate) fn u32(self, word: u32) -> Xdr {
        self.fixed(&word.to_be_bytes())
    }

    pub(crate) fn u64(self, number: u64) -> Xdr {
        self.fixed(&number.to_be_bytes())
    }

    pub(crate) fn words(self, words: &[u32]) -> Xdr {
        words.iter().copied().fold(self, Xdr::u32)
    }

    pub(crate) fn bool(self, value: bool) -> Xdr {
        self.u32(value.into())
    }

    pub(crate) fn count(self, count: usize) -> Xdr {
        self.u32(count.try_into().expect("a short list"))
    }

    pub(crate) fn opaque(self, bytes: impl AsRef<[u8]>) -> Xdr {
        self.count(bytes.as_ref().len()).fixed(bytes.as_ref())
    }

    pub(crate) fn then(self, more: &Xdr) -> Xdr {
        self.fixed(&more.0)
    }

    /// A bitmap4 with these bits.
    pub(crate) fn bitmap(self, bits: &[u32]) -> Xdr {
        let mut words = [0; 3];
        for bit in bits {
            words[*bit as usize / 32] |= 1 << (bit % 32);
        }
        self.count(words.len()).words(&words)
    }
}

/// Unpacks values, and panics at the end of its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reader(pub(crate) Vec<u8>);

impl Reader {
    fn take(&mut self, length: usize) -> Vec<u8> {
        assert!(length.next_multiple_of(4) <= self.0.len(), "the reply ends early");
        let mut bytes: Vec<u8> = self.0.drain(..length.next_multiple_of(4)).collect();
        assert!(bytes.drain(length..).all(|byte| byte == 0), "padding has to be zero");
        bytes
    }

    pub(crate) fn fixed<const N: usize>(&mut self) -> [u8; N] {
        self.take(N).try_into().expect("so many bytes")
    }

    pub(crate) fn u32(&mut self) -> u32 {
        u32::from_be_bytes(self.fixed())
    }

    pub(crate) fn u64(&mut self) -> u64 {
        u64::from_be_bytes(self.fixed())
    }

    pub(crate) fn words<const N: usize>(&mut self) -> [u32; N] {
        [(); N].map(|()| self.u32())
    }

    pub(crate) fn bool(&mut self) -> bool {
        let word = self.u32();
        assert!(word <= 1, "{word} is no bool");
        word == 1
    }

    pub(crate) fn opaque(&mut self) -> Vec<u8> {
        let length = self.u32();
        self.take(length as usize)
    }

    pub(crate) fn text(&mut self) -> String {
        String::from_utf8(self.opaque()).expect("UTF-8")
    }

    /// The bits of a bitmap4.
    pub(crate) fn bitmap(&mut self) -> Vec<u32> {
        let words: Vec<u32> = (0..self.u32()).map(|_| self.u32()).collect();
        (0..).take(words.len() * 32).filter(|bit| words[*bit as usize / 32] >> (bit % 32) & 1 == 1).collect()
    }

    #[track_caller]
    pub(crate) fn end(self) {
        assert!(self.0.is_empty(), "the reply has further bytes: {:?}", self.0);
    }
}
