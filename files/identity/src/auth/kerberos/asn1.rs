//! Kerberos' messages are sequences of numbered fields, most of which an acceptor skips (RFC 4120, section 5).

use der::asn1::{AnyRef, GeneralizedTime};
use der::{Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};

/// One value of DER.
#[derive(Debug, Clone, Copy)]
pub(super) struct Value<'a>(AnyRef<'a>);

impl<'a> Value<'a> {
    /// The value that these bytes begin with.
    pub(super) fn of(bytes: &'a [u8]) -> Option<Value<'a>> {
        AnyRef::decode(&mut SliceReader::new(bytes).ok()?).ok().map(Value)
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        self.0.value()
    }

    /// The sequence in a message of this application tag.
    pub(super) fn message(self, number: u32) -> Option<Value<'a>> {
        (self.0.tag() == application(number)).then(|| Value::of(self.bytes()))?
    }

    /// The values in a sequence.
    pub(super) fn items(self) -> impl Iterator<Item = Value<'a>> {
        let mut reader = SliceReader::new(self.bytes()).ok();
        std::iter::from_fn(move || AnyRef::decode(reader.as_mut().filter(|reader| !reader.is_finished())?).ok().map(Value))
    }

    pub(super) fn field(self, number: u32) -> Option<Value<'a>> {
        Value::of(self.items().find(|item| item.0.tag() == context(number))?.bytes())
    }

    /// The low 32 bits. Some clients write large numbers as negative ones.
    pub(super) fn number(self) -> u32 {
        let sign = if self.bytes().first().is_some_and(|first| first & 0x80 != 0) { u32::MAX } else { 0 };
        self.bytes().iter().fold(sign, |number, byte| number << 8 | u32::from(*byte))
    }

    /// A flag among the first eight of a bit string.
    pub(super) fn has_flag(self, bit: u8) -> bool {
        self.bytes().get(1).is_some_and(|first| first & (0x80 >> bit) != 0)
    }

    /// In seconds since 1970.
    pub(super) fn time(self) -> Option<u64> {
        Some(self.0.decode_as::<GeneralizedTime>().ok()?.to_unix_duration().as_secs())
    }

    /// The principal whose realm is in this field and whose name is in the next, as `cifs/nas@EXAMPLE.NET`.
    pub(super) fn principal(self, realm: u32) -> Option<String> {
        principal(self.field(realm + 1)?.field(1)?.items().map(Value::bytes), self.field(realm)?.bytes())
    }

    pub(super) fn encoded(self) -> Vec<u8> {
        encode(self.0.tag(), self.bytes())
    }
}

/// Separators within a part get a backslash, so that no two principals have the same text.
pub(super) fn principal<'a>(parts: impl Iterator<Item = &'a [u8]>, realm: &'a [u8]) -> Option<String> {
    let quoted = |part: &[u8]| Some(str::from_utf8(part).ok()?.replace('\\', "\\\\").replace('/', "\\/").replace('@', "\\@"));
    Some(format!("{}@{}", parts.map(quoted).collect::<Option<Vec<_>>>()?.join("/"), quoted(realm)?))
}

pub(super) fn application(number: u32) -> Tag {
    Tag::Application { constructed: true, number: TagNumber(number) }
}

pub(super) fn context(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: true, number: TagNumber(number) }
}

pub(super) fn encode(tag: Tag, content: &[u8]) -> Vec<u8> {
    AnyRef::new(tag, content).and_then(|value| value.to_der()).expect("a token is far below the limits of DER")
}

pub(super) fn number(value: u32) -> Vec<u8> {
    value.to_der().expect("a number has an encoding")
}

/// KerberosTime, of seconds since 1970. None after the year 9999.
pub(super) fn time(seconds: u64) -> Option<Vec<u8>> {
    GeneralizedTime::from_unix_duration(std::time::Duration::from_secs(seconds)).and_then(|time| time.to_der()).ok()
}

/// A sequence whose fields are numbered from 0. Empty ones are left out.
pub(super) fn fields(values: &[Vec<u8>]) -> Vec<u8> {
    let present = (0..).zip(values).filter(|(_, value)| !value.is_empty());
    encode(Tag::Sequence, &present.flat_map(|(number, value)| encode(context(number), value)).collect::<Vec<u8>>())
}
