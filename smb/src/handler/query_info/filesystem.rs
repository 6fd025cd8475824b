//! What is known of a share's file system (MS-SMB2 3.3.5.20.2, MS-FSA 2.1.5.13).

use files::{Caller, Open, Share, Space, Stat};

use super::Information;
use crate::ntstatus::status;
use crate::wire::info::FileSystemClass;
use crate::wire::info::filesystem::{
    Attribute, Device, DeviceCharacteristics, FileSystemAttributes, FullSize, ObjectId, SectorSize, Size, Volume,
};
use crate::wire::{FileTime, NtStatus};

/// Bytes of what counts as a sector.
pub(in crate::handler) const SECTOR_BYTES: u32 = 512;
/// A physical sector is no larger than a memory page (MS-FSA 2.1.1.1). SQL Server refuses a volume
/// with more, and CephFS counts in units of 4 MiB.
const PHYSICAL_SECTOR_BYTES_MAX: u32 = 4096;
/// What the file system says that it is. Clients ask nothing of one that they do not know, and this one does what they ask of NTFS.
const FILE_SYSTEM: &str = "NTFS";
/// How long a part of a name can be (MS-FSCC 2.1.5), in characters.
const COMPONENT_CHARACTERS_MAX: u32 = 255;
/// Three times room that is not limited, and what quotas say where there are none (MS-FSCC 2.5.2).
const CONTROL: [i64; 6] = [0, 0, 0, -1, -1, 0];
/// The label and the name are counted with the alignment behind them.
const VOLUME_AT_LEAST: usize = 24;
const ATTRIBUTE_AT_LEAST: usize = 16;

/// Answers one class of information.
pub(super) async fn query(caller: &mut Caller<'_>, open: &Open, class: u8, serial: u64) -> Result<Information, NtStatus> {
    let class = FileSystemClass::from_code(class).ok_or(NtStatus::INVALID_INFO_CLASS)?;
    let is_about_room = matches!(class, FileSystemClass::Size | FileSystemClass::FullSize);
    let (space, root) =
        if is_about_room { open.space(caller).await } else { open.share.volume_facts(caller).await }.map_err(status)?;
    of_class(open, class, serial, space, &root)
}

fn of_class(open: &Open, class: FileSystemClass, serial: u64, space: Space, root: &Stat) -> Result<Information, NtStatus> {
    let (share, mut bytes) = (&*open.share, Vec::new());
    let out = &mut bytes;
    let mut at_least = None;
    match class {
        FileSystemClass::Volume => {
            volume(share, serial, root).encode(out);
            at_least = Some(VOLUME_AT_LEAST.min(out.len()));
        }
        FileSystemClass::Size => size(space).encode(out),
        FileSystemClass::FullSize => full_size(space).encode(out),
        FileSystemClass::Device => {
            let mut characteristics = DeviceCharacteristics::IS_MOUNTED;
            characteristics.set(DeviceCharacteristics::READ_ONLY_DEVICE, share.config().read_only);
            Device { device_type: Device::DISK, characteristics }.encode(out);
        }
        FileSystemClass::Attribute => {
            attribute(share, open.has_posix_extensions()).encode(out);
            at_least = Some(ATTRIBUTE_AT_LEAST.min(out.len()));
        }
        FileSystemClass::Control => CONTROL.iter().for_each(|field| out.extend(field.to_le_bytes())),
        FileSystemClass::ObjectId => {
            let mut id = ObjectId::default();
            if let Some(place) = id.object_id.first_chunk_mut() {
                *place = serial.to_le_bytes();
            }
            id.encode(out);
        }
        FileSystemClass::SectorSize => sector_size(space.unit_bytes).encode(out),
        FileSystemClass::Label => return Err(NtStatus::INVALID_INFO_CLASS),
    }
    Ok(Information { at_least: at_least.unwrap_or(bytes.len()), bytes })
}

fn volume(share: &Share, serial: u64, root: &Stat) -> Volume {
    let number = serial.to_le_bytes();
    Volume {
        creation_time: FileTime::from_system(root.created),
        serial_number: number.first_chunk().map_or(0, |low| u32::from_le_bytes(*low)),
        supports_objects: true,
        label: share.config().name.clone(),
    }
}

fn sectors_per_unit(space: Space) -> u32 {
    u32::try_from(space.unit_bytes / u64::from(SECTOR_BYTES)).unwrap_or(u32::MAX).max(1)
}

fn size(space: Space) -> Size {
    Size {
        total_units: space.total_units,
        available_units: space.available_units,
        sectors_per_unit: sectors_per_unit(space),
        bytes_per_sector: SECTOR_BYTES,
    }
}

fn full_size(space: Space) -> FullSize {
    FullSize {
        total_units: space.total_units,
        caller_available_units: space.available_units,
        // As Samba: what the host keeps back for its administrator is free to no client.
        actual_available_units: space.available_units,
        sectors_per_unit: sectors_per_unit(space),
        bytes_per_sector: SECTOR_BYTES,
    }
}

fn attribute(share: &Share, is_posix: bool) -> Attribute {
    let mut attributes = FileSystemAttributes::CASE_PRESERVED_NAMES
        | FileSystemAttributes::CASE_SENSITIVE_SEARCH
        | FileSystemAttributes::UNICODE_ON_DISK
        | FileSystemAttributes::PERSISTENT_ACLS
        | FileSystemAttributes::NAMED_STREAMS
        | FileSystemAttributes::SUPPORTS_SPARSE_FILES
        | FileSystemAttributes::SUPPORTS_HARD_LINKS
        | FileSystemAttributes::SUPPORTS_EXTENDED_ATTRIBUTES
        | FileSystemAttributes::SUPPORTS_OBJECT_IDS;
    attributes.set(FileSystemAttributes::SUPPORTS_REPARSE_POINTS, share.shows_specials(is_posix));
    attributes.set(FileSystemAttributes::READ_ONLY_VOLUME, share.config().read_only);
    Attribute { attributes, maximum_component_length: COMPONENT_CHARACTERS_MAX, name: FILE_SYSTEM.to_owned() }
}

fn sector_size(unit_bytes: u64) -> SectorSize {
    let unit = u32::try_from(unit_bytes).unwrap_or(u32::MAX).clamp(SECTOR_BYTES, PHYSICAL_SECTOR_BYTES_MAX);
    SectorSize {
        logical_bytes: SECTOR_BYTES,
        atomic_bytes: unit,
        performance_bytes: unit,
        effective_bytes: unit,
        // The device and the partition are aligned.
        flags: 3,
        sector_alignment: 0,
        partition_alignment: 0,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_physical_sector_has_at_most_a_page() {
        assert_eq!([1, 1024, 4096, 4 << 20].map(|unit| super::sector_size(unit).atomic_bytes), [512, 1024, 4096, 4096]);
    }
}
