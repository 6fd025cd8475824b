//! The named streams of a Mac's server: Finder info of a fixed length, resource forks, and empty streams that count as none.

use bytes::Bytes;
use storage::Handle;
use tenure_boxed::boxed;

use super::{Open, WriteAt};
use crate::base::{AccessMask, Cost, Error, FileError, Name, Result, Stat};
use crate::operations::Caller;
use crate::share::Share;

pub(super) const INFO_STREAM: &str = "AFP_AfpInfo";
pub(super) const FORK_STREAM: &str = "AFP_Resource";
/// The stream `AFP_AfpInfo`: its length, the signature, version and backup time that it begins with, and where it has the Finder info.
pub(super) const INFO_BYTES: usize = 60;
const INFO_HEADER: [u8; 16] = *b"AFP\0\0\0\x01\0\0\0\0\0\x80\0\0\0";
pub(super) const FINDER_INFO: std::ops::Range<usize> = 16..48;

/// A stream that follows a Mac's rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AppleStream {
    /// `AFP_AfpInfo`.
    Info,
    /// `AFP_Resource`. It goes only by being emptied.
    Fork,
    /// Any other stream, for a client that hides empty streams.
    Other,
}

impl AppleStream {
    pub(crate) fn of(share: &Share, hides_empty: bool, name: &Name) -> Option<AppleStream> {
        let named =
            [(INFO_STREAM, AppleStream::Info), (FORK_STREAM, AppleStream::Fork)].into_iter().find(|(own, _)| name.same(own));
        named.map(|(_, kind)| kind).or(hides_empty.then_some(AppleStream::Other)).filter(|_| share.config().mac_streams)
    }

    /// True if a stream with this size on the disk does not exist for the client.
    /// A client that hides empty streams cannot read Finder info of a wrong length either.
    pub(crate) fn is_absent(self, hides_empty: bool, size: u64) -> bool {
        size == 0 || hides_empty && self == AppleStream::Info && size != INFO_BYTES as u64
    }
}

fn blank_info() -> [u8; INFO_BYTES] {
    std::array::from_fn(|at| INFO_HEADER.get(at).copied().unwrap_or_default())
}

impl Open {
    pub(super) fn apple_stream(&self, hides_empty: bool) -> Option<AppleStream> {
        AppleStream::of(&self.share, hides_empty, &self.handle.stream_name()?)
    }

    pub(super) fn is_finder_info(&self) -> bool {
        self.apple_stream(false) == Some(AppleStream::Info)
    }

    /// True if this is a stream that does not exist for the client at this size.
    pub(crate) fn counts_as_absent(&self, hides_empty: bool, size: u64) -> bool {
        self.apple_stream(hides_empty).is_some_and(|kind| kind.is_absent(hides_empty, size))
    }

    /// The attributes as the client sees them. Empty Finder info has its full length.
    pub(crate) fn shown_stat(&self, stat: Stat) -> Stat {
        if stat.size == 0 && self.is_finder_info() { Stat { size: INFO_BYTES as u64, ..stat } } else { stat }
    }

    /// Reads Finder info. A Mac's server reads it from the start, for any offset up to its end.
    #[boxed]
    pub(super) async fn read_info(&self, caller: &mut Caller<'_>, offset: u64, length: usize) -> Result<Vec<u8>> {
        let (stored, _) = self.read_data(caller, 0, INFO_BYTES + 1, Vec::new).await?;
        let is_absent = AppleStream::Info.is_absent(caller.request.needs.hides_empty_streams, stored.len() as u64);
        if !is_absent && stored.len() != INFO_BYTES {
            return Ok(self.read_data(caller, offset, length, Vec::new).await?.0);
        }
        let mut info = if is_absent { blank_info().into() } else { stored };
        // A program that reads until the end of the stream must not get it twice.
        let is_past_end = offset > INFO_BYTES as u64 || offset == INFO_BYTES as u64 && length > 1;
        info.truncate(if is_past_end { 0 } else { length });
        Ok(info)
    }

    /// Replaces the Finder info. A short write sets the rest to zeroes, and Finder info of only zeroes removes the stream.
    pub(super) async fn write_info(&self, caller: &mut Caller<'_>, at: WriteAt, data: &[u8]) -> Result<()> {
        if !data.starts_with(b"AFP") || at != WriteAt::Offset(0) && data.len() < INFO_BYTES {
            return Err(FileError::InvalidParameter.into());
        }
        let mut info = blank_info();
        info.iter_mut().zip(data).for_each(|(place, byte)| *place = *byte);
        if info[FINDER_INFO].iter().all(|byte| *byte == 0) {
            return self.resize(caller, 0, Handle::set_len).await;
        }
        self.write_data(caller, WriteAt::Offset(0), Bytes::copy_from_slice(&info), false).await?;
        // Another program may have left a longer stream.
        if self.run(caller, Cost::Short, Handle::size).await? > INFO_BYTES as u64 {
            self.resize(caller, INFO_BYTES as u64, Handle::set_len).await?;
        }
        Ok(())
    }

    /// Answers a request to give Finder info another length, which changes nothing.
    pub(super) fn keep_info_length(&self, bytes: u64) -> Result<()> {
        self.require(AccessMask::WRITE_DATA)?;
        if bytes > INFO_BYTES as u64 { Err(Error::StreamTooLong) } else { Ok(()) }
    }
}
