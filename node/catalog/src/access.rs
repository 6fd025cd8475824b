//! Asks the file service what a person may do on a share, under the catalog before or after a
//! change. The answers come from the functions that decide on real requests.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use files::{ExportOptions, NfsSecurity, PlannedUsers, Protocol, ShareSpec};
use identity::auth::Users;
use identity::unix::UnixId;
use identity::{Sid, Token};
use ipnet::{IpAdd as _, IpNet};

use super::shares::spec_in;
use super::{Accounts, Draft, Record};

/// The uid and the gid of a user whom no list names. No site is likely to use this number.
pub(super) const UNLISTED_ID: u32 = 0xFFFF_FF0F;

/// One value from before the change, and one from after it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Both<T> {
    pub(super) old: T,
    pub(super) new: T,
}

impl<T> Both<T> {
    pub(super) fn map<'a, U>(&'a self, mut make: impl FnMut(&'a T) -> U) -> Both<U> {
        Both { old: make(&self.old), new: make(&self.new) }
    }
}

/// The access that a share's keys give. The files' own permissions can only lessen it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    #[default]
    Nothing,
    Read,
    Write,
}

impl Level {
    /// The level of a user whose protocol and machine the share admits.
    pub(super) fn by_lists(share: &ShareSpec, token: &Token) -> Level {
        match (share.lists_admit(token), share.is_read_only_for(token)) {
            (false, _) => Level::Nothing,
            (true, true) => Level::Read,
            (true, false) => Level::Write,
        }
    }
}

/// A uid with its primary gid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) uid: u32,
    pub(super) gid: Option<u32>,
}

