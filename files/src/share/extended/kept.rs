//! Extended attributes as they are kept with a file.
//!
//! They are FileFullEaInformation with names in capitals, which is all that the first releases
//! stored. Which letters a client has written small stands behind each attribute.

use storage::EA_BYTES_MAX;

use crate::base::terms::ea_format::{FullEa, decode_followed, encode_attributes, encode_followed};

/// Letters whose case a byte says.
const BITS: usize = 8;

/// The bytes to keep with the file; none if they are more than a file keeps.
pub(super) fn encode(attributes: &[FullEa]) -> Option<Vec<u8>> {
    let capitals = |attribute: &FullEa| FullEa { name: attribute.name.to_ascii_uppercase(), ..attribute.clone() };
    let kept: Vec<FullEa> = attributes.iter().map(capitals).collect();
    let marked = kept.iter().zip(attributes.iter().map(|attribute| small_letters(&attribute.name)));
    let (bytes, whole) = encode_followed(marked, EA_BYTES_MAX);
    if whole {
        return Some(bytes);
    }
    // The values matter more than the case of their names.
    let (bytes, whole) = encode_attributes(&kept, EA_BYTES_MAX);
    whole.then_some(bytes)
}

/// Reads the bytes that are kept with a file. Names that were written by an older version are in capitals.
pub(super) fn decode(bytes: &[u8]) -> Vec<FullEa> {
    let mut attributes = Vec::new();
    for (mut attribute, marks) in decode_followed(bytes).unwrap_or_default() {
        for (letters, mark) in attribute.name.chunks_mut(BITS).zip(marks) {
            let small = letters.iter_mut().enumerate().filter(|(bit, _)| mark >> bit & 1 != 0);
            small.for_each(|(_, letter)| letter.make_ascii_lowercase());
        }
        attributes.push(attribute);
    }
    attributes
}

/// A bit for each letter of a name, set if it is a small one; no bytes if all are capitals.
fn small_letters(name: &[u8]) -> Vec<u8> {
    let byte =
        |letters: &[u8]| (0..).zip(letters).fold(0, |byte, (bit, letter)| byte | u8::from(letter.is_ascii_lowercase()) << bit);
    if name.iter().any(u8::is_ascii_lowercase) { name.chunks(BITS).map(byte).collect() } else { Vec::new() }
}
