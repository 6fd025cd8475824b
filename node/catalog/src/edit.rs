//! An operator's commands on a draft: add, set, remove, and make it equal to a document.

use std::collections::BTreeSet;

use lease::case;
use rpc::proto::v1 as pb;

use super::accounts::NOBODY;
use super::document::Document;
use super::members::Members;
use super::retention::FORMER_RETENTIONS;
use super::slips::Setting;
use super::text::trimmed_name;
use super::{Draft, Kind, Record, Refusal, Type, key, quoted, values};

/// The keys that keep their values if a document leaves them out.
const KEPT_IF_OMITTED: [&str; 14] = [
    "id",
    "sid",
    "uid",
    "gid",
    "disabled",
    "password_hash",
    "keytab",
    "realm",
    "resolved",
    "literal_path",
    "unix_files",
    "audit_keep",
    key::NODE_UID.name,
    key::NODE_PRIVILEGES.name,
];

/// How a setting changes a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum How {
    Replace,
    Add,
    Take,
}

impl Draft {
    /// Adds a record. A user that exists gets the settings, as in a file of users. A share that has
    /// the settings already stays as it is, so that a script can run twice.
    pub fn add(&mut self, asked: &pb::CatalogRecord) -> Result<(), Refusal> {
        let (kind, name) = (Kind::named(&asked.kind)?, trimmed_name(&asked.name));
        match self.get(kind, name) {
            Some(record) if kind == Kind::User => self.write(record, &asked.settings),
            Some(record) if kind == Kind::Share && has_settings(&record, &asked.settings) => Ok(()),
            Some(record) => Err(Refusal::Conflict(format!("{record} exists already: tenure {} set changes it", kind.name()))),
            None => self.write(values::named(kind, name).map_err(Refusal::Invalid)?, &asked.settings),
        }
    }

    pub fn set(&mut self, asked: &pb::CatalogRecord) -> Result<(), Refusal> {
        let kind = Kind::named(&asked.kind)?;
        let mut record = if kind.is_single() { self.single(kind) } else { self.existing(kind, &asked.name)? };
        if kind == Kind::Address && asked.name.contains('/') {
            record.name = values::named(kind, trimmed_name(&asked.name)).map_err(Refusal::Invalid)?.name;
        }
        self.write(record, &asked.settings)
    }

    pub fn remove(&mut self, asked: &pb::CatalogRecord) -> Result<(), Refusal> {
        let record = self.existing(Kind::named(&asked.kind)?, &asked.name)?;
        self.delete(record.kind, &record.name);
        if record.kind == Kind::Domain {
            self.forget_computer();
        }
        self.forget(&[record], &BTreeSet::new());
        Ok(())
    }

    /// Makes the records of each kind that the document describes equal to those in it.
    /// Ids, SIDs, secrets and the key `disabled` stay if it leaves them out.
    pub fn apply(&mut self, document: &Document) -> Result<(), Refusal> {
        let (mut listed, mut members) = (BTreeSet::new(), Members::new());
        for (kind, asked) in &document.records {
            let (name, before) = (trimmed_name(&asked.name), self.get(*kind, trimmed_name(&asked.name)));
            let mut record = match &before {
                Some(before) if document.is_partial && kind.is_single() => before.clone(),
                // Lists name an account as it was first written.
                Some(before) if matches!(kind, Kind::User | Kind::Group) => Record::new(*kind, &before.name),
                Some(_) | None => values::named(*kind, name).map_err(Refusal::Invalid)?,
            };
            if !listed.insert(record.place()) {
                return Err(Refusal::Invalid(format!("the file has {record} twice")));
            }
            if let Some(before) = &before {
                for key in KEPT_IF_OMITTED.into_iter().chain(FORMER_RETENTIONS).chain([key::RESTORED_PATH.name]) {
                    record.set_list(key, before.list(key).to_vec());
                }
            }
            members.extend(self.write_keys(record, &asked.settings)?);
        }
        let described = document.kinds.iter().flat_map(|kind| self.all(*kind));
        let gone: Vec<Record> = described.filter(|record| !listed.contains(&record.place())).collect();
        for record in &gone {
            self.delete(record.kind, &record.name);
        }
        // The machines stay as they are, so a document without the server keeps their settings.
        if let Some(server) = gone.iter().find(|record| record.kind == Kind::Server) {
            for key in [key::NODE_UID, key::NODE_PRIVILEGES].into_iter().filter(|key| server.text(key).is_some()) {
                let mut kept = self.single(Kind::Server);
                kept.set_list(key, server.list(key).to_vec());
                self.put(kept);
            }
        }
        self.forget(&gone, &document.kinds);
        // The keys `groups` of the users count too.
        if document.kinds.contains(&Kind::User) {
            for (_, how, _) in &mut members {
                *how = How::Add;
            }
        }
        self.set_members(&members)
    }

    pub(super) fn existing(&self, kind: Kind, name: &str) -> Result<Record, Refusal> {
        let missing =
            || if kind.is_single() { String::new() } else { format!(" {}: tenure {} list shows all", quoted(name), kind.name()) };
        self.get(kind, trimmed_name(name))
            .ok_or_else(|| Refusal::Conflict(format!("the catalog has no {}{}", kind.name(), missing())))
    }

