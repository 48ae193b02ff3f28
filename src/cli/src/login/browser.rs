//! Browser-based sign-in on this machine (RFC 8252).
//!
//! ```text
//!   browser ──► provider ──► gateway's callback ──► this command's loopback port
//!                                                          └── response + ticket ──► gateway ──► session
//! ```
//!
//! The provider's response is useless without the ticket, which never passes through the browser.

use std::process::{Command, Stdio};
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, Uri};
use peat_gateway_api_types::identity::oidc::parse_secure_url;
use peat_gateway_api_types::query::NoticeQuery;
use peat_gateway_api_types::{RedeemBody, Redeemed, TerminalBody, TerminalSignIn};
use peat_gateway_client::{Client, requests};
use peat_gateway_config::{Environment, Process};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::print_instruction;
use crate::{Exit, Failure};

/// Time that the user has to sign in. The gateway doesn't accept a ticket for longer than this.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the gateway's response, which contains the new session.
pub(super) async fn sign_in(
    client: &Client,
    provider: &str,
    acceptance: &NoticeQuery,
    banner: Option<String>,
    opens_browser: bool,
) -> Result<Redeemed, Failure> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let body = TerminalBody { port: listener.local_addr()?.port() };
    let TerminalSignIn { url, state, ticket } =
        client.call(requests::begin_terminal_sign_in(provider, &body).query(acceptance)).await?;
    let url = parse_secure_url(&url)
        .map_err(|why| Failure::new(Exit::Failed, format!("the provider's URL {why}")))?;
    print_instruction(&format!("Sign in at {url}"));
    if opens_browser && open(url.as_str()).is_err() {
        print_instruction(
            "Could not start a browser. Open that URL on this machine, or use --device-code.",
        );
    }
    let (sender, mut receiver) = mpsc::channel(1);
    let heading = banner.map(|text| text + "\n\n").unwrap_or_default();
    let router = Router::new().fallback(move |uri: Uri, form: String| async move {
        let response = uri.query().map_or(form, str::to_owned);
        // Browsers also request favicons, and any web page can send requests to this port.
        let is_ours = form_urlencoded::parse(response.as_bytes()).any(|(_, value)| value == state);
        if is_ours && sender.try_send(response).is_ok() {
            (StatusCode::OK, heading + "Close this page and go back to the terminal.")
        } else {
            (
                StatusCode::NOT_FOUND,
                heading + "This is not the sign-in that the terminal is waiting for.",
            )
        }
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    let Ok(Some(response)) = tokio::time::timeout(SIGN_IN_TIMEOUT, receiver.recv()).await else {
        return Err(Failure::new(
            Exit::Forbidden,
            "sign-in timed out after ten minutes; try again",
        ));
    };
    let body = RedeemBody { ticket: Some(ticket), answer: Some(response), device_code: None };
    Ok(client.call(requests::redeem_sign_in(provider, &body).query(acceptance)).await?)
}

pub(super) fn open(url: &str) -> std::io::Result<()> {
    let default = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut browser =
        Command::new(Process.variables().get("BROWSER").map_or(default, String::as_str));
    browser.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    browser.spawn().map(drop)
}
