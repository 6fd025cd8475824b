//! Values of another kind than their key has, where they can mean only one thing: a number in quotes, `"yes"`, a list written as one text.

use std::borrow::Cow;

use toml::de::{DeArray, DeTable, DeValue};
use toml::{Spanned, Value};

use super::read::retain;
use super::truth;

/// Gives every value the kind that its key has, where it is clear what was meant; what is not is left for the error that names it. An empty text
/// says nothing, as if its key were not there.
pub(super) fn settle(table: &mut DeTable<'_>, known: &toml::Table) {
    retain(table, |key, value| {
        let Some(expected) = known.get(key.get_ref().as_ref()) else { return true };
        if matches!(value.get_ref(), DeValue::String(text) if text.is_empty()) {
            return false;
        }
        let span = value.span();
        if key.get_ref() == "members" {
            if let Some(members) = members(value) {
                *value.get_mut() = DeValue::Table(members);
            }
            return true;
        }
        match (expected, value.get_mut()) {
            (Value::Table(known), DeValue::Table(table)) => settle(table, known),
            (Value::Array(items), DeValue::Array(written)) => {
                let Some(known) = items.first().and_then(Value::as_table) else { return true };
                written
                    .iter_mut()
                    .filter_map(|item| if let DeValue::Table(table) = item.get_mut() { Some(table) } else { None })
                    .for_each(|table| settle(table, known));
            }
            // One share, written as [share].
            (Value::Array(items), written @ DeValue::Table(_)) if items.first().is_some_and(Value::is_table) => {
                let mut table = std::mem::replace(written, DeValue::Boolean(false));
                if let (DeValue::Table(table), Some(known)) = (&mut table, items.first().and_then(Value::as_table)) {
                    settle(table, known);
                }
                *written = DeValue::Array(DeArray::from_iter([Spanned::new(span, table)]));
            }
            (expected, written) => {
                if let Some(meant) = meant(expected, written, &span) {
                    *written = meant;
                }
            }
        }
        true
    });
}

/// Converts a single value to the type that its key expects, if it can mean only one thing.
fn meant<'text>(expected: &Value, written: &DeValue<'text>, span: &std::ops::Range<usize>) -> Option<DeValue<'text>> {
    match (expected, written) {
        (Value::String(_), DeValue::Integer(number)) if number.radix() == 10 => {
            Some(DeValue::String(number.as_str().to_owned().into()))
        }
        (Value::String(_), DeValue::Float(number)) => Some(DeValue::String(number.as_str().to_owned().into())),
        (Value::Boolean(_), DeValue::String(text)) => truth(text).ok().map(DeValue::Boolean),
        (Value::Boolean(_), DeValue::Integer(number)) => truth(number.as_str()).ok().map(DeValue::Boolean),
        (Value::Integer(_), DeValue::String(Cow::Borrowed(text))) => {
            let number = DeValue::parse(text.trim()).ok()?.into_inner();
            number.is_integer().then_some(number)
        }
        // Addresses, one behind the other.
        (Value::Array(examples), DeValue::String(text)) => {
            // Those of the pool have spaces in them.
            let spaced = examples.first().and_then(Value::as_str).is_some_and(|example| example.contains(' '));
            let items: Vec<&str> = if spaced {
                text.split([',', ';', '\n']).filter(|item| !item.trim().is_empty()).collect()
            } else {
                listed(text).collect()
            };
            let items = items.into_iter().map(|item| Spanned::new(span.clone(), DeValue::String(item.to_owned().into())));
            Some(DeValue::Array(items.collect()))
        }
        _ => None,
    }
}

/// Members that are written as elsewhere, `n1=host:port,n2=host:port`, in one text or a list of them.
fn members<'text>(written: &Spanned<DeValue<'text>>) -> Option<DeTable<'text>> {
    let texts: Vec<&str> = if let DeValue::Array(items) = written.get_ref() {
        items.iter().map(|item| item.get_ref().as_str()).collect::<Option<_>>()?
    } else {
        listed(written.get_ref().as_str()?).collect()
    };
    let text = |text: &str| Cow::Owned(text.trim().to_owned());
    let member = |member: &str| {
        let (node, address) = member.split_once('=')?;
        Some((Spanned::new(written.span(), text(node)), Spanned::new(written.span(), DeValue::String(text(address)))))
    };
    let members: Vec<_> = texts.into_iter().map(member).collect::<Option<_>>()?;
    // One of two that have the same name would be lost.
    let names: std::collections::BTreeSet<&str> = members.iter().map(|(name, _)| name.get_ref().as_ref()).collect();
    (names.len() == members.len()).then(|| members.into_iter().collect())
}

fn listed(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ';', ' ', '\n', '\t']).filter(|item| !item.is_empty())
}
