//! The domain in `tenure status`, `tenure doctor` and `tenure domain status`.

use rpc::proto::v1 as pb;
use rpc::proto::v1::AccountState;
use serde::Serialize;

use crate::output::{Report, printable, roughly, table};

/// The computer account as the leader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DomainReport {
    pub realm: String,
    /// As `NAS$`. Absent if the cluster has only a keytab.
    pub account: Option<String>,
    /// When the cluster has last set the password, in seconds since 1970.
    pub password_changed: Option<u64>,
    /// The controller that has answered the last check.
    pub controller: Option<String>,
    /// `accepted`, `refused`, `unreachable`, `change fails` or `not checked`.
    pub state: &'static str,
    pub problem: Option<String>,
    /// The problem in a few words.
    #[serde(skip)]
    pub headline: Option<&'static str>,
}

impl DomainReport {
    /// None if the cluster is in no domain.
    pub fn of(described: pb::DescribeDomainResponse) -> Option<DomainReport> {
        let (state, headline) = match described.state() {
            AccountState::Unspecified => ("not checked", None),
            AccountState::Accepted => ("accepted", None),
            AccountState::Refused => ("refused", Some("the domain does not accept the computer account")),
            AccountState::Unreachable => ("unreachable", Some("no domain controller answers")),
            AccountState::ChangeFails => ("change fails", Some("the password of the computer account cannot be changed")),
        };
        let pb::DescribeDomainResponse { realm, account, password_changed, controller, problem, .. } = described;
        let [realm, account, controller, problem] =
            [realm, account, controller, printable(&problem)].map(|text| Some(text).filter(|text| !text.is_empty()));
        let password_changed = Some(password_changed).filter(|time| *time != 0);
        Some(DomainReport { realm: realm?, account, password_changed, controller, state, problem, headline })
    }
}

impl Report for DomainReport {
    fn for_people(&self) -> String {
        let age = |time| format!("{} ago", roughly(std::time::Duration::from_secs(identity::domain::now().saturating_sub(time))));
        let rows = [
            ("realm", Some(self.realm.clone())),
            ("account", Some(self.account.clone().unwrap_or_else(|| "none: the cluster has only a keytab".to_owned()))),
            ("password changed", self.password_changed.map(age)),
            ("controller", self.controller.clone()),
            ("state", Some(self.state.to_owned())),
        ];
        let text = table(&["KEY", "VALUE"], rows.into_iter().filter_map(|(key, value)| Some(vec![key.to_owned(), value?])));
        self.problem.iter().fold(text, |text, problem| format!("{text}\n\n{problem}"))
    }
}
