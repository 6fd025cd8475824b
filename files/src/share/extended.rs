//! Extended attributes (MS-FSCC 2.4.16, MS-FSA 2.1.5.15.6, 2.1.5.12.11).

mod kept;

use storage::samba::ClientAttribute;
use storage::{EA_BYTES_MAX, Extra, Handle};

use crate::base::FullEa;
use crate::base::terms::ea_format::encode_attributes;

/// The attributes that SMB clients see. An empty value means a deletion to them.
pub(crate) fn of(handle: &Handle) -> storage::Result<Vec<FullEa>> {
    Ok(with_empty(handle)?.into_iter().filter(|attribute| !attribute.value.is_empty()).collect())
}

/// All attributes of a file. Only NFS clients set empty ones.
pub(crate) fn with_empty(handle: &Handle) -> storage::Result<Vec<FullEa>> {
    Ok(joined(&handle.extra(Extra::ExtendedAttributes)?, &handle.host_attributes()?))
}

/// The attributes that the nodes keep, and then the host's that have other names.
fn joined(bytes: &[u8], of_host: &[ClientAttribute]) -> Vec<FullEa> {
    let own = kept::decode(bytes);
    let others = of_host.iter().filter(|(name, _)| own.iter().all(|own| own.name != *name));
    let others: Vec<FullEa> = others.cloned().map(|(name, value)| FullEa { flags: 0, name, value }).collect();
    own.into_iter().chain(others).collect()
}

/// Edits all attributes of a file. Each that the host has stays there, and `encode` gets the rest.
fn change(
    handle: &Handle,
    encode: fn(&[FullEa]) -> Option<Vec<u8>>,
    edit: impl FnOnce(&mut Vec<FullEa>) -> storage::Result<()>,
) -> storage::Result<()> {
    handle.change_extra(Extra::ExtendedAttributes, |bytes| {
        let before = handle.host_attributes()?;
        let mut all = joined(&bytes, &before);
        // The host can put a file over the limit, and clients then have to be able to remove some.
        let bytes_max = encode_attributes(&all, usize::MAX).0.len().max(EA_BYTES_MAX);
        edit(&mut all)?;
        if !encode_attributes(&all, bytes_max).1 {
            return Err(storage::Error::AttributesTooLarge);
        }
        let of_host = all.extract_if(.., |attribute| before.iter().any(|(name, _)| *name == attribute.name));
        let after: Vec<ClientAttribute> = of_host.map(|attribute| (attribute.name, attribute.value)).collect();
        let bytes = encode(&all).ok_or(storage::Error::AttributesTooLarge)?;
        handle.replace_host_attributes(&before, &after).map(|()| bytes)
    })
}

/// Keeps copies of the host's attributes. An attribute that a client has set since the move stays.
pub(crate) fn copy_from_host(handle: &Handle, attributes: Vec<ClientAttribute>) -> storage::Result<()> {
    handle.change_extra(Extra::ExtendedAttributes, |bytes| {
        let known = kept::decode(&bytes);
        let is_new = |new: &ClientAttribute| !known.iter().any(|known| known.name.eq_ignore_ascii_case(&new.0));
        let new: Vec<ClientAttribute> = attributes.into_iter().filter(is_new).collect();
        kept::encode(&joined(&bytes, &new)).ok_or(storage::Error::AttributesTooLarge)
    })
}

/// Sets or removes the attribute with exactly this name, as setxattr(2) does. With `must_exist` it fails unless the attribute's presence is that.
pub(crate) fn set_exactly(handle: &Handle, name: Vec<u8>, value: Option<Vec<u8>>, must_exist: Option<bool>) -> storage::Result<()> {
    if !(1..=u8::MAX.into()).contains(&name.len()) {
        return Err(storage::Error::InvalidName);
    } else if value.as_ref().is_some_and(|value| value.len() > u16::MAX.into()) {
        return Err(storage::Error::AttributesTooLarge);
    }
    // A record that is nearly full would drop the case of the names.
    let encode = |all: &[FullEa]| kept::encode(all).filter(|bytes| kept::decode(bytes) == all);
    change(handle, encode, |all| {
        match (all.extract_if(.., |other| other.name == name).count() > 0, must_exist) {
            (true, Some(false)) => return Err(storage::Error::Exists),
            (false, Some(true)) => return Err(storage::Error::NotFound),
            (true | false, _) => all.extend(value.map(|value| FullEa { flags: 0, name, value })),
        }
        Ok(())
    })
}

