//! Finds the share and the file that an operator means by a path.
//!
//! The file service reads the path in each possible way, as for `FindFile`. This module chooses
//! one.

use std::time::Duration;

use rpc::NearShares as _;
use rpc::proto::v1 as pb;
use tenure_catalog::{Record, quoted};
use tenure_common::output::some_of;
use tenure_common::status::file_path::{self, listed};
use tonic::Status;

use crate::catalog::CatalogNode;

/// The rule level from which every node reads a path as a client would.
const NODES_READ_PATHS_SINCE: u32 = 28;

/// How long another node may take to look into its shares.
const FOUND_WITHIN: Duration = Duration::from_secs(8);
const ADVICE: &str = "Write the path as SHARE/FOLDER/FILE";

fn names_in(path: &str) -> impl Iterator<Item = &str> {
    path.split(['/', '\\']).filter(|name| !["", "."].contains(name))
}

/// True if another node's answer cannot be better.
fn is_complete(found: &pb::FindFileResponse) -> bool {
    found.has_shares
        && (found.places.iter().any(|place| place.is_named) || found.places.iter().all(|place| place.problem.is_empty()))
}

/// The reason why no share has any part of a path.
fn nowhere(asked: &pb::FindFileRequest, places: &[pb::FilePlace]) -> Status {
    let path = quoted(&asked.path);
    let why = if !asked.share.is_empty() {
        format!("there is no share {}", quoted(&asked.share))
    } else if let Some(place) = places.iter().find(|place| !place.problem.is_empty()) {
        format!("cannot look for {path} in the share {}, because {}", quoted(&place.share), place.problem)
    } else if files::after_drive(&asked.path).is_some() {
        format!("no share has {path}. On the client, 'net use' shows the share and folder behind the drive")
    } else if asked.path.starts_with('/') {
        format!("{path} is in no share's folder")
    } else {
        format!("there is no share {}", quoted(names_in(&asked.path).next().unwrap_or_default()))
    };
    Status::not_found(format!("{why}. {ADVICE}"))
}

/// Chooses the share that the path names, or else the one that has most of the path. The file
/// itself need not exist, because an operator also asks for deleted ones.
fn choose(asked: &pb::FindFileRequest, places: &[pb::FilePlace]) -> Result<pb::FilePlace, Status> {
    let rank = |place: &&pb::FilePlace| (place.is_home_of_another, place.missing_names);
    if let Some(named) = places.iter().filter(|place| place.is_named).min_by_key(rank) {
        return Ok(named.clone());
    }
    let on_drive = files::after_drive(&asked.path);
    let name_count = names_in(on_drive.unwrap_or(&asked.path)).count();
    let is_only_share = on_drive.is_some() && places.iter().all(|place| place.share == places[0].share);
    let has_part = |place: &&pb::FilePlace| is_only_share || place.file.is_some() || (place.missing_names as usize) < name_count;
    let best = places.iter().filter(has_part).min_by_key(rank).ok_or_else(|| nowhere(asked, places))?;
    let as_good: Vec<&pb::FilePlace> = places.iter().filter(|place| rank(place) == rank(&best)).collect();
    if as_good.iter().all(|place| place.volume == best.volume && lease::case::same(&place.path, &best.path)) {
        return Ok(best.clone());
    }
    let meanings = some_of(as_good.iter().map(|place| quoted(&listed(place))));
    Err(Status::invalid_argument(format!(
        "{} names no share, and fits {meanings}. Write the one that you mean",
        quoted(&asked.path)
    )))
}

impl CatalogNode {
    /// Has this node read a path, or else a member that serves more shares.
    async fn find_places(&self, asked: &pb::FindFileRequest) -> Result<Vec<pb::FilePlace>, Status> {
        self.follow_newest().await?;
        let mut found = match self.front() {
            Some(front) => front.shares.find(asked.clone()).await,
            None => pb::FindFileResponse::default(),
        };
        // A node of commit b4a1d849 reads a path without regard to inner shares and homes.
        if self.coordinator.progress().borrow().rule_level < NODES_READ_PATHS_SINCE {
            return match self.front() {
                Some(_) => Ok(found.places),
                None => Err(Status::unavailable("until all nodes are upgraded, only one with an SMB server can read a path")),
            };
        }
        let others = self.others.clone().within(FOUND_WITHIN);
        for member in self.members().await?.iter().filter(|member| member.node != self.config.node) {
            if is_complete(&found) {
                break;
            }
            match others.find_file(&member.member.address, asked.clone()).await {
                Ok(theirs) if is_complete(&theirs) || !found.has_shares => found = theirs,
                Ok(_) => {}
                Err(error) => tracing::debug!(node = %member.node, %error, "a member has not looked for a path"),
            }
        }
        Ok(found.places)
    }

    /// Reads `share/path`, a UNC path, an `smb://` address, a drive's path or the node's own. In a
    /// share with `%U`, the path means this user's folder. Without a user, it begins with a folder.
    pub(crate) async fn place_of(&self, written: &str, user: &str) -> Result<pb::FilePlace, Status> {
        let parsed = file_path::parse(written).map_err(|failure| Status::invalid_argument(failure.to_string()))?;
        let asked = pb::FindFileRequest { user: user.trim().to_owned(), ..parsed };
        let place = choose(&asked, &self.find_places(&asked).await?)?;
        if names_in(&place.path).any(|name| name == "..") {
            return Err(Status::invalid_argument(format!("{} leads out of its share. {ADVICE}", quoted(written))));
        }
        Ok(place)
    }

    /// The share of a path, and the path with backslashes as this user's client sends it. Without a
    /// user, a path in a share with `%U` begins with the user's folder.
    pub(crate) async fn share_and_path(&self, written: &str, user: &str) -> Result<(Record, String), Status> {
        let place = self.place_of(written, user).await?;
        if place.is_home_of_another {
            let why = format!("{} is not in the folder that the share gives {}", quoted(&listed(&place)), quoted(user));
            return Err(Status::invalid_argument(format!("{why}: name the user whose folder it is")));
        }
        let home = if user.trim().is_empty() { place.home.as_str() } else { "" };
        let names: Vec<&str> = names_in(home).chain(names_in(&place.path_in_share)).collect();
        Ok((self.share_named(&place.share).await?, names.join("\\")))
    }
}
