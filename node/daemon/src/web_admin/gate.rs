//! Checks each request's origin and logon, and passes the request to its action and its page.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, HOST, ORIGIN, REFERRER_POLICY, REFRESH,
    SET_COOKIE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get};
use cookie::{Cookie, CookieBuilder, SameSite};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use identity::auth::PageRole;
use maud::{Markup, html};
use tenure_catalog::{Kind, printable};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::form::{Action, Fields, url};
use super::frame::{Page, Visit, document, failure, logon_page};
use super::kept::{self, Kept};
use super::{
    Site, actions, audit, changes, clients, members, nodes, outage, overview, own_password, records, restore, space, traffic, why,
};
use crate::http::SENT_WITHIN;

/// The pages run no script, load nothing from elsewhere, and show in no other site's frame.
const POLICY: &str =
    "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// The prefix makes browsers refuse such a cookie from any other host, and over plain HTTP.
const COOKIE_NAME: &str = "__Host-tenure";
/// A program may post all members of a group, twice.
const FORM_BYTES_MAX: usize = 16 << 20;
/// Only an administrator has large forms.
const SMALL_FORM_BYTES_MAX: usize = 16 << 10;
/// A parsed field takes many times the memory of its text. The largest page has a few hundred.
const FORM_FIELDS_MAX: usize = 10_000;
/// How long a page waits for its action. The action itself goes on.
const ACTION_WITHIN: Duration = Duration::from_secs(120);
/// How long a browser waits before it asks again at an address that moves to another node.
const ADDRESS_MOVES_SECONDS: u32 = 5;
const REFUSAL_SHOWN_SECONDS: u32 = 30;

const LOGON_HAD_ENDED: &str = "Your logon had ended, so nothing was changed. Check the form, and send it again.";

/// One browser's connection to the site.
#[derive(Clone)]
struct Connection {
    site: Arc<Site>,
    peer: SocketAddr,
}

/// Makes the content of one page.
type MakePage = for<'a> fn(&'a Visit<'a>) -> BoxFuture<'a, Result<Page, Status>>;

pub(super) fn routes(site: Arc<Site>, peer: SocketAddr) -> Router {
    let style = || async { ([(CONTENT_TYPE, "text/css; charset=utf-8")], crate::web::style() + include_str!("style.css")) };
    Router::new()
        .route("/style.css", get(style))
        .route("/favicon.ico", get(StatusCode::NO_CONTENT))
        .route("/logon", get(ask_for_logon).post(log_on))
        .route("/password", get(|| async { shown(StatusCode::OK, own_password::page(&html! {}, "")) }).post(change_password))
        .route("/", behind_logon(|visit| boxed(overview::page(visit))))
        .route("/nodes", behind_logon(|visit| boxed(nodes::page(visit))))
        .route("/shares", behind_logon(|visit| boxed(records::page(visit, Kind::Share))))
        .route("/users", behind_logon(|visit| boxed(records::page(visit, Kind::User))))
        .route("/groups", behind_logon(|visit| boxed(records::page(visit, Kind::Group))))
        .route("/sessions", behind_logon(|visit| boxed(clients::sessions(visit))))
        .route("/files", behind_logon(|visit| boxed(clients::open_files(visit).map(Ok))))
        .route("/why", behind_logon(|visit| boxed(why::page(visit).map(Ok))))
        .route("/restore", behind_logon(|visit| boxed(restore::page(visit).map(Ok))))
        .route("/audit", behind_logon(|visit| boxed(audit::page(visit).map(Ok))))
        .route("/audit.csv", get(export_audit))
        .route("/space", behind_logon(|visit| boxed(space::page(visit))))
        .route("/traffic", behind_logon(|visit| boxed(traffic::page(visit))))
        .route("/changes", behind_logon(|visit| boxed(changes::page(visit))))
        .route("/roles", behind_logon(|visit| boxed(members::roles_page(visit))))
        .route("/server", behind_logon(|visit| boxed(records::server_page(visit))))
        .fallback(behind_logon(|_| Box::pin(async { Err(Status::not_found("There is no such page.")) })))
        // A layer covers only the routes above it.
        .layer(from_fn_with_state(peer, guard))
        .with_state(Connection { site, peer })
}

