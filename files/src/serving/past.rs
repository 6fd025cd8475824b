//! Searches and restores the former versions of a share's files, for operators.

use std::sync::Arc;

use rpc::proto::v1 as pb;
use tenure_boxed::boxed;

use super::Shares;
use crate::base::Error;
use crate::base::words::BadSearch;
use crate::operations::past::{Cursor, NotRestored, RestoreOrder, Search, StoredVersion, restore};
use crate::share::Share;

impl Shares {
    /// One page of the versions at or below a `path` in a share, with backslashes between its
    /// names.
    #[boxed]
    pub async fn search_versions(
        &self,
        share: &Arc<Share>,
        path: &str,
        request: &pb::SearchVersionsRequest,
    ) -> Result<storage::Result<pb::SearchVersionsResponse>, BadSearch> {
        let search = Search::new(share, &self.settings, path, &request.text)?;
        Ok(search.page(Cursor::parse(&request.after)?).await.map(|page| page.describe(&share.config())))
    }

    /// Copies a version of the file or folder at such a `path` back.
    #[boxed]
    pub async fn restore(
        &self,
        share: &Arc<Share>,
        path: &str,
        order: RestoreOrder<'_>,
    ) -> Result<pb::RestoreFileResponse, NotRestored> {
        if path.is_empty() {
            return Err(NotRestored::WholeShare);
        }
        let service = self.service().ok_or(Error::Unavailable)?;
        // The operator names no place to copy from, and so can restore only what the search shows.
        let search = Search::new(share, &self.settings, path, "").map_err(|_| NotRestored::NoVersion)?.exactly();
        let version = find(&search, order.version, path).await?;
        restore(share, service, &version, order).await
    }
}

/// The version with an id. An empty id takes the newest, and prefers one with exactly this `path`.
async fn find(search: &Search, id: &str, path: &str) -> Result<StoredVersion, NotRestored> {
    let rank = |version: &StoredVersion| (version.is_spelled(path), version.last_seen());
    let mut newest: Option<StoredVersion> = None;
    let mut problem = None;
    let mut next = Some(Cursor::default());
    while let Some(cursor) = next {
        let mut page = search.page(cursor).await?;
        for version in page.versions {
            if version.id().eq_ignore_ascii_case(id) {
                return Ok(version);
            }
            if id.is_empty() && newest.as_ref().is_none_or(|newest| rank(&version) > rank(newest)) {
                newest = Some(version);
            }
        }
        problem = problem.or(page.problems.pop());
        next = page.next;
    }
    problem.map_or(newest.ok_or(NotRestored::NoVersion), |problem| Err(NotRestored::Unsearched(problem)))
}
