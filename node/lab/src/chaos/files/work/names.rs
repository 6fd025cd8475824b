//! The workload `names`: each owner makes, moves and deletes one file among three names in two folders. Clients on all nodes look for these names.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;

use super::super::actor::{Answer, Expected, Failed, RETRY_AFTER, is_missing, is_taken, outcome};
use super::super::check::Rule;
use super::super::client::{Client, Protocol};
use super::super::event::What;
use super::super::pace::{LONG, MEDIUM, Poke, Steps};
use super::super::smb::Opening;
use super::{Probe, Work};

/// The history has a rule of its own for a name that is missing or taken.
const OF_OWNERS: Expected = &["OBJECT_NAME_NOT_FOUND", "OBJECT_NAME_COLLISION", "NOENT", "EXIST"];
/// On a GlusterFS mount that is late, a name that has just moved can be busy.
const OF_OWNERS_ON_LATE_MOUNTS: Expected =
    &["OBJECT_NAME_NOT_FOUND", "OBJECT_NAME_COLLISION", "NOENT", "EXIST", "SHARING_VIOLATION"];
const OF_LOOKS: Expected = &["OBJECT_NAME_NOT_FOUND", "NOENT", "DELETE_PENDING"];
/// How long the opens of others may keep a deleted file.
const GONE_WITHIN: Duration = Duration::from_secs(60);

/// Two folders, and the rounds of each owner who works in them.
#[derive(Clone)]
struct Area {
    folders: [&'static str; 2],
    rounds: Arc<Mutex<Vec<Vec<Round>>>>,
}

/// The three names of one file. An owner that is unsure of its names leaves them, and begins a new round.
#[derive(Clone)]
struct Round {
    paths: [String; 3],
    /// The name that the file has. After a change without a sure outcome there are two.
    possible: Vec<Option<String>>,
    /// SMB clients look a name up by opening it, which delays a deletion. In the other rounds they only list the folder.
    is_opened: bool,
}

pub(super) async fn add(work: &mut Work) -> Answer {
    let expected = if work.world.run.cluster.has_late_mounts { OF_OWNERS_ON_LATE_MOUNTS } else { OF_OWNERS };
    // The only owner of the second area comes so rarely that the nodes cache its folders.
    for (folders, owners, pause) in [(["names", "moved"], 3, MEDIUM), (["calm", "calm-moved"], 1, LONG)] {
        work.make_folders(&folders).await?;
        let area = Area { folders, rounds: Arc::new(Mutex::new(vec![Vec::new(); owners])) };
        let (shift, listers) = (rand::random_range(0..2), work.all_watchers("lister", OF_LOOKS));
        let poke = work.observe("a client that lists", listers, &area);
        for number in 0..owners {
            let client = work.client(Protocol::alternating(number + shift), "owner", number + 2, expected);
            let mut owner = Owner { client, area: area.clone(), number };
            owner.begin_round();
            work.spawn("an owner of names", |steps| owner.repeat(steps, pause.clone(), poke.clone()));
        }
    }
    Ok(())
}

struct Owner {
    client: Client,
    area: Area,
    number: usize,
}

impl Owner {
    fn begin_round(&mut self) {
        let (number, folders) = (self.client.actor().unique(), self.area.folders);
        let paths = [(0, 'a'), (0, 'b'), (1, 'c')].map(|(folder, letter)| format!("{}/{number}.{letter}", folders[folder]));
        self.area.rounds.lock()[self.number].push(Round { paths, possible: vec![None], is_opened: rand::random() });
    }

    fn with_round<T>(&self, action: impl FnOnce(&mut Round) -> T) -> T {
        action(self.area.rounds.lock()[self.number].last_mut().expect("an owner has a round"))
    }

    async fn repeat(mut self, mut steps: Steps, pause: Range<u64>, poke: Poke) {
        while steps.next(pause.clone()).await {
            self.client.drift_home();
            let mut changed = Ok(());
            for _ in 0..if self.client.actor().one_in(3) { 3 } else { 1 } {
                changed = Box::pin(self.step()).await;
                poke.send();
            }
            steps.ended(&changed);
        }
    }

    async fn step(&mut self) -> Answer {
        let Round { paths, mut possible, is_opened } = self.with_round(|round| round.clone());
        let old = possible.swap_remove(0);
        let others: Vec<String> = paths.into_iter().filter(|path| Some(path) != old.as_ref()).collect();
        let new = (old.is_none() || !self.client.actor().one_in(3)).then(|| others[rand::random_range(0..others.len())].clone());
        self.with_round(|round| round.possible.push(new.clone()));
        let changed = self.change(old.as_deref(), new.as_deref(), is_opened).await;
        if changed.is_ok() {
            self.with_round(|round| round.possible = vec![new.clone()]);
        }
        if changed.is_err() || (new.is_none() && self.client.actor().one_in(3)) {
            self.begin_round();
        }
        changed
    }