fn boxed<'a>(page: impl Future<Output = Result<impl Into<Page>, Status>> + Send + 'a) -> BoxFuture<'a, Result<Page, Status>> {
    Box::pin(page.map(|made| made.map(Into::into)))
}

/// Shows a page to a user who is logged on, and carries out the forms that are sent to it.
fn behind_logon(make_page: MakePage) -> MethodRouter<Connection> {
    let handler = move |State(connection): State<Connection>, request: Request| async move {
        let is_reading = request.method() == Method::GET;
        match Box::pin(admit(&connection, request, make_page)).await {
            Ok(response) => response,
            Err(status) if status.code() == Code::Unavailable => {
                Box::pin(out_of_service(&connection.site, &status, is_reading)).await
            }
            Err(status) => refusal(&status),
        }
    };
    get(handler).post(handler)
}

/// Refuses the forms of other sites before their bodies are read, and gives each answer the headers
/// that protect it.
async fn guard(State(peer): State<SocketAddr>, request: Request, next: Next) -> impl IntoResponse {
    let response = if request.method() == Method::POST
        && let Err(why) = check_origin(request.headers())
    {
        refusal(&refuse_foreign(peer, &why))
    } else {
        next.run(request).await
    };
    // With `no-referrer`, browsers would leave out the origin of the pages' own forms too.
    let headers = [
        (CONTENT_SECURITY_POLICY, POLICY),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
    ];
    (headers, response)
}

/// A page without the frame, which says why a request has failed.
fn refusal(status: &Status) -> Response {
    let page = document("Tenure", &html! { main { (failure(status.message())) p { a href="/" { "To the overview" } } } });
    shown(code_of(status), page)
}

/// The page of a node without a majority.
async fn out_of_service(site: &Site, status: &Status, is_reading: bool) -> Response {
    let content = html! {
        (failure(status.message()))
        (outage::advice(site).await)
        @if !is_reading { p { "Nothing was changed. Your browser's reload sends the form again." } }
    };
    // An election ends within seconds, and the browser then gets its page without a click.
    let retry = if is_reading { Some([(REFRESH, "3")]) } else { None };
    (retry, shown(code_of(status), document("Tenure", &html! { main { (content) } }))).into_response()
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
    let lines = headers.get_all(COOKIE).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
    let own = lines.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == COOKIE_NAME)?;
    Some(own.value().to_owned())
}

fn logon_cookie(value: String) -> CookieBuilder<'static> {
    // With `Lax`, a link from another site finds the logon. A GET changes nothing.
    Cookie::build((COOKIE_NAME, value)).path("/").secure(true).http_only(true).same_site(SameSite::Lax)
}

/// True for a person's browser. A program gets the answer to its POST at once, with the status.
fn is_navigation(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate")
}

