//! Clients of different nodes race for one name. In the workload `claims` three make it. In `jobs` two rename or delete it.

use std::collections::BTreeSet;

use futures::future::join_all;
use rand::seq::SliceRandom as _;

use super::super::actor::{Answer, Expected, Failed, again, outcome};
use super::super::client::{Client, Protocol};
use super::super::event::{Outcome, What};
use super::super::pace::{MEDIUM, SHORT, Steps};
use super::{Work, make_folder};

const SPOOL: &str = "jobs/spool";
const TAKEN: &str = "jobs/taken";
/// The statuses of a loser. A node deletes a new file again if its maker's connection has ended.
const NAME_LOST: Expected = &["OBJECT_NAME_COLLISION", "DELETE_PENDING", "EXIST"];
const JOB_LOST: Expected = &["OBJECT_NAME_NOT_FOUND", "SHARING_VIOLATION", "DELETE_PENDING", "NOENT", "ACCESS"];
/// The claims whose names share a folder.
const CLAIMS_PER_FOLDER: usize = 50;

struct Race {
    /// What the history calls the race.
    key: String,
    /// The name of the file before the race.
    before: Option<String>,
    /// The name that each rival's change leaves.
    leaves: Vec<Option<String>>,
}

/// The rivals of each node, and a referee who prepares their races and looks at the results.
struct Field {
    nodes: Vec<[Client; 2]>,
    referee: Client,
    /// The races whose names count only in the end.
    undecided: Vec<Race>,
}

pub(super) async fn add_claims(work: &mut Work) -> Answer {
    work.make_folders(&["claims"]).await?;
    let field = Field::new(work, NAME_LOST, &[]);
    work.spawn("a race to make a name", |steps| field.claim(steps));
    Ok(())
}

pub(super) async fn add_jobs(work: &mut Work) -> Answer {
    work.make_folders(&["jobs", SPOOL, TAKEN]).await?;
    let field = Field::new(work, JOB_LOST, JOB_LOST);
    work.spawn("a race for a job", |steps| field.take_jobs(steps));
    Ok(())
}

impl Field {
    fn new(work: &Work, of_rivals: Expected, of_referee: Expected) -> Field {
        let pair = |node| [Protocol::Smb, Protocol::Nfs].map(|protocol| work.client(protocol, "rival", node, of_rivals));
        Field {
            nodes: (0..3).map(pair).collect(),
            referee: work.client(Protocol::Smb, "referee", 2, of_referee),
            undecided: Vec::new(),
        }
    }

    /// The names stay until the end, through all further faults.
    async fn claim(mut self, mut steps: Steps) {
        while steps.next(MEDIUM).await {
            let folder = format!("claims/{}", self.undecided.len() / CLAIMS_PER_FOLDER);
            let referee = self.referee.as_smb().expect("the referee speaks SMB");
            if self.undecided.len().is_multiple_of(CLAIMS_PER_FOLDER) && make_folder(referee, &folder).await.is_err() {
                continue;
            }
            // For an NFS client another spelling is another name, so only SMB clients race with several.
            let (key, only_smb) = (format!("{folder}/{}.", referee.actor.unique()), referee.actor.one_in(3));
            let spellings = if only_smb { ["new", "New", "NEW"] } else { ["new"; 3] };
            let race = Race { before: None, leaves: spellings.map(|end| Some(format!("{key}{end}"))).to_vec(), key };
            let outcomes = self.run(&race, only_smb).await;
            steps.ended(&sure(&outcomes));
            self.undecided.push(race);
        }
        self.decide_the_rest(steps).await;
    }

    async fn take_jobs(mut self, mut steps: Steps) {
        while steps.next(SHORT).await {
            self.referee.drift_home();
            steps.ended(&Box::pin(self.take_job()).await);
        }
        self.decide_the_rest(steps).await;
    }

