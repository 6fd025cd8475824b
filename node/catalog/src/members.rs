//! Sets the members of groups. The users store their groups, so all groups of a change are set in one pass over the users.

use std::collections::{BTreeMap, BTreeSet};

use lease::{CatalogKey, case};

use super::edit::How;
use super::{Draft, Kind, Record, Refusal, quoted};

/// The groups whose members a change sets, each with the names of users, in the order of the command.
pub(super) type Members = Vec<(String, How, Vec<String>)>;

impl Draft {
    pub(super) fn set_members(&mut self, members: &Members) -> Result<(), Refusal> {
        let groups: Vec<String> = members.iter().map(|(group, ..)| case::fold(group)).collect();
        // For each group the last setting that replaces its members, and for each user the settings that name it.
        let (mut replaced, mut named) = (BTreeMap::new(), BTreeMap::<CatalogKey, Vec<usize>>::new());
        let mut users = BTreeMap::new();
        for (number, (group, how, names)) in members.iter().enumerate() {
            if *how == How::Replace {
                replaced.insert(groups[number].as_str(), number);
            }
            for name in names {
                let (place, unknown) =
                    (Kind::User.place(name), || format!("group {}: the catalog has no user {}", quoted(group), quoted(name)));
                if !named.contains_key(&place) {
                    users.insert(place, self.get(Kind::User, name).ok_or_else(|| Refusal::Conflict(unknown()))?);
                }
                let is_member = || users[&place].list("groups").iter().any(|own| case::fold(own) == groups[number]);
                if *how == How::Take && !is_member() {
                    let slip = format!("members does not have {}, so members-= leaves it as it is", quoted(name));
                    self.note_slip(&Record::new(Kind::Group, group), &slip);
                }
                named.entry(place).or_default().push(number);
            }
        }
        if let Some(last) = replaced.values().next() {
            let candidates = self.all_with(Kind::User, if replaced.len() == 1 { &members[*last].0 } else { "" });
            let may_leave =
                |user: &Record| user.list("groups").iter().any(|group| replaced.contains_key(case::fold(group).as_str()));
            users.extend(candidates.into_iter().filter(may_leave).map(|user| (user.place(), user)));
        }
        for (place, mut user) in users {
            let counts = |number: &usize| replaced.get(groups[*number].as_str()).is_none_or(|last| number >= last);
            let settings: Vec<usize> = named.remove(&place).unwrap_or_default().into_iter().filter(counts).collect();
            let is_member: BTreeMap<&str, bool> =
                settings.iter().map(|number| (groups[*number].as_str(), members[*number].1 != How::Take)).collect();
            let stays = |group: &str| is_member.get(group).copied().unwrap_or(!replaced.contains_key(group));
            let mut seen = BTreeSet::new();
            let all = user.list("groups").iter().chain(settings.iter().map(|number| &members[*number].0));
            let list: Vec<String> =
                all.filter(|group| stays(&case::fold(group)) && seen.insert(case::fold(group))).cloned().collect();
            if list != user.list("groups") {
                user.set_list("groups", list);
                self.put(user);
            }
        }
        Ok(())
    }
}