/// Sets the cookie, and leads to `next` if that is a page of this site.
fn go_on(cookie: &CookieBuilder<'_>, next: &str) -> Response {
    // A browser reads `//host` and `/\host` as another site.
    let is_own = next.starts_with('/') && !next[1..].starts_with(['/', '\\']) && next.bytes().all(|byte| byte.is_ascii_graphic());
    ([(SET_COOKIE, cookie.to_string())], Redirect::to(if is_own { next } else { "/" })).into_response()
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

/// Checks the logon, and for a form also its size, its token and the user's role.
async fn admit(connection: &Connection, request: Request, make_page: MakePage) -> Result<Response, Status> {
    let site = &connection.site;
    let peer = connection.peer;
    let uri = request.uri().clone();
    let is_form = request.method() == Method::POST;
    let is_of_browser = is_navigation(request.headers());
    let mut query = Fields::parse(uri.query().unwrap_or_default().as_bytes());
    let kept = query.remove(kept::FIELD);
    let address = url(uri.path(), &query.iter().collect::<Vec<_>>());
    let logon = match cookie_in(request.headers()) {
        Some(cookie) => site.logon_of(&cookie).await?,
        None => None,
    };
    let Some(logon) = logon else {
        if is_form {
            return Ok(ask_to_log_on_again(request, &address).await);
        }
        let query: &[_] = if address == "/" { &[] } else { &[("next", address.as_str())] };
        return Ok(Redirect::to(&url("/logon", query)).into_response());
    };
    let visit = Visit { site, logon: &logon, path: uri.path(), query: &query, refused: None };
    if !is_form {
        let (message, refused) = kept.and_then(|kept| Kept::read(&logon, &kept)).unwrap_or_default().into_parts();
        return Ok(show_page(&Visit { refused: refused.as_ref(), ..visit }, None, &message, make_page).await);
    }
    let bytes_max = if visit.is_administrator() { FORM_BYTES_MAX } else { SMALL_FORM_BYTES_MAX };
    let form = form_in(request, bytes_max).await?;
    if !logon.has_form_token(form.get("token")) {
        let refused = refuse_foreign(peer, "it lacks the logon's token");
        // The guard has checked the origin, so the user has logged on again in another tab.
        let kept = Kept::of_unchecked(&failure(LOGON_HAD_ENDED), &form).address(&logon, &address);
        return if is_of_browser && let Some(kept) = kept { Ok(Redirect::to(&kept).into_response()) } else { Err(refused) };
    } else if form.action() == Some(Action::LogOff) {
        site.log_off(peer, &logon).await?;
        return Ok(go_on(&logon_cookie(String::new()).removal(), "/"));
    } else if logon.role == PageRole::Viewer {
        tracing::warn!(target: "audit", from = %peer, who = logon.name, "a viewer's form was refused");
        return Err(Status::permission_denied("You can only read these pages. Nothing was changed."));
    } else if form.action().is_some_and(|action| !visit.may(action)) {
        tracing::warn!(target: "audit", from = %peer, who = logon.name, "a form of the help desk was refused");
        return Err(Status::permission_denied("Only an administrator can do this. Nothing was changed."));
    }
    Ok(rpc::as_administrator(&logon.name, peer, Box::pin(act(visit, &form, make_page, is_of_browser))).await)
}

/// Answers a form whose logon has ended. The page takes what was typed through the next logon.
async fn ask_to_log_on_again(request: Request, next: &str) -> Response {
    let (why, typed) = match form_in(request, SMALL_FORM_BYTES_MAX).await {
        Ok(form) => ("The form comes back after you log on.", kept::typed_in(&form)),
        Err(_) => ("The form is incomplete or too long to keep.", BTreeMap::new()),
    };
    let message = failure(&format!("Your logon has ended, so nothing was changed. {why}"));
    let typed = form_urlencoded::Serializer::new(String::new()).extend_pairs(typed).finish();
    shown(StatusCode::FORBIDDEN, logon_page(&message, "", next, &typed))
}

/// Sends the events of a search as a file. A viewer may read those too.
async fn export_audit(State(Connection { site, .. }): State<Connection>, uri: Uri, headers: HeaderMap) -> Response {
    let export = async {
        let query = uri.query().unwrap_or_default();
        if site.logon_of(&cookie_in(&headers).unwrap_or_default()).await?.is_none() {
            return Ok(Redirect::to(&url("/logon", &[("next", &format!("/audit?{query}"))])).into_response());
        }
        let csv = Box::pin(audit::export(site.node(), &Fields::parse(query.as_bytes()))).await?;
        let headers = [(CONTENT_TYPE, "text/csv; charset=utf-8"), (CONTENT_DISPOSITION, "attachment; filename=\"audit.csv\"")];
        Ok((headers, csv).into_response())
    };
    export.await.unwrap_or_else(|status| refusal(&status))
}

async fn ask_for_logon(uri: Uri) -> Response {
    let query = Fields::parse(uri.query().unwrap_or_default().as_bytes());
    shown(StatusCode::OK, logon_page(&html! {}, "", query.get("next"), ""))
}

async fn log_on(State(Connection { site, peer }): State<Connection>, request: Request) -> Response {
    let form = match form_in(request, SMALL_FORM_BYTES_MAX).await {
        Ok(form) => form,
        Err(status) => return refusal(&status),
    };
    let [user, next, typed] = ["user", "next", "typed"].map(|name| form.get(name));
    match site.log_on(peer, user, form.get("password")).await {
        Ok(logon) if typed.is_empty() => go_on(&logon_cookie(logon.cookie), next),
        Ok(logon) => {
            let with_form = Kept::of_unchecked(&failure(LOGON_HAD_ENDED), &Fields::parse(typed.as_bytes())).address(&logon, next);
            let too_long = failure("Your logon had ended, so nothing was changed. The form was too long to keep.");
            let address = with_form.or_else(|| Kept::new(&too_long, None).address(&logon, next));
            go_on(&logon_cookie(logon.cookie), address.as_deref().unwrap_or(next))
        }
        Err(status) => {
            let advice = if status.code() == Code::Unavailable {
                Box::pin(outage::advice(&site)).await
            } else {
                html! {}
            };
            shown(code_of(&status), logon_page(&html! { (failure(status.message())) (advice) }, user, next, typed))
        }
    }
}

async fn change_password(State(Connection { site, peer }): State<Connection>, request: Request) -> Response {
    let form = match form_in(request, SMALL_FORM_BYTES_MAX).await {
        Ok(form) => form,
        Err(status) => return refusal(&status),
    };
    // The change goes on if the browser leaves, so that the audit log gets it.
    let user = form.get("user").to_owned();
    match rpc::for_caller(async move { site.change_own_password(peer, &form).await }).await {
        Ok(page) => shown(StatusCode::OK, page),
        Err(status) if status.code() == Code::DeadlineExceeded => {
            let why = failure("The servers have not confirmed the change. Try the new password, and then the old one.");
            shown(code_of(&status), own_password::page(&why, &user))
        }
        Err(status) if status.code() == Code::Unavailable => {
            let why = failure("The servers cannot take a change now, so your password stays as it was. Try again later.");
            shown(code_of(&status), own_password::page(&why, &user))
        }
        Err(status) => shown(code_of(&status), own_password::page(&failure(status.message()), &user)),
    }
}

/// Carries out a form, and shows its page again with the result.
async fn act<'a>(mut visit: Visit<'a>, form: &'a Fields, make_page: MakePage, is_of_browser: bool) -> Response {
    if form.find(changes::CANCEL).is_some() {
        visit.refused = Some(form);
        return show_result(&visit, StatusCode::OK, &html! {}, make_page, is_of_browser).await;
    }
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
    let visit =
        if code == StatusCode::OK && form.action() == Some(Action::Remove) { Visit { query: &no_query, ..visit } } else { visit };
    show_result(&visit, code, &message, make_page, is_of_browser).await
}