/// Sets attributes beside those that are there; one without a value goes. Names that differ in case only are the same, and the first stays, as with
/// Samba. One that is all in capitals may have lost its case: it gets that of the new one.
pub(crate) fn set(handle: &Handle, attributes: Vec<FullEa>) -> storage::Result<()> {
    change(handle, kept::encode, |all| {
        for mut attribute in attributes {
            if let Some(at) = all.iter().position(|other| other.name.eq_ignore_ascii_case(&attribute.name)) {
                let FullEa { name, .. } = all.remove(at);
                if name.iter().any(u8::is_ascii_lowercase) {
                    attribute.name = name;
                }
            }
            if !attribute.value.is_empty() {
                all.push(attribute);
            }
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use hex_literal::hex;
    use storage::{Attributes, Kind, SmbPath, Volume};

    use super::*;
    use crate::base::terms::EXTRA_BYTES_MAX;

    fn attribute(name: &str, value: &str) -> FullEa {
        FullEa { flags: 0, name: name.into(), value: value.into() }
    }

    /// The file lasts as long as the folder.
    fn new_file() -> (tempfile::TempDir, Handle) {
        let host = tempfile::tempdir().expect("a directory for the test");
        let volume = Volume::open(host.path(), lease::VolumeId::new(1)).expect("a volume");
        let path = SmbPath::parse("f").expect("a path");
        (host, volume.create_new(&path, Kind::File, Attributes::default()).expect("a new file"))
    }

    #[test]
    fn an_attribute_replaces_its_like_and_goes_without_a_value() {
        let (_host, file) = new_file();
        set(&file, vec![attribute("A", "1"), attribute("B", "2")]).expect("set");
        set(&file, vec![attribute("A", "3"), attribute("C", "")]).expect("set");
        assert_eq!(of(&file).expect("read"), [attribute("B", "2"), attribute("A", "3")]);
        set(&file, vec![attribute("A", ""), attribute("B", "")]).expect("set");
        assert_eq!(of(&file).expect("read"), []);
        assert_eq!(file.stat().expect("a stat").ea_bytes, 0);
    }

    #[test]
    fn names_keep_their_case_and_are_found_in_any() {
        let (_host, file) = new_file();
        set(&file, vec![attribute("user.Colour", "red"), attribute("b", "2")]).expect("set");
        assert_eq!(of(&file).expect("read"), [attribute("user.Colour", "red"), attribute("b", "2")]);
        set(&file, vec![attribute("USER.COLOUR", "blue"), attribute("B", "")]).expect("set");
        assert_eq!(of(&file).expect("read"), [attribute("user.Colour", "blue")]);
        // As they were stored before names kept their case.
        let (old, _) = encode_attributes(&[attribute("USER.COLOUR", "red"), attribute("B", "2")], EXTRA_BYTES_MAX);
        file.set_extra(Extra::ExtendedAttributes, &old).expect("kept");
        assert_eq!(of(&file).expect("read"), [attribute("USER.COLOUR", "red"), attribute("B", "2")]);
        set(&file, vec![attribute("user.colour", "red")]).expect("set");
        assert_eq!(of(&file).expect("read"), [attribute("B", "2"), attribute("user.colour", "red")]);
    }

    #[test]
    fn what_two_set_at_once_is_there() {
        const COUNT: usize = 60;
        let (_host, file) = new_file();
        let add = |prefix: &str| {
            let own = file.volume().open_existing(&file.path()).expect("opened");
            for number in 0..COUNT {
                set(&own, vec![attribute(&format!("{prefix}{number}"), "1")]).expect("set");
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| add("A"));
            add("B");
        });
        assert_eq!(of(&file).expect("read").len(), 2 * COUNT);
    }

    /// The form in which older versions read and write it must stay what it is.
    #[test]
    fn older_nodes_see_names_in_capitals() {
        let attributes = [attribute("user.Colour", "red"), attribute("B", "2")];
        let bytes = kept::encode(&attributes).expect("short");
        let first = hex!("1c000000 00 0b 0300 555345522e434f4c4f5552 00 726564 cf07 000000");
        assert_eq!(bytes, [&first[..], &hex!("00000000 00 01 0100 42 00 32")].concat());
        assert_eq!(kept::decode(&bytes), attributes);
        let seen = crate::base::terms::ea_format::decode_attributes(&bytes);
        assert_eq!(seen, Ok(vec![attribute("USER.COLOUR", "red"), attribute("B", "2")]));
    }

    #[test]
    fn what_had_room_before_has_room_now() {
        let full = attribute("colour", &"x".repeat(EA_BYTES_MAX - 15));
        let bytes = kept::encode(std::slice::from_ref(&full)).expect("it fits without its case");
        assert_eq!(kept::decode(&bytes), [FullEa { name: b"COLOUR".to_vec(), ..full.clone() }]);
        let longer = FullEa { value: [full.value, vec![0]].concat(), ..full };
        assert_eq!(kept::encode(&[longer]), None);
    }
}
