//! Matches the words that an operator has typed against names and paths.

use regex::{Regex, RegexBuilder};
use unicode_normalization::UnicodeNormalization as _;

/// A search is too long, or is not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadSearch(pub(crate) String);

/// The parts that a text has to contain, in any case and order.
#[derive(Debug, Clone)]
pub(crate) struct Words(Vec<Regex>);

impl Words {
    /// Spaces and `*` separate the parts.
    pub(crate) fn of(typed: &str) -> Result<Words, BadSearch> {
        let parts = typed.split(|letter: char| letter.is_whitespace() || letter == '*').filter(|part| !part.is_empty());
        parts.map(|part| in_any_case(&pattern_of(&part.replace('/', "\\")))).collect::<Result<_, _>>().map(Words)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn are_in(&self, text: &str) -> bool {
        self.0.iter().all(|part| part.is_match(text))
    }
}

/// The pattern for a text with composed or decomposed accents, because Macs write the latter.
pub(crate) fn pattern_of(text: &str) -> String {
    let [composed, decomposed] = [text.nfc().collect::<String>(), text.nfd().collect()].map(|form| regex::escape(&form));
    if composed == decomposed { composed } else { format!("(?:{composed}|{decomposed})") }
}

pub(crate) fn in_any_case(pattern: &str) -> Result<Regex, BadSearch> {
    RegexBuilder::new(pattern).case_insensitive(true).build().map_err(|_| BadSearch("the search is too long".to_owned()))
}

/// True if an operator who types one name means the other.
pub(crate) fn means(typed: &str, name: &str) -> bool {
    let composed = |text: &str| text.nfc().collect::<String>();
    lease::case::same(typed, name) || !typed.is_ascii() && !name.is_ascii() && lease::case::same(&composed(typed), &composed(name))
}

#[cfg(test)]
mod tests {
    use super::{Words, means};

    #[test]
    fn words_match_in_any_case_order_and_composition() {
        let finds = |typed: &str, text: &str| Words::of(typed).unwrap().are_in(text);
        assert!(finds("XLSX  zo\u{eb}", "plans\\Zoe\u{308} (2).xlsx"));
        assert!(finds("plans/zo*(2)", "plans\\Zoe (2).xlsx"));
        assert!(!finds("z.e", "zoe"));
        assert!(means("ZO\u{cb}", "zoe\u{308}"));
    }
}
