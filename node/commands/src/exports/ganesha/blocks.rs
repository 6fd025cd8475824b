//! Reads one `EXPORT` block with its `CLIENT` blocks.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use tenure_catalog::quoted;

use super::folders::{Storage, below_mount};
use super::permissions::{PERMISSIONS, Permissions, Protocols, flag};
use super::syntax::{Block, Value};
use crate::exports::clients::{Access, Client, Rights};
use crate::exports::{Export, tidy_path};
use crate::import::existing::real_folder;
use crate::import::mounts::Mount;

/// The further parameters of an `EXPORT` that the import reads, or that decide no right.
const OF_EXPORT: [&str; 18] = [
    "export_id",
    "path",
    "pseudo",
    "tag",
    "filesystem_id",
    "maxread",
    "maxwrite",
    "prefread",
    "prefwrite",
    "prefreaddir",
    "maxoffsetread",
    "maxoffsetwrite",
    "usecookieverifier",
    "disablereaddirplus",
    "trust_readdir_negative_cache",
    "disable_acl",
    "security_label",
    "attr_expiration_time",
];

/// What holds for all exports.
pub(super) struct Server<'a> {
    pub(super) protocols: Protocols,
    /// NFS 3 clients mount the `Pseudo` path, and not `Path`.
    pub(super) mounts_pseudo_paths: bool,
    pub(super) admits_unknown_users: bool,
    pub(super) defaults: &'a Block,
    pub(super) mounts: &'a [Mount],
}

/// The clients of an export in Ganesha's order, each with its name.
pub(super) type Rules = Vec<(String, Permissions)>;

/// Refuses what the import does not know, since it may restrict somebody.
pub(super) fn check_names(block: &Block, parameters: &[&str], blocks: &[&str]) -> Result<(), String> {
    let is_known = |name: &&String| PERMISSIONS.contains(&name.as_str()) || parameters.contains(&name.as_str());
    let parameter = block.parameters.iter().map(|(name, _)| name).find(|name| !is_known(name));
    let inner = block.blocks.iter().map(|inner| &inner.name).find(|name| !blocks.contains(&name.as_str()));
    match parameter.or(inner) {
        Some(name) => {
            Err(format!("the import does not know {} in the block at {}: correct or remove it", quoted(name), block.place))
        }
        None => Ok(()),
    }
}

/// A value of `Clients` in the words that the other imports use.
fn client_name(value: &Value) -> Result<String, String> {
    let name = value.text.as_str();
    let has_no_prefix = name.split_once('/').is_some_and(|(_, prefix)| prefix.starts_with('0') || prefix.contains('.'));
    if value.is_quoted || has_no_prefix {
        return Err(format!(
            "Ganesha does not read the client {}: write * or a network such as 10.0.0.0/24, without quotes",
            quoted(name)
        ));
    }
    if name == "0.0.0.0" {
        return Ok("*".to_owned());
    }
    // Ganesha matches a pattern against the address too, so `10.0.0.*` is a network.
    let octets: Vec<&str> = name.trim_end_matches(".*").split('.').collect();
    if name.ends_with(".*") && name.split('.').count() <= 4 {
        let address = [&octets[..], &["0"; 4][octets.len()..]].concat().join(".");
        if address.parse::<Ipv4Addr>().is_ok() {
            return Ok(format!("{address}/{}", 8 * octets.len()));
        }
    }
    Ok(name.to_owned())
}

