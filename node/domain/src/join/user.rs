//! The user who joins, by any of the names that Windows accepts.

use identity::domain::controller::{Principal, WRONG_KEY};

use super::Administrator;

/// `kinit` prints one of these before it has tried the password.
const NO_SUCH_USER: &str = "not found in Kerberos database";
const NO_SUCH_REALM: &str = "Cannot find KDC";
/// Further texts of `kinit`, each with its meaning.
const CAUSES: [(&str, &str); 5] = [
    (WRONG_KEY[0], "the password is wrong"),
    (WRONG_KEY[1], "the password is wrong"),
    ("credentials have been revoked", "the account is disabled or locked out"),
    ("Password has expired", "the password has expired"),
    ("Cannot read password", "the password has expired"),
];

#[derive(Debug)]
pub(super) struct User {
    pub(super) shown: String,
    /// The principals that the name may mean, the likeliest first.
    readings: Vec<Principal>,
}

impl User {
    /// `realm` and `short_name` are the names of the domain that the cluster joins.
    pub(super) fn read(text: &str, realm: &str, short_name: &str) -> User {
        let text = text.trim();
        let with_suffix = || text.rsplit_once('@').map(|(name, suffix)| (suffix, name));
        let (domain, name) = text.split_once('\\').or_else(with_suffix).unwrap_or(("", text));
        let (domain, name) = (domain.to_uppercase(), name.trim_start_matches('\\'));
        let principal = |domain: &str, is_enterprise| Principal { name: format!("{name}@{domain}"), is_enterprise };
        if ["", realm, &short_name.to_uppercase()].contains(&&*domain) {
            return User { shown: format!("{name}@{realm}"), readings: vec![principal(realm, false)] };
        }
        // The DNS name before a backslash is a realm. As a logon name it could mean another user.
        let is_realm = text.contains('\\') && domain.contains('.');
        let readings = [(!is_realm).then(|| principal(&domain, true)), domain.contains('.').then(|| principal(&domain, false))];
        User { shown: text.to_owned(), readings: readings.into_iter().flatten().collect() }
    }
}

impl Administrator {
    /// Tries the password once, on one account.
    pub async fn log_on(&self, password: &str) -> Result<(), String> {
        let failed = |cause: &str| format!("{} cannot log on at {}: {cause}", self.principal(), self.controller.host());
        for principal in &self.user.readings {
            match self.controller.log_on_as(principal, password).await {
                Ok(()) => return Ok(()),
                Err(why) if why.starts_with("kinit") && (why.contains(NO_SUCH_USER) || why.contains(NO_SUCH_REALM)) => {}
                Err(why) => {
                    return Err(failed(CAUSES.iter().find(|(said, _)| why.contains(said)).map_or(&why, |(_, cause)| cause)));
                }
            }
        }
        Err(failed("the domain has no such user. For a user of a trusted domain, write its DNS name, as in admin@other.example"))
    }
}

#[cfg(test)]
mod tests {
    use super::User;

    #[test]
    fn a_name_of_another_domain_never_means_a_namesake_of_the_own() {
        let own = &[("admin@EXAMPLE.NET", false)][..];
        for (text, expected) in [
            (" admin ", own),
            (r"example\admin", own),
            (r"EXAMPLE\\admin", own),
            ("admin@example.net", own),
            ("admin@mail.net", &[("admin@MAIL.NET", true), ("admin@MAIL.NET", false)]),
            (r"OTHER\admin", &[("admin@OTHER", true)]),
            (r"other.net\admin", &[("admin@OTHER.NET", false)]),
        ] {
            let user = User::read(text, "EXAMPLE.NET", "EXAMPLE");
            let readings: Vec<_> = user.readings.iter().map(|principal| (&*principal.name, principal.is_enterprise)).collect();
            assert_eq!(readings, expected, "{text}");
        }
    }
}
