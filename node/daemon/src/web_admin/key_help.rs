//! The group, label, default and help of each key of a share.
//!
//! They come from the tables of `docs/share-keys.md`, so the form and the manual cannot differ.

use std::sync::LazyLock;

use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd};

const MANUAL: &str = include_str!("../../../../docs/share-keys.md");

pub(super) static GROUPS: LazyLock<Vec<KeyGroup>> = LazyLock::new(|| groups_in(MANUAL));

/// One section of the manual.
#[derive(Debug)]
pub(super) struct KeyGroup {
    pub(super) title: String,
    pub(super) keys: Vec<KeyHelp>,
}

/// One row of its table.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct KeyHelp {
    pub(super) key: String,
    pub(super) label: String,
    /// Empty if the key is unset by default.
    pub(super) default: String,
    /// The first sentence of the key's meaning. Keys and values in it are between backticks.
    pub(super) help: String,
}

fn groups_in(manual: &str) -> Vec<KeyGroup> {
    let mut groups = Vec::new();
    let mut text = String::new();
    let mut row = Vec::new();
    for event in Parser::new_ext(manual, Options::ENABLE_TABLES) {
        if let Event::Text(part) = &event {
            text.push_str(part);
        } else if let Event::Code(code) = &event {
            text.extend(["`", code, "`"]);
        } else if matches!(event, Event::Start(Tag::Heading { .. } | Tag::TableCell)) {
            text.clear();
        } else if event == Event::End(TagEnd::Heading(HeadingLevel::H2)) {
            groups.push(KeyGroup { title: text.clone(), keys: Vec::new() });
        } else if event == Event::End(TagEnd::TableCell) {
            row.push(text.trim().to_owned());
        } else if event == Event::Start(Tag::TableRow) {
            row.clear();
        } else if event == Event::End(TagEnd::TableRow)
            && let Some(group) = groups.last_mut()
            && let [key, default, label, meaning] = &row[..]
        {
            let help = format!("{}.", meaning.split(". ").next().unwrap_or_default());
            group.keys.push(KeyHelp { key: key.replace('`', ""), label: label.clone(), default: default.replace('`', ""), help });
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use tenure_catalog::Kind;

    use super::*;

    #[test]
    fn each_key_of_a_share_has_a_label_and_one_line_of_help() {
        let all: Vec<&KeyHelp> = GROUPS.iter().flat_map(|group| &group.keys).collect();
        for (key, _) in Kind::Share.keys() {
            let found = all.iter().find(|help| help.key == *key).unwrap_or_else(|| panic!("docs/share-keys.md lacks {key}"));
            assert!(!found.label.is_empty() && (15..=130).contains(&found.help.len()), "{found:?}");
        }
    }

    #[test]
    fn help_is_the_first_sentence_without_its_links() {
        let groups = groups_in(
            "## Space\n\n| a | b | c | d |\n| - | - | - | - |\n| `size` | | Quota | The [size](x.md), as `2TB`. More |\n",
        );
        let expected =
            KeyHelp { key: "size".into(), label: "Quota".into(), default: String::new(), help: "The size, as `2TB`.".into() };
        assert_eq!((&*groups[0].title, &groups[0].keys[..]), ("Space", &[expected][..]));
    }
}
