//! Searches the events that all nodes have stored in a share's volume.

use std::cmp::Reverse;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use regex::Regex;
use rpc::proto::v1 as pb;
use tenure_boxed::boxed;

use crate::base::Cost;
use crate::base::event_queue::{AuditEvent, GAP};
use crate::base::words::{BadSearch, Words, in_any_case, pattern_of};
use crate::serving::{Shares, is_at_or_below};
use crate::share::Share;

const PAGE_EVENTS_MAX: usize = 5000;
const FILES_AT_ONCE: usize = 4;
/// The actions that change a file. A refused request can have others.
const CHANGES: [&str; 8] = ["create", "write", "rename", "link", "permissions", "delete", "undelete", "restore"];
const OF_REFUSALS: [&str; 9] = ["connect", "open", "read", "list", "watch", "query", "set", "lock", "other"];

/// The conditions of one search.
#[derive(Clone)]
struct Filter {
    /// The name of the share, and the number of names in the path of its top.
    share: (String, usize),
    times: std::ops::Range<u64>,
    actions: Vec<String>,
    user: Option<Regex>,
    /// The path in the volume, and the pattern for it and all below it. None stands for the root.
    path: Option<(String, Regex)>,
    words: Words,
    page_size: usize,
}

/// The result of some files.
#[derive(Default)]
struct Findings {
    /// The newest is first.
    events: Vec<pb::AuditEvent>,
    more: bool,
    missing_changes: u64,
    missing_failures: u64,
}

fn user_pattern(typed: &str) -> String {
    let typed = typed.strip_prefix("uid ").unwrap_or(typed);
    if typed.parse::<u32>().is_ok() {
        return format!(r"^{typed}$|(?:^|\()uid {typed}\)?$");
    }
    // The events have a domain's short name, which usually begins its long one.
    let short = typed.split_once('@').map(|(name, domain)| format!("{}\\{name}", domain.split('.').next().unwrap_or(domain)));
    format!(r"(?:^|\\)(?:{}|{})(?: \(uid [0-9]+\))?$", pattern_of(typed), pattern_of(short.as_deref().unwrap_or(typed)))
}

fn actions_in(typed: &str) -> Result<Vec<String>, BadSearch> {
    let actions: Vec<String> = typed.split([',', ';', ' ']).filter(|action| !action.is_empty()).map(str::to_lowercase).collect();
    match actions.iter().find(|action| ![&CHANGES[..], &OF_REFUSALS].concat().contains(&action.as_str())) {
        Some(unknown) => Err(BadSearch(format!("'{unknown}' is no action: write {}", CHANGES.join(", ")))),
        None => Ok(actions),
    }
}

impl Filter {
    fn new(share: &Share, path: &str, request: &pb::SearchAuditRequest, expired_before: u64) -> Result<Filter, BadSearch> {
        let config = share.config();
        let names: Vec<&str> = config.fixed_top().iter().map(String::as_str).chain(path.split_terminator('\\')).collect();
        let below = format!(r"^{}(?:$|\\|:)", names.iter().map(|name| pattern_of(name)).collect::<Vec<_>>().join(r"\\"));
        let user = request.user.trim();
        let before = if request.before_micros == 0 { u64::MAX } else { request.before_micros };
        Ok(Filter {
            share: (config.name.clone(), config.fixed_top().len()),
            times: request.since_micros.max(expired_before)..before,
            actions: actions_in(&request.action)?,
            user: if user.is_empty() { None } else { Some(in_any_case(&user_pattern(user))?) },
            path: if names.is_empty() { None } else { Some((names.join("\\"), in_any_case(&below)?)) },
            words: Words::of(&request.text)?,
            page_size: if request.page_size == 0 { PAGE_EVENTS_MAX } else { PAGE_EVENTS_MAX.min(request.page_size as usize) },
        })
    }

    fn matches(&self, event: &AuditEvent<&str>) -> bool {
        let is_wanted = |own: &str| {
            let is_at = |(path, below): &(String, Regex)| {
                // The rename or the restore of a folder also affects each file below it, so such
                // an event matches the paths of those files.
                below.is_match(own) || matches!(event.action, "rename" | "restore") && is_at_or_below(own, path)
            };
            self.path.as_ref().is_none_or(is_at) && self.words.are_in(own)
        };
        self.times.contains(&event.micros)
            && (self.actions.is_empty() || self.actions.iter().any(|action| action == event.action))
            && self.user.as_ref().is_none_or(|user| user.is_match(event.user))
            && (is_wanted(event.path) || !event.to.is_empty() && is_wanted(event.to))
    }

    /// A path of the volume as `share/folder/file`. One outside the share begins with `..`.
    fn shown(&self, path: &str) -> String {
        let (share, depth) = &self.share;
        let top = self.path.as_ref().map(|(path, _)| path.split('\\').take(*depth).collect::<Vec<_>>().join("\\"));
        let is_inside = is_at_or_below(&top.unwrap_or_default(), path);
        let names = path.split_terminator('\\').skip(if is_inside { *depth } else { 0 });
        let above = std::iter::repeat_n("..", if is_inside { 0 } else { *depth });
        [share.as_str()].into_iter().chain(above).chain(names).collect::<Vec<_>>().join("/")
    }

