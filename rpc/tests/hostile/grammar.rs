//! Messages out of bytes, for every call that the protocol files declare: what is added there is tried without a word here.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use fuzz_input::Dice;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

/// Messages in messages.
const DEPTH_MAX: usize = 8;
/// Bytes of one message, about.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// A call that there is.
#[derive(Debug, Clone)]
pub(crate) struct Method {
    /// As HTTP names it.
    pub(crate) path: String,
    input: String,
    /// Whether its requests are a stream.
    pub(crate) streams: bool,
}

/// The messages and calls of all protocol files.
#[derive(Debug)]
pub(crate) struct Grammar {
    messages: BTreeMap<String, DescriptorProto>,
    pub(crate) methods: Vec<Method>,
}

/// That of this version.
pub(crate) fn grammar() -> &'static Grammar {
    static GRAMMAR: OnceLock<Grammar> = OnceLock::new();
    GRAMMAR.get_or_init(|| {
        let files = FileDescriptorSet::decode(rpc::proto::DESCRIPTORS).expect("the descriptors are a message").file;
        let mut grammar = Grammar { messages: BTreeMap::new(), methods: Vec::new() };
        for file in files {
            let package = format!(".{}", file.package());
            // The node's program implements the services of these files, and `cluster-tests/tests/processes/bad_input` tries those.
            let is_of_this_crate = ![
                "budget.proto",
                "catalog.proto",
                "certificate.proto",
                "console.proto",
                "domain.proto",
                "fence.proto",
                "help_desk.proto",
                "plan.proto",
                "rate.proto",
                "traffic.proto",
                "management.proto",
            ]
            .iter()
            .any(|name| file.name().ends_with(name));
            for service in file.service.iter().filter(|service| is_of_this_crate && service.name() != "PeerService") {
                grammar.methods.extend(service.method.iter().map(|method| Method {
                    path: format!("/{}.{}/{}", file.package(), service.name(), method.name()),
                    input: method.input_type().to_owned(),
                    streams: method.client_streaming(),
                }));
            }
            file.message_type.into_iter().for_each(|message| grammar.add(&package, message));
        }
        grammar
    })
}

impl Grammar {
    fn add(&mut self, inside: &str, message: DescriptorProto) {
        let name = format!("{inside}.{}", message.name());
        message.nested_type.iter().for_each(|nested| self.add(&name, nested.clone()));
        self.messages.insert(name, message);
    }

    /// A request for this call, mostly one that makes sense.
    pub(crate) fn request(&self, method: &Method, dice: &mut Dice<'_>, sequence: &mut u64) -> Vec<u8> {
        let mut out = Vec::new();
        self.message(&method.input, (dice, sequence), 0, &mut out);
        if dice.seldom() && !out.is_empty() {
            let at = usize::from(u16::from_le_bytes(dice.number())) % out.len();
            out[at] = dice.byte();
        }
        out
    }

    fn message(&self, name: &str, (dice, sequence): (&mut Dice<'_>, &mut u64), depth: usize, out: &mut Vec<u8>) {
        let Some(message) = self.messages.get(name).filter(|_| depth < DEPTH_MAX && out.len() < MESSAGE_BYTES_MAX) else { return };
        // Of what excludes one another there is mostly one.
        let alternatives = message.field.iter().filter(|field| is_alternative(field)).count();
        let chosen = usize::from(dice.byte()).checked_rem(alternatives).unwrap_or_default();
        let mut alternative = 0;
        for field in &message.field {
            let there = if is_alternative(field) {
                alternative += 1;
                alternative - 1 == chosen
            } else {
                !field.proto3_optional() || dice.flip()
            };
            if there == dice.seldom() {
                continue;
            }
            let count = match (field.label(), dice.byte()) {
                (Label::Repeated, 255) => 200,
                (Label::Repeated, byte) => usize::from(byte % 3),
                (Label::Optional | Label::Required, _) => 1,
            };
            for _ in 0..count {
                self.field(field, (dice, sequence), depth, out);
            }
        }
    }

    fn field(&self, field: &FieldDescriptorProto, (dice, sequence): (&mut Dice<'_>, &mut u64), depth: usize, out: &mut Vec<u8>) {
        let number = u32::try_from(field.number()).expect("fields have positive numbers");
        match field.r#type() {
            Type::Message | Type::Group => {
                let mut inner = Vec::new();
                self.message(field.type_name(), (dice, sequence), depth + 1, &mut inner);
                put_bytes(number, &inner, out);
            }
            Type::String => put_bytes(number, dice.one(&["name", "u1", "", "a:b", "127.0.0.1:1", "\u{e4}"]).as_bytes(), out),
            Type::Bytes if dice.seldom() => {
                let length = usize::from(dice.byte());
                put_bytes(number, dice.bytes(length), out);
            }
            Type::Bytes => put_bytes(number, &u128::from(dice.below(4)).to_be_bytes(), out),
            Type::Fixed64 | Type::Sfixed64 | Type::Double => {
                encode_key(number, WireType::SixtyFourBit, out);
                out.extend(dice.number::<8>());
            }
            Type::Fixed32 | Type::Sfixed32 | Type::Float => {
                encode_key(number, WireType::ThirtyTwoBit, out);
                out.extend(dice.number::<4>());
            }
            Type::Int32 | Type::Int64 | Type::Uint32 | Type::Uint64 | Type::Sint32 | Type::Sint64 | Type::Bool | Type::Enum => {
                encode_key(number, WireType::Varint, out);
                encode_varint(value(field.name(), dice, sequence), out);
            }
        }
    }
}

fn is_alternative(field: &FieldDescriptorProto) -> bool {
    field.oneof_index.is_some() && !field.proto3_optional()
}

fn put_bytes(number: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend(bytes);
}

/// A number that makes sense for a field of this name, but for now and then.
fn value(name: &str, dice: &mut Dice<'_>, sequence: &mut u64) -> u64 {
    match name {
        _ if dice.seldom() => dice.edge(),
        "sequence" => {
            *sequence += 1;
            *sequence
        }
        "server" => 1 + u64::from(dice.below(2)),
        "incarnation" => 1,
        "floor" | "notices_seen" => 0,
        "access" => dice.one(&[0x1F_01FF, 0x1, 0x3, 0x80]),
        "share" | "share_mode" => 7,
        _ if name.ends_with("_ms") => 60_000,
        _ => dice.below(8).into(),
    }
}
