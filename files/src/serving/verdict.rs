//! Decides whether a node may serve the folder that it has.

use storage::History;

/// How another member's folder relates to this node's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The member, or its file system, does not answer.
    Silent,
    /// It runs a version that does not compare folders, or this node's disk has no room for a probe.
    Incomparable,
    /// Its configuration has no folder for the share.
    Without,
    /// It has the same folder, and does not serve it yet.
    Same,
    /// It serves the same folder.
    ServesSame,
    /// It has no folder, or another that was never a share.
    OtherNew,
    /// It has another folder that has been a share.
    OtherEstablished,
    /// It serves another folder, which it has confirmed with a third node.
    ServesOther,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Serve,
    /// Answers are missing. The text is for operators.
    Wait(String),
    /// The text is for operators.
    Refuse(String),
}

/// The names of the members in one of these relations.
pub(super) fn named<'a>(members: &[(&'a str, Relation)], wanted: &[Relation]) -> Vec<&'a str> {
    members.iter().filter(|(_, relation)| wanted.contains(relation)).map(|(name, _)| *name).collect()
}

/// Says that these members have another folder.
pub(super) fn differs_from(members: &[&str]) -> String {
    format!("its folder is not the one of {}; is the file system mounted on all nodes?", members.join(" and "))
}

/// Decides for a node that does not serve the share yet.
pub(super) fn decide(history: History, members: &[(&str, Relation)]) -> Verdict {
    use Relation::{Incomparable, OtherEstablished, OtherNew, Same, ServesOther, ServesSame, Silent};
    let count = |wanted: &[Relation]| named(members, wanted).len();
    let (same, other) = (count(&[Same, ServesSame]), named(members, &[OtherNew, OtherEstablished, ServesOther]));
    let unknown = named(members, &[Silent, Incomparable]);
    let majority_answers = 2 * count(&[Silent]) <= members.len();
    let unanimous = other.is_empty() && unknown.is_empty();
    let outnumbers = |others: usize| majority_answers && same > 0 && same >= others;
    let serve = count(&[ServesOther]) == 0
        && match history {
            History::Empty => unanimous,
            History::Unserved => unanimous || (outnumbers(other.len()) && count(&[OtherEstablished, Incomparable]) == 0),
            History::Unprobed | History::Probed => {
                // No other node can confirm the folder, and none has a better claim.
                let only_one = count(&[OtherEstablished]) == 0 && (other.is_empty() || unknown.is_empty());
                count(&[ServesSame, Incomparable]) > 0 || outnumbers(count(&[OtherEstablished])) || (majority_answers && only_one)
            }
        };
    if serve {
        Verdict::Serve
    } else if other.is_empty() {
        Verdict::Wait(format!("the node waits to compare its folder with {}", unknown.join(" and ")))
    } else {
        Verdict::Refuse(differs_from(&other))
    }
}

#[cfg(test)]
mod tests {
    use super::Relation::*;
    use super::*;

    #[test]
    fn a_node_serves_only_a_folder_that_the_others_do_not_contradict() {
        for (history, others, serves, case) in [
            (History::Empty, &[][..], true, "a cluster of one"),
            (History::Empty, &[Same, Same], true, "a new share"),
            (History::Empty, &[Same, Without], true, "one node serves no SMB"),
            (History::Empty, &[Same, Silent], false, "the third node may have the real folder"),
            (History::Empty, &[Same, OtherNew], false, "either may be a mount point"),
            (History::Empty, &[Incomparable, Incomparable], false, "not mounted, during an upgrade"),
            (History::Unserved, &[Same, OtherNew], true, "existing files become a share"),
            (History::Unserved, &[Same, OtherEstablished], false, "a mount point with a stray file"),
            (History::Probed, &[ServesSame, Silent], true, "a restart while a node is down"),
            (History::Probed, &[Same, OtherEstablished], true, "the third node has a backup"),
            (History::Probed, &[OtherEstablished, OtherEstablished], false, "this node has the backup"),
            (History::Probed, &[OtherEstablished, Silent], false, "one of the two has a backup"),
            (History::Probed, &[OtherNew, Silent], false, "the silent node may have the real folder"),
            (History::Probed, &[OtherNew, OtherNew], true, "only this node has mounted it"),
            (History::Probed, &[Same, ServesOther], false, "clients work in the other folder"),
            (History::Probed, &[Without, Silent], true, "the only other SMB node is down"),
            (History::Probed, &[Silent, Silent], false, "the node is cut off"),
            (History::Unprobed, &[Incomparable, Incomparable], true, "the first node of an upgrade"),
            (History::Unprobed, &[OtherEstablished, Incomparable], true, "the first node had served its mount point"),
        ] {
            let members: Vec<_> = others.iter().map(|relation| ("n", *relation)).collect();
            assert_eq!(decide(history, &members) == Verdict::Serve, serves, "{case}");
        }
    }
}
