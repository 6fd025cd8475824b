//! Each owner makes, moves and deletes one file among three names in two folders. Clients on all nodes look for these names.

use std::sync::Arc;

use parking_lot::Mutex;
use rand::RngExt as _;

use super::super::actor::{Answer, Expected, Failed, World, is_missing, outcome};
use super::super::client::{Client, Protocol};
use super::super::event::What;
use super::Work;

const FOLDERS: [&str; 2] = ["names", "moved"];
const OWNERS: usize = 2;
/// The history has a rule of its own for a name that is missing or taken. On GlusterFS a name that has just moved can be busy.
const EXPECTED: Expected = &["OBJECT_NAME_NOT_FOUND", "OBJECT_NAME_COLLISION", "SHARING_VIOLATION", "NOENT", "EXIST"];

/// The three paths that each owner uses at present.
type Paths = Arc<Mutex<[Vec<String>; OWNERS]>>;

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    let paths = Paths::default();
    for owner in 0..OWNERS {
        let client = Client::new(world, Protocol::alternating(owner), "owner", owner, EXPECTED);
        work.spawn("an owner of names", Box::pin(own(client, owner, Arc::clone(&paths))));
    }
    for node in 0..world.servers.len() {
        let client = Client::new(world, Protocol::alternating(node + 1), "lister", node, &["NOENT"]);
        work.spawn("a client that lists", Box::pin(look(client, Arc::clone(&paths))));
    }
}

/// An owner that is unsure of its names leaves them, and takes three new ones.
async fn own(mut client: Client, owner: usize, all: Paths) {
    while client.rest(0..100).await {
        let number = client.actor().unique();
        let paths = [(0, 'a'), (0, 'b'), (1, 'c')].map(|(folder, letter)| format!("{}/{number}.{letter}", FOLDERS[folder]));
        all.lock()[owner] = paths.to_vec();
        let mut at = None;
        while client.rest(100..600).await {
            let next = at.map_or(0, |at| at + client.actor().dice.random_range(1..3)) % 3;
            let next = Some(next).filter(|_| at.is_none() || !client.actor().one_in(3));
            if change(&mut client, at.map(|at: usize| paths[at].as_str()), next.map(|next| paths[next].as_str())).await.is_err() {
                break;
            }
            at = next;
        }
    }
}

async fn change(client: &mut Client, old: Option<&str>, new: Option<&str>) -> Answer {
    let begun = client.actor().now();
    let changed = match (old, new) {
        (Some(old), Some(new)) => client.rename(old, new, false).await,
        (Some(old), None) => client.remove(old).await,
        (None, Some(new)) => client.create(new).await,
        (None, None) => Ok(()),
    };
    let is_taken = matches!(&changed, Err(Failed::Refused(status)) if status == "EXIST" || status == "OBJECT_NAME_COLLISION");
    for (path, there, contradicts) in [(old, false, is_missing(&changed)), (new, true, is_taken)] {
        let what = if contradicts { What::Looked { there } } else { What::Named { there, outcome: outcome(&changed) } };
        if let Some(path) = path {
            client.actor().note(begun, path, what);
        }
    }
    changed
}

async fn look(mut client: Client, all: Paths) {
    while client.rest(100..500).await {
        let folder = FOLDERS[usize::from(client.actor().one_in(3))];
        let paths = all.lock().concat().into_iter().filter(|path| path.starts_with(folder));
        let _recorded = look_once(&mut client, folder, paths.collect()).await;
    }
}

/// No client opens the names, because a deletion by SMB would then wait for that open.
async fn look_once(client: &mut Client, folder: &str, paths: Vec<String>) -> Answer {
    if client.actor().one_in(2)
        && let Client::Nfs(nfs) = client
    {
        for path in paths {
            let begun = nfs.actor.now();
            let found = nfs.look_up(&path).await;
            if found.is_ok() || is_missing(&found) {
                nfs.actor.note(begun, &path, What::Looked { there: found.is_ok() });
            }
        }
        return Ok(());
    }
    let begun = client.actor().now();
    let listed: Vec<String> = client.list(folder).await?.iter().map(|name| format!("{folder}/{name}")).collect();
    for path in paths {
        client.actor().note(begun, &path, What::Looked { there: listed.contains(&path) });
    }
    Ok(())
}
