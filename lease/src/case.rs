//! Letter case in the names of files, streams, users and shares.
//!
//! Windows and Samba compare names by a table that maps one UTF-16 unit to one (MS-FSA 2.1.1.1). Unicode's rules join more letters, such as the
//! micro sign and the Greek mu, so with them one of two files would overwrite the other. The table here has the 636 pairs that Samba 4.17 was seen
//! to join. It never changes, because all nodes have to agree on which names are equal.

/// Runs of small letters in ascending order: the first letter, the last one, the distance between two letters, and the capital of the first.
#[rustfmt::skip]
const RUNS: [(u32, u32, u32, u32); 88] = [
    (0x0061, 0x007a, 1, 0x0041), (0x00e0, 0x00f6, 1, 0x00c0), (0x00f8, 0x00fe, 1, 0x00d8), (0x00ff, 0x00ff, 1, 0x0178),
    (0x0101, 0x012f, 2, 0x0100), (0x0133, 0x0137, 2, 0x0132), (0x013a, 0x0148, 2, 0x0139), (0x014b, 0x0177, 2, 0x014a),
    (0x017a, 0x017e, 2, 0x0179), (0x0183, 0x0185, 2, 0x0182), (0x0188, 0x0188, 1, 0x0187), (0x018c, 0x018c, 1, 0x018b),
    (0x0192, 0x0192, 1, 0x0191), (0x0199, 0x0199, 1, 0x0198), (0x01a1, 0x01a5, 2, 0x01a0), (0x01a8, 0x01a8, 1, 0x01a7),
    (0x01ad, 0x01ad, 1, 0x01ac), (0x01b0, 0x01b0, 1, 0x01af), (0x01b4, 0x01b6, 2, 0x01b3), (0x01b9, 0x01b9, 1, 0x01b8),
    (0x01bd, 0x01bd, 1, 0x01bc), (0x01c6, 0x01c6, 1, 0x01c4), (0x01c9, 0x01c9, 1, 0x01c7), (0x01cc, 0x01cc, 1, 0x01ca),
    (0x01ce, 0x01dc, 2, 0x01cd), (0x01dd, 0x01dd, 1, 0x018e), (0x01df, 0x01ef, 2, 0x01de), (0x01f3, 0x01f3, 1, 0x01f1),
    (0x01f5, 0x01f5, 1, 0x01f4), (0x01fb, 0x0217, 2, 0x01fa), (0x0253, 0x0253, 1, 0x0181), (0x0254, 0x0254, 1, 0x0186),
    (0x0256, 0x0257, 1, 0x0189), (0x0259, 0x0259, 1, 0x018f), (0x025b, 0x025b, 1, 0x0190), (0x0260, 0x0260, 1, 0x0193),
    (0x0263, 0x0263, 1, 0x0194), (0x0268, 0x0268, 1, 0x0197), (0x0269, 0x0269, 1, 0x0196), (0x026f, 0x026f, 1, 0x019c),
    (0x0272, 0x0272, 1, 0x019d), (0x0275, 0x0275, 1, 0x019f), (0x0283, 0x0283, 1, 0x01a9), (0x0288, 0x0288, 1, 0x01ae),
    (0x028a, 0x028b, 1, 0x01b1), (0x0292, 0x0292, 1, 0x01b7), (0x03ac, 0x03ac, 1, 0x0386), (0x03ad, 0x03af, 1, 0x0388),
    (0x03b1, 0x03c1, 1, 0x0391), (0x03c2, 0x03c2, 1, 0x03a3), (0x03c3, 0x03cb, 1, 0x03a3), (0x03cc, 0x03cc, 1, 0x038c),
    (0x03cd, 0x03ce, 1, 0x038e), (0x03e3, 0x03ef, 2, 0x03e2), (0x0430, 0x044f, 1, 0x0410), (0x0451, 0x045c, 1, 0x0401),
    (0x045e, 0x045f, 1, 0x040e), (0x0461, 0x0481, 2, 0x0460), (0x0491, 0x04bf, 2, 0x0490), (0x04c2, 0x04c4, 2, 0x04c1),
    (0x04c8, 0x04c8, 1, 0x04c7), (0x04cc, 0x04cc, 1, 0x04cb), (0x04d1, 0x04eb, 2, 0x04d0), (0x04ef, 0x04f5, 2, 0x04ee),
    (0x04f9, 0x04f9, 1, 0x04f8), (0x0561, 0x0586, 1, 0x0531), (0x1e01, 0x1e95, 2, 0x1e00), (0x1ea1, 0x1ef9, 2, 0x1ea0),
    (0x1f00, 0x1f07, 1, 0x1f08), (0x1f10, 0x1f15, 1, 0x1f18), (0x1f20, 0x1f27, 1, 0x1f28), (0x1f30, 0x1f37, 1, 0x1f38),
    (0x1f40, 0x1f45, 1, 0x1f48), (0x1f51, 0x1f57, 2, 0x1f59), (0x1f60, 0x1f67, 1, 0x1f68), (0x1f70, 0x1f71, 1, 0x1fba),
    (0x1f72, 0x1f75, 1, 0x1fc8), (0x1f76, 0x1f77, 1, 0x1fda), (0x1f78, 0x1f79, 1, 0x1ff8), (0x1f7a, 0x1f7b, 1, 0x1fea),
    (0x1f7c, 0x1f7d, 1, 0x1ffa), (0x1fb0, 0x1fb1, 1, 0x1fb8), (0x1fd0, 0x1fd1, 1, 0x1fd8), (0x1fe0, 0x1fe1, 1, 0x1fe8),
    (0x1fe5, 0x1fe5, 1, 0x1fec), (0x2170, 0x217f, 1, 0x2160), (0x24d0, 0x24e9, 1, 0x24b6), (0xff41, 0xff5a, 1, 0xff21),
];

