//! The page on which a user of the catalog changes their own password. It needs no role and no
//! logon, and shows nothing else.

use std::net::SocketAddr;

use maud::{Markup, html};
use rpc::proto::v1 as pb;
use tonic::Status;

use super::Site;
use super::form::Fields;
use super::frame::{document, hidden, success};
use super::record_form::{new_password_in, password_inputs};

pub(super) fn page(message: &Markup, user: &str) -> Markup {
    framed(&html! {
        (message)
        form.fields method="post" action="/password" {
            (hidden("random", &rand::random::<u64>().to_string()))
            label { span { "User" } input name="user" value=(user) autocomplete="username" autocapitalize="none" required autofocus; }
            label { span { "Present password" } input name="present" type="password" autocomplete="current-password" required; }
            (password_inputs("New password", true))
            button.main { "Change the password" }
        }
    })
}

fn framed(content: &Markup) -> Markup {
    document("Change your password", &html! { main.logon { h1 { "Change your password" } (content) } })
}

impl Site {
    /// Carries out the page's form, and returns the page that says so.
    pub(super) async fn change_own_password(&self, peer: SocketAddr, form: &Fields) -> Result<Markup, Status> {
        let [user, present, new] = [form.get("user"), form.get("present"), new_password_in(form)?].map(str::to_owned);
        let request = pb::ChangeOwnPasswordRequest { user, present, new, id: form.id };
        let pb::ChangeOwnPasswordResponse { lagging, repeated } = self.node().change_own_password(peer, &request).await?;
        if repeated {
            return Ok(framed(&success("This form was sent before, and the password was changed then.", &[])));
        }
        let mut caveats = Vec::new();
        if !lagging.is_empty() {
            caveats
                .push("One server has not confirmed the change yet, and may take the old password for a few seconds.".to_owned());
        }
        Ok(framed(&html! {
            (success("Your password is changed.", &caveats))
            p { "Computers that are connected stay connected. Give them the new password when they ask for it." }
        }))
    }
}
