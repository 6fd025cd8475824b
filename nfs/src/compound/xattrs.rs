//! GETXATTR, SETXATTR, LISTXATTRS and REMOVEXATTR (RFC 8276, 8.4).

use files::{Caller, Error, FileError};

use super::Compound;
use crate::decode::OnXattr;
use crate::entries::stale;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The cookie, the count and the flag of a list of names.
const LIST_BYTES: usize = 16;
/// The errors that have a result of their own when a client sets an attribute.
const REFUSALS: [(FileError, Status); 3] = [
    (FileError::NotFound, Status::NOXATTR),
    (FileError::AttributesTooLarge, Status::XATTR2BIG),
    (FileError::InvalidName, Status::INVAL),
];

impl Compound {
    pub(super) async fn on_xattr(&mut self, caller: &mut Caller<'_>, operation: OnXattr) -> Result<()> {
        let inode = self.inode(caller).await?;
        match operation {
            OnXattr::Get(name) => {
                let all = inode.xattrs(caller).await.map_err(stale)?;
                self.out.bytes(&all.iter().find(|own| own.name == name).ok_or(Status::NOXATTR)?.value);
            }
            OnXattr::List { cookie, bytes_max } => {
                let mut names: Vec<Vec<u8>> = inode.xattrs(caller).await.map_err(stale)?.into_iter().map(|own| own.name).collect();
                names.sort_unstable();
                let rest = usize::try_from(cookie).ok().and_then(|given| names.get(given..)).ok_or(Status::BAD_COOKIE)?;
                let mut bytes = LIST_BYTES;
                let fits = |name: &&Vec<u8>| {
                    bytes += 4 + name.len().next_multiple_of(4);
                    bytes <= bytes_max as usize
                };
                let count = rest.iter().take_while(fits).count();
                Status::TOOSMALL.when(count == 0 && !rest.is_empty())?;
                self.out.u64(cookie + count as u64).count(count);
                rest[..count].iter().fold(&mut self.out, |out, name| out.bytes(name)).flag(count == rest.len());
            }
            OnXattr::Set { name, value, must_exist } => {
                let set = inode.set_xattr(caller, (name.to_vec(), value.map(|value| value.to_vec())), must_exist).await;
                let refusal =
                    |error| REFUSALS.into_iter().find(|(known, _)| Error::File(*known) == error).map(|(_, status)| status);
                set.map_err(|error| refusal(error).unwrap_or_else(|| error.into()))?;
                self.tell_change(true);
            }
        }
        Ok(())
    }
}
