//! Rewrites the advice of the services for the pages. A service names a command, because it cannot
//! know its reader. Advice for which no page exists stays as it is.

/// A longer phrase comes before one that it contains.
const PHRASES: [(&str, &str); 20] = [
    ("run tenure node resume ", "press Resume on the page of "),
    ("Run: tenure node resume ", "Press Resume on the page of "),
    ("tenure node resume ", "press Resume on the page of "),
    ("run: tenure fence confirm ", "confirm that on the page of "),
    ("tenure doctor says ", "Overview says "),
    ("tenure status says ", "Overview says "),
    ("tenure status names ", "Overview names "),
    ("tenure share list shows", "the page Shares shows"),
    ("tenure user list shows", "the page Users shows"),
    ("tenure group list shows", "the page Groups shows"),
    ("tenure session list shows", "the page Sessions shows"),
    ("tenure file who shows", "the page Open files shows"),
    ("tenure change list does", "the page Changes does"),
    ("tenure group add makes", "the page Groups adds"),
    ("tenure share snapshots lists", "the share's page lists"),
    ("run tenure user set ", "on the page Users, give "),
    ("tenure user set ", "on the page Users, give "),
    ("run tenure session end --user NAME", "press End all sessions on that user's page"),
    ("run tenure session end with only --user", "press End all sessions on the user's page"),
    ("as in --in ", "such as "),
];

pub(super) fn in_page_words(sentence: &str) -> String {
    PHRASES.iter().fold(sentence.to_owned(), |sentence, (command, page)| sentence.replace(command, page))
}