/// The capital of a letter. Any other character stays, and no character outside ASCII has a capital inside it.
pub fn upper(letter: char) -> char {
    if letter.is_ascii() {
        return letter.to_ascii_uppercase();
    }
    let code = u32::from(letter);
    match RUNS.get(RUNS.partition_point(|(_, last, ..)| *last < code)) {
        Some(&(first, _, step, capital)) if code >= first && (code - first).is_multiple_of(step) => {
            char::from_u32(capital + (code - first)).unwrap_or(letter)
        }
        Some(_) | None => letter,
    }
}

/// A name in capitals, as names are compared and sorted.
pub fn fold(name: &str) -> String {
    name.chars().map(upper).collect()
}

/// True if two names differ at most in case.
pub fn same(one: &str, other: &str) -> bool {
    one.chars().map(upper).eq(other.chars().map(upper))
}

#[cfg(test)]
mod tests {
    use super::{fold, same, upper};

    #[test]
    fn letters_of_many_scripts_have_capitals() {
        assert_eq!(fold("büro-été-ÿ-łódź-οδός-ёж-ⅳ-ａ-straße"), "BÜRO-ÉTÉ-Ÿ-ŁÓDŹ-ΟΔΌΣ-ЁЖ-Ⅳ-Ａ-STRAßE");
    }

    #[test]
    fn letters_that_only_unicode_joins_stay_apart() {
        let greek = [("\u{b5}", "\u{3bc}"), ("\u{3d5}", "\u{3c6}"), ("\u{3f1}", "\u{3c1}"), ("\u{2126}", "\u{3c9}")];
        let others = [("\u{131}", "I"), ("\u{17f}", "s"), ("\u{212a}", "k"), ("\u{10d0}", "\u{1c90}"), ("\u{10428}", "\u{10400}")];
        for (one, other) in greek.into_iter().chain(others) {
            assert!(!same(one, other), "{one} {other}");
        }
    }

    /// The count and the sum of products are those of Samba's `toupper_m` over all characters.
    #[test]
    fn the_table_is_the_measured_one() {
        let pairs: Vec<(char, char)> =
            ('\0'..=char::MAX).map(|c| (c, upper(c))).filter(|(small, capital)| small != capital).collect();
        let sum: u64 = pairs.iter().map(|(small, capital)| u64::from(*small) * u64::from(*capital)).sum();
        assert_eq!((pairs.len(), sum), (636, 126_521_817_587));
        for (small, capital) in pairs {
            assert_eq!((upper(capital), small.is_ascii()), (capital, capital.is_ascii()), "{small}");
        }
    }
}