    fn write(&mut self, record: Record, settings: &[pb::CatalogSetting]) -> Result<(), Refusal> {
        let members = self.write_keys(record, settings)?;
        self.set_members(&members)
    }

    fn write_keys(&mut self, mut record: Record, settings: &[pb::CatalogSetting]) -> Result<Members, Refusal> {
        let (id, mut members) = (record.parsed::<u64>("id"), Members::new());
        let had_bin = record.text(key::RECYCLE).is_some();
        // Each key is here once, with its last setting.
        let mut earlier: Vec<Setting> = Vec::new();
        for setting in settings {
            let setting = read(record.kind, setting).map_err(|why| Refusal::Invalid(format!("{record}: {why}")))?;
            self.note_slips(&record, &setting, &earlier);
            let values = setting.values.clone();
            match setting.key {
                "members" => members.push((record.name.clone(), setting.how, values)),
                "password" => record.set_list("password_hash", values),
                key => {
                    let list = changed_list(key, record.list(key), setting.how, values);
                    record.set_list(key, list);
                }
            }
            earlier.retain(|other| other.key != setting.key);
            earlier.push(setting);
        }
        // The exceptions count only with a bin, so they go with it.
        let sets_exceptions = earlier.iter().any(|setting| setting.key == key::RECYCLE_EXCEPT.name);
        if had_bin && record.text(key::RECYCLE).is_none() && !sets_exceptions {
            record.set_list(key::RECYCLE_EXCEPT, Vec::new());
        }
        if let Some(id) = id.filter(|id| record.parsed("id") != Some(*id)) {
            // The share's former id is accepted and ignored, so that an old export can be applied twice.
            if self.former_self(&record).is_none_or(|former| former.list(key::ID) != record.list(key::ID)) {
                return Err(Refusal::Conflict(format!(
                    "{record} has the id {id}, by which the cluster knows its open files; an id cannot change"
                )));
            }
            record = record.with(key::ID, id);
        }
        self.put(record);
        Ok(members)
    }
}

/// True if these settings name a record's path, and would change none of its keys.
fn has_settings(record: &Record, settings: &[pb::CatalogSetting]) -> bool {
    let Ok(settings) = settings.iter().map(|setting| read(record.kind, setting)).collect::<Result<Vec<_>, _>>() else {
        return false;
    };
    let mut changed = record.clone();
    for Setting { key, how, values, .. } in &settings {
        changed.set_list(key, changed_list(key, changed.list(key), *how, values.clone()));
    }
    let is_equal = |setting: &Setting| {
        // The catalog spells a name as its account does.
        let spelled = |item: &String| if setting.of_type == Type::Names { case::fold(item) } else { item.clone() };
        let [before, after] = [record, &changed].map(|one| one.list(setting.key).iter().map(spelled).collect::<BTreeSet<_>>());
        before == after
    };
    settings.iter().any(|setting| setting.key == key::PATH.name) && settings.iter().all(is_equal)
}

fn read(kind: Kind, setting: &pb::CatalogSetting) -> Result<Setting, String> {
    let written = setting.key.trim();
    let (name, how) = [('+', How::Add), ('-', How::Take)]
        .into_iter()
        .find_map(|(sign, how)| Some((written.strip_suffix(sign)?, how)))
        .unwrap_or((written, How::Replace));
    let (key, of_type) = kind.key(name)?;
    if how != How::Replace && !Type::is_list(of_type) {
        return Err(format!("{key} is no list, so it takes = and neither += nor -="));
    }
    let values = values::read((key, of_type), &setting.values).map_err(|why| format!("{key} {why}"))?;
    Ok(Setting { key, of_type, how, values })
}

/// The text by which `+=` and `-=` find an item in a list. `nfs+=` replaces the options of a
/// network, and `nfs-=` needs none.
pub(super) fn item_key(key: &str, item: &str) -> String {
    case::fold(if key == key::NFS.name { super::exports::network_of(item) } else { item })
}

/// A list after a change. Taking the last name from `allow` or `write`, or the last network from `hosts`, must not let everybody in.
pub(super) fn changed_list(key: &str, before: &[String], how: How, values: Vec<String>) -> Vec<String> {
    let nobody = [("allow", NOBODY), ("write", NOBODY), ("hosts", "0.0.0.0/32")]
        .into_iter()
        .find(|(of, _)| *of == key)
        .map(|(_, nobody)| nobody);
    let folded = |item: &String| item_key(key, item);
    let named: BTreeSet<String> = values.iter().map(folded).collect();
    let others = before.iter().filter(|item| !named.contains(&folded(item)) && Some(item.as_str()) != nobody).cloned();
    let mut list: Vec<String> = match how {
        How::Replace => return values,
        How::Add => others.chain(values).collect(),
        How::Take => others.collect(),
    };
    if list.is_empty() && !before.is_empty() {
        list.extend(nobody.map(str::to_owned));
    }
    list
}
