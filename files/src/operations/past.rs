//! The former versions of a share's files, for operators (docs/restore.md).
//!
//! `search` finds them in the recycle bins and the snapshots. `restore` copies one back through the
//! operations that clients use, and `rights` keeps that from giving anybody a right unnoticed.

mod restore;
mod rights;
mod search;

use std::sync::Arc;

use identity::sid::ADMINISTRATORS;
use identity::unix::UnixId;
use identity::{Sid, Token};
use policy::{BINS, Recycling, ShareSpec, UnixRules};
use storage::{Kind, Name, SmbPath, Stat};

pub(crate) use self::restore::restore;
pub use self::restore::{NotRestored, RestoreOrder};
pub(crate) use self::search::{Cursor, Search};
use crate::base::registration::Registration;
use crate::share::{Share, View};

/// A former state of a file or folder.
#[derive(Debug, Clone)]
pub(crate) struct StoredVersion {
    /// The time of its snapshot. None in a present bin.
    pub(crate) snapshot: Option<i64>,
    /// Its path in the volume, as that was at the time of the snapshot.
    stored: SmbPath,
    /// The path that it had before a deletion.
    original: SmbPath,
    bin: Option<Name>,
    /// The kind is None for a special file.
    kind: Option<Kind>,
    stat: Stat,
    /// The entry that has its original path today.
    present: Option<Stat>,
}

/// The position of a folder of bins in a path. `shares` are all on the volume.
fn bins_in(names: &[Name], shares: &[Arc<ShareSpec>]) -> Option<usize> {
    let is_of_bins = |name: &Name| name.same(BINS) || name.as_str().strip_prefix(BINS).is_some_and(|rest| rest.starts_with(" ("));
    (0..names.len()).find(|depth| is_of_bins(&names[*depth]) && shares.iter().any(|share| share.may_have_top(&names[..*depth])))
}

/// The user as whom the node reads versions and writes their copies.
fn node_token() -> Token {
    let administrators = Sid::decode(&ADMINISTRATORS).expect("the constant is a SID");
    Token::of_user(administrators, &[]).with_ids(&[UnixId::User(0), UnixId::Group(0)])
}

impl Share {
    /// The whole volume, in a view in which no list and no permission binds [`node_token`]. A share
    /// with `read_only` stays so. The view's `top` decides only which bin a replaced file goes to.
    fn for_node(self: &Arc<Self>, top: Vec<Name>) -> Arc<Share> {
        let own = self.config();
        let mut spec = ShareSpec::from(own.config.clone());
        spec.config.early_answers = false;
        spec.permissions = own.permissions;
        spec.recycle =
            own.recycle.as_ref().map(|bins| Recycling { retention: bins.retention, except: Vec::new(), is_required: true });
        spec.unix = UnixRules { lists_only: own.unix.lists_only, show_dot_files: own.unix.show_dot_files, ..UnixRules::default() };
        Arc::new(self.beside(Arc::new(Registration::new(spec)), View::of_handles(top)))
    }
}
