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
use peat_gateway_config::{Environment, Process};
use peat_gateway_identity::oidc::check_url;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::{post, print_instruction, text};
use crate::{Client, Exit, Failure};

/// Time that the user has to sign in. The gateway doesn't accept a ticket for longer than this.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the gateway's response, which contains the new session.
pub(super) async fn sign_in(
    client: &Client,
    provider: &str,
    opens_browser: bool,
) -> Result<Value, Failure> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let begun =
        post(client, "login", provider, json!({"port": listener.local_addr()?.port()})).await?;
    let url = check_url(text(&begun, "url"))
        .map_err(|why| Failure::new(Exit::Failed, format!("the provider's URL {why}")))?;
    print_instruction(&format!("Sign in at {url}"));
    if opens_browser && open(url.as_str()).is_err() {
        print_instruction(
            "Could not start a browser. Open that URL on this machine, or use --device-code.",
        );
    }
    let (answers, mut answered) = mpsc::channel(1);
    let state = text(&begun, "state").to_owned();
    let router = Router::new().fallback(move |uri: Uri, form: String| async move {
        let answer = uri.query().map_or(form, str::to_owned);
        // Browsers also request favicons, and any web page can send requests to this port.
        let is_ours = form_urlencoded::parse(answer.as_bytes()).any(|(_, value)| value == state);
        match is_ours && answers.try_send(answer).is_ok() {
            true => (StatusCode::OK, "Close this page and go back to the terminal."),
            false => {
                (StatusCode::NOT_FOUND, "This is not the sign-in that the terminal is waiting for.")
            }
        }
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    let Ok(Some(answer)) = tokio::time::timeout(SIGN_IN_TIMEOUT, answered.recv()).await else {
        return Err(Failure::new(
            Exit::Forbidden,
            "sign-in timed out after ten minutes; try again",
        ));
    };
    Ok(post(client, "token", provider, json!({"ticket": begun["ticket"], "answer": answer}))
        .await?)
}

fn open(url: &str) -> std::io::Result<()> {
    let default = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut browser =
        Command::new(Process.variables().get("BROWSER").map_or(default, String::as_str));
    browser.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    browser.spawn().map(drop)
}
