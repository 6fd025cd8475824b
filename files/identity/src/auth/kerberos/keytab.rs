//! Keytabs in the format that MIT Kerberos, Heimdal, Samba and `ktpass` write.

use bytes::Buf;

use super::asn1::principal;
use super::crypto::Key;

const MAGIC: [u8; 2] = [5, 2];

/// One key of one principal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeytabEntry {
    /// As `cifs/nas.example.net@EXAMPLE.NET`.
    pub(crate) principal: String,
    pub(crate) version: u32,
    pub(crate) key: Key,
}

/// The AES keys of a keytab. There is at least one.
pub(crate) fn read_keytab(bytes: &[u8]) -> Result<Vec<KeytabEntry>, &'static str> {
    let mut rest = bytes.strip_prefix(&MAGIC).ok_or("it is not a keytab; copy it as a binary file, and try it with klist -k")?;
    let mut entries = Vec::new();
    while let Some(length) = rest.try_get_i32().ok().filter(|length| *length != 0) {
        let record = rest.split_off(..length.unsigned_abs() as usize);
        // A negative length marks an entry that was removed.
        record
            .and_then(|record| if length < 0 { Some(()) } else { read_entry(record, &mut entries) })
            .ok_or("it is cut off or damaged")?;
    }
    if entries.is_empty() {
        Err("it has no AES key; set msDS-SupportedEncryptionTypes of the account to 24, and export it again")
    } else {
        Ok(entries)
    }
}

/// One entry as a file has it, for a principal with these parts and this realm.
pub(crate) fn keytab_entry((parts, realm): (&[&str], &str), version: u32, (kind, key): (u16, &[u8])) -> Vec<u8> {
    let short = |count: usize| u16::try_from(count).unwrap_or(u16::MAX).to_be_bytes();
    let mut record = short(parts.len()).to_vec();
    for text in [realm].iter().chain(parts) {
        record.extend(short(text.len()).iter().chain(text.as_bytes()));
    }
    // The name is of the type NT-PRINCIPAL, and the entry has no time.
    record.extend([0, 0, 0, 1, 0, 0, 0, 0, version.to_le_bytes()[0]]);
    record.extend([&kind.to_be_bytes()[..], &short(key.len()), key, &version.to_be_bytes()].concat());
    [&[0, 0][..], &short(record.len()), &record].concat()
}

fn read_entry(mut record: &[u8], entries: &mut Vec<KeytabEntry>) -> Option<()> {
    let count = record.try_get_u16().ok()?;
    let realm = counted(&mut record)?;
    let parts = (0..count).map(|_| counted(&mut record)).collect::<Option<Vec<_>>>()?;
    let _name_type_and_time = record.try_get_u64().ok()?;
    let (short_version, kind) = (record.try_get_u8().ok()?, record.try_get_u16().ok()?);
    let key = Key::new(kind.into(), counted(&mut record)?);
    let version = record.try_get_u32().ok().filter(|version| *version != 0).unwrap_or(short_version.into());
    let principal = principal(parts.into_iter(), realm)?;
    entries.extend(key.map(|key| KeytabEntry { principal, version, key }));
    Some(())
}

fn counted<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = bytes.try_get_u16().ok()?;
    bytes.split_off(..usize::from(length))
}
