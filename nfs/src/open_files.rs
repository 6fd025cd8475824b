//! Lists the files that NFS clients have open, for administrators.

use std::collections::BTreeSet;

use identity::domain::Query;
use identity::unix::UnixId;
use lease::FileKey;
use rpc::proto::v1 as pb;

use crate::client::Client;
use crate::credential::Credential;
use crate::life::Life;
use crate::state::Part;

/// One open or delegation.
#[derive(Debug)]
pub struct ListedOpen {
    /// The open as administrators see it.
    pub entry: pb::OpenFileEntry,
    /// Set if the entry's path ends behind the share's name, because only the table knows the rest.
    pub unnamed: Option<FileKey>,
}

impl Life {
    /// The opens of all clients with an id above `after`, in any order.
    pub(crate) fn open_files(&self, after: u64) -> Vec<ListedOpen> {
        let mut listed = Vec::new();
        for client in self.all_clients() {
            let parts = parts_of(&client).into_iter().filter(|(_, part)| part.id.get() > after);
            listed.extend(parts.filter_map(|(file, part)| self.listed(&client, file, &part)));
        }
        listed.extend(self.transient_opens(after).into_iter().map(|entry| ListedOpen { entry, unnamed: None }));
        listed
    }

    /// None if the open's share was removed.
    fn listed(&self, client: &Client, file: FileKey, part: &Part) -> Option<ListedOpen> {
        let path = match &part.open {
            Some(open) => open.listed_path(),
            // The table's paths begin at the top of the volume.
            None => format!("{}\\", self.shares.of_volume(file.volume)?.config().name),
        };
        let entry = pb::OpenFileEntry {
            id: part.id.get(),
            user: self.user_of(part).unwrap_or_else(|| format!("nfs:{}", client.address())),
            path,
            access: Part::rights(part.access).bits(),
            address: client.address().to_string(),
            node: 0,
            is_nfs: true,
        };
        Some(ListedOpen { entry, unnamed: part.open.is_none().then_some(file) })
    }

    /// The opener's name. None for an open that another node has made.
    fn user_of(&self, part: &Part) -> Option<String> {
        part.opener.as_ref().map(|opener| self.name_of(opener))
    }

    /// The name of a request's user for administrators.
    pub(crate) fn name_of(&self, opener: &Credential) -> String {
        let with_uid = || self.config.users.account(&Query::Sid(UnixId::User(opener.claimed_uid()).sid()));
        opener.user().is_none().then(with_uid).flatten().map_or_else(|| opener.name(), |(name, ..)| name)
    }
}

/// A client's opens. A delegation counts as one, since the client opens that file without asking.
fn parts_of(client: &Client) -> Vec<(FileKey, Part)> {
    let states = client.states.lock();
    let opened: BTreeSet<&FileKey> = states.opens.keys().map(|(file, _)| file).collect();
    let opens = states.opens.iter().flat_map(|((file, _), state)| state.parts.iter().map(move |part| (file, part)));
    let delegated = states.delegations.iter().filter(|held| !held.is_revoked() && !opened.contains(&held.file));
    opens.chain(delegated.map(|held| (&held.file, &held.part))).map(|(file, part)| (file.clone(), part.clone())).collect()
}