    async fn take_job(&mut self) -> Answer {
        let number = self.referee.actor().unique();
        let (old, folder) = (format!("{SPOOL}/{number}.old"), if rand::random() { SPOOL } else { TAKEN });
        let name = |end: &str| Some(format!("{folder}/{number}.{end}"));
        let leaves = match rand::random_range(0..5) {
            0 | 1 => vec![name("a"), name("b")],
            2 | 3 => vec![name("a"), None],
            _ => vec![None, None],
        };
        self.referee.create(&old).await?;
        let race = Race { key: format!("{SPOOL}/{number}."), before: Some(old), leaves };
        let begun = self.referee.actor().now();
        let outcomes = self.run(&race, false).await;
        // A request without an answer may still be under way.
        if sure(&outcomes).is_err() {
            self.undecided.push(race);
            return Err(Failed::Unanswered);
        }
        if let ([Outcome::Done, Outcome::Refused], Some(won)) = (&outcomes[..], &race.leaves[0]) {
            // The loser's node has just seen the old name.
            self.referee.actor().note(begun, won, What::Named { there: true, outcome: Outcome::Done, tentative: false });
            let (looking, loser) = (self.referee.actor().now(), &mut self.nodes[1][usize::from(rand::random::<bool>())]);
            let there = loser.exists(won).await?;
            loser.actor().note(looking, won, What::Looked { there });
        }
        for name in decide(&mut self.referee, &[race]).await? {
            self.referee.remove(&name).await?;
        }
        Ok(())
    }

    /// Starts a rival of another node for each change. NFS has the larger share, because its requests act on names.
    async fn run(&mut self, race: &Race, only_smb: bool) -> Vec<Outcome> {
        self.nodes.shuffle(&mut rand::rng());
        let rivals = self.nodes.iter_mut().map(|pair| &mut pair[usize::from(!only_smb && rand::random_ratio(2, 3))]);
        let mut rivals: Vec<&mut Client> = rivals.take(race.leaves.len()).collect();
        // The rivals connect first, so that their requests leave at the same moment.
        for rival in &mut rivals {
            rival.drift_home();
            rival.connect().await;
        }
        let attempts: Vec<_> =
            rivals.into_iter().zip(&race.leaves).map(|(rival, leaves)| attempt(rival, race, leaves.as_deref())).collect();
        join_all(attempts).await
    }

    async fn decide_the_rest(mut self, steps: Steps) {
        steps.settled().await;
        while again(decide(&mut self.referee, &self.undecided).await.map(drop)).await {}
    }
}

fn sure(outcomes: &[Outcome]) -> Answer {
    if outcomes.contains(&Outcome::Unknown) { Err(Failed::Unanswered) } else { Ok(()) }
}

async fn attempt(client: &mut Client, race: &Race, leaves: Option<&str>) -> Outcome {
    let (begun, creates) = (client.actor().now(), race.before.is_none());
    let outcome = outcome(&match (&race.before, leaves) {
        (Some(old), Some(new)) => client.rename(old, new, false).await,
        (Some(old), None) => client.remove(old).await,
        (None, new) => client.create(new.expect("a race without a file makes one")).await,
    });
    client.actor().note(begun, &race.key, What::Raced { creates, leaves: leaves.map(str::to_owned), outcome });
    outcome
}

/// Records the names that the races have left, and returns them.
async fn decide(referee: &mut Client, races: &[Race]) -> Answer<Vec<String>> {
    fn names_of(race: &Race) -> BTreeSet<&String> {
        race.leaves.iter().chain([&race.before]).flatten().collect()
    }
    let (begun, mut listed, mut left) = (referee.actor().now(), BTreeSet::new(), Vec::new());
    let folders: BTreeSet<&str> = races.iter().flat_map(names_of).filter_map(|path| Some(path.rsplit_once('/')?.0)).collect();
    for folder in folders {
        listed.extend(referee.list(folder).await?);
    }
    for race in races {
        let names: Vec<String> = names_of(race).into_iter().filter(|name| listed.contains(*name)).cloned().collect();
        left.extend(names.clone());
        referee.actor().note(begun, &race.key, What::Left { before: race.before.clone(), names });
    }
    Ok(left)
}