    async fn change(&mut self, old: Option<&str>, new: Option<&str>, is_opened: bool) -> Answer {
        let (begun, client) = (self.client.actor().now(), &mut self.client);
        client.actor().has_repeated = false;
        let mut changed = match old {
            Some(old) => client.change_own_name(old, new, false).await,
            None => client.create(new.expect("an owner without a file makes one")).await,
        };
        if let (Ok(()), Some(old), None) = (&changed, old, new)
            && is_opened
            && client.as_smb().is_some()
        {
            changed = until_gone(client, old).await;
        }
        let tentative = old.is_none() && (changed.is_err() || client.actor().has_repeated);
        for (path, there, contradicts) in [(old, false, is_missing(&changed)), (new, true, is_taken(&changed))] {
            let what =
                if contradicts { What::Looked { there } } else { What::Named { there, outcome: outcome(&changed), tentative } };
            if let Some(path) = path {
                client.actor().note(begun, path, what);
            }
        }
        changed
    }
}

/// A file goes with its last open. Answered closes do not prove that end: a node may answer one before the table has it, and then be lost.
async fn until_gone(owner: &mut Client, path: &str) -> Answer {
    let (until, expected) = (Instant::now() + GONE_WITHIN, std::mem::replace(&mut owner.actor().expected, OF_LOOKS));
    let gone = loop {
        match owner.exists(path).await {
            Ok(false) => break Ok(()),
            Ok(true) | Err(Failed::Refused(_)) if Instant::now() < until => sleep(RETRY_AFTER).await,
            Ok(true) | Err(Failed::Refused(_)) => {
                owner.actor().note_test(Rule::WrongName, path, Some("has deleted the file, and its name stays".to_owned()));
                break Err(Failed::Unclear);
            }
            Err(failed) => break Err(failed),
        }
    };
    owner.actor().expected = expected;
    gone
}

impl Probe for Area {
    async fn look(&self, client: &mut Client, last: bool) -> Answer {
        if last {
            return self.count_names(client).await;
        }
        let rounds: Vec<Round> = self.rounds.lock().iter().filter_map(|rounds| rounds.last().cloned()).collect();
        let round = &rounds[rand::random_range(0..rounds.len())];
        if rand::random_bool(0.6) && (round.is_opened || client.as_smb().is_none()) {
            return look_up(client, &round.paths).await;
        }
        let (begun, folder) = (client.actor().now(), self.folders[usize::from(client.actor().one_in(3))]);
        let listed = list(client, folder).await?;
        for path in rounds.iter().flat_map(|round| &round.paths).filter(|path| path.starts_with(&format!("{folder}/"))) {
            client.actor().note(begun, path, What::Looked { there: listed.contains(path) });
        }
        Ok(())
    }
}

impl Area {
    /// A change happens whole or not at all, even if its client has had no answer.
    async fn count_names(&self, client: &mut Client) -> Answer {
        let begun = client.actor().now();
        let mut listed = list(client, self.folders[0]).await?;
        listed.extend(list(client, self.folders[1]).await?);
        for Round { paths, possible, .. } in self.rounds.lock().concat() {
            let names = paths.iter().filter(|path| listed.contains(*path)).cloned().collect();
            client.actor().note(begun, &paths[0], What::Remains { possible, names });
        }
        Ok(())
    }
}

async fn look_up(client: &mut Client, paths: &[String]) -> Answer {
    for path in paths {
        let begun = client.actor().now();
        let found = if client.as_smb().is_some() && client.actor().one_in(2) {
            let spelt = if client.actor().one_in(2) { path.to_uppercase() } else { path.clone() };
            let opened = client.open(&spelt, Opening::READ).await;
            client.close().await;
            if is_missing(&opened) { Ok(false) } else { opened.map(|()| true) }
        } else {
            client.exists(path).await
        };
        match found {
            Ok(there) => client.actor().note(begun, path, What::Looked { there }),
            Err(Failed::Refused(_)) => {}
            Err(failed) => return Err(failed),
        }
    }
    Ok(())
}

async fn list(client: &mut Client, folder: &str) -> Answer<BTreeSet<String>> {
    let (expected, mut paths) = (std::mem::take(&mut client.actor().expected), BTreeSet::new());
    let listed = client.list(folder).await;
    client.actor().expected = expected;
    for path in listed? {
        if let Some(twice) = paths.replace(path) {
            client.actor().note_test(Rule::WrongName, &twice, Some("finds the name twice in one listing".to_owned()));
        }
    }
    Ok(paths)
}
