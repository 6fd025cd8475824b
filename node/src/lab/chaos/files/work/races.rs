//! Two clients race for one name: both rename it, one renames it while the other deletes it, both delete it, or both make it.

use std::sync::Arc;

use rand::RngExt as _;

use super::super::actor::{Answer, Expected, World, outcome};
use super::super::client::{Client, Protocol};
use super::super::event::{Outcome, What};
use super::Work;

const FOLDER: &str = "races";
/// The statuses of the loser.
const LOST: Expected =
    &["OBJECT_NAME_NOT_FOUND", "OBJECT_NAME_COLLISION", "SHARING_VIOLATION", "DELETE_PENDING", "NOENT", "EXIST", "ACCESS"];

/// The names of a race all begin with `prefix`, which has the folder.
struct Race {
    prefix: String,
    before: Option<String>,
}

/// The protocol and the node of each rival.
const CAST: [(Protocol, usize); 5] =
    [(Protocol::Nfs, 0), (Protocol::Nfs, 1), (Protocol::Nfs, 2), (Protocol::Smb, 0), (Protocol::Smb, 1)];

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    let rivals = CAST.map(|(protocol, node)| Client::new(world, protocol, "rival", node, LOST));
    work.spawn("a race for a name", Box::pin(referee(Client::new(world, Protocol::Smb, "referee", 2, LOST), rivals)));
}

async fn referee(mut referee: Client, mut rivals: [Client; 5]) {
    // A request without an answer may still be under way, so the names of its race count only at the end.
    let mut undecided = Vec::new();
    while referee.rest(20..200).await {
        let prefix = format!("{FOLDER}/{}.", referee.actor().unique());
        let name = |end: &str| Some(format!("{prefix}{end}"));
        let dice = &mut referee.actor().dice;
        let (first, step) = (dice.random_range(0..rivals.len()), dice.random_range(1..rivals.len()));
        let chosen = [first, (first + step) % rivals.len()];
        // For an NFS client, another spelling is another name.
        let ignore_case = chosen.iter().all(|rival| CAST[*rival].0 == Protocol::Smb);
        let (before, leaves) = match dice.random_range(0..6) {
            0 | 1 => (name("old"), [name("a"), name("b")]),
            2 | 3 => (name("old"), [name("a"), None]),
            4 => (name("old"), [None, None]),
            _ => (None, [name("new"), name(if ignore_case { "NEW" } else { "new" })]),
        };
        let [one, other] = rivals.get_disjoint_mut(chosen).expect("the rivals differ");
        if let Some(old) = &before
            && referee.create(old).await.is_err()
        {
            continue;
        }
        let race = Race { prefix, before };
        let outcomes: [Outcome; 2] =
            tokio::join!(run(one, &race, leaves[0].as_deref()), run(other, &race, leaves[1].as_deref())).into();
        if outcomes.contains(&Outcome::Unknown) {
            undecided.push(race);
        } else {
            for name in decide(&mut referee, &[race]).await.unwrap_or_default() {
                let _recorded = referee.remove(&name).await;
            }
        }
    }
    let _recorded = decide(&mut referee, &undecided).await;
}

async fn run(client: &mut Client, race: &Race, leaves: Option<&str>) -> Outcome {
    client.drift_home();
    let begun = client.actor().now();
    let outcome = outcome(&match (&race.before, leaves) {
        (Some(old), Some(new)) => client.rename(old, new, false).await,
        (Some(old), None) => client.remove(old).await,
        (None, new) => client.create(new.expect("a race without a file makes one")).await,
    });
    client.actor().note(begun, &race.prefix, What::Raced { leaves: leaves.map(str::to_owned), outcome });
    outcome
}

/// Records the names that the races have left, and returns them.
async fn decide(referee: &mut Client, races: &[Race]) -> Answer<Vec<String>> {
    let begun = referee.actor().now();
    let listed: Vec<String> = referee.list(FOLDER).await?.iter().map(|name| format!("{FOLDER}/{name}")).collect();
    let mut left = Vec::new();
    for Race { prefix, before } in races {
        let names: Vec<String> = listed.iter().filter(|name| name.starts_with(prefix)).cloned().collect();
        left.extend(names.clone());
        referee.actor().note(begun, prefix, What::Left { before: before.clone(), names });
    }
    Ok(left)
}
