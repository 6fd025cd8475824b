//! DCE/RPC (C706, MS-RPCE): shares, sessions, open files and names for SIDs over named pipes, and the witness over TCP.

mod association;
mod console;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod lsa;
mod management;
mod mapper;
mod pdu;
mod pipe;
mod srvsvc;
mod tcp;
#[cfg(test)]
mod tests;
mod witness;
mod workstation;

pub(crate) use self::console::Client;
pub(crate) use self::pipe::{Pipe, Pipes};
pub(crate) use self::tcp::{MAPPER_PORT, serve};
pub(crate) use self::witness::Witness;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Interface {
    Srvsvc,
    Wkssvc,
    Lsa,
    Dssetup,
    Mapper,
    Management,
    Witness,
}

impl Interface {
    fn uuid(self) -> [u8; 16] {
        uuid(match self {
            Interface::Srvsvc => 0x4b32_4fc8_1670_01d3_1278_5a47_bf6e_e188,
            Interface::Wkssvc => 0x6bff_d098_a112_3610_9833_46c3_f87e_345a,
            Interface::Lsa => 0x1234_5778_1234_abcd_ef00_0123_4567_89ab,
            Interface::Dssetup => 0x3919_286a_b10c_11d0_9ba8_00c0_4fd9_2ef5,
            Interface::Mapper => 0xe1af_8308_5d1f_11c9_91a4_0800_2b14_a0fa,
            Interface::Management => 0xafa8_bd80_7d8a_11c9_bef4_0800_2b10_2989,
            Interface::Witness => 0xccd8_c074_d0e5_4a40_92b4_d074_faa6_ba28,
        })
    }
}

/// A UUID as it is sent: its first three parts are little-endian.
fn uuid(written: u128) -> [u8; 16] {
    let mut bytes = written.to_be_bytes();
    for part in [0..4, 4..6, 6..8] {
        bytes[part].reverse();
    }
    bytes
}

/// Why a call was not carried out, with the status of its fault PDU.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    AccessDenied = 5,
    BadArguments = 0x6f7,
    UnknownHandle = 0x1c00_001a,
    UnknownOperation = 0x1c01_0002,
    UnknownInterface = 0x1c01_0003,
}

type Answer = Result<identity::ndr::Writer, Fault>;

/// The results of calls (MS-ERREF 2.2).
mod win32 {
    pub(super) const SUCCESS: u32 = 0;
    pub(super) const ACCESS_DENIED: u32 = 5;
    pub(super) const INVALID_PARAMETER: u32 = 87;
    pub(super) const INSUFFICIENT_BUFFER: u32 = 122;
    pub(super) const INVALID_LEVEL: u32 = 124;
    pub(super) const MORE_DATA: u32 = 234;
    pub(super) const NOT_FOUND: u32 = 1168;
    pub(super) const REVISION_MISMATCH: u32 = 1306;
    pub(super) const NO_SYSTEM_RESOURCES: u32 = 1450;
    pub(super) const TIMEOUT: u32 = 1460;
    pub(super) const UNKNOWN_AUTHN_SERVICE: u32 = 1747;
    pub(super) const USER_NOT_FOUND: u32 = 2221;
    pub(super) const NET_NAME_NOT_FOUND: u32 = 2310;
    pub(super) const DEVICE_NOT_SHARED: u32 = 2311;
    pub(super) const CLIENT_NAME_NOT_FOUND: u32 = 2312;
    pub(super) const FILE_ID_NOT_FOUND: u32 = 2314;
    pub(super) const INVALID_STATE: u32 = 5023;
}
