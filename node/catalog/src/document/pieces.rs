//! Splits a document between its records. The parser takes a hundred times the memory of its text, so it gets one piece at a time.

use std::ops::Range;

use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use crate::Refusal;

/// A piece ends at the first record that begins after so many bytes.
const PIECE_BYTES: usize = 64 << 10;
/// The tokens of one piece: enough for a group with 200,000 members, each on a line of its own.
const TOKENS_MAX: usize = 1 << 20;
/// A key or an array can cost the parser a table, which is the memory of so many tokens.
const TOKENS_OF_TABLE: usize = 16;

/// The pieces, each a document of its own. Each but the first begins with a header such as `[[user]]`.
pub(super) fn split(text: &str) -> Result<Vec<Range<usize>>, Refusal> {
    let (mut pieces, mut start, mut tokens, mut depth, mut begins_line) = (Vec::new(), 0, 0, 0_usize, true);
    for token in Source::new(text).lex() {
        let (kind, at) = (token.kind(), token.span().start());
        if begins_line && depth == 0 && at - start >= PIECE_BYTES && text[at..].starts_with("[[") {
            pieces.push(start..at);
            (start, tokens) = (at, 0);
        }
        let opens = matches!(kind, TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket);
        let closes = matches!(kind, TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket);
        depth = (depth + usize::from(opens)).saturating_sub(closes.into());
        begins_line = kind == TokenKind::Newline || begins_line && kind == TokenKind::Whitespace;
        tokens += if opens || matches!(kind, TokenKind::Equals | TokenKind::Dot) { TOKENS_OF_TABLE } else { 1 };
        if tokens > TOKENS_MAX {
            let line = text[..start].matches('\n').count() + 1;
            return Err(Refusal::Invalid(format!(
                "the file has too many values in one table, from line {line} on: close each bracket, and begin each record with a header such as [[user]]"
            )));
        }
    }
    pieces.push(start..text.len());
    Ok(pieces)
}

#[cfg(test)]
mod tests {
    use super::{PIECE_BYTES, split};

    #[test]
    fn a_piece_ends_only_between_records() {
        let record = "[[share]]\ncomment = '''\n[[user]]\n'''\nallow = [\n[['a']]\n]\n  [[user]] # [\nname = 'a'\n";
        let text = record.repeat(5 * PIECE_BYTES / record.len());
        let tables: Vec<toml::Table> =
            split(&text).expect("split").into_iter().map(|piece| text[piece].parse().expect("TOML")).collect();
        let users: usize = tables.iter().filter_map(|table| table.get("user")?.as_array()).map(Vec::len).sum();
        assert_eq!((tables.len(), users), (5, text.len() / record.len()));
        assert!(split(&format!("user = [{}]", "{name = 'a'},".repeat(100_000))).is_err());
    }
}
