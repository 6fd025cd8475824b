//! Text files, as people save them.

use std::io;

/// The text of a file: UTF-8 with or without a byte order mark, or UTF-16 with one, which is what
/// the shell of Windows writes. Lines end with a newline, however they ended there. A mark at the
/// start of a later line is dropped too: it remains where files were joined.
///
/// # Errors
/// `InvalidData` if the bytes are no such text.
#[expect(clippy::needless_pass_by_value, reason = "other programs call it with this signature")]
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8 text: save it as UTF-8"));
    }
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    Ok(text.split_inclusive('\n').map(|line| line.trim_start_matches('\u{feff}')).collect())
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn a_byte_order_mark_does_not_matter() {
        let wide = |mark: [u8; 2], unit: fn(u16) -> [u8; 2]| {
            [&mark[..], "nö".encode_utf16().flat_map(unit).collect::<Vec<_>>().as_slice()].concat()
        };
        for bytes in [
            "nö".as_bytes().to_vec(),
            "\u{feff}nö".into(),
            wide([0xFF, 0xFE], u16::to_le_bytes),
            wide([0xFE, 0xFF], u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes.clone()).expect("text"), "nö", "{bytes:?}");
        }
        assert_eq!(decode(b"a\r\n\r\nb\rc\n".to_vec()).expect("text"), "a\n\nb\nc\n");
        assert_eq!(decode("\u{feff}\u{feff}a\r\n\u{feff}b".into()).expect("text"), "a\nb");
        for bytes in [&[0xFF][..], &[0xFF, 0xFE, 0x00], b"n\xF6"] {
            assert!(decode(bytes.to_vec()).is_err(), "{bytes:?}");
        }
    }
}
