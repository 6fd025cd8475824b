//! Carries the result of a form, and what was typed into it, to the next GET of its page.
//!
//! A browser's Back and reload cannot show the answer to a POST again. So the gate redirects, and
//! the address has all that the page needs, because another node may get the next request.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use maud::{Markup, PreEscaped};
use serde::{Deserialize, Serialize};

use super::changes::{CANCEL, CONSENT};
use super::form::Fields;
use super::logons::Logon;
use super::record_form::{HAD_PASSWORD, PASSWORD_FIELDS, is_untouched};

/// The field of the query.
pub(super) const FIELD: &str = "kept";
/// By default, nginx refuses an answer whose headers take more than 4 KiB.
const ADDRESS_BYTES_MAX: usize = 3000;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Kept {
    /// The message in HTML. The signature shows that a node has made it.
    message: String,
    /// Empty if the form was carried out.
    typed: BTreeMap<String, String>,
}

/// The fields that a page needs to show a form again. They have no password and no token.
pub(super) fn typed_in(form: &Fields) -> BTreeMap<String, String> {
    let is_left_out = |name: &str| PASSWORD_FIELDS.contains(&name) || ["token", "random", CONSENT].contains(&name);
    let needed = form.iter().filter(|(name, _)| !is_left_out(name) && !is_untouched(form, name));
    let mut typed: BTreeMap<_, _> = needed.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if !form.get(PASSWORD_FIELDS[0]).is_empty() {
        typed.insert(HAD_PASSWORD.to_owned(), "1".to_owned());
    }
    typed
}

impl Kept {
    /// `refused` is the form, unless it was carried out.
    pub(super) fn new(message: &Markup, refused: Option<&Fields>) -> Kept {
        Kept { message: message.0.clone(), typed: refused.map(typed_in).unwrap_or_default() }
    }

    /// Keeps a form that the node has not looked at. It counts as cancelled, so that a colleague's
    /// change is still a conflict when it is sent again.
    pub(super) fn of_unchecked(message: &Markup, form: &Fields) -> Kept {
        let mut kept = Kept::new(message, Some(form));
        kept.typed.insert(CANCEL.to_owned(), "1".to_owned());
        kept
    }

    /// The address of a page with this in its query. None if that would be too long.
    pub(super) fn address(&self, logon: &Logon, page: &str) -> Option<String> {
        let text = BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("JSON takes any strings"));
        let separator = if page.contains('?') { '&' } else { '?' };
        let address = format!("{page}{separator}{FIELD}={text}.{}", logon.signature_of(&text));
        (address.len() <= ADDRESS_BYTES_MAX).then_some(address)
    }

    /// None unless a node has made the value for this logon. Anybody can send a link.
    pub(super) fn read(logon: &Logon, value: &str) -> Option<Kept> {
        let (text, _) = value.split_once('.').filter(|(text, signature)| logon.has_signed(text, signature))?;
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(text).ok()?).ok()
    }

    /// The message, and the form if it was not carried out.
    pub(super) fn into_parts(self) -> (Markup, Option<Fields>) {
        let refused = if self.typed.is_empty() { None } else { Some(Fields::of(self.typed)) };
        (PreEscaped(self.message), refused)
    }
}
