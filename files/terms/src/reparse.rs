//! The tags of the reparse points that stand for special files of the host (MS-FSCC 2.1.2.1).

/// IO_REPARSE_TAG_SYMLINK
pub const TAG_SYMLINK: u32 = 0xA000_000C;
/// IO_REPARSE_TAG_MOUNT_POINT
pub const TAG_JUNCTION: u32 = 0xA000_0003;
/// IO_REPARSE_TAG_NFS, for pipes, sockets and devices.
pub const TAG_NFS: u32 = 0x8000_0014;
