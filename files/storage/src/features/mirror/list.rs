//! The format of a list of attributes: CSV in gzip, whose checksum shows that the list is whole.
//!
//! The first row names the format. Each other row has a path, the mode with the file's type, the
//! uid, the gid, the size and the second of the last write. Then follow the names of the
//! attributes, each with its value in Base64. The rows are in the order of their paths.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use csv::ByteRecord;
use data_encoding::BASE64;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use super::walk::Reached;
use crate::base::error::{Error, Result};
use crate::base::sys::FileType;
use crate::volume::metadata::unix::{ACCESS_ACL, DEFAULT_ACL};

const FORMAT: [&str; 2] = ["tenure attribute list", "1"];
/// The error for a list that is cut short, altered, or of a later format.
pub(super) const DAMAGED: Error = Error::InvalidParameter;
/// The attributes of the kernel's security modules, which a list leaves out. The node's user writes
/// the list and root applies it, so that user could otherwise give a program a capability.
const OF_KERNEL: [&str; 6] =
    ["security.capability", "security.selinux", "security.ima", "security.evm", "security.SMACK", "security.apparmor"];

/// True for the attributes that a list has. Samba's ACLs are below `security.`.
pub(super) fn is_carried(name: &OsStr) -> bool {
    let begins_with = |prefix: &str| name.as_bytes().starts_with(prefix.as_bytes());
    let is_security = begins_with("security.") && !OF_KERNEL.into_iter().any(begins_with);
    begins_with("user.") || name == ACCESS_ACL || name == DEFAULT_ACL || is_security
}

/// One file or folder.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) path: PathBuf,
    pub(super) mode: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
    size: u64,
    written: i64,
    pub(super) attributes: BTreeMap<OsString, Vec<u8>>,
}

impl Row {
    pub(super) fn new(entry: &Reached<'_>, attributes: BTreeMap<OsString, Vec<u8>>) -> Row {
        let facts = &entry.facts;
        Row {
            path: entry.path.to_owned(),
            mode: facts.stx_mode.into(),
            uid: facts.stx_uid,
            gid: facts.stx_gid,
            size: facts.stx_size,
            written: facts.stx_mtime.tv_sec,
            attributes,
        }
    }

    /// False if the entry at this row's path is no copy of the listed one. A mirror keeps neither
    /// the size and time of a folder, nor the owner of the top one.
    pub(super) fn describes(&self, entry: &Reached<'_>) -> bool {
        let (facts, kind) = (&entry.facts, FileType::from_raw_mode(self.mode));
        let has_owners = (self.uid, self.gid) == (facts.stx_uid, facts.stx_gid);
        let has_content = (self.size, self.written) == (facts.stx_size, facts.stx_mtime.tv_sec);
        kind == FileType::from_raw_mode(facts.stx_mode.into()) && (kind == FileType::Directory || has_owners && has_content)
    }

    fn decode(record: &ByteRecord) -> Option<Row> {
        fn number<T: std::str::FromStr>(field: Option<&[u8]>) -> Option<T> {
            str::from_utf8(field?).ok()?.parse().ok()
        }
        let mut fields = record.iter();
        let mut row = Row {
            path: OsStr::from_bytes(fields.next()?).into(),
            mode: number(fields.next())?,
            uid: number(fields.next())?,
            gid: number(fields.next())?,
            size: number(fields.next())?,
            written: number(fields.next())?,
            attributes: BTreeMap::new(),
        };
        while let Some(name) = fields.next() {
            row.attributes.insert(OsStr::from_bytes(name).to_owned(), BASE64.decode(fields.next()?).ok()?);
        }
        Some(row)
    }
}

/// Tells a failure of the storage from a damaged list. Only the storage's errors have an errno;
/// gzip reports a wrong checksum as an I/O error without one.
fn error_of(error: csv::Error) -> Error {
    if let csv::ErrorKind::Io(error) = error.into_kind()
        && error.raw_os_error().is_some()
    {
        return error.into();
    }
    DAMAGED
}

pub(super) struct Writer(csv::Writer<GzEncoder<File>>);

impl Writer {
    pub(super) fn new(file: File) -> Result<Writer> {
        let mut rows = csv::WriterBuilder::new().flexible(true).from_writer(GzEncoder::new(file, Compression::default()));
        rows.write_record(FORMAT).map_err(error_of)?;
        Ok(Writer(rows))
    }

    pub(super) fn push(&mut self, row: &Row) -> Result<()> {
        let mut record = ByteRecord::new();
        record.push_field(row.path.as_os_str().as_bytes());
        for number in
            [row.mode.to_string(), row.uid.to_string(), row.gid.to_string(), row.size.to_string(), row.written.to_string()]
        {
            record.push_field(number.as_bytes());
        }
        for (name, value) in &row.attributes {
            record.push_field(name.as_bytes());
            record.push_field(BASE64.encode(value).as_bytes());
        }
        self.0.write_byte_record(&record).map_err(error_of)
    }

    pub(super) fn finish(self) -> Result<File> {
        Ok(self.0.into_inner().map_err(csv::IntoInnerError::into_error)?.finish()?)
    }
}

pub(super) struct Reader(csv::Reader<GzDecoder<File>>);

impl Reader {
    pub(super) fn new(file: File) -> Result<Reader> {
        let mut rows = csv::ReaderBuilder::new().flexible(true).from_reader(GzDecoder::new(file));
        let is_known = rows.byte_headers().map_err(error_of)?.iter().eq(FORMAT.map(str::as_bytes));
        if is_known { Ok(Reader(rows)) } else { Err(DAMAGED) }
    }

    /// None at the end of a whole list.
    pub(super) fn next_row(&mut self) -> Result<Option<Row>> {
        let mut record = ByteRecord::new();
        if !self.0.read_byte_record(&mut record).map_err(error_of)? {
            return Ok(None);
        }
        Row::decode(&record).ok_or(DAMAGED).map(Some)
    }
}
