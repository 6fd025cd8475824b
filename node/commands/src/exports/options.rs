//! Turns the options of one client of an export into those of a share's network.

use files::{ExportOptions, NfsSecurity, UnknownOption};

/// The rights that a file gives one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rights {
    pub(super) options: ExportOptions,
    /// The weakest flavor that the client may use.
    pub(super) security: NfsSecurity,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error(transparent)]
    Option(#[from] UnknownOption),
    #[error("the option sec names no flavor that the nodes have: write sec=sys, krb5, krb5i or krb5p")]
    Flavor,
    #[error("Linux refuses the option {0}: write it in lower case")]
    Case(String),
}

/// The options that may differ between the flavors of one client.
#[derive(Debug, Clone, Copy)]
struct Limits {
    is_read_only: bool,
    squashes_root: bool,
    squashes_all: bool,
}

impl Limits {
    /// A share has one rule for all flavors, so each limit of any flavor holds.
    fn and(self, other: Limits) -> Limits {
        Limits {
            is_read_only: self.is_read_only || other.is_read_only,
            squashes_root: self.squashes_root || other.squashes_root,
            squashes_all: self.squashes_all || other.squashes_all,
        }
    }
}

impl Rights {
    pub(super) fn of(words: &[String]) -> Result<Rights, Fault> {
        // These are the defaults of exports(5). A share's own default is `rw`.
        let mut limits = Limits { is_read_only: true, squashes_root: true, squashes_all: false };
        let mut others = vec!["secure"];
        let mut of_earlier_flavors = Vec::new();
        let mut flavors: Option<Vec<NfsSecurity>> = None;
        for word in words {
            match word.split_once('=').unwrap_or((word, "")) {
                ("ro" | "rw", "") => limits.is_read_only = word == "ro",
                ("root_squash" | "no_root_squash", "") => limits.squashes_root = word == "root_squash",
                ("all_squash" | "no_all_squash", "") => limits.squashes_all = word == "all_squash",
                ("sec", names) => {
                    of_earlier_flavors.extend(flavors.is_some().then_some(limits));
                    let known = names.split(':').filter_map(|name| if name == "unix" { "sys" } else { name }.parse().ok());
                    flavors.get_or_insert_default().extend(known.collect::<Vec<NfsSecurity>>());
                }
                ("mp" | "mountpoint", _) => {}
                (name, _) if name.contains(char::is_uppercase) => return Err(Fault::Case(word.clone())),
                _ => others.push(word),
            }
        }
        let limits = of_earlier_flavors.into_iter().fold(limits, Limits::and);
        others.extend(limits.is_read_only.then_some("ro"));
        others.extend((!limits.squashes_root).then_some("no_root_squash"));
        others.extend(limits.squashes_all.then_some("all_squash"));
        let security = flavors.map_or(Some(NfsSecurity::Sys), |flavors| flavors.into_iter().min()).ok_or(Fault::Flavor)?;
        Ok(Rights { options: ExportOptions::try_parse(&others.join(","))?, security })
    }

    pub(super) fn may_allow_more_than(self, other: Rights) -> bool {
        self.options.may_allow_more_than(other.options) || self.security < other.security
    }
}

/// The notes for the options that a client would miss.
pub(super) fn notes_on_lost_options(words: &[String]) -> impl Iterator<Item = String> {
    words.iter().filter_map(|word| {
        let consequence = match word.split('=').next()? {
            "crossmnt" | "nohide" => "with NFS 3, an export below this one needs a mount of its own",
            "mp" | "mountpoint" => "the nodes do not check that the folder is a mount point",
            "subtree_check" => "a file handle works wherever its file lies in the share",
            "no_acl" => "the ACLs of the host always bind",
            "insecure_locks" | "no_auth_nlm" => "a lock always needs a right to its file",
            "security_label" => "clients see no SELinux labels",
            _ => return None,
        };
        Some(format!("{word}: {consequence}"))
    })
}

pub(super) fn is_root_of_nfs_4(words: &[String]) -> bool {
    words.iter().any(|word| word == "fsid=0" || word == "fsid=root")
}