    /// Searches the lines of one file. A damaged line is left from a write that has failed.
    fn search(&self, lines: &[u8]) -> Findings {
        let mut findings = Findings::default();
        let text = std::str::from_utf8(lines).map_or_else(|_| String::from_utf8_lossy(lines), Into::into);
        let mut matching = Vec::new();
        for event in text.split('\n').filter_map(AuditEvent::parse) {
            if event.action == GAP || self.matches(&event) {
                matching.push(event);
            }
        }
        matching.sort_by_key(|event| Reverse(event.micros));
        matching.dedup_by_key(|event| event.micros);
        for gap in matching.extract_if(.., |event| event.action == GAP) {
            self.note_gap(&gap, &mut findings);
        }
        findings.more = matching.len() > self.page_size;
        let for_operators = |event: &AuditEvent<&str>| pb::AuditEvent {
            unix_micros: event.micros,
            action: event.action.to_owned(),
            result: event.result.to_owned(),
            user: event.user.to_owned(),
            address: event.address.to_owned(),
            node: event.node.to_owned(),
            share: event.share.to_owned(),
            path: self.shown(event.path),
            to: if event.to.is_empty() { String::new() } else { self.shown(event.to) },
        };
        findings.events = matching.iter().take(self.page_size).map(for_operators).collect();
        findings
    }

    fn note_gap(&self, gap: &AuditEvent<&str>, findings: &mut Findings) {
        let numbers: Vec<u64> = gap.result.split(' ').filter_map(|number| number.parse().ok()).collect();
        if let [changes, failures, length] = numbers[..]
            && gap.micros >= self.times.start
            && gap.micros.saturating_sub(length) < self.times.end
        {
            findings.missing_changes += changes;
            findings.missing_failures += failures;
        }
    }
}

impl Findings {
    fn add(&mut self, other: Findings, page_size: usize) {
        self.events.extend(other.events);
        self.more |= Shares::cut_to_page(&mut self.events, page_size) || other.more;
        self.missing_changes += other.missing_changes;
        self.missing_failures += other.missing_failures;
    }
}

impl Shares {
    /// Keeps the newest events, and all of the last microsecond among those. True if it has removed
    /// older ones.
    pub fn cut_to_page(events: &mut Vec<pb::AuditEvent>, page_size: usize) -> bool {
        events.sort_by(|one, other| (other.unix_micros, &one.node, &one.share).cmp(&(one.unix_micros, &other.node, &other.share)));
        // An event is there twice after a kill, and while its file is being finished.
        events.dedup_by(|one, other| (one.unix_micros, &one.node, &one.share) == (other.unix_micros, &other.node, &other.share));
        let Some(oldest) = events.get(page_size.saturating_sub(1)).map(|event| event.unix_micros) else { return false };
        let count = events.len();
        events.retain(|event| event.unix_micros >= oldest);
        events.len() < count
    }

    /// One page of the events at or below a `path` in a share, with backslashes between its names.
    #[boxed]
    pub async fn search_audit(
        &self,
        share: &Arc<Share>,
        path: &str,
        request: &pb::SearchAuditRequest,
    ) -> Result<pb::SearchAuditResponse, BadSearch> {
        let config = share.config();
        let filter = Filter::new(share, path, request, self.events_expired_before(config.volume))?;
        let mut problems = Vec::new();
        let unreadable = |error| format!("a part of the audit log of share '{}' cannot be read: {error}", config.name);

        let volume = share.volume.clone();
        let mut files = share.run(Cost::Long, move || volume.event_files()).await.unwrap_or_else(|error| {
            problems.push(unreadable(error));
            Vec::new()
        });
        files.retain(|file| file.last() >= filter.times.start && file.first < filter.times.end);
        files.sort_by_key(|file| Reverse(file.last()));
        let lasts: Vec<u64> = files.iter().map(storage::EventFile::last).collect();

        let search = |file| {
            let volume = share.volume.clone();
            // Threads that share a regex compete for its cache, so each thread gets its own filter.
            let filter = filter.clone();
            share.run(Cost::Long, move || Ok(filter.search(&volume.read_events(file)?)))
        };
        let mut searched = stream::iter(files).map(search).buffered(FILES_AT_ONCE);
        let mut all = Findings::default();
        for last in lasts {
            if all.more && all.events.last().is_some_and(|oldest| last < oldest.unix_micros) {
                break;
            }
            match searched.next().await {
                Some(Ok(findings)) => all.add(findings, filter.page_size),
                Some(Err(error)) => problems.push(unreadable(error)),
                None => break,
            }
        }

        problems.dedup();
        for node in self.nodes_with_unstored_events(config.volume) {
            problems.push(format!("{node} cannot store its last events of share '{}' yet: see the share's warning", config.name));
        }
        if all.missing_changes > 0 {
            let count = all.missing_changes;
            problems.push(format!(
                "share '{}' lacks {count} or more changes in this time, for which its storage was too slow or full",
                config.name
            ));
        }
        if all.missing_failures > 0 {
            problems
                .push(format!("share '{}' has not kept {} of its failed requests in this time", config.name, all.missing_failures));
        }
        Ok(pb::SearchAuditResponse { events: all.events, more: all.more, problems })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_found_by_each_name_and_by_no_part_of_one() {
        let finds = |typed: &str, stored: &str| in_any_case(&user_pattern(typed)).unwrap().is_match(stored);
        for (typed, stored) in [
            ("ANN", "ann"),
            ("ann", r"EXAMPLE\Ann"),
            (r"example\ann", r"EXAMPLE\Ann"),
            ("ann@example.net", r"EXAMPLE\Ann"),
            ("ann", "ann (uid 1001)"),
            ("1001", "ann (uid 1001)"),
            ("uid 1001", "uid 1001"),
        ] {
            assert!(finds(typed, stored), "{typed} {stored}");
        }
        for (typed, stored) in [("ann", "joann"), ("ann", "anna"), ("100", "uid 1001"), (r"other\ann", r"EXAMPLE\ann")] {
            assert!(!finds(typed, stored), "{typed} {stored}");
        }
    }
}