impl Server<'_> {
    /// A client inherits from its export. An export without clients has those of the defaults, and
    /// a machine that no client matches gets what the export itself has.
    pub(super) fn rules_of(&self, export: &Block, inherited: Permissions) -> Result<Rules, String> {
        let own = inherited.with(export)?;
        let has_clients = |client: &Block| !client.parameters.is_empty();
        let listing = if export.blocks_named("client").any(has_clients) { export } else { self.defaults };
        let mut rules = Vec::new();
        for client in listing.blocks_named("client").filter(|client| has_clients(client)) {
            check_names(client, &["clients"], &[])?;
            let permissions = own.with(client)?;
            let count = rules.len();
            for value in client.lists("Clients").flatten() {
                rules.push((client_name(value)?, permissions));
            }
            if rules.len() == count {
                return Err(format!("Ganesha refuses the block at {}, which has no Clients", client.place));
            }
        }
        if !rules.iter().any(|(name, _)| name == "*") {
            rules.push(("*".to_owned(), own));
        }
        Ok(rules)
    }

    /// The rules of an `EXPORT`, with only those protocols that clients can really use.
    pub(super) fn served_rules(&self, export: &Block) -> Result<Rules, String> {
        check_names(export, &OF_EXPORT, &["client", "fsal"])?;
        let inherited = Permissions::BUILT_IN.with(self.defaults)?;
        let has_pseudo = export.text("Pseudo")?.is_some();
        let names_nfs_4 = Protocols::of(export, "Protocols")?.is_some_and(|protocols| protocols.has_4);
        if !has_pseudo && (names_nfs_4 || self.mounts_pseudo_paths) {
            return Err("Ganesha does not serve it, because it has no Pseudo path".to_owned());
        }
        // NFS 4 finds an export only if the export itself has that protocol.
        let is_in_tree = has_pseudo && inherited.with(export)?.protocols.has_4;
        let usable = self.protocols.and(Protocols { has_3: true, has_4: is_in_tree });
        let mut rules = self.rules_of(export, inherited)?;
        for (_, permissions) in &mut rules {
            permissions.protocols = permissions.protocols.and(usable);
        }
        Ok(rules)
    }

    /// An export that has files. `name` is its first path.
    pub(super) fn export(&self, block: &Block, name: String, rules: &Rules) -> Result<Export, String> {
        let path = block.text("Path")?.ok_or("Ganesha serves no export without Path")?;
        let storage = Storage::of(block)?;
        let folder = match storage {
            Storage::Library { file_system, path } => below_mount(self.mounts, file_system, path),
            Storage::Host if path.starts_with('/') => Ok(real_folder(Path::new(path))),
            Storage::Host | Storage::Pseudo => Err(format!("its Path {} is no absolute path", quoted(path))),
        };
        let clients = clients_of(rules, |permissions| permissions.access(self.admits_unknown_users));
        let granted = rules.iter().zip(&clients).filter(|(_, client)| matches!(client.access, Access::Granted(_)));
        let protocols: Vec<Protocols> = granted.map(|((_, permissions), _)| permissions.protocols).collect();
        let mut paths = vec![name];
        if protocols.iter().any(|protocols| protocols.has_3) {
            if !self.mounts_pseudo_paths {
                paths.push(tidy_path(path));
            }
            paths.extend(block.text("Tag")?.map(tidy_path));
        }
        let mut notes = notes_on_lost_parameters(block)?;
        if protocols.iter().any(|protocols| !protocols.has_4) {
            notes.push("the limit to NFS 3: the same machines can use NFS 4 too".to_owned());
        }
        Ok(Export { paths, folder, clients, shows_mounts: matches!(storage, Storage::Host), notes })
    }
}

fn clients_of(rules: &Rules, access: impl Fn(Permissions) -> Access) -> Vec<Client> {
    let client = |(rank, (name, permissions)): (usize, &(String, Permissions))| Client {
        name: name.clone(),
        rank,
        access: access(*permissions),
    };
    rules.iter().enumerate().map(client).collect()
}

/// An export that stands for the way through a `Pseudo` path.
pub(super) fn passage(path: String, rules: &Rules) -> Export {
    let access =
        |permissions: Permissions| if permissions.may_pass() { Access::Granted(Rights::default()) } else { Access::Refused };
    Export {
        paths: vec![path],
        folder: Ok(PathBuf::new()),
        clients: clients_of(rules, access),
        shows_mounts: false,
        notes: Vec::new(),
    }
}

fn notes_on_lost_parameters(export: &Block) -> Result<Vec<String>, String> {
    let mut notes = Vec::new();
    for (name, consequence) in [("Disable_ACL", "ACLs always bind"), ("Security_Label", "clients see no SELinux labels")] {
        if flag(export, name)? == Some(true) {
            notes.push(format!("{name}: {consequence}"));
        }
    }
    for name in ["MaxOffsetRead", "MaxOffsetWrite"] {
        if export.text(name)?.is_some() {
            notes.push(format!("{name}: the nodes do not limit the size of a file"));
        }
    }
    for fsal in export.blocks_named("fsal") {
        // Ceph makes the users that begin so, and gives them no less than their export has.
        if fsal.text("User_Id")?.is_some_and(|user| !user.starts_with("nfs.")) {
            notes.push("User_Id: the nodes use their own mount, so the caps of that Ceph user no longer bind".to_owned());
        }
    }
    Ok(notes)
}
