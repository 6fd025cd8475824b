//! The command line holds together, and its values are read as written.

use clap::{CommandFactory, Parser};

use super::Cli;

#[test]
fn the_command_line_is_sound() {
    Cli::command().debug_assert();
}

/// Values as people write them, each beside the form in which Tenure prints it.
#[test]
fn what_can_mean_one_thing_only_is_taken() {
    for (written, meant) in [
        ("lease list --state rwh", "lease list --state RWH"),
        ("lease list --state RHW", "lease list --state RWH"),
        ("lease list --state None", "lease list --state -"),
        ("lease list --server SRV4 --older-than 8H", "lease list --server srv4 --older-than 8h"),
        ("lease list --file Vol1/0A -o JSON", "lease list --file vol1/0000000000000000000000000000000a -o json"),
        ("lease show 0000000000000000000000000000000A", "lease show 0000000000000000000000000000000a"),
        ("lease break 0000000000000000000000000000000a --to rh", "lease break 0000000000000000000000000000000a --to RH"),
        ("status -e https://A:1/,_http://b:2", "status -e A:1 -e b:2"),
        ("status --timeout _10S", "status --timeout 10s"),
        ("member promote N4", "member promote n4"),
        ("member add N4 https://nas4:7101/", "member add n4 nas4:7101"),
        ("leader transfer --to N3", "leader transfer --to n3"),
        ("node drain N2", "node drain n2"),
        ("chaos --faults Kill,_PARTITION --attach a:1,_b:2", "chaos --faults kill,partition --attach a:1,b:2"),
        ("cert issue --authority a --out b Node/N1 Admin", "cert issue --authority a --out b node/n1 admin"),
        ("member ls", "member list"),
    ] {
        // An underscore is a space within a value.
        let read = |line: &str| {
            let words = line.split(' ').map(|word| word.replace('_', " "));
            Cli::try_parse_from(std::iter::once("tenure".to_owned()).chain(words)).map(|cli| format!("{:?}", cli.verb))
        };
        let (written, meant) = (read(written).unwrap_or_else(|error| panic!("{written}: {error}")), read(meant).expect(meant));
        assert_eq!(written, meant);
    }
}

/// The commands of a page: what stands before a comment, a redirection or another command, in words.
fn commands(page: &str) -> Vec<Vec<String>> {
    let blocks = page.split("\n```").skip(1).step_by(2).flat_map(str::lines);
    let begins = |line: &str| line.trim_start().trim_start_matches("until ").trim_start_matches("sudo ").starts_with("tenure ");
    let lines = blocks.filter(|line| begins(line)).map(|line| &line[line.find("tenure ").unwrap_or_default()..]);
    let ends = [" #", " 2>", " >", " |", " &", ";"];
    let bare = lines.map(|line| ends.iter().fold(line, |line, end| line.split(end).next().unwrap_or(line)));
    // Words in quotes are one, and the variable of a loop is the number of a node.
    let words = |line: &str| {
        let line = line.replace("$n", "1");
        let parts = line.split('"').enumerate();
        parts
            .flat_map(|(place, part)| if place % 2 == 0 { part.split_whitespace().collect() } else { vec![part] })
            .map(str::to_owned)
            .collect()
    };
    bare.map(words).collect()
}

fn documents() -> impl Iterator<Item = std::path::PathBuf> {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let pages = std::fs::read_dir(root.join("docs")).expect("the documents").flatten().map(|entry| entry.path());
    pages.chain([root.join("README.md")]).filter(|path| path.extension().is_some_and(|kind| kind == "md"))
}

/// A sentence or a table may leave a command's arguments out. The subcommands and flags that it does name have to exist.
#[test]
fn each_command_in_a_sentence_or_a_table_exists() {
    let mut cli = Cli::command();
    cli.build();
    let mut found = 0;
    for path in documents() {
        let page = std::fs::read_to_string(&path).expect("a document");
        for mention in page.split("`tenure ").skip(1).filter_map(|rest| rest.split('`').next()) {
            let mut command = &cli;
            for word in mention.split(' ').take_while(|word| *word != "help") {
                let exists = match word.strip_prefix("--") {
                    Some(flag) => command.get_arguments().any(|argument| argument.get_long() == Some(flag)),
                    None if word.starts_with('-') => break,
                    None if command.has_subcommands() => command.find_subcommand(word).inspect(|inner| command = inner).is_some(),
                    None => true,
                };
                assert!(exists, "{}: `tenure {mention}` has no {word}", path.display());
            }
            found += 1;
        }
    }
    assert!(found > 100, "the documents have lost their commands: {found}");
}

#[test]
fn each_command_in_the_documents_can_be_read() {
    let mut read = 0;
    for path in documents() {
        for words in commands(&std::fs::read_to_string(&path).expect("a document")) {
            let parsed = Cli::try_parse_from(&words);
            assert!(
                parsed.is_ok(),
                "{}: {}: {}",
                path.display(),
                words.join(" "),
                parsed.err().map_or_else(String::new, |error| error.to_string())
            );
            read += 1;
        }
    }
    assert!(read > 50, "the documents have lost their commands: {read}");
}