/// Leads a browser to a GET of the page, to which its Back and its reload can return.
async fn show_result(visit: &Visit<'_>, code: StatusCode, message: &Markup, make_page: MakePage, is_of_browser: bool) -> Response {
    // The form may have ended its own logon, and a GET would then lose the message.
    if is_of_browser
        && let Some(address) = Kept::new(message, visit.refused).address(visit.logon, &visit.url_with(&[]))
        && matches!(visit.site.logon_of(&visit.logon.cookie).await, Ok(Some(_)))
    {
        return Redirect::to(&address).into_response();
    }
    show_page(visit, Some(code), message, make_page).await
}

/// Shows a page below a message. The `code` of a form's result replaces the page's own.
async fn show_page(visit: &Visit<'_>, code: Option<StatusCode>, message: &Markup, make_page: MakePage) -> Response {
    let (own_code, mut page) = match make_page(visit).await {
        Ok(page) => (StatusCode::OK, page),
        Err(status) => (code_of(&status), failure(status.message()).into()),
    };
    if visit.refused.is_some() || code.is_some_and(|code| code != StatusCode::OK) {
        // The administrator needs time to read the refusal.
        page.refresh_seconds = page.refresh_seconds.and(Some(REFUSAL_SHOWN_SECONDS));
    }
    framed(visit, code.unwrap_or(own_code), message, &page)
}
