//! Compares the users of two nodes in one small call, however many they are.

use std::collections::{BTreeMap, BTreeSet};

use identity::auth::Users;
use rpc::proto::v1 as pb;
use xxhash_rust::xxh3::xxh3_64;

/// A bucket has about a hundred of 100,000 users.
const BUCKETS: u32 = 1024;
/// Buckets whose users a node sends, and users that a sentence names.
const NAMED_MAX: usize = 5;

/// The digests of a node's users by name, in buckets by a hash of the name.
#[derive(Debug)]
pub(super) struct UserBuckets(Vec<BTreeMap<String, u64>>);

impl UserBuckets {
    pub(super) fn of(users: &Users) -> UserBuckets {
        let mut buckets = vec![BTreeMap::new(); BUCKETS as usize];
        for (name, digest) in users.digests() {
            let index = usize::try_from(xxh3_64(name.as_bytes()) % u64::from(BUCKETS)).unwrap_or_default();
            buckets[index].insert(name, digest);
        }
        UserBuckets(buckets)
    }

    pub(super) fn request(&self) -> pb::CompareUsersRequest {
        let sum = |bucket: &BTreeMap<String, u64>| bucket.values().copied().fold(0, u64::wrapping_add);
        pb::CompareUsersRequest { sums: self.0.iter().map(sum).collect() }
    }

    pub(super) fn answer(&self, theirs: &pb::CompareUsersRequest) -> pb::CompareUsersResponse {
        let own = self.request().sums;
        let mut differing = (0..BUCKETS).filter(|index| own.get(*index as usize) != theirs.sums.get(*index as usize));
        let buckets: Vec<u32> = differing.by_ref().take(NAMED_MAX).collect();
        let users = self.users_in(&buckets).map(|(name, digest)| (name.clone(), *digest)).collect();
        pb::CompareUsersResponse { buckets, users, more: differing.next().is_some() }
    }

    fn users_in<'a>(&'a self, buckets: &'a [u32]) -> impl Iterator<Item = (&'a String, &'a u64)> {
        buckets.iter().filter_map(|index| self.0.get(*index as usize)).flatten()
    }

    /// A sentence on the users that differ on the member that has sent this answer. None if all are equal.
    pub(super) fn difference(&self, member: &str, theirs: &pb::CompareUsersResponse) -> Option<String> {
        let own: BTreeMap<&String, &u64> = self.users_in(&theirs.buckets).collect();
        let names: BTreeSet<&String> = own.keys().copied().chain(theirs.users.keys()).collect();
        let mut differences = names.into_iter().filter_map(|name| match (own.get(name), theirs.users.get(name)) {
            (Some(own), Some(theirs)) if *own == theirs => None,
            (Some(_), Some(_)) => Some(format!("has another password, SID or groups for '{name}'")),
            (Some(_), None) => Some(format!("lacks '{name}'")),
            (None, _) => Some(format!("also has '{name}'")),
        });
        let first: Vec<String> = differences.by_ref().take(NAMED_MAX).collect();
        let more = if theirs.more || differences.next().is_some() { ", and differs in more users" } else { "" };
        (!first.is_empty()).then(|| format!("{member} {}{more}", first.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::{UserBuckets, Users};

    fn difference(own: &str, theirs: &str) -> Option<String> {
        let buckets = |text: &str| {
            let text = text.replace('1', &"1".repeat(32)).replace('2', &"2".repeat(32));
            UserBuckets::of(&Users::parse(&text).expect("users"))
        };
        let own = buckets(own);
        own.difference("n2", &buckets(theirs).answer(&own.request()))
    }

    #[test]
    fn users_that_differ_are_named() {
        assert_eq!(difference("ann:1\nbob:1", "BOB:1\nann:1"), None);
        assert_eq!(
            difference("ann:1\nbob:1\neve:1", "bob:2\ncy:1\neve:1").as_deref(),
            Some("n2 lacks 'ANN', has another password, SID or groups for 'BOB', also has 'CY'")
        );
        let many = difference("a:1\nb:1\nc:1\nd:1\ne:1\nf:1\ng:1", "").expect("a difference");
        assert!(many.ends_with("and differs in more users"), "{many}");
    }
}
