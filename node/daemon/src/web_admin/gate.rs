//! Checks each request's origin and logon, and passes the request to its action and its page.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, HOST, LOCATION, ORIGIN, REFERRER_POLICY, REFRESH, SET_COOKIE,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use maud::{Markup, html};
use tenure_catalog::{Kind, printable};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::form::Fields;
use super::frame::{Page, Visit, document, failure, logon_page};
use super::{Site, actions, changes, clients, members, nodes, overview, records, traffic, why};
use crate::http::SENT_WITHIN;

/// The pages run no script, load nothing from elsewhere, and show in no other site's frame.
const POLICY: &str =
    "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// The prefix makes browsers refuse such a cookie from any other host, and over plain HTTP.
const COOKIE_START: &str = "__Host-tenure=";
/// With `Lax`, a link from another site finds the logon. A GET changes nothing.
const COOKIE_RULES: &str = "Path=/; Secure; HttpOnly; SameSite=Lax";
/// A program may post all members of a group, twice.
const FORM_BYTES_MAX: usize = 16 << 20;
/// Whoever may change nothing has only two small forms, to log on and to log off.
const SMALL_FORM_BYTES_MAX: usize = 16 << 10;
/// A parsed field takes many times the memory of its text. The largest page has a few hundred.
const FORM_FIELDS_MAX: usize = 10_000;
/// How long a page waits for its action. The action itself goes on.
const ACTION_WITHIN: Duration = Duration::from_secs(120);
/// How long a browser waits before it asks again at an address that moves to another node.
const ADDRESS_MOVES_SECONDS: u32 = 5;

pub(super) async fn answer(site: Arc<Site>, peer: SocketAddr, request: Request) -> Response {
    let is_reading = request.method() == Method::GET;
    let response = Box::pin(admit(&site, peer, request)).await.unwrap_or_else(|status| {
        let page = document("Tenure", &html! { main { (failure(status.message())) p { a href="/" { "To the overview" } } } });
        // An election ends within seconds, and the browser then gets its page without a click.
        let retry = (is_reading && status.code() == Code::Unavailable).then_some([(REFRESH, "3")]);
        (retry, shown(code_of(&status), page)).into_response()
    });
    // With `no-referrer`, browsers would leave out the origin of the pages' own forms too.
    let headers = [
        (CONTENT_SECURITY_POLICY, POLICY),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
    ];
    (headers, response).into_response()
}

fn shown(status: StatusCode, page: Markup) -> Response {
    (status, axum::response::Html(page.into_string())).into_response()
}

/// A page in its frame, below the result of an action.
fn framed(visit: &Visit<'_>, status: StatusCode, message: &Markup, page: &Page) -> Response {
    // The header names a URL, or else the browser could repeat the POST.
    let refresh = page.refresh_seconds.map(|seconds| [(REFRESH, format!("{seconds}; url={}", visit.url_with(&[])))]);
    (refresh, shown(status, visit.frame(message, &page.content))).into_response()
}

