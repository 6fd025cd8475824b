//! The endpoint mapper, which tells clients the port of the witness (C706, appendices L and O).

use identity::ndr::{Handle, Reader, Writer};

use super::association::NDR;
use super::{Interface, uuid};

/// The operation ept_map.
pub(super) const MAP: u16 = 3;
const NOT_REGISTERED: u32 = 0x16c9_a0d6;
/// Identifiers of the floors of a tower.
const UUID: u8 = 0x0d;
const CONNECTION_ORIENTED: u8 = 0x0b;
const TCP: u8 = 0x07;
const IP: u8 = 0x09;

pub(super) fn map(port: u16, arguments: &mut Reader<'_>) -> Option<Writer> {
    if arguments.pointer()? {
        let _object = arguments.bytes(16)?;
    }
    let (_pointer, _room, length) = (arguments.u32()?, arguments.u32()?, arguments.u32()?);
    // The first floor names the interface.
    let wanted = arguments.bytes(length as usize)?.get(5..21)?;
    let (_search, towers_max) = (arguments.handle()?, arguments.u32()?);
    let towers = |count| Writer(Handle::default().to_vec()).u32(count).u32(towers_max).u32(0).u32(count);
    if wanted != Interface::Witness.uuid() || towers_max == 0 {
        return Some(towers(0).u32(NOT_REGISTERED));
    }
    let syntax = |id: [u8; 16], major| [&[UUID][..], &id, &[major, 0]].concat();
    // Both sides of each floor. The client keeps the address that it has asked.
    let sides: [&[u8]; 10] = [
        &syntax(Interface::Witness.uuid(), 1),
        &[1, 0],
        &syntax(uuid(NDR), 2),
        &[0, 0],
        &[CONNECTION_ORIENTED],
        &[0, 0],
        &[TCP],
        &port.to_be_bytes(),
        &[IP],
        &[0; 4],
    ];
    let Writer(tower) =
        sides.iter().fold(Writer::default().short(sides.len() / 2), |tower, side| tower.short(side.len()).bytes(side));
    Some(towers(1).pointer().count(tower.len()).count(tower.len()).bytes(&tower).u32(0))
}