impl Owner {
    fn of(token: &Token) -> Option<Owner> {
        Some(Owner { uid: token.uid()?, gid: token.gids().first().copied() })
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Rights {
    pub(super) level: Level,
    pub(super) acts_as_root: bool,
    /// The ids that an export gives the person in place of their own.
    pub(super) squashed_to: Option<Owner>,
}

/// A way into a share.
#[derive(Debug, Clone, Copy)]
pub(super) enum Way {
    /// SMB, from any machine that the share admits.
    Smb,
    /// NFS, from the machine with this address.
    Nfs(IpAddr),
}

/// The ways in which somebody can be known to a node.
#[derive(Debug, Clone)]
pub(super) struct Person {
    pub(super) token: Token,
    pub(super) has_smb: bool,
    /// NFS requests name the person by the token's uid and gids.
    pub(super) sends_ids: bool,
    pub(super) has_ticket: bool,
}

impl Person {
    /// A user of the domain or of the host, whom the lists know only by these SIDs.
    pub(super) fn with_sids(sids: &[Sid]) -> Person {
        let token = Token::of_user(Sid::of_name("plan:stranger"), sids);
        let sends_ids = sids.first().is_none_or(|first| UnixId::of(first.as_bytes()).is_some());
        let mut lacking = Vec::new();
        if sends_ids && token.uid().is_none() {
            lacking.push(UnixId::User(UNLISTED_ID));
        }
        if sends_ids && token.gids().is_empty() {
            lacking.push(UnixId::Group(UNLISTED_ID));
        }
        Person { token: token.with_ids(&lacking), has_smb: true, sends_ids, has_ticket: true }
    }

    /// A user of an NFS client without Kerberos.
    pub(super) fn with_ids(uid: u32, gids: &[u32]) -> Person {
        let groups: Vec<Sid> = gids.iter().map(|gid| UnixId::Group(*gid).sid()).collect();
        Person { token: Token::of_user(UnixId::User(uid).sid(), &groups), has_smb: false, sends_ids: true, has_ticket: false }
    }

    pub(super) fn guest() -> Person {
        Person { token: Token::anonymous(), has_smb: true, sends_ids: false, has_ticket: false }
    }
}

/// The file service as it would decide under one version of the catalog.
pub(super) struct Judge {
    pub(super) catalog: Draft,
    pub(super) users: Users,
    over_nfs: PlannedUsers,
}

impl Judge {
    pub(super) fn before_and_after(draft: &Draft) -> Both<Judge> {
        Both { old: Judge::of(Draft::new(draft.base().clone())), new: Judge::of(draft.clone()) }
    }

    fn of(catalog: Draft) -> Judge {
        let users = Users::default();
        users.set_directory(Arc::new(Accounts::of_draft(catalog.clone(), None)));
        Judge { catalog, over_nfs: PlannedUsers::new(&users), users }
    }

    /// None for a share that no node serves.
    pub(super) fn spec(&self, share: &Record) -> Option<ShareSpec> {
        spec_in(share, &self.catalog)
    }

    /// None if the catalog has no such user.
    pub(super) fn user(&self, name: &str) -> Option<Person> {
        let token = self.users.identity(name)?;
        let token = if self.users.is_disabled(name) { token.barred() } else { token };
        Some(Person { sends_ids: token.uid().is_some(), token, has_smb: true, has_ticket: false })
    }

    /// None if the person has no identity on this way.
    pub(super) fn rights(&self, share: &ShareSpec, person: &Person, way: Way) -> Option<Rights> {
        let own = &person.token;
        let (token, protocol, address) = match way {
            Way::Smb if person.has_smb => {
                (own.clone(), Protocol::Smb, share.hosts.first().map_or(Ipv4Addr::UNSPECIFIED.into(), IpNet::network))
            }
            Way::Nfs(client) if person.sends_ids && share.nfs_security == NfsSecurity::Sys => {
                (self.over_nfs.nfs_user(share, client, own.uid()?, own.gids()), Protocol::Nfs, client)
            }
            Way::Nfs(client) if person.has_ticket => {
                (self.over_nfs.kerberos_user(share, client, own.clone()), Protocol::Nfs, client)
            }
            Way::Smb | Way::Nfs(_) => return None,
        };
        if !share.lets_in_from(&token, protocol, address) {
            return Some(Rights::default());
        }
        let is_root_of_client = protocol == Protocol::Nfs && token.uid() == Some(0);
        Some(Rights {
            level: Level::by_lists(share, &token),
            acts_as_root: is_root_of_client || names(&share.unix.admins, &token),
            squashed_to: Owner::of(&token).filter(|acting| Some(*acting) != Owner::of(own)),
        })
    }
}

pub(super) fn restricting_lists(share: &ShareSpec) -> [&[Sid]; 3] {
    [&share.deny, &share.deny_write, &share.read]
}

pub(super) fn names(list: &[Sid], token: &Token) -> bool {
    list.iter().any(|sid| token.is(sid.as_bytes()))
}

/// The NFS clients that a share treats alike, both before and after a change.
pub(super) struct Clients {
    /// Each has some of the clients, and no smaller network in the share's keys has those.
    pub(super) networks: Vec<IpNet>,
    /// The address of one client.
    pub(super) address: IpAddr,
    /// None while the share is not exported to them.
    pub(super) options: Both<Option<ExportOptions>>,
}

impl Clients {
    /// All that can mount the share before or after the change.
    pub(super) fn of(shares: Both<Option<&ShareSpec>>) -> Vec<Clients> {
        let present = || shares.old.into_iter().chain(shares.new);
        if present().all(|share| share.nfs.is_empty()) {
            return Vec::new();
        }
        let networks: BTreeSet<IpNet> = present().flat_map(|share| share.nfs.iter().chain(&share.hosts)).copied().collect();
        // A client's treatment can change only where a network begins or ends.
        let borders: BTreeSet<IpAddr> = networks.iter().flat_map(|network| [network.network(), address_after(*network)]).collect();
        let mut all: Vec<Clients> = Vec::new();
        for address in borders {
            let options = shares.map(|share| Some(share.filter(|share| share.exports_to(address))?.export_options(Some(address))));
            if options == Both::default() {
                continue;
            }
            let smallest = networks.iter().filter(|network| network.contains(&address)).max_by_key(|network| network.prefix_len());
            let Some(network) = smallest.copied() else { continue };
            match all.iter_mut().find(|alike| alike.options == options) {
                Some(alike) if alike.networks.contains(&network) => {}
                Some(alike) => alike.networks.push(network),
                None => all.push(Clients { networks: vec![network], address, options }),
            }
        }
        all
    }
}

fn address_after(network: IpNet) -> IpAddr {
    match network.broadcast() {
        IpAddr::V4(last) => last.saturating_add(1).into(),
        IpAddr::V6(last) => last.saturating_add(1).into(),
    }
}