fn code_of(status: &Status) -> StatusCode {
    let codes = [
        (Code::PermissionDenied, StatusCode::FORBIDDEN),
        (Code::NotFound, StatusCode::NOT_FOUND),
        (Code::ResourceExhausted, StatusCode::TOO_MANY_REQUESTS),
        (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
        (Code::DeadlineExceeded, StatusCode::GATEWAY_TIMEOUT),
    ];
    codes.into_iter().find(|(code, _)| *code == status.code()).map_or(StatusCode::BAD_REQUEST, |(_, code)| code)
}

/// Fails with the cause unless the browser says that the request comes from these pages.
fn check_origin(headers: &HeaderMap) -> Result<(), String> {
    let header = |name: &str| headers.get(name).map(|value| printable(&String::from_utf8_lossy(value.as_bytes())));
    // No page can set this header. It stays correct even if a proxy rewrites `Host`.
    if let Some(site) = header("sec-fetch-site") {
        return if site == "same-origin" { Ok(()) } else { Err(format!("its origin is another site (Sec-Fetch-Site: {site})")) };
    }
    let [origin, host] = [ORIGIN, HOST].map(|name| header(name.as_str()).unwrap_or_default());
    // A browser leaves out the default port, and a proxy may add it.
    let is_own = origin
        .strip_prefix("https://")
        .is_some_and(|origin| origin.eq_ignore_ascii_case(host.strip_suffix(":443").unwrap_or(&host)));
    if is_own {
        return Ok(());
    }
    Err(format!(
        "its origin is another site: Origin is '{origin}', and Host is '{host}'. A proxy has to pass Host on with its port"
    ))
}

fn cookie_in(headers: &HeaderMap) -> Option<String> {
    // Another program on this host may have set a cookie that is not ASCII.
    let mut cookies = headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    cookies.find_map(|cookie| Some(str::from_utf8(cookie).ok()?.trim().strip_prefix(COOKIE_START)?.to_owned()))
}

fn to_overview(cookie: &str) -> Response {
    (StatusCode::SEE_OTHER, [(LOCATION, "/".to_owned()), (SET_COOKIE, format!("{COOKIE_START}{cookie}; {COOKIE_RULES}"))])
        .into_response()
}

fn refuse_foreign(peer: SocketAddr, why: &str) -> Status {
    tracing::warn!(target: "audit", from = %peer, why, "a form from a browser was refused");
    Status::permission_denied("This form comes from another site or from an earlier logon. Nothing was changed.")
}

async fn form_in(request: Request, bytes_max: usize) -> Result<Fields, Status> {
    match timeout(SENT_WITHIN, axum::body::to_bytes(request.into_body(), bytes_max)).await {
        Ok(Ok(bytes)) if bytes.split(|byte| *byte == b'&').nth(FORM_FIELDS_MAX).is_some() => {
            Err(Status::invalid_argument(format!("The form has more than {FORM_FIELDS_MAX} fields. Nothing was changed.")))
        }
        Ok(Ok(bytes)) => Ok(Fields::parse(&bytes)),
        Ok(Err(_)) | Err(_) => Err(Status::invalid_argument(format!(
            "The form is incomplete, or has more than {} KiB. Nothing was changed.",
            bytes_max >> 10
        ))),
    }
}

async fn admit(site: &Site, peer: SocketAddr, request: Request) -> Result<Response, Status> {
    let (uri, is_form) = (request.uri().clone(), request.method() == Method::POST);
    if !is_form && ![Method::GET, Method::HEAD].contains(request.method()) {
        return Ok(StatusCode::METHOD_NOT_ALLOWED.into_response());
    }
    if is_form {
        check_origin(request.headers()).map_err(|why| refuse_foreign(peer, &why))?;
    }
    match uri.path() {
        "/style.css" => {
            let style = crate::web::style() + include_str!("style.css");
            return Ok(([(CONTENT_TYPE, "text/css; charset=utf-8")], style).into_response());
        }
        "/favicon.ico" => return Ok(StatusCode::NO_CONTENT.into_response()),
        "/logon" if is_form => return Ok(log_on(site, peer, &form_in(request, SMALL_FORM_BYTES_MAX).await?).await),
        "/logon" => return Ok(shown(StatusCode::OK, logon_page(&html! {}, ""))),
        _ => {}
    }
    let logon = match cookie_in(request.headers()) {
        Some(cookie) => site.logon_of(&cookie).await?,
        None => None,
    };
    let Some(logon) = logon else {
        let ended = || shown(StatusCode::FORBIDDEN, logon_page(&failure("Your logon has ended, so nothing was changed."), ""));
        return Ok(if is_form { ended() } else { (StatusCode::SEE_OTHER, [(LOCATION, "/logon")]).into_response() });
    };
    let query = &Fields::parse(uri.query().unwrap_or_default().as_bytes());
    let visit = Visit { site, logon: &logon, path: uri.path(), query, refused: None };
    if !is_form {
        let (code, page) = match page_of(&visit).await {
            Ok(page) => (StatusCode::OK, page),
            Err(status) => (code_of(&status), failure(status.message()).into()),
        };
        return Ok(framed(&visit, code, &html! {}, &page));
    }
    let bytes_max = if visit.may_change() { FORM_BYTES_MAX } else { SMALL_FORM_BYTES_MAX };
    let form = form_in(request, bytes_max).await?;
    if !logon.has_form_token(form.get("token")) {
        return Err(refuse_foreign(peer, "it lacks the logon's token"));
    } else if form.get("action") == "log-off" {
        return site.log_off(peer, &logon).await.map(|()| to_overview("; Max-Age=0"));
    } else if !visit.may_change() {
        tracing::warn!(target: "audit", from = %peer, who = logon.name, "a viewer's form was refused");
        return Err(Status::permission_denied("You can only read these pages. Nothing was changed."));
    }
    Ok(rpc::as_administrator(&logon.name, peer, Box::pin(act(visit, &form))).await)
}

async fn log_on(site: &Site, peer: SocketAddr, form: &Fields) -> Response {
    match site.log_on(peer, form.get("user"), form.get("password")).await {
        Ok(cookie) => to_overview(&cookie),
        Err(status) => shown(code_of(&status), logon_page(&failure(status.message()), form.get("user"))),
    }
}

/// Carries out a form, and shows its page again with the result.
async fn act<'a>(mut visit: Visit<'a>, form: &'a Fields) -> Response {
    let done = timeout(ACTION_WITHIN, actions::run(&visit, form)).await;
    let no_query = Fields::default();
    let (code, message) = match done.unwrap_or_else(|_| Err(Status::deadline_exceeded("the cluster is still working on it"))) {
        Ok(actions::Outcome::Done(message)) => (StatusCode::OK, message),
        Ok(actions::Outcome::Asking(question)) => return framed(&visit, StatusCode::OK, &html! {}, &question.into()),
        Ok(actions::Outcome::Leaving(message)) => {
            return framed(
                &visit,
                StatusCode::OK,
                &message,
                &Page { content: html! {}, refresh_seconds: Some(ADDRESS_MOVES_SECONDS) },
            );
        }
        Err(status) if status.code() == Code::DeadlineExceeded => {
            (code_of(&status), failure(&format!("The change may still be carried out: {}", status.message())))
        }
        Err(status) => {
            visit.refused = Some(form);
            (code_of(&status), failure(status.message()))
        }
    };
    // A removed record has no page any more, so the list takes its place.
    let visit = if code == StatusCode::OK && form.get("action") == "remove" { Visit { query: &no_query, ..visit } } else { visit };
    let mut page = page_of(&visit).await.unwrap_or_else(|status| failure(status.message()).into());
    if code != StatusCode::OK {
        // The administrator needs time to read the refusal.
        page.refresh_seconds = None;
    }
    framed(&visit, code, &message, &page)
}

async fn page_of(visit: &Visit<'_>) -> Result<Page, Status> {
    Ok(match visit.path {
        "/" => Box::pin(overview::page(visit)).await?.into(),
        "/nodes" => Box::pin(nodes::page(visit)).await?,
        "/shares" => Box::pin(records::page(visit, Kind::Share)).await?.into(),
        "/users" => Box::pin(records::page(visit, Kind::User)).await?.into(),
        "/groups" => Box::pin(records::page(visit, Kind::Group)).await?.into(),
        "/sessions" => Box::pin(clients::sessions(visit)).await?.into(),
        "/files" => Box::pin(clients::open_files(visit)).await.into(),
        "/why" => Box::pin(why::page(visit)).await.into(),
        "/traffic" => Box::pin(traffic::page(visit)).await?,
        "/changes" => Box::pin(changes::page(visit)).await?.into(),
        "/roles" => Box::pin(members::roles_page(visit)).await?.into(),
        _ => return Err(Status::not_found("There is no such page.")),
    })
}
